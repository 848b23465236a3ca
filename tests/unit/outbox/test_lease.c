/* SPDX-License-Identifier: MIT */
/*
 * The lease, with two relays on one database.  Relay a starts as the owner and
 * relay b as the standby.  Time is simulated; the file locks are real.
 */
#include "outbox/lease.h"

#include <sqlite3.h>

#include "lease_probes.h"

#define CASE(name) CASE_OF(set_up, tear_down, struct pair *p, name)

struct pair {
    struct world w;
    struct relay a, b;
};

static int set_up(void **state)
{
    struct pair *p = calloc(1, sizeof(*p));

    assert_non_null(p);
    world_make(&p->w);
    start_relay(&p->a, &p->w);
    relay_run_ms(&p->a, 10);
    assert_true(is_owner(&p->a));
    start_relay(&p->b, &p->w);
    *state = p;
    return 0;
}

static int tear_down(void **state)
{
    struct pair *p = *state;

    close_if_open(&p->a);
    close_if_open(&p->b);
    world_remove(&p->w);
    free(p);
    return 0;
}

static void run_both(struct pair *p, int64_t ms)
{
    for (int64_t at = 0; at < ms; at += STEP_MS) {
        relay_step(&p->a);
        run_alone(&p->b, STEP_MS);
    }
}

static int64_t saved_cursor(struct pair *p)
{
    return sql_get(
        p->w.t.app, "SELECT acked FROM outbox_cursor WHERE lane = 0");
}

/* Lets relay `a` hang, and runs relay `b` until it has taken over the lease. A
 * message must be waiting, or no takeover happens. */
static void replace_hung_owner(struct pair *p)
{
    run_alone(&p->b, LEASE_MS + 2000);
    assert_true(is_owner(&p->b));
}

static void assert_replacement_noticed(const struct relay *r)
{
    assert_has(r->log, "another relay took destination main over");
    assert_int_equal(times_acquired(r), 1);
    assert_int_equal(r->link->state, LINK_OFF);
}

/* ---- acquiring ---- */

CASE(test_first_relay_acquires_the_lease_at_once)
{
    assert_int_equal(stored_epoch(&p->w), 1);
    assert_string_equal(
        sql_text(p->w.t.app,
            "SELECT length(owner), hex(boot), lease_until FROM outbox_dest"),
        "16|01010101010101010101010101010101|90000");
    assert_true(is_locked(&p->w, LEASE_FIRST));
    assert_false(is_locked(&p->w, LEASE_SECOND));
    assert_false(is_locked(&p->w, LEASE_STANDBY));
}

CASE(test_second_relay_stands_by_and_logs_it_once)
{
    run_both(p, 5000);
    assert_int_equal(times_acquired(&p->b), 0);
    assert_int_equal(p->b.out->connects, 0);
    assert_int_equal(stored_epoch(&p->w), 1);
    assert_int_equal(
        times_logged(&p->b, "standing by: another relay owns destination"), 1);
    assert_true(is_locked(&p->w, LEASE_STANDBY));
}

CASE(test_dead_owner_is_replaced_at_the_next_check)
{
    run_both(p, 2000);
    relay_kill(&p->a);
    run_alone(&p->b, NEXT_CHECK_MS);
    assert_true(is_owner(&p->b));
    assert_int_equal(p->b.out->connects, 1);
    assert_int_equal(stored_epoch(&p->w), 2);
    assert_false(is_locked(&p->w, LEASE_STANDBY));
}

static void store_lease_of_another_boot(struct pair *p)
{
    sql_run(p->w.t.app,
        "UPDATE outbox_dest SET boot = zeroblob(16), lease_until = 1 << 50");
}

/* The stored lease is from an earlier boot. So its owner is dead, even if the
 * lease's deadline is still far ahead. */
CASE(test_owner_from_an_earlier_boot_is_replaced_even_if_lock_files_fail)
{
    relay_kill(&p->a);
    store_lease_of_another_boot(p);
    p->w.sim.fails[SIM_LOCK_FILE] = POSTBAG_EIO;
    run_alone(&p->b, NEXT_CHECK_MS);
    assert_true(is_owner(&p->b));
    assert_int_equal(stored_epoch(&p->w), 2);
}

/* The stored lease is from another boot, so its owner is dead. But relay `a` holds
 * the lock file, which means that `a` is about to take the lease. So relay `b`
 * must wait. If both took the lease, both would send, until the replaced one
 * noticed the takeover at its next write to the database. */
CASE(test_standby_does_not_take_over_at_once_while_the_lock_file_is_held)
{
    store_lease_of_another_boot(p);
    run_alone(&p->b, 2000);
    assert_int_equal(times_acquired(&p->b), 0);
    relay_put(&p->b, "t", 1);
    run_alone(&p->b, LEASE_MS + 3000);
    assert_true(is_owner(&p->b));
}

