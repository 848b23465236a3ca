/* SPDX-License-Identifier: MIT */
/* See batch_wait.h. */
#include "sender/batch_wait.h"

#include "base/lesser.h"
#include "db/db.h"
#include "db/write_turn.h"
#include "outbox/pressure_store.h"

enum {
    FULL_PER_MILLE = 500, /* leaves room for puts while the rows are sent */
    DELIVERY_MS = 5 * 60 * 1000,
    CLOSING_MS = 60 * 1000
};

void postbag__batch_wait_end(struct batch_wait *w)
{
    const struct expiry *x = w->expiry;

    w->released = w->seen =
        x->ctx->config->batch_wait_ms == 0 ? INT64_MAX : x->cursor->newest;
    w->due_us = INT64_MAX;
    w->rows = w->bytes = 0;
}

/* Half of a TTL is left for the delivery, and at least DELIVERY_MS.  Likewise, another destination's
 * relay must not detach this one for lagging. */
static int64_t longest_wait_ms(
    const struct batch_wait *w, const struct row *row, int64_t now_us)
{
    const struct postbag_config *c = w->expiry->ctx->config;
    int64_t left_ms = postbag__expiry_left_ms(w->expiry, row, now_us);
    int64_t most_ms = lesser(c->batch_wait_ms, left_ms - DELIVERY_MS);

    if (c->detach_after_s != 0)
        left_ms = lesser(left_ms, c->detach_after_s * INT64_C(1000));
    return lesser(most_ms, left_ms / 2);
}

/* Counts a row of read_new_rows().  Returns 0 if it ends the wait. */
static int add_row(struct batch_wait *w, struct stmt *s, int64_t now_us)
{
    const struct sender_context *ctx = w->expiry->ctx;
    const struct postbag_config *c = ctx->config;
    struct row row = {.seq = w->seen};
    int64_t wait_ms;

    postbag__row_read_age(s, 0, &row);
    wait_ms = longest_wait_ms(w, &row, now_us);
    w->due_us = lesser(w->due_us, now_us + wait_ms * 1000);
    w->bytes += (uint32_t)postbag__col_i64(s, 4);
    wait_ms += CLOSING_MS;
    return w->due_us > now_us && !postbag__col_i64(s, 5) &&
           ++w->rows < c->batch_max && w->bytes < c->window_bytes / 4 &&
           (c->detach_after_bytes == 0 ||
               w->bytes < c->detach_after_bytes / 2) &&
           postbag__schedule_allows(&w->expiry->cursor->pauses->schedule,
               now_us + wait_ms * 1000, sender_wall_ms(ctx) + wait_ms);
}

/* Returns 0 if the rows may wait.  A caller waits for a request or a reply. */
static int read_new_rows(struct batch_wait *w, int64_t now_us)
{
    const struct expiry *x = w->expiry;
    struct stmt s;
    int found = SQL_SELECT(x->ctx->db, &s,
        "SELECT ttl_ms, created_ms, boot, mono_ms,"
        " length(CAST(topic || payload AS BLOB)),"
        " instr(headers, 'causationid') OR instr(headers, 'response_topic')"
        " OR instr(headers, 'correlation_data') FROM outbox"
        " WHERE seq > ? AND seq <= ? AND priority = 0 AND ifnull(dest = ?, 1)",
        SQL_INT(w->seen), SQL_INT(x->cursor->newest),
        SQL_TEXT(x->ctx->config->dest));

    w->seen = x->cursor->newest;
    while (found == 1 && add_row(w, &s, now_us))
        found = postbag__row(&s);
    postbag__finish(&s);
    return found;
}

static int is_filling_up(struct sender_context *ctx)
{
    struct postbag_pressure p;
    struct stmt s;
    int err = postbag__pressure_prepare(ctx->db, &s);

    if (err == POSTBAG_OK)
        err = postbag__pressure_read(&s, &p);
    postbag__finish(&s);
    return err != POSTBAG_OK || p.rows_fill >= FULL_PER_MILLE ||
           p.bytes_fill >= FULL_PER_MILLE ||
           postbag__room_fill(&ctx->room, &p) != POSTBAG_OK ||
           p.free_fill >= FULL_PER_MILLE;
}

static int must_end(struct batch_wait *w, int64_t now_us)
{
    struct sender_context *ctx = w->expiry->ctx;

    if (now_us >= w->due_us || ctx->link->state != LINK_UP ||
        w->expiry->cursor->pauses->bulk_waits)
        return 1;
    if (w->refreshes == w->expiry->held->refreshes)
        return 0;
    w->refreshes = w->expiry->held->refreshes;
    if (read_new_rows(w, now_us) != 0)
        return 1;
    return w->rows == 0 || is_filling_up(ctx) ||
           SQL_FIND(ctx->db,
               "SELECT 1 FROM outbox_meta WHERE key = 'drain' AND value > ?"
               " AND value <= ?",
               SQL_INT(w->released), SQL_INT(w->seen)) != 0;
}

void postbag__batch_wait_step(struct batch_wait *w, int64_t now_us)
{
    if (must_end(w, now_us))
        postbag__batch_wait_end(w);
}

/* SQLite writes no page if the value is unchanged. */
int postbag__batch_wait_ask_owner(struct sender_context *ctx)
{
    int err = postbag__turn_begin(ctx->db, ctx->shared, DB_NORMAL, 0);

    if (err != POSTBAG_OK)
        return err;
    return postbag__turn_end(ctx->db, ctx->shared,
        postbag__exec(ctx->db,
            "INSERT INTO outbox_meta SELECT 'drain', ifnull(max(seq), 0)"
            " FROM outbox WHERE 1"
            " ON CONFLICT(key) DO UPDATE SET value = excluded.value"));
}
