/* SPDX-License-Identifier: MIT */
/* A listing merges six sources in seq order: the four lanes of the log, the table
 * outbox_held, and the table outbox_owed, which keeps messages until their receipt
 * comes.  Each source starts with an index seek.  This code runs on any thread that
 * has its own connection. */
#include "query/list_store.h"

#include <stdlib.h>
#include <string.h>

#include "base/error.h"
#include "base/lesser.h"
#include "outbox/receipt_store.h"
#include "schema/schema.h"

enum { LANES = 4, HELD = LANES, OWED, SOURCES };

struct cursor {
    int64_t acked, sent_hi;
};

struct list {
    struct db *db;
    const struct postbag_row_filter *filter;
    int64_t first_seq;
    struct cursor cursors[LANES];
    struct stmt sources[SOURCES];
    int has_row[SOURCES];
    struct arena unconfirmed; /* the seqs of the unconfirmed messages, sorted */
    size_t unconfirmed_count;
};

/* The row that a callback gets, with one extra field.  That field cannot go into
 * the public struct postbag_row, because a larger struct would break
 * compatibility. */
struct listed {
    struct postbag_row row;
    int is_unconfirmed;
};

int postbag_row_is_unconfirmed(const struct postbag_row *row)
{
    return ((const struct listed *)row)->is_unconfirmed;
}

static const char *const names[] = {"any", "pending", "sending", "published",
    "retry", "behind", "suspect", "dead", "passed", "dropped"};
enum { STATES = sizeof(names) / sizeof(names[0]) };

const char *postbag_row_state_name(int state)
{
    return state >= 0 && state < STATES ? names[state] : "?";
}

/* Returns the state with this name, or STATES if there is none. */
static int state_of(const char *name)
{
    int i = POSTBAG_ROW_PENDING;

    while (i < STATES && (name == NULL || strcmp(name, names[i]) != 0))
        i++;
    return i;
}

/* ---- result columns, the same for all three tables ---- */

/* In this SQL, `o` is the message's row in outbox, outbox_held or outbox_owed. */
#define STATE POSTBAG__ROW_STATE(POSTBAG__LOST_COVERS_ROW)
/* clang-format off */
#define SELECT_MESSAGE \
    "SELECT o.seq, o.id, o.topic, o.key, o.priority, o.created_ms," \
    " length(CAST(o.payload AS BLOB)), "

/* The columns that read_row expects, for each table. */
#define SELECT_LOG SELECT_MESSAGE \
    POSTBAG__ROW_PUBLISHED_AT(STATE) ", " STATE ", " POSTBAG__ROW_ATTEMPTS \
    ", NULL, NULL"
#define SELECT_HELD SELECT_MESSAGE \
    "NULL, o.state, o.attempts, o.error, o.dead_ms"
#define SELECT_OWED SELECT_MESSAGE \
    "NULL, 'published', max(o.attempts, 1), NULL, NULL"
/* The extra columns that postbag__show_row reads.  Each query appends one more
 * column, which is the reason why the message was dropped. */
#define DETAILS \
    ", o.payload, o.type, o.content_type, o.headers, o.key_version," \
    " o.ttl_ms, o.retain"

/* These clauses select the messages of destination ?1.  No message matches more
 * than one clause, so a message that is in several tables is listed once. */
#define FROM_LOG \
    " FROM outbox_dest d CROSS JOIN outbox o CROSS JOIN outbox_cursor c" \
    " ON c.dest = d.name AND c.lane = o.priority" \
    " LEFT JOIN outbox_held h ON h.dest = d.name AND h.seq = o.seq" \
    " WHERE d.name = ?1 AND h.seq IS NULL"
#define FROM_HELD " FROM outbox_held o WHERE o.dest = ?1"
#define FROM_OWED \
    " FROM outbox_owed o WHERE o.dest = ?1" \
    " AND NOT EXISTS (SELECT 1 FROM outbox WHERE seq = o.seq UNION ALL" \
    " SELECT 1 FROM outbox_held WHERE dest = ?1 AND seq = o.seq)"
/* clang-format on */

/* ---- unconfirmed rows ---- */

static int note_unconfirmed(void *ctx, const struct row *row)
{
    struct list *l = ctx;

    postbag__arena_append(&l->unconfirmed, &row->seq, sizeof(row->seq));
    l->unconfirmed_count++;
    return l->unconfirmed.err == POSTBAG_OK
               ? POSTBAG_OK
               : postbag__fail(&l->db->fault, POSTBAG_ENOMEM, "no memory");
}

