/* SPDX-License-Identifier: MIT */
/*
 * A command must be on disk before its PUBACK is sent. Its state `done` must reach
 * the disk together with its effect. These tests check both by counting WAL syncs.
 */
#include "wal_syncs.h"

#include "inbox/inbox_errors.h"
#include "inbox_script.h"

#define CASE(name) CASE_OF(set_up, tear_down, struct inbox_world *w, name)

static int deliver(struct inbox_world *w, const char *id)
{
    wal_syncs = 0;
    return world_deliver_on(w, "cmd/a", id, NULL, "go");
}

static int64_t commands(struct inbox_world *w)
{
    return temp_db_get(&w->t, "SELECT count(*) FROM inbox");
}

CASE(test_command_is_synced_before_every_puback)
{
    /* The first command also creates the WAL, so its syncs are not checked. */
    assert_int_equal(deliver(w, "0"), POSTBAG_OK);
    assert_int_equal(deliver(w, "1"), POSTBAG_OK);
    assert_int_equal(wal_syncs, 1);
    /*
     * A duplicate is synced too, in case the first copy has not reached the disk.
     */
    for (int again = 0; again < 3; again++) {
        assert_int_equal(deliver(w, "1"), POSTBAG_OK);
        assert_int_equal(wal_syncs, 1);
    }
    assert_int_equal(commands(w), 2);
}

CASE(test_command_is_not_acknowledged_if_its_commit_fails)
{
    struct receiver_counts counts;

    wal_syncs_fail = 1;
    assert_int_equal(deliver(w, "1"), POSTBAG_EIO);
    wal_syncs_fail = 0;
    postbag__receiver_counts(w->receiver, &counts);
    assert_int_equal(counts.nacks, 1);
    assert_int_equal(counts.accepted, 0);
}

CASE(test_handling_a_command_syncs_the_wal_once)
{
    warm_up_handler(w);
    world_deliver(w, "1", NULL);
    wal_syncs = 0;
    assert_int_equal(world_run_one(w), 1);
    assert_int_equal(effects(w), 1);
    assert_int_equal(wal_syncs, 1);
}

CASE(test_rejecting_a_command_syncs_the_wal_once)
{
    warm_up_handler(w);
    script.outcome = POSTBAG_REJECT;
    world_deliver(w, "1", NULL);
    wal_syncs = 0;
    assert_int_equal(world_run_one(w), 1);
    assert_int_equal(in_state(w, "dead"), 1);
    assert_int_equal(wal_syncs, 1);
}

CASE(test_scheduling_a_retry_does_not_sync_the_wal)
{
    warm_up_handler(w);
    script.outcome = POSTBAG_RETRY;
    world_deliver(w, "1", NULL);
    wal_syncs = 0;
    assert_int_equal(world_run_one(w), 1);
    assert_int_equal(in_state(w, "due"), 1);
    assert_int_equal(wal_syncs, 0);
}

/* If a power cut undid this failure, its attempt would look like a second crash. */
CASE(test_retry_is_synced_if_its_attempt_follows_a_crash)
{
    w->max_attempts = 0;
    world_restart(w);
    script.outcome = POSTBAG_RETRY;
    world_deliver(w, "1", NULL);
    assert_ok(postbag__exec(&w->t.db,
        "UPDATE inbox SET attempts = 1, error = '" INBOX_CRASHED "'"));
    wal_syncs = 0;
    assert_int_equal(world_run_one(w), 1);
    assert_int_equal(in_state(w, "due"), 1);
    assert_int_equal(wal_syncs, 2); /* the attempt and its result */
}

int main(void)
{
    wal_syncs_install();
    return run_cases();
}
