/* SPDX-License-Identifier: MIT */
/*
 * A consumer can have a slow part: a function that runs before its handler, outside
 * any transaction (see postbag_on_slow). Whatever happens while the slow part runs,
 * the command must take effect at most once, and in order.
 */

#include "failing_mem.h"
#include "inbox_child.h"
#include "mock_sleep.h"

#define CASE(name) CASE_OF(set_up_slow, tear_down, struct inbox_world *w, name)

/* ---- what the slow part does ------------------------------------------- */

/*
 * The settings for run_slow, and the record of its calls. run_slow is the slow part
 * of consumer "a". It runs before the handler, outside any transaction, and must
 * get the same `ctx` as the handler.
 */
static struct {
    struct inbox_world *w;
    enum postbag_outcome outcome;
    /* If not NULL, the slow part calls this function during its first run. */
    void (*meanwhile)(struct inbox_world *w);
    int kill;
    int ran;
    unsigned attempt;
} slow;

static enum postbag_outcome run_slow(
    void *ctx, const struct postbag_command *cmd)
{
    void (*meanwhile)(struct inbox_world *) = slow.meanwhile;

    assert_ptr_equal(ctx, &script);
    slow.ran++;
    slow.attempt = cmd->attempt;
    slow.meanwhile = NULL;
    if (meanwhile != NULL)
        meanwhile(slow.w);
    if (slow.kill)
        (void)raise(SIGKILL);
    return slow.outcome;
}

static int set_up_slow(void **state)
{
    int err = set_up(state);
    struct inbox_world *w = *state;

    memset(&slow, 0, sizeof(slow));
    slow.w = w;
    w->consumers.list[0].slow = run_slow;
    return err;
}

static int run_and_fail(struct inbox_world *w)
{
    int64_t next_us;
    int did;
    int err = postbag__worker_run_one(w->worker, &did, &next_us);

    assert_int_not_equal(err, POSTBAG_OK);
    w->mono_us = next_us;
    return err;
}

static int64_t attempts(struct inbox_world *w)
{
    return temp_db_get(&w->t, "SELECT attempts FROM inbox WHERE id = '1'");
}

/* ---- a slow part with an effect outside the database ------------------- */

static struct {
    int is_free, is_held;
} lock;

static int try_lock(void *ctx)
{
    (void)ctx;
    assert_false(lock.is_held);
    lock.is_held = lock.is_free;
    return lock.is_held;
}

static void unlock(void *ctx)
{
    (void)ctx;
    assert_true(lock.is_held);
    lock.is_held = 0;
}

static int set_options(struct inbox_world *w, struct postbag_consumer_options o)
{
    o.struct_size = sizeof(o);
    return postbag__consumer_set_options(&w->consumers.list[0], &o, NULL);
}

static void refuse_updates(struct inbox_world *w)
{
    assert_int_equal(attempts(w), 1);
    temp_db_run(&w->t, "CREATE TRIGGER full BEFORE UPDATE ON inbox BEGIN"
                       " SELECT RAISE(ABORT, 'postbag: inbox is full'); END");
}

static void run_with_a_late_result(struct inbox_world *w)
{
    assert_int_equal(
        set_options(w, (struct postbag_consumer_options){.max_attempts = 1,
                           .has_outside_effect = 1,
                           .try_lock = try_lock,
                           .unlock = unlock}),
        POSTBAG_OK);
    world_deliver(w, "1", NULL);
    lock.is_free = 0;
    assert_int_equal(world_run_one(w), 0);
    assert_int_equal(attempts(w), 0);
    lock.is_free = 1;
    slow.meanwhile = refuse_updates;
    for (int i = 0; i < 2; i++)
        assert_int_equal(run_and_fail(w), POSTBAG_EFULL);
    assert_true(lock.is_held);
    temp_db_run(&w->t, "DROP TRIGGER full");
    assert_int_equal(world_run_one(w), 0);
    assert_false(lock.is_held);
    assert_int_equal(slow.ran, 1);
    assert_int_equal(attempts(w), 1);
}

