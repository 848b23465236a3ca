/* SPDX-License-Identifier: MIT */
/* Versions of keys, from their arrival to their handler. */
#include "inbox/versions/versions.h"

#include "inbox_versions.h"

#define CASE(name) CASE_OF(set_up, tear_down, struct inbox_world *w, name)

CASE(test_order_store_handler_receives_the_order_of_each_version)
{
    send_all(w, "12553");
    work(w);
    assert_int_equal(told_count, 5);
    expect_told(0, 1, 0, POSTBAG_ORDER_FIRST);
    expect_told(1, 2, 1, POSTBAG_ORDER_NEXT);
    expect_told(2, 5, 2, POSTBAG_ORDER_GAP);
    expect_told(3, 5, 5, POSTBAG_ORDER_REPEAT);
    expect_told(4, 3, 5, POSTBAG_ORDER_BACK);
}

/*
 * A sender that restarts its versions steps back only once. It need not catch up
 * with its old version.
 */
CASE(test_order_store_continues_from_a_version_that_went_back)
{
    send_all(w, "912");
    work(w);
    expect_told(1, 1, 9, POSTBAG_ORDER_BACK);
    expect_told(2, 2, 1, POSTBAG_ORDER_NEXT);
}

CASE(test_order_store_duplicate_does_not_change_the_version)
{
    send(w, "cmd/a", "k", "1", "x");
    send(w, "cmd/a", "k", "2", "y");
    send(w, "cmd/a", "k", "1", "x");
    send(w, "cmd/a", "k", "3", "z");
    work(w);
    assert_int_equal(told_count, 3);
    expect_told(2, 3, 2, POSTBAG_ORDER_NEXT);
}

CASE(test_order_store_keys_and_consumers_count_apart)
{
    world_add(w, "b", "cmd/b", note, NULL);
    send(w, "cmd/a", "k", "1", "1");
    send(w, "cmd/a", "other", "7", "2");
    send(w, "cmd/b", "k", "2", "3");
    assert_int_equal(
        temp_db_get(&w->t, "SELECT count(*) FROM inbox WHERE consumer = 'a'"
                           " AND key_version = 2 AND previous_version = 1"),
        1);
    assert_int_equal(temp_db_get(&w->t, "SELECT count(*) FROM inbox"
                                        " WHERE previous_version IS NULL"),
        3);
    assert_int_equal(temp_db_get(&w->t, "SELECT count(*) FROM inbox_key"), 3);
}

CASE(test_order_store_without_key_or_version_has_no_order)
{
    send(w, "cmd/a", "k", "", "1");
    send(w, "cmd/a", NULL, "5", "2");
    work(w);
    assert_int_equal(told_count, 2);
    assert_int_equal(told[0].order, POSTBAG_ORDER_NONE);
    assert_int_equal(told[1].order, POSTBAG_ORDER_NONE);
    assert_int_equal(temp_db_get(&w->t, "SELECT count(*) FROM inbox_key"), 0);
}

/* Later versions are refused until the missing version has arrived. */
CASE(test_order_store_gap_is_refused_until_it_is_filled)
{
    static const struct order_rules rules = {.gap = ORDER_REFUSE};

    set_rules(w, &rules);
    send_all(w, "1342");
    work(w);
    assert_int_equal(refused(w, "version gap"), 2);
    assert_int_equal(told_count, 2);
    expect_told(1, 2, 1, POSTBAG_ORDER_NEXT);
    send(w, "cmd/a", "k", "3", "again");
    work(w);
    expect_told(2, 3, 2, POSTBAG_ORDER_NEXT);
}

CASE(test_order_store_repeat_and_back_are_refused)
{
    static const struct order_rules rules = {
        .repeat = ORDER_REFUSE, .back = ORDER_REFUSE};

    set_rules(w, &rules);
    send_all(w, "55346");
    work(w);
    assert_int_equal(refused(w, "version repeat"), 1);
    assert_int_equal(refused(w, "version back"), 2);
    assert_int_equal(told_count, 2);
    expect_told(1, 6, 5, POSTBAG_ORDER_NEXT);
}

/* No handler runs for version 2, so version 3 follows a gap. */
CASE(test_order_store_ignores_a_version_that_is_dead_on_arrival)
{
    const struct postbag_property p[] = {
        {"keyversion", "2"}, {"partitionkey", "k"}};
    const struct postbag_frame nameless = {.topic = "cmd/a",
        .payload = "go",
        .payload_len = 2,
        .properties = p,
        .property_count = 2};

    send(w, "cmd/a", "k", "1", "1");
    assert_ok(postbag__receiver_accept(w->receiver, 1, &nameless));
    send(w, "cmd/a", "k", "3", "3");
    work(w);
    expect_told(1, 3, 1, POSTBAG_ORDER_GAP);
}

CASE(test_order_store_is_remembered_across_a_restart)
{
    send(w, "cmd/a", "k", "1", "1");
    world_restart(w);
    send(w, "cmd/a", "k", "3", "2");
    work(w);
    expect_told(1, 3, 1, POSTBAG_ORDER_GAP);
}

/* This ensures that there are never more keys than commands. */
CASE(test_order_store_key_is_forgotten_with_its_last_command)
{
    send_all(w, "12");
    temp_db_run(&w->t, "DELETE FROM inbox WHERE key_version = 1");
    assert_int_equal(
        temp_db_get(&w->t, "SELECT last_version FROM inbox_key"), 2);
    temp_db_run(&w->t, "DELETE FROM inbox");
    assert_int_equal(temp_db_get(&w->t, "SELECT count(*) FROM inbox_key"), 0);
}

/* Otherwise the missing version would be treated as the key's first. */
CASE(test_order_store_key_is_kept_while_a_command_is_deferred)
{
    static const struct order_rules defer = {
        .gap = ORDER_DEFER, .defer_ms = 1000, .defer_rows = 3};

    set_rules(w, &defer);
    send_all(w, "13");
    work(w);
    temp_db_run(&w->t, "DELETE FROM inbox WHERE key_version = 1");
    send(w, "cmd/a", "k", "4", "higher");
    send(w, "cmd/a", "k", "2", "late");
    work(w);
    assert_int_equal(told_count, 4);
    for (int i = 1; i < 4; i++)
        expect_told(i, i + 1, i, POSTBAG_ORDER_NEXT);
}

CASE(test_order_store_key_is_forgotten_once_none_waits)
{
    static const struct order_rules defer = {
        .gap = ORDER_DEFER, .defer_ms = 1000, .defer_rows = 3};
    static const char *const ends[] = {
        "DELETE FROM inbox WHERE state = 'deferred'",
        "UPDATE inbox SET state = 'done' WHERE state = 'deferred'"};

    set_rules(w, &defer);
    for (int i = 0; i < 2; i++) {
        send_all(w, "13");
        temp_db_run(&w->t, "DELETE FROM inbox WHERE key_version = 1");
        assert_int_equal(
            temp_db_get(&w->t, "SELECT last_version FROM inbox_key"), 1);
        temp_db_run(&w->t, ends[i]);
        assert_int_equal(
            temp_db_get(&w->t, "SELECT count(*) FROM inbox_key"), 0);
    }
}

int main(void)
{
    return run_cases();
}
