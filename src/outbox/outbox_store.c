/* SPDX-License-Identifier: MIT */
/*
 * The log is read by seek only: what it costs does not grow with the
 * backlog.  Engine thread, one connection.
 */
#include "outbox/outbox_store.h"

#include <stddef.h>
#include <string.h>

#include "base/error.h"
#include "base/hash.h"
#include "db/db.h"

#define SCAN_COLUMNS \
    "SELECT seq, length(CAST(topic AS BLOB)) + length(CAST(payload AS BLOB))," \
    " ifnull(key, coalesce), dest IS NULL OR dest = ?3," \
    " coalesce IS NOT NULL FROM outbox"

static const struct stmt_plan plan[] = {
    {offsetof(struct outbox_store, scan_bulk),
        SCAN_COLUMNS " WHERE seq > ?1 AND priority = 0"
                     " ORDER BY seq LIMIT ?2"},
    /* "priority > 0" must stand there literally, or the planner does not
           see that the partial index fits */
    {offsetof(struct outbox_store, scan_urgent),
        SCAN_COLUMNS " WHERE priority = ?4 AND priority > 0"
                     " AND seq > ?1 ORDER BY seq LIMIT ?2"},
    {offsetof(struct outbox_store, fetch),
        "SELECT " ROW_COLUMNS " FROM outbox WHERE seq = ?1"},
    {offsetof(struct outbox_store, skipped),
        "SELECT 1 FROM (SELECT seq, priority FROM outbox WHERE seq < ?2"
        " ORDER BY seq DESC LIMIT 1) WHERE seq > ?1 AND priority = 0"},
    {offsetof(struct outbox_store, paused),
        "SELECT 1 FROM outbox_dest WHERE name = ?1 AND paused"},
    {offsetof(struct outbox_store, newer_retained),
        "SELECT 1 FROM outbox_meta WHERE key = printf('retain/%016x', ?1)"
        " AND value / 4 > ?2 AND value % 4 <> ?3"},
    {offsetof(struct outbox_store, save),
        "UPDATE outbox_cursor SET acked = ?3, sent_hi = max(sent_hi, ?4),"
        " settled_rows = settled_rows + ?5,"
        " settled_bytes = settled_bytes + ?6,"
        " delivered = delivered + ?7, passed = passed + ?8,"
        " dropped = dropped + ?9"
        " WHERE dest = ?1 AND lane = ?2 AND acked <= ?3"},
    {offsetof(struct outbox_store, release),
        "UPDATE outbox_cursor SET sent_hi = max(acked, ?3)"
        " WHERE dest = ?1 AND lane = ?2 AND sent_hi > ?3"},
    {offsetof(struct outbox_store, note_ack),
        "INSERT INTO outbox_acks(dest, lane, upto, at_ms, boot, mono_ms)"
        " VALUES (?1, ?2, ?3, ?4, ?5, ?6)"
        " ON CONFLICT(dest, lane, upto) DO NOTHING"},
};
enum { STATEMENTS = sizeof(plan) / sizeof(plan[0]) };

int postbag__outbox_open(
    struct outbox_store *o, struct db *db, const char *dest)
{

    memset(o, 0, sizeof(*o));
    o->db = db;
    o->dest = dest;
    return postbag__prepare_all(db, o, plan, STATEMENTS);
}

void postbag__outbox_close(struct outbox_store *o)
{
    postbag__finalize_all(o, plan, STATEMENTS);
}

int postbag__outbox_is_paused(struct outbox_store *o)
{
    postbag__bind_text(&o->paused, 1, o->dest);
    return postbag__has_row(&o->paused);
}

static struct stmt *scan_of(struct outbox_store *o, int lane)
{
    return lane == 0 ? &o->scan_bulk : &o->scan_urgent;
}

void postbag__outbox_scan(
    struct outbox_store *o, int lane, int64_t after, uint32_t limit)
{
    struct stmt *s = scan_of(o, lane);

    postbag__bind_i64(s, 1, after);
    postbag__bind_i64(s, 2, limit);
    postbag__bind_text(s, 3, o->dest);
    if (lane != 0)
        postbag__bind_i64(s, 4, lane);
}

uint32_t postbag__outbox_hash(const char *key)
{
    uint32_t hash = hash_short(key);

    return hash == 0 ? 1 : hash;
}

int postbag__outbox_scan_next(
    struct outbox_store *o, int lane, struct scanned *out)
{
    struct stmt *s = scan_of(o, lane);
    const char *key;
    int err = postbag__row(s);

