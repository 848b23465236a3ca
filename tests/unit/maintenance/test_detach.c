/* SPDX-License-Identifier: MIT */
/* ctest: quick slow_asan */
/* Tests detaching. A destination that lags far behind keeps the log from being
 * purged. The relay of another destination then drops the lagging one's backlog.
 * The dropped rows are recorded exactly, and the lagging destination resumes after
 * them. */
#include "maintenance/detach.h"

#include <sqlite3.h>
#include <stdlib.h>

#include "db_invariants.h"
#include "outbox/dest_store.h"
#include "query/status_store.h"
#include "receipt_steps.h"
#include "relay.h"
#include "schema/schema.h"
#include "unit.h"

#define CASE(name) CASE_OF(set_up, tear_down, struct pair *p, name)

enum { MINUTE_MS = 60 * 1000, HOUR_S = 3600 };

/* Relay `a` serves the destination "main", and its messages are acknowledged at
 * once.  A test may open relay `b`, which serves the destination "cloud". */
struct pair {
    struct world w;
    struct relay a, b;
};

static int set_up(void **state)
{
    struct pair *p = calloc(1, sizeof(*p));
    struct db db;

    assert_non_null(p);
    world_make(&p->w);
    assert_ok(postbag__db_borrow(&db, p->w.t.app, NULL));
    assert_ok(postbag__schema_add_dest(&db, "cloud"));
    postbag__db_give_back(&db);
    relay_init(&p->a, &p->w);
    p->a.out->auto_settle = 1;
    relay_init(&p->b, &p->w);
    p->b.options.dest = "cloud";
    *state = p;
    return 0;
}

static void close_relay(struct relay *r)
{
    if (r->is_open)
        relay_close(r);
    else if (r->out != NULL)
        r->out->base.ops->destroy(&r->out->base);
}

static int tear_down(void **state)
{
    struct pair *p = *state;

    close_relay(&p->a);
    close_relay(&p->b);
    assert_db_valid(&p->w.t);
    world_remove(&p->w);
    free(p);
    return 0;
}

/* Opens the relay of "main" with these detach limits.  Runs it past its first
 * minute, in which it detaches no destination. */
static void open_a(struct pair *p, uint32_t after_s, uint32_t after_bytes)
{
    p->a.options.detach_after_s = after_s;
    p->a.options.detach_after_bytes = after_bytes;
    relay_open(&p->a);
    relay_run_ms(&p->a, MINUTE_MS + 100);
}

static void put(struct pair *p, int count, int priority, const char *dest)
{
    sql_run(p->w.t.app,
        "INSERT INTO outbox(topic, payload, priority, dest, created_ms)"
        " WITH RECURSIVE n(i) AS (VALUES(1) UNION ALL"
        "  SELECT i + 1 FROM n WHERE i < %d)"
        " SELECT 't', '123456789', %d, nullif('%s', ''), %lld FROM n",
        count, priority, dest, (long long)p->w.sim.wall_ms);
}

/* Runs the relay of "main" until it has checked the other destinations for lag. */
static void run_lag_check(struct pair *p)
{
    relay_run_ms(&p->a, 11 * 1000);
}

static const char *lost(struct pair *p)
{
    return sql_text(
        p->w.t.app, "SELECT dest, lo, hi, n, bytes, reason FROM outbox_lost");
}

static struct postbag_status status(struct pair *p, const char *dest)
{
    static const struct moment now;
    struct postbag_status s = {0};
    struct db db;

    assert_ok(postbag__db_borrow(&db, p->w.t.app, NULL));
    assert_ok(postbag__status_read(&db, dest, &now, &s));
    postbag__db_give_back(&db);
    assert_int_equal(s.ledger_gap, 0);
    assert_int_equal(s.dropped,
        sql_get(p->w.t.app,
            "SELECT ifnull(sum(n), 0) FROM outbox_lost WHERE dest = '%s'",
            dest));
    return s;
}

static void assert_detached(struct pair *p, int is_detached)
{
    struct postbag_status s = status(p, "cloud");

    assert_int_equal(s.dropped > 0, is_detached);
    assert_int_equal(
        strstr(p->a.log, "destination cloud is detached") != NULL, is_detached);
}

