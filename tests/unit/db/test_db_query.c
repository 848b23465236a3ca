/* SPDX-License-Identifier: MIT */
/* Tests the macros that run a statement in one call, such as SQL_RUN and
 * SQL_GET, and tests postbag__db_end. */
#include <sqlite3.h>

#include "db/db.h"
#include "tempdb.h"
#include "unit.h"

#define CASE(name) CASE_WITH(open_db, close_db, name)

static struct db db;

static int open_db(void **state)
{
    (void)state;
    assert_int_equal(
        postbag__db_open(&db, ":memory:", DB_SCRATCH, DB_NORMAL, 0),
        POSTBAG_OK);
    sql_run(db.handle, "CREATE TABLE t(a UNIQUE, b, c)");
    return 0;
}

static int close_db(void **state)
{
    (void)state;
    postbag__stmt_cache_clear(&db);
    /* Check that no statement has leaked. Only the connection's own prepared
     * ROLLBACK may remain. */
    assert_ptr_equal(sqlite3_next_stmt(db.handle, NULL), db.rollback);
    assert_null(sqlite3_next_stmt(db.handle, db.rollback));
    postbag__db_close(&db);
    return 0;
}

static int insert(int64_t a, const char *b, const void *c, size_t len)
{
    return SQL_RUN(&db, "INSERT INTO t VALUES (?1, ?2, ?3)", SQL_INT(a),
        SQL_TEXT(b), SQL_BLOB(c, len));
}

CASE(test_query_binds_each_type)
{
    assert_int_equal(insert(INT64_MIN, "it's", "a\0b", 3), POSTBAG_OK);
    assert_int_equal(insert(2, NULL, NULL, 0), POSTBAG_OK);
    assert_string_equal(
        sql_text(db.handle, "SELECT a, quote(b), quote(c) FROM t ORDER BY a"),
        "-9223372036854775808|'it''s'|X'610062' 2|NULL|X''");
}

CASE(test_query_reports_whether_a_row_was_found)
{
    static const char sql[] = "SELECT b FROM t WHERE a = ?1";
    int64_t n = -1;

    sql_run(db.handle, "INSERT INTO t(a, b) VALUES (1, 10), (2, 20)");
    assert_int_equal(SQL_FIND(&db, sql, SQL_INT(3), SQL_TO(&n)), 0);
    assert_int_equal(
        SQL_GET(&db, sql, SQL_INT(3), SQL_TO(&n)), POSTBAG_ENOTFOUND);
    assert_int_equal(n, -1);
    assert_int_equal(SQL_FIND(&db, sql, SQL_INT(1)), 1);
    assert_int_equal(SQL_GET(&db, sql, SQL_INT(2), SQL_TO(&n)), POSTBAG_OK);
    assert_int_equal(n, 20);
}

CASE(test_query_returns_errors_from_prepare_bind_and_step)
{
    struct stmt s;

    assert_int_equal(SQL_SELECT(&db, &s, "SELEKT"), POSTBAG_ESCHEMA);
    postbag__finish(&s);
    assert_int_equal(
        SQL_FIND(&db, "SELECT ?1", SQL_INT(1), SQL_INT(2)), POSTBAG_EINVAL);
    assert_int_equal(insert(1, "", "", 0), POSTBAG_OK);
    assert_int_equal(insert(1, "", "", 0), POSTBAG_EINVAL);
    assert_has(db.fault.text, "UNIQUE");
}

CASE(test_db_end_commits_if_given_postbag_ok_and_otherwise_rolls_back)
{
    static const int results[] = {POSTBAG_EFULL, 1, POSTBAG_OK};

    for (size_t i = 0; i < COUNT(results); i++) {
        assert_int_equal(postbag__begin(&db, DB_NORMAL), POSTBAG_OK);
        assert_int_equal(insert(results[i], "", "", 0), POSTBAG_OK);
        assert_int_equal(postbag__db_end(&db, results[i]), results[i]);
        assert_false(postbag__in_transaction(&db));
    }
    assert_string_equal(sql_text(db.handle, "SELECT a FROM t"), "0");
}

int main(void)
{
    return run_cases();
}
