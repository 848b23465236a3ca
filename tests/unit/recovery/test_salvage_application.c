/* SPDX-License-Identifier: MIT */
/* Tests which of the application's objects a salvage copies, and how it reports
 * the others. */
#include "salvage_world.h"

#define CASE(name) CASE_OF(set_up, tear_down, struct world *w, name)

static void make_many(struct world *w)
{
    for (int i = 0; i < 60; i++)
        sql_run(w->t.app,
            "CREATE TABLE t%02d(n, a%060d); INSERT INTO t%02d VALUES (%d, 1)",
            i, 0, i, i);
}

static int64_t count_many(struct world *w)
{
    return sql_get(
        w->out, "SELECT count(*) FROM sqlite_schema WHERE name GLOB 't[0-9]*'");
}

static int64_t leaves_of_the_schema(struct world *w)
{
    return sql_get(w->t.app, "SELECT count(*) FROM dbstat"
                             " WHERE name = 'sqlite_schema'"
                             " AND pagetype = 'leaf'");
}

/* One leaf page of sqlite_schema is overwritten with another.  Every page is
 * readable, but the tables that the overwritten page defined are missing. */
CASE(test_schema_page_overwritten_by_another_is_reported_as_a_loss)
{
    int64_t last;

    make_many(w);
    assert_true(leaves_of_the_schema(w) > 2);
    last = sql_get(w->t.app, "SELECT count(*) FROM sqlite_schema");
    salvage_with_leaf(w, "sqlite_schema", last, last - 25);
    assert_true(count_many(w) < 60);
    assert_has(w->reports, "lost of sqlite_schema: 0 to 0\n");
    assert_true(w->s.holes > 0);
}

CASE(test_unreadable_schema_page_loses_only_its_tables)
{
    int64_t last;

    make_many(w);
    last = sql_get(w->t.app, "SELECT count(*) FROM sqlite_schema");
    zero_leaf_and_salvage(w, "sqlite_schema", last);
    assert_true(count_many(w) > 20);
    assert_true(count_many(w) < 60);
    assert_has(w->reports, "lost of sqlite_schema: ");
}

/* The test inserts an invalid row into sqlite_schema. Real damage can produce such
 * a row too. That happens if a page of another table overwrites a page of
 * sqlite_schema, and its rowids happen to fit into the order there. */
CASE(test_invalid_schema_row_is_left_out)
{
    sql_run(w->t.app, "CREATE TABLE x(a); PRAGMA writable_schema=ON;"
                      "INSERT INTO sqlite_schema VALUES (1, 2, 3, 4, 5)");
    checkpoint_and_close(w);
    assert_ok(salvage(w));
    assert_has(w->reports, "left out: schema line ");
    assert_int_equal(w->s.left_out, 1);
}

CASE(test_autoincrement_values_are_not_reused_after_a_salvage)
{
    sql_run(w->t.app,
        "CREATE TABLE x(n INTEGER PRIMARY KEY AUTOINCREMENT, v);"
        "CREATE TABLE y(n INTEGER PRIMARY KEY AUTOINCREMENT, v);"
        "CREATE TABLE z(n INTEGER PRIMARY KEY AUTOINCREMENT, v);"
        "INSERT INTO x VALUES (10, 1), (99, 2); DELETE FROM x WHERE n = 99;"
        "INSERT INTO y VALUES (7, 1); DELETE FROM y;"
        "INSERT INTO z VALUES (30, 1);"
        "UPDATE sqlite_sequence SET seq = 5 WHERE name = 'z'");
    checkpoint_and_close(w);
    assert_ok(salvage(w));
    assert_string_equal(w->reports, "");
    assert_string_equal(
        sql_text(w->out, "SELECT * FROM sqlite_sequence ORDER BY name"),
        "x|99 y|7 z|30");
}

CASE(test_salvage_reports_damage_to_the_sqlite_sequence_table)
{
    sql_run(w->t.app, "CREATE TABLE x(n INTEGER PRIMARY KEY AUTOINCREMENT, v);"
                      "INSERT INTO x VALUES (10, 1)");
    zero_leaf_and_salvage(w, "sqlite_sequence", 1);
    assert_has(w->reports, "lost of sqlite_sequence: ");
    assert_int_equal(sql_get(w->out, "SELECT seq FROM sqlite_sequence"), 10);
}

/* The application's tables may have the same names that the salvage uses in its own
 * SQL statements. */
