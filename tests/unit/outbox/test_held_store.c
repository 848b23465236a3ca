/* SPDX-License-Identifier: MIT */
/* Tests the SQL for held rows: their due times, their order within a key, and that
 * they stay readable after the log row is deleted. */
#include <sqlite3.h>

#include "held_fixture.h"
#include "last_plan.h"

#define CASE(name) CASE_OF(set_up, tear_down, struct held_fixture *s, name)

static const uint8_t other_boot[16] = {2};

/* Returns the seqs of the due rows, ordered by due time. */
static const char *due_at(struct held_fixture *s, const struct due *now)
{
    static char out[100];
    size_t used = 0;
    int64_t skip = 0;
    int err;

    out[0] = '\0';
    while ((err = postbag__held_due(&s->h, 0, skip, now, &s->row.seq)) == 1) {
        skip++;
        used += (size_t)snprintf(out + used, sizeof(out) - used, "%s%d",
            used == 0 ? "" : " ", (int)s->row.seq);
    }
    assert_ok(err);
    return out;
}

CASE(test_held_copy_is_readable_after_its_log_row_is_deleted)
{
    hold(s, 1, "retry", 500);
    sql_run(s->t.app, "DELETE FROM outbox WHERE seq = 1");
    assert_int_equal(postbag__held_fetch(&s->h, 1, &s->arena, &s->row), 1);
    assert_string_equal(s->row.topic, "1");
    assert_memory_equal(s->row.payload, "p1", 2);
    assert_string_equal(s->row.key, "a");
    assert_int_equal(postbag__held_info(&s->h, 1, &s->info), 1);
    assert_int_equal(s->info.attempts, 1);
    assert_int_equal(postbag__held_fetch(&s->h, 9, &s->arena, &s->row), 0);
}

CASE(test_holding_a_row_a_second_time_changes_nothing)
{
    hold(s, 1, "retry", 500);
    hold(s, 1, "dead", 0);
    assert_string_equal(states(s), "1|retry|1");
    assert_int_equal(postbag__held_exists(&s->h, 1), 1);
    assert_int_equal(postbag__held_exists(&s->h, 2), 0);
}

CASE(test_held_stats_count_waiting_and_dead_rows_separately)
{
    struct held_stats stats;

    assert_ok(postbag__held_stats(&s->h, &stats));
    assert_int_equal(stats.newest, 0);
    assert_int_equal(stats.live, 0);
    hold(s, 1, "retry", 500);
    hold(s, 4, "behind", 0);
    hold(s, 5, "dead", 0);
    assert_ok(postbag__held_stats(&s->h, &stats));
    assert_int_equal(stats.newest, 5);
    assert_int_equal(stats.live, 2);
    assert_int_equal(stats.live_bytes, 6);
    assert_int_equal(stats.dead, 1);
    assert_int_equal(stats.dead_bytes, 3);
}

static int before(struct held_fixture *s, int64_t seq)
{
    return postbag__held_before(&s->h, seq, 2);
}

CASE(test_held_row_blocks_only_later_rows_of_the_same_key_and_lane)
{
    hold(s, 2, "retry", 500);
    assert_int_equal(before(s, 6), 1);
    assert_int_equal(before(s, 1), 0); /* Row 1 is older than row 2. */
    assert_int_equal(before(s, 3), 0); /* Row 3 has another key. */
    assert_int_equal(before(s, 4), 0); /* Row 4 is in another lane. */
    assert_int_equal(before(s, 5), 0); /* Row 5 has no key. */
    assert_ok(postbag__held_dead_letter(&s->h, 2, "no", 88, NULL));
    /* A dead row no longer blocks its key. */
    assert_int_equal(before(s, 6), 0);
}

