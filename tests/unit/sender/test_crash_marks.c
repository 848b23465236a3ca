/* SPDX-License-Identifier: MIT */
/* Tests how crashes are counted against the message that was in flight. */
#include "sender/crash_marks.h"

#include <string.h>

#include "unit.h"

enum { LANE = 1, WINDOW = 3 };

/* Returns the marks as a process finds them after a crash. */
static struct crash_marks after(int64_t upto, int64_t seq, int deaths)
{
    struct crash_marks t;

    memset(&t, 0, sizeof(t));
    t.marks[LANE] = (struct crash_mark){
        .upto = upto, .seq = seq, .crashes = deaths, .is_open = 1};
    postbag__marks_begin(&t, WINDOW);
    return t;
}

/*
 * Sends a row.  Returns the crash count that must be saved first, or 0 if
 * nothing must be saved.
 */
static int send_row(struct crash_marks *t, int64_t seq)
{
    int deaths = postbag__marks_crashes(t, LANE, seq);

    postbag__marks_note_send(t, LANE, seq, deaths, 1);
    if (!postbag__marks_are_unsaved(t))
        return 0;
    postbag__marks_note_saved(t);
    assert_int_equal(t->marks[LANE].seq, seq);
    return t->marks[LANE].crashes;
}

PLAIN_CASE(test_crash_marks_orderly_start_marks_nothing)
{
    struct crash_marks t;

    memset(&t, 0, sizeof(t));
    assert_int_equal(send_row(&t, 1), 0);
    assert_int_equal(postbag__marks_isolate(&t), 0);
}

PLAIN_CASE(test_crash_marks_first_row_is_marked_and_no_other)
{
    struct crash_marks t = after(9, 0, 0);

    assert_int_equal(postbag__marks_isolate(&t), 0);
    assert_int_equal(send_row(&t, 5), 1);
    assert_int_equal(send_row(&t, 6), 0);
    postbag__marks_note_answer(&t, LANE, 5);
    assert_int_equal(send_row(&t, 7), 0);
}

PLAIN_CASE(test_crash_marks_row_that_was_not_in_flight_is_not_marked)
{
    struct crash_marks t = after(9, 0, 0);

    assert_int_equal(send_row(&t, 10), 0);
}

PLAIN_CASE(test_crash_marks_isolation_starts_at_a_count_of_two)
{
    struct crash_marks t = after(9, 5, 1);

    assert_int_equal(postbag__marks_isolate(&t), 0);
    assert_int_equal(send_row(&t, 5), 2);
    t = after(9, 5, 2);
    assert_int_equal(postbag__marks_isolate(&t), 1);
    assert_int_equal(send_row(&t, 5), 3);
    t = after(9, 5, 3);
    assert_int_equal(send_row(&t, 5), 4);
}

PLAIN_CASE(test_crash_marks_count_restarts_for_another_row)
{
    struct crash_marks t = after(9, 5, 1);

    assert_int_equal(send_row(&t, 6), 1);
}

PLAIN_CASE(test_crash_marks_every_row_is_marked_during_isolation)
{
    struct crash_marks t = after(9, 5, 2);

    assert_int_equal(send_row(&t, 5), 3);
    postbag__marks_note_answer(&t, LANE, 5);
    assert_int_equal(send_row(&t, 6), 3);
    postbag__marks_note_answer(&t, LANE, 6);
    assert_int_equal(send_row(&t, 20), 3);
}

PLAIN_CASE(test_crash_marks_isolation_ends_after_a_window_of_answers)
{
    struct crash_marks t = after(9, 5, 2);

    for (int64_t seq = 5; seq < 5 + WINDOW; seq++) {
        assert_int_equal(postbag__marks_isolate(&t), 1);
        (void)send_row(&t, seq);
        postbag__marks_note_answer(&t, LANE, seq);
    }
    assert_int_equal(postbag__marks_isolate(&t), 0);
    assert_int_equal(send_row(&t, 8), 0);
}

