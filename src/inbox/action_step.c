/* SPDX-License-Identifier: MIT */
#include "inbox/action_step.h"

#include <string.h>

#include "base/error.h"
#include "base/utf8.h"
#include "inbox/handler_call.h"
#include "inbox/handler_result.h"
#include "inbox/inbox_room.h"
#include "outbox/writer.h"

static int refuse_action(struct handling *h, const struct inbox_row *row,
    const struct inbox_refusal *why)
{
    struct outcome o = postbag__result_of_refusal(why);

    o.is_harmless = strcmp(why->status, "failed") != 0;
    return postbag__result_failed(h, row, &o);
}

int postbag__action_step_claim(struct handling *h, const struct action *a,
    const struct inbox_row *row, const struct inbox_now *at)
{
    const struct postbag_port *port = h->config.port;

    postbag__finish(&h->selected);
    int err = postbag__handler_end(h, postbag__action_claim(&h->db, row, at));
    if (err == POSTBAG_OK)
        port->wake(port->ctx, a->wake);
    return err;
}

/* Counts an attempt on disk, and then makes it. */
static int begin_action(
    struct handling *h, const struct action *a, struct inbox_row *row)
{
    struct inbox_now at = postbag__handling_now(h);
    int err = postbag__inbox_check_reply_room(&h->writer->gauge.room);

    if (err != POSTBAG_OK)
        return postbag__handler_abandon(
            h, postbag__pass(&h->db.fault, &h->writer->db.fault));
    postbag__finish(&h->selected);
    err = postbag__handler_end(h, postbag__action_count(&h->db, a, row, &at));
    inbox_hook(&h->config, "action.counted");
    if (err == POSTBAG_OK)
        err = postbag__inbox_claimed(
            &h->db, &h->selected, ACTION_CONSUMER, row->arrival, row);
    if (err != 1 || row->damage.text[0] != '\0')
        return postbag__handler_abandon(h, err < 0 ? err : POSTBAG_OK);
    row->is_counted = 1;
    row->command.attempt = (unsigned)row->attempts--;
    /* The commit may have taken seconds. */
    at = postbag__handling_now(h);
    if (row->attempts == 0 && postbag__inbox_is_expired(row, &at))
        return refuse_action(h, row,
            &(struct inbox_refusal){"expired", "", INBOX_COMMAND_EXPIRED});
    return postbag__handler_call_slow(h, &a->consumer, row);
}

int postbag__action_step(
    struct handling *h, const struct action *a, int *did_out)
{
    struct inbox_now at = postbag__handling_now(h);
    struct inbox_refusal refusal;
    struct inbox_row row;
    int step =
        postbag__action_next(&h->db, &h->selected, a, &at, &row, &refusal);

    if (step < 0 || step == ACTION_IDLE || step == ACTION_WAIT)
        return postbag__handler_abandon(h, step < 0 ? step : POSTBAG_OK);
    *did_out = 1;
    if (step == ACTION_REGISTER) {
        postbag__finish(&h->selected);
        return postbag__actions_register(a->all, &h->db);
    }
    postbag__printable(h->topic, sizeof(h->topic), row.command.topic);
    int err = postbag__handler_trace_echo(h, &row);
    if (err != POSTBAG_OK)
        return postbag__handler_abandon(h, err);
    return step == ACTION_REFUSE ? refuse_action(h, &row, &refusal)
                                 : begin_action(h, a, &row);
}