CASE(test_success_of_a_slow_part_is_saved_once_the_database_has_room_again)
{
    run_with_a_late_result(w);
    assert_int_equal(in_state(w, "done"), 1);
    assert_int_equal(effects(w), 1);
}

CASE(test_failure_of_a_slow_part_is_saved_once_the_database_has_room_again)
{
    slow.outcome = POSTBAG_RETRY;
    run_with_a_late_result(w);
    assert_int_equal(in_state(w, "dead"), 1);
}

CASE(test_inconsistent_consumer_options_are_refused)
{
    const struct postbag_consumer_options wrong[] = {
        {.try_lock = try_lock}, {.has_outside_effect = 1}, {.max_attempts = 1}};

    w->consumers.list[0].slow = NULL;
    w->consumers.list[0].handler = NULL;
    for (size_t i = 0; i < sizeof(wrong) / sizeof(wrong[0]); i++)
        assert_int_equal(set_options(w, wrong[i]), POSTBAG_EINVAL);
}

/* ---- no locks are held ------------------------------------------------- */

/*
 * Runs a write and a checkpoint on another connection. If the worker has a
 * transaction or a statement open, the write or the checkpoint fails.
 */
static void write_and_checkpoint(struct inbox_world *w)
{
    w->t.db.busy_ms = 0;
    temp_db_run(&w->t, "BEGIN IMMEDIATE; UPDATE app SET n = n + 10; COMMIT");
    assert_int_equal(postbag__wal_truncate(&w->t.db), POSTBAG_OK);
}

CASE(test_slow_part_runs_outside_any_read_or_write_transaction)
{
    slow.meanwhile = write_and_checkpoint;
    world_deliver(w, "1", NULL);
    assert_int_equal(world_run_one(w), 1);
    assert_int_equal(slow.ran, 1);
    assert_int_equal(script.ran, 1);
    assert_int_equal(effects(w), 11);
    assert_int_equal(in_state(w, "done"), 1);
    assert_int_equal(attempts(w), 1);
}

static void pass_the_gate(struct inbox_world *w)
{
    assert_int_equal(postbag__gate_enter(&w->shared, 0), POSTBAG_OK);
    postbag__gate_leave(&w->shared);
}

/*
 * The engine's threads take a lock, called the gate, before they write to the
 * database. This test's slow part tries to take the gate, which succeeds only if
 * the worker has released it.
 */
CASE(test_worker_releases_the_write_gate_while_a_slow_part_runs)
{
    assert_int_equal(
        w->port.gate_new(w->port.ctx, &w->shared.gate), POSTBAG_OK);
    slow.meanwhile = pass_the_gate;
    world_deliver(w, "1", NULL);
    assert_int_equal(world_run_one(w), 1);
    assert_int_equal(effects(w), 1);
    pass_the_gate(w);
    w->port.gate_free(w->port.ctx, w->shared.gate);
    w->shared.gate = NULL;
}

/* ---- the command that the slow part receives --------------------------- */

/*
 * A slow part that checks every field of its command. It first updates the
 * command's row. The fields must stay valid, because the slow part gets a copy.
 */
