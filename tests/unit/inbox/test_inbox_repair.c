/* SPDX-License-Identifier: MIT */
/*
 * Tests how an operator requeues and discards commands. A requeued command runs
 * again at its original place in the order of arrival. A redelivery of a discarded
 * command is still recognized as a duplicate.
 */
#include "inbox/inbox_repair.h"

#include "inbox_script.h"

#define CASE(name) CASE_OF(set_up, tear_down, struct inbox_world *w, name)

static int64_t repair(struct inbox_world *w,
    const struct postbag_inbox_choice *which, int discard)
{
    const struct moment now = {.wall_ms = 7, .mono_ms = 8, .boot = {9}};
    int64_t count = -1;

    assert_int_equal(postbag__begin(&w->t.db, DB_FULL), POSTBAG_OK);
    assert_int_equal(discard
                         ? postbag__inbox_discard(&w->t.db, which, &now, &count)
                         : postbag__inbox_requeue(&w->t.db, which, &count),
        POSTBAG_OK);
    assert_int_equal(postbag__commit(&w->t.db), POSTBAG_OK);
    return count;
}

static const struct postbag_inbox_choice all;

static struct postbag_inbox_choice by_id(const char *id)
{
    const struct postbag_inbox_choice c = {.id = id, .id_len = strlen(id)};

    return c;
}

/* Delivers commands 1 to n of key k, and lets the handler reject them all. */
static void reject(struct inbox_world *w, int n)
{
    script.outcome = POSTBAG_REJECT;
    for (int i = 1; i <= n; i++) {
        char id[2] = {(char)('0' + i), '\0'};

        world_deliver(w, id, "k");
        assert_int_equal(world_run_one(w), 1);
    }
    assert_int_equal(in_state(w, "dead"), n);
    script.outcome = POSTBAG_DONE;
    script.ids[0] = '\0';
}

static void run_all(struct inbox_world *w)
{
    while (world_run_one(w))
        ;
}

CASE(test_requeued_command_runs_before_commands_that_arrived_later)
{
    const struct postbag_inbox_choice one = by_id("2");

    reject(w, 3);
    world_deliver(w, "4", "k");
    assert_int_equal(repair(w, &one, 0), 1);
    assert_int_equal(
        temp_db_get(&w->t, "SELECT attempts FROM inbox WHERE id = '2'"
                           " AND state = 'due' AND processed_ms IS NULL"),
        0);
    run_all(w);
    assert_string_equal(script.ids, "2 4 ");
    assert_int_equal(in_state(w, "dead"), 2);
    /* The requeued command kept its id, so a redelivery is a duplicate. */
    world_deliver(w, "2", "k");
    run_all(w);
    assert_int_equal(effects(w), 2);
}

CASE(test_requeuing_all_commands_affects_only_dead_ones)
{
    struct postbag_inbox_choice of_b = {.consumer = "b"};

    reject(w, 2);
    script.outcome = POSTBAG_RETRY;
    world_deliver(w, "3", NULL);
    assert_int_equal(world_run_one(w), 1);
    assert_int_equal(repair(w, &of_b, 0), 0);
    assert_int_equal(repair(w, &all, 0), 2);
    assert_int_equal(temp_db_get(&w->t, "SELECT count(*) FROM inbox"
                                        " WHERE state = 'due' AND id = '3'"
                                        " AND due_ms NOT NULL"),
        1);
}

CASE(test_command_that_awaits_a_retry_is_due_at_once_if_requeued_by_id)
{
    const struct postbag_inbox_choice one = by_id("1");

    script.outcome = POSTBAG_RETRY;
    world_deliver(w, "1", NULL);
    assert_int_equal(world_run_one(w), 1);
    assert_int_equal(repair(w, &one, 0), 1);
    assert_int_equal(world_run_one(w), 1);
    assert_int_equal(script.attempt, 2);
}

CASE(test_dead_command_without_a_payload_is_not_requeued)
{
    const struct postbag_inbox_choice one = {.arrival = 1};

    reject(w, 1);
    temp_db_run(&w->t, "UPDATE inbox SET payload = NULL");
    assert_int_equal(repair(w, &one, 0), 0);
    assert_int_equal(in_state(w, "dead"), 1);
}

CASE(test_done_command_cannot_be_requeued_or_discarded)
{
    const struct postbag_inbox_choice one = {.arrival = 1};

    world_deliver(w, "1", NULL);
    assert_int_equal(world_run_one(w), 1);
    assert_int_equal(repair(w, &one, 0), 0);
    assert_int_equal(repair(w, &all, 0), 0);
    assert_int_equal(repair(w, &one, 1), 0);
    assert_int_equal(
        temp_db_get(&w->t, "SELECT processed_ms FROM inbox"), w->wall_ms);
}

CASE(test_redelivery_of_a_discarded_command_is_a_duplicate)
{
    reject(w, 2);
    assert_int_equal(repair(w, &all, 1), 2);
    assert_int_equal(
        temp_db_get(&w->t, "SELECT count(*) FROM inbox WHERE state = 'done'"
                           " AND error = 'discarded' AND payload IS NULL"
                           " AND headers IS NULL AND processed_ms = 7"
                           " AND mono_ms = 8 AND substr(boot, 1, 1) = x'09'"),
        2);
    world_deliver(w, "1", "k");
    run_all(w);
    assert_int_equal(effects(w), 0);
    assert_int_equal(temp_db_get(&w->t, "SELECT count(*) FROM inbox"), 2);
}

CASE(test_discarding_a_command_lets_the_next_of_its_key_run)
{
    const struct postbag_inbox_choice one = by_id("1");

    script.refuse = "1";
    world_deliver(w, "1", "k");
    world_deliver(w, "2", "k");
    run_all(w);
    assert_int_equal(repair(w, &all, 1), 0);
    assert_int_equal(repair(w, &one, 1), 1);
    run_all(w);
    assert_string_equal(script.ids, "1 2 ");
}

/*
 * A row in the state 'claimed' is a request that an application registered with
 * postbag_inbox_claim. Only that application may finish it, not an operator.
 */
CASE(test_claimed_request_cannot_be_requeued_or_discarded)
{
    const struct postbag_inbox_choice one = by_id("1");

    temp_db_run(&w->t, "INSERT INTO inbox(consumer, id, state, received_ms)"
                       " VALUES ('http', '1', 'claimed', 1)");
    assert_int_equal(repair(w, &one, 0), 0);
    assert_int_equal(repair(w, &one, 1), 0);
    assert_int_equal(in_state(w, "claimed"), 1);
}

int main(void)
{
    return run_cases();
}
