/* SPDX-License-Identifier: MIT */
/* Tests how the public API adds and removes destinations, and when it refuses
 * to. */
#include "base/mem.h"
#include "outbox/lease.h"
#include "postbag/admin.h"
#include "sim_port.h"
#include "tempdb.h"
#include "unit.h"

#define CASE(name) CASE_OF(set_up, tear_down, struct world *w, name)

struct world {
    struct tempdb t;
    struct sim_port sim;
    struct postbag_admin *a;
};

static int set_up(void **state)
{
    static struct world w;
    struct postbag_admin_config c = {.struct_size = sizeof(c),
        .db_path = w.t.path,
        .port = &w.sim.port,
        .writable = 1};

    memset(&w, 0, sizeof(w));
    tempdb_make_outbox(&w.t);
    sim_port_init(&w.sim);
    assert_ok(postbag_admin_open(&w.a, &c, NULL));
    assert_ok(postbag_admin_dest_add(w.a, "cloud", POSTBAG_FROM_NOW));
    *state = &w;
    return 0;
}

static int tear_down(void **state)
{
    struct world *w = *state;

    postbag_admin_close(w->a);
    tempdb_remove(&w->t);
    return 0;
}

static int64_t count(struct world *w)
{
    return sql_get(w->t.app, "SELECT count(*) FROM outbox_dest");
}

CASE(test_removing_a_destination_fails_while_a_relay_serves_it)
{
    for (int is_second = 0; is_second < 2; is_second++) {
        char *path = postbag__lease_lock_path(w->t.path, "cloud", is_second);
        struct postbag_lock *lock;

        assert_ok(w->sim.port.lock_file(w->sim.port.ctx, path, &lock));
        assert_int_equal(
            postbag_admin_dest_remove(w->a, "cloud"), POSTBAG_ESTATE);
        assert_has(postbag_admin_fault(w->a)->text,
            "a relay owns destination cloud: stop it first");
        assert_int_equal(count(w), 2);
        w->sim.port.unlock_file(w->sim.port.ctx, lock);
        postbag__free(path);
    }
}

/* The removal must release the destination's locks. Otherwise a relay could not
 * serve a new destination with the same name. */
CASE(test_removing_a_destination_releases_its_lock_files)
{
    assert_ok(postbag_admin_dest_remove(w->a, "cloud"));
    assert_int_equal(count(w), 1);
    for (int is_second = 0; is_second < 2; is_second++) {
        char *path = postbag__lease_lock_path(w->t.path, "cloud", is_second);
        struct postbag_lock *lock;

        assert_ok(w->sim.port.lock_file(w->sim.port.ctx, path, &lock));
        w->sim.port.unlock_file(w->sim.port.ctx, lock);
        postbag__free(path);
    }
}

CASE(test_destination_is_not_removed_if_locking_its_file_fails)
{
    w->sim.fails[SIM_LOCK_FILE] = POSTBAG_EIO;
    assert_int_equal(postbag_admin_dest_remove(w->a, "cloud"), POSTBAG_EIO);
    assert_int_equal(count(w), 2);
}

CASE(test_add_and_remove_refuse_invalid_arguments)
{
    assert_int_equal(
        postbag_admin_dest_add(w->a, NULL, POSTBAG_FROM_NOW), POSTBAG_EINVAL);
    assert_int_equal(postbag_admin_dest_add(w->a, "x", (enum postbag_from)2),
        POSTBAG_EINVAL);
    assert_int_equal(
        postbag_admin_dest_add(w->a, "a/b", POSTBAG_FROM_NOW), POSTBAG_EINVAL);
    assert_int_equal(postbag_admin_dest_remove(w->a, NULL), POSTBAG_EINVAL);
    assert_int_equal(
        postbag_admin_dest_remove(w->a, "../x"), POSTBAG_ENOTFOUND);
    assert_int_equal(count(w), 2);
}

int main(void)
{
    return run_cases();
}
