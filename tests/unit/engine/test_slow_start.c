/* SPDX-License-Identifier: MIT */
/* Tests the writes that follow the acquisition of the lease, on a mock slow card and
 * beside another writer.  Both take their time on the simulated clock. */
#include "hooked_vfs.h"
#include "mock_sleep.h"
#include "relay.h"

#define CASE(name) CASE_OF(set_up, tear_down, struct bench *b, name)

static struct bench *bench;
static int64_t sync_ms;
static int64_t locked_until_us;

static int sync_slowly(sqlite3_file *file, int flags)
{
    if (sync_ms != 0)
        sim_pass_ms(&bench->w.sim, sync_ms);
    return hooked_wal.real.xSync(file, flags);
}

static void pass(void *ctx, int us)
{
    struct bench *b = ctx;

    sim_pass_ms(&b->w.sim, us / 1000 + 1);
    if (b->w.sim.mono_us >= locked_until_us &&
        !sqlite3_get_autocommit(b->w.t.app))
        sql_run(b->w.t.app, "COMMIT");
}

static int set_up(void **state)
{
    int err = bench_set_up(state);

    bench = *state;
    locked_until_us = 0;
    bench->r.options.receipt_topic = "receipts";
    bench->r.options.source = "gw";
    mock_sleep_begin(pass, bench);
    return err;
}

static int tear_down(void **state)
{
    sync_ms = 0;
    mock_sleep_end();
    return bench_tear_down(state);
}

static int64_t epoch(struct bench *b)
{
    return sql_get(b->w.t.app, "SELECT epoch FROM outbox_dest");
}

/* Opens the relay so that its first step begins `ms` after a full second. */
static struct relay *open_at(struct bench *b, int64_t ms)
{
    relay_open(&b->r);
    sim_pass_ms(&b->w.sim, 1000 + ms - b->w.sim.mono_us / 1000 % 1000);
    return &b->r;
}

static void expect_start_at_first_try(struct bench *b)
{
    relay_run_ms(&b->r, 20000);
    assert_int_equal(epoch(b), 1);
    assert_int_equal(b->r.link->state, LINK_UP);
}

/* A slow commit earns a rest at the next full second (db/rest.h). */
CASE(test_start_survives_a_commit_that_ends_in_a_rest)
{
    (void)open_at(b, 900);
    sync_ms = 200;
    expect_start_at_first_try(b);
}

CASE(test_start_survives_commits_of_over_a_second)
{
    (void)open_at(b, 0);
    sync_ms = 1200;
    expect_start_at_first_try(b);
}

/* The other writer has waited for the lock, and gets it after the acquisition. */
static int lock_after_acquisition(
    unsigned event, void *ctx, void *statement, void *text)
{
    struct bench *b = ctx;

    (void)event;
    (void)statement;
    (void)text;
    if (b->r.e.lease.is_owner && locked_until_us == 0) {
        sql_run(b->w.t.app, "BEGIN IMMEDIATE");
        locked_until_us = b->w.sim.mono_us + 900 * 1000;
    }
    return 0;
}

static struct relay *open_beside_a_writer(struct bench *b)
{
    struct relay *r = open_at(b, 0);

    assert_ok(sqlite3_trace_v2(
        r->e.db.handle, SQLITE_TRACE_STMT, lock_after_acquisition, b));
    return r;
}

CASE(test_start_on_a_thread_waits_for_another_writer)
{
    open_beside_a_writer(b)->e.has_thread = 1;
    expect_start_at_first_try(b);
    assert_int_not_equal(locked_until_us, 0);
}

CASE(test_start_holds_up_a_main_loop_only_briefly)
{
    struct relay *r = open_beside_a_writer(b);
    int64_t begun_us = b->w.sim.mono_us;

    relay_step(r);
    assert_in_range((b->w.sim.mono_us - begun_us) / 1000, 0, 100);
    sql_run(b->w.t.app, "COMMIT");
    relay_run_ms(r, 20000);
    assert_int_equal(r->link->state, LINK_UP);
}

int main(void)
{
    hooked_wal.hooks.xSync = sync_slowly;
    install_hooked_vfs();
    return run_cases();
}