/* ---- when a destination is detached ---- */

CASE(test_detach_is_off_by_default)
{
    put(p, 300, 0, "");
    open_a(p, 0, 0);
    relay_run_ms(&p->a, 1000 * MINUTE_MS);
    assert_detached(p, 0);
    assert_int_equal(sql_get(p->w.t.app, "SELECT count(*) FROM outbox"), 300);
}

CASE(test_backlog_is_dropped_when_it_reaches_the_byte_limit)
{
    open_a(p, 0, 100);
    put(p, 9, 0, "");
    run_lag_check(p);
    assert_detached(p, 0);
    put(p, 1, 0, "");
    run_lag_check(p);
    assert_detached(p, 1);
    assert_string_equal(lost(p), "cloud|1|10|10|100|detached");
    assert_int_equal(status(p, "cloud").pending, 0);
    assert_int_equal(status(p, "cloud").pending_bytes, 0);
    assert_has(p->a.log, "10 messages (100 bytes)");
}

/* The relay of "cloud" records a delivery after the detaching relay has begun its
 * step.  postbag verify requires that the recorded times never go back. */
CASE(test_detach_is_recorded_as_later_than_a_delivery_during_its_step)
{
    open_a(p, 0, 100);
    p->b.options.keep_s = HOUR_S;
    p->b.out->auto_settle = 1;
    put(p, 1, 0, "");
    relay_open(&p->b);
    int64_t step_us = p->w.sim.mono_us;
    p->a.e.detach.next_us = INT64_MAX;
    relay_run_ms(&p->b, MINUTE_MS);
    relay_close(&p->b);
    put(p, 10, 0, "");
    run_lag_check(p);

    p->a.e.detach.next_us = step_us;
    assert_true(postbag__detach_step(&p->a.e.detach, step_us) >= 0);
    assert_detached(p, 1);
    assert_string_equal(
        sql_text(p->w.t.app, "SELECT upto FROM outbox_acks WHERE dest = 'cloud'"
                             " AND lane = 0 ORDER BY mono_ms DESC LIMIT 1"),
        "11");
}

CASE(test_backlog_is_dropped_when_a_bulk_row_gets_too_old)
{
    open_a(p, HOUR_S, 0);
    put(p, 1, 0, "");
    relay_run_ms(&p->a, 59 * MINUTE_MS);
    put(p, 1, 0, "");
    run_lag_check(p);
    assert_detached(p, 0);
    relay_run_ms(&p->a, MINUTE_MS);
    assert_detached(p, 1);
    assert_string_equal(lost(p), "cloud|1|2|2|20|detached");
}

CASE(test_backlog_is_dropped_when_an_urgent_row_gets_too_old)
{
    open_a(p, HOUR_S, 0);
    put(p, 1, 3, "");
    relay_run_ms(&p->a, 61 * MINUTE_MS);
    assert_string_equal(lost(p), "cloud|1|1|1|10|detached");
}

/* The row was put before the wall clock was set. So the relay must compute the
 * row's age from the time since boot. */
CASE(test_row_age_uses_the_time_since_boot_if_the_wall_clock_was_unset)
{
    open_a(p, HOUR_S, 0);
    sql_run(p->w.t.app,
        "INSERT INTO outbox(topic, payload, created_ms, boot, mono_ms) SELECT"
        " 't', '', 1000, x'01010101010101010101010101010101', %lld",
        (long long)(p->w.sim.mono_us / 1000));
    relay_run_ms(&p->a, 59 * MINUTE_MS);
    assert_detached(p, 0);
    relay_run_ms(&p->a, 2 * MINUTE_MS);
    assert_detached(p, 1);
}

/* The age of these two rows is unknown. Both were put while the wall clock was
 * unset, and neither has the id of the current boot. */