CASE(test_table_names_do_not_clash_with_names_that_salvage_uses)
{
    static const char *const names[] = {"gone", "ours", "aside", "lanes",
        "known", "merged", "lines", "spoilt", "numbers", "options", "stored",
        "there", "temp", "main"};

    for (size_t i = 0; i < COUNT(names); i++)
        sql_run(w->t.app,
            "CREATE TABLE %s(lo TEXT, n); CREATE INDEX %s_i ON %s(lo);"
            "CREATE TRIGGER %s_t AFTER DELETE ON %s BEGIN SELECT 1; END;"
            "CREATE VIEW %s_v AS SELECT lo FROM %s;"
            "INSERT INTO %s VALUES ('a', 1), ('b', 2)",
            names[i], names[i], names[i], names[i], names[i], names[i],
            names[i], names[i]);
    put_messages(w, 30);
    sql_run(w->t.app, "DROP TRIGGER outbox_frozen;"
                      "UPDATE outbox SET id = x'01' WHERE seq = 20");
    checkpoint_and_close(w);
    assert_ok(salvage(w));
    assert_null(strstr(w->reports, "left out"));
    for (size_t i = 0; i < COUNT(names); i++) {
        assert_string_equal(
            sql_text(w->out, "SELECT * FROM main.%s", names[i]), "a|1 b|2");
        assert_int_equal(sql_get(w->out,
                             "SELECT count(*) FROM main.sqlite_schema"
                             " WHERE name GLOB '%s_[itv]'",
                             names[i]),
            3);
    }
    assert_saved_is_valid(w);
}

/* ---- virtual tables ---- */

static int has_fts5(struct world *w)
{
    return sql_get(w->t.app, "SELECT count(*) FROM pragma_module_list"
                             " WHERE name = 'fts5'") == 1;
}

static void make_index(struct world *w)
{
    if (!has_fts5(w))
        skip();
    sql_run(w->t.app,
        "CREATE VIRTUAL TABLE notes USING fts5(title, body);"
        "CREATE VIEW titles AS SELECT title FROM notes;"
        "INSERT INTO notes VALUES ('one', 'the red lamp'), ('two', 'blue')");
}

static const char red[] = "SELECT title FROM notes WHERE notes MATCH 'red'";

CASE(test_salvaged_virtual_table_still_works)
{
    make_index(w);
    checkpoint_and_close(w);
    assert_ok(salvage(w));
    assert_string_equal(w->reports, "");
    assert_string_equal(sql_text(w->out, red), "one");
    sql_run(w->out, "INSERT INTO notes VALUES ('three', 'red, too')");
    assert_string_equal(sql_text(w->out, red), "one three");
    assert_string_equal(
        sql_text(w->out, "SELECT * FROM titles"), "one two three");
    sql_run(w->out, "INSERT INTO notes(notes) VALUES ('integrity-check')");
    assert_saved_is_valid(w);
}

/* The damaged FTS5 table is left out, but the readable rows of its shadow tables
 * are kept as plain tables. */
CASE(test_damaged_virtual_table_is_kept_as_plain_tables)
{
    make_index(w);
    sql_run(w->t.app, "CREATE TABLE not_spoilt(x)");
    zero_leaf_and_salvage(w, "notes_data", 1);
    assert_has(
        w->reports, "left out: table notes: rows of its tables are lost");
    assert_int_equal(w->s.left_out, 1);
    assert_string_equal(
        sql_text(w->out, "SELECT c0 FROM notes_content"), "one two");
    sql_run(w->out, "CREATE VIRTUAL TABLE again USING fts5(title, body);"
                    "INSERT INTO again SELECT c0, c1 FROM notes_content");
    assert_saved_is_valid(w);
}

/* The salvage copies the definition of a virtual table even if the table's SQLite
 * module is not available. */
CASE(test_virtual_table_with_an_unknown_module_is_copied)
{
    sql_run(w->t.app,
        "PRAGMA writable_schema=ON; INSERT INTO sqlite_schema VALUES ('table',"
        " 'mine', 'mine', 0, 'CREATE VIRTUAL TABLE mine USING my_module(1)')");
    checkpoint_and_close(w);
    assert_ok(salvage(w));
    assert_string_equal(w->reports, "");
    assert_string_equal(
        sql_text(w->out, "SELECT sql FROM sqlite_schema WHERE name = "
                         "'mine'"),
        "CREATE VIRTUAL TABLE mine USING my_module(1)");
    assert_saved_is_valid(w);
}

CASE(test_damaged_table_definition_is_left_out)
{
    sql_run(w->t.app,
        "PRAGMA writable_schema=ON; INSERT INTO sqlite_schema VALUES ('table',"
        " 'mine', 'mine', 0, 'CREATE VIRTUAL TABLE mine USJNG my_module(1)'),"
        " ('table', 'other', 'other', 0, 'CREATE VIRTUAL TABLE q USING r(1)')");
    checkpoint_and_close(w);
    assert_ok(salvage(w));
    assert_has(w->reports, "left out: table mine: ");
    assert_has(w->reports, "left out: table other: ");
    assert_int_equal(w->s.left_out, 2);
    assert_saved_is_valid(w);
}

int main(void)
{
    return run_cases();
}
