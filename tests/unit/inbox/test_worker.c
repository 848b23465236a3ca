/* SPDX-License-Identifier: MIT */
/*
 * Tests the worker, which runs the handlers of due commands. The tests cover the
 * order of commands, retry times, the worker's thread, and two workers on one
 * database.
 */
#include "inbox_script.h"

#include <pthread.h>

#include "base/config.h"

#define CASE(name) CASE_OF(set_up, tear_down, struct inbox_world *w, name)

/* ---- retry times ------------------------------------------------------ */

CASE(test_duplicate_of_a_done_command_is_not_handled_again)
{
    world_deliver(w, "1", NULL);
    assert_int_equal(world_run_one(w), 1);
    world_deliver(w, "1", NULL);
    assert_int_equal(world_run_one(w), 0);
    assert_int_equal(effects(w), 1);
}

CASE(test_retry_delay_doubles_with_each_attempt)
{
    script.outcome = POSTBAG_RETRY;
    world_deliver(w, "1", NULL);
    assert_int_equal(world_run_one(w), 1);
    world_pass_ms(w, WORLD_RETRY_BASE_MS);
    assert_int_equal(world_run_one(w), 1);
    world_pass_ms(w, 2 * WORLD_RETRY_BASE_MS - 1);
    assert_int_equal(world_run_one(w), 0);
    world_pass_ms(w, 1);
    assert_int_equal(world_run_one(w), 1);
}

CASE(test_retry_is_due_at_once_after_a_reboot)
{
    script.outcome = POSTBAG_RETRY;
    world_deliver(w, "1", NULL);
    assert_int_equal(world_run_one(w), 1);
    w->boot = 2;
    w->mono_us = 1000;
    world_restart(w);
    script.outcome = POSTBAG_DONE;
    assert_int_equal(world_run_one(w), 1);
    assert_int_equal(effects(w), 1);
}

/*
 * The monotonic clock can restart without a reboot, in a container whose time
 * namespace is recreated. The stored retry time then lies far in the future.
 */
CASE(test_retry_is_due_at_once_if_the_monotonic_clock_restarts)
{
    script.outcome = POSTBAG_RETRY;
    w->mono_us = INT64_C(10000000000);
    world_deliver(w, "1", NULL);
    assert_int_equal(world_run_one(w), 1);
    w->mono_us = 1000;
    world_restart(w);
    script.outcome = POSTBAG_DONE;
    assert_int_equal(world_run_one(w), 1);
    assert_int_equal(effects(w), 1);
}

/* ---- order ------------------------------------------------------------- */

CASE(test_commands_of_one_key_are_handled_in_order_of_arrival)
{
    script.refuse = "1";
    world_deliver(w, "1", "k");
    world_deliver(w, "2", "k");
    world_deliver(w, "3", "other");
    world_deliver(w, "4", NULL);
    while (world_run_one(w))
        ;
    assert_string_equal(script.ids, "1 3 4 ");
    script.refuse = NULL;
    world_pass_ms(w, WORLD_RETRY_BASE_MS);
    while (world_run_one(w))
        ;
    assert_string_equal(script.ids, "1 3 4 1 2 ");
}

CASE(test_dead_command_lets_the_next_command_of_its_key_run)
{
    script.outcome = POSTBAG_REJECT;
    world_deliver(w, "1", "k");
    world_deliver(w, "2", "k");
    assert_int_equal(world_run_one(w), 1);
    script.outcome = POSTBAG_DONE;
    assert_int_equal(world_run_one(w), 1);
    assert_string_equal(script.ids, "1 2 ");
}

CASE(test_command_that_waits_for_a_retry_does_not_block_another_consumer)
{
    script.outcome = POSTBAG_RETRY;
    world_deliver(w, "1", "k");
    assert_int_equal(world_deliver_on(w, "cmd/b", "2", "k", "go"), POSTBAG_OK);
    assert_int_equal(world_run_one(w), 1);
    assert_int_equal(world_run_one(w), 1);
    assert_string_equal(other.ids, "2 ");
}

CASE(test_due_retry_goes_before_a_newer_command_of_any_consumer)
{
    script.outcome = POSTBAG_RETRY;
    world_deliver(w, "1", NULL);
    world_deliver(w, "2", NULL);
    while (world_run_one(w))
        ;
    world_pass_ms(w, WORLD_RETRY_BASE_MS);
    assert_ok(world_deliver_on(w, "cmd/b", "3", NULL, "go"));
    world_deliver(w, "4", NULL);
    for (int i = 0; i < 2; i++)
        assert_int_equal(world_run_one(w), 1);
    assert_string_equal(script.ids, "1 2 1 2 ");
    assert_int_equal(world_run_one(w), 1);
    assert_string_equal(other.ids, "3 ");
}

static int shortest_backoff(void *ctx, void *buf, size_t len)
{
    (void)ctx;
    memset(buf, 0, len);
    return POSTBAG_OK;
}

static void use_default_retries(struct inbox_world *w)
{
    const struct inbox_config c = {.db_path = w->t.path,
        .port = &w->port,
        .consumers = &w->consumers,
        .shared = &w->shared,
        .retry_base_ms = postbag__config_number("retry_base_ms"),
        .retry_cap_ms = postbag__config_number("retry_cap_ms")};
    struct postbag_fault why = {0};

    postbag__worker_close(w->worker);
    assert_ok(postbag__worker_open(&w->worker, &c, &why));
}

/*
 * Only the growing backoff lets a new command past failing ones. One attempt of
 * each takes 3 s here, and the shortest delays are 0.1 s, 0.2 s, 0.4 s and so on.
 * No command can have a tenth attempt before 51 s, but nine of each take only 27 s.
 */
