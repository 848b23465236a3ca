/* SPDX-License-Identifier: MIT */
/* Tests that what a database keeps does not depend on which relay purges it. */
#include <sqlite3.h>

#include "outbox/dest_store.h"
#include "relay.h"
#include "unit.h"

#define CASE(name) CASE_OF(bench_set_up, bench_tear_down, struct bench *b, name)
#define OPTIONS(...) ((struct postbag_config){__VA_ARGS__})

enum { DAY_S = 86400, ROWS = 1000, LEFT = ROWS % 256, COMMANDS = 1100 };

/* Starts a relay with these options, in place of the one that `r` was. */
static void start(struct relay *r, struct postbag_config options)
{
    if (r->is_open) {
        relay_close(r);
        relay_init(r, r->world);
    }
    r->options.dest = options.dest;
    r->options.dest_from = "oldest";
    r->options.keep_s = options.keep_s;
    r->options.keep_rows = options.keep_rows;
    r->options.session_expiry_s = options.session_expiry_s;
    r->options.inbox_keep_s = options.inbox_keep_s;
    r->options.inbox_done_max_rows = options.inbox_done_max_rows;
    r->options.inbox_dead_max_rows = options.inbox_dead_max_rows;
    r->options.receipt_inherit = options.receipt_inherit;
    r->out->auto_settle = 1;
    relay_open(r);
    relay_run_ms(r, 10000);
}

static void deliver(struct relay *r, struct postbag_config options)
{
    start(r, options);
    relay_put(r, "t", ROWS);
    relay_run_ms(r, 10000);
}

static int64_t messages_after(struct bench *b, int64_t seconds)
{
    sim_pass_ms(&b->w.sim, seconds * 1000);
    relay_run_ms(&b->r, 10000);
    return sql_get(b->w.t.app, "SELECT count(*) FROM outbox");
}

/* ---- messages ---- */

CASE(test_second_destination_purges_by_the_keep_s_of_the_first)
{
    deliver(&b->r, OPTIONS(.keep_s = DAY_S));
    start(&b->r, OPTIONS(.dest = "cloud"));
    assert_int_equal(messages_after(b, DAY_S - 100), ROWS);
    assert_int_equal(messages_after(b, 200), LEFT);
}

CASE(test_second_destination_purges_by_the_larger_keep_rows)
{
    deliver(&b->r, OPTIONS(.keep_rows = 600));
    start(&b->r, OPTIONS(.dest = "cloud", .keep_rows = 300));
    assert_int_equal(messages_after(b, 0), 600);
}

CASE(test_service_purges_beside_a_destination_that_records_no_times)
{
    start(&b->r, OPTIONS(.keep_s = DAY_S));
    deliver(&b->r, OPTIONS(.dest = "cloud"));
    start(&b->r, OPTIONS(.keep_s = DAY_S));
    assert_int_equal(messages_after(b, DAY_S - 100), ROWS);
    assert_int_equal(messages_after(b, 200), LEFT);
}

CASE(test_relay_that_started_first_follows_each_change_of_the_service)
{
    static struct relay service;

    start(&b->r, OPTIONS(.dest = "cloud"));
    relay_init(&service, &b->w);
    deliver(&service, OPTIONS(.keep_s = DAY_S));
    assert_int_equal(messages_after(b, 0), ROWS);
    start(&service, OPTIONS(0));
    assert_int_equal(messages_after(b, 0), LEFT);
    relay_close(&service);
}

CASE(test_standby_keeps_what_the_service_kept)
{
    static struct relay service;

    relay_init(&service, &b->w);
    deliver(&service, OPTIONS(.keep_s = DAY_S));
    start(&b->r, OPTIONS(0));
    relay_close(&service);
    assert_int_equal(messages_after(b, 100), ROWS);
    assert_int_equal(messages_after(b, DAY_S), LEFT);
}

CASE(test_relay_with_receipt_inherit_keeps_its_deliveries_as_the_service_would)
{
    start(&b->r, OPTIONS(.keep_s = DAY_S));
    start(&b->r, OPTIONS(.receipt_inherit = 1));
    deliver(&b->r, OPTIONS(.receipt_inherit = 1));
    assert_int_equal(messages_after(b, DAY_S - 100), ROWS);
    assert_int_equal(messages_after(b, 200), LEFT);
}

CASE(test_deleted_line_ends_the_keeping_also_with_receipt_inherit)
{
    deliver(&b->r, OPTIONS(.keep_s = DAY_S, .receipt_inherit = 1));
    start(&b->r, OPTIONS(.receipt_inherit = 1));
    assert_int_equal(messages_after(b, 0), LEFT);
}

CASE(test_options_go_with_their_destination)
{
    deliver(&b->r, OPTIONS(.dest = "cloud", .keep_s = DAY_S));
    start(&b->r, OPTIONS(0));
    assert_int_equal(messages_after(b, 0), ROWS);
    assert_ok(postbag__dest_remove(&b->r.e.db, "cloud"));
    assert_int_equal(messages_after(b, 0), LEFT);
    assert_int_equal(
        sql_get(b->w.t.app, "SELECT count(*) FROM outbox_retention"), 0);
}

CASE(test_kept_messages_stay_for_a_week_if_the_table_is_lost)
{
    deliver(&b->r, OPTIONS(.keep_s = DAY_S));
    sql_run(b->w.t.app, "DROP TABLE IF EXISTS outbox_retention");
    start(&b->r, OPTIONS(.dest = "cloud"));
    assert_int_equal(messages_after(b, 7 * DAY_S - 100), ROWS);
    assert_int_equal(messages_after(b, 200), LEFT);
}

