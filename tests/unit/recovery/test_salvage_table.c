/* SPDX-License-Identifier: MIT */
/* Tests which rows a salvage recovers from a damaged table. */
#include "recovery/salvage_table.h"

#include "salvage_world.h"

#define CASE(name) CASE_OF(set_up, tear_down, struct world *w, name)

static void put_rows(struct world *w, int n)
{
    sql_run(w->t.app, "CREATE TABLE x(n INTEGER PRIMARY KEY, v TEXT)");
    sql_run(w->t.app,
        "WITH RECURSIVE c(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM c"
        " WHERE i < %d) INSERT INTO x SELECT i, printf('%%100d', i) FROM c",
        n);
}

/* Returns the text with which a salvage should report the loss of this page of
 * table x. The text names the page's first and last row. */
static const char *rows_of(struct world *w, uint32_t page)
{
    static char text[64];
    int64_t last = sql_get(w->t.app,
        "SELECT upto FROM (SELECT pageno, sum(ncell) OVER (ORDER BY path)"
        " AS upto FROM dbstat WHERE name = 'x' AND pagetype = 'leaf')"
        " WHERE pageno = %u",
        page);
    int64_t count =
        sql_get(w->t.app, "SELECT ncell FROM dbstat WHERE pageno = %u", page);

    (void)snprintf(text, sizeof(text), "lost of x: %lld to %lld\n",
        (long long)(last - count + 1), (long long)last);
    return text;
}

CASE(test_undamaged_table_is_copied_completely)
{
    put_rows(w, 500);
    sql_run(w->t.app, "CREATE TABLE y(a TEXT, b, PRIMARY KEY(a, b))"
                      " WITHOUT ROWID");
    sql_run(w->t.app, "INSERT INTO y SELECT v, n FROM x");
    checkpoint_and_close(w);
    assert_ok(salvage(w));
    assert_string_equal(w->reports, "");
    assert_int_equal(
        sql_get(w->out, "SELECT count(*) FROM x WHERE CAST(v AS INT) = n"),
        500);
    assert_int_equal(sql_get(w->out, "SELECT sum(b) FROM y"), 125250);
}

CASE(test_only_the_rows_of_a_damaged_page_are_lost)
{
    char lost[64];

    put_rows(w, 500);
    (void)snprintf(lost, sizeof(lost), "%s", rows_of(w, leaf_of(w, "x", 250)));
    zero_leaf_and_salvage(w, "x", 250);
    assert_string_equal(w->reports, lost);
    assert_true(sql_get(w->out, "SELECT count(*) FROM x") > 450);
}

CASE(test_row_that_violates_not_null_is_reported_as_lost)
{
    sql_run(w->t.app,
        "CREATE TABLE y(n INTEGER PRIMARY KEY, v);"
        "INSERT INTO y VALUES (1, 1), (2, NULL), (3, 3);"
        "PRAGMA writable_schema=ON; UPDATE sqlite_schema"
        " SET sql = replace(sql, 'v)', 'v NOT NULL)') WHERE name = 'y'");
    checkpoint_and_close(w);
    assert_ok(salvage(w));
    assert_string_equal(w->reports, "lost of y: 2 to 2\n");
    assert_int_equal(w->s.damaged, 1);
    assert_int_equal(w->s.holes, 0);
}

/* Returns the leaf before (step -1) or after (step 1) the leaf of row 250. */
static uint32_t neighbour(struct world *w, int step)
{
    uint32_t page = leaf_of(w, "x", 250);
    uint32_t other = page;

    for (int64_t n = 250; other == page; n += step)
        other = leaf_of(w, "x", n);
    return other;
}

CASE(test_page_between_two_damaged_pages_is_recovered)
{
    uint32_t before;
    uint32_t behind;

    put_rows(w, 500);
    before = neighbour(w, -1);
    behind = neighbour(w, 1);
    checkpoint_and_close(w);
    overwrite_page(w, before, 0);
    overwrite_page(w, behind, 0);
    assert_ok(salvage(w));
    assert_int_equal(w->s.holes, 2);
    assert_int_equal(
        sql_get(w->out, "SELECT count(*) FROM x WHERE n = 250"), 1);
}

CASE(test_rows_before_a_damaged_last_page_are_recovered)
{
    put_rows(w, 500);
    zero_leaf_and_salvage(w, "x", 500);
    assert_int_equal(w->s.holes, 1);
    assert_true(sql_get(w->out, "SELECT max(n) FROM x") >= 450);
    assert_int_equal(sql_get(w->out, "SELECT max(n) - count(*) FROM x"), 0);
}

CASE(test_rows_after_a_damaged_first_page_are_recovered)
{
    put_rows(w, 500);
    zero_leaf_and_salvage(w, "x", 1);
    assert_int_equal(w->s.holes, 1);
    assert_int_equal(
        sql_get(w->out, "SELECT 501 - min(n) - count(*) FROM x"), 0);
}

/* Overwrites the leaf page that holds row `n` with a copy of the page that holds
 * row `as`. Every page is then readable, but some rows occur twice and others are
 * missing. Asserts that a salvage recovers most rows and reports a loss. */
