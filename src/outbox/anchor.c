/* SPDX-License-Identifier: MIT */
/* Detects that the database was restored or changed while the relay was running. */
#include "outbox/anchor.h"

#include <string.h>

#include "base/error.h"
#include "base/hex.h"
#include "schema/meta_keys.h"

/* The result columns of the query in read_and_compare. */
enum column { EPOCH, STREAM, NEWEST, NEWEST_ID, KNOWN_ID, ACKED, SETTLED };

/* The quick check steps through the rows that were put since the last check.  If
 * there are more than this many, the full check is cheaper. */
enum { QUICK_ROWS = 16 };

/* To detect a changed cursor, the full check compares the sum of the cursors in the
 * database with the sum in memory.  Each cursor is first masked with low_bits, here
 * and in SQL, so that the sums cannot overflow. */
static const int64_t low_bits = 0xffffffffffff;

void postbag__anchor_init(struct anchor *a, struct db *db, const char *dest)
{
    *a = (struct anchor){.db = db, .dest = dest};
}

void postbag__anchor_reset(struct anchor *a)
{
    a->change = ANCHOR_SAME;
    a->lanes = NULL;
    a->stream[0] = '\0';
    a->newest = 0;
}

void postbag__anchor_watch(struct anchor *a, const struct lane *lanes)
{
    a->lanes = lanes;
}

void postbag__anchor_note_settled(struct anchor *a, int64_t rows)
{
    a->settled += rows;
}

void postbag__anchor_set_change(struct anchor *a, enum anchor_change change)
{
    a->change = change;
}

/* Copies the first 16 bytes of a column, padded with zeros.  Returns 0 if the
 * column is empty. */
static int read_id(struct stmt *s, int column, uint8_t out[16])
{
    size_t len;
    const void *bytes = postbag__col_bytes(s, column, &len);

    memset(out, 0, 16);
    if (len > 0)
        memcpy(out, bytes, len < 16 ? len : 16);
    return len > 0;
}

/* ---- the full check ---- */

static void read_stream(struct stmt *s, char out[33])
{
    uint8_t id[16];

    (void)postbag__hex_encode(out, id, read_id(s, STREAM, id) ? 16 : 0);
}

static int cursors_differ(struct anchor *a, struct stmt *s)
{
    int64_t newest = postbag__col_i64(s, NEWEST);
    int64_t acked = postbag__col_i64(s, ACKED);

    for (int i = 0; i < POSTBAG__LANES; i++) {
        /* A cursor beyond the log's end is wrong: it would skip the next message
         * that is put. */
        if (a->lanes[i].saved > newest)
            return 1;
        acked -= a->lanes[i].saved & low_bits;
    }
    return acked != 0;
}

static enum anchor_change compare(
    struct anchor *a, struct stmt *s, int64_t our_epoch)
{
    int64_t epoch = postbag__col_i64(s, EPOCH);
    char hex[33];
    uint8_t id[16];

    read_stream(s, hex);
    if (a->stream[0] != '\0' && strcmp(hex, a->stream) != 0)
        return ANCHOR_STREAM;
    /* The log was replaced if it ends before a->newest, or if the row with that seq
     * has a different id than we remember. */
    if (postbag__col_i64(s, NEWEST) < a->newest ||
        (read_id(s, KNOWN_ID, id) && memcmp(id, a->newest_id, sizeof(id)) != 0))
        return ANCHOR_LOG;
    /* Do not compare the cursors if another relay has taken over the lease,
     * because that relay may move them. */
    if (a->lanes == NULL || epoch < 0 || epoch > our_epoch)
        return ANCHOR_SAME;
    return epoch < our_epoch || cursors_differ(a, s) ? ANCHOR_CURSORS
                                                     : ANCHOR_SAME;
}

/* Returns 1 if two ways of reading the log's newest row give different ids.  The
 * log is then corrupt.
 *
 * Column NEWEST_ID of `s` is the id of the log's last row.  Column KNOWN_ID is the
 * id of the row whose seq is a->newest.  If the log still ends at that seq, the two
 * ids must be equal. */
static int has_two_newest(struct anchor *a, struct stmt *s)
{
    uint8_t scanned[16];
    uint8_t found[16];

    return postbag__col_i64(s, NEWEST) == a->newest &&
           read_id(s, NEWEST_ID, scanned) && read_id(s, KNOWN_ID, found) &&
           memcmp(scanned, found, sizeof(found)) != 0;
}