/* Leaves the database as release 0.8.0 would, and starts the service again. */
static void upgrade(struct bench *b, struct postbag_config options)
{
    deliver(&b->r, options);
    sql_run(b->w.t.app, "DROP TABLE outbox_retention");
    start(&b->r, options);
}

CASE(test_week_of_an_upgraded_service_applies_after_a_long_outage)
{
    upgrade(b, OPTIONS(.keep_s = 7 * DAY_S));
    assert_int_equal(messages_after(b, 8 * DAY_S), LEFT);
    deliver(&b->r, OPTIONS(.receipt_inherit = 1));
    assert_true(messages_after(b, 0) >= ROWS);
}

CASE(test_upgraded_service_with_receipt_inherit_can_delete_its_line)
{
    upgrade(b, OPTIONS(.keep_s = DAY_S, .receipt_inherit = 1));
    start(&b->r, OPTIONS(.receipt_inherit = 1));
    assert_int_equal(messages_after(b, 0), LEFT);
}

CASE(test_upgraded_service_with_keep_rows_inherits_no_week)
{
    upgrade(b, OPTIONS(.keep_rows = 600, .receipt_inherit = 1));
    relay_put(&b->r, "t", ROWS);
    assert_in_range(messages_after(b, 0), 600, 600 + 256);
}

CASE(test_relay_works_if_the_application_has_a_table_of_that_name)
{
    sql_run(b->w.t.app,
        "DROP TABLE outbox_retention; CREATE TABLE outbox_retention(x)");
    deliver(&b->r, OPTIONS(.keep_s = DAY_S));
    assert_has(b->r.log, "another relay may delete them early");
    assert_int_equal(messages_after(b, 0), ROWS);
    assert_int_equal(messages_after(b, DAY_S), LEFT);
}

CASE(test_restart_with_keep_s_writes_no_more_than_one_without)
{
    start(&b->r, OPTIONS(0));
    start(&b->r, OPTIONS(0));
    int rows = sqlite3_total_changes(b->r.e.db.handle);
    start(&b->r, OPTIONS(.keep_s = DAY_S));
    start(&b->r, OPTIONS(.keep_s = DAY_S));
    assert_int_equal(sqlite3_total_changes(b->r.e.db.handle), rows);
}

/* ---- commands ---- */

/* Adds commands that ended `days` ago, and returns how many the relay leaves. */
static int64_t commands_left(
    struct bench *b, const char *state, int count, int days)
{
    sql_run(b->w.t.app,
        "WITH RECURSIVE n(i) AS (VALUES(1) UNION ALL"
        " SELECT i + 1 FROM n WHERE i < %d)"
        " INSERT INTO inbox(consumer, id, state, received_ms)"
        " SELECT 'c', randomblob(8), '%s', %lld FROM n",
        count, state, (long long)b->w.sim.wall_ms - 1000LL * days * DAY_S);
    for (int i = 0; i < 4; i++) {
        relay_put(&b->r, "t", 1);
        relay_run_ms(&b->r, 11000);
    }
    return sql_get(
        b->w.t.app, "SELECT count(*) FROM inbox WHERE state = '%s'", state);
}

CASE(test_default_does_not_beat_a_larger_value)
{
    start(&b->r,
        OPTIONS(.inbox_keep_s = 30 * DAY_S, .inbox_dead_max_rows = 10050));
    start(&b->r, OPTIONS(.dest = "cloud"));
    assert_int_equal(commands_left(b, "done", COMMANDS, 20), COMMANDS);
    assert_int_equal(commands_left(b, "dead", 10100, 0), 10050);
}

CASE(test_ids_stay_for_the_session_of_the_service)
{
    start(&b->r, OPTIONS(.session_expiry_s = 30 * DAY_S));
    start(&b->r, OPTIONS(.dest = "cloud"));
    assert_int_equal(commands_left(b, "done", COMMANDS, 20), COMMANDS);
}

CASE(test_default_does_not_beat_a_smaller_time)
{
    start(&b->r, OPTIONS(.inbox_keep_s = DAY_S));
    start(&b->r, OPTIONS(.dest = "cloud", .session_expiry_s = 30 * DAY_S));
    assert_int_equal(commands_left(b, "done", COMMANDS, 2), 1000);
}

CASE(test_default_does_not_beat_a_smaller_count)
{
    start(
        &b->r, OPTIONS(.inbox_done_max_rows = 1050, .inbox_dead_max_rows = 3));
    start(&b->r, OPTIONS(.receipt_inherit = 1));
    assert_int_equal(commands_left(b, "done", COMMANDS, 0), 1050);
    start(&b->r, OPTIONS(.dest = "cloud"));
    assert_int_equal(commands_left(b, "dead", 10, 0), 3);
}

CASE(test_value_that_equals_the_default_counts_as_set)
{
    start(&b->r, OPTIONS(.inbox_done_max_rows = 100000));
    start(&b->r, OPTIONS(.dest = "cloud", .inbox_done_max_rows = 1000));
    assert_int_equal(commands_left(b, "done", COMMANDS, 0), COMMANDS);
}

CASE(test_deleted_line_brings_the_default_back)
{
    start(&b->r, OPTIONS(.inbox_dead_max_rows = 3));
    start(&b->r, OPTIONS(0));
    assert_int_equal(b->r.e.retention.all[KEEP_DONE_ROWS], 100000);
    assert_int_equal(commands_left(b, "dead", 10100, 0), 10000);
}

int main(void)
{
    return run_cases();
}