CASE(test_counting_older_held_rows_stops_at_the_given_limit)
{
    sql_run(s->t.app,
        "INSERT INTO outbox(topic, payload, key) VALUES ('7', 'p7', 'a')");
    hold(s, 1, "retry", 500);
    hold(s, 2, "behind", 0);
    hold(s, 6, "behind", 0);
    assert_int_equal(before(s, 2), 1);
    assert_int_equal(before(s, 6), 2);
    assert_int_equal(before(s, 7), 2);
}

CASE(test_held_row_is_due_at_its_retry_time_or_after_a_reboot)
{
    struct due now = at(500);
    const struct due rebooted = {.boot = other_boot, .ms = 1};

    hold(s, 1, "retry", 500);
    hold(s, 3, "retry", 700);
    hold(s, 5, "retry", 300);
    hold(s, 6, "behind", 0);
    assert_string_equal(due_at(s, &now), "5 1");
    now = at(299);
    assert_string_equal(due_at(s, &now), "");
    assert_string_equal(due_at(s, &rebooted), "5 1 3");
}

CASE(test_next_due_time_is_the_earliest_of_all_held_rows)
{
    struct due now = at(100);
    const struct due rebooted = {.boot = other_boot, .ms = 1};
    int64_t ms;

    assert_ok(postbag__held_next_due(&s->h, &now, &ms));
    assert_int_equal(ms, INT64_MAX);
    hold(s, 1, "retry", 500);
    hold(s, 3, "retry", 400);
    hold(s, 5, "dead", 0);
    assert_ok(postbag__held_next_due(&s->h, &now, &ms));
    assert_int_equal(ms, 400);
    assert_ok(postbag__held_next_due(&s->h, &rebooted, &ms));
    assert_int_equal(ms, 0); /* 0 means that a row is due now. */
}

CASE(test_held_row_is_due_at_once_if_its_retry_time_is_implausibly_far_ahead)
{
    struct due now = at(100);
    int64_t ms;

    hold(s, 1, "retry", 1100);
    assert_string_equal(due_at(s, &now), "");
    hold(s, 3, "retry", 1101);
    assert_string_equal(due_at(s, &now), "3");
    assert_ok(postbag__held_next_due(&s->h, &now, &ms));
    assert_int_equal(ms, 0);
    now = at(101);
    assert_ok(postbag__held_next_due(&s->h, &now, &ms));
    assert_int_equal(ms, 1100);
}

static void assert_seeks_due_times(const char *plan)
{
    assert_has(plan, "(dest=? AND priority=? AND due_boot=? AND due_ms>?)");
    assert_has(plan, "(dest=? AND priority=? AND due_boot>? AND due_boot<?)");
    assert_null(strstr(plan, "SCAN outbox_held"));
    assert_null(strstr(plan, "(dest=? AND priority=?)"));
}

CASE(test_queries_for_due_held_rows_use_an_index)
{
    const struct due now = at(100);
    int64_t ms;

    assert_int_equal(postbag__held_due(&s->h, 0, 0, &now, &s->row.seq), 0);
    assert_seeks_due_times(last_plan(&s->db));
    assert_ok(postbag__held_next_due(&s->h, &now, &ms));
    assert_has(last_plan(&s->db),
        "(dest=? AND priority=? AND due_boot=? AND due_ms<?)");
    assert_null(strstr(last_plan(&s->db), "TEMP B-TREE"));
}

CASE(test_rescheduling_counts_an_attempt_and_sets_the_due_time)
{
    const struct due now = at(600);
    const struct due later = at(900);
    int64_t ms;

    hold(s, 1, "retry", 500);
    assert_ok(
        postbag__held_reschedule(&s->h, 1, &later, "still no", ATTEMPTS_COUNT));
    assert_string_equal(states(s), "1|retry|2");
    assert_string_equal(
        sql_text(s->t.app, "SELECT error FROM outbox_held"), "still no");
    assert_ok(postbag__held_next_due(&s->h, &now, &ms));
    assert_int_equal(ms, 900);
}

/* dead_letter(), deliver() and drop() are the three ways to finish a held row. After
 * each of them, the row no longer blocks the later rows of its key. */
