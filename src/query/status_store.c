/* SPDX-License-Identifier: MIT */
/*
 * Reads a destination's status.  Any thread may do so, with its own connection.
 *
 * The totals are found without scanning the backlog:
 * - The number of messages ever put is the newest seq, because seqs have no gaps.
 * - The bytes ever put are the last stored running total, plus the bytes of the few
 *   rows that were put after it.
 * - The counts of settled messages are stored with the cursors.
 */
#include "query/status_store.h"

#include <stdio.h>
#include <string.h>

#include "base/lesser.h"
#include "outbox/receipt_store.h"
#include "outbox/row.h"
#include "schema/schema.h"

enum {
    LANES = 4,
    /* The search for a destination's oldest pending row reads at most this many
     * rows per lane. */
    SCAN_ROWS = 10000,
    /* How far, in seqs, the search for the oldest bulk row goes past the first
     * pending urgent row. */
    SCAN_PAST_URGENT = 64,
    RATE_WINDOW_MS = 10000,
    RATE_LEAST_MS = 100
};

/* Reads the destination's own row: its profile, its pause and its lease. */
static int read_dest(struct db *db, const char *dest, const struct moment *now,
    struct postbag_status *out)
{
    struct stmt s;
    size_t owner_len;
    size_t boot_len;
    int found = SQL_SELECT(db, &s,
        "SELECT epoch, owner, boot, lease_until, profile, paused <> 0"
        " FROM outbox_dest WHERE name = ?1",
        SQL_TEXT(dest));

    if (found != 1) {
        postbag__finish(&s);
        return postbag__sql_require(db, found, NO_SUCH_DEST);
    }
    const void *owner = postbag__col_bytes(&s, 1, &owner_len);
    const void *boot = postbag__col_bytes(&s, 2, &boot_len);
    out->epoch = postbag__col_i64(&s, 0);
    out->paused = postbag__col_i64(&s, 5);
    (void)snprintf(
        out->profile, sizeof(out->profile), "%s", postbag__col_string(&s, 4));
    if (owner_len != 0) {
        memcpy(
            out->owner, owner, owner_len < sizeof(out->owner) ? owner_len : 16);
        out->lease = POSTBAG_LEASE_OLD_BOOT;
    }
    if (owner_len != 0 && boot_len == sizeof(now->boot) &&
        memcmp(boot, now->boot, boot_len) == 0) {
        out->lease_left_ms = postbag__col_i64(&s, 3) - now->mono_ms;
        out->lease = out->lease_left_ms > 0 ? POSTBAG_LEASE_VALID
                                            : POSTBAG_LEASE_EXPIRED;
    }
    postbag__finish(&s);
    return POSTBAG_OK;
}

/* Reads the totals of put and of settled messages.  Their difference is the
 * pending total. */
static int read_totals(
    struct db *db, const char *dest, struct postbag_status *out)
{
    int64_t rows = 0;
    int64_t bytes = 0;
    /* outbox_sum holds the running totals of bytes. */
    int err = SQL_GET(db,
        "SELECT (SELECT max(seq) FROM outbox),"
        " " POSTBAG__BYTES_PUT("") " FROM outbox_sum LIMIT 1",
        SQL_TO(&out->put), SQL_TO(&out->put_bytes));

    if (err != POSTBAG_OK)
        return err;
    err = SQL_GET(db,
        "SELECT sum(settled_rows), sum(settled_bytes), sum(delivered),"
        " sum(dropped), sum(passed), sum(replayed), sum(held_bytes),"
        " sum(dead_bytes) FROM outbox_cursor WHERE dest = ?1",
        SQL_TEXT(dest), SQL_TO(&rows), SQL_TO(&bytes), SQL_TO(&out->delivered),
        SQL_TO(&out->dropped), SQL_TO(&out->passed), SQL_TO(&out->replayed),
        SQL_TO(&out->held_bytes), SQL_TO(&out->dead_bytes));
    out->pending = out->put - rows;
    out->pending_bytes = out->put_bytes > bytes ? out->put_bytes - bytes : 0;
    return err;
}

static int read_lost(
    struct db *db, const char *dest, struct postbag_status *out)
{
    int64_t all = 0;
    int err = SQL_GET(db,
        "SELECT sum(n) FILTER (WHERE reason = 'ttl'),"
        " sum(n) FILTER (WHERE reason = 'limit'),"
        " sum(n) FILTER (WHERE reason = 'coalesced'),"
        " sum(n) FILTER (WHERE reason = 'discarded'), sum(n)"
        " FROM outbox_lost WHERE dest = ?1",
        SQL_TEXT(dest), SQL_TO(&out->dropped_ttl), SQL_TO(&out->dropped_limit),
        SQL_TO(&out->dropped_coalesced), SQL_TO(&out->dropped_discarded),
        SQL_TO(&all));

