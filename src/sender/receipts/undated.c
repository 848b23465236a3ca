/* SPDX-License-Identifier: MIT */
/* Decides which rows wait for the server's time, and which get it by a resend.
 * time_question.h has the waits themselves.  A raw row waits only behind others of its
 * priority.  A bulk row without a TTL may be sent with the mark `unset` after the back end
 * has been silent for 5 s.  Our back end then waits for its resend, which has the time. */
#include "sender/receipts/receipts.h"

#include "base/moment.h"
#include "db/db.h"
#include "outbox/wire_form.h"
#include "sender/clock_history.h"

/* A row with a shorter TTL does not wait, since it could expire meanwhile. */
enum { SHORT_TTL_MS = 15000 };

/* Does the lane's look-ahead have a row that must not wait? */
static int has_short_ttl(const struct receipts *r, int lane)
{
    const struct lane *l = &r->cursor->lanes[lane];

    return SQL_FIND(r->ctx->db,
               "SELECT 1 FROM outbox WHERE seq > ?1 AND seq <= ?2"
               " AND priority = ?3 AND ttl_ms < ?4",
               SQL_INT(l->acked), SQL_INT(l->scanned), SQL_INT(lane),
               SQL_INT(SHORT_TTL_MS)) == 1;
}

/* Only a CloudEvent has a time to wait for. */
static int has_time(const struct receipts *r, const struct row *row)
{
    const struct wire_rules rules =
        sender_rules(r->ctx, r->ctx->link->info.mqtt_version);

    return r->transmit->envelope->kind == ENVELOPE_CLOUDEVENTS &&
           postbag__is_event(&rules, row);
}

int postbag__receipts_await_time(struct receipts *r, const struct row *row)
{
    struct time_question *t = &r->time_question;

    if (!r->is_on || (row->ttl_ms > 0 && row->ttl_ms < SHORT_TTL_MS))
        return ATTEMPT_PROCEED;
    /* Once a row waits, the later ones stay behind it. */
    if (!postbag__time_question_is_holding(t, row->priority)) {
        if (!has_time(r, row) ||
            !postbag__time_question_holds(t, row->priority))
            return ATTEMPT_PROCEED;
        postbag__flow_note_more(r->flow);
    }
    return has_short_ttl(r, row->priority) ? ATTEMPT_SKIPPED : ATTEMPT_END_LANE;
}

/* An answer dates only the rows whose time since this boot is known. */
int postbag__receipts_may_date_later(
    const struct receipts *r, const struct row *row)
{
    const struct clock_history *clock = &r->transmit->envelope->clock;

    if (row->priority != 0 || row->is_replay || clock->ctx == NULL ||
        !postbag__time_question_is_ignored(&r->time_question))
        return 0;
    const struct moment now = postbag__moment_now(r->ctx->port, r->ctx->boot);
    struct row placed = *row;

    (void)postbag__clock_history_place(clock, &placed, CLOCK_DOUBTED);
    return placed.mono_ms > 0 && postbag__moment_is_in(&now, placed.boot);
}
