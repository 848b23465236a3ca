/* SPDX-License-Identifier: MIT */
/* ctest: prove */
/* Makes each SQL statement of a salvage fail in turn.  The salvage must stop if
 * memory runs out, and must report any unreadable data that it leaves out. */
#include "failing_sql.h"
#include "proof.h"
#include "salvage_world.h"

#define CASE(name) CASE_WITH(set_up, tear_down, name)

/* To save time, each of the three tests injects its error into only every third
 * SQLite call. The tests start at calls 1, 2 and 3, so together they cover
 * every call. If POSTBAG_PROVE is set, each test covers every call from its
 * starting call on. */
enum { ROWS = 6, MOST_CALLS = 5000, CASES = 3 };

static int reversed(
    void *ctx, int a_len, const void *a, int b_len, const void *b)
{
    (void)ctx;
    return a_len != b_len ? b_len - a_len : memcmp(b, a, (size_t)a_len);
}

static void add_collation(sqlite3 *db)
{
    assert_int_equal(
        sqlite3_create_collation(db, "app", SQLITE_UTF8, NULL, reversed),
        SQLITE_OK);
}

/* Creates tables and an index that use a custom collation.  The salvage's
 * connection does not have that collation, so the salvage must copy their data
 * exactly as it is stored. */
static void create_opaque(struct world *w)
{
    add_collation(w->t.app);
    sql_run(w->t.app,
        "CREATE TABLE o(v TEXT COLLATE app UNIQUE, n UNIQUE);"
        "CREATE TABLE p(v TEXT COLLATE app PRIMARY KEY) WITHOUT ROWID;"
        "INSERT INTO o SELECT v, n FROM x; INSERT INTO p SELECT v FROM x;"
        "CREATE INDEX x_app ON x(v COLLATE app)");
}

static int has_opaque(struct world *w)
{
    add_collation(w->out);
    return sql_get(w->out, "SELECT count(*) FROM sqlite_schema WHERE name IN"
                           " ('o', 'p', 'x_app')") == 3 &&
           sql_get(w->out, "SELECT (SELECT count(*) FROM o) + (SELECT count(*)"
                           " FROM p)") == ROWS + ROWS &&
           strcmp(sql_text(w->out, "PRAGMA integrity_check(o)"), "ok") == 0;
}

static void create_app_objects(struct world *w)
{
    sql_run(w->t.app, "CREATE TABLE x(n INTEGER PRIMARY KEY, v TEXT)");
    sql_run(w->t.app,
        "CREATE TABLE y(a TEXT PRIMARY KEY, b) WITHOUT ROWID;"
        "INSERT INTO x VALUES (1, 'a'), (2, 'b'), (3, 'c'), (4, 'd'),"
        " (5, 'e'), (6, 'f'); INSERT INTO y SELECT v, n FROM x;"
        "CREATE INDEX x_v ON x(v); CREATE VIEW z AS SELECT * FROM x");
    create_opaque(w);
    sql_run(w->t.app,
        "CREATE TABLE n(a INTEGER PRIMARY KEY AUTOINCREMENT);"
        "INSERT INTO n VALUES (7); CREATE TABLE h(oid, rowid, _rowid_);"
        "INSERT INTO h VALUES (1, 2, 3); PRAGMA writable_schema=ON;"
        "INSERT INTO sqlite_schema VALUES ('table', 'm', 'm', 0,"
        " 'CREATE VIRTUAL TABLE m USING my_module')");
    sql_run(w->t.app, "INSERT INTO outbox(topic, payload, key)"
                      " VALUES ('t', 'p', 'k'), ('u', 'q', 'l')");
    checkpoint_and_close(w);
}

static void forget(struct world *w)
{
    (void)sqlite3_close(w->out);
    w->out = NULL;
    (void)remove(w->saved);
    w->reports[0] = '\0';
    memset(&w->s, 0, sizeof(w->s));
}