CASE(test_detach_ignores_rows_of_unknown_age)
{
    open_a(p, HOUR_S, 0);
    sql_run(p->w.t.app,
        "INSERT INTO outbox(topic, payload, created_ms, boot, mono_ms) VALUES"
        " ('t', '', 1000, x'02020202020202020202020202020202', 1),"
        " ('t', '', 1000, NULL, NULL)");
    relay_run_ms(&p->a, 90 * MINUTE_MS);
    assert_detached(p, 0);
}

/* A relay detaches nothing in its first minute, because the relays of the other
 * destinations may still be starting. */
CASE(test_relay_detaches_no_destination_in_its_first_minute)
{
    put(p, 20, 0, "");
    p->a.options.detach_after_bytes = 100;
    relay_open(&p->a);
    relay_run_ms(&p->a, 59 * 1000);
    assert_int_equal(status(p, "main").delivered, 20);
    assert_detached(p, 0);
    relay_run_ms(&p->a, 2000);
    assert_detached(p, 1);
}

/* Both destinations are offline. "main" still needs every row, so dropping the
 * backlog of "cloud" would free no space. That backlog must therefore stay. */
CASE(test_offline_relay_does_not_detach_another_destination)
{
    p->a.out->auto_settle = 0;
    open_a(p, HOUR_S, 100);
    put(p, 50, 0, "");
    relay_run_ms(&p->a, 100 * MINUTE_MS);
    assert_detached(p, 0);
}

CASE(test_standby_does_not_detach_another_destination)
{
    struct relay owner;

    relay_init(&owner, &p->w);
    owner.out->auto_settle = 1;
    relay_open(&owner);
    relay_run_ms(&owner, 100);
    open_a(p, 0, 100);
    put(p, 20, 0, "");
    relay_run_ms(&owner, 5000);
    run_lag_check(p);
    assert_int_equal(p->a.e.lease.is_owner, 0);
    assert_detached(p, 0);
    relay_close(&owner);
}

/* ---- which rows are dropped ---- */

/* Rows that are still pending for "main" must stay in the log. Dropping them for
 * "cloud" would free no space, so the detach keeps them. */
CASE(test_detach_keeps_rows_that_another_destination_still_needs)
{
    open_a(p, 0, 100);
    put(p, 15, 0, "");
    relay_run_ms(&p->a, 2000);
    p->a.out->auto_settle = 0;
    put(p, 5, 0, "");
    put(p, 2, 1, "");
    run_lag_check(p);
    assert_string_equal(lost(p), "cloud|1|15|15|150|detached");
    assert_int_equal(status(p, "cloud").pending, 7);
    assert_string_equal(
        sql_text(p->w.t.app, "SELECT DISTINCT state FROM outbox_status"
                             " WHERE dest = 'cloud' AND seq > 15"),
        "pending");
}

/* The ranges in outbox_lost cover only dropped rows.  They leave out held rows and
 * rows for other destinations. */
CASE(test_detach_records_exact_ranges_of_each_lane)
{
    put(p, 2, 0, "");      /* seq 1 and 2 */
    put(p, 1, 0, "main");  /* seq 3 */
    put(p, 2, 0, "cloud"); /* seq 4 and 5 */
    put(p, 1, 2, "");      /* seq 6 */
    put(p, 2, 0, "");      /* seq 7 and 8; row 8 is held below */
    put(p, 1, 2, "main");  /* seq 9 */
    sql_run(p->w.t.app,
        "INSERT INTO outbox_held(dest, seq, state, id, topic, payload,"
        " priority, retain, created_ms) SELECT 'cloud', seq, 'retry', id,"
        " topic, payload, 0, 0, 1 FROM outbox WHERE seq = 8");
    open_a(p, 0, 30);
    assert_string_equal(
        sql_text(p->w.t.app, "SELECT lo, hi, n, bytes FROM outbox_lost"
                             " ORDER BY lo"),
        "1|2|2|20 4|6|3|30 7|7|1|10");
    assert_int_equal(status(p, "cloud").passed, 2);
    assert_int_equal(status(p, "cloud").held, 1);
    assert_string_equal(
        sql_text(p->w.t.app, "SELECT lane, acked, sent_hi, settled_rows, "
                             "settled_bytes, dropped FROM outbox_cursor"
                             " WHERE dest = 'cloud' AND lane IN (0, 2)"),
        "0|9|9|7|70|5 2|9|9|2|20|1");
    assert_string_equal(
        sql_text(p->w.t.app, "SELECT state FROM outbox_status"
                             " WHERE dest = 'cloud' ORDER BY seq"),
        "dropped dropped passed dropped dropped dropped dropped retry passed");
}