PLAIN_CASE(test_crash_marks_isolation_ends_past_the_rows_in_flight)
{
    struct crash_marks t = after(6, 5, 2);

    (void)send_row(&t, 5);
    postbag__marks_note_answer(&t, LANE, 5);
    postbag__marks_note_cursor(&t, LANE, 5);
    assert_int_equal(postbag__marks_isolate(&t), 1);
    postbag__marks_note_cursor(&t, LANE, 6);
    assert_int_equal(postbag__marks_isolate(&t), 0);
}

/* Answers to urgent messages do not end the isolation. */
PLAIN_CASE(test_crash_marks_isolation_lasts_until_the_row_is_settled)
{
    struct crash_marks t = after(9, 5, 2);

    for (int64_t seq = 100; seq < 110; seq++) {
        postbag__marks_note_send(&t, LANE + 1, seq, 0, 1);
        postbag__marks_note_answer(&t, LANE + 1, seq);
    }
    assert_int_equal(postbag__marks_isolate(&t), 1);
    postbag__marks_note_cursor(&t, LANE, 5); /* for example, it was dropped */
    assert_int_equal(postbag__marks_isolate(&t), 0);
}

PLAIN_CASE(test_crash_marks_isolation_for_a_held_row_ignores_cursors)
{
    struct crash_marks t;

    memset(&t, 0, sizeof(t));
    t.marks[MARK_HELD] =
        (struct crash_mark){.upto = 9, .crashes = 2, .is_open = 1};
    postbag__marks_begin(&t, WINDOW);
    postbag__marks_note_cursor(&t, LANE, 100);
    assert_int_equal(postbag__marks_isolate(&t), 1);
}

PLAIN_CASE(test_crash_marks_disconnect_undoes_the_count)
{
    struct crash_marks t = after(9, 5, 2);

    assert_int_equal(send_row(&t, 5), 3);
    postbag__marks_note_disconnect(&t);
    assert_int_equal(postbag__marks_are_unsaved(&t), 1);
    assert_int_equal(postbag__marks_crashes(&t, LANE, 5), 2);
    postbag__marks_note_saved(&t);
    postbag__marks_note_disconnect(&t); /* changes nothing */
    assert_int_equal(postbag__marks_crashes(&t, LANE, 5), 2);
    assert_int_equal(send_row(&t, 5), 3);
}

PLAIN_CASE(test_crash_marks_postponed_send_is_counted_once)
{
    struct crash_marks t = after(9, 5, 2);

    assert_int_equal(send_row(&t, 5), 3);
    assert_int_equal(send_row(&t, 5), 0);
    assert_int_equal(postbag__marks_crashes(&t, LANE, 5), 2);
    assert_int_equal(t.marks[LANE].crashes, 3);
}

PLAIN_CASE(test_crash_marks_sending_another_row_undoes_the_count)
{
    struct crash_marks t = after(9, 5, 2);

    assert_int_equal(send_row(&t, 5), 3);
    postbag__marks_note_alone(&t, LANE, 5); /* the same row again */
    assert_int_equal(t.marks[LANE].crashes, 3);
    postbag__marks_note_alone(&t, LANE, 6);
    assert_int_equal(t.marks[LANE].crashes, 2);
    assert_int_equal(send_row(&t, 5), 3);
    postbag__marks_note_alone(&t, MARK_HELD, 5);
    assert_int_equal(t.marks[LANE].crashes, 2);
    assert_int_equal(postbag__marks_are_unsaved(&t), 1);
}

PLAIN_CASE(test_crash_marks_inconclusive_send_is_not_counted)
{
    struct crash_marks t;

    memset(&t, 0, sizeof(t));
    postbag__marks_note_send(&t, MARK_HELD, 5, 7, 0);
    assert_int_equal(postbag__marks_are_unsaved(&t), 1);
    assert_int_equal(postbag__marks_crashes(&t, MARK_HELD, 5), 7);
    postbag__marks_note_disconnect(&t);
    assert_int_equal(postbag__marks_crashes(&t, MARK_HELD, 5), 7);
}

int main(void)
{
    return run_cases();
}
