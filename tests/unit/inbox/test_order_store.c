/* SPDX-License-Identifier: MIT */
/*
 * Tests how a command's version is compared with the last version of its key, and
 * how the result is passed to the handler.
 */
#include "inbox/versions/versions.h"

#include "inbox_versions.h"

#define CASE(name) CASE_OF(set_up, tear_down, struct inbox_world *w, name)

CASE(test_handler_sees_how_each_version_relates_to_the_previous_one)
{
    send_all(w, "12553");
    work(w);
    assert_int_equal(seen_count, 5);
    expect_seen(0, 1, 0, POSTBAG_ORDER_FIRST);
    expect_seen(1, 2, 1, POSTBAG_ORDER_NEXT);
    expect_seen(2, 5, 2, POSTBAG_ORDER_GAP);
    expect_seen(3, 5, 5, POSTBAG_ORDER_REPEAT);
    expect_seen(4, 3, 5, POSTBAG_ORDER_BACK);
}

/*
 * The sender restarts its versions at 1 after version 9. Only version 1 is reported
 * as a step back. Version 2 then counts as the next one, although it is below 9.
 */
CASE(test_version_is_compared_with_the_latest_one_rather_than_the_highest)
{
    send_all(w, "912");
    work(w);
    expect_seen(1, 1, 9, POSTBAG_ORDER_BACK);
    expect_seen(2, 2, 1, POSTBAG_ORDER_NEXT);
}

CASE(test_duplicate_does_not_change_the_last_version_of_its_key)
{
    send(w, "cmd/a", "k", "1", "x");
    send(w, "cmd/a", "k", "2", "y");
    send(w, "cmd/a", "k", "1", "x");
    send(w, "cmd/a", "k", "3", "z");
    work(w);
    assert_int_equal(seen_count, 3);
    expect_seen(2, 3, 2, POSTBAG_ORDER_NEXT);
}

CASE(test_versions_are_tracked_separately_per_key_and_consumer)
{
    world_add(w, "b", "cmd/b", record_version, NULL);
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

CASE(test_command_without_a_key_or_version_is_not_ordered)
{
    send(w, "cmd/a", "k", "", "1");
    send(w, "cmd/a", NULL, "5", "2");
    work(w);
    assert_int_equal(seen_count, 2);
    assert_int_equal(seen_version[0].order, POSTBAG_ORDER_NONE);
    assert_int_equal(seen_version[1].order, POSTBAG_ORDER_NONE);
    assert_int_equal(temp_db_get(&w->t, "SELECT count(*) FROM inbox_key"), 0);
}

/*
 * Versions 3 and 4 arrive before 2, so they are refused. After version 2, the
 * sender sends 3 again, and it is accepted.
 */
CASE(test_later_versions_are_refused_until_the_missing_one_arrives)
{
    static const struct order_rules rules = {.gap = ORDER_REFUSE};

    set_rules(w, &rules);
    send_all(w, "1342");
    work(w);
    assert_int_equal(refused(w, "version gap"), 2);
    assert_int_equal(seen_count, 2);
    expect_seen(1, 2, 1, POSTBAG_ORDER_NEXT);
    send(w, "cmd/a", "k", "3", "again");
    work(w);
    expect_seen(2, 3, 2, POSTBAG_ORDER_NEXT);
}

CASE(test_repeated_and_lower_versions_are_refused_if_configured)
{
    static const struct order_rules rules = {
        .repeat = ORDER_REFUSE, .back = ORDER_REFUSE};

    set_rules(w, &rules);
    send_all(w, "55346");
    work(w);
    assert_int_equal(refused(w, "version repeat"), 1);
    assert_int_equal(refused(w, "version back"), 2);
    assert_int_equal(seen_count, 2);
    expect_seen(1, 6, 5, POSTBAG_ORDER_NEXT);
}

/*
 * The command with version 2 has no id, so it is stored as dead and never handled.
 * The handler must therefore see a gap before version 3.
 */
CASE(test_version_of_a_command_that_is_dead_on_arrival_is_not_recorded)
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
    expect_seen(1, 3, 1, POSTBAG_ORDER_GAP);
}

CASE(test_last_version_of_a_key_survives_a_restart)
{
    send(w, "cmd/a", "k", "1", "1");
    world_restart(w);
    send(w, "cmd/a", "k", "3", "2");
    work(w);
    expect_seen(1, 3, 1, POSTBAG_ORDER_GAP);
}

/*
 * A key's row in inbox_key is deleted with the key's last command. So that table
 * never has more rows than the inbox.
 */
CASE(test_last_version_is_deleted_with_the_last_command_of_its_key)
{
    send_all(w, "12");
    temp_db_run(&w->t, "DELETE FROM inbox WHERE key_version = 1");
    assert_int_equal(
        temp_db_get(&w->t, "SELECT last_version FROM inbox_key"), 2);
    temp_db_run(&w->t, "DELETE FROM inbox");
    assert_int_equal(temp_db_get(&w->t, "SELECT count(*) FROM inbox_key"), 0);
}

/*
 * Version 3 is deferred until version 2 arrives. Meanwhile, the command with
 * version 1 is deleted. The inbox must still remember version 1, or it would treat
 * version 2 as the key's first command.
 */
CASE(test_last_version_is_kept_while_a_command_of_its_key_is_deferred)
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
    assert_int_equal(seen_count, 4);
    for (int i = 1; i < 4; i++)
        expect_seen(i, i + 1, i, POSTBAG_ORDER_NEXT);
}

CASE(test_last_version_is_deleted_once_no_deferred_command_needs_it)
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
