/* SPDX-License-Identifier: MIT */
/*
 * See ttl_store.h.  Every query uses an index, so none scans a table.  The index
 * outbox_held_ttl lists the held rows that can expire.  The indexes
 * outbox_unstamped and outbox_held_unstamped list the rows that have a TTL but may
 * lack a usable timestamp.
 */
#include "sender/expiry/ttl_store.h"

#include <string.h>

#include "base/moment.h"
#include "schema/fragments.h"
#include "schema/receipt_schema.h"

#define AGE_COLUMNS "seq, ttl_ms, created_ms, boot, mono_ms, priority"
#define UNSTAMPED_HELD \
    " FROM outbox_held INDEXED BY outbox_held_unstamped" \
    " WHERE dest = ?1 AND " POSTBAG__UNSTAMPED

/* ---- rows that may expire ---- */

int postbag__ttl_select_ahead(const struct dest *d, struct stmt *s, int lane,
    int64_t after, uint32_t limit)
{
    if (lane == 0)
        return SQL_SELECT(d->db, s,
            "SELECT " AGE_COLUMNS ", dest IS NULL OR dest = ?3 FROM outbox"
            " WHERE seq > ?1 AND priority = 0 ORDER BY seq LIMIT ?2",
            SQL_INT(after), SQL_INT(limit), SQL_TEXT(d->name));
    /* without the literal "priority > 0" SQLite does not use the partial index */
    return SQL_SELECT(d->db, s,
        "SELECT " AGE_COLUMNS ", dest IS NULL OR dest = ?3 FROM outbox"
        " WHERE priority = ?4 AND priority > 0 AND seq > ?1"
        " ORDER BY seq LIMIT ?2",
        SQL_INT(after), SQL_INT(limit), SQL_TEXT(d->name), SQL_INT(lane));
}

void postbag__ttl_read(struct stmt *s, struct ageing *out)
{
    memset(out, 0, sizeof(*out));
    out->row.seq = postbag__col_i64(s, 0);
    postbag__row_read_age(s, 1, &out->row);
    out->row.priority = (int)postbag__col_i64(s, 5);
    out->is_ours = postbag__col_i64(s, 6) != 0;
}

int postbag__ttl_held(const struct dest *d, int64_t after, struct ageing *out)
{
    struct stmt s;
    int found = SQL_SELECT(d->db, &s,
        "SELECT " AGE_COLUMNS ", 1 FROM outbox_held"
        " WHERE dest = ?1 AND seq > ?2 AND ttl_ms IS NOT NULL"
        " AND state <> 'dead' ORDER BY seq LIMIT 1",
        SQL_TEXT(d->name), SQL_INT(after));

    if (found == 1)
        postbag__ttl_read(&s, out);
    postbag__finish(&s);
    return found;
}

/* ---- first-seen times ---- */

/* Adds the unconfirmed rows to *live, which describes the rows that may still
 * be sent.  An unconfirmed row belongs there because it may be resent.
 * - For such rows in the log, live->settled is lowered to below them.
 * - For such rows in outbox_owed, the range from live->first_held to
 *   live->last_held is widened to include them. */
static int add_unconfirmed(const struct dest *d, struct live_rows *live)
{
    int err = SQL_FIND(d->db,
        "SELECT (SELECT min(ifnull(min(confirmed), ?2), ?2) FROM outbox_receipt"
        "  JOIN outbox_cursor USING (dest, lane)"
        "  WHERE dest = ?1 AND confirmed < acked), min(seq), max(seq)"
        " FROM (SELECT seq FROM outbox_owed"
        "  WHERE dest = ?1 AND " POSTBAG__UNSTAMPED
        "  UNION ALL VALUES (nullif(?3, 0)), (nullif(?4, 0)))",
        SQL_TEXT(d->name), SQL_INT(live->settled), SQL_INT(live->first_held),
        SQL_INT(live->last_held), SQL_TO(&live->settled),
        SQL_TO(&live->first_held), SQL_TO(&live->last_held));

    return err < 0 ? err : POSTBAG_OK;
}

int postbag__ttl_unstamped(
    const struct dest *d, int64_t *newest, struct live_rows *live)
{
    int err = SQL_GET(d->db,
        "SELECT (SELECT max(seq) FROM outbox INDEXED BY outbox_unstamped"
        "  WHERE " POSTBAG__UNSTAMPED "),"
        " (SELECT min(seq)" UNSTAMPED_HELD "),"
        " (SELECT max(seq)" UNSTAMPED_HELD ")",
        SQL_TEXT(d->name), SQL_TO(newest), SQL_TO(&live->first_held),
        SQL_TO(&live->last_held));

    if (err != POSTBAG_OK)
        return err;
    return postbag__has_receipts(d->db) ? add_unconfirmed(d, live) : POSTBAG_OK;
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

int postbag__ttl_load(const struct dest *d, struct first_seen *out)
{
    struct stmt s;
    int err = SQL_SELECT(d->db, &s,
        "SELECT seq, boot, mono_ms, wall_ms FROM outbox_seen"
        " WHERE dest = ?1 ORDER BY n",
        SQL_TEXT(d->name));

    memset(out, 0, sizeof(*out));
    for (; err == 1; err = postbag__row(&s))
        read_mark(&s, out);
    postbag__finish(&s);
    return err;
}

int postbag__ttl_save(const struct dest *d, const struct first_seen *seen)
{
    int err = SQL_RUN(
        d->db, "DELETE FROM outbox_seen WHERE dest = ?1", SQL_TEXT(d->name));

    for (int i = 0; i < seen->count && err == POSTBAG_OK; i++) {
        const struct seen_mark *one = &seen->list[i];

        err = SQL_RUN(d->db,
            "INSERT INTO outbox_seen(dest, n, seq, boot, mono_ms, wall_ms)"
            " VALUES (?1, ?2, ?3, ?4, ?5, ?6)",
            SQL_TEXT(d->name), SQL_INT(i), SQL_INT(one->seq),
            SQL_BLOB(one->at.boot, sizeof(one->at.boot)),
            SQL_INT(one->at.mono_ms), SQL_INT(one->at.wall_ms));
    }
    return err;
}
