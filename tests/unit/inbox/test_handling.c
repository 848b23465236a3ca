/* SPDX-License-Identifier: MIT */
/*
 * A handler's effects, its messages and its command's new state commit in one
 * transaction, despite handler errors, storage errors and crashes.
 */
#include <sys/wait.h>

#include "file_limit.h"
#include "inbox_script.h"

#define CASE(name) CASE_OF(set_up, tear_down, struct inbox_world *w, name)

/* ---- outcomes --------------------------------------------------------- */

CASE(test_handler_writes_commit_together_with_the_done_state)
{
    script.put = 1;
    world_deliver(w, "1", NULL);
    assert_int_equal(world_run_one(w), 1);
    assert_int_equal(effects(w), 1);
    assert_int_equal(in_state(w, "done"), 1);
    assert_int_equal(temp_db_get(&w->t, "SELECT count(*) FROM outbox"), 1);
    assert_int_equal(world_run_one(w), 0);
    assert_int_equal(script.ran, 1);
}

/*
 * The handler leaves a SELECT unfinished. Unless the worker resets it, its read
 * snapshot would hide all later commands from the worker.
 */
CASE(test_statement_that_a_handler_leaves_open_is_reset)
{
    script.open_sql = "SELECT n FROM app";
    world_deliver(w, "1", NULL);
    assert_int_equal(world_run_one(w), 1);
    assert_int_equal(sqlite3_stmt_busy(script.open), 0);
    (void)sqlite3_finalize(script.open);
    script.open_sql = NULL;
    world_deliver(w, "2", NULL);
    assert_int_equal(world_run_one(w), 1);
    assert_int_equal(effects(w), 2);
    assert_int_equal(in_state(w, "done"), 2);
}

/*
 * The trigger calls json_object. With trusted_schema=OFF, SQLite would refuse
 * that call in a trigger. So the handler's connection must leave trusted_schema
 * on.
 */
CASE(test_application_triggers_work_in_a_handler)
{
    temp_db_run(&w->t, "CREATE TABLE told(json);"
                       "CREATE TRIGGER tell AFTER UPDATE ON app BEGIN"
                       " INSERT INTO told VALUES (json_object('a', 1)); END");
    world_deliver(w, "1", NULL);
    assert_int_equal(world_run_one(w), 1);
    assert_int_equal(temp_db_get(&w->t, "SELECT count(*) FROM told"), 1);
    assert_int_equal(in_state(w, "done"), 1);
}

/*
 * A handler's transaction commits with synchronous=FULL. Its messages are marked as
 * durable, so that the relay need not sync the WAL before it sends them.
 */
CASE(test_commit_wakes_the_relay_and_marks_the_messages_as_durable)
{
    const struct postbag_port *port = postbag_linux_port();

    script.put = 1;
    world_deliver(w, "1", NULL);
    assert_int_equal(postbag__is_durable(&w->shared, 1), 0);
    assert_int_equal(world_run_one(w), 1);
    assert_int_equal(postbag__is_durable(&w->shared, 1), 1);
    assert_int_equal(port->wait(port->ctx, w->shared.wake, 0), POSTBAG_WOKEN);
}

CASE(test_handler_that_asks_for_a_retry_is_rolled_back_and_runs_again_later)
{
    int64_t next_us;
    int did;

    script.outcome = POSTBAG_RETRY;
    script.put = 1;
    world_deliver(w, "1", NULL);
    assert_int_equal(world_run_one(w), 1);
    assert_int_equal(effects(w), 0);
    assert_int_equal(temp_db_get(&w->t, "SELECT count(*) FROM outbox"), 0);
    expect_error(w, "another try");
    assert_int_equal(
        postbag__worker_run_one(w->worker, &did, &next_us), POSTBAG_OK);
    assert_int_equal(did, 0);
    assert_true(next_us == w->mono_us + WORLD_RETRY_BASE_MS * 1000);
    world_pass_ms(w, WORLD_RETRY_BASE_MS - 1);
    assert_int_equal(world_run_one(w), 0);
    world_pass_ms(w, 1);
    script.outcome = POSTBAG_DONE;
    assert_int_equal(world_run_one(w), 1);
    assert_int_equal(script.attempt, 2);
    assert_int_equal(effects(w), 1);
    assert_int_equal(
        temp_db_get(&w->t, "SELECT attempts FROM inbox"
                           " WHERE state = 'done' AND error IS NULL"),
        2);
}

