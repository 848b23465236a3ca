/* SPDX-License-Identifier: MIT */
/*
 * Pulls and handles one command, as pull_one.h describes. It checks for a
 * command before it begins a transaction, so polling an empty inbox takes no
 * write lock.
 */
#include "pull_one.h"

#include "postbag/inbox.h"

int pull_one(const struct postbag_port *port, struct postbag_writer *w,
    postbag_handler handler, void *ctx)
{
    struct postbag_command cmd = {.struct_size = sizeof(cmd)};
    int err = postbag_inbox_next(w, "app", &cmd);

    if (err == POSTBAG_OK)
        err = postbag_begin(w);
    if (err == POSTBAG_OK)
        err = postbag_inbox_next(w, "app", &cmd);
    if (err == POSTBAG_OK) {
        port->hook(port->ctx, "handle.begun");
        (void)handler(ctx, &cmd, w);
        err = postbag_inbox_done(w, cmd.arrival);
    }
    if (err == POSTBAG_OK) {
        port->hook(port->ctx, "handle.marked");
        err = postbag_commit(w);
        port->hook(port->ctx, "handle.committed");
    }
    postbag_rollback(w);
    return err;
}
