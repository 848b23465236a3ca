/* SPDX-License-Identifier: MIT */
/*
 * A handler may fail because the outbox is full, and the outbox may stay full for
 * as long as the broker is unreachable. That is not the command's fault, so it must
 * not make the command dead.
 */
#include "inbox_script.h"

#include "outbox/limit_store.h"

#define CASE(name) CASE_OF(set_up, tear_down, struct inbox_world *w, name)

static enum postbag_outcome put_or_retry(
    void *ctx, const struct postbag_command *cmd, struct postbag_writer *w)
{
    const struct postbag_message m = {
        .struct_size = sizeof(m), .topic = "evt", .payload = ""};
    struct script *s = ctx;

    s->attempt = cmd->attempt;
    s->ran++;
    assert_int_equal(sqlite3_exec(postbag_writer_db(w), effect, 0, 0, 0), 0);
    return postbag_put(w, &m, NULL) == POSTBAG_OK ? POSTBAG_DONE
                                                  : POSTBAG_RETRY;
}

static void fill_outbox(struct inbox_world *w)
{
    const struct limits limits = {.max_rows = 1};

    temp_db_run(&w->t, "INSERT INTO outbox(topic, payload) VALUES ('t', '')");
    assert_int_equal(postbag__limits_set(&w->t.db, &limits), POSTBAG_OK);
}

static void expect_it_waits_for_room(struct inbox_world *w)
{
    int64_t next_us = w->mono_us;
    int did;

    for (int i = 0; i < 2 * WORLD_MAX_ATTEMPTS; i++) {
        w->mono_us = next_us;
        assert_int_equal(world_run_one(w), 1);
        assert_int_equal(script.ran, i + 1);
        assert_int_equal(script.attempt, 1);
        assert_int_equal(in_state(w, "due"), 1);
        assert_int_equal(
            postbag__worker_run_one(w->worker, &did, &next_us), POSTBAG_OK);
        assert_int_equal(did, 0);
    }
    expect_error(w, "outbox is full");
    assert_int_equal(effects(w), 0);
    /*
     * These retries use no attempts, but each one writes to the disk. To limit
     * those writes, the retry delay still grows. It has now reached retry_cap_ms.
     */
    assert_int_equal((next_us - w->mono_us) / 1000, 4 * WORLD_RETRY_BASE_MS);
    temp_db_run(&w->t, "UPDATE outbox_cursor SET settled_rows = 1");
    w->mono_us = next_us;
    assert_int_equal(world_run_one(w), 1);
    assert_int_equal(in_state(w, "done"), 1);
    assert_int_equal(effects(w), 1);
}

CASE(test_retry_because_of_a_full_outbox_uses_no_attempt)
{
    fill_outbox(w);
    w->consumers.list[0].handler = put_or_retry;
    world_deliver(w, "1", NULL);
    expect_it_waits_for_room(w);
}

static enum postbag_outcome write_or_retry(
    void *ctx, const struct postbag_command *cmd, struct postbag_writer *w)
{
    struct script *s = ctx;

    s->attempt = cmd->attempt;
    s->ran++;
    return sqlite3_exec(postbag_writer_db(w), effect, 0, 0, 0) == SQLITE_OK
               ? POSTBAG_DONE
               : POSTBAG_RETRY;
}

/*
 * The handler's UPDATE fires a trigger that puts a message. The outbox is full, so
 * the UPDATE itself fails.
 */
CASE(test_attempt_is_not_counted_if_a_trigger_finds_the_outbox_full)
{
    fill_outbox(w);
    temp_db_run(&w->t, "CREATE TRIGGER tells AFTER UPDATE ON app BEGIN"
                       " INSERT INTO outbox(topic, payload)"
                       " VALUES ('evt', CAST(NEW.n AS TEXT)); END");
    w->consumers.list[0].handler = write_or_retry;
    world_deliver(w, "1", NULL);
    expect_it_waits_for_room(w);
}

CASE(test_rejected_command_is_dead_even_if_the_outbox_is_full)
{
    fill_outbox(w);
    script.sql = "INSERT INTO outbox(topic, payload) VALUES ('evt', '')";
    script.outcome = POSTBAG_REJECT;
    world_deliver(w, "1", NULL);
    assert_int_equal(world_run_one(w), 1);
    assert_int_equal(in_state(w, "dead"), 1);
}

static enum postbag_outcome exhaust_memory(
    void *ctx, const struct postbag_command *cmd, struct postbag_writer *w)
{
    (void)ctx;
    (void)cmd;
    (void)w;
    (void)sqlite3_hard_heap_limit64(1);
    return POSTBAG_RETRY;
}

/*
 * The handler makes all of SQLite's allocations fail. The worker must still roll
 * back and release the write lock. This is the worker's first rollback, so it
 * cannot reuse a ROLLBACK statement that an earlier rollback prepared.
 */
CASE(test_write_lock_is_released_when_sqlite_runs_out_of_memory)
{
    int64_t next_us;
    int did;
    int err;

    w->consumers.list[0].handler = exhaust_memory;
    world_deliver(w, "1", NULL);
    err = postbag__worker_run_one(w->worker, &did, &next_us);
    (void)sqlite3_hard_heap_limit64(0);
    assert_true(err == POSTBAG_OK || err == POSTBAG_ENOMEM);
    temp_db_run(&w->t, "BEGIN IMMEDIATE; COMMIT");
}

int main(void)
{
    return run_cases();
}
