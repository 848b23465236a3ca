/* SPDX-License-Identifier: MIT */
/*
 * Three relays on one file: one owned it and stands still, as after SIGSTOP,
 * one took over after a lease, one stands by.  The locks are real.
 */
#include "outbox/lease.h"

#include <stdlib.h>

#include "relay.h"
#include "unit.h"

enum { LEASE_MS = 30000 };

struct three {
    struct world w;
    struct relay still, owner, other;
};

static void run(struct three *t, struct relay *r, int64_t ms)
{
    for (int64_t at = 0; at < ms; at += 100) {
        relay_step(r);
        sim_pass_ms(&t->w.sim, 100);
    }
}

static int set_up(void **state)
{
    struct three *t = calloc(1, sizeof(*t));

    assert_non_null(t);
    world_make(&t->w);
    relay_init(&t->still, &t->w);
    relay_open(&t->still);
    relay_run_ms(&t->still, 10);
    relay_put(&t->still, "t", 1);
    relay_init(&t->owner, &t->w);
    relay_open(&t->owner);
    run(t, &t->owner, LEASE_MS + 2000);
    assert_int_equal(t->owner.e.lease.is_owner, 1);
    relay_init(&t->other, &t->w);
    relay_open(&t->other);
    *state = t;
    return 0;
}

static int tear_down(void **state)
{
    struct three *t = *state;

    if (t->still.is_open)
        relay_close(&t->still);
    if (t->owner.is_open)
        relay_close(&t->owner);
    relay_close(&t->other);
    world_remove(&t->w);
    free(t);
    return 0;
}

static void test_lease_owner_outlives_the_one_that_stood_still(void **state)
{
    struct three *t = *state;

    assert_null(t->owner.e.lease.lock);
    relay_kill(&t->still);
    run(t, &t->other, 3000);
    assert_int_equal(t->other.e.lease.is_owner, 0);
    run(t, &t->owner, 1100);
    assert_non_null(t->owner.e.lease.lock);
    assert_null(t->owner.e.lease.second);
    run(t, &t->other, 3000);
    assert_int_equal(t->other.e.lease.is_owner, 0);
}

static void test_lease_of_an_owner_that_outlived_it_and_died_is_free(
    void **state)
{
    struct three *t = *state;

    relay_kill(&t->still);
    relay_kill(&t->owner);
    run(t, &t->other, 1100);
    assert_int_equal(t->other.e.lease.is_owner, 1);
}

/* The first file is still locked, so it is left to the lease. */
static void test_lease_beside_one_that_stands_still_is_not_free(void **state)
{
    struct three *t = *state;

    relay_kill(&t->owner);
    run(t, &t->other, 3000);
    assert_int_equal(t->other.e.lease.is_owner, 0);
    run(t, &t->other, LEASE_MS);
    assert_int_equal(t->other.e.lease.is_owner, 1);
}

/* Else who takes over meanwhile, after a lease, finds no lock to hold. */
static void test_lease_contender_has_no_lock_between_its_tries(void **state)
{
    struct three *t = *state;

    relay_kill(&t->still);
    relay_kill(&t->owner);
    sql_run(t->w.t.app, "BEGIN IMMEDIATE");
    relay_step(&t->other);
    assert_int_equal(t->other.e.lease.is_owner, 0);
    assert_null(t->other.e.lease.lock);
    assert_null(t->other.e.lease.second);
    sql_run(t->w.t.app, "COMMIT");
    run(t, &t->other, 200);
    assert_int_equal(t->other.e.lease.is_owner, 1);
}

/* A relay that becomes the owner while both files are locked, by one that
 * stands still and one that wanted to take over, and then they are free. */
static void become_owner_without_a_lock(struct three *t, struct relay *r)
{
    const struct postbag_port *port = &t->w.sim.port;
    char *path = postbag__lease_lock_path(t->w.t.path, "main", 1);
    struct postbag_lock *second = NULL;

    relay_kill(&t->owner);
    assert_ok(port->lock_file(port->ctx, path, &second));
    relay_init(r, &t->w);
    relay_open(r);
    run(t, r, LEASE_MS + 2500);
    assert_int_equal(r->e.lease.is_owner, 1);
    assert_null(r->e.lease.lock);
    assert_null(r->e.lease.second);
    port->unlock_file(port->ctx, second);
    relay_kill(&t->still);
    free(path);
}

static void test_lease_of_who_has_just_become_the_owner_is_not_free(
    void **state)
{
    struct three *t = *state;
    struct relay *r = calloc(1, sizeof(*r));

    assert_non_null(r);
    run(t, &t->other, 1100);
    become_owner_without_a_lock(t, r);
    relay_step(&t->other);
    assert_int_equal(t->other.e.lease.is_owner, 0);
    run(t, r, 100);
    assert_non_null(r->e.lease.lock);
    run(t, &t->other, 3000);
    assert_int_equal(t->other.e.lease.is_owner, 0);
    relay_kill(r);
    run(t, &t->other, 1100);
    assert_int_equal(t->other.e.lease.is_owner, 1);
    free(r);
}

#define THREE(name) cmocka_unit_test_setup_teardown(name, set_up, tear_down)

int main(void)
{
    const struct CMUnitTest tests[] = {
        THREE(test_lease_owner_outlives_the_one_that_stood_still),
        THREE(test_lease_of_an_owner_that_outlived_it_and_died_is_free),
        THREE(test_lease_beside_one_that_stands_still_is_not_free),
        THREE(test_lease_contender_has_no_lock_between_its_tries),
        THREE(test_lease_of_who_has_just_become_the_owner_is_not_free),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
