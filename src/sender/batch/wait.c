/* SPDX-License-Identifier: MIT */
/*
 * Option batch_wait_ms: new bulk rows wait for a fuller batch, and are then
 * released together.
 *
 * The wait ends early when:
 * - batch_max rows or a quarter of window_bytes are waiting;
 * - the backlog reaches two fifths of a size limit, or half of any relay's
 *   detach_after_* limit;
 * - a row has used half of its TTL, or will expire in five minutes;
 * - a request, a reply, a retained row or a forwarded row is put;
 * - the period set by bulk_hours ends;
 * - the relay connects, or a drain is requested.
 *
 * A row waits only if it was put during the current connection.  So a restart ends
 * every wait, and the wait needs neither stored state nor the wall clock.
 */
#include "sender/batch/batch.h"

#include "base/lesser.h"
#include "db/db.h"
#include "db/write_turn.h"
#include "mqtt/link.h"
#include "outbox/gauge.h"
#include "schema/meta_keys.h"
#include "sender/schedule.h"

enum {
    /* Ending the wait at this fill leaves room for puts while the rows are sent. */
    FULL_PER_MILLE = 400, /* below the first level of on_pressure */
    DELIVERY_MS = 5 * 60 * 1000,
    CLOSING_MS = 60 * 1000
};

int postbag__batch_holds_back(const struct batch *b, int64_t seq)
{
    return b->ctx->config->batch_wait_ms != 0 && seq > b->wait.released;
}

void postbag__batch_end_wait(struct batch *b)
{
    b->wait.released = b->wait.seen = b->cursor->newest;
    b->wait.due_us = INT64_MAX;
    b->wait.rows = b->wait.bytes = 0;
}

/* Returns how long the row may wait for a fuller batch.  That is the shortest of
 * these times:
 * - batch_wait_ms;
 * - half of the row's remaining TTL;
 * - the remaining TTL minus DELIVERY_MS, which leaves time to deliver the row;
 * - half of detach_after_s, so that no other relay detaches this destination. */
static int64_t longest_wait_ms(
    const struct batch *b, const struct row *row, int64_t now_us)
{
    const struct postbag_config *c = b->ctx->config;
    int64_t left_ms = postbag__expiry_left_ms(b->expiry, row, now_us);
    int64_t most_ms = lesser(c->batch_wait_ms, left_ms - DELIVERY_MS);

    if (b->wait.detach.after_s != 0)
        left_ms = lesser(left_ms, b->wait.detach.after_s * INT64_C(1000));
    return lesser(most_ms, left_ms / 2);
}

/* Adds the current row of read_new_rows' query to the waiting rows.  Returns 0
 * if the wait for a fuller batch must end now. */
static int add_row(struct batch *b, struct stmt *s, int64_t now_us)
{
    const struct sender_context *ctx = b->ctx;
    const struct postbag_config *c = ctx->config;
    struct row row = {.seq = b->wait.seen};
    int64_t wait_ms;

    postbag__row_read_age(s, 0, &row);
    wait_ms = longest_wait_ms(b, &row, now_us);
    b->wait.due_us = lesser(b->wait.due_us, now_us + wait_ms * 1000);
    b->wait.bytes += (uint32_t)postbag__col_i64(s, 4);
    wait_ms += CLOSING_MS;
    return b->wait.due_us > now_us && !postbag__col_i64(s, 5) &&
           ++b->wait.rows < c->batch_max &&
           b->wait.bytes < c->window_bytes / 4 &&
           postbag__schedule_allows(&b->cursor->pauses->schedule,
               now_us + wait_ms * 1000, sender_wall_ms(ctx) + wait_ms);
}

/* Counts the bulk rows that were put since the last call.  Returns 0 if they may
 * wait for a fuller batch.  The following kinds of row end the wait:
 * - a request or a reply, because someone is waiting for it;
 * - a retained or forwarded row, because such a row never joins a batch. */
