/* SPDX-License-Identifier: MIT */
/* Tests statements, the statement cache and transactions. */
#include "db/db.h"

#include <sqlite3.h>
#include <stdlib.h>

#include "tempdb.h"
#include "unit.h"

#define CASE(name) CASE_OF(set_up, tear_down, struct fixture *d, name)

struct fixture {
    struct tempdb t;
    struct db db;
    struct stmt s;
};

static int set_up(void **state)
{
    struct fixture *d = calloc(1, sizeof(*d));

    assert_non_null(d);
    tempdb_make(&d->t);
    d->t.app = tempdb_connect(&d->t);
    sql_run(d->t.app, "CREATE TABLE x(a, b)");
    assert_ok(postbag__db_open(&d->db, d->t.path, DB_WRITE, DB_NORMAL, 0));
    *state = d;
    return 0;
}

static int tear_down(void **state)
{
    struct fixture *d = *state;

    postbag__finish(&d->s);
    postbag__db_close(&d->db);
    tempdb_remove(&d->t);
    free(d);
    return 0;
}

/* ---- statements ---- */

CASE(test_bound_values_keep_their_type_and_bytes)
{
    struct stmt *s = &d->s;
    size_t len;

    assert_ok(SQL_GET_ROW(&d->db, s,
        "SELECT ?1, typeof(?1), ?2, typeof(?2), typeof(?3), typeof(?4),"
        " hex(?5), typeof(?5), typeof(?6), length(?6), typeof(?7), typeof(?8)",
        SQL_INT(INT64_MIN), SQL_TEXT("007"), SQL_TEXT(NULL), SQL_INT_IF(0, 1),
        SQL_BLOB("a\0b", 3), SQL_BLOB(NULL, 0), SQL_TEXT_N(NULL, 0),
        SQL_BLOB_IF(0, "a", 1)));
    assert_true(postbag__col_i64(s, 0) == INT64_MIN);
    assert_string_equal(postbag__col_text(s, 1), "integer");
    assert_string_equal(postbag__col_text(s, 2), "007");
    assert_string_equal(postbag__col_text(s, 3), "text");
    assert_string_equal(postbag__col_text(s, 4), "null");
    assert_string_equal(postbag__col_text(s, 5), "null");
    assert_string_equal(postbag__col_text(s, 6), "610062");
    assert_string_equal(postbag__col_text(s, 7), "blob");
    assert_string_equal(postbag__col_text(s, 8), "blob");
    assert_int_equal(postbag__col_i64(s, 9), 0);
    assert_string_equal(postbag__col_text(s, 10), "text");
    assert_string_equal(postbag__col_text(s, 11), "null");
    assert_memory_equal(postbag__col_bytes(s, 2, &len), "007", 3);
    assert_int_equal(len, 3);
    assert_int_equal(postbag__row(s), 0);
}

CASE(test_null_column_differs_from_an_empty_one)
{
    struct stmt *s = &d->s;
    size_t len = 9;

    assert_int_equal(SQL_SELECT(&d->db, s, "SELECT NULL, '', x''"), 1);
    assert_int_equal(postbag__col_is_null(s, 0), 1);
    assert_null(postbag__col_text(s, 0));
    assert_null(postbag__col_bytes(s, 0, &len));
    assert_int_equal(len, 0);
    assert_int_equal(postbag__col_is_null(s, 1), 0);
    assert_int_equal(postbag__col_is_text(s, 1), 1);
    assert_int_equal(postbag__col_is_text(s, 2), 0);
    assert_int_equal(postbag__col_is_null(s, 2), 0);
}

CASE(test_statement_does_not_run_after_a_bind_error)
{
    static const char sql[] = "INSERT INTO x VALUES (?1, ?2)";

    assert_int_equal(SQL_RUN(&d->db, sql, SQL_INT(1), SQL_INT(2), SQL_INT(3)),
        POSTBAG_EINVAL);
    assert_int_equal(sql_get(d->t.app, "SELECT count(*) FROM x"), 0);
    assert_ok(SQL_RUN(&d->db, sql, SQL_INT(1), SQL_INT(2)));
    assert_int_equal(postbag__changes(&d->db), 1);
    assert_int_equal(postbag__last_rowid(&d->db), 1);
}

CASE(test_cached_statement_has_no_old_bindings)
{
    static const char sql[] = "INSERT INTO x VALUES (?1, ?2)";

    assert_ok(SQL_RUN(&d->db, sql, SQL_INT(7), SQL_INT(8)));
    assert_ok(SQL_RUN(&d->db, sql, SQL_INT(9), SQL_TEXT(NULL)));
    assert_string_equal(sql_text(d->t.app, "SELECT * FROM x"), "7|8 9|NULL");
}