static int dead_letter(struct held_fixture *s, int64_t seq)
{
    return postbag__held_dead_letter(&s->h, seq, "no", 88, NULL);
}

static int deliver(struct held_fixture *s, int64_t seq)
{
    return postbag__held_remove(&s->h, seq, NULL, 88);
}

static int drop(struct held_fixture *s, int64_t seq)
{
    return postbag__held_remove(&s->h, seq, "ttl", 88);
}

CASE(test_finishing_a_held_row_makes_the_next_row_of_its_key_due)
{
    static const struct {
        int (*end)(struct held_fixture *s, int64_t seq);
        const char *outcome;
    } all[] = {
        {dead_letter, "1|dead|2 2|retry|1 6|behind|1"},
        {deliver, "2|retry|1 6|behind|1"},
        {drop, "2|retry|1 6|behind|1"},
    };
    const struct due now = at(1);

    for (size_t i = 0; i < COUNT(all); i++) {
        sql_run(s->t.app, "DELETE FROM outbox_held");
        hold(s, 1, "retry", 500);
        hold(s, 2, "behind", 0);
        hold(s, 6, "behind", 0);
        assert_ok(all[i].end(s, 1));
        assert_string_equal(states(s), all[i].outcome);
        assert_string_equal(due_at(s, &now), "2");
    }
}

/* Row 2 waits behind row 1, which has the same key. Dropping any row other than
 * row 1 must not release row 2. */
CASE(test_dropping_an_unrelated_row_releases_no_waiting_row)
{
    static const int64_t others[] = {3, 4, 5, 6, 9};

    for (size_t i = 0; i < COUNT(others); i++) {
        sql_run(s->t.app, "DELETE FROM outbox_held");
        hold(s, 1, "retry", 500);
        hold(s, 2, "behind", 0);
        hold(s, others[i], "dead", 0);
        assert_ok(drop(s, others[i]));
        assert_string_equal(states(s), "1|retry|1 2|behind|1");
    }
}

CASE(test_delivered_held_row_is_removed_and_counted_once)
{
    static const char counted[] =
        "SELECT delivered FROM outbox_cursor WHERE lane = 1";

    hold(s, 4, "retry", 500);
    assert_ok(postbag__held_remove(&s->h, 4, NULL, 88));
    assert_string_equal(states(s), "");
    assert_int_equal(sql_get(s->t.app, counted), 1);
    assert_ok(postbag__held_remove(&s->h, 4, NULL, 88));
    assert_int_equal(sql_get(s->t.app, counted), 1);
}

CASE(test_dropped_held_row_is_removed_and_recorded_as_lost_once)
{
    hold(s, 4, "dead", 0);
    for (int i = 0; i < 2; i++) {
        assert_ok(postbag__held_remove(&s->h, 4, "ttl", 90 + i));
        assert_string_equal(states(s), "");
        assert_string_equal(
            sql_text(s->t.app,
                "SELECT lane, dropped, lo, hi, n, bytes, reason, at_ms"
                " FROM outbox_cursor JOIN outbox_lost USING (dest)"
                " WHERE dropped > 0"),
            "1|1|4|4|1|3|ttl|90");
    }
}

CASE(test_queries_ignore_held_rows_of_other_destinations)
{
    struct dest cloud;
    struct held_stats stats;
    const struct due now = at(900);

    hold(s, 1, "retry", 500);
    cloud = (struct dest){.db = &s->db, .name = "cloud"};
    assert_ok(postbag__held_stats(&cloud, &stats));
    assert_int_equal(stats.live, 0);
    assert_int_equal(postbag__held_exists(&cloud, 1), 0);
    assert_int_equal(postbag__held_before(&cloud, 2, 9), 0);
    assert_int_equal(postbag__held_due(&cloud, 0, 0, &now, &s->row.seq), 0);
}

int main(void)
{
    return run_cases();
}