CASE(test_new_command_waits_for_at_most_nine_attempts_of_100_failing_ones)
{
    enum { FAILING = 100, ATTEMPT_MS = 30, MOST_ATTEMPTS = 9 };

    use_default_retries(w);
    w->port.random = shortest_backoff;
    script.outcome = POSTBAG_RETRY;
    for (int i = 0; i < FAILING; i++) {
        char id[12];

        (void)snprintf(id, sizeof(id), "%d", i);
        world_deliver(w, id, NULL);
    }
    assert_ok(world_deliver_on(w, "cmd/b", "new", NULL, "go"));
    while (other.ran == 0) {
        assert_int_equal(world_run_one(w), 1);
        assert_true(script.ran <= FAILING * MOST_ATTEMPTS);
        world_pass_ms(w, ATTEMPT_MS);
    }
    assert_int_equal(in_state(w, "due"), FAILING);
}

CASE(test_worker_alternates_between_consumers)
{
    for (int i = 0; i < 4; i++) {
        char id[2] = {(char)('1' + i), '\0'};

        world_deliver(w, id, NULL);
        assert_int_equal(
            world_deliver_on(w, "cmd/b", id, NULL, "go"), POSTBAG_OK);
    }
    for (int i = 0; i < 4; i++)
        assert_int_equal(world_run_one(w), 1);
    assert_int_equal(script.ran, 2);
    assert_int_equal(other.ran, 2);
}

/*
 * Command "2" is due, but the older command "1" has the same key and waits for its
 * retry. "2" cannot run before "1". So the worker must sleep until the retry of
 * "1".
 */
CASE(test_command_that_waits_for_its_key_does_not_wake_the_worker)
{
    int64_t next_us;
    int did;

    script.outcome = POSTBAG_RETRY;
    world_deliver(w, "1", "k");
    assert_int_equal(world_run_one(w), 1);
    world_deliver(w, "2", "k");
    temp_db_run(&w->t, "UPDATE inbox SET due_ms = 60000,"
                       " due_boot = (SELECT due_boot FROM inbox LIMIT 1)"
                       " WHERE id = '2'");
    assert_int_equal(
        postbag__worker_run_one(w->worker, &did, &next_us), POSTBAG_OK);
    assert_int_equal(did, 0);
    assert_true(next_us == w->mono_us + WORLD_RETRY_BASE_MS * 1000);
}

/* ---- the worker's thread, and two workers ------------------------------ */

static void run_loop_until_done(struct inbox_world *w, int64_t wanted)
{
    const struct postbag_port *port = postbag_linux_port();
    int64_t deadline = port->mono_us(port->ctx) + 60000000;
    struct postbag_thread *thread;

    assert_int_equal(port->thread_start(port->ctx, &thread, "worker", 1,
                         postbag__worker_loop, w->worker),
        POSTBAG_OK);
    while (in_state(w, "done") < wanted) {
        if (port->mono_us(port->ctx) > deadline)
            fail_msg("the loop did not handle the commands");
        (void)port->wait(
            port->ctx, w->shared.wake, port->mono_us(port->ctx) + 1000);
    }
    postbag__worker_stop(w->worker);
    port->thread_join(port->ctx, thread);
}

CASE(test_worker_thread_handles_commands_again_after_a_restart)
{
    world_deliver(w, "1", NULL);
    world_deliver(w, "2", NULL);
    run_loop_until_done(w, 2);
    world_deliver(w, "3", NULL);
    run_loop_until_done(w, 3);
    assert_string_equal(script.ids, "1 2 3 ");
}

CASE(test_idle_worker_loop_returns_at_once_when_stopped)
{
    postbag__worker_stop(w->worker);
    postbag__worker_loop(w->worker);
    assert_int_equal(script.ran, 0);
}

/* A handler that two threads can run, because it touches only the database. */
static enum postbag_outcome apply(
    void *ctx, const struct postbag_command *cmd, struct postbag_writer *w)
{
    (void)ctx;
    (void)cmd;
    return sqlite3_exec(postbag_writer_db(w), effect, NULL, NULL, NULL) ==
                   SQLITE_OK
               ? POSTBAG_DONE
               : POSTBAG_RETRY;
}

struct rival {
    struct worker *worker;
    int failed;
};

static void *work_to_the_end(void *arg)
{
    struct rival *me = arg;
    int did = 1;

    while (did) {
        int64_t next_us;

        if (postbag__worker_run_one(me->worker, &did, &next_us) != POSTBAG_OK)
            me->failed++;
    }
    return NULL;
}

/*
 * The two threads below stand for two processes that each run a worker on the same
 * database.
 */
CASE(test_two_workers_handle_each_command_only_once)
{
    enum { COMMANDS = 60 };
    struct rival rivals[2];
    pthread_t threads[2];

    w->consumers.list[0].handler = apply;
    for (int i = 0; i < COMMANDS; i++) {
        char id[12];

        (void)snprintf(id, sizeof(id), "%d", i);
        world_deliver(w, id, i % 2 == 0 ? "k" : NULL);
    }
    for (int i = 0; i < 2; i++) {
        postbag__worker_close(w->worker);
        world_open_worker(w, "");
        rivals[i] = (struct rival){w->worker, 0};
        w->worker = NULL;
    }
    for (int i = 0; i < 2; i++)
        assert_int_equal(
            pthread_create(&threads[i], NULL, work_to_the_end, &rivals[i]), 0);
    for (int i = 0; i < 2; i++) {
        assert_int_equal(pthread_join(threads[i], NULL), 0);
        assert_int_equal(rivals[i].failed, 0);
        postbag__worker_close(rivals[i].worker);
    }
    assert_int_equal(in_state(w, "done"), COMMANDS);
    assert_int_equal(effects(w), COMMANDS);
}

int main(void)
{
    return run_cases();
}