CASE(test_hung_owner_is_replaced_after_a_message_has_waited_for_lease_ms)
{
    run_both(p, 1000);
    relay_put(&p->a, "t", 1);
    run_alone(&p->b, LEASE_MS - 1000);
    assert_int_equal(times_acquired(&p->b), 0);
    run_alone(&p->b, 3000);
    assert_true(is_owner(&p->b));
    assert_string_equal(fake_topics(p->b.out, 0), "t1");
}

/* When a put coalesces older rows, it raises the count of settled rows. The
 * standby must not conclude from that count that the hung relay is making
 * progress. */
CASE(test_hung_owner_is_replaced_even_if_the_waiting_message_keeps_changing)
{
    run_both(p, 1000);
    for (int at = 0; at < 2 * LEASE_MS; at += 1000) {
        sql_run(p->w.t.app, "INSERT INTO outbox(topic, payload, coalesce)"
                            " VALUES ('t', '', 'c')");
        run_alone(&p->b, 1000);
    }
    assert_true(is_owner(&p->b));
}

CASE(test_idle_owner_is_not_replaced)
{
    run_both(p, 1000);
    run_alone(&p->b, (int64_t)10 * LEASE_MS);
    assert_int_equal(times_acquired(&p->b), 0);
    assert_int_equal(stored_epoch(&p->w), 1);
}

CASE(test_lease_counts_as_expired_if_its_deadline_is_implausibly_far_ahead)
{
    relay_put(&p->a, "t", 1);
    sql_run(p->w.t.app, "UPDATE outbox_dest SET lease_until = 1 << 50");
    replace_hung_owner(p);
}

CASE(test_only_one_of_two_standbys_takes_over)
{
    relay_kill(&p->a);
    start_relay(&p->a, &p->w);
    run_both(p, 3000);
    assert_int_equal(times_acquired(&p->a) + times_acquired(&p->b), 1);
    assert_int_equal(stored_epoch(&p->w), 2);
}

CASE(test_standby_takes_over_soon_after_another_writer_frees_the_write_lock)
{
    run_both(p, 2000);
    relay_kill(&p->a);
    sql_run(p->w.t.app, "BEGIN IMMEDIATE");
    run_alone(&p->b, 3000);
    assert_int_equal(times_acquired(&p->b), 0);
    sql_run(p->w.t.app, "ROLLBACK");
    run_alone(&p->b, 200);
    assert_true(is_owner(&p->b));
}

static void raise_epoch(void *db)
{
    sql_run(db, "UPDATE outbox_dest SET epoch = epoch + 1");
}

static void extend_deadline(void *db)
{
    sql_run(db, "UPDATE outbox_dest SET lease_until = lease_until + 1");
}

/* Makes a takeover by relay `b` fail. `change` alters the lease in outbox_dest
 * after `b` has read it, but before `b` begins its transaction. */
static void race_with_takeover(struct pair *p, void (*change)(void *db))
{
    relay_kill(&p->a);
    p->w.sim.at_gate = change;
    p->w.sim.at_gate_ctx = p->w.t.app;
    relay_step(&p->b);
    assert_int_equal(times_acquired(&p->b), 0);
    assert_false(is_locked(&p->w, LEASE_FIRST));
    assert_false(is_locked(&p->w, LEASE_SECOND));
}

CASE(test_takeover_is_abandoned_if_another_relay_took_over_first)
{
    race_with_takeover(p, raise_epoch);
    assert_int_equal(stored_epoch(&p->w), 2);
}

CASE(test_takeover_is_abandoned_if_the_owner_renews_the_lease)
{
    race_with_takeover(p, extend_deadline);
    assert_int_equal(stored_epoch(&p->w), 1);
}

CASE(test_standby_delays_its_takeover_while_file_locking_fails)
{
    relay_kill(&p->a);
    p->w.sim.fails[SIM_LOCK_FILE] = POSTBAG_EIO;
    run_alone(&p->b, 3000);
    assert_int_equal(times_acquired(&p->b), 0);
    assert_int_equal(times_logged(&p->b, "a takeover may be slow"), 1);
    p->w.sim.fails[SIM_LOCK_FILE] = 0;
    run_alone(&p->b, NEXT_CHECK_MS);
    assert_true(is_owner(&p->b));
}

CASE(test_standby_reports_an_error_if_its_destination_was_removed)
{
    relay_kill(&p->a);
    sql_run(p->w.t.app, "DELETE FROM outbox_dest");
    run_alone(&p->b, NEXT_CHECK_MS);
    assert_int_equal(p->b.err, POSTBAG_ENOTFOUND);
    assert_has(p->b.log, "was removed");
}

