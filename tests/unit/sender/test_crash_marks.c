/* SPDX-License-Identifier: MIT */
/*
 * Tests how crashes are counted against the message that was in flight.
 *
 * A crashed process can record nothing. So before a send, the relay saves a crash
 * mark that names the row and counts one crash in advance. An answer or a
 * disconnect undoes that count.
 *
 * After repeated crashes, messages are "isolated": they are sent one at a time.
 */
#include "sender/crash_marks.h"

#include <string.h>

#include "unit.h"

enum { LANE = 1, WINDOW = 3 };

/* Returns the crash marks as a restarted process finds them.  Rows up to `upto` may
 * have been in flight, and `deaths` crashes are counted against row `seq`. */
static struct crash_marks after(int64_t upto, int64_t seq, int deaths)
{
    struct crash_marks t;

    memset(&t, 0, sizeof(t));
    t.marks[LANE] = (struct crash_mark){
        .upto = upto, .seq = seq, .crashes = deaths, .is_open = 1};
    postbag__marks_begin(&t, WINDOW);
    return t;
}

/* Notes in the crash marks that row `seq` is about to be sent.  Returns the crash
 * count that the relay would have to save before the send, or 0 if there is nothing
 * to save. */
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

PLAIN_CASE(test_no_crash_is_counted_after_a_clean_start)
{
    struct crash_marks t;

    memset(&t, 0, sizeof(t));
    assert_int_equal(send_row(&t, 1), 0);
    assert_int_equal(postbag__marks_isolate(&t), 0);
}

PLAIN_CASE(test_crash_is_counted_only_against_the_first_row_resent)
{
    struct crash_marks t = after(9, 0, 0);

    assert_int_equal(postbag__marks_isolate(&t), 0);
    assert_int_equal(send_row(&t, 5), 1);
    assert_int_equal(send_row(&t, 6), 0);
    postbag__marks_note_answer(&t, LANE, 5);
    assert_int_equal(send_row(&t, 7), 0);
}

PLAIN_CASE(test_crash_is_not_counted_against_a_row_that_was_not_in_flight)
{
    struct crash_marks t = after(9, 0, 0);

    assert_int_equal(send_row(&t, 10), 0);
}

PLAIN_CASE(test_rows_are_sent_one_at_a_time_after_two_crashes)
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

PLAIN_CASE(test_row_does_not_inherit_the_crash_count_of_another_row)
{
    struct crash_marks t = after(9, 5, 1);

    assert_int_equal(send_row(&t, 6), 1);
}

PLAIN_CASE(test_one_crash_is_counted_in_advance_for_each_row_that_is_sent_alone)
{
    struct crash_marks t = after(9, 5, 2);

    assert_int_equal(send_row(&t, 5), 3);
    postbag__marks_note_answer(&t, LANE, 5);
    assert_int_equal(send_row(&t, 6), 3);
    postbag__marks_note_answer(&t, LANE, 6);
    assert_int_equal(send_row(&t, 20), 3);
}

PLAIN_CASE(test_sending_one_at_a_time_ends_after_a_full_window_of_answers)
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

PLAIN_CASE(test_isolation_ends_when_the_cursor_passes_all_resent_rows)
{
    struct crash_marks t = after(6, 5, 2);

    (void)send_row(&t, 5);
    postbag__marks_note_answer(&t, LANE, 5);
    postbag__marks_note_cursor(&t, LANE, 5);
    assert_int_equal(postbag__marks_isolate(&t), 1);
    postbag__marks_note_cursor(&t, LANE, 6);
    assert_int_equal(postbag__marks_isolate(&t), 0);
}

/* After repeated crashes, messages are isolated: they are sent one at a time.
 * Isolation must last until the suspected row is settled, even if the broker
 * answers messages of another lane. */
PLAIN_CASE(test_sending_one_at_a_time_lasts_until_the_suspected_row_is_settled)
{
    struct crash_marks t = after(9, 5, 2);

    for (int64_t seq = 100; seq < 110; seq++) {
        postbag__marks_note_send(&t, LANE + 1, seq, 0, 1);
        postbag__marks_note_answer(&t, LANE + 1, seq);
    }
    assert_int_equal(postbag__marks_isolate(&t), 1);
    /* The cursor passes row 5 without an answer, as when that row is dropped. */
    postbag__marks_note_cursor(&t, LANE, 5);
    assert_int_equal(postbag__marks_isolate(&t), 0);
}

PLAIN_CASE(test_cursor_move_does_not_end_isolation_caused_by_a_held_row)
{
    struct crash_marks t;

    memset(&t, 0, sizeof(t));
    t.marks[MARK_HELD] =
        (struct crash_mark){.upto = 9, .crashes = 2, .is_open = 1};
    postbag__marks_begin(&t, WINDOW);
    postbag__marks_note_cursor(&t, LANE, 100);
    assert_int_equal(postbag__marks_isolate(&t), 1);
}

PLAIN_CASE(test_disconnect_undoes_the_crash_that_was_counted_in_advance)
{
    struct crash_marks t = after(9, 5, 2);

    assert_int_equal(send_row(&t, 5), 3);
    postbag__marks_note_disconnect(&t);
    assert_int_equal(postbag__marks_are_unsaved(&t), 1);
    assert_int_equal(postbag__marks_crashes(&t, LANE, 5), 2);
    postbag__marks_note_saved(&t);
    /* The first disconnect has undone the crash that was counted in advance. A
     * second disconnect must not lower the count further. */
    postbag__marks_note_disconnect(&t);
    assert_int_equal(postbag__marks_crashes(&t, LANE, 5), 2);
    assert_int_equal(send_row(&t, 5), 3);
}

PLAIN_CASE(test_postponed_send_raises_the_crash_count_only_once)
{
    struct crash_marks t = after(9, 5, 2);

    assert_int_equal(send_row(&t, 5), 3);
    assert_int_equal(send_row(&t, 5), 0);
    assert_int_equal(postbag__marks_crashes(&t, LANE, 5), 2);
    assert_int_equal(t.marks[LANE].crashes, 3);
}

PLAIN_CASE(test_sending_another_row_undoes_the_crash_counted_in_advance)
{
    struct crash_marks t = after(9, 5, 2);

    assert_int_equal(send_row(&t, 5), 3);
    /* The same row is sent again, so the crash counted in advance is not undone. */
    postbag__marks_note_alone(&t, LANE, 5);
    assert_int_equal(t.marks[LANE].crashes, 3);
    postbag__marks_note_alone(&t, LANE, 6);
    assert_int_equal(t.marks[LANE].crashes, 2);
    assert_int_equal(send_row(&t, 5), 3);
    postbag__marks_note_alone(&t, MARK_HELD, 5);
    assert_int_equal(t.marks[LANE].crashes, 2);
    assert_int_equal(postbag__marks_are_unsaved(&t), 1);
}

PLAIN_CASE(test_caller_can_note_a_send_without_counting_a_crash_in_advance)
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
