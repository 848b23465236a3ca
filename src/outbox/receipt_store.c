/* SPDX-License-Identifier: MIT */
/* See receipt_store.h.  The tables come and go, and are used about once per
 * answer, so no statement is cached. */
#include "outbox/receipt_store.h"

#include "db/query.h"
#include "schema/fragments.h"

/* Rows that one transaction copies to outbox_held. */
enum { BATCH_ROWS = 128 };
/* In place of a lane: the owed rows of all lanes. */
enum { OWED = POSTBAG__LANES };

#define OF_LANE " WHERE dest = ?1 AND lane = ?2"
#define ACKED "(SELECT acked FROM outbox_cursor" OF_LANE ")"
#define EPOCH "(SELECT epoch FROM outbox_dest WHERE name = ?1)"
#define OF_ROW " WHERE dest = ?1 AND seq = ?2"

/* ---- unconfirmed messages ---- */

/* The columns of both listings; the last three give the row's age. */
#define LISTED(attempts) \
    "SELECT seq, topic, priority, " attempts \
    ", length(CAST(topic AS BLOB)) + length(CAST(payload AS BLOB))," \
    " created_ms, boot, mono_ms"
enum { AGE_COLUMN = 5 };

/* The index of urgent rows is used only with a literal "priority > 0". */
#define DELIVERED(urgent) \
    LISTED("0") \
    " FROM outbox o WHERE priority = ?2 AND seq > ?3 AND seq <= ?4" urgent \
    " AND ifnull(o.dest = ?1, 1)" \
    " AND NOT EXISTS (SELECT 1 FROM outbox_held WHERE dest = ?1" \
    "  AND seq = o.seq UNION ALL SELECT 1 FROM outbox_owed WHERE dest = ?1" \
    "  AND seq = o.seq UNION ALL SELECT 1 FROM outbox_lost l WHERE dest = ?1" \
    "  AND " POSTBAG__LOST_NAMES_ROW ") ORDER BY seq"

static int select_delivered(
    struct db *db, struct stmt *s, const char *dest, struct lane_range range)
{
    return POSTBAG__SELECT(db, s,
        range.lane == 0 ? DELIVERED("") : DELIVERED(" AND priority > 0"),
        SQL_TEXT(dest), SQL_INT(range.lane), SQL_INT(range.after),
        SQL_INT(range.upto));
}

/* The rows between the lane's saved cursors, or the owed rows.  None if the
 * destination has no receipts. */
static int select_unconfirmed(
    struct db *db, struct stmt *s, const char *dest, int lane)
{
    struct lane_range range = {.lane = lane};
    int err;

    if (lane == OWED)
        return POSTBAG__SELECT(db, s,
            LISTED("attempts") " FROM outbox_owed WHERE dest = ?1 ORDER BY seq",
            SQL_TEXT(dest));
    err = POSTBAG__SELECT(db, s,
        "SELECT confirmed, " ACKED " FROM outbox_receipt" OF_LANE,
        SQL_TEXT(dest), SQL_INT(lane));
    if (err != 1)
        return err;
    range.after = postbag__col_i64(s, 0);
    range.upto = postbag__col_i64(s, 1);
    postbag__finalize(s);
    return select_delivered(db, s, dest, range);
}

/* err: the result of the select.  Finalizes s. */
static int list(struct stmt *s, int err, unconfirmed_fn *each, void *ctx)
{
    for (; err == 1; err = postbag__row(s)) {
        const struct unconfirmed row = {.seq = postbag__col_i64(s, 0),
            .topic = postbag__col_string(s, 1),
            .lane = (int)(postbag__col_i64(s, 2) & (POSTBAG__LANES - 1)),
            .attempts = (int)postbag__col_i64(s, 3),
            .bytes = (uint32_t)postbag__col_i64(s, 4)};

        err = each(ctx, &row);
        if (err != 0)
            break;
    }
    postbag__finalize(s);
    return err;
}

int postbag__receipt_list(struct db *db, const char *dest,
    struct lane_range range, unconfirmed_fn *each, void *ctx)
{
    struct stmt s;

    return list(&s, select_delivered(db, &s, dest, range), each, ctx);
}

int postbag__receipt_list_owed(
    struct db *db, const char *dest, unconfirmed_fn *each, void *ctx)
{
    struct stmt s;

    return list(&s, select_unconfirmed(db, &s, dest, OWED), each, ctx);
}