static enum postbag_outcome compare_all(
    void *ctx, const struct postbag_command *c)
{
    (void)ctx;
    temp_db_run(&slow.w->t, "UPDATE inbox SET seen = seen + 1");
    slow.ran++;
    assert_int_equal(c->struct_size, sizeof(*c));
    assert_string_equal(c->consumer, "a");
    assert_string_equal(c->source, "/scada");
    assert_memory_equal(c->id, "1", c->id_len);
    assert_int_equal(c->id_len, 1);
    assert_string_equal(c->topic, "cmd/a");
    assert_memory_equal(c->payload, "go\0on", c->payload_len);
    assert_int_equal(c->payload_len, 5);
    assert_string_equal(c->content_type, "text/plain");
    assert_string_equal(c->key, "k");
    assert_string_equal(c->response_topic, "re/1");
    assert_memory_equal(c->correlation, "\0\1", c->correlation_len);
    assert_int_equal(c->correlation_len, 2);
    assert_non_null(strstr(c->headers, "tracestate"));
    assert_string_equal(c->traceparent, "00-1");
    assert_string_equal(c->tracestate, "a=b");
    assert_string_equal(c->correlation_id, "c1");
    assert_int_equal(c->key_version, 7);
    assert_int_equal(c->order, POSTBAG_ORDER_FIRST);
    assert_int_equal(c->attempt, 1);
    assert_true(c->received_ms == slow.w->wall_ms);
    return POSTBAG_DONE;
}

CASE(test_slow_part_receives_every_field_of_the_command)
{
    const struct postbag_property p[] = {{"id", "1"}, {"source", "/scada"},
        {"partitionkey", "k"}, {"keyversion", "7"}, {"traceparent", "00-1"},
        {"tracestate", "a=b"}, {"correlationid", "c1"}};
    const struct postbag_frame f = {.topic = "cmd/a",
        .payload = "go\0on",
        .payload_len = 5,
        .content_type = "text/plain",
        .response_topic = "re/1",
        .correlation = "\0\1",
        .correlation_len = 2,
        .properties = p,
        .property_count = sizeof(p) / sizeof(p[0])};

    w->consumers.list[0].slow = compare_all;
    assert_int_equal(
        postbag__receiver_accept(w->receiver, w->generation, &f), POSTBAG_OK);
    assert_int_equal(world_run_one(w), 1);
    assert_int_equal(slow.ran, 1);
    assert_int_equal(effects(w), 1);
}

static enum postbag_outcome compare_none(
    void *ctx, const struct postbag_command *c)
{
    (void)ctx;
    slow.ran++;
    assert_string_equal(c->source, "");
    assert_int_equal(c->payload_len, 0);
    assert_null(c->content_type);
    assert_null(c->key);
    assert_null(c->response_topic);
    assert_null(c->correlation);
    assert_null(c->traceparent);
    return POSTBAG_DONE;
}

CASE(test_slow_part_receives_null_for_absent_fields)
{
    const struct postbag_property id = {"id", "1"};
    const struct postbag_frame f = {
        .topic = "cmd/a", .properties = &id, .property_count = 1};

    w->consumers.list[0].slow = compare_none;
    assert_int_equal(
        postbag__receiver_accept(w->receiver, w->generation, &f), POSTBAG_OK);
    assert_int_equal(world_run_one(w), 1);
    assert_int_equal(slow.ran, 1);
    assert_int_equal(effects(w), 1);
}

CASE(test_lack_of_memory_before_the_slow_part_uses_no_attempt)
{
    world_deliver(w, "1", NULL);
    mem_is_out = 1;
    assert_int_equal(run_and_fail(w), POSTBAG_ENOMEM);
    mem_is_out = 0;
    assert_int_equal(slow.ran, 0);
    /* The attempt was counted in advance, which set a retry delay. Wait it out. */
    world_pass_ms(w, WORLD_RETRY_BASE_MS);
    assert_int_equal(world_run_one(w), 1);
    assert_int_equal(slow.attempt, 1);
    assert_int_equal(script.attempt, 1);
    assert_int_equal(attempts(w), 1);
    assert_int_equal(effects(w), 1);
}

/* ---- outcomes ---------------------------------------------------------- */

CASE(test_retry_requested_by_the_slow_part_uses_an_attempt_and_is_delayed)
{
    slow.outcome = POSTBAG_RETRY;
    world_deliver(w, "1", NULL);
    for (int i = 1; i <= WORLD_MAX_ATTEMPTS; i++) {
        assert_int_equal(in_state(w, "due"), 1);
        assert_int_equal(world_run_one(w), 1);
        assert_int_equal(attempts(w), i);
        assert_int_equal(world_run_one(w), 0);
        world_pass_ms(w, 4 * WORLD_RETRY_BASE_MS);
    }
    assert_int_equal(in_state(w, "dead"), 1);
    expect_error(w, "slow part asked for another try");
    assert_int_equal(slow.ran, WORLD_MAX_ATTEMPTS);
    assert_int_equal(script.ran, 0);
}