    out->dropped_other = all - out->dropped_ttl - out->dropped_limit -
                         out->dropped_coalesced - out->dropped_discarded;
    return err;
}

#define HELD_BYTES \
    "(length(CAST(h.topic AS BLOB)) + length(CAST(h.payload AS BLOB)))"

/* Reads the counts and bytes of held and dead messages, from the totals in
 * outbox_cursor.  These totals include held rows that are still above their lane's
 * cursor.  Such rows also count as pending, so the query subtracts them here. */
static int read_held(
    struct db *db, const char *dest, struct postbag_status *out)
{
    return SQL_GET(db,
        "SELECT live - total(state <> 'dead'), dead - total(state = 'dead'),"
        " ?2 - total((state <> 'dead') * " HELD_BYTES "),"
        " ?3 - total((state = 'dead') * " HELD_BYTES ")"
        " FROM (SELECT sum(held_rows) AS live, sum(dead_rows) AS dead,"
        "  min(acked) AS low FROM outbox_cursor"
        "  WHERE dest = ?1 AND held_rows + dead_rows > 0)"
        " LEFT JOIN outbox_held h ON dest = ?1 AND seq > low"
        " AND EXISTS (SELECT 1 FROM outbox o JOIN outbox_cursor c"
        "  ON c.dest = ?1 AND lane = o.priority"
        "  WHERE o.seq = h.seq AND o.seq > acked)",
        SQL_TEXT(dest), SQL_INT(out->held_bytes), SQL_INT(out->dead_bytes),
        SQL_TO(&out->held), SQL_TO(&out->dead), SQL_TO(&out->held_bytes),
        SQL_TO(&out->dead_bytes));
}

/* Counts the messages that are suspected of crashing the relay.  The number of
 * crashes blamed on a message is in a column `deaths`, which two tables have:
 * - In outbox_held, `deaths` belongs to the held message itself.
 * - In outbox_cursor, `deaths` belongs to the message whose seq is in the column
 *   `tried`.  That message is counted only while it is above the cursor. */
static int read_trial(
    struct db *db, const char *dest, struct postbag_status *out)
{
    return SQL_GET(db,
        "SELECT (SELECT count(*) FROM outbox_cursor"
        "  WHERE dest = ?1 AND deaths > 0 AND tried > acked)"
        " + (SELECT count(*) FROM outbox_held"
        "  WHERE dest = ?1 AND deaths > 0 AND state <> 'dead')",
        SQL_TEXT(dest), SQL_TO(&out->on_trial));
}

/* Queries for one lane.  OLDEST selects the oldest row above the cursor, and
 * RESERVED counts the rows that the relay has reserved.  Their argument is BULK
 * or URGENT.
 *
 * "priority > 0" in URGENT looks redundant, but without it SQLite would not use
 * the partial index of urgent rows. */
#define BULK " AND priority = ?2"
#define URGENT " AND priority = ?2 AND priority > 0"
#define CURSOR(column) \
    "(SELECT " #column " FROM outbox_cursor WHERE dest = ?1 AND lane = ?2)"
#define OURS " (dest IS NULL OR dest = ?1)"
#define OLDEST(lane) \
    "SELECT created_ms, boot, mono_ms, seq FROM (SELECT created_ms, boot," \
    " mono_ms, seq, dest FROM outbox WHERE seq > " CURSOR(acked) lane \
        " AND seq <= ?4 ORDER BY seq LIMIT ?3) WHERE" OURS " LIMIT 1"
#define RESERVED(lane) \
    "SELECT count(*) FROM outbox WHERE seq > " CURSOR( \
        acked) " AND seq <= " CURSOR(sent_hi) lane " AND" OURS

/* Updates out->oldest_ms and out->oldest_age_ms if the row of `s` is the oldest so
 * far.  `found` is the result of the SQL_SELECT that opened `s`.  Finishes `s`. */
static int take_oldest(struct stmt *s, int found, const struct moment *now,
    struct postbag_status *out)
{
    int64_t age = found == 1 ? postbag__row_age_ms(s, 0, now) : 0;

    if (found == 1 && (out->oldest_ms == 0 || age > out->oldest_age_ms)) {
        out->oldest_ms = postbag__col_i64(s, 0);
        out->oldest_age_ms = age;
    }
    return postbag__sql_end(s, found);
}

/* Finds the oldest pending or held row, and counts the reserved rows.
 *
 * Bulk rows have no index, so the search for the oldest one scans the log.  The
 * scan stops at bulk_end, shortly after the first pending urgent row.  A bulk row
 * beyond that point is newer than the urgent row, and so cannot be the oldest. */
