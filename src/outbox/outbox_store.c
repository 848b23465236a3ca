/* SPDX-License-Identifier: MIT */
/*
 * Reads the log.  Every query seeks directly to its rows, so its cost does not grow
 * with the backlog.  Only the engine's thread calls these functions, on one
 * connection.
 */
#include "outbox/outbox_store.h"

#include "base/error.h"
#include "base/hash.h"
#include "outbox/retain_sql.h"

#define SCAN_COLUMNS \
    "SELECT seq, length(CAST(topic AS BLOB)) + length(CAST(payload AS BLOB))," \
    " ifnull(key, coalesce), dest IS NULL OR dest = ?3," \
    " coalesce IS NOT NULL FROM outbox"

int postbag__outbox_is_paused(const struct dest *d)
{
    return SQL_FIND(d->db,
        "SELECT 1 FROM outbox_dest WHERE name = ?1 AND paused",
        SQL_TEXT(d->name));
}

uint32_t postbag__outbox_hash(const char *key)
{
    uint32_t hash = hash_short(key);

    return hash == 0 ? 1 : hash;
}

/* Starts to read a lane's rows after the seq `after`.  In the query for urgent
 * lanes, "priority > 0" looks redundant.  But SQLite uses the index of urgent rows
 * only if the query contains that literal condition. */
void postbag__scan_begin(struct scan *s, const struct dest *d, int lane,
    int64_t after, uint32_t limit)
{
    s->has_started = 0;
    if (lane == 0)
        s->result = SQL_SELECT(d->db, &s->rows,
            SCAN_COLUMNS " WHERE seq > ?1 AND priority = 0"
                         " ORDER BY seq LIMIT ?2",
            SQL_INT(after), SQL_INT(limit), SQL_TEXT(d->name));
    else
        s->result = SQL_SELECT(d->db, &s->rows,
            SCAN_COLUMNS " WHERE priority = ?4 AND priority > 0"
                         " AND seq > ?1 ORDER BY seq LIMIT ?2",
            SQL_INT(after), SQL_INT(limit), SQL_TEXT(d->name), SQL_INT(lane));
}

int postbag__scan_next(struct scan *s, struct scanned *out)
{
    const char *key;

    if (s->has_started)
        s->result = postbag__row(&s->rows);
    s->has_started = 1;
    if (s->result != 1)
        return s->result;
    key = postbag__col_text(&s->rows, 2);
    out->seq = postbag__col_i64(&s->rows, 0);
    out->bytes = (uint32_t)postbag__col_i64(&s->rows, 1);
    out->key = key == NULL ? 0 : postbag__outbox_hash(key);
    out->is_ours = postbag__col_i64(&s->rows, 3) != 0;
    out->coalesces = postbag__col_i64(&s->rows, 4) != 0;
    return 1;
}

void postbag__scan_end(struct scan *s)
{
    postbag__finish(&s->rows);
}

int postbag__outbox_check_jump(const struct dest *d, int64_t after, int64_t seq)
{
    int found = SQL_FIND(d->db,
        "SELECT 1 FROM (SELECT seq, priority FROM outbox WHERE seq < ?2"
        " ORDER BY seq DESC LIMIT 1) WHERE seq > ?1 AND priority = 0",
        SQL_INT(after), SQL_INT(seq));

    if (found != 1)
        return found;
    return postbag__fail(&d->db->fault, POSTBAG_ECORRUPT,
        "the log is not in order after row %lld", (long long)after);
}

int postbag__outbox_fetch(
    const struct dest *d, int64_t seq, struct arena *arena, struct row *out)
{
    struct stmt s;
    int err = SQL_SELECT(d->db, &s,
        "SELECT " ROW_COLUMNS " FROM outbox WHERE seq = ?1", SQL_INT(seq));

    out->is_damaged = 0;
    if (err == 1) {
        err = postbag__row_read(&s, 0, arena, out);
        out->seq = seq;
    } else if (err == 0) {
        err = postbag__fail(&d->db->fault, POSTBAG_ENOTFOUND,
            "row %lld is gone", (long long)seq);
    }
    postbag__finish(&s);
    return err;
}

int postbag__outbox_clear_stale_retain(
    const struct dest *d, struct row *row, int is_retry)
{
    int found;

    if (!row->retain)
        return POSTBAG_OK;
    found = SQL_FIND(d->db,
        "SELECT 1 FROM outbox_meta WHERE key = " RETAIN_KEY " AND " RETAIN_SEQ
        " > ?2 AND " RETAIN_PRIORITY " <> ?3",
        SQL_INT(
            (int64_t)hash_bytes(HASH_START, row->topic, row->topic_len + 1)),
        SQL_INT(row->seq), SQL_INT(is_retry ? -1 : row->priority));
    if (found == 1)
        row->retain = 0;
    return found < 0 ? found : POSTBAG_OK;
}

int postbag__outbox_load(
    const struct dest *d, struct lane lanes[POSTBAG__LANES])
{
    struct stmt s;
    int found = 0;
    int err = SQL_SELECT(d->db, &s,
        "SELECT lane, acked, sent_hi FROM outbox_cursor WHERE dest = ?1",
        SQL_TEXT(d->name));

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
        err = postbag__fail(&d->db->fault, POSTBAG_ECORRUPT,
            "destination %s has %d cursors, not 4", d->name, found);
    return err;
}

int postbag__outbox_save(
    const struct dest *d, int lane, const struct lane *l, int64_t sent_hi)
{
    int err = SQL_RUN(d->db,
        "UPDATE outbox_cursor SET acked = ?3, sent_hi = max(sent_hi, ?4),"
        " settled_rows = settled_rows + ?5,"
        " settled_bytes = settled_bytes + ?6,"
        " delivered = delivered + ?7, passed = passed + ?8,"
        " dropped = dropped + ?9"
        " WHERE dest = ?1 AND lane = ?2 AND acked <= ?3",
        SQL_TEXT(d->name), SQL_INT(lane), SQL_INT(l->acked), SQL_INT(sent_hi),
        SQL_INT(l->gain.rows), SQL_INT(l->gain.bytes),
        SQL_INT(l->gain.delivered), SQL_INT(l->gain.passed),
        SQL_INT(l->gain.dropped));

    if (err == POSTBAG_OK && postbag__changes(d->db) != 1)
        err = postbag__fail(&d->db->fault, POSTBAG_EFENCED,
            "the cursor of lane %d moved past ours", lane);
    return err;
}

int postbag__outbox_release(const struct dest *d, int lane, int64_t begun)
{
    return SQL_RUN(d->db,
        "UPDATE outbox_cursor SET sent_hi = max(acked, ?3)"
        " WHERE dest = ?1 AND lane = ?2 AND sent_hi > ?3",
        SQL_TEXT(d->name), SQL_INT(lane), SQL_INT(begun));
}

int postbag__outbox_note_ack(
    const struct dest *d, int lane, int64_t upto, const struct moment *now)
{
    return SQL_RUN(d->db,
        "INSERT INTO outbox_acks(dest, lane, upto, at_ms, boot, mono_ms)"
        " VALUES (?1, ?2, ?3, ?4, ?5, ?6)"
        " ON CONFLICT(dest, lane, upto) DO NOTHING",
        SQL_TEXT(d->name), SQL_INT(lane), SQL_INT(upto), SQL_INT(now->wall_ms),
        SQL_BLOB(now->boot, sizeof(now->boot)), SQL_INT(now->mono_ms));
}
