/* SPDX-License-Identifier: MIT */
/*
 * All by seek: index outbox_held_ttl has only held rows that can become too
 * old, outbox_unstamped and outbox_held_unstamped only rows of the log, and
 * held ones, that can and may not know since when they wait.
 */
#include "sender/ttl_store.h"

#include <stddef.h>
#include <string.h>

#include "db/db.h"
#include "schema/fragments.h"
#include "schema/receipt_schema.h"

#define AGE_COLUMNS "SELECT seq, ttl_ms, created_ms, boot, mono_ms, priority"
#define HELD \
    "FROM outbox_held INDEXED BY outbox_held_unstamped WHERE dest = ?1 " \
    "AND " POSTBAG__UNSTAMPED
#define AHEAD AGE_COLUMNS ", dest IS NULL OR dest = ?3 FROM outbox WHERE "

static const struct stmt_plan plan[] = {
    {offsetof(struct ttl_store, ahead_bulk),
        AHEAD "seq > ?1 AND priority = 0 ORDER BY seq LIMIT ?2"},
    /* "priority > 0" must stand there literally, or the planner does not see
       that the partial index fits */
    {offsetof(struct ttl_store, ahead_urgent),
        AHEAD "priority = ?4 AND priority > 0 AND seq > ?1"
              " ORDER BY seq LIMIT ?2"},
    {offsetof(struct ttl_store, held),
        AGE_COLUMNS ", 1 FROM outbox_held WHERE dest = ?1 AND seq > ?2"
                    " AND ttl_ms IS NOT NULL AND state <> 'dead'"
                    " ORDER BY seq LIMIT 1"},
    {offsetof(struct ttl_store, unstamped),
        "SELECT (SELECT max(seq) FROM outbox INDEXED BY outbox_unstamped"
        " WHERE " POSTBAG__UNSTAMPED "), (SELECT min(seq) " HELD "),"
        " (SELECT max(seq) " HELD ")"},
    {offsetof(struct ttl_store, forget),
        "DELETE FROM outbox_seen WHERE dest = ?1"},
    {offsetof(struct ttl_store, see),
        "INSERT INTO outbox_seen(dest, n, seq, boot, mono_ms, wall_ms)"
        " VALUES (?1, ?2, ?3, ?4, ?5, ?6)"},
};
enum { STATEMENTS = sizeof(plan) / sizeof(plan[0]) };

int postbag__ttl_open(struct ttl_store *t, struct db *db, const char *dest)
{
    memset(t, 0, sizeof(*t));
    t->db = db;
    t->dest = dest;
    return postbag__prepare_all(db, t, plan, STATEMENTS);
}

void postbag__ttl_close(struct ttl_store *t)
{
    postbag__finalize_all(t, plan, STATEMENTS);
}

static struct stmt *ahead_of(struct ttl_store *t, int lane)
{
    return lane == 0 ? &t->ahead_bulk : &t->ahead_urgent;
}

static int read_next(struct stmt *s, struct ageing *out)
{
    int err = postbag__row(s);

    if (err != 1)
        return err;
    memset(out, 0, sizeof(*out));
    out->row.seq = postbag__col_i64(s, 0);
    postbag__row_read_age(s, 1, &out->row);
    out->row.priority = (int)postbag__col_i64(s, 5);
    out->is_ours = postbag__col_i64(s, 6) != 0;
    return 1;
}

void postbag__ttl_ahead(
    struct ttl_store *t, int lane, int64_t after, uint32_t limit)
{
    struct stmt *s = ahead_of(t, lane);

    postbag__bind_i64(s, 1, after);
    postbag__bind_i64(s, 2, limit);
    postbag__bind_text(s, 3, t->dest);
    if (lane != 0)
        postbag__bind_i64(s, 4, lane);
}

int postbag__ttl_ahead_next(struct ttl_store *t, int lane, struct ageing *out)
{
    return read_next(ahead_of(t, lane), out);
}