CASE(test_retried_command_has_the_error_of_the_handlers_last_statement)
{
    script.outcome = POSTBAG_RETRY;
    script.sql = "INSERT INTO app VALUES (NULL)";
    world_deliver(w, "1", NULL);
    assert_int_equal(world_run_one(w), 1);
    expect_error(w, "NOT NULL constraint failed: app.n");
    assert_int_equal(temp_db_get(&w->t, "SELECT attempts FROM inbox"), 1);
}

CASE(test_retried_command_is_dead_after_max_attempts)
{
    script.outcome = POSTBAG_RETRY;
    world_deliver(w, "1", NULL);
    for (int i = 0; i < WORLD_MAX_ATTEMPTS; i++) {
        assert_int_equal(in_state(w, "due"), 1);
        assert_int_equal(world_run_one(w), 1);
        world_pass_ms(w, 4 * WORLD_RETRY_BASE_MS);
    }
    assert_int_equal(in_state(w, "dead"), 1);
    assert_int_equal(world_run_one(w), 0);
    assert_int_equal(
        temp_db_get(&w->t, "SELECT attempts FROM inbox"), WORLD_MAX_ATTEMPTS);
    /* The payload is kept, so that an operator can requeue the command. */
    assert_int_equal(
        temp_db_get(&w->t, "SELECT payload = x'676f' FROM inbox"), 1);
}

CASE(test_rejected_command_is_rolled_back_and_becomes_dead)
{
    script.outcome = POSTBAG_REJECT;
    world_deliver(w, "1", NULL);
    assert_int_equal(world_run_one(w), 1);
    assert_int_equal(effects(w), 0);
    assert_int_equal(in_state(w, "dead"), 1);
    expect_error(w, "rejected");
    assert_int_equal(world_run_one(w), 0);
}

/* ---- misbehaving handlers ---------------------------------------------- */

CASE(test_handler_cannot_end_the_transaction)
{
    static const char *const all[] = {"COMMIT", "ROLLBACK", "BEGIN",
        "SAVEPOINT s", "ATTACH ':memory:' AS m", "END"};

    for (size_t i = 0; i < sizeof(all) / sizeof(all[0]); i++) {
        char id[2] = {(char)('1' + (int)i), '\0'};

        script.sql = all[i];
        world_deliver(w, id, NULL);
        assert_int_equal(world_run_one(w), 1);
        if (script.rc != SQLITE_AUTH)
            fail_msg("%s returned %d, not SQLITE_AUTH", all[i], script.rc);
    }
    assert_int_equal(in_state(w, "done"), 6);
}

static enum postbag_outcome write_then_end(
    void *ctx, const struct postbag_command *cmd, struct postbag_writer *w)
{
    sqlite3 *db = postbag_writer_db(w);

    (void)ctx;
    (void)cmd;
    assert_int_equal(sqlite3_exec(db, effect, NULL, NULL, NULL), SQLITE_OK);
    assert_int_equal(postbag_end(w, 0), POSTBAG_ESTATE);
    assert_int_equal(postbag_end(w, postbag_begin(w)), POSTBAG_ESTATE);
    assert_false(sqlite3_get_autocommit(db));
    return POSTBAG_RETRY;
}

CASE(test_postbag_end_is_refused_inside_a_handler)
{
    w->consumers.list[0].handler = write_then_end;
    world_deliver(w, "1", NULL);
    assert_int_equal(world_run_one(w), 1);
    assert_int_equal(effects(w), 0);
    expect_error(w, "a handler cannot end its transaction");
}

/*
 * INSERT OR ROLLBACK can end the handler's transaction, and SQLite's authorizer
 * cannot forbid that. The worker must then refuse the handler's later writes, or
 * each of them would commit on its own.
 */