/* ---- a replaced owner ---- */

CASE(test_replaced_owner_saves_nothing_and_stands_by)
{
    p->a.out->auto_settle = 1;
    relay_put(&p->a, "t", 3);
    /* The broker acknowledges the messages, but the relay does not yet save its
     * cursor. */
    relay_run_ms(&p->a, 10);
    replace_hung_owner(p);
    relay_run_ms(&p->a, 1500);
    assert_replacement_noticed(&p->a);
    assert_int_equal(saved_cursor(p), 0);
    (void)fake_settle_all(p->b.out, 0);
    run_both(p, 5000);
    assert_replacement_noticed(&p->a);
    assert_int_equal(saved_cursor(p), 3);
    assert_int_equal(stored_epoch(&p->w), 2);
}

/* A relay learns that it was replaced when it writes to the database. But
 * sending a row that is already reserved needs no write. So once the lease's
 * deadline has passed, the relay must check the lease before it sends. */
CASE(test_replaced_owner_sends_no_reserved_rows)
{
    p->a.out->auto_settle = 1;
    relay_put(&p->a, "s", 1);
    relay_run_ms(&p->a, 3000);
    relay_put(&p->a, "t", 1);
    assert_true(sql_get(
        p->w.t.app, "SELECT sent_hi > 10 FROM outbox_cursor WHERE lane = 0"));
    replace_hung_owner(p);
    relay_put(&p->a, "u", 5);
    relay_step(&p->a);
    assert_string_equal(fake_topics(p->a.out, 0), "s1");
    assert_replacement_noticed(&p->a);
}

CASE(test_replaced_owner_can_take_over_again)
{
    relay_put(&p->a, "t", 1);
    replace_hung_owner(p);
    run_both(p, 2000);
    assert_replacement_noticed(&p->a);
    relay_kill(&p->b);
    p->a.out->auto_settle = 1;
    relay_run_ms(&p->a, 5000);
    assert_true(is_owner(&p->a));
    assert_int_equal(stored_epoch(&p->w), 3);
    assert_int_equal(saved_cursor(p), 1);
}

CASE(test_idle_new_owner_takes_the_lock_file_that_the_old_owner_releases)
{
    p->b.out->auto_settle = 1;
    relay_put(&p->a, "t", 1);
    replace_hung_owner(p);
    assert_true(is_locked(&p->w, LEASE_SECOND));
    assert_false(postbag__held_queue_has_work(&p->b.sender->held));
    relay_step(&p->a);
    assert_false(is_locked(&p->w, LEASE_FIRST));
    relay_idle_ms(&p->b, NEXT_CHECK_MS);
    assert_true(is_locked(&p->w, LEASE_FIRST));
    relay_run_ms(&p->a, 5000);
    assert_replacement_noticed(&p->a);
    assert_int_equal(stored_epoch(&p->w), 2);
}

/* ---- renewal ---- */

CASE(test_owner_renews_its_lease_if_messages_wait_and_a_standby_exists)
{
    relay_put(&p->a, "t", 1);
    run_both(p, (int64_t)4 * LEASE_MS);
    assert_int_equal(times_acquired(&p->b), 0);
    assert_true(sql_get(p->w.t.app, "SELECT lease_until FROM outbox_dest") >
                p->w.sim.mono_us / 1000);
    assert_int_equal(stored_epoch(&p->w), 1);
}

CASE(test_owner_skips_lease_renewals_if_there_is_no_standby)
{
    int64_t version;

    relay_kill(&p->b);
    p->a.out->auto_up = 0;
    fake_lose(p->a.out, POSTBAG_ELINK, 0);
    relay_put(&p->a, "t", 1);
    relay_run_ms(&p->a, 2000);
    version = sql_get(p->w.t.app, "PRAGMA data_version");
    relay_run_ms(&p->a, (int64_t)10 * LEASE_MS);
    assert_int_equal(sql_get(p->w.t.app, "PRAGMA data_version"), version);
    assert_true(is_locked(&p->w, LEASE_FIRST));
    assert_int_not_equal(p->a.link->state, LINK_OFF);
}

/* ---- transactions that check the lease ---- */

static void assert_nothing_held(struct pair *p)
{
    assert_false(postbag__in_transaction(&p->a.e.db));
    assert_int_equal(p->w.sim.open_gates, 0);
}

CASE(test_transaction_holds_the_in_process_writer_lock_until_it_ends)
{
    struct lease *l = &p->a.e.lease;

    assert_ok(postbag__lease_begin(l, DB_NORMAL));
    assert_int_equal(p->w.sim.open_gates, 1);
    assert_int_equal(postbag__lease_begin(l, DB_NORMAL), POSTBAG_EBUSY);
    assert_ok(postbag__lease_end(l, POSTBAG_OK));
    assert_nothing_held(p);
    assert_ok(postbag__lease_begin(l, DB_FULL));
    postbag__lease_rollback(l);
    assert_nothing_held(p);
}

