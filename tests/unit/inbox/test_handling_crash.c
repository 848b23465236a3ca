/* SPDX-License-Identifier: MIT */
/*
 * Tests command handlers that crash the process. Each crash uses one of the
 * command's attempts, until the command is dead. Other commands are still handled.
 *
 * A crash can be counted only if the worker commits the attempt count before it
 * calls the handler. That costs an extra commit. So the worker usually skips it
 * once the handler has run without crashing.
 */
#include "file_limit.h"
#include "inbox/inbox_repair.h"
#include "inbox_child.h"

#define CASE(name) CASE_OF(set_up_lives, tear_down, struct inbox_world *w, name)

/* ---- crashes ----------------------------------------------------------- */

/* The handler crashes on the command with this id. */
static char deadly;

static enum postbag_outcome die_or(
    void *ctx, const struct postbag_command *cmd, struct postbag_writer *w)
{
    if (cmd->id_len == 1 && *(const char *)cmd->id == deadly) {
        (void)signal(SIGSEGV, SIG_DFL);
        (void)raise(SIGSEGV);
    }
    return handle(ctx, cmd, w);
}

static int set_up_lives(void **state)
{
    int err = set_up(state);
    struct inbox_world *w = *state;

    for (size_t i = 0; i < w->consumers.count; i++)
        w->consumers.list[i].handler = die_or;
    deadly = 'x';
    return err;
}

/* Restarts the process until it survives, and returns the number of crashes. */
static int count_deaths(struct inbox_world *w)
{
    int deaths = 0;

    while (!handle_in_child(w, SIGSEGV)) {
        assert_true(++deaths < 100);
        world_pass_ms(w, 4 * WORLD_RETRY_BASE_MS);
    }
    return deaths;
}

CASE(test_crashing_command_is_dead_after_max_attempts)
{
    world_deliver(w, "x", "k");
    world_deliver(w, "1", "k");
    assert_int_equal(count_deaths(w), WORLD_MAX_ATTEMPTS);
    assert_int_equal(
        temp_db_get(&w->t, "SELECT attempts FROM inbox WHERE id = 'x'"
                           " AND state = 'dead' AND payload NOT NULL"
                           " AND error LIKE 'the process ended while%'"),
        WORLD_MAX_ATTEMPTS);
    /* Command "1" has the same key as the dead command "x", and has now run. */
    assert_int_equal(effects(w), 1);
    assert_int_equal(in_state(w, "done"), 1);
}

/*
 * After a crash the command backs off like any other retry, so the next process
 * handles other commands first.
 */
CASE(test_crashing_command_does_not_block_other_commands)
{
    world_deliver(w, "x", "k");
    world_deliver(w, "1", "other");
    assert_int_equal(world_deliver_on(w, "cmd/b", "2", "k", "go"), POSTBAG_OK);
    assert_int_equal(handle_in_child(w, SIGSEGV), 0);
    assert_int_equal(handle_in_child(w, SIGSEGV), 1);
    assert_int_equal(in_state(w, "done"), 2);
    assert_int_equal(
        temp_db_get(&w->t, "SELECT attempts FROM inbox WHERE id = 'x'"
                           " AND state = 'due'"),
        1);
}

/*
 * The handler succeeds for other commands before it crashes on "x". After those
 * successes, the worker stops committing each attempt in advance, so the first
 * crash is not counted.
 *
 * After every restart, the handler first retries command "0" without crashing. The
 * worker must count all later crashes on "x" nevertheless.
 */
CASE(test_crashing_command_becomes_dead_even_if_others_run_before_it)
{
    script.refuse = "0";
    world_deliver(w, "0", "a");
    world_deliver(w, "1", "b");
    world_deliver(w, "2", "b");
    world_deliver(w, "x", "c");
    assert_int_equal(count_deaths(w), 1 + WORLD_MAX_ATTEMPTS);
    assert_int_equal(
        temp_db_get(&w->t,
            "SELECT count(*) FROM inbox WHERE id = 'x'"
            " AND state = 'dead' AND error LIKE 'the process ended%'"),
        1);
    assert_int_equal(effects(w), 2);
}