CASE(test_rows_for_another_destination_do_not_cause_a_detach)
{
    open_a(p, 0, 100);
    put(p, 300, 0, "main");
    relay_run_ms(&p->a, 30000);
    assert_detached(p, 0);
    assert_int_equal(status(p, "cloud").passed, 300);
    assert_in_range(sql_get(p->w.t.app, "SELECT count(*) FROM outbox"), 1, 50);
}

/* Dropping this backlog takes three transactions. Each one raises the lease epoch
 * of "cloud", so the epoch counts them. The relay must log one line for all
 * three. */
CASE(test_detach_of_many_rows_is_recorded_and_logged_once)
{
    const char *first;

    open_a(p, 0, 20480);
    put(p, 3072, 0, "");
    relay_run_ms(&p->a, 30000);
    assert_string_equal(lost(p), "cloud|1|3072|3072|30720|detached");
    assert_in_range(sql_get(p->w.t.app,
                        "SELECT epoch FROM outbox_dest WHERE name = 'cloud'"),
        3, 3);
    first = strstr(p->a.log, "detached: 3072 messages (30720 bytes)");
    assert_non_null(first);
    assert_null(strstr(first + 1, "detached"));
    assert_in_range(sql_get(p->w.t.app, "SELECT count(*) FROM outbox"), 1, 256);
}

CASE(test_detached_rows_are_purged_after_keep_s)
{
    p->a.options.keep_s = 60;
    open_a(p, 0, 100);
    put(p, 600, 0, "");
    run_lag_check(p);
    assert_detached(p, 1);
    assert_int_equal(sql_get(p->w.t.app, "SELECT count(*) FROM outbox"), 600);
    relay_run_ms(&p->a, 2 * MINUTE_MS);
    assert_int_equal(sql_get(p->w.t.app, "SELECT count(*) FROM outbox"), 88);
}

/* No relay serves "cloud", so its backlog fills the outbox.  Once that backlog is
 * dropped, puts succeed again. */
CASE(test_detach_lets_puts_succeed_again_at_the_size_limit)
{
    p->a.options.max_rows = 22; /* bulk may use 20 of the 22 rows */
    open_a(p, 0, 150);
    put(p, 20, 0, "");
    relay_run_ms(&p->a, 2000);
    sql_fails(p->w.t.app, "outbox is full",
        "INSERT INTO outbox(topic, payload) VALUES ('t', '')");
    run_lag_check(p);
    put(p, 20, 0, "");
    assert_detached(p, 1);
}

CASE(test_detach_changes_nothing_if_the_loss_cannot_be_recorded)
{
    sql_run(p->w.t.app, "CREATE TRIGGER no BEFORE INSERT ON outbox_lost BEGIN"
                        " SELECT RAISE(ABORT, 'no'); END");
    open_a(p, 0, 100);
    put(p, 20, 0, "");
    run_lag_check(p);
    assert_detached(p, 0);
    assert_int_equal(status(p, "cloud").pending, 20);
    assert_int_equal(sql_get(p->w.t.app, "SELECT sum(epoch) FROM outbox_dest"),
        1); /* only the epoch of "main" has risen */
    sql_run(p->w.t.app, "DROP TRIGGER no");
    run_lag_check(p);
    assert_detached(p, 1);
    assert_has(p->a.log, "20 messages (200 bytes)");
}

CASE(test_running_detach_stops_without_error_if_its_destination_is_removed)
{
    struct db db;

    open_a(p, 0, 20480);
    put(p, 3000, 0, "");
    while (p->a.e.detach.rows == 0) {
        sim_pass_ms(&p->w.sim, 100);
        relay_step(&p->a);
    }
    assert_ok(postbag__db_borrow(&db, p->w.t.app, NULL));
    assert_ok(postbag__dest_remove(&db, "cloud"));
    postbag__db_give_back(&db);
    run_lag_check(p);
    assert_int_equal(p->a.e.detach.is_running, 0);
    assert_int_equal(p->a.err, POSTBAG_OK);
}