static void salvage_and_expect_doubt(struct world *w, int64_t n, int64_t as)
{
    put_rows(w, 500);
    salvage_with_leaf(w, "x", n, as);
    assert_true(sql_get(w->out, "SELECT count(*) FROM x") > 450);
    assert_int_equal(
        sql_get(w->out, "SELECT count(*) FROM x WHERE CAST(v AS INT) <> n"), 0);
    assert_string_equal(w->reports, "lost of x: 0 to 0\n");
    assert_int_equal(w->s.holes, 1);
}

CASE(test_salvage_recovers_the_rows_that_follow_an_overwritten_page)
{
    salvage_and_expect_doubt(w, 100, 300);
    assert_int_equal(
        sql_get(w->out, "SELECT count(*) FROM x WHERE n BETWEEN 200 AND 400"),
        201);
}

CASE(test_page_overwritten_by_an_earlier_page_is_reported_as_a_loss)
{
    salvage_and_expect_doubt(w, 300, 100);
}

CASE(test_overwritten_last_page_is_reported_as_a_loss)
{
    salvage_and_expect_doubt(w, 500, 1);
}

/* One page is overwritten with a copy of another, so the primary keys are out of
 * order. The salvage must notice that even though one column of the key is
 * descending and the other ignores case. */
CASE(test_salvage_reports_a_loss_if_primary_keys_are_out_of_order)
{
    put_rows(w, 500);
    sql_run(w->t.app, "CREATE TABLE y(v TEXT, n INT, t AS (n + 1),"
                      " PRIMARY KEY(n DESC, v COLLATE NOCASE)) WITHOUT ROWID;"
                      "INSERT INTO y SELECT v, n FROM x");
    salvage_with_leaf(w, "y", 100, 300);
    assert_has(w->reports, "lost of y: 0 to 0\n");
    assert_true(sql_get(w->out, "SELECT count(*) FROM y") > 450);
}

/* The salvage reads a damaged table from both ends.  That must also work if the
 * primary key has its own collation and sort order. */
CASE(test_rows_past_a_damaged_page_are_recovered_in_a_table_without_rowid)
{
    put_rows(w, 500);
    sql_run(w->t.app, "CREATE TABLE y(v TEXT, n INT, PRIMARY KEY("
                      "v COLLATE NOCASE DESC, n)) WITHOUT ROWID;"
                      "INSERT INTO y SELECT v, n FROM x");
    zero_leaf_and_salvage(w, "y", 250);
    assert_string_equal(w->reports, "lost of y: 0 to 0\n");
    assert_true(sql_get(w->out, "SELECT count(*) FROM y") > 450);
}

/* Changes the rowid of the row whose value is "one".  Its b-tree cell holds the
 * size, the rowid, a 3-byte header and the value, so the rowid is 4 bytes before
 * the value. */
static void change_key_of_one(struct world *w, uint32_t page, char key)
{
    FILE *f = fopen(w->t.path, "r+b");
    char bytes[4096];
    char *value;

    assert_non_null(f);
    assert_int_equal(fseek(f, (long)(page - 1) * 4096, SEEK_SET), 0);
    assert_int_equal(fread(bytes, 1, 4096, f), 4096);
    value = memmem(bytes, sizeof(bytes), "one", 3);
    assert_non_null(value);
    assert_int_equal(value[-4], 1);
    value[-4] = key;
    assert_int_equal(fseek(f, (long)(page - 1) * 4096, SEEK_SET), 0);
    assert_int_equal(fwrite(bytes, 1, 4096, f), 4096);
    assert_int_equal(fclose(f), 0);
}

CASE(test_row_with_a_damaged_rowid_replaces_no_other_row)
{
    uint32_t page;

    sql_run(w->t.app, "CREATE TABLE x(n INTEGER PRIMARY KEY, v TEXT);"
                      "INSERT INTO x VALUES (1, 'one'), (2, 'two'),"
                      " (3, 'three'), (4, 'four'), (5, 'five')");
    page = leaf_of(w, "x", 1);
    checkpoint_and_close(w);
    change_key_of_one(w, page, 4);
    assert_ok(salvage(w));
    assert_string_equal(
        sql_text(w->out, "SELECT * FROM x"), "2|two 3|three 4|four 5|five");
    assert_string_equal(w->reports, "lost of x: 0 to 0\n");
}

CASE(test_row_with_a_value_of_the_wrong_type_is_left_out)
{
    sql_run(w->t.app, "CREATE TABLE x(n INTEGER PRIMARY KEY, v INT) STRICT;"
                      "INSERT INTO x VALUES (1, 1), (2, 2)");
    sql_run(w->t.app,
        "CREATE TABLE y(n INTEGER PRIMARY KEY, v);"
        "INSERT INTO y VALUES (1, 'a'), (2, 2);"
        "PRAGMA writable_schema=ON; UPDATE sqlite_schema SET rootpage ="
        " (SELECT rootpage FROM sqlite_schema WHERE name = 'y')"
        " WHERE name = 'x'");
    checkpoint_and_close(w);
    assert_ok(salvage(w));
    assert_int_equal(w->s.damaged, 1);
    assert_string_equal(sql_text(w->out, "SELECT * FROM x"), "2|2");
}

int main(void)
{
    return run_cases();
}
