/* SPDX-License-Identifier: MIT */
/* Tests write turns. A write turn is the period in which one thread may write to
 * the database. The thread first takes the gate, an in-process lock, and then
 * SQLite's write lock. Whether the turn succeeds or fails, it must release both
 * locks and restore the connection's original busy timeout. */
#include "db/write_turn.h"

#include <sqlite3.h>

#include "db/db.h"
#include "sim_port.h"
#include "tempdb.h"
#include "unit.h"

#define CASE(name) CASE_OF(set_up, tear_down, struct fixture *f, name)

enum { OWN_WAIT_MS = 3, TURN_WAIT_MS = 7 };

struct fixture {
    struct tempdb t;
    struct sim_port sim;
    struct shared shared;
    struct db db;
};

static int set_up(void **state)
{
    struct fixture *f = calloc(1, sizeof(*f));

    assert_non_null(f);
    tempdb_make_outbox(&f->t);
    sql_run(f->t.app, "CREATE TABLE item(n)");
    sim_port_init(&f->sim);
    f->shared.port = &f->sim.port;
    assert_ok(f->sim.port.gate_new(f->sim.port.ctx, &f->shared.gate));
    assert_ok(postbag__db_open(&f->db, f->t.path, DB_WRITE, DB_NORMAL, 0));
    postbag__set_lock_wait(&f->db, OWN_WAIT_MS);
    *state = f;
    return 0;
}

static int tear_down(void **state)
{
    struct fixture *f = *state;

    postbag__db_close(&f->db);
    f->sim.port.gate_free(f->sim.port.ctx, f->shared.gate);
    tempdb_remove(&f->t);
    free(f);
    return 0;
}

static int begin(struct fixture *f, uint32_t lock_ms)
{
    return postbag__turn_begin(&f->db, &f->shared, DB_NORMAL, lock_ms);
}

static int begin_within(struct fixture *f, uint32_t wait_ms)
{
    return postbag__turn_begin_within(&f->db, &f->shared, DB_NORMAL, wait_ms);
}

static int end(struct fixture *f, int err)
{
    return postbag__turn_end(&f->db, &f->shared, err);
}

static void insert(struct fixture *f)
{
    assert_ok(postbag__exec(&f->db, "INSERT INTO item VALUES (1)"));
}

static void assert_ended(struct fixture *f, int committed_rows)
{
    assert_int_equal(f->sim.open_gates, 0);
    assert_false(postbag__in_transaction(&f->db));
    assert_int_equal(f->db.busy_ms, OWN_WAIT_MS);
    sql_run(f->t.app, "BEGIN IMMEDIATE; ROLLBACK");
    assert_int_equal(
        sql_get(f->t.app, "SELECT count(*) FROM item"), committed_rows);
}

CASE(test_in_process_lock_and_write_lock_are_held_until_the_commit)
{
    assert_ok(begin(f, TURN_WAIT_MS));
    assert_int_equal(f->sim.open_gates, 1);
    assert_int_equal(f->db.busy_ms, TURN_WAIT_MS);
    (void)sqlite3_busy_timeout(f->t.app, 0);
    sql_fails(f->t.app, "locked", "BEGIN IMMEDIATE");
    insert(f);
    assert_ok(end(f, POSTBAG_OK));
    assert_ended(f, 1);
}

CASE(test_busy_timeout_is_unchanged_if_begin_is_given_a_wait_time_of_zero)
{
    assert_ok(begin(f, 0));
    assert_int_equal(f->db.busy_ms, OWN_WAIT_MS);
    assert_ok(end(f, POSTBAG_OK));
    assert_ended(f, 0);
}

CASE(test_ending_a_write_turn_with_an_error_rolls_back_the_transaction)
{
    assert_ok(begin(f, TURN_WAIT_MS));
    insert(f);
    assert_int_equal(end(f, POSTBAG_EFENCED), POSTBAG_EFENCED);
    assert_ended(f, 0);
}

/* SQLite leaves the transaction open when a deferred constraint fails at
 * COMMIT. postbag__turn_end must then roll it back and release the locks. */
CASE(test_failed_commit_releases_all_locks)
{
    assert_ok(postbag__exec(&f->db,
        "PRAGMA foreign_keys = ON; CREATE TABLE node(id INTEGER PRIMARY KEY,"
        " parent REFERENCES node DEFERRABLE INITIALLY DEFERRED)"));
    assert_ok(begin(f, TURN_WAIT_MS));
    insert(f);
    assert_ok(postbag__exec(&f->db, "INSERT INTO node VALUES (1, 2)"));
    assert_int_not_equal(end(f, POSTBAG_OK), POSTBAG_OK);
    assert_ended(f, 0);
}

CASE(test_begin_on_a_locked_database_leaves_no_lock_held)
{
    sql_run(f->t.app, "BEGIN IMMEDIATE");
    assert_int_equal(begin(f, TURN_WAIT_MS), POSTBAG_EBUSY);
    assert_int_equal(f->sim.open_gates, 0);
    assert_int_equal(begin_within(f, TURN_WAIT_MS), POSTBAG_EBUSY);
    sql_run(f->t.app, "ROLLBACK");
    assert_ended(f, 0);
}

CASE(test_failed_begin_does_not_release_the_lock_of_another_writer)
{
    assert_ok(postbag__gate_enter(&f->shared, 0));
    assert_int_equal(begin(f, TURN_WAIT_MS), POSTBAG_EBUSY);
    assert_has(f->db.fault.text, "waiting for another writer");
    assert_int_equal(begin_within(f, TURN_WAIT_MS), POSTBAG_EBUSY);
    assert_int_equal(f->sim.open_gates, 1);
    postbag__gate_leave(&f->shared);
    assert_ended(f, 0);
}

static void pass_40_ms(void *sim)
{
    sim_pass_ms(sim, 40);
}

CASE(test_wait_for_the_in_process_lock_shortens_the_busy_timeout)
{
    static const struct {
        uint32_t limit_ms, left_ms;
    } cases[] = {{100, 60}, {40, 0}, {30, 0}};

    for (size_t i = 0; i < COUNT(cases); i++) {
        f->sim.at_gate = pass_40_ms;
        f->sim.at_gate_ctx = &f->sim;
        assert_ok(begin_within(f, cases[i].limit_ms));
        assert_int_equal(f->db.busy_ms, cases[i].left_ms);
        assert_ok(end(f, POSTBAG_OK));
        assert_ended(f, 0);
    }
}

CASE(test_releasing_a_write_turn_rolls_back_only_the_open_transaction)
{
    assert_ok(postbag__turn_take(&f->db, &f->shared, 0, TURN_WAIT_MS));
    assert_ok(postbag__begin(&f->db, DB_NORMAL));
    insert(f);
    assert_ok(postbag__commit(&f->db));
    assert_int_equal(f->sim.open_gates, 1);
    assert_ok(postbag__begin(&f->db, DB_NORMAL));
    insert(f);
    postbag__turn_release(&f->db, &f->shared);
    assert_ended(f, 1);
}

CASE(test_write_transaction_works_without_an_engine)
{
    assert_ok(postbag__turn_begin_within(&f->db, NULL, DB_FULL, TURN_WAIT_MS));
    assert_int_equal(f->db.busy_ms, TURN_WAIT_MS);
    insert(f);
    assert_ok(postbag__turn_end(&f->db, NULL, POSTBAG_OK));
    assert_ended(f, 1);
}

int main(void)
{
    return run_cases();
}