CASE(test_values_copied_between_statements_keep_their_types)
{
    assert_ok(SQL_GET_ROW(&d->db, &d->s, "SELECT 0, 1.5, x'61', 4"));
    assert_ok(SQL_RUN(&d->db, "INSERT INTO x VALUES (?1, ?2), (?3, ?4)",
        SQL_INT(7), SQL_COLUMNS(&d->s, 1, 2), SQL_TEXT("b")));
    postbag__finish(&d->s);
    assert_string_equal(sql_text(d->t.app, "SELECT quote(a), quote(b) FROM x"),
        "7|1.5 X'61'|'b'");
}

CASE(test_bad_sql_is_a_schema_error)
{
    assert_int_equal(
        SQL_SELECT(&d->db, &d->s, "SELECT * FROM nowhere"), POSTBAG_ESCHEMA);
    assert_has(d->db.fault.text, "nowhere");
}

CASE(test_query_without_a_result_row_returns_not_found)
{
    int64_t n = 5;

    assert_ok(SQL_GET(&d->db, "SELECT 7", SQL_TO(&n)));
    assert_int_equal(n, 7);
    assert_int_equal(
        SQL_GET(&d->db, "SELECT a FROM x", SQL_TO(&n)), POSTBAG_ENOTFOUND);
    assert_int_equal(
        SQL_GET(&d->db, "SELECT c FROM x", SQL_TO(&n)), POSTBAG_ESCHEMA);
}

CASE(test_cached_statement_adapts_to_schema_changes)
{
    static const char sql[] = "SELECT x + ?1 FROM here";
    int64_t n = 0;

    assert_ok(postbag__exec(&d->db, "CREATE TABLE here(x)"));
    assert_int_equal(SQL_FIND(&d->db, sql, SQL_INT(7)), 0);
    sql_run(d->t.app, "DROP TABLE here");
    assert_int_equal(SQL_FIND(&d->db, sql, SQL_INT(7)), POSTBAG_ESCHEMA);
    sql_run(d->t.app, "CREATE TABLE here AS SELECT 0 AS y, 1 AS x");
    assert_ok(SQL_GET(&d->db, sql, SQL_INT(7), SQL_TO(&n)));
    assert_int_equal(n, 8);
}

CASE(test_same_sql_can_run_again_while_its_first_run_is_unfinished)
{
    static const char sql[] = "SELECT a FROM x WHERE a >= ?1 ORDER BY a";
    int64_t n = 0;

    sql_run(d->t.app, "INSERT INTO x(a) VALUES (1), (2), (3)");
    assert_ok(SQL_GET_ROW(&d->db, &d->s, sql, SQL_INT(1)));
    assert_ok(SQL_GET(&d->db, sql, SQL_INT(3), SQL_TO(&n)));
    assert_int_equal(n, 3);
    assert_int_equal(postbag__row(&d->s), 1);
    assert_int_equal(postbag__col_i64(&d->s, 0), 2);
}

static int compiled_statements(struct db *db)
{
    int count = 0;

    for (sqlite3_stmt *s = sqlite3_next_stmt(db->handle, NULL); s != NULL;
         s = sqlite3_next_stmt(db->handle, s))
        count += s != db->rollback;
    return count;
}

/* The test writes every SQL text into the same buffer. A cache that identified
 * statements only by the text's address would therefore return the wrong one. */
CASE(test_statement_cache_is_bounded_and_keeps_often_used_statements)
{
    char sql[32];
    int64_t n;

    for (int i = 1; i <= 4 * DB_CACHED_STATEMENTS; i++) {
        (void)snprintf(sql, sizeof(sql), "SELECT %d", i);
        assert_ok(SQL_GET(&d->db, sql, SQL_TO(&n)));
        assert_int_equal(n, i);
        assert_ok(SQL_GET_ROW(&d->db, &d->s, "SELECT 'often'"));
        assert_int_equal(
            sqlite3_stmt_status(d->s.handle, SQLITE_STMTSTATUS_RUN, 0), i);
        postbag__finish(&d->s);
        assert_true(compiled_statements(&d->db) <= DB_CACHED_STATEMENTS);
    }
    postbag__stmt_cache_clear(&d->db);
    assert_int_equal(compiled_statements(&d->db), 0);
}

/* ---- transactions ---- */

CASE(test_transaction_takes_the_write_lock_at_once)
{
    (void)sqlite3_busy_timeout(d->t.app, 0);
    assert_ok(postbag__begin(&d->db, DB_NORMAL));
    assert_int_equal(postbag__in_transaction(&d->db), 1);
    sql_fails(d->t.app, "locked", "INSERT INTO x VALUES (1, 1)");
    postbag__rollback(&d->db);
    assert_int_equal(postbag__in_transaction(&d->db), 0);
    sql_run(d->t.app, "BEGIN IMMEDIATE");
    assert_int_equal(postbag__begin(&d->db, DB_NORMAL), POSTBAG_EBUSY);
    assert_int_equal(postbag__in_transaction(&d->db), 0);
    sql_run(d->t.app, "ROLLBACK");
}