static int read_new_rows(struct batch *b, int64_t now_us)
{
    struct stmt s;
    int found = SQL_SELECT(b->ctx->db, &s,
        "SELECT ttl_ms, created_ms, boot, mono_ms,"
        " length(CAST(topic || payload AS BLOB)),"
        " instr(headers, 'causationid') OR instr(headers, 'response_topic')"
        " OR instr(headers, 'correlation_data') OR retain"
        " OR instr(headers, 'postbag.forwarded') FROM outbox"
        " WHERE seq > ?1 AND seq <= ?2 AND priority = 0"
        " AND ifnull(dest = ?3, 1)",
        SQL_INT(b->wait.seen), SQL_INT(b->cursor->newest),
        SQL_TEXT(b->ctx->config->dest));

    b->wait.seen = b->cursor->newest;
    while (found == 1 && add_row(b, &s, now_us))
        found = postbag__row(&s);
    postbag__finish(&s);
    return found;
}

/* Updates b->wait.detach with the strictest detach_after_* limits of all relays.
 *
 * Returns 1 if the wait for a fuller batch must end, and 0 otherwise.  The wait ends
 * if the limits cannot be read.  It also ends if detach_after_s has changed, because
 * the deadline was computed from the old value. */
static int read_detach_limits(struct batch *b)
{
    const struct postbag_config *c = b->ctx->config;
    uint32_t before_s = b->wait.detach.after_s;

    b->wait.detach = (struct detach_options){
        .after_s = c->detach_after_s, .after_bytes = c->detach_after_bytes};
    return postbag__detach_store_tighten(&b->ctx->dest, &b->wait.detach) !=
               POSTBAG_OK ||
           (b->wait.rows != 0 && b->wait.detach.after_s != before_s);
}

/* Returns 1 if this destination lags by at least half of detach_after_bytes.
 *
 * The lag is the size of all rows beyond this destination's cursors, not only of
 * the rows that wait for a fuller batch.  The bulk cursor stops at the first
 * waiting row.  So later rows add to the lag, even if they are for other
 * destinations. */
static int nears_detach_bytes(const struct batch *b)
{
    /* clang-format off */
    return b->wait.detach.after_bytes != 0 &&
           SQL_FIND(b->ctx->db,
               "SELECT 1 WHERE " POSTBAG__BYTES_PUT("") " - (SELECT"
               " sum(settled_bytes) FROM outbox_cursor WHERE dest = ?1) >= ?2",
               SQL_TEXT(b->ctx->config->dest),
               SQL_INT(b->wait.detach.after_bytes / 2)) != 0;
    /* clang-format on */
}

static int must_end(struct batch *b, int64_t now_us)
{
    struct sender_context *ctx = b->ctx;

    if (now_us >= b->wait.due_us || ctx->link->state != LINK_UP ||
        b->cursor->pauses->bulk_waits)
        return 1;
    if (b->wait.refreshes == b->held->refreshes)
        return 0;
    b->wait.refreshes = b->held->refreshes;
    if (read_detach_limits(b) != 0 || read_new_rows(b, now_us) != 0)
        return 1;
    return b->wait.rows == 0 || nears_detach_bytes(b) ||
           postbag__is_filling_up(&ctx->room, FULL_PER_MILLE) ||
           SQL_FIND(ctx->db,
               "SELECT 1 FROM outbox_meta"
               " WHERE key = '" META_DRAIN "' AND value > ?1"
               " AND value <= ?2",
               SQL_INT(b->wait.released), SQL_INT(b->wait.seen)) != 0;
}

void postbag__batch_step(struct batch *b, int64_t now_us)
{
    postbag__bundling_step(&b->bundling, now_us);
    if (b->ctx->config->batch_wait_ms != 0 && must_end(b, now_us))
        postbag__batch_end_wait(b);
}

/* Asks the active relay to send the waiting rows at once.  The request is an entry
 * in outbox_meta that holds the log's newest seq.  Repeated calls are cheap, because
 * SQLite writes no page if the value is unchanged. */
int postbag__batch_end_owners_wait(struct sender_context *ctx)
{
    int err = postbag__turn_begin(ctx->db, ctx->shared, DB_NORMAL, 0);

    if (err != POSTBAG_OK)
        return err;
    return postbag__turn_end(ctx->db, ctx->shared,
        SQL_RUN(ctx->db,
            "INSERT INTO outbox_meta"
            " SELECT '" META_DRAIN "', ifnull(max(seq), 0)"
            " FROM outbox WHERE 1"
            " ON CONFLICT(key) DO UPDATE SET value = excluded.value"));
}
