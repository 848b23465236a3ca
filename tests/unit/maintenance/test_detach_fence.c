/* SPDX-License-Identifier: MIT */
/* Tests that a detach costs the slow destination only the dropped rows. Here "main" is
 * the slow one. It uses receipts, and the relay of "cloud" detaches it. */
#include "admin/resend_store.h"
#include "mock_consumer.h"
#include "schema/schema.h"

#define CASE(name) CASE_OF(set_up, tear_down, struct bench *b, name)

static struct relay cloud;

/* Opens both relays, with room for 200 rows in the outbox. */
static struct relay *open_both(struct bench *b)
{
    struct db db;

    assert_ok(postbag__db_borrow(&db, b->w.t.app, NULL));
    assert_ok(postbag__schema_add_dest(&db, "cloud"));
    postbag__db_give_back(&db);
    relay_init(&cloud, &b->w);
    cloud.options.dest = "cloud";
    cloud.out->auto_settle = 1;
    cloud.options.max_rows = b->r.options.max_rows = 200;
    cloud.options.overflow = b->r.options.overflow = "drop_oldest";
    relay_open(&cloud);
    relay_run_ms(&cloud, 100);
    return bench_up(b);
}

/* Puts ten alarms, of which five have a TTL. */
static void put_alarms(struct bench *b)
{
    for (int i = 0; i < 10; i++)
        sql_run(b->w.t.app,
            "INSERT INTO outbox(topic, payload, priority, ttl_ms)"
            " VALUES ('alarm', '%d', %d, nullif(%d, 0))",
            i, 1 + i % 3, i % 2 * 20000);
}

/* Puts bulk rows while the relay of "main" does not run, until that is detached. */
static void overflow(void)
{
    for (int i = 0; i < 40; i++) {
        relay_put(&cloud, "bulk", 10);
        relay_run_ms(&cloud, 1100);
    }
    assert_has(cloud.log, "destination main is detached");
}

static void assert_alarms_arrived_once(struct bench *b)
{
    consumer.is_unresponsive = 0;
    serve_s(&b->r, 60);
    relay_close(&cloud);
    assert_int_equal(count_of("wire WHERE topic = 'alarm'"), 10);
    assert_string_equal(
        sql_text(b->w.t.app, "SELECT DISTINCT reason FROM outbox_lost"
                             " WHERE dest = 'main'"),
        "detached");
    assert_int_equal(
        sql_get(b->w.t.app, "SELECT count(*) FROM outbox_owed"), 0);
}

static void deliver_without_receipts(struct bench *b)
{
    struct relay *r = open_both(b);

    consumer.is_unresponsive = 1;
    put_alarms(b);
    serve_s(r, 2);
}

CASE(test_unconfirmed_alarms_are_neither_repeated_nor_lost)
{
    deliver_without_receipts(b);
    overflow();
    assert_alarms_arrived_once(b);
}

CASE(test_the_same_holds_if_the_slow_relay_is_stopped)
{
    deliver_without_receipts(b);
    next_relay(b);
    overflow();
    bench_up(b);
    assert_alarms_arrived_once(b);
}

CASE(test_the_same_holds_after_a_resend)
{
    struct db db;

    deliver_without_receipts(b);
    assert_ok(postbag__db_open(&db, b->w.t.path, DB_WRITE, DB_NORMAL, 0));
    assert_ok(postbag__resend(&(struct dest){&db, "main"}, 0));
    postbag__db_close(&db);
    overflow();
    assert_alarms_arrived_once(b);
}

CASE(test_alarms_whose_cursor_was_not_saved_are_not_repeated)
{
    struct relay *r = open_both(b);

    put_alarms(b);
    relay_run_ms(r, 10);
    assert_int_equal(count_of("wire WHERE topic = 'alarm'"), 10);
    overflow();
    assert_alarms_arrived_once(b);
}

CASE(test_stop_just_after_a_detach_saves_the_cursor_of_the_alarms)
{
    struct relay *r = open_both(b);

    put_alarms(b);
    relay_run_ms(r, 10);
    overflow();
    next_relay(b);
    bench_up(b);
    assert_alarms_arrived_once(b);
}

/* Otherwise the detach would pass for a relay of an old release, which stores no
 * limits for the inbox. */
CASE(test_stored_limit_of_the_inbox_stays_in_force)
{
    b->r.options.inbox_done_max_rows = 1000;
    serve_s(open_both(b), 1);
    overflow();
    assert_ok(postbag__retention_read(&cloud.e.retention));
    assert_int_equal(cloud.e.retention.all[KEEP_DONE_ROWS], 1000);
    relay_close(&cloud);
}

int main(void)
{
    return run_cases();
}
