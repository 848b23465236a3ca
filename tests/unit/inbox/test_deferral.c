/* SPDX-License-Identifier: MIT */
/*
 * With version_gap = defer, a command that skips a version of its key is deferred:
 * it waits for the missing version. Both the waiting time and the number of waiting
 * commands are limited.
 */
#include "inbox/versions/versions.h"

#include "inbox_versions.h"

#define CASE(name) CASE_WITH(set_up, tear_down, name)

enum { WAIT_MS = 1000, ROWS = 3 };

static const struct order_rules defer = {
    .gap = ORDER_DEFER, .defer_ms = WAIT_MS, .defer_rows = ROWS};

static struct inbox_world *begin(void **state)
{
    struct inbox_world *w = *state;

    set_rules(w, &defer);
    return w;
}

static int64_t waiting(struct inbox_world *w)
{
    return temp_db_get(
        &w->t, "SELECT count(*) FROM inbox WHERE state = 'deferred'");
}

CASE(test_deferred_commands_run_in_order_once_the_gap_is_filled)
{
    struct inbox_world *w = begin(state);

    send_all(w, "143");
    work(w);
    assert_int_equal(seen_count, 1);
    assert_int_equal(waiting(w), 2);
    send(w, "cmd/a", "k", "2", "late");
    work(w);
    assert_int_equal(seen_count, 4);
    for (int i = 1; i < 4; i++)
        expect_seen(i, i + 1, i, POSTBAG_ORDER_NEXT);
}

CASE(test_deferred_command_does_not_block_other_keys)
{
    struct inbox_world *w = begin(state);

    send_all(w, "13");
    send(w, "cmd/a", "other", "9", "o");
    send(w, "cmd/a", NULL, "", "n");
    work(w);
    assert_int_equal(seen_count, 3);
    assert_int_equal(waiting(w), 1);
}

CASE(test_deferred_command_runs_after_its_timeout_despite_the_gap)
{
    struct inbox_world *w = begin(state);

    send_all(w, "1347");
    world_pass_ms(w, WAIT_MS - 1);
    work(w);
    assert_int_equal(seen_count, 1);
    world_pass_ms(w, 1);
    work(w);
    assert_int_equal(seen_count, 4);
    expect_seen(1, 3, 1, POSTBAG_ORDER_GAP);
    expect_seen(2, 4, 3, POSTBAG_ORDER_NEXT);
    expect_seen(3, 7, 4, POSTBAG_ORDER_GAP);
}

/*
 * Versions 7, 4 and 9 of one key wait for missing versions. When version 7 times
 * out, the lower version 4 runs first, and then version 7. Version 9 keeps waiting
 * until its own timeout, because version 8 is still missing.
 */
CASE(test_deferral_timeout_runs_lower_versions_first)
{
    struct inbox_world *w = begin(state);

    send_all(w, "17");
    world_pass_ms(w, WAIT_MS / 2);
    send(w, "cmd/a", "k", "4", "lower");
    send(w, "cmd/a", "k", "9", "higher");
    world_pass_ms(w, WAIT_MS / 2);
    work(w);
    assert_int_equal(seen_count, 3);
    expect_seen(1, 4, 1, POSTBAG_ORDER_GAP);
    expect_seen(2, 7, 4, POSTBAG_ORDER_GAP);
    assert_int_equal(waiting(w), 1);
}

CASE(test_worker_asks_to_run_again_when_a_deferral_times_out)
{
    struct inbox_world *w = begin(state);
    int64_t next_us;
    int did;

    send_all(w, "13");
    work(w);
    assert_ok(postbag__worker_run_one(w->worker, &did, &next_us));
    assert_int_equal(next_us, w->mono_us + WAIT_MS * 1000);
}

CASE(test_deferral_ends_at_a_reboot)
{
    struct inbox_world *w = begin(state);

    send_all(w, "13");
    w->boot = 2;
    world_restart(w);
    work(w);
    assert_int_equal(seen_count, 2);
    expect_seen(1, 3, 1, POSTBAG_ORDER_GAP);
}

CASE(test_deferral_ends_when_the_monotonic_clock_restarts)
{
    struct inbox_world *w = begin(state);

    w->mono_us = INT64_C(10000000000);
    send_all(w, "13");
    w->mono_us = 1000;
    world_restart(w);
    work(w);
    assert_int_equal(seen_count, 2);
    expect_seen(1, 3, 1, POSTBAG_ORDER_GAP);
}

CASE(test_deferral_survives_a_restart_of_the_process)
{
    struct inbox_world *w = begin(state);

    send_all(w, "13");
    world_restart(w);
    work(w);
    assert_int_equal(waiting(w), 1);
    send(w, "cmd/a", "k", "2", "late");
    work(w);
    expect_seen(2, 3, 2, POSTBAG_ORDER_NEXT);
}

CASE(test_deferral_ends_when_too_many_commands_wait)
{
    struct inbox_world *w = begin(state);

    send_all(w, "1864");
    assert_int_equal(waiting(w), ROWS);
    send(w, "cmd/a", "k", "3", "one more");
    assert_int_equal(waiting(w), 0);
    work(w);
    assert_int_equal(seen_count, 5);
    expect_seen(1, 3, 1, POSTBAG_ORDER_GAP);
    expect_seen(2, 4, 3, POSTBAG_ORDER_NEXT);
    expect_seen(3, 6, 4, POSTBAG_ORDER_GAP);
    expect_seen(4, 8, 6, POSTBAG_ORDER_GAP);
}