CASE(test_command_rejected_by_the_slow_part_becomes_dead)
{
    slow.outcome = POSTBAG_REJECT;
    world_deliver(w, "1", NULL);
    assert_int_equal(world_run_one(w), 1);
    assert_int_equal(in_state(w, "dead"), 1);
    assert_int_equal(attempts(w), 1);
    expect_error(w, "slow part rejected");
    assert_int_equal(script.ran, 0);
}

CASE(test_slow_part_runs_again_when_its_handler_asks_for_a_retry)
{
    script.outcome = POSTBAG_RETRY;
    world_deliver(w, "1", NULL);
    assert_int_equal(world_run_one(w), 1);
    assert_int_equal(effects(w), 0);
    script.outcome = POSTBAG_DONE;
    world_pass_ms(w, WORLD_RETRY_BASE_MS);
    assert_int_equal(world_run_one(w), 1);
    assert_int_equal(slow.ran, 2);
    assert_int_equal(slow.attempt, 2);
    assert_int_equal(script.attempt, 2);
    assert_int_equal(effects(w), 1);
    assert_int_equal(attempts(w), 2);
}

static void pass_a_minute(struct inbox_world *w)
{
    world_pass_ms(w, 60000);
}

CASE(test_command_that_expires_during_the_slow_part_still_completes)
{
    const struct postbag_property id = {"id", "1"};
    const struct postbag_frame f = {.topic = "cmd/a",
        .properties = &id,
        .property_count = 1,
        .expiry_s = 10};

    slow.meanwhile = pass_a_minute;
    assert_int_equal(
        postbag__receiver_accept(w->receiver, w->generation, &f), POSTBAG_OK);
    assert_int_equal(world_run_one(w), 1);
    assert_int_equal(effects(w), 1);
    assert_int_equal(in_state(w, "done"), 1);
}

/* ---- the command's row changes while the slow part runs ---------------- */

static void discard(struct inbox_world *w)
{
    temp_db_run(&w->t, "UPDATE inbox SET state = 'done', error = 'discarded',"
                       " payload = NULL, due_ms = NULL, due_boot = NULL");
}

CASE(test_handler_is_skipped_if_the_command_is_discarded_during_the_slow_part)
{
    slow.meanwhile = discard;
    world_deliver(w, "1", NULL);
    assert_int_equal(world_run_one(w), 1);
    assert_int_equal(script.ran, 0);
    expect_error(w, "discarded");
    assert_int_equal(world_run_one(w), 0);
    world_deliver(w, "2", NULL);
    assert_int_equal(world_run_one(w), 1);
    assert_string_equal(script.ids, "2 ");
}

CASE(test_slow_part_cannot_reject_a_command_that_was_discarded_while_it_ran)
{
    slow.meanwhile = discard;
    slow.outcome = POSTBAG_REJECT;
    world_deliver(w, "1", NULL);
    assert_int_equal(world_run_one(w), 1);
    assert_int_equal(in_state(w, "done"), 1);
    expect_error(w, "discarded");
}

/*
 * Makes the command dead, as another process might. A dead command keeps its
 * payload, so the worker must check the state to see that the handler may not run.
 */
static void reject_elsewhere(struct inbox_world *w)
{
    temp_db_run(&w->t,
        "UPDATE inbox SET state = 'dead', error = 'no', processed_ms = 1");
}

CASE(test_handler_is_skipped_if_the_command_becomes_dead_during_the_slow_part)
{
    slow.meanwhile = reject_elsewhere;
    world_deliver(w, "1", NULL);
    assert_int_equal(world_run_one(w), 1);
    assert_int_equal(script.ran, 0);
}