/* ---- overflow = drop_oldest ---- */

static void open_dropping(struct pair *p, uint32_t rows, uint32_t bytes)
{
    p->a.options.max_rows = rows;
    p->a.options.max_bytes = bytes;
    p->a.options.overflow = "drop_oldest";
    relay_open(&p->a);
}

/* Puts `count` messages of ten bytes each, at ten messages per second. */
static void put_steadily(struct pair *p, int count, int priority)
{
    for (int i = 0; i < count; i += 10) {
        put(p, 10, priority, "");
        relay_run_ms(&p->a, 1000);
    }
    relay_run_ms(&p->a, 2000);
}

/* Overfills the outbox, whose limit allows 350 bulk messages.  Checks that "main"
 * gets all messages, and that the offline "cloud" loses only its oldest bulk
 * ones. */
static void assert_only_cloud_loses(struct pair *p)
{
    put_steadily(p, 10, 2);
    put_steadily(p, 800, 0);
    assert_int_equal(status(p, "main").delivered, 810);
    assert_in_range(status(p, "cloud").pending, 284, 306);
    assert_string_equal(sql_text(p->w.t.app,
                            "SELECT dest, lo, hi - n, reason FROM outbox_lost"),
        "cloud|11|10|detached");
    assert_int_equal(
        sql_get(p->w.t.app, "SELECT count(*) FROM outbox_status"
                            " WHERE dest = 'cloud' AND state = 'published'"),
        0);
}

CASE(test_with_drop_oldest_only_the_offline_destination_loses_rows_at_max_rows)
{
    open_dropping(p, 400, 0);
    assert_only_cloud_loses(p);
}

CASE(test_with_drop_oldest_only_the_offline_destination_loses_rows_at_max_bytes)
{
    open_dropping(p, 100000, 4000);
    assert_only_cloud_loses(p);
}

/* Puts `bursts` times `size` messages, with a burst every 10 ms.  A refused put
 * fails the test. */
static void assert_bursts_pass(struct pair *p, int bursts, int size)
{
    for (int i = 0; i < bursts; i++) {
        put(p, size, 0, "");
        relay_run_ms(&p->a, 10);
    }
    relay_run_ms(&p->a, 2000);
    assert_int_equal(status(p, "main").delivered, bursts * size);
}

CASE(test_fast_puts_succeed_at_max_rows_despite_an_offline_destination)
{
    open_dropping(p, 2000, 0);
    assert_bursts_pass(p, 40, 50);
    assert_in_range(status(p, "cloud").pending, 1421, 1531);
}

CASE(test_fast_puts_succeed_at_max_bytes_despite_an_offline_destination)
{
    open_dropping(p, 0, 20000);
    assert_bursts_pass(p, 40, 50);
    assert_in_range(status(p, "cloud").pending, 1421, 1531);
}

/* max_bytes allows 87 bulk messages, and dropping rows of "cloud" keeps an
 * eighth of that room free. But "main" saves its cursor only after 26 messages,
 * which is more than that eighth. Puts must succeed even so. */
CASE(test_puts_succeed_despite_an_offline_destination_and_an_unsaved_cursor)
{
    open_dropping(p, 0, 1000);
    assert_bursts_pass(p, 50, 2);
    assert_in_range(status(p, "cloud").pending, 70, 76);
}

/* After an outage of both destinations, one of them is always a little ahead.
 * That must not cause a detach of the other, even if the outbox is full. */
CASE(test_destination_that_is_a_little_behind_in_a_full_outbox_loses_nothing)
{
    p->a.out->auto_settle = 0;
    open_dropping(p, 2000, 0);
    put(p, 1750, 0, "");
    for (int i = 0; i < 8; i++) {
        relay_run_ms(&p->a, 100);
        (void)fake_settle_all(p->a.out, 0);
    }
    relay_run_ms(&p->a, 2000);
    assert_in_range(status(p, "main").delivered, 64, 800);
    assert_string_equal(lost(p), "");
}