static int read_waiting_rows(struct db *db, const char *dest,
    const struct moment *now, struct postbag_status *out)
{
    int64_t bulk_end = INT64_MAX;
    struct stmt s;
    int found;

    for (int lane = LANES - 1; lane >= 0; lane--) {
        int64_t reserved = 0;

        found = SQL_SELECT(db, &s, lane == 0 ? OLDEST(BULK) : OLDEST(URGENT),
            SQL_TEXT(dest), SQL_INT(lane), SQL_INT(SCAN_ROWS),
            SQL_INT(lane == 0 ? bulk_end : INT64_MAX));
        if (found == 1 && postbag__col_i64(&s, 3) < bulk_end - SCAN_PAST_URGENT)
            bulk_end = postbag__col_i64(&s, 3) + SCAN_PAST_URGENT;
        int err = take_oldest(&s, found, now, out);
        if (err == POSTBAG_OK)
            err = SQL_GET(db, lane == 0 ? RESERVED(BULK) : RESERVED(URGENT),
                SQL_TEXT(dest), SQL_INT(lane), SQL_TO(&reserved));
        if (err != POSTBAG_OK)
            return err;
        out->sending += reserved;
    }
    if (out->held <= 0)
        return POSTBAG_OK;
    /* Skip the copies that an operator queued to be sent again (`replay`).  Their
     * age counts from the original put, and so overstates how long they have
     * waited. */
    found = SQL_SELECT(db, &s,
        "SELECT created_ms, boot, mono_ms FROM outbox_held WHERE dest = ?1"
        " AND state <> 'dead' AND NOT replay ORDER BY seq LIMIT 1",
        SQL_TEXT(dest));
    return take_oldest(&s, found, now, out);
}

/* ---- rate of puts ---- */

static int64_t per_1000_s(int64_t rows, int64_t ms)
{
    enum { MS_PER_1000_S = 1000000 };

    /* Avoid an overflow: a damaged log may give any number of rows. */
    return rows > INT64_MAX / MS_PER_1000_S ? INT64_MAX
                                            : rows * MS_PER_1000_S / ms;
}

/*
 * Estimates the rate of puts, per 1000 s.
 *
 * Seqs have no gaps, so a row's seq shows how many puts have followed it.  That
 * number divided by the row's age is an average rate.  The loop steps back 1, 2,
 * 4... rows from the newest, until it finds a row that is at least RATE_WINDOW_MS
 * old.
 *
 * If a long silence followed that row, the average would hide a recent burst.  So
 * the function also computes a rate from the younger rows that the loop visited,
 * and takes the higher of the two rates.
 */
static int read_rate(
    struct db *db, const struct moment *now, int64_t put, int64_t *rate)
{
    int64_t young_rows = 0;
    int64_t young_age = 0;
    int found = 1;

    for (int64_t back = 0; back < put; back = back == 0 ? 1 : 2 * back) {
        struct stmt s;

        found = SQL_SELECT(db, &s,
            "SELECT seq, created_ms, boot, mono_ms FROM outbox"
            " WHERE seq <= ?1 ORDER BY seq DESC LIMIT 1",
            SQL_INT(put - back));
        int64_t rows = found == 1 ? put - postbag__col_i64(&s, 0) : 0;
        int64_t age = found == 1 ? postbag__row_age_ms(&s, 1, now) : 0;
        postbag__finish(&s);
        if (found != 1)
            break;
        if (age >= RATE_WINDOW_MS) {
            *rate = greater(
                per_1000_s(rows, age), per_1000_s(young_rows, RATE_WINDOW_MS));
            return POSTBAG_OK;
        }
        young_rows = rows;
        young_age = age;
    }
    *rate = young_age < RATE_LEAST_MS ? -1 : per_1000_s(young_rows, young_age);
    return found < 0 ? found : POSTBAG_OK;
}

int postbag__status_read(struct db *db, const char *dest,
    const struct moment *now, struct postbag_status *out)
{
    const struct dest d = {.db = db, .name = dest};
    int err = read_dest(db, dest, now, out);

    if (err == POSTBAG_OK)
        err = read_totals(db, dest, out);
    if (err == POSTBAG_OK)
        err = read_held(db, dest, out);
    if (err == POSTBAG_OK)
        err = read_trial(db, dest, out);
    if (err == POSTBAG_OK)
        err = read_lost(db, dest, out);
    if (err == POSTBAG_OK)
        err = read_waiting_rows(db, dest, now, out);
    if (err == POSTBAG_OK && out->put != 0)
        err = read_rate(db, now, out->put, &out->put_rate_milli);
    if (err == POSTBAG_OK)
        err = postbag__receipt_status(&d, now, out);
    out->ledger_gap = out->put + out->replayed -
                      (out->delivered + out->pending + out->held + out->dead +
                          out->dropped + out->passed);
    return err;
}