/* Checks that everything was copied, or that a loss was reported. */
static void check_saved(struct world *w)
{
    int64_t count = sql_get(w->out, "SELECT count(*) FROM sqlite_schema"
                                    " WHERE name IN ('x', 'y', 'n', 'h', 'm')");
    int is_all = count == 5 && has_opaque(w);

    if (is_all)
        is_all =
            sql_get(w->out,
                "SELECT (SELECT count(*) FROM x) + (SELECT count(*)"
                " FROM y) + (SELECT count(*) FROM outbox)"
                " + (SELECT count(*) FROM h)"
                " + (SELECT seq = 7 FROM sqlite_sequence)") == 2 * ROWS + 4;
    if (!is_all && w->reports[0] == '\0' && w->s.damaged == 0 &&
        w->s.holes == 0 && w->s.left_out == 0)
        fail_msg("rows are missing, but no loss was reported");
}

/* Runs the salvage repeatedly, with one failing SQLite call in each run.  Call
 * number `first` fails in the first run, and a later call in each further run.
 * Returns how many runs ended with an error. */
static unsigned fail_each(struct world *w, int error, unsigned first)
{
    unsigned step = getenv("POSTBAG_PROVE") != NULL ? 1 : CASES;
    unsigned ended = 0;
    unsigned before;

    fail_with = error;
    for (unsigned n = first; n < MOST_CALLS; n += step) {
        int err;

        before = failures;
        fail_at = n;
        err = salvage(w);
        fail_at = 0;
        if (failures == before)
            return ended;
        if (err == POSTBAG_OK)
            check_saved(w);
        else if (w->why.code != err)
            fail_msg("call %u: salvage returned %d, but its fault has code %d",
                n, err, w->why.code);
        ended += err != POSTBAG_OK;
        forget(w);
    }
    fail_msg("a salvage of %d rows does not end", ROWS);
    return 0;
}

static void fail_and_then_salvage(
    struct world *w, int error, unsigned first, const char *row)
{
    unsigned before = failures;

    create_app_objects(w);
    assert_true(fail_each(w, error, first) > 0);
    forget(w);
    assert_ok(salvage(w));
    assert_string_equal(w->reports, "");
    assert_saved_is_valid(w);
    proof_say(row, failures - before, 0, 0);
}

CASE(test_salvage_fails_when_memory_runs_out)
{
    fail_and_then_salvage(*state, POSTBAG_ENOMEM, 1, "F16_salvage_memory");
}

CASE(test_salvage_reports_each_injected_corruption_error)
{
    fail_and_then_salvage(*state, POSTBAG_ECORRUPT, 2, "F16_salvage_damage");
}

CASE(test_salvage_reports_io_errors)
{
    fail_and_then_salvage(*state, POSTBAG_EIO, 3, "F16_salvage_disk");
}

static int is_on_spoilt(const char *sql, const void *caller)
{
    (void)caller;
    return sql != NULL && strstr(sql, "spoilt_rows") != NULL;
}

/* Memory runs out while the salvage searches a damaged table for readable rows.
 * The salvage must not mistake that for more damage. */
CASE_OF(set_up, tear_down, struct world *w,
    test_lack_of_memory_is_not_mistaken_for_damage)
{
    unsigned before;
    unsigned n = 0;

    sql_run(w->t.app, "CREATE TABLE spoilt_rows(n INTEGER PRIMARY KEY, v);"
                      "INSERT INTO spoilt_rows SELECT column1, zeroblob(3000)"
                      " FROM (VALUES (1), (2), (4), (8), (16))");
    const uint32_t leaves[] = {
        leaf_of(w, "spoilt_rows", 2), leaf_of(w, "spoilt_rows", 4)};
    checkpoint_and_close(w);
    for (size_t i = 0; i < COUNT(leaves); i++)
        overwrite_page(w, leaves[i], 0);
    fail_with = POSTBAG_ENOMEM;
    counts = is_on_spoilt;
    do {
        before = failures;
        fail_at = ++n;
        if (salvage(w) == POSTBAG_OK)
            assert_int_equal(
                sql_get(w->out, "SELECT sum(n) FROM spoilt_rows"), 1 + 4 + 16);
        else
            assert_int_equal(w->why.code, POSTBAG_ENOMEM);
        forget(w);
    } while (failures != before);
    fail_at = 0;
    counts = NULL;
    assert_true(n > 10);
}

int main(int argc, char **argv)
{
    if (argc > 1)
        cmocka_set_test_filter(argv[1]);
    return run_cases();
}
