/* SPDX-License-Identifier: MIT */
/* Tests when a loop of commits leaves the write lock free, on a simulated clock. */
#include "db/rest.h"

#include "db/db.h"
#include "db/write_turn.h"
#include "postbag/linux.h"
#include "sim_port.h"
#include "tempdb.h"
#include "unit.h"

#define CASE(name) CASE_OF(set_up, tear_down, struct fixture *f, name)

/* SQLite's busy handler tries the lock every HANDLER_MS. */
enum { LOOPS = 3, HANDLER_MS = 100, RUN_MS = 10000 };

struct fixture {
    struct tempdb t;
    struct sim_port sim;
    struct db dbs[LOOPS];
    int64_t rested_ms;
    int64_t
        worst_ms; /* the longest time without a gap that the handler must hit */
};

static int set_up(void **state)
{
    struct fixture *f = calloc(1, sizeof(*f));

    assert_non_null(f);
    tempdb_make_tables(&f->t);
    sim_port_init(&f->sim);
    for (struct db *db = f->dbs; db < f->dbs + LOOPS; db++) {
        assert_ok(postbag__db_open_backed(
            db, &f->sim.port, f->t.path, DB_WRITE, DB_NORMAL, 0));
        db->rest.must_not_sleep = 1;
    }
    *state = f;
    return 0;
}

static int tear_down(void **state)
{
    struct fixture *f = *state;

    for (int i = 0; i < LOOPS; i++)
        postbag__db_close(&f->dbs[i]);
    tempdb_remove(&f->t);
    free(f);
    return 0;
}

/* Runs a transaction that takes `ms`.  Returns 0 if the connection rests. */
static int commit_in(struct fixture *f, struct db *db, int64_t ms)
{
    int err = postbag__begin(db, DB_NORMAL);

    if (err == POSTBAG_EBUSY)
        return 0;
    assert_ok(err);
    sim_pass_ms(&f->sim, ms);
    assert_ok(postbag__commit(db));
    return 1;
}

/* Lets the connections commit in turn, as fast as they may. */
static void run(struct fixture *f, int loops, int64_t commit_ms)
{
    int64_t free_ms = 0;
    int64_t locked_out_ms = 0;

    f->rested_ms = f->worst_ms = 0;
    for (int64_t ms = 0; ms < RUN_MS;) {
        int count = 0;

        for (int i = 0; i < loops; i++)
            count += commit_in(f, &f->dbs[i], commit_ms);
        int64_t step_ms = count == 0 ? 1 : count * commit_ms;
        sim_pass_ms(&f->sim, count == 0);
        f->rested_ms += count == 0;
        free_ms = count == 0 ? free_ms + 1 : 0;
        locked_out_ms = free_ms > HANDLER_MS ? 0 : locked_out_ms + step_ms;
        if (locked_out_ms > f->worst_ms)
            f->worst_ms = locked_out_ms;
        ms += step_ms;
    }
}

CASE(test_slow_loop_leaves_a_gap_in_each_second)
{
    const int64_t commit_ms[] = {6, 11, 35, 150, 400, 1300};

    for (size_t i = 0; i < COUNT(commit_ms); i++) {
        run(f, 1, commit_ms[i]);
        assert_in_range(f->worst_ms, 1, 1200 + commit_ms[i]);
        assert_in_range(f->rested_ms, 1, RUN_MS * 3 / 10);
    }
}

CASE(test_loops_that_share_no_state_rest_together)
{
    run(f, LOOPS, 35);
    assert_in_range(f->worst_ms, 1, 1300);
}

CASE(test_connection_that_gets_the_lock_just_after_the_second_still_rests)
{
    assert_true(commit_in(f, f->dbs, 990));
    sim_pass_ms(&f->sim, 11);
    assert_ok(postbag__begin_now(f->dbs));
    sim_pass_ms(&f->sim, 35);
    assert_ok(postbag__commit(f->dbs));
    assert_false(commit_in(f, f->dbs, 35));
}

CASE(test_starved_connection_joins_the_rest_after_one_commit)
{
    sim_pass_ms(&f->sim, 500);
    assert_ok(postbag__rest(f->dbs));
    sim_pass_ms(&f->sim, 520);
    assert_ok(postbag__begin_now(f->dbs));
    sim_pass_ms(&f->sim, 35);
    assert_ok(postbag__commit(f->dbs));
    assert_false(commit_in(f, f->dbs, 35));
}

CASE(test_fast_loop_never_rests)
{
    run(f, 1, 5);
    assert_int_equal(f->rested_ms, 0);
}

CASE(test_a_few_slow_commits_in_each_second_earn_no_rest)
{
    for (int i = 0; i < 40; i++) {
        assert_true(commit_in(f, f->dbs, 35));
        sim_pass_ms(&f->sim, 250 - 35);
    }
}

/* A checkpoint holds the lock in a transaction that it rolls back. */
CASE(test_rest_holds_back_a_turn_but_not_the_commits_of_sending)
{
    assert_ok(postbag__begin(f->dbs, DB_NORMAL));
    sim_pass_ms(&f->sim, 1000);
    postbag__rollback(f->dbs);
    assert_int_equal(
        postbag__turn_begin(f->dbs, NULL, DB_NORMAL, 0), POSTBAG_EBUSY);
    assert_ok(postbag__turn_begin_quick(f->dbs, NULL));
    assert_ok(postbag__turn_end(f->dbs, NULL, POSTBAG_OK));
}

CASE(test_connection_that_may_sleep_begins_after_the_rest)
{
    const struct postbag_port *real = postbag_linux_port();

    assert_true(commit_in(f, f->dbs, 1000));
    f->dbs->rest.must_not_sleep = 0;
    int64_t begun_us = real->mono_us(real->ctx);
    assert_true(commit_in(f, f->dbs, 0));
    assert_true(
        real->mono_us(real->ctx) - begun_us > HANDLER_MS * INT64_C(1000));
}

CASE(test_costly_rest_needs_more_than_ten_commits_a_second_on_a_card)
{
    f->dbs[0].rest.is_costly = 1;
    for (int i = 0; i < 100; i++) {
        assert_true(commit_in(f, f->dbs, 35));
        sim_pass_ms(&f->sim, 100 - 35);
    }
    run(f, 1, 35);
    assert_in_range(f->worst_ms, 1, 2000);
}

int main(void)
{
    return run_cases();
}