CASE(test_command_stays_due_if_sql_in_the_handler_causes_a_rollback)
{
    temp_db_run(&w->t, "CREATE UNIQUE INDEX one ON app(n)");
    script.sql = "INSERT OR ROLLBACK INTO app VALUES (0)";
    script.put = 0;
    world_deliver(w, "1", NULL);
    assert_int_equal(world_run_one(w), 1);
    assert_int_equal(script.rc & 0xff, SQLITE_CONSTRAINT);
    assert_int_equal(in_state(w, "due"), 1);
    expect_error(w, "rolled back");
    script.sql = "INSERT OR ROLLBACK INTO app VALUES (5), (5)";
    world_pass_ms(w, WORLD_RETRY_BASE_MS);
    assert_int_equal(world_run_one(w), 1);
    assert_int_equal(temp_db_get(&w->t, "SELECT count(*) FROM app"), 1);
}

static enum postbag_outcome lose_then_write(
    void *ctx, const struct postbag_command *cmd, struct postbag_writer *w)
{
    sqlite3 *db = postbag_writer_db(w);

    (void)ctx;
    (void)cmd;
    (void)sqlite3_exec(
        db, "INSERT OR ROLLBACK INTO app VALUES (0)", NULL, NULL, NULL);
    assert_int_equal(sqlite3_get_autocommit(db), 1);
    assert_int_equal(sqlite3_exec(db, effect, NULL, NULL, NULL),
        SQLITE_CONSTRAINT_COMMITHOOK);
    return POSTBAG_DONE;
}

CASE(test_handler_cannot_write_after_its_sql_has_rolled_back)
{
    temp_db_run(&w->t, "CREATE UNIQUE INDEX one ON app(n)");
    w->consumers.list[0].handler = lose_then_write;
    world_deliver(w, "1", NULL);
    assert_int_equal(world_run_one(w), 1);
    assert_int_equal(effects(w), 0);
    assert_int_equal(in_state(w, "due"), 1);
    assert_int_equal(temp_db_get(&w->t, "SELECT attempts FROM inbox"), 1);
}

/*
 * The handler violates a deferred foreign key, so the COMMIT fails. That is the
 * handler's fault, so it uses one of the command's attempts.
 */
CASE(test_constraint_that_fails_at_commit_uses_an_attempt)
{
    temp_db_run(&w->t, "CREATE TABLE parent(id INTEGER PRIMARY KEY);"
                       "CREATE TABLE child(id INTEGER REFERENCES parent"
                       " DEFERRABLE INITIALLY DEFERRED)");
    world_deliver(w, "0", NULL);
    assert_int_equal(world_run_one(w), 1);
    /* Enable foreign keys on the worker's connection, between two commands. */
    assert_int_equal(
        sqlite3_exec(script.db, "PRAGMA foreign_keys = ON", NULL, NULL, NULL),
        SQLITE_OK);
    script.sql = "INSERT INTO child VALUES (77)";
    world_deliver(w, "1", NULL);
    assert_int_equal(world_run_one(w), 1);
    assert_int_equal(script.rc, SQLITE_OK);
    assert_int_equal(
        temp_db_get(&w->t, "SELECT attempts FROM inbox WHERE id = '1'"
                           " AND state = 'due' AND error LIKE '%FOREIGN%'"),
        1);
    assert_int_equal(temp_db_get(&w->t, "SELECT count(*) FROM child"), 0);
}

/* ---- storage errors ---------------------------------------------------- */

CASE(test_busy_database_pauses_the_worker_and_uses_no_attempt)
{
    int64_t next_us;
    int did;

    world_deliver(w, "1", NULL);
    temp_db_run(&w->t, "BEGIN IMMEDIATE");
    assert_int_equal(
        postbag__worker_run_one(w->worker, &did, &next_us), POSTBAG_EBUSY);
    assert_int_equal(did, 0);
    assert_true(next_us > w->mono_us);
    temp_db_run(&w->t, "COMMIT");
    assert_int_equal(world_run_one(w), 0);
    w->mono_us = next_us;
    assert_int_equal(world_run_one(w), 1);
    assert_int_equal(script.attempt, 1);
    assert_int_equal(effects(w), 1);
}