/*
 * If deferred commands fill the inbox, they must stop waiting, because the inbox
 * has no room left for the version that they wait for.
 */
CASE(test_deferral_ends_at_the_inbox_row_limit)
{
    struct inbox_world *w = begin(state);

    temp_db_run(&w->t, "UPDATE inbox_sum SET max_rows = 3");
    send_all(w, "1");
    work(w);
    send_all(w, "35");
    assert_int_equal(waiting(w), 2);
    send(w, "cmd/a", "k", "7", "last");
    assert_int_equal(waiting(w), 0);
    work(w);
    send(w, "cmd/a", "k", "2", "missing");
    work(w);
    assert_int_equal(seen_count, 5);
    expect_seen(1, 3, 1, POSTBAG_ORDER_GAP);
    expect_seen(4, 2, 7, POSTBAG_ORDER_BACK);
}

CASE(test_deferral_ends_at_the_inbox_byte_limit)
{
    struct inbox_world *w = begin(state);

    temp_db_run(&w->t, "UPDATE inbox_sum SET max_bytes = 1");
    send_all(w, "1");
    work(w);
    send_all(w, "3");
    assert_int_equal(waiting(w), 0);
}

CASE(test_exceeding_the_deferral_limit_ends_the_wait_of_only_one_key)
{
    struct inbox_world *w = begin(state);

    send_all(w, "1864");
    send(w, "cmd/a", "other", "1", "o1");
    send(w, "cmd/a", "other", "5", "o5");
    assert_int_equal(waiting(w), ROWS);
    work(w);
    expect_seen(2, 5, 1, POSTBAG_ORDER_GAP);
}

CASE(test_redelivered_deferred_command_counts_as_a_duplicate)
{
    struct inbox_world *w = begin(state);

    send_all(w, "1");
    for (int i = 0; i < 2 * ROWS; i++)
        send(w, "cmd/a", "k", "3", "again");
    assert_int_equal(waiting(w), 1);
    assert_int_equal(
        temp_db_get(&w->t, "SELECT seen FROM inbox WHERE state = 'deferred'"),
        2 * ROWS);
}

/*
 * Two commands with version 3 wait for version 2. When it arrives, the first of
 * them runs, and the second is refused because it repeats a version.
 */
CASE_OF(set_up, tear_down, struct inbox_world *w,
    test_second_of_two_deferred_commands_with_the_same_version_is_refused)
{
    set_rules(w, &defer);
    w->consumers.list[0].versions.repeat = ORDER_REFUSE;
    send_all(w, "1332");
    work(w);
    assert_int_equal(seen_count, 3);
    assert_int_equal(refused(w, "version repeat"), 1);
    assert_int_equal(
        temp_db_get(&w->t, "SELECT count(*) FROM inbox WHERE state = 'dead'"
                           " AND processed_ms IS NOT NULL"),
        1);
}

CASE(test_deferred_commands_run_in_order_after_the_gap_rule_changes)
{
    static const struct order_rules accept = {
        .back = ORDER_REFUSE, .defer_ms = WAIT_MS, .defer_rows = ROWS};
    struct inbox_world *w = begin(state);

    send_all(w, "134");
    set_rules(w, &accept);
    send(w, "cmd/a", "k", "2", "late");
    send(w, "cmd/a", "k", "5", "next");
    work(w);
    assert_int_equal(seen_count, 5);
    for (int i = 1; i < 5; i++)
        expect_seen(i, i + 1, i, POSTBAG_ORDER_NEXT);
}

CASE(test_deferred_command_runs_after_the_rule_changes_to_refuse_gaps)
{
    static const struct order_rules refuse = {.gap = ORDER_REFUSE};
    struct inbox_world *w = begin(state);

    send_all(w, "13");
    set_rules(w, &refuse);
    world_pass_ms(w, WAIT_MS);
    work(w);
    assert_int_equal(seen_count, 2);
    expect_seen(1, 3, 1, POSTBAG_ORDER_GAP);
}

/*
 * Version 4 is deferred. Then the rule changes to accept gaps, and version 6
 * arrives. Version 6 must still wait, because it may not overtake version 4. But it
 * waits only until the timeout of version 4, and gets no full timeout of its own.
 */
CASE(test_higher_version_waits_for_a_deferred_one_even_if_gaps_are_accepted)
{
    static const struct order_rules accept = {.defer_rows = ROWS};
    struct inbox_world *w = begin(state);

    send_all(w, "14");
    set_rules(w, &accept);
    world_pass_ms(w, WAIT_MS / 2);
    send(w, "cmd/a", "k", "6", "higher");
    assert_int_equal(waiting(w), 2);
    send(w, "cmd/a", "k", "3", "lower");
    work(w);
    expect_seen(1, 3, 1, POSTBAG_ORDER_GAP);
    expect_seen(2, 4, 3, POSTBAG_ORDER_NEXT);
    assert_int_equal(waiting(w), 1);
    world_pass_ms(w, WAIT_MS / 2);
    work(w);
    assert_int_equal(seen_count, 4);
    expect_seen(3, 6, 4, POSTBAG_ORDER_GAP);
}

int main(void)
{
    return run_cases();
}
