/* SPDX-License-Identifier: MIT */
/* Tests how crash marks are loaded, saved and cleared in the database.  A crash
 * mark counts the crashes that happened while a certain row was in flight. */
#include "sender/crash_marks.h"

#include <stdlib.h>
#include <string.h>

#include "tempdb.h"
#include "unit.h"

#define CASE(name) CASE_OF(set_up, tear_down, struct fixture *s, name)

struct fixture {
    struct tempdb t;
    struct db db;
    struct dest s;
    struct crash_marks trial;
    struct lane lanes[MARK_HELD];
};

static const uint8_t boot[16] = {1};
static const struct due later = {.boot = boot, .ms = 77};

static int set_up(void **state)
{
    struct fixture *s = calloc(1, sizeof(*s));

    assert_non_null(s);
    tempdb_make_outbox(&s->t);
    sql_run(s->t.app, "INSERT INTO outbox_held(dest, seq, state, error, id,"
                      " topic, payload, priority, retain, created_ms)"
                      " VALUES ('main', 4, 'retry', 'e', zeroblob(16), 't',"
                      " '', 0, 0, 0), ('main', 6, 'dead', 'e', zeroblob(16),"
                      " 't', '', 0, 0, 0), ('main', 5, 'retry', 'e',"
                      " zeroblob(16), 't', '', 0, 0, 0)");
    assert_ok(postbag__db_open(&s->db, s->t.path, DB_WRITE, DB_NORMAL, 0));
    s->s = (struct dest){.db = &s->db, .name = "main"};
    *state = s;
    return 0;
}

static int tear_down(void **state)
{
    struct fixture *s = *state;

    postbag__db_close(&s->db);
    tempdb_remove(&s->t);
    free(s);
    return 0;
}

static void load(struct fixture *s)
{
    memset(&s->trial, 0, sizeof(s->trial));
    assert_ok(postbag__marks_load(&s->trial, &s->s, s->lanes));
}

static void save(struct fixture *s, int which, int64_t seq, int deaths)
{
    memset(&s->trial, 0, sizeof(s->trial));
    s->trial.marks[which] = (struct crash_mark){
        .seq = seq, .crashes = deaths, .is_flying = 1, .is_unsaved = 1};
    assert_ok(postbag__marks_write(&s->trial, &s->s, &later));
}

static const char *held(struct fixture *s, int64_t seq)
{
    return sql_text(s->t.app,
        "SELECT deaths, due_ms, hex(due_boot), error FROM outbox_held"
        " WHERE seq = %lld",
        (long long)seq);
}

static int64_t stored_crashes(const struct dest *d, int64_t seq)
{
    struct held_info row;

    assert_true(postbag__held_info(d, seq, &row) >= 0);
    return row.crashes;
}

CASE(test_crash_count_of_a_lane_is_loaded_as_it_was_saved)
{
    s->lanes[2].acked = 3;
    s->lanes[2].begun = 8;
    save(s, 2, 5, 2);
    load(s);
    assert_int_equal(s->trial.marks[2].upto, 8);
    assert_int_equal(s->trial.marks[2].seq, 5);
    assert_int_equal(s->trial.marks[2].crashes, 2);
    assert_int_equal(s->trial.marks[0].upto, 0);
    assert_int_equal(s->trial.marks[0].is_open, 0);
}

CASE(test_crash_count_of_a_settled_row_is_ignored)
{
    s->lanes[2].acked = 5;
    s->lanes[2].begun = 8;
    save(s, 2, 5, 4);
    load(s);
    assert_int_equal(s->trial.marks[2].upto, 8);
    assert_int_equal(s->trial.marks[2].seq, 0);
    assert_int_equal(s->trial.marks[2].crashes, 0);
}

CASE(test_suspects_are_ignored_when_the_crash_mark_of_held_rows_is_loaded)
{
    load(s);
    assert_int_equal(s->trial.marks[MARK_HELD].upto, 6);
    assert_int_equal(s->trial.marks[MARK_HELD].crashes, 0);
    save(s, MARK_HELD, 5, 5);
    save(s, MARK_HELD, 4, 3);
    load(s);
    assert_int_equal(s->trial.marks[MARK_HELD].crashes, 3);
    assert_int_equal(stored_crashes(&s->s, 4), 3);
    assert_int_equal(stored_crashes(&s->s, 5), 5);
    assert_int_equal(stored_crashes(&s->s, 99), 0);
}

CASE(test_saving_a_suspect_postpones_its_retry_and_stores_the_reason)
{
    save(s, MARK_HELD, 4, 5);
    assert_string_equal(held(s, 4), "5|NULL||e");
    save(s, MARK_HELD, 4, 6);
    assert_string_equal(held(s, 4),
        "6|77|01000000000000000000000000000000|" HELD_CRASH_SUSPECT);
}

CASE(test_only_changed_crash_counts_are_written)
{
    save(s, MARK_HELD, 4, 3);
    memset(&s->trial, 0, sizeof(s->trial));
    s->trial.marks[MARK_HELD] = (struct crash_mark){.seq = 4, .crashes = 9};
    assert_ok(postbag__marks_write(&s->trial, &s->s, &later));
    assert_string_equal(held(s, 4), "3|NULL||e");
}

CASE(test_clearing_the_crash_marks_keeps_only_the_crash_counts_of_suspects)
{
    sql_run(s->t.app, "UPDATE outbox_cursor SET acked = 7, sent_hi = 135"
                      " WHERE lane = 1");
    sql_run(s->t.app, "UPDATE outbox_cursor SET sent_hi = 128 WHERE lane = 0");
    s->lanes[0].begun = 6;
    save(s, 0, 5, 2);
    save(s, MARK_HELD, 4, 4);
    save(s, MARK_HELD, 5, 5);
    assert_ok(postbag__marks_clear(&s->s, s->lanes));
    assert_string_equal(
        sql_text(s->t.app, "SELECT sent_hi, tried, deaths FROM outbox_cursor"
                           " WHERE dest = 'main' AND lane < 2 ORDER BY lane"),
        "6|0|0 7|0|0");
    assert_int_equal(stored_crashes(&s->s, 4), 0);
    assert_int_equal(stored_crashes(&s->s, 5), 5);
}

int main(void)
{
    return run_cases();
}
