/* SPDX-License-Identifier: MIT */
/* Tests the SQL that scans the outbox, fetches its rows, and loads and saves its
 * cursors. */
#include "outbox/outbox_store.h"

#include <sqlite3.h>
#include <stdlib.h>

#include "last_plan.h"
#include "tempdb.h"
#include "unit.h"

#define CASE(name) CASE_OF(set_up, tear_down, struct fixture *s, name)

struct fixture {
    struct tempdb t;
    struct db db;
    struct dest o;
    struct arena arena;
    struct lane lanes[POSTBAG__LANES];
};

static int set_up(void **state)
{
    struct fixture *s = calloc(1, sizeof(*s));

    assert_non_null(s);
    tempdb_make_outbox(&s->t);
    assert_ok(postbag__db_open(&s->db, s->t.path, DB_WRITE, DB_NORMAL, 0));
    s->o = (struct dest){.db = &s->db, .name = "main"};
    for (int i = 0; i < POSTBAG__LANES; i++)
        assert_ok(postbag__lane_init(&s->lanes[i], 8));
    *state = s;
    return 0;
}

static int tear_down(void **state)
{
    struct fixture *s = *state;

    for (int i = 0; i < POSTBAG__LANES; i++)
        postbag__lane_free(&s->lanes[i]);
    postbag__arena_free(&s->arena);
    postbag__db_close(&s->db);
    tempdb_remove(&s->t);
    free(s);
    return 0;
}

/* Returns the seqs that a scan finds. A "-" marks a row for another
 * destination. */
static const char *scan(struct fixture *s, int lane, int64_t after, int limit)
{
    static char out[200];
    struct scan rows;
    struct scanned row;
    size_t used = 0;
    int err;

    out[0] = '\0';
    postbag__scan_begin(&rows, &s->o, lane, after, (uint32_t)limit);
    while ((err = postbag__scan_next(&rows, &row)) == 1)
        used += (size_t)snprintf(out + used, sizeof(out) - used, "%s%d%s",
            used == 0 ? "" : " ", (int)row.seq, row.is_ours ? "" : "-");
    postbag__scan_end(&rows);
    assert_ok(err);
    return out;
}

static void put(struct fixture *s)
{
    sql_run(s->t.app,
        "INSERT INTO outbox_dest(name) VALUES ('cloud');"
        "INSERT INTO outbox(topic, payload, priority, dest, key) VALUES"
        " ('1', 'ab', 0, NULL, NULL), ('2', x'000102', 1, NULL, 'k'),"
        " ('3', '', 0, 'cloud', 'k'), ('4', '', 3, NULL, 'l'),"
        " ('5', '', 0, 'main', ''), ('6', '', 1, 'cloud', NULL)");
}

CASE(test_scan_returns_the_rows_of_one_lane_in_order)
{
    put(s);
    assert_string_equal(scan(s, 0, 0, 10), "1 3- 5");
    assert_string_equal(scan(s, 1, 0, 10), "2 6-");
    assert_string_equal(scan(s, 2, 0, 10), "");
    assert_string_equal(scan(s, 3, 0, 10), "4");
    assert_string_equal(scan(s, 0, 1, 10), "3- 5");
    assert_string_equal(scan(s, 0, 0, 2), "1 3-");
    assert_string_equal(scan(s, 0, 5, 10), "");
}

CASE(test_scan_returns_sizes_and_key_hashes)
{
    struct scan rows;
    struct scanned a, b;

    put(s);
    postbag__scan_begin(&rows, &s->o, 1, 0, 1);
    assert_int_equal(postbag__scan_next(&rows, &a), 1);
    postbag__scan_end(&rows);
    assert_int_equal(a.bytes, 4);
    assert_int_not_equal(a.key, 0);
    postbag__scan_begin(&rows, &s->o, 0, 0, 10);
    assert_int_equal(postbag__scan_next(&rows, &b), 1);
    assert_int_equal(b.key, 0); /* This row has no key. */
    assert_int_equal(postbag__scan_next(&rows, &b), 1);
    assert_int_equal(b.key, a.key); /* A key has the same hash in every lane. */
    assert_int_equal(postbag__scan_next(&rows, &b), 1);
    assert_int_not_equal(b.key, 0); /* An empty key still counts as a key. */
    postbag__scan_end(&rows);
}