static int compare_seqs(const void *a, const void *b)
{
    int64_t x = *(const int64_t *)a;
    int64_t y = *(const int64_t *)b;

    return (x > y) - (x < y);
}

static int read_unconfirmed(struct list *l, int64_t after, int64_t upto)
{
    const struct dest d = {.db = l->db, .name = l->filter->dest};
    int err = postbag__receipt_list_all(&d, after, upto, note_unconfirmed, l);

    if (err == POSTBAG_OK && l->unconfirmed_count > 0)
        qsort(l->unconfirmed.bytes, l->unconfirmed_count, sizeof(int64_t),
            compare_seqs);
    return err;
}

/* Passes the row to `each`, together with a flag that says whether it is
 * unconfirmed. */
static int call(const struct list *l, const struct postbag_row *row,
    postbag__each_row each, void *ctx)
{
    const struct listed listed = {.row = *row,
        .is_unconfirmed =
            l->unconfirmed_count > 0 &&
            bsearch(&row->seq, l->unconfirmed.bytes, l->unconfirmed_count,
                sizeof(int64_t), compare_seqs) != NULL};

    return each(ctx, &listed.row);
}

/* ---- reading a row ---- */

static void read_row(struct stmt *s, struct postbag_row *row)
{
    memset(row, 0, sizeof(*row));
    row->seq = postbag__col_i64(s, 0);
    (void)postbag__col_copy(s, 1, row->id.b, sizeof(row->id.b));
    row->topic = postbag__col_string(s, 2);
    row->key = postbag__col_text(s, 3);
    row->priority = (unsigned)postbag__col_i64(s, 4);
    row->created_ms = postbag__col_i64(s, 5);
    row->payload_len = (size_t)postbag__col_i64(s, 6);
    row->published_ms = postbag__col_i64(s, 7);
    row->state = state_of(postbag__col_text(s, 8));
    row->attempts = postbag__col_i64(s, 9);
    row->error = postbag__col_text(s, 10);
    row->dead_ms = postbag__col_i64(s, 11);
}

/* ---- where each source begins and ends ---- */

static int read_first_seq(struct list *l)
{
    int found =
        SQL_FIND(l->db, "SELECT first_seq FROM outbox_dest WHERE name = ?1",
            SQL_TEXT(l->filter->dest), SQL_TO(&l->first_seq));

    return postbag__sql_require(l->db, found, NO_SUCH_DEST);
}

static int read_cursors(struct list *l)
{
    struct stmt s;
    int err = SQL_SELECT(l->db, &s,
        "SELECT lane, acked, sent_hi FROM outbox_cursor WHERE dest = ?1",
        SQL_TEXT(l->filter->dest));

    for (; err == 1; err = postbag__row(&s)) {
        int64_t lane = postbag__col_i64(&s, 0);

        if (lane < 0 || lane >= LANES)
            continue;
        l->cursors[lane].acked = postbag__col_i64(&s, 1);
        l->cursors[lane].sent_hi = postbag__col_i64(&s, 2);
    }
    postbag__finish(&s);
    return err;
}

/* Returns 1 if messages in this state are read from the log.  Messages in the other
 * states are read from outbox_held. */
static int is_of_log(int state)
{
    return state < POSTBAG_ROW_RETRY || state > POSTBAG_ROW_DEAD;
}

/* The name of the state to list; NULL for any state. */
static const char *wanted(const struct list *l)
{
    return l->filter->state == POSTBAG_ROW_ANY ? NULL : names[l->filter->state];
}

#define HAS_PREFIX " AND (?4 IS NULL OR substr(o.topic, 1, length(?4)) = ?4)"
#define LANE(condition) \
    SELECT_LOG FROM_LOG \
        " AND " condition " AND o.seq > ?2 AND o.seq <= ?3" HAS_PREFIX \
        " AND CASE WHEN ?6 IS NULL THEN NOT " POSTBAG__ROW_IS_PASSED \
        " ELSE " STATE " = ?6 END ORDER BY o.seq"

/* Starts the query for one lane of the log.  Returns 1 if it has a row, 0 if not,
 * or an error.  Urgent lanes add a literal "priority > 0", without which SQLite
 * would not use their partial index. */