    if (err != 1)
        return err;
    key = postbag__col_text(s, 2);
    out->seq = postbag__col_i64(s, 0);
    out->bytes = (uint32_t)postbag__col_i64(s, 1);
    out->key = key == NULL ? 0 : postbag__outbox_hash(key);
    out->is_ours = postbag__col_i64(s, 3) != 0;
    out->coalesces = postbag__col_i64(s, 4) != 0;
    return 1;
}

void postbag__outbox_scan_end(struct outbox_store *o, int lane)
{
    postbag__reset(scan_of(o, lane));
}

int postbag__outbox_check_jump(
    struct outbox_store *o, int64_t after, int64_t seq)
{
    int err;

    postbag__bind_i64(&o->skipped, 1, after);
    postbag__bind_i64(&o->skipped, 2, seq);
    err = postbag__has_row(&o->skipped);
    if (err != 1)
        return err;
    return postbag__fail(&o->db->fault, POSTBAG_ECORRUPT,
        "the log is not in order after row %lld", (long long)after);
}

int postbag__outbox_fetch(
    struct outbox_store *o, int64_t seq, struct arena *arena, struct row *out)
{
    int err;

    out->is_damaged = 0;
    postbag__bind_i64(&o->fetch, 1, seq);
    err = postbag__row(&o->fetch);
    if (err == POSTBAG_OK)
        return postbag__fail(&o->db->fault, POSTBAG_ENOTFOUND,
            "row %lld is gone", (long long)seq);
    if (err != 1)
        return err;
    err = postbag__row_read(&o->fetch, 0, arena, out);
    out->seq = seq;
    postbag__reset(&o->fetch);
    return err;
}

int postbag__outbox_clear_stale_retain(
    struct outbox_store *o, struct row *row, int is_retry)
{
    int found;

    if (!row->retain)
        return POSTBAG_OK;
    found = postbag__has_row(POSTBAG__BIND(&o->newer_retained,
        SQL_INT(
            (int64_t)hash_bytes(HASH_START, row->topic, row->topic_len + 1)),
        SQL_INT(row->seq), SQL_INT(is_retry ? -1 : row->priority)));
    if (found == 1)
        row->retain = 0;
    return found < 0 ? found : POSTBAG_OK;
}

int postbag__outbox_load(
    struct outbox_store *o, struct lane lanes[POSTBAG__LANES])
{
    struct stmt s;
    int found = 0;
    int err = SQL_SELECT(o->db, &s,
        "SELECT lane, acked, sent_hi FROM outbox_cursor WHERE dest = ?1",
        SQL_TEXT(o->dest));

    for (; err == 1; err = postbag__row(&s)) {
        int64_t lane = postbag__col_i64(&s, 0);

        if (lane < 0 || lane >= POSTBAG__LANES)
            continue;
        postbag__lane_restart(
            &lanes[lane], postbag__col_i64(&s, 1), postbag__col_i64(&s, 2));
        found++;
    }
    postbag__finish(&s);
    if (err == POSTBAG_OK && found != POSTBAG__LANES)
        err = postbag__fail(&o->db->fault, POSTBAG_ECORRUPT,
            "destination %s has %d cursors, not 4", o->dest, found);
    return err;
}

int postbag__outbox_save(
    struct outbox_store *o, int lane, const struct lane *l, int64_t sent_hi)
{
    struct stmt *s = &o->save;
    int err;

    err = postbag__run(POSTBAG__BIND(s, SQL_TEXT(o->dest), SQL_INT(lane),
        SQL_INT(l->acked), SQL_INT(sent_hi), SQL_INT(l->gain.rows),
        SQL_INT(l->gain.bytes), SQL_INT(l->gain.delivered),
        SQL_INT(l->gain.passed), SQL_INT(l->gain.dropped)));
    if (err == POSTBAG_OK && postbag__changes(o->db) != 1)
        err = postbag__fail(&o->db->fault, POSTBAG_EFENCED,
            "the cursor of lane %d moved past ours", lane);
    return err;
}

int postbag__outbox_release(struct outbox_store *o, int lane, int64_t begun)
{
    return postbag__run(POSTBAG__BIND(
        &o->release, SQL_TEXT(o->dest), SQL_INT(lane), SQL_INT(begun)));
}

int postbag__outbox_note_ack(
    struct outbox_store *o, int lane, int64_t upto, const struct moment *now)
{
    return postbag__run(POSTBAG__BIND(&o->note_ack, SQL_TEXT(o->dest),
        SQL_INT(lane), SQL_INT(upto), SQL_INT(now->wall_ms),
        SQL_BLOB(now->boot, sizeof(now->boot)), SQL_INT(now->mono_ms)));
}