/* ---- crashes in a row, without the option max_attempts ------------------ */

static void deliver_with_defaults(struct inbox_world *w)
{
    w->max_attempts = 0;
    world_deliver(w, "x", "k");
}

/* Makes one attempt for each letter: `c` crashes, and `f` fails without a crash. */
static void attempt(struct inbox_world *w, const char *letters)
{
    script.refuse = "x";
    for (; *letters != '\0'; letters++) {
        deadly = *letters == 'c' ? 'x' : '-';
        assert_int_equal(handle_in_child(w, SIGSEGV), *letters != 'c');
        assert_int_equal(in_state(w, "due"), 1);
        world_pass_ms(w, 4 * WORLD_RETRY_BASE_MS);
    }
    deadly = 'x';
}

static void requeue(struct inbox_world *w)
{
    const struct postbag_inbox_choice which = {.arrival = 1};
    int64_t count;

    assert_ok(postbag__inbox_requeue(&w->t.db, &which, &count));
    assert_int_equal(count, 1);
}

CASE(test_two_crashes_in_a_row_end_a_command)
{
    deliver_with_defaults(w);
    world_deliver(w, "1", "k");
    assert_int_equal(count_deaths(w), 2);
    assert_int_equal(in_state(w, "dead"), 1);
    assert_int_equal(effects(w), 1);
}

CASE(test_ordinary_failure_is_no_crash_and_starts_afresh)
{
    deliver_with_defaults(w);
    attempt(w, "ffcfcf");
    assert_int_equal(count_deaths(w), 2);
}

CASE(test_requeue_of_a_waiting_or_dead_command_starts_afresh)
{
    deliver_with_defaults(w);
    attempt(w, "c");
    requeue(w);
    attempt(w, "cc");
    requeue(w);
    assert_int_equal(count_deaths(w), 2);
    requeue(w);
    assert_int_equal(count_deaths(w), 2);
}

CASE(test_max_attempts_of_a_consumer_holds_even_if_it_equals_the_default)
{
    deliver_with_defaults(w);
    w->consumers.list[0].max_attempts = 12;
    assert_int_equal(count_deaths(w), 12);
}

static enum postbag_outcome die_slowly(
    void *ctx, const struct postbag_command *cmd)
{
    return die_or(ctx, cmd, NULL);
}

CASE(test_slow_part_may_be_interrupted_in_all_of_its_attempts)
{
    deliver_with_defaults(w);
    w->consumers.list[0].slow = die_slowly;
    assert_int_equal(count_deaths(w), 12);
}

/* ---- when an attempt is counted before the handler runs ----------------- */

/*
 * The command's column `attempts`, as another connection reads it while the handler
 * runs. It includes the current attempt only if that was committed in advance.
 */
static int64_t attempts_seen;

static enum postbag_outcome look_at_attempts(
    void *ctx, const struct postbag_command *cmd, struct postbag_writer *w)
{
    struct inbox_world *world = ctx;
    char sql[100];

    (void)w;
    (void)snprintf(sql, sizeof(sql),
        "SELECT attempts FROM inbox WHERE arrival = %lld",
        (long long)cmd->arrival);
    attempts_seen = temp_db_get(&world->t, sql);
    script.attempt = cmd->attempt;
    return script.outcome;
}

static void expect_charged_ahead(struct inbox_world *w, int64_t attempts)
{
    attempts_seen = -1;
    assert_int_equal(world_run_one(w), 1);
    assert_int_equal(attempts_seen, attempts);
}