CASE(test_transaction_that_fails_to_begin_leaves_no_lock_held)
{
    struct lease *l = &p->a.e.lease;

    raise_epoch(p->w.t.app);
    assert_int_equal(postbag__lease_begin(l, DB_NORMAL), POSTBAG_EFENCED);
    assert_nothing_held(p);
    sql_run(p->w.t.app, "BEGIN IMMEDIATE");
    assert_int_equal(postbag__lease_begin(l, DB_NORMAL), POSTBAG_EBUSY);
    sql_run(p->w.t.app, "ROLLBACK");
    assert_nothing_held(p);
}

static int commit_other_writer(void *db, int earlier_calls)
{
    sql_run(db, "COMMIT");
    return earlier_calls == 0;
}

CASE(test_owner_that_is_replaced_while_waiting_for_the_write_lock_cannot_write)
{
    struct sqlite3 *engine = p->a.e.db.handle;

    sql_run(p->w.t.app, "BEGIN IMMEDIATE");
    raise_epoch(p->w.t.app);
    (void)sqlite3_busy_handler(engine, commit_other_writer, p->w.t.app);
    assert_int_equal(
        postbag__lease_begin(&p->a.e.lease, DB_NORMAL), POSTBAG_EFENCED);
    assert_nothing_held(p);
    (void)sqlite3_busy_handler(engine, NULL, NULL);
}

/* ---- a start that fails just after the lease was acquired ---- */

static int refuse_one_write_in_epoch_2(void *ctx, enum sim_call call)
{
    struct world *w = ctx;

    if (call != SIM_GATE_ENTER || stored_epoch(w) != 2)
        return 0;
    w->sim.decide = NULL;
    return POSTBAG_EBUSY;
}

/* Opens relay `a` again, and arranges that its start will fail just after it
 * acquires the lease. At that point the relay writes to the database to turn
 * receipts on, and the simulated port refuses that write once. */
static void prepare_a_failed_start(struct pair *p)
{
    relay_kill(&p->b);
    relay_init(&p->a, &p->w);
    p->a.options.receipt_topic = "receipts";
    p->a.options.source = "gw";
    relay_open(&p->a);
    p->w.sim.decide = refuse_one_write_in_epoch_2;
    p->w.sim.decide_ctx = &p->w;
}

static void restart_with_a_failed_start(struct pair *p)
{
    prepare_a_failed_start(p);
    relay_run_ms(&p->a, 3000);
    assert_int_equal(times_acquired(&p->a), 2);
    assert_true(is_owner(&p->a));
    assert_true(fake_count(p->a.out, "t1") > 0);
}

/* Returns the number of lanes that have a crash mark. After a crash, a relay
 * stores a message's seq in the column `tried` before it sends the message.
 * That mark shows whether the message causes the next crash. */
static int64_t crash_marks(struct pair *p)
{
    return sql_get(p->w.t.app, "SELECT sum(tried > 0) FROM outbox_cursor");
}

CASE(test_failed_start_after_a_clean_stop_does_not_count_as_a_crash)
{
    relay_put(&p->a, "t", 1);
    relay_run_ms(&p->a, 10);
    relay_close(&p->a);
    restart_with_a_failed_start(p);
    assert_int_equal(crash_marks(p), 0);
    assert_int_equal(p->a.e.shared.meter.takeovers, 0);
}

CASE(test_failed_start_does_not_hide_an_earlier_crash)
{
    relay_put(&p->a, "t", 1);
    relay_run_ms(&p->a, 10);
    relay_kill(&p->a);
    restart_with_a_failed_start(p);
    assert_int_equal(crash_marks(p), 1);
    assert_int_equal(p->a.e.shared.meter.takeovers, 1);
}

/* ---- stopping ---- */

static int64_t owners(struct pair *p)
{
    return sql_get(p->w.t.app, "SELECT count(owner) FROM outbox_dest");
}

CASE(test_stop_after_a_failed_start_frees_the_lease)
{
    relay_close(&p->a);
    prepare_a_failed_start(p);
    relay_run_ms(&p->a, 100);
    assert_int_equal(owners(p), 1);
    relay_close(&p->a);
    assert_int_equal(owners(p), 0);
}

CASE(test_stop_logs_a_warning_if_the_database_stays_locked)
{
    sql_run(p->w.t.app, "BEGIN IMMEDIATE");
    relay_close(&p->a);
    sql_run(p->w.t.app, "COMMIT");
    assert_int_equal(times_logged(&p->a, "this stop counts as a crash"), 1);
}

int main(void)
{
    return run_cases();
}
