/* SPDX-License-Identifier: MIT */
/* Tests which parts of a database a salvage copies. */
#include "recovery/salvage.h"

#include "salvage_world.h"

#define CASE(name) CASE_OF(set_up, tear_down, struct world *w, name)

CASE(test_salvage_copies_application_tables_and_indexes)
{
    sql_run(w->t.app,
        "CREATE TABLE state(k TEXT PRIMARY KEY, v);"
        "CREATE INDEX state_v ON state(v);"
        "CREATE VIEW states AS SELECT k FROM state;"
        "CREATE TRIGGER on_state AFTER UPDATE ON state BEGIN SELECT 1; END;"
        "INSERT INTO state VALUES ('lamp', 'on');"
        "PRAGMA user_version=7; PRAGMA application_id=11");
    checkpoint_and_close(w);
    assert_ok(salvage(w));
    assert_string_equal(w->reports, "");
    assert_string_equal(sql_text(w->out, "SELECT * FROM state"), "lamp|on");
    assert_string_equal(
        sql_text(w->out, "SELECT type, name FROM sqlite_schema WHERE tbl_name"
                         " LIKE 'state%%' AND sql NOT NULL ORDER BY type"),
        "index|state_v table|state trigger|on_state view|states");
    assert_int_equal(sql_get(w->out, "PRAGMA user_version"), 7);
    assert_int_equal(sql_get(w->out, "PRAGMA application_id"), 11);
}

/* The salvage copies the application's rows. If that fired the application's
 * triggers, their effects would happen a second time. */
CASE(test_salvage_runs_no_trigger)
{
    sql_run(w->t.app, "CREATE TABLE a(x); CREATE TABLE b(x);"
                      "CREATE TRIGGER t AFTER INSERT ON a BEGIN"
                      " INSERT INTO b VALUES (NEW.x); END;"
                      "INSERT INTO a VALUES (1)");
    checkpoint_and_close(w);
    assert_ok(salvage(w));
    assert_int_equal(sql_get(w->out, "SELECT count(*) FROM b"), 1);
}

CASE(test_salvage_reports_an_index_that_it_cannot_recreate)
{
    sql_run(w->t.app,
        "CREATE TABLE state(v); CREATE INDEX i ON state(v);"
        "PRAGMA writable_schema=ON; UPDATE sqlite_schema"
        " SET sql = 'CREATE INDEX i ON state(nowhere)' WHERE name = 'i'");
    checkpoint_and_close(w);
    assert_ok(salvage(w));
    assert_has(w->reports, "left out: index i: ");
    assert_int_equal(w->s.left_out, 1);
}

CASE(test_salvage_keeps_ids_seqs_and_keys)
{
    static const char all[] = "SELECT group_concat(seq || hex(id) || key, ' ')"
                              " FROM (SELECT * FROM outbox ORDER BY seq)";
    char before[2000];

    put_messages(w, 20);
    (void)snprintf(before, sizeof(before), "%s", sql_text(w->t.app, all));
    checkpoint_and_close(w);
    assert_ok(salvage(w));
    assert_string_equal(sql_text(w->out, all), before);
    assert_int_equal(w->s.messages, 20);
    assert_saved_is_valid(w);
}

CASE(test_salvage_continues_the_seq_numbering)
{
    put_messages(w, 20);
    checkpoint_and_close(w);
    assert_ok(salvage(w));
    sql_run(w->out, "INSERT INTO outbox(topic, payload) VALUES ('t', 'x')");
    assert_int_equal(sql_get(w->out, "SELECT max(seq) FROM outbox"), 21);
}

static const char stream[] =
    "SELECT hex(value) FROM outbox_meta WHERE key = 'stream'";

CASE(test_salvage_keeps_the_stream_id_if_no_row_is_lost)
{
    char before[64];

    put_messages(w, 200);
    (void)snprintf(before, sizeof(before), "%s", sql_text(w->t.app, stream));
    checkpoint_and_close(w);
    assert_ok(salvage(w));
    assert_string_equal(sql_text(w->out, stream), before);
}

/* If the last rows of the log are lost, new messages will reuse their seqs. Within
 * one stream, a seq must name only one message. So the salvaged database needs a
 * new stream id. */
CASE(test_salvage_starts_a_new_stream_if_the_last_rows_are_lost)
{
    char before[64];

    put_messages(w, 200);
    (void)snprintf(before, sizeof(before), "%s", sql_text(w->t.app, stream));
    zero_leaf_and_salvage(w, "outbox", 200);
    assert_string_not_equal(sql_text(w->out, stream), before);
    assert_saved_is_valid(w);
}

CASE(test_salvage_keeps_limits_and_profiles)
{
    const struct postbag_admin_config c = {.struct_size = sizeof(c),
        .db_path = w->t.path,
        .port = &w->sim.port,
        .writable = 1};
    struct postbag_admin *a;

    assert_ok(postbag_admin_init(&c, 1234, NULL));
    assert_ok(postbag_admin_open(&a, &c, NULL));
    assert_ok(postbag_admin_set_profile(a, NULL, "aws"));
    postbag_admin_close(a);
    checkpoint_and_close(w);
    assert_ok(salvage(w));
    sql_fails(w->out, "max_payload",
        "INSERT INTO outbox(topic, payload) VALUES ('t', zeroblob(1235))");
    assert_string_equal(
        sql_text(w->out, "SELECT profile FROM outbox_dest"), "aws");
    assert_saved_is_valid(w);
}

/* Without outbox_meta, the options get their defaults and the stream is new. */
CASE(test_salvage_succeeds_without_outbox_meta)
{
    char before[64];
    uint32_t page;

    put_messages(w, 20);
    (void)snprintf(before, sizeof(before), "%s", sql_text(w->t.app, stream));
    page = (uint32_t)sql_get(w->t.app,
        "SELECT rootpage FROM sqlite_schema WHERE name = 'outbox_meta'");
    checkpoint_and_close(w);
    overwrite_page(w, page, 0);
    assert_ok(salvage(w));
    assert_int_equal(w->s.messages, 20);
    assert_string_equal(w->reports, "lost of outbox_meta: 0 to 0\n");
    assert_string_not_equal(sql_text(w->out, stream), before);
    assert_saved_is_valid(w);
}

int main(void)
{
    return run_cases();
}