int postbag__receipt_status(struct db *db, const char *dest,
    const struct moment *now, struct postbag_status *out)
{
    int err = postbag__has_receipts(db);

    if (err == 1)
        err = POSTBAG__FIND(db, NULL,
            "SELECT 1 FROM outbox_receipt WHERE dest = ?1", SQL_TEXT(dest));
    out->receipts = err == 1;
    out->unconfirmed = 0;
    out->unconfirmed_age_ms = 0;
    for (int i = 0; i <= OWED && out->receipts && err >= 0; i++) {
        struct stmt s;

        for (err = select_unconfirmed(db, &s, dest, i); err == 1;
             err = postbag__row(&s)) {
            int64_t age = postbag__row_age_ms(&s, AGE_COLUMN, now);

            out->unconfirmed++;
            if (age > out->unconfirmed_age_ms)
                out->unconfirmed_age_ms = age;
        }
        postbag__finalize(&s);
    }
    return err;
}

int postbag__receipt_owe(struct db *db, const char *dest, int64_t seq)
{
    return POSTBAG__RUN(db,
        "INSERT OR IGNORE INTO outbox_owed(dest, seq, attempts, " ROW_COLUMNS
        ") SELECT ?1, seq, 0, " ROW_COLUMNS " FROM outbox WHERE seq = ?2",
        SQL_TEXT(dest), SQL_INT(seq));
}

int postbag__receipt_fetch_owed(struct db *db, const char *dest, int64_t seq,
    struct arena *arena, struct row *out)
{
    struct stmt s;
    int found = POSTBAG__SELECT(db, &s,
        "SELECT " ROW_COLUMNS " FROM outbox_owed" OF_ROW, SQL_TEXT(dest),
        SQL_INT(seq));
    int err = POSTBAG_OK;

    out->is_damaged = 0;
    if (found == 1)
        err = postbag__row_read(&s, 0, arena, out);
    out->seq = seq;
    postbag__finalize(&s);
    return err == POSTBAG_OK ? found : err;
}

int postbag__receipt_forget(struct db *db, const char *dest, int64_t seq)
{
    return POSTBAG__RUN(
        db, "DELETE FROM outbox_owed" OF_ROW, SQL_TEXT(dest), SQL_INT(seq));
}

/* The ledger has counted the message as delivered, so the copy is a replay.  A
 * late copy must not replace the broker's newer retained value. */
int postbag__receipt_requeue(
    struct db *db, const char *dest, int64_t seq, int is_dead, int64_t wall_ms)
{
    int err = postbag__receipt_owe(db, dest, seq);

    if (err == POSTBAG_OK)
        err = POSTBAG__RUN(db, "UPDATE outbox_owed SET retain = 0" OF_ROW,
            SQL_TEXT(dest), SQL_INT(seq));
    if (err == POSTBAG_OK)
        err = POSTBAG__RUN(db,
            "INSERT OR IGNORE INTO outbox_held(dest, seq, attempts, replay,"
            " state, error, held_ms, dead_ms, " ROW_COLUMNS
            ") SELECT dest, seq, ?3 * attempts, 1, iif(?3, 'dead', 'retry'),"
            " iif(?3, 'no receipt', NULL), ?4, iif(?3, ?4, NULL), " ROW_COLUMNS
            " FROM outbox_owed" OF_ROW,
            SQL_TEXT(dest), SQL_INT(seq), SQL_INT(is_dead), SQL_INT(wall_ms));
    if (err == POSTBAG_OK && postbag__changes(db) > 0)
        err = POSTBAG__RUN(db,
            "UPDATE outbox_cursor SET replayed = replayed + 1 WHERE dest = ?1"
            " AND lane = (SELECT priority FROM outbox_owed" OF_ROW ")",
            SQL_TEXT(dest), SQL_INT(seq));
    return err == POSTBAG_OK ? postbag__receipt_forget(db, dest, seq) : err;
}

/* ---- the cursor ---- */

/* Also deletes the confirmed rows that an older purge had to skip. */
int postbag__receipt_save(
    struct db *db, const char *dest, int lane, int64_t confirmed)
{
    int64_t skipped_after = 0;
    int is_skipped = POSTBAG__FIND(db, &skipped_after,
        "SELECT confirmed FROM outbox_receipt" OF_LANE
        " AND purge_upto > confirmed",
        SQL_TEXT(dest), SQL_INT(lane));
    int err;