/* Handles the command as another process with the same consumer would. */
static void handle_in_another_worker(struct inbox_world *w)
{
    struct worker *mine = w->worker;

    /* The first worker set a retry delay when it counted its attempt. Skip it. */
    world_pass_ms(w, WORLD_RETRY_BASE_MS);
    world_open_worker(w, "");
    assert_int_equal(world_run_one(w), 1);
    postbag__worker_close(w->worker);
    w->worker = mine;
}

CASE(test_command_has_one_effect_if_two_workers_run_its_slow_part)
{
    slow.meanwhile = handle_in_another_worker;
    world_deliver(w, "1", NULL);
    assert_int_equal(world_run_one(w), 1);
    assert_int_equal(slow.ran, 2);
    assert_int_equal(script.ran, 1);
    assert_int_equal(effects(w), 1);
    assert_int_equal(in_state(w, "done"), 1);
    assert_int_equal(world_run_one(w), 0);
}

static void requeue_the_elder(struct inbox_world *w)
{
    temp_db_run(&w->t, "UPDATE inbox SET state = 'due', attempts = 0,"
                       " processed_ms = NULL WHERE id = '0'");
}

CASE(test_older_command_requeued_during_the_slow_part_is_handled_first)
{
    world_deliver(w, "0", "k");
    temp_db_run(&w->t, "UPDATE inbox SET state = 'dead'");
    world_deliver(w, "1", "k");
    slow.meanwhile = requeue_the_elder;
    assert_int_equal(world_run_one(w), 1);
    assert_int_equal(script.ran, 0);
    world_pass_ms(w, WORLD_RETRY_BASE_MS);
    while (world_run_one(w))
        ;
    assert_string_equal(script.ids, "0 1 ");
    assert_int_equal(slow.ran, 3);
    /*
     * The slow part ran twice for command "1". Its first result was thrown away to
     * let command "0" go first.  A first attempt counts nevertheless.
     */
    assert_int_equal(attempts(w), 2);
}

/* ---- crashes ----------------------------------------------------------- */

CASE(test_command_whose_slow_part_crashes_is_dead_after_max_attempts)
{
    int deaths = 0;

    slow.kill = 1;
    world_deliver(w, "1", "k");
    while (!handle_in_child(w, SIGKILL)) {
        assert_true(++deaths < 100);
        world_pass_ms(w, 4 * WORLD_RETRY_BASE_MS);
    }
    assert_int_equal(deaths, WORLD_MAX_ATTEMPTS);
    assert_int_equal(
        temp_db_get(&w->t, "SELECT attempts FROM inbox WHERE state = 'dead'"
                           " AND error LIKE 'the process ended while%'"),
        WORLD_MAX_ATTEMPTS);
}

/* ---- the write lock is busy when the slow part returns ----------------- */

static int64_t locked_until_us;

static void pass_and_let_go(void *arg, int us)
{
    struct inbox_world *w = arg;

    w->mono_us += us;
    if (w->mono_us >= locked_until_us) {
        locked_until_us = INT64_MAX;
        temp_db_run(&w->t, "COMMIT");
    }
}

/* Holds the write lock for 1.4 s, which is longer than a worker normally waits. */
static void lock_for_long(struct inbox_world *w)
{
    temp_db_run(&w->t, "BEGIN IMMEDIATE");
    locked_until_us = w->mono_us + 1400 * 1000;
    mock_sleep_begin(pass_and_let_go, w);
}

CASE(test_worker_waits_longer_for_the_write_lock_after_a_slow_part)
{
    slow.meanwhile = lock_for_long;
    world_deliver(w, "1", NULL);
    assert_int_equal(world_run_one(w), 1);
    mock_sleep_end();
    assert_int_equal(slow.ran, 1);
    assert_int_equal(effects(w), 1);
}

int main(void)
{
    return run_cases();
}