static int select_lane(struct list *l, int lane)
{
    const struct cursor *c = &l->cursors[lane];
    int state = l->filter->state;
    /* Only rows with lo < seq <= hi can be in the wanted state. */
    int64_t lo = l->filter->after_seq;
    int64_t hi = INT64_MAX;

    if (state != POSTBAG_ROW_PASSED)
        lo = greater(lo, l->first_seq - 1);
    if (state == POSTBAG_ROW_PENDING)
        lo = greater(lo, greater(c->sent_hi, c->acked));
    if (state == POSTBAG_ROW_SENDING) {
        lo = greater(lo, c->acked);
        hi = c->sent_hi;
    }
    if (state == POSTBAG_ROW_PUBLISHED || state == POSTBAG_ROW_DROPPED)
        hi = c->acked;
    return SQL_SELECT(l->db, &l->sources[lane],
        lane == 0 ? LANE("o.priority = ?5")
                  : LANE("o.priority = ?5 AND o.priority > 0"),
        SQL_TEXT(l->filter->dest), SQL_INT(lo), SQL_INT(hi),
        SQL_TEXT(l->filter->topic_prefix), SQL_INT(lane), SQL_TEXT(wanted(l)));
}

/* Starts the query of one source (a lane, HELD or OWED).  Returns 1 if it has a
 * row, 0 if not, or an error.  A source that the filter excludes is not read. */
static int select_source(struct list *l, int source)
{
    const struct postbag_row_filter *f = l->filter;

    if (source < LANES && is_of_log(f->state))
        return select_lane(l, source);
    if (source == HELD && (f->state == POSTBAG_ROW_ANY || !is_of_log(f->state)))
        return SQL_SELECT(l->db, &l->sources[HELD],
            SELECT_HELD FROM_HELD
            " AND o.seq > ?2" HAS_PREFIX
            " AND (?3 IS NULL OR o.state = ?3) ORDER BY o.seq",
            SQL_TEXT(f->dest), SQL_INT(f->after_seq), SQL_TEXT(wanted(l)),
            SQL_TEXT(f->topic_prefix));
    if (source == OWED && l->unconfirmed_count > 0)
        return SQL_SELECT(l->db, &l->sources[OWED],
            SELECT_OWED FROM_OWED
            " AND o.seq > ?2" HAS_PREFIX
            " AND ifnull(?3 = 'published', 1) ORDER BY o.seq",
            SQL_TEXT(f->dest), SQL_INT(f->after_seq), SQL_TEXT(wanted(l)),
            SQL_TEXT(f->topic_prefix));
    return 0;
}

/* ---- merge ---- */

/* Records whether the last read from this source gave a row.  `found` is the result
 * of that read.  Returns `found` if it is an error, and otherwise OK. */
static int note_step(struct list *l, int source, int found)
{
    l->has_row[source] = found == 1;
    return found < 0 ? found : POSTBAG_OK;
}

/* Returns the source with the lowest seq, or -1 if all are at their end. */
static int lowest(struct list *l)
{
    int best = -1;

    for (int i = 0; i < SOURCES; i++)
        if (l->has_row[i] &&
            (best < 0 || postbag__col_i64(&l->sources[i], 0) <
                             postbag__col_i64(&l->sources[best], 0)))
            best = i;
    return best;
}

int postbag__list_rows(struct db *db, const struct postbag_row_filter *filter,
    postbag__each_row each, void *ctx)
{
    struct list l = {.db = db, .filter = filter};
    int64_t left = filter->limit > 0 ? filter->limit : INT64_MAX;
    struct postbag_row row;
    int next;
    int err = read_first_seq(&l);

    if (err == POSTBAG_OK)
        err = read_cursors(&l);
    if (err == POSTBAG_OK)
        err = read_unconfirmed(&l, filter->after_seq, INT64_MAX);
    for (int i = 0; i < SOURCES && err == POSTBAG_OK; i++)
        err = note_step(&l, i, select_source(&l, i));
    while (err == POSTBAG_OK && left-- > 0 && (next = lowest(&l)) >= 0) {
        read_row(&l.sources[next], &row);
        err = call(&l, &row, each, ctx);
        if (err == 0)
            err = note_step(&l, next, postbag__row(&l.sources[next]));
    }
    for (int i = 0; i < SOURCES; i++)
        postbag__finish(&l.sources[i]);
    postbag__arena_free(&l.unconfirmed);
    return err;
}

/* ---- one row ---- */

/* Returns 1 if the id is found, 0 if not, or an error. */
static int seq_of_id(
    struct db *db, const char *dest, const struct postbag_id *id, int64_t *seq)
{
    int found =
        SQL_FIND(db, "SELECT seq FROM outbox_held WHERE id = ?1 AND dest = ?2",
            SQL_BLOB(id->b, sizeof(id->b)), SQL_TEXT(dest), SQL_TO(seq));

