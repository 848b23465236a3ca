/* SPDX-License-Identifier: MIT */
/* Tests requeuing dead rows.  A requeued row is retried only after the older rows
 * of its key. */
#include "admin/repair_store.h"

#include "held_rows.h"

#define CASE(name) CASE_OF(set_up, tear_down, struct world *w, name)

static int64_t requeue(
    struct world *w, const char *dest, int64_t seq, const struct postbag_id *id)
{
    int64_t after = 0;
    int64_t count = 0;

    assert_ok(postbag__begin(&w->db, DB_FULL));
    assert_ok(seq == 0 && id == NULL
                  ? postbag__requeue_dead(&w->db, dest, &after, &count)
                  : postbag__requeue(&w->db, dest, seq, id, &count));
    assert_ok(postbag__commit(&w->db));
    return count;
}

CASE(test_requeued_row_is_due_at_once_with_its_attempts_reset)
{
    hold(w, "main", 1, "dead", "", 0);
    hold(w, "main", 2, "dead", "", 0);
    assert_int_equal(requeue(w, "main", 2, NULL), 1);
    assert_string_equal(states(w), "1|dead 2|retry");
    assert_string_equal(
        sql_text(w->t.app, "SELECT attempts, due_boot, due_ms, dead_ms, deaths"
                           " FROM outbox_held WHERE seq = 2"),
        "0|NULL|NULL|NULL|0");
}

CASE(test_requeue_selects_by_id_if_both_an_id_and_a_seq_are_given)
{
    struct postbag_id id;

    memset(&id, 2, sizeof(id));
    hold(w, "main", 1, "dead", "", 0);
    hold(w, "main", 2, "dead", "", 0);
    assert_int_equal(requeue(w, "main", 1, &id), 1);
    assert_string_equal(states(w), "1|dead 2|retry");
}

CASE(test_requeue_of_all_rows_affects_only_dead_rows)
{
    hold(w, "main", 1, "retry", "", 0);
    hold(w, "main", 2, "dead", "", 0);
    hold(w, "main", 3, "suspect", "", 0);
    hold(w, "main", 4, "dead", "", 0);
    hold(w, "main", 5, "behind", "k", 0);
    assert_int_equal(requeue(w, "main", 0, NULL), 2);
    assert_int_equal(
        sql_get(w->t.app, "SELECT sum(attempts) FROM outbox_held"), 3 * 5);
    assert_string_equal(
        states(w), "1|retry 2|retry 3|suspect 4|retry 5|behind");
}

CASE(test_requeuing_a_row_that_waits_for_a_retry_makes_it_due_at_once)
{
    struct postbag_id id;

    memset(&id, 2, sizeof(id));
    for (int seq = 1; seq <= 3; seq++)
        hold(w, "main", seq, "retry", "", 0);
    sql_run(w->t.app, "UPDATE outbox_held SET due_boot = zeroblob(16),"
                      " due_ms = 99, deaths = 5");
    assert_int_equal(requeue(w, "main", 1, NULL), 1);
    assert_int_equal(requeue(w, "main", 0, &id), 1);
    assert_int_equal(requeue(w, "main", 0, NULL), 0);
    assert_string_equal(
        sql_text(w->t.app, "SELECT group_concat(ifnull(due_ms, 'now')"
                           " || ' ' || attempts || ' ' || deaths)"
                           " FROM outbox_held ORDER BY seq"),
        "now 5 5,now 5 5,99 5 5");
}

CASE(test_requeue_skips_a_missing_row_and_a_row_that_waits_behind_another)
{
    struct postbag_id id;

    memset(&id, 1, sizeof(id));
    hold(w, "main", 1, "behind", "k", 0);
    assert_int_equal(requeue(w, "main", 1, NULL), 0);
    assert_int_equal(requeue(w, "main", 99, NULL), 0);
    assert_int_equal(requeue(w, "main", 0, &id), 0);
}

CASE(test_requeue_leaves_other_destinations_alone)
{
    hold(w, "main", 1, "dead", "", 0);
    hold(w, "other", 1, "dead", "", 0);
    hold(w, "other", 2, "dead", "", 0);
    assert_int_equal(requeue(w, "main", 0, NULL), 1);
    assert_int_equal(
        sql_get(w->t.app, "SELECT count(*) FROM outbox_held"
                          " WHERE dest = 'other' AND state = 'dead'"),
        2);
}

/* A row waits only behind an older row of the same key and lane. */
CASE(test_only_the_oldest_row_of_a_key_is_retried_after_a_requeue)
{
    static const struct {
        const char *what, *one, *two, *key_one, *key_two, *outcome;
        int lane_one;
    } all[] = {
        {"both dead", "dead", "dead", "k", "k", "1|retry 2|behind", 0},
        {"older is tried", "retry", "dead", "k", "k", "1|retry 2|behind", 0},
        {"newer is tried", "dead", "retry", "k", "k", "1|retry 2|behind", 0},
        {"older waits", "behind", "dead", "k", "k", "1|behind 2|behind", 0},
        {"older is suspect", "suspect", "dead", "k", "k", "1|suspect 2|behind",
            0},
        {"other keys", "dead", "dead", "k", "l", "1|retry 2|retry", 0},
        {"no keys", "dead", "dead", "", "", "1|retry 2|retry", 0},
        {"other lanes", "dead", "dead", "k", "k", "1|retry 2|retry", 3},
    };

    for (size_t i = 0; i < COUNT(all); i++) {
        sql_run(w->t.app, "DELETE FROM outbox_held");
        hold(w, "main", 1, all[i].one, all[i].key_one, all[i].lane_one);
        hold(w, "main", 2, all[i].two, all[i].key_two, 0);
        (void)requeue(w, "main", 0, NULL);
        if (strcmp(states(w), all[i].outcome) != 0)
            fail_msg("%s: %s", all[i].what, states(w));
    }
}

CASE(test_requeue_is_not_blocked_by_an_older_dead_row)
{
    hold(w, "main", 1, "dead", "k", 0);
    hold(w, "main", 2, "dead", "k", 0);
    assert_int_equal(requeue(w, "main", 2, NULL), 1);
    assert_string_equal(states(w), "1|dead 2|retry");
}

CASE(test_requeued_row_does_not_wait_behind_a_row_of_another_destination)
{
    hold(w, "other", 1, "retry", "k", 0);
    hold(w, "main", 2, "dead", "k", 0);
    assert_int_equal(requeue(w, "main", 0, NULL), 1);
    assert_string_equal(states(w), "2|retry");
}

CASE(test_requeue_fails_if_the_table_of_held_rows_is_missing)
{
    int64_t count;

    sql_run(w->t.app, "ALTER TABLE outbox_held RENAME TO gone");
    assert_int_equal(
        postbag__requeue(&w->db, "main", 0, NULL, &count), POSTBAG_ESCHEMA);
}

int main(void)
{
    return run_cases();
}
