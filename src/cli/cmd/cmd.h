/* SPDX-License-Identifier: MIT */
/* The entry points of the commands in this folder. */
#ifndef POSTBAG_CLI_CMD_H
#define POSTBAG_CLI_CMD_H

#include "common/cli.h"
#include "common/out.h"

enum { BENCH_MAX_PAYLOAD = 65536 };

/* What `postbag doctor` has found out about the delivery of messages. */
enum delivery {
    /* Either `postbag check` has no findings, or no relay is running and none of the
     * findings is a stall. */
    DELIVERY_FINE,
    /* `postbag check` has findings, so the relay may be stalled. */
    DELIVERY_DOUBTFUL,
    DELIVERY_STALLED,
    /* A step of `postbag doctor --end-to-end` has failed. */
    DELIVERY_REFUSED
};

/* Verify the database, and print the findings in the output format of `args`.
 * JSON output becomes the member `name` of the object that is open in `j`, or
 * the whole document if `name` is NULL.  Returns an exit code. */
int cli_findings(const struct args *args, struct json *j, const char *name,
    enum delivery delivery);

/* Each command returns an exit code. */
int cli_print_config(const struct args *args);
int cli_init(const struct args *args);
int cli_put(const struct args *args);
int cli_status(const struct args *args);
int cli_check(const struct args *args);
int cli_top(const struct args *args);
int cli_metrics(const struct args *args);
int cli_pause(const struct args *args);
int cli_resume(const struct args *args);
int cli_migrate(const struct args *args);
int cli_tail(const struct args *args);
int cli_ls(const struct args *args);
int cli_show(const struct args *args);
int cli_lost_ls(const struct args *args);
int cli_inbox_show(const struct args *args);
int cli_dead_ls(const struct args *args);
int cli_dead_requeue(const struct args *args);
int cli_dead_discard(const struct args *args);
int cli_inbox_requeue(const struct args *args);
int cli_inbox_discard(const struct args *args);
int cli_inbox_next(const struct args *args);
int cli_inbox_done(const struct args *args);
int cli_inbox_fail(const struct args *args);
int cli_inbox_ls(const struct args *args);
int cli_dest_ls(const struct args *args);
int cli_dest_add(const struct args *args);
int cli_dest_remove(const struct args *args);
int cli_purge(const struct args *args);
int cli_archive(const struct args *args);
int cli_replay(const struct args *args);
int cli_vacuum(const struct args *args);
int cli_verify(const struct args *args);
int cli_doctor(const struct args *args);
int cli_bench(const struct args *args);
int cli_salvage(const struct args *args);

#endif