    if (is_skipped < 0)
        return is_skipped;
    err = POSTBAG__RUN(db,
        "UPDATE outbox_receipt SET epoch = " EPOCH ","
        " confirmed = min(?3, " ACKED ")" OF_LANE,
        SQL_TEXT(dest), SQL_INT(lane), SQL_INT(confirmed));
    if (err != POSTBAG_OK || !is_skipped)
        return err;
    return POSTBAG__RUN(db,
        "DELETE FROM outbox WHERE priority = ?2 AND seq > ?3 AND seq <="
        " (SELECT min(confirmed, purge_upto) FROM outbox_receipt" OF_LANE ")",
        SQL_TEXT(dest), SQL_INT(lane), SQL_INT(skipped_after));
}

struct batch {
    int64_t seq[BATCH_ROWS];
    int count;
};

static int collect(void *ctx, const struct unconfirmed *row)
{
    struct batch *b = ctx;

    b->seq[b->count++] = row->seq;
    return b->count == BATCH_ROWS;
}

/* Requeues a batch of a lane's unconfirmed rows and moves its cursor past them.
 * Returns how many, or an error. */
static int requeue_batch(
    struct db *db, const char *dest, int lane, int is_dead, int64_t wall_ms)
{
    struct batch b = {.count = 0};
    struct stmt s;
    int err = list(&s, select_unconfirmed(db, &s, dest, lane), collect, &b);

    for (int i = 0; i < b.count && err >= 0; i++)
        err = postbag__receipt_requeue(db, dest, b.seq[i], is_dead, wall_ms);
    if (err >= 0)
        err = postbag__receipt_save(db, dest, lane,
            b.count == BATCH_ROWS ? b.seq[BATCH_ROWS - 1] : INT64_MAX);
    return err < 0 ? err : b.count;
}

int postbag__receipt_abandon(
    struct db *db, const char *dest, int lane, int64_t wall_ms)
{
    int rows = postbag__has_receipts(db)
                   ? requeue_batch(db, dest, lane, 1, wall_ms)
                   : 0;

    return rows < 0 ? rows : rows == BATCH_ROWS;
}

/* ---- switching ---- */

/* Ends a pause that trigger outbox_receipt_pause began. */
static int resume(struct db *db, const char *dest)
{
    return POSTBAG__RUN(db,
        "UPDATE outbox_dest SET paused = 0 WHERE name = ?1 AND"
        " (SELECT paused FROM outbox_receipt WHERE dest = ?1)",
        SQL_TEXT(dest));
}

int postbag__receipt_on(
    struct db *db, const char *dest, int64_t confirmed[POSTBAG__LANES])
{
    int64_t epoch = 0;
    int err = POSTBAG__GET(db, &epoch, "SELECT " EPOCH, SQL_TEXT(dest));

    if (err == POSTBAG_OK)
        err = postbag__has_receipts(db) ? resume(db, dest)
                                        : postbag__receipt_schema_add(db);
    /* a repair may have moved `acked` back */
    for (int i = 0; i < POSTBAG__LANES && err == POSTBAG_OK; i++)
        err = POSTBAG__GET(db, &confirmed[i],
            "INSERT INTO outbox_receipt(dest, lane, confirmed, epoch)"
            " VALUES (?1, ?2, " ACKED ", ?3) ON CONFLICT DO UPDATE SET"
            " confirmed = min(confirmed, excluded.confirmed), epoch = ?3,"
            " extra_rows = 0, extra_bytes = 0, paused = 0 RETURNING confirmed",
            SQL_TEXT(dest), SQL_INT(i), SQL_INT(epoch));
    return err;
}

/* The tables are also left empty when their destination is removed. */
int postbag__receipt_is_on(struct db *db, const char *dest)
{
    if (!postbag__has_receipts(db))
        return 0;
    return POSTBAG__FIND(db, NULL,
        "SELECT 1 WHERE (SELECT ifnull(max(dest = ?1), 1) FROM outbox_receipt)",
        SQL_TEXT(dest));
}

int postbag__receipt_off(
    struct db *db, const char *dest, int64_t wall_ms, int64_t *requeued)
{
    int64_t others = 0;
    int err = POSTBAG_OK;

    for (int i = 0; i <= OWED && err == 0; i++)
        err = requeue_batch(db, dest, i, 0, wall_ms);
    if (err > 0) {
        *requeued += err;
        return POSTBAG_OK;
    }
    if (err == POSTBAG_OK)
        err = resume(db, dest);
    if (err == POSTBAG_OK)
        err = POSTBAG__RUN(
            db, "DELETE FROM outbox_receipt WHERE dest = ?1", SQL_TEXT(dest));
    if (err == POSTBAG_OK)
        err = postbag__query_i64(
            db, "SELECT count(*) FROM outbox_receipt", &others);
    return err == POSTBAG_OK && others == 0 ? postbag__receipt_schema_remove(db)
                                            : err;
}