CASE(test_offline_relay_resumes_after_its_oldest_rows_were_dropped)
{
    int64_t dropped;

    relay_open(&p->b);
    put(p, 10, 0, "");
    relay_run_ms(&p->b, 10);
    open_dropping(p, 400, 0);
    put_steadily(p, 500, 0);
    dropped = status(p, "cloud").dropped;
    p->b.out->auto_settle = 1;
    (void)fake_settle_all(p->b.out, 0);
    relay_run_ms(&p->b, 2 * MINUTE_MS);
    assert_int_equal(status(p, "cloud").delivered, 510 - dropped);
    assert_int_equal(status(p, "main").delivered, 510);
}

CASE(test_urgent_backlog_is_kept_if_overflow_is_set_to_drop_oldest)
{
    open_dropping(p, 400, 0);
    put_steadily(p, 390, 1);
    run_lag_check(p);
    assert_string_equal(lost(p), "");
    assert_int_equal(sql_get(p->w.t.app,
                         "SELECT epoch FROM outbox_dest WHERE name = 'cloud'"),
        0);
}

CASE(test_offline_destination_loses_no_row_if_overflow_is_set_to_reject)
{
    p->a.options.max_rows = 400;
    relay_open(&p->a);
    put_steadily(p, 350, 0);
    run_lag_check(p);
    assert_string_equal(lost(p), "");
}

/* ---- the relay of the detached destination ---- */

/* The relay of "cloud" runs, but its broker does not answer.  Its messages in
 * flight count as dropped even if they are acknowledged later.  Messages that are
 * put after the detach are sent. */
CASE(test_detach_also_drops_rows_that_are_in_flight)
{
    size_t sent;

    relay_open(&p->b);
    put(p, 12, 0, "");
    relay_run_ms(&p->b, 10);
    sent = p->b.out->count;
    assert_int_equal(sent, 12);
    open_a(p, 0, 100);
    assert_detached(p, 1);
    (void)fake_settle_all(p->b.out, 0);
    relay_run_ms(&p->b, 2000);
    assert_has(p->b.log, "took destination cloud over");
    assert_int_equal(status(p, "cloud").delivered, 0);
    relay_run_ms(&p->b, 5000);
    put(p, 1, 0, "");
    p->b.out->auto_settle = 1;
    relay_run_ms(&p->b, 5000);
    assert_int_equal(p->b.out->count, sent + 1);
    assert_int_equal(status(p, "cloud").delivered, 1);
    assert_int_equal(status(p, "cloud").dropped, 12);
}

/* Detaches the running relay of "cloud", and stops it cleanly after `run_ms`.
 * Returns the number of crashes that the next relay counts. */
static int64_t crashes_after_detach_and_stop(struct pair *p, int run_ms)
{
    relay_open(&p->b);
    put(p, 12, 0, "");
    relay_run_ms(&p->b, 10);
    open_a(p, 0, 100);
    assert_detached(p, 1);
    if (run_ms > 0) {
        (void)fake_settle_all(p->b.out, 0);
        relay_run_ms(&p->b, run_ms);
    }
    assert_int_equal(p->b.e.lease.is_owner, run_ms == 0);
    relay_close(&p->b);
    relay_init(&p->b, &p->w);
    p->b.options.dest = "cloud";
    relay_open(&p->b);
    relay_run_ms(&p->b, 10);
    assert_true(p->b.e.lease.is_owner);
    return p->b.e.shared.meter.takeovers;
}

CASE(test_stop_before_the_relay_notices_a_detach_is_not_a_crash)
{
    assert_int_equal(crashes_after_detach_and_stop(p, 0), 0);
}

CASE(test_stop_just_after_the_relay_notices_a_detach_is_not_a_crash)
{
    assert_int_equal(crashes_after_detach_and_stop(p, 500), 0);
}