CASE(test_begin_sets_the_requested_synchronous_level)
{
    int64_t level = 0;

    assert_ok(postbag__begin(&d->db, DB_FULL));
    assert_ok(postbag__db_pragma(&d->db, "synchronous", &level));
    assert_int_equal(level, 2);
    assert_ok(postbag__commit(&d->db));
    assert_ok(postbag__begin(&d->db, DB_NORMAL));
    assert_ok(postbag__db_pragma(&d->db, "synchronous", &level));
    assert_int_equal(level, 1);
    assert_ok(postbag__commit(&d->db));
    assert_int_equal(d->db.commits, 2);
}

CASE(test_begin_keeps_the_synchronous_level_of_a_borrowed_connection)
{
    struct db borrowed;
    int64_t level = 0;

    sql_run(d->t.app, "PRAGMA synchronous=OFF");
    assert_ok(postbag__db_borrow(&borrowed, d->t.app, NULL));
    assert_ok(postbag__begin(&borrowed, DB_FULL));
    assert_ok(postbag__db_pragma(&borrowed, "synchronous", &level));
    assert_int_equal(level, 0);
    postbag__rollback(&borrowed);
    postbag__db_give_back(&borrowed);
}

CASE(test_failed_commit_rolls_the_transaction_back)
{
    assert_ok(postbag__exec(&d->db,
        "PRAGMA foreign_keys=ON; CREATE TABLE p(id INTEGER PRIMARY KEY);"
        "CREATE TABLE c(p REFERENCES p DEFERRABLE INITIALLY DEFERRED)"));
    assert_ok(postbag__begin(&d->db, DB_NORMAL));
    assert_ok(postbag__exec(&d->db, "INSERT INTO c VALUES (1)"));
    assert_int_equal(postbag__commit(&d->db), POSTBAG_EINVAL);
    assert_int_equal(postbag__in_transaction(&d->db), 0);
    assert_has(d->db.fault.text, "FOREIGN KEY");
    assert_int_equal(sql_get(d->t.app, "SELECT count(*) FROM c"), 0);
}

/* The heap limit makes every further allocation fail. */
CASE(test_rollback_needs_no_memory)
{
    assert_ok(postbag__begin(&d->db, DB_NORMAL));
    (void)sqlite3_hard_heap_limit64(1);
    assert_int_equal(postbag__commit(&d->db), POSTBAG_ENOMEM);
    (void)sqlite3_hard_heap_limit64(0);
    assert_int_equal(postbag__in_transaction(&d->db), 0);
}

CASE(test_rollback_keeps_the_error_text_of_the_failed_statement)
{
    assert_ok(postbag__begin(&d->db, DB_NORMAL));
    assert_int_equal(postbag__exec(&d->db, "INSERT INTO nowhere VALUES (1)"),
        POSTBAG_ESCHEMA);
    postbag__rollback(&d->db);
    assert_has(d->db.fault.text, "nowhere");
    /* A rollback without an open transaction is harmless. */
    postbag__rollback(&d->db);
}

CASE(test_statements_that_could_end_a_transaction_can_be_blocked)
{
    static const char *const all[] = {"BEGIN", "COMMIT", "ROLLBACK",
        "SAVEPOINT s", "ATTACH ':memory:' AS m", "END", "PRAGMA query_only=1",
        "PRAGMA main.journal_mode=DELETE", "PRAGMA locking_mode(EXCLUSIVE)",
        "PRAGMA foreign_keys=0"};
    static const char *const fine[] = {"PRAGMA query_only",
        "PRAGMA data_version", "PRAGMA Table_Info(x)",
        "PRAGMA defer_foreign_keys=1"};
    int denied = 0;

    postbag__deny_transactions(&d->db, &denied);
    assert_ok(postbag__begin(&d->db, DB_NORMAL));
    denied = 1;
    for (size_t i = 0; i < COUNT(all); i++)
        assert_int_equal(postbag__exec(&d->db, all[i]), POSTBAG_ESTATE);
    for (size_t i = 0; i < COUNT(fine); i++)
        assert_ok(postbag__exec(&d->db, fine[i]));
    assert_ok(postbag__exec(&d->db, "INSERT INTO x VALUES (1, 1)"));
    denied = 0;
    assert_ok(postbag__commit(&d->db));
    assert_int_equal(sql_get(d->t.app, "SELECT count(*) FROM x"), 1);
    /* While `denied` is set, a write outside a transaction fails too, because
     * it would commit by itself. */
    denied = 1;
    assert_int_not_equal(
        postbag__exec(&d->db, "INSERT INTO x VALUES (2, 2)"), POSTBAG_OK);
    assert_int_equal(sql_get(d->t.app, "SELECT count(*) FROM x"), 1);
    denied = 0;
}

int main(void)
{
    /* Turn off SQLite's lookaside memory. One test sets a heap limit to make every
     * allocation fail, but allocations from lookaside memory would still
     * succeed. */
    if (sqlite3_config(SQLITE_CONFIG_LOOKASIDE, 0, 0) != SQLITE_OK)
        return 1;
    return run_cases();
}
