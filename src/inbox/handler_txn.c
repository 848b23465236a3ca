/* SPDX-License-Identifier: MIT */
#include "inbox/handler_txn.h"

#include "base/error.h"
#include "db/write_turn.h"
#include "outbox/writer.h"

struct inbox_now postbag__handling_now(const struct handling *h)
{
    struct inbox_now now = postbag__inbox_now(h->config.port, h->boot);

    now.furthest_ms =
        postbag__moment_furthest(now.mono_ms, h->config.retry_cap_ms);
    return now;
}

int postbag__handler_enter_gate(struct handling *h, uint32_t wait_ms)
{
    int err = postbag__turn_take(&h->db, h->config.shared, wait_ms, wait_ms);

    h->holds_gate = err == POSTBAG_OK;
    return err;
}

void postbag__handler_leave_gate(struct handling *h)
{
    if (h->holds_gate)
        postbag__turn_release(&h->db, h->config.shared);
    h->holds_gate = 0;
}

int postbag__handler_abandon(struct handling *h, int err)
{
    postbag__finish(&h->selected);
    postbag__rollback(&h->db);
    postbag_rollback(h->writer); /* makes the writer forget its puts */
    return err;
}

int postbag__handler_end(struct handling *h, int err)
{
    if (err == POSTBAG_OK && !h->may_use_reserve)
        err = postbag__db_check_room(&h->db, h->config.port, 0);
    return postbag__db_end(&h->db, err);
}

int postbag__handler_trace_echo(struct handling *h, const struct inbox_row *row)
{
    int err = postbag__loops_trace(&h->db, row->arrival, &h->echo);

    if (h->echo.serial == 0 || h->has_warned_of_echo ||
        row->command.topic == NULL)
        return err;
    h->has_warned_of_echo = 1;
    postbag__log(&h->config.log, POSTBAG_LOG_WARNING, POSTBAG_OK,
        "consumer %s gets our own output as a command: a handler published to"
        " %s, which its filter matches",
        row->command.consumer, h->topic);
    return err;
}