CASE_OF(set_up, tear_down, struct inbox_world *w,
    test_attempt_is_counted_before_a_handler_first_runs_and_before_a_retry)
{
    for (size_t i = 0; i < w->consumers.count; i++) {
        w->consumers.list[i].handler = look_at_attempts;
        w->consumers.list[i].ctx = w;
    }
    world_deliver(w, "1", NULL);
    expect_charged_ahead(w, 1);
    world_deliver(w, "2", NULL);
    expect_charged_ahead(w, 0);
    script.outcome = POSTBAG_RETRY;
    world_deliver(w, "3", NULL);
    expect_charged_ahead(w, 0);
    world_pass_ms(w, WORLD_RETRY_BASE_MS);
    script.outcome = POSTBAG_DONE;
    expect_charged_ahead(w, 2);
    assert_int_equal(script.attempt, 2);
    /*
     * The handler of consumer "b" has not run yet, and might crash. So the worker
     * commits the attempt before it calls that handler.
     */
    assert_int_equal(world_deliver_on(w, "cmd/b", "4", NULL, "go"), POSTBAG_OK);
    expect_charged_ahead(w, 1);
    assert_int_equal(in_state(w, "done"), 4);
    assert_int_equal(
        temp_db_get(&w->t, "SELECT sum(attempts) FROM inbox"), 1 + 1 + 2 + 1);
}

/* ---- storage errors ----------------------------------------------------- */

static void fill_disk(void *ctx, const char *point)
{
    (void)ctx;
    if (strcmp(point, "handle.begun") == 0)
        limit_files(1);
    else if (strcmp(point, "handle.committed") == 0)
        limit_files(RLIM_INFINITY);
}

CASE_OF(set_up, tear_down, struct inbox_world *w,
    test_command_uses_no_attempt_if_the_commit_after_its_handler_fails)
{
    int64_t next_us;
    int did;

    world_deliver(w, "1", NULL);
    w->port.hook = fill_disk;
    assert_int_equal(
        postbag__worker_run_one(w->worker, &did, &next_us), POSTBAG_EIO);
    w->port.hook = NULL;
    assert_int_equal(script.ran, 1);
    assert_int_equal(effects(w), 0);
    world_pass_ms(w, 4 * WORLD_RETRY_BASE_MS);
    assert_int_equal(world_run_one(w), 1);
    assert_int_equal(script.attempt, 1);
    assert_int_equal(effects(w), 1);
    assert_int_equal(temp_db_get(&w->t, "SELECT attempts FROM inbox"), 1);
}

CASE_OF(set_up, tear_down, struct inbox_world *w,
    test_clean_restart_after_a_storage_error_is_no_crash)
{
    int64_t next_us;
    int did;

    deliver_with_defaults(w);
    w->port.hook = fill_disk;
    for (int i = 0; i < 2; i++) {
        assert_int_equal(
            postbag__worker_run_one(w->worker, &did, &next_us), POSTBAG_EIO);
        world_restart(w);
        world_pass_ms(w, 4 * WORLD_RETRY_BASE_MS);
    }
    w->port.hook = NULL;
    assert_int_equal(world_run_one(w), 1);
    assert_int_equal(in_state(w, "done"), 1);
    assert_int_equal(script.attempt, 1);
}

/*
 * The worker commits the attempt count before a handler's first run. If that commit
 * fails, the handler must not run, because a crash in it would go uncounted.
 */
CASE_OF(set_up, tear_down, struct inbox_world *w,
    test_handler_does_not_run_if_its_attempt_cannot_be_counted)
{
    int64_t next_us;
    int did;
    int err;

    world_deliver(w, "1", NULL);
    limit_files(1);
    err = postbag__worker_run_one(w->worker, &did, &next_us);
    limit_files(RLIM_INFINITY);
    assert_int_equal(err, POSTBAG_EIO);
    assert_int_equal(script.ran, 0);
    w->mono_us = next_us;
    assert_int_equal(world_run_one(w), 1);
    assert_int_equal(script.attempt, 1);
    assert_int_equal(temp_db_get(&w->t, "SELECT attempts FROM inbox"), 1);
}

int main(void)
{
    return run_cases();
}