    if (found == 0 && postbag__has_receipts(db))
        found = SQL_FIND(db,
            "SELECT seq FROM outbox_owed WHERE id = ?1 AND dest = ?2",
            SQL_BLOB(id->b, sizeof(id->b)), SQL_TEXT(dest), SQL_TO(seq));
    if (found == 0)
        found = SQL_FIND(db,
            "SELECT seq FROM outbox WHERE id = ?1 ORDER BY seq DESC LIMIT 1",
            SQL_BLOB(id->b, sizeof(id->b)), SQL_TO(seq));
    return found;
}

/* Looks for the message `seq` in outbox_held, outbox and outbox_owed, in that
 * order.  Returns 1 with `s` on its row, 0 if no table has it, or an error. */
static int select_message(struct list *l, struct stmt *s, int64_t seq)
{
    int found = SQL_SELECT(l->db, s,
        SELECT_HELD DETAILS ", NULL" FROM_HELD " AND o.seq = ?2",
        SQL_TEXT(l->filter->dest), SQL_INT(seq));

    if (found != 0)
        return found;
    postbag__finish(s);
    found = SQL_SELECT(l->db, s,
        SELECT_LOG DETAILS
        ", CASE " STATE " WHEN 'dropped'"
        " THEN (SELECT l.reason FROM outbox_lost l WHERE l.dest = d.name"
        " AND " POSTBAG__LOST_COVERS_ROW " LIMIT 1) END" FROM_LOG
        " AND o.seq = ?2",
        SQL_TEXT(l->filter->dest), SQL_INT(seq));
    if (found != 0 || l->unconfirmed_count == 0)
        return found;
    postbag__finish(s);
    return SQL_SELECT(l->db, s,
        SELECT_OWED DETAILS ", NULL" FROM_OWED " AND o.seq = ?2",
        SQL_TEXT(l->filter->dest), SQL_INT(seq));
}

static int no_such_message(struct db *db)
{
    return postbag__fail(
        &db->fault, POSTBAG_ENOTFOUND, "there is no such message");
}

/* Calls `each` for the message `seq`.  The unconfirmed seqs must have been read. */
static int show(struct list *l, int64_t seq, postbag__each_row each, void *ctx)
{
    struct postbag_row row;
    struct stmt s = {0};
    int found = select_message(l, &s, seq);
    int err = found == 0 ? no_such_message(l->db) : found;

    if (found == 1) {
        read_row(&s, &row);
        row.payload = postbag__col_bytes(&s, 12, &row.payload_len);
        row.is_text = postbag__col_is_text(&s, 12) != 0;
        row.type = postbag__col_text(&s, 13);
        row.content_type = postbag__col_text(&s, 14);
        row.headers = postbag__col_text(&s, 15);
        row.key_version = postbag__col_i64(&s, 16);
        row.ttl_ms = postbag__col_i64(&s, 17);
        row.retain = postbag__col_i64(&s, 18) != 0;
        row.reason = postbag__col_text(&s, 19);
        err = call(l, &row, each, ctx);
    }
    postbag__finish(&s);
    return err;
}

int postbag__show_row(struct db *db, const char *dest, int64_t seq,
    const struct postbag_id *id, postbag__each_row each, void *ctx)
{
    const struct postbag_row_filter filter = {.dest = dest};
    struct list l = {.db = db, .filter = &filter};
    int err = read_first_seq(&l);

    if (err != POSTBAG_OK)
        return err;
    int found = id == NULL ? 1 : seq_of_id(db, dest, id, &seq);
    if (found != 1)
        return found == 0 ? no_such_message(db) : found;
    if (seq > 0)
        err = read_unconfirmed(&l, seq - 1, seq);
    if (err == POSTBAG_OK)
        err = show(&l, seq, each, ctx);
    postbag__arena_free(&l.unconfirmed);
    return err;
}

int postbag__show_rows(struct db *db, const char *dest, struct stmt *seqs,
    postbag__each_row each, void *ctx)
{
    /* One search for unconfirmed messages covers this many seqs. */
    enum { SPAN = 256 };
    const struct postbag_row_filter filter = {.dest = dest};
    struct list l = {.db = db, .filter = &filter};
    int64_t covered = 0;
    int err;

    do {
        int64_t seq = postbag__col_i64(seqs, 0);

        err = POSTBAG_OK;
        if (seq > covered) {
            covered = lesser(seq, INT64_MAX - SPAN) + SPAN;
            err = read_unconfirmed(&l, seq - 1, covered);
        }
        if (err == POSTBAG_OK)
            err = show(&l, seq, each, ctx);
    } while (err == POSTBAG_OK && (err = postbag__row(seqs)) == 1);
    postbag__arena_free(&l.unconfirmed);
    return err;
}
