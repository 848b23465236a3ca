/* SPDX-License-Identifier: MIT */
/*
 * A consumer's slow part runs without a lock or a snapshot. Whatever happens
 * meanwhile, its command takes effect at most once, and in order.
 */
#include <pthread.h>

#include "failing_mem.h"
#include "inbox_life.h"

#define CASE(name) CASE_OF(set_up_slow, tear_down, struct inbox_world *w, name)

/* ---- what the slow part does ------------------------------------------- */

/* The slow part of consumer a. It shares its ctx, the script, with the handler. */
static struct {
    struct inbox_world *w;
    enum postbag_outcome outcome;
    void (*meanwhile)(struct inbox_world *w); /* first run only; may be NULL */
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

/* ---- an outside effect ------------------------------------------------- */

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

CASE(test_handling_slow_outside_success_is_recorded_later)
{
    run_with_a_late_result(w);
    assert_int_equal(in_state(w, "done"), 1);
    assert_int_equal(effects(w), 1);
}

CASE(test_handling_slow_outside_failure_is_recorded_later)
{
    slow.outcome = POSTBAG_RETRY;
    run_with_a_late_result(w);
    assert_int_equal(in_state(w, "dead"), 1);
}

CASE(test_handling_slow_refuses_inconsistent_options)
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
 * The write or the checkpoint fails if the worker has a transaction or a statement
 * open.
 */
static void write_and_checkpoint(struct inbox_world *w)
{
    w->t.db.busy_ms = 0;
    temp_db_run(&w->t, "BEGIN IMMEDIATE; UPDATE app SET n = n + 10; COMMIT");
    assert_int_equal(postbag__wal_truncate(&w->t.db), POSTBAG_OK);
}

CASE(test_handling_slow_holds_no_lock_and_no_snapshot)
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

/* The slow part can enter the gate only if the worker has left it. */
CASE(test_handling_slow_releases_the_gate_while_it_runs)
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

/* ---- the command that it receives -------------------------------------- */

/*
 * Updates the command's row before checking the fields. They must stay valid,
 * because the slow part gets a copy.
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

CASE(test_handling_slow_is_given_the_whole_command)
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

CASE(test_handling_slow_is_given_null_for_absent_fields)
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

CASE(test_handling_slow_out_of_memory_uses_no_attempt)
{
    world_deliver(w, "1", NULL);
    mem_is_out = 1;
    assert_int_equal(run_and_fail(w), POSTBAG_ENOMEM);
    mem_is_out = 0;
    assert_int_equal(slow.ran, 0);
    world_pass_ms(w, WORLD_RETRY_BASE_MS); /* backoff of the counted attempt */
    assert_int_equal(world_run_one(w), 1);
    assert_int_equal(slow.attempt, 1);
    assert_int_equal(script.attempt, 1);
    assert_int_equal(attempts(w), 1);
    assert_int_equal(effects(w), 1);
}

/* ---- outcomes ---------------------------------------------------------- */

CASE(test_handling_slow_retry_uses_an_attempt_and_backs_off)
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

CASE(test_handling_slow_reject_is_dead)
{
    slow.outcome = POSTBAG_REJECT;
    world_deliver(w, "1", NULL);
    assert_int_equal(world_run_one(w), 1);
    assert_int_equal(in_state(w, "dead"), 1);
    assert_int_equal(attempts(w), 1);
    expect_error(w, "slow part rejected");
    assert_int_equal(script.ran, 0);
}

CASE(test_handling_slow_runs_again_when_its_handler_retries)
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

CASE(test_handling_slow_completes_if_the_command_expires_meanwhile)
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

/* ---- the command changes meanwhile ------------------------------------- */

static void discard(struct inbox_world *w)
{
    temp_db_run(&w->t, "UPDATE inbox SET state = 'done', error = 'discarded',"
                       " payload = NULL, due_ms = NULL, due_boot = NULL");
}

CASE(test_handling_slow_skips_the_handler_of_a_discarded_command)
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

CASE(test_handling_slow_reject_leaves_a_discarded_command_done)
{
    slow.meanwhile = discard;
    slow.outcome = POSTBAG_REJECT;
    world_deliver(w, "1", NULL);
    assert_int_equal(world_run_one(w), 1);
    assert_int_equal(in_state(w, "done"), 1);
    expect_error(w, "discarded");
}

/* Unlike a done command, a dead one keeps its payload. Only its state differs. */
static void reject_elsewhere(struct inbox_world *w)
{
    temp_db_run(&w->t,
        "UPDATE inbox SET state = 'dead', error = 'no', processed_ms = 1");
}

CASE(test_handling_slow_skips_the_handler_of_a_dead_command)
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

    world_pass_ms(w, WORLD_RETRY_BASE_MS); /* backoff of the counted attempt */
    world_open_worker(w, "");
    assert_int_equal(world_run_one(w), 1);
    postbag__worker_close(w->worker);
    w->worker = mine;
}

CASE(test_handling_slow_in_two_workers_has_one_effect)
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

CASE(test_handling_slow_lets_an_older_requeued_command_go_first)
{
    world_deliver(w, "0", "k");
    temp_db_run(&w->t, "UPDATE inbox SET state = 'dead'");
    world_deliver(w, "1", "k");
    slow.meanwhile = requeue_the_elder;
    assert_int_equal(world_run_one(w), 1);
    assert_int_equal(script.ran, 0);
    while (world_run_one(w))
        ;
    assert_string_equal(script.ids, "0 1 ");
    assert_int_equal(slow.ran, 3);
    /* The run whose result was discarded does not count as an attempt. */
    assert_int_equal(attempts(w), 1);
}

/* ---- crashes ----------------------------------------------------------- */

CASE(test_handling_slow_crash_is_dead_after_max_attempts)
{
    int deaths = 0;

    slow.kill = 1;
    world_deliver(w, "1", "k");
    while (!live(w, SIGKILL)) {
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

static pthread_t owner;

static void *let_go(void *arg)
{
    const struct timespec longer = {
        .tv_sec = 1, .tv_nsec = 400000000}; /* exceeds a quick handler's wait */

    (void)nanosleep(&longer, NULL);
    temp_db_run(&((struct inbox_world *)arg)->t, "COMMIT");
    return NULL;
}

static void lock_for_long(struct inbox_world *w)
{
    temp_db_run(&w->t, "BEGIN IMMEDIATE");
    assert_int_equal(pthread_create(&owner, NULL, let_go, w), 0);
}

CASE(test_handling_slow_waits_for_a_lock_longer_than_others)
{
    slow.meanwhile = lock_for_long;
    world_deliver(w, "1", NULL);
    assert_int_equal(world_run_one(w), 1);
    assert_int_equal(pthread_join(owner, NULL), 0);
    assert_int_equal(slow.ran, 1);
    assert_int_equal(effects(w), 1);
}

int main(void)
{
    return run_cases();
}