/*
 * A hook that lifts the file size limit right after the worker's COMMIT, so that
 * only this COMMIT fails.
 */
static void lift_limit(void *ctx, const char *point)
{
    (void)ctx;
    if (strcmp(point, "handle.committed") == 0)
        limit_files(RLIM_INFINITY);
}

CASE(test_failed_commit_is_retried_and_uses_no_attempt)
{
    int64_t next_us;
    int did;
    int err;

    warm_up_handler(w);
    script.put = 1;
    world_deliver(w, "1", NULL);
    w->port.hook = lift_limit;
    limit_files(1);
    err = postbag__worker_run_one(w->worker, &did, &next_us);
    limit_files(RLIM_INFINITY);
    assert_int_equal(err, POSTBAG_EIO);
    assert_int_equal(script.ran, 1);
    assert_int_equal(effects(w), 0);
    assert_int_equal(temp_db_get(&w->t, "SELECT count(*) FROM outbox"), 0);
    assert_int_equal(postbag__is_durable(&w->shared, 1), 0);
    assert_int_equal(world_run_one(w), 0);
    w->mono_us = next_us;
    assert_int_equal(world_run_one(w), 1);
    assert_int_equal(script.attempt, 1);
    assert_int_equal(effects(w), 1);
}

/* ---- crash ------------------------------------------------------------- */

static const char *crash_point;

static void crash(void *ctx, const char *point)
{
    (void)ctx;
    if (strcmp(point, crash_point) == 0)
        (void)raise(SIGKILL);
}

static void close_all(struct inbox_world *w)
{
    postbag__receiver_close(w->receiver);
    postbag__worker_close(w->worker);
    postbag__db_close(&w->t.db);
    w->receiver = NULL;
    w->worker = NULL;
}

/*
 * Handles one command in a child process. The child is killed when it reaches the
 * hook named `point`, or in the handler if `script.kill` is set.
 */
static void handle_and_die(struct inbox_world *w, const char *point)
{
    pid_t child;
    int status;

    script.put = 1;
    world_deliver(w, "1", NULL);
    close_all(w);
    crash_point = point;
    child = fork();
    if (child == 0) {
        w->port.hook = crash;
        world_open_worker(w, "");
        _exit(world_run_one(w));
    }
    assert_int_equal(waitpid(child, &status, 0), child);
    assert_true(WIFSIGNALED(status) && WTERMSIG(status) == SIGKILL);
    assert_int_equal(
        postbag__db_open(&w->t.db, w->t.path, DB_WRITE, DB_NORMAL, 1000),
        POSTBAG_OK);
    world_restart(w);
}

static void expect_nothing_happened(struct inbox_world *w)
{
    assert_int_equal(effects(w), 0);
    assert_int_equal(temp_db_get(&w->t, "SELECT count(*) FROM outbox"), 0);
    assert_int_equal(in_state(w, "due"), 1);
    script.kill = 0;
    /*
     * The attempt that crashed has been counted, because a new process commits the
     * attempt count before it runs its first handler.
     */
    assert_int_equal(temp_db_get(&w->t, "SELECT attempts FROM inbox"), 1);
    world_pass_ms(w, WORLD_RETRY_BASE_MS);
    assert_int_equal(world_run_one(w), 1);
    assert_int_equal(effects(w), 1);
}

CASE(test_crash_in_the_handler_leaves_no_effect)
{
    script.kill = 1;
    handle_and_die(w, "");
    expect_nothing_happened(w);
}

CASE(test_crash_before_the_commit_leaves_no_effect)
{
    handle_and_die(w, "handle.marked");
    expect_nothing_happened(w);
}

CASE(test_crash_after_the_commit_leaves_exactly_one_effect)
{
    handle_and_die(w, "handle.committed");
    assert_int_equal(effects(w), 1);
    assert_int_equal(temp_db_get(&w->t, "SELECT count(*) FROM outbox"), 1);
    world_deliver(w, "1", NULL);
    assert_int_equal(world_run_one(w), 0);
    assert_int_equal(effects(w), 1);
}

int main(void)
{
    return run_cases();
}
