/* SPDX-License-Identifier: MIT */
/* Tests the two lock files by which a lease's owner shows that it is alive.
 * Three relays share one database. The relay `hung` was the first owner, and
 * still locks the first file. The relay `owner` has replaced it, and locks the
 * second file. The third relay is a standby. */
#include "outbox/lease_locks.h"

#include "lease_probes.h"

#define CASE(name) CASE_OF(set_up, tear_down, struct trio *t, name)

struct trio {
    struct world w;
    struct relay hung, owner, standby;
};

static int set_up(void **state)
{
    struct trio *t = calloc(1, sizeof(*t));

    assert_non_null(t);
    world_make(&t->w);
    start_relay(&t->hung, &t->w);
    relay_run_ms(&t->hung, 10);
    relay_put(&t->hung, "t", 1);
    start_relay(&t->owner, &t->w);
    run_alone(&t->owner, LEASE_MS + 2000);
    assert_true(is_owner(&t->owner));
    start_relay(&t->standby, &t->w);
    *state = t;
    return 0;
}

static int tear_down(void **state)
{
    struct trio *t = *state;

    close_if_open(&t->hung);
    close_if_open(&t->owner);
    close_if_open(&t->standby);
    world_remove(&t->w);
    free(t);
    return 0;
}

static void assert_locked(struct trio *t, int first, int second)
{
    assert_int_equal(is_locked(&t->w, LEASE_FIRST), first);
    assert_int_equal(is_locked(&t->w, LEASE_SECOND), second);
}

static void assert_no_takeover(struct trio *t, int64_t ms)
{
    run_alone(&t->standby, ms);
    assert_int_equal(times_acquired(&t->standby), 0);
}

static void assert_takeover(struct trio *t, int64_t ms)
{
    run_alone(&t->standby, ms);
    assert_true(is_owner(&t->standby));
}

CASE(test_new_owner_keeps_the_lease_when_its_hung_predecessor_dies)
{
    relay_kill(&t->hung);
    assert_locked(t, 0, 1);
    assert_no_takeover(t, 3000);
    run_alone(&t->owner, NEXT_CHECK_MS);
    assert_locked(t, 1, 0);
    assert_no_takeover(t, 3000);
}

CASE(test_standby_takes_over_at_once_when_the_owner_and_a_hung_relay_die)
{
    relay_kill(&t->hung);
    relay_kill(&t->owner);
    assert_takeover(t, NEXT_CHECK_MS);
}

CASE(test_standby_waits_for_lease_ms_while_a_hung_relay_holds_a_lock_file)
{
    relay_kill(&t->owner);
    assert_no_takeover(t, 3000);
    assert_takeover(t, LEASE_MS);
}

/* A standby whose takeover fails must release both of the lease's lock files.
 * Otherwise another relay that takes over would have no file left to lock. */
CASE(test_standby_holds_no_lock_file_between_takeover_attempts)
{
    relay_kill(&t->hung);
    relay_kill(&t->owner);
    sql_run(t->w.t.app, "BEGIN IMMEDIATE");
    assert_no_takeover(t, STEP_MS);
    assert_locked(t, 0, 0);
    sql_run(t->w.t.app, "COMMIT");
    assert_takeover(t, 200);
}

/* Creates an owner that has the lease but no lock file. To do so, it keeps both
 * files locked while a new relay takes over. Afterwards it unlocks both files. */
static void replace_owner_without_a_lock(struct trio *t)
{
    struct postbag_lock *second;

    relay_kill(&t->owner);
    second = try_lock(&t->w, LEASE_SECOND);
    assert_non_null(second);
    start_relay(&t->owner, &t->w);
    run_alone(&t->owner, LEASE_MS + 2500);
    assert_true(is_owner(&t->owner));
    t->w.sim.port.unlock_file(t->w.sim.port.ctx, second);
    relay_kill(&t->hung);
    assert_locked(t, 0, 0);
}

CASE(test_new_owner_without_a_lock_file_is_not_replaced_at_once)
{
    assert_no_takeover(t, NEXT_CHECK_MS);
    replace_owner_without_a_lock(t);
    assert_no_takeover(t, STEP_MS);
    run_alone(&t->owner, STEP_MS);
    assert_locked(t, 1, 0);
    assert_no_takeover(t, 3000);
    relay_kill(&t->owner);
    assert_takeover(t, NEXT_CHECK_MS);
}

int main(void)
{
    return run_cases();
}
