/* SPDX-License-Identifier: MIT */
#include "sender/eviction.h"

#include "base/lesser.h"
#include "db/db.h"
#include "outbox/drop_store.h"
#include "outbox/held_store.h"
#include "schema/fragments.h"
#include "schema/meta_keys.h"

/* A step drops at most about this many bytes. */
enum { STEP_BYTES = 64 * 1024 };

static int commit(struct sender *s, int err)
{
    err = postbag__lease_end(s->ctx.lease, err);
    postbag__sender_refresh_after_commit(s);
    return err;
}

static int drop(
    struct sender *s, const int64_t seqs[], int count, const char *reason)
{
    int err =
        count == 0 ? POSTBAG_OK : postbag__lease_begin(s->ctx.lease, DB_NORMAL);

    if (count == 0 || err != POSTBAG_OK)
        return err;
    return commit(s, postbag__drop_rows(s->ctx.db, seqs, count, reason));
}

/* Checks the query's current row, and records the search's progress in *e.
 * Returns 1 if the row has expired and may be dropped. */
static int visit(
    struct eviction *e, struct sender *s, struct stmt *from, int64_t now_us)
{
    struct row row = {.seq = postbag__col_i64(from, 0)};

    postbag__row_read_age(from, 1, &row);
    e->expired.after = row.seq;
    if (postbag__col_i64(from, 5) &&
        postbag__expiry_left_ms(&s->expiry, &row, now_us) == 0)
        return 1;
    if (row.ttl_ms > 0 && e->first_with_ttl == 0)
        e->first_with_ttl = row.seq;
    e->expired.skipped += e->first_with_ttl != 0;
    return 0;
}

int postbag__evict_expired(struct eviction *e, struct sender *s, int most)
{
    int64_t now_us = sender_now_us(&s->ctx);
    int64_t seqs[EVICTION_ROWS];
    struct eviction next = *e;
    struct stmt rows;
    int count = 0;
    int more;
    int err;

    if (now_us < e->expired.next_us)
        return 0;
    more = SQL_SELECT(s->ctx.db, &rows,
        "SELECT seq, ttl_ms, created_ms, boot, mono_ms,"
        " iif(ttl_ms, " POSTBAG__MAY_DROP ", 0)"
        " FROM outbox o WHERE seq > ?1 ORDER BY seq",
        SQL_INT(e->expired.after));
    for (int i = 0; more == 1 && i < SWEEP_ROWS && count < most; i++) {
        if (visit(&next, s, &rows, now_us))
            seqs[count++] = next.expired.after;
        more = postbag__row(&rows);
    }
    postbag__finish(&rows);
    err = more < 0 ? more : drop(s, seqs, count, "ttl");
    if (err != POSTBAG_OK)
        return err;
    postbag__delivery_log_count(&s->log, LOSS_EXPIRED, count);
    *e = next;
    if (!more) {
        sweep_restart(&e->expired,
            e->first_with_ttl != 0 ? e->first_with_ttl - 1 : e->expired.after,
            now_us);
        e->first_with_ttl = 0;
    }
    return more || count > 0;
}

int postbag__evict_dead(struct sender *s, int64_t share, int most)
{
    struct sender_context *ctx = &s->ctx;
    int64_t dead = s->held.stats.dead;
    int64_t each = 0;
    int64_t rows;
    int dropped;
    int err;

    if (dead <= 0)
        return 0;
    err = postbag__held_row_overhead(&ctx->dest, ctx->room.page_size, &each);
    each = greater(each + s->held.stats.dead_bytes / dead, 1);
    if (s->held.limit.dead_use_share)
        share = lesser(
            share, lesser(HELD_DEFAULT_BYTES, (HELD_DEFAULT_ROWS - 1) * each));
    rows = lesser(dead - share / each - 1, lesser(most, STEP_BYTES / each + 1));
    if (err == POSTBAG_OK && rows > 0)
        err = postbag__lease_begin(ctx->lease, DB_NORMAL);
    if (err != POSTBAG_OK || rows <= 0)
        return err;
    dropped = postbag__held_trim_dead(
        &ctx->dest, (uint32_t)(dead - rows), UINT32_MAX, sender_wall_ms(ctx));
    if (dropped <= 0) {
        postbag__lease_rollback(ctx->lease);
        return dropped;
    }
    err = commit(s, POSTBAG_OK);
    if (err != POSTBAG_OK)
        return err;
    postbag__delivery_log_count(&s->log, LOSS_TRIMMED, dropped);
    return 1;
}

int postbag__evict_oldest(struct eviction *e, struct sender *s, int most)
{
    int64_t seqs[EVICTION_ROWS];
    int64_t after = e->bulk_after;
    int64_t bytes = 0;
    struct stmt rows;
    int count = 0;
    int err;
    int more = SQL_SELECT(s->ctx.db, &rows,
        "SELECT seq, priority, " DROP_BYTES " FROM outbox o"
        " WHERE seq < " POSTBAG__LAST_SEQ " AND seq >"
        " (SELECT max(max(sent_hi), ?1) FROM outbox_cursor WHERE lane = 0)"
        " ORDER BY seq LIMIT ?2 * EXISTS (SELECT 1 FROM outbox_meta"
        " WHERE key = '" META_OVERFLOW "' AND value = 'drop_oldest')",
        SQL_INT(after), SQL_INT(SWEEP_ROWS));

    for (; more == 1 && count < most && bytes < STEP_BYTES;
         more = postbag__row(&rows)) {
        after = postbag__col_i64(&rows, 0);
        bytes += postbag__col_i64(&rows, 2);
        if (postbag__col_i64(&rows, 1) == 0)
            seqs[count++] = after;
    }
    postbag__finish(&rows);
    err = more < 0 ? more : drop(s, seqs, count, "limit");
    if (err != POSTBAG_OK || after == e->bulk_after)
        return err;
    e->bulk_after = after;
    return 1;
}