static void remember(struct anchor *a, struct stmt *s)
{
    a->is_partial = 0;
    read_stream(s, a->stream);
    (void)read_id(s, NEWEST_ID, a->newest_id);
    a->newest = postbag__col_i64(s, NEWEST);
    a->settled = postbag__col_i64(s, SETTLED);
    a->epoch = postbag__col_i64(s, EPOCH);
}

/* Reads the state of the database, compares it with the remembered state, and
 * stores the result in a->change. */
static int read_and_compare(struct anchor *a, int64_t epoch)
{
    struct stmt s;
    int err = SQL_GET_ROW(a->db, &s,
        "SELECT ifnull((SELECT epoch FROM outbox_dest WHERE name = ?1), -1),"
        " (SELECT value FROM outbox_meta WHERE key = '" META_STREAM "'),"
        " (SELECT max(seq) FROM outbox),"
        " (SELECT id FROM outbox ORDER BY seq DESC LIMIT 1),"
        " (SELECT id FROM outbox WHERE seq = ?2),"
        " sum(acked & 0xffffffffffff), total(settled_rows)"
        " FROM outbox_cursor WHERE dest = ?1 AND lane BETWEEN 0 AND 3",
        SQL_TEXT(a->dest), SQL_INT(a->newest));

    if (err == POSTBAG_OK && has_two_newest(a, &s))
        err = postbag__fail(&a->db->fault, POSTBAG_ECORRUPT,
            "the log has two rows with the same number");
    if (err == POSTBAG_OK) {
        a->change = compare(a, &s, epoch);
        if (a->change == ANCHOR_SAME)
            remember(a, &s);
    }
    postbag__finish(&s);
    return err;
}

int postbag__anchor_check_all(struct anchor *a, int64_t epoch)
{
    int err =
        a->change == ANCHOR_SAME ? read_and_compare(a, epoch) : POSTBAG_OK;

    if (err != POSTBAG_OK || a->change == ANCHOR_SAME)
        return err;
    return postbag__fail(&a->db->fault, POSTBAG_EFENCED,
        "the database was changed under the relay");
}

/* ---- the quick check ---- */

/* The three functions below return 1, 0 or an error. */

/* Do the cursors in the database equal the values that our lanes saved last? */
static int cursors_match(struct anchor *a)
{
    struct stmt s;
    int found = SQL_SELECT(a->db, &s,
        "SELECT acked FROM outbox_cursor WHERE dest = ?1 ORDER BY lane",
        SQL_TEXT(a->dest));

    for (int i = 0; i < POSTBAG__LANES && found == 1; i++) {
        if (i > 0)
            found = postbag__row(&s);
        if (found == 1)
            found = postbag__col_i64(&s, 0) == a->lanes[i].saved;
    }
    postbag__finish(&s);
    return found;
}

/* `tail` is a query that lists the log from newest to oldest.  This function
 * advances it to the row that was the newest at the last check.  Returns 1 if that
 * row still exists and has the same id. */
static int find_known_row(struct anchor *a, struct stmt *tail)
{
    uint8_t id[16];
    int found;

    do
        found = postbag__row(tail);
    while (found == 1 && postbag__col_i64(tail, 0) > a->newest);
    if (found != 1)
        return found;
    return postbag__col_i64(tail, 0) == a->newest && read_id(tail, 1, id) &&
           memcmp(id, a->newest_id, 16) == 0;
}

/* The quick check.  Returns 1 if the only change is that a few rows were appended
 * to the log, and then remembers the newest row.  Any other change is left to the
 * full check. */
static int accept_puts(struct anchor *a)
{
    uint8_t id[16];
    int64_t newest = 0;
    struct stmt tail;
    int result = SQL_SELECT(
        a->db, &tail, "SELECT seq, id FROM outbox ORDER BY seq DESC");

    if (result == 1) {
        newest = postbag__col_i64(&tail, 0);
        result = newest > a->newest && newest - a->newest <= QUICK_ROWS &&
                 read_id(&tail, 1, id);
    }
    if (result == 1)
        result = find_known_row(a, &tail);
    /* `tail` is still open, so cursors_match reads the same snapshot of the
     * database. */
    if (result == 1)
        result = cursors_match(a);
    postbag__finish(&tail);
    if (result == 1) {
        a->newest = newest;
        memcpy(a->newest_id, id, sizeof(id));
        a->is_partial = 1;
    }
    return result;
}

int postbag__anchor_check(struct anchor *a, int64_t epoch)
{
    int result = 0;

    if (a->change == ANCHOR_SAME && a->lanes != NULL && a->newest > 0)
        result = accept_puts(a);
    if (result == 0)
        return postbag__anchor_check_all(a, epoch);
    return result < 0 ? result : POSTBAG_OK;
}
