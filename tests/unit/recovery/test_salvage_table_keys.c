/* SPDX-License-Identifier: MIT */
/* A salvage finds a table's rows even if column names hide the rowid. */
#include "salvage_world.h"

#define CASE(name) CASE_WITH(set_up, tear_down, name)

/* Checks that the query gives the same result before and after a salvage. */
static void salvage_same(struct world *w, const char *sql, const char *query)
{
    char before[2000];

    sql_run(w->t.app, "%s", sql);
    (void)snprintf(
        before, sizeof(before), "%s", sql_text(w->t.app, "%s", query));
    checkpoint_and_close(w);
    assert_ok(salvage(w));
    assert_string_equal(sql_text(w->out, "%s", query), before);
    assert_string_equal(w->reports, "");
}

CASE(test_salvage_keeps_rowids_if_a_column_has_a_name_reserved_for_the_rowid)
{
    salvage_same(*state,
        "CREATE TABLE x(_ROWID_, v); INSERT INTO x(rowid, _rowid_, v) VALUES"
        " (7, 'c', 1), (9, NULL, 2), (12, 'a', 3)",
        "SELECT rowid, * FROM x");
}

CASE(test_salvage_keeps_rowids_if_columns_hide_two_names_of_the_rowid)
{
    salvage_same(*state,
        "CREATE TABLE x(_rowid_, rowid); INSERT INTO x(oid, rowid, _rowid_)"
        " VALUES (7, 'c', 1), (9, 9, 2), (12, 12, 3)",
        "SELECT oid, * FROM x");
}

/* The table has columns named _rowid_, rowid and oid, which hide all three names of
 * the rowid.  No query can read the real rowids, so the salvage need not keep
 * them. */
CASE(test_rows_are_copied_if_columns_hide_all_names_of_the_rowid)
{
    salvage_same(*state,
        "CREATE TABLE x(_rowid_, rowid, oid); CREATE INDEX i ON x(oid, rowid,"
        " _rowid_); INSERT INTO x VALUES (2, 9, 9), (1, 8, 8), (1, 8, 8)",
        "SELECT * FROM x NOT INDEXED");
}

CASE(test_integer_primary_key_is_kept_if_columns_hide_the_rowid)
{
    salvage_same(*state,
        "CREATE TABLE x(_rowid_, rowid, \"o\"\"k\" INTEGER PRIMARY KEY, oid);"
        "INSERT INTO x VALUES (2, 9, 70, 1), (1, 8, -7, 1)",
        "SELECT * FROM x");
}

/* An INTEGER PRIMARY KEY DESC column is not an alias of the rowid. */
CASE(test_rows_are_copied_if_the_integer_key_is_not_the_rowid)
{
    salvage_same(*state,
        "CREATE TABLE x(_rowid_, rowid, oid, n INTEGER PRIMARY KEY DESC);"
        "INSERT INTO x VALUES (2, 9, 1, 1), (1, 8, 1, 2)",
        "SELECT * FROM x NOT INDEXED");
}

static void put_hidden(struct world *w)
{
    sql_run(w->t.app,
        "CREATE TABLE x(_rowid_, rowid, oid);"
        "WITH RECURSIVE c(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM c"
        " WHERE i < 500) INSERT INTO x SELECT i, i, printf('%%100d', i)"
        " FROM c");
}

CASE_OF(set_up, tear_down, struct world *w,
    test_table_with_a_hidden_rowid_is_copied_up_to_a_damaged_page)
{
    int64_t count;

    put_hidden(w);
    zero_leaf_and_salvage(w, "x", 250);
    count = sql_get(w->out, "SELECT count(*) FROM x");
    assert_true(count > 200 && count < 250);
    assert_string_equal(w->reports, "lost of x: 0 to 0\n");
}

CASE_OF(set_up, tear_down, struct world *w,
    test_salvage_reports_a_loss_if_damage_puts_hidden_rowids_out_of_order)
{
    put_hidden(w);
    salvage_with_leaf(w, "x", 250, 400);
    assert_string_equal(w->reports, "lost of x: 0 to 0\n");
}

int main(void)
{
    return run_cases();
}