void postbag__ttl_ahead_end(struct ttl_store *t, int lane)
{
    postbag__reset(ahead_of(t, lane));
}

int postbag__ttl_held(struct ttl_store *t, int64_t after, struct ageing *out)
{
    int err = read_next(
        POSTBAG__BIND(&t->held, SQL_TEXT(t->dest), SQL_INT(after)), out);

    if (err == 1)
        postbag__reset(&t->held);
    return err;
}

/* ---- what was seen ---- */

/* Unconfirmed rows count as not settled, and owed ones as held. */
static int add_unconfirmed(struct ttl_store *t, struct live_rows *who)
{
    struct stmt s;
    int err = SQL_SELECT(t->db, &s,
        "SELECT (SELECT min(ifnull(min(confirmed), ?2), ?2) FROM outbox_receipt"
        "  JOIN outbox_cursor USING (dest, lane)"
        "  WHERE dest = ?1 AND confirmed < acked), min(seq), max(seq)"
        " FROM (SELECT seq FROM outbox_owed"
        "  WHERE dest = ?1 AND " POSTBAG__UNSTAMPED
        "  UNION ALL VALUES (nullif(?3, 0)), (nullif(?4, 0)))",
        SQL_TEXT(t->dest), SQL_INT(who->settled), SQL_INT(who->first_held),
        SQL_INT(who->last_held));

    if (err == 1)
        *who = (struct live_rows){.settled = postbag__col_i64(&s, 0),
            .first_held = postbag__col_i64(&s, 1),
            .last_held = postbag__col_i64(&s, 2)};
    postbag__finish(&s);
    return err < 0 ? err : POSTBAG_OK;
}

int postbag__ttl_unstamped(
    struct ttl_store *t, int64_t *newest, struct live_rows *who)
{
    int err =
        postbag__only_row(POSTBAG__BIND(&t->unstamped, SQL_TEXT(t->dest)));

    if (err != POSTBAG_OK)
        return err;
    *newest = postbag__col_i64(&t->unstamped, 0);
    who->first_held = postbag__col_i64(&t->unstamped, 1);
    who->last_held = postbag__col_i64(&t->unstamped, 2);
    postbag__reset(&t->unstamped);
    return postbag__has_receipts(t->db) ? add_unconfirmed(t, who) : POSTBAG_OK;
}

static void read_mark(struct stmt *s, struct first_seen *out)
{
    size_t len;
    const void *boot = postbag__col_bytes(s, 1, &len);
    struct moment at = {
        .mono_ms = postbag__col_i64(s, 2), .wall_ms = postbag__col_i64(s, 3)};

    if (boot == NULL || len != sizeof(at.boot))
        return;
    memcpy(at.boot, boot, len);
    postbag__first_seen_add(out, postbag__col_i64(s, 0), &at);
}

int postbag__ttl_load(struct ttl_store *t, struct first_seen *out)
{
    struct stmt s;
    int err = SQL_SELECT(t->db, &s,
        "SELECT seq, boot, mono_ms, wall_ms FROM outbox_seen"
        " WHERE dest = ?1 ORDER BY n",
        SQL_TEXT(t->dest));

    memset(out, 0, sizeof(*out));
    for (; err == 1; err = postbag__row(&s))
        read_mark(&s, out);
    postbag__finish(&s);
    return err;
}

int postbag__ttl_save(struct ttl_store *t, const struct first_seen *seen)
{
    int err = postbag__run(POSTBAG__BIND(&t->forget, SQL_TEXT(t->dest)));

    for (int i = 0; i < seen->count && err == POSTBAG_OK; i++) {
        const struct seen_mark *one = &seen->list[i];

        err = postbag__run(POSTBAG__BIND(&t->see, SQL_TEXT(t->dest), SQL_INT(i),
            SQL_INT(one->seq), SQL_BLOB(one->at.boot, sizeof(one->at.boot)),
            SQL_INT(one->at.mono_ms), SQL_INT(one->at.wall_ms)));
    }
    return err;
}