CASE(test_destination_that_keeps_up_is_not_detached)
{
    int64_t epoch;

    p->b.out->auto_settle = 1;
    relay_open(&p->b);
    relay_run_ms(&p->b, 100);
    open_a(p, 60, 100);
    epoch = p->b.e.lease.epoch;
    for (int i = 0; i < 20; i++) {
        put(p, 5, i % 4, "");
        relay_run_ms(&p->b, 5000);
        relay_run_ms(&p->a, 5000);
    }
    assert_detached(p, 0);
    assert_int_equal(sql_get(p->w.t.app,
                         "SELECT epoch FROM outbox_dest WHERE name = 'cloud'"),
        epoch);
    assert_int_equal(status(p, "cloud").delivered, 100);
}

CASE(test_detach_keeps_unconfirmed_rows_as_dead_letters)
{
    struct db db;

    put(p, 1000, 0, "");
    assert_ok(postbag__db_open(&db, p->w.t.path, DB_WRITE, DB_NORMAL, 0));
    receipts_on(&db, "cloud");
    deliver(&db, "cloud", 0, 300);
    postbag__db_close(&db);
    open_a(p, 0, 100);
    run_lag_check(p);
    assert_string_equal(lost(p), "cloud|301|1000|700|7000|detached");
    assert_int_equal(status(p, "cloud").dead, 300);
    assert_int_equal(status(p, "cloud").unconfirmed, 0);
    assert_in_range(sql_get(p->w.t.app, "SELECT count(*) FROM outbox"), 1, 256);
}

/* ---- waiting for a fuller batch must not cause a detach ---- */

static void open_waiting_b(struct pair *p)
{
    p->b.options.batch_max = 100;
    p->b.options.batch_wait_ms = HOUR_S * 1000;
    p->b.out->auto_settle = 1;
    relay_open(&p->b);
    relay_run_ms(&p->b, 100);
}

static void run_both_s(struct pair *p, int seconds)
{
    for (int i = 0; i < seconds; i += 2) {
        relay_run_ms(&p->b, 1000);
        relay_run_ms(&p->a, 1000);
    }
}

static void assert_waits_then_arrives(struct pair *p, int wait_s, int more_s)
{
    run_both_s(p, wait_s);
    assert_int_equal(p->b.out->count, 0);
    run_both_s(p, more_s);
    assert_detached(p, 0);
    assert_int_equal(status(p, "cloud").delivered, 1);
}

CASE(test_waiting_batch_is_sent_before_detach_after_s_is_reached)
{
    open_a(p, 120, 0);
    open_waiting_b(p);
    put(p, 1, 0, "");
    assert_waits_then_arrives(p, 50, 100);
}

CASE(test_setting_detach_after_s_shortens_the_wait_of_a_pending_batch)
{
    open_waiting_b(p);
    put(p, 1, 0, "");
    relay_run_ms(&p->b, 10 * MINUTE_MS);
    p->a.options.detach_after_s = 120;
    relay_open(&p->a);
    assert_waits_then_arrives(p, 0, 80);
}

/* The relay of "cloud" delays the first row to wait for a fuller batch, so its
 * cursor cannot advance. Every later row then counts as backlog of "cloud", even a
 * row that is only for "main". The relay must send the batch before this backlog
 * reaches detach_after_bytes, or "cloud" would be detached. */
CASE(test_waiting_batch_is_sent_before_detach_after_bytes_is_reached)
{
    open_a(p, 0, 1000);
    p->b.options.detach_after_bytes = 1000;
    open_waiting_b(p);
    put(p, 1, 0, "");
    for (int i = 0; i < 6; i++) {
        put(p, 20, 0, "main");
        run_both_s(p, 12);
        assert_int_equal(p->b.out->count, i >= 2);
    }
    assert_detached(p, 0);
}

CASE(test_batch_is_not_sent_early_once_detach_after_s_is_turned_off)
{
    open_a(p, 60, 0);
    relay_close(&p->a);
    relay_init(&p->a, &p->w);
    open_a(p, 0, 0);
    open_waiting_b(p);
    put(p, 1, 0, "");
    relay_run_ms(&p->b, 10 * MINUTE_MS);
    assert_int_equal(p->b.out->count, 0);
}

int main(void)
{
    return run_cases();
}