static void assert_seeks(struct fixture *s, const char *seek)
{
    const char *plan = last_plan(&s->db);

    assert_has(plan, seek);
    assert_null(strstr(plan, "TEMP B-TREE"));
}

/* The cost of a scan must not grow with the backlog. */
CASE(test_scans_and_fetches_use_index_seeks)
{
    struct row row;

    put(s);
    (void)scan(s, 0, 0, 1);
    assert_seeks(s, "USING INTEGER PRIMARY KEY (rowid>?)");
    (void)scan(s, 1, 0, 1);
    assert_seeks(s, "USING INDEX outbox_urgent (priority=? AND seq>?)");
    assert_ok(postbag__outbox_fetch(&s->o, 1, &s->arena, &row));
    assert_seeks(s, "USING INTEGER PRIMARY KEY (rowid=?)");
}

CASE(test_fetch_returns_the_row_or_not_found)
{
    struct row row;

    put(s);
    assert_ok(postbag__outbox_fetch(&s->o, 2, &s->arena, &row));
    assert_int_equal(row.seq, 2);
    assert_string_equal(row.topic, "2");
    assert_int_equal(
        postbag__outbox_fetch(&s->o, 7, &s->arena, &row), POSTBAG_ENOTFOUND);
    assert_has(s->db.fault.text, "row 7");
}

CASE(test_loading_the_outbox_restores_the_stored_cursor_of_each_lane)
{
    sql_run(s->t.app,
        "UPDATE outbox_cursor SET acked = 10 + lane, sent_hi = 20 + lane");
    assert_ok(postbag__outbox_load(&s->o, s->lanes));
    for (int i = 0; i < POSTBAG__LANES; i++) {
        assert_int_equal(s->lanes[i].acked, 10 + i);
        assert_int_equal(s->lanes[i].sent_hi, 20 + i);
    }
}

CASE(test_loading_the_outbox_reports_corruption_if_a_cursor_is_missing)
{
    sql_run(s->t.app, "DELETE FROM outbox_cursor WHERE lane = 2");
    assert_int_equal(postbag__outbox_load(&s->o, s->lanes), POSTBAG_ECORRUPT);
    assert_has(s->db.fault.text, "3 cursors");
}

CASE(test_saving_a_lane_never_moves_its_cursor_backwards)
{
    struct lane l = {.acked = 8,
        .gain = {.rows = 5, .bytes = 50, .delivered = 3, .passed = 1}};

    assert_ok(postbag__outbox_save(&s->o, 0, &l, 40));
    l.acked = 9;
    assert_ok(postbag__outbox_save(&s->o, 0, &l, 30));
    assert_string_equal(
        sql_text(s->t.app,
            "SELECT acked, sent_hi, settled_rows, settled_bytes, delivered,"
            " passed FROM outbox_cursor WHERE lane = 0"),
        "9|40|10|100|6|2");
    /* Saving must fail if the stored cursor (9) is ahead of the new one (7), as
     * happens when another relay has moved it. */
    l.acked = 7;
    assert_int_equal(postbag__outbox_save(&s->o, 0, &l, 50), POSTBAG_EFENCED);
    assert_string_equal(
        sql_text(s->t.app,
            "SELECT acked, sent_hi FROM outbox_cursor WHERE lane = 0"),
        "9|40");
}

CASE(test_recording_the_same_ack_twice_stores_one_entry)
{
    struct moment at = {
        .wall_ms = 100, .mono_ms = 7, .boot = "0123456789abcde"};

    assert_ok(postbag__outbox_note_ack(&s->o, 1, 5, &at));
    at.wall_ms = 200;
    assert_ok(postbag__outbox_note_ack(&s->o, 1, 5, &at));
    at.mono_ms = 8;
    assert_ok(postbag__outbox_note_ack(&s->o, 1, 6, &at));
    assert_string_equal(
        sql_text(s->t.app, "SELECT dest, lane, upto, at_ms, mono_ms,"
                           " boot = CAST('0123456789abcde' || char(0) AS BLOB)"
                           " FROM outbox_acks"),
        "main|1|5|100|7|1 main|1|6|200|8|1");
}

int main(void)
{
    return run_cases();
}
