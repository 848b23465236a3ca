/* SPDX-License-Identifier: MIT */
/*
 * Each test makes one statement fail in the middle of a transaction. The error must
 * be reported, nothing may be left half-done or open, and the next try must
 * succeed.
 */
#include "failing_sql.h"
#include "inbox/inbox_retention.h"
#include "inbox_versions.h"
#include "postbag/admin.h"
#include "relay.h"

#define CASE(name) CASE_OF(set_up, tear_down, struct inbox_world *w, name)

enum { DENIED = 0x87 };

/* ---- deleting held rows that have expired ---- */

CASE_OF(bench_set_up, bench_tear_down, struct bench *b,
    test_transaction_is_rolled_back_if_dropping_an_expired_held_row_fails)
{
    struct relay *r;

    b->r.options.retry_base_ms = 300000;
    b->r.options.retry_cap_ms = 300000;
    b->w.sim.random_byte = 0xff;
    r = bench_up(b);
    sql_run(b->w.t.app,
        "INSERT INTO outbox(topic, payload, ttl_ms) VALUES ('a', 'xy', 500)");
    relay_run_ms(r, 10);
    fake_settle(r->out, 0, DENIED);
    relay_run_ms(r, 10);
    fail_with = POSTBAG_EIO;
    fails_in = "DELETE FROM outbox_held WHERE";
    for (int i = 0; i < 10 && fails_in != NULL; i++) {
        b->w.sim.mono_us += 1000 * 1000;
        b->w.sim.wall_ms += 1000;
        relay_step(r);
    }
    assert_null(fails_in);
    assert_int_equal(r->err, POSTBAG_EIO);
    assert_int_equal(b->w.sim.open_gates, 0);
    assert_string_equal(
        sql_text(b->w.t.app, "SELECT state FROM outbox_held"), "retry");
    relay_idle_ms(r, 10000);
    assert_string_equal(
        sql_text(b->w.t.app, "SELECT lo, hi, n, reason FROM outbox_lost"),
        "1|1|1|ttl");
}

/* ---- an arriving command releases the next version of its key ---- */

static int64_t stored(struct inbox_world *w)
{
    return temp_db_get(&w->t, "SELECT count(*) FROM inbox");
}

CASE(test_command_is_not_stored_if_releasing_a_deferred_command_fails)
{
    static const struct order_rules defer = {
        .gap = ORDER_DEFER, .defer_ms = 1000, .defer_rows = 3};
    static const struct postbag_property version_2[] = {
        {"id", "late"}, {"keyversion", "2"}, {"partitionkey", "k"}};
    const struct postbag_frame f = {.topic = "cmd/a",
        .payload = "go",
        .payload_len = 2,
        .properties = version_2,
        .property_count = COUNT(version_2)};

    set_rules(w, &defer);
    send_all(w, "13");
    work(w);
    fail_with = POSTBAG_EIO;
    fails_in = "UPDATE main.inbox SET state = iif(?2 IS NULL, 'due', 'dead')";
    assert_int_equal(
        postbag__receiver_accept(w->receiver, w->generation, &f), POSTBAG_EIO);
    assert_null(fails_in);
    assert_int_equal(stored(w), 2);
    w->generation++; /* the broker redelivers the command on a new connection */
    assert_ok(postbag__receiver_accept(w->receiver, w->generation, &f));
    work(w);
    assert_int_equal(seen_count, 3);
    expect_seen(1, 2, 1, POSTBAG_ORDER_NEXT);
    expect_seen(2, 3, 2, POSTBAG_ORDER_NEXT);
}

/* ---- purging done commands ---- */

/* Inserts 20 done commands for a purge to find. Ten are older than keep_ms. The
 * other ten are recent, but their number exceeds done_max_rows. A purge spares the
 * newest INBOX_KEEP_NEWEST commands, so the function then adds INBOX_KEEP_NEWEST
 * due commands. */
static void put_done(struct inbox_world *w)
{
    char sql[400];

    (void)snprintf(sql, sizeof(sql),
        "INSERT INTO inbox(consumer, id, state, received_ms, processed_ms)"
        " WITH RECURSIVE n(i) AS (VALUES(1) UNION ALL SELECT i + 1 FROM n"
        "  WHERE i < 20 + %d)"
        " SELECT 'a', randomblob(8), iif(i <= 20, 'done', 'due'), %lld - i,"
        "  iif(i <= 20, %lld - iif(i <= 10, 7200000, 0), NULL) FROM n",
        INBOX_KEEP_NEWEST, (long long)w->wall_ms, (long long)w->wall_ms);
    temp_db_run(&w->t, sql);
}

static int purge_once(struct inbox_world *w, int64_t *deleted_out)
{
    const struct inbox_purge p = {
        .now = {.wall_ms = w->wall_ms, .mono_ms = 1, .boot = {1}},
        .keep_ms = 3600000,
        .done_max_rows = 5,
        .rows = 100};
    struct inbox_sweep sweep = {0};
    int more;

    return postbag__inbox_purge(&w->t.db, &sweep, &p, deleted_out, &more);
}

CASE(test_purge_of_the_inbox_is_atomic)
{
    int64_t deleted;

    put_done(w);
    fail_with = POSTBAG_EIO;
    for (unsigned nth = 1; nth < 100; nth++) {
        int err;

        failures = 0;
        fail_at = nth;
        err = purge_once(w, &deleted);
        fail_at = 0;
        assert_int_equal(postbag__in_transaction(&w->t.db), 0);
        if (failures == 0) {
            assert_ok(err);
            assert_int_equal(deleted, 15);
            /* This purge made fewer than `nth` SQL calls, so none failed. Check
             * that at least 10 earlier purges did meet a failure. */
            assert_true(nth > 10);
            break;
        }
        assert_int_equal(err, POSTBAG_EIO);
        assert_int_equal(deleted, 0);
        assert_int_equal(stored(w), 20 + INBOX_KEEP_NEWEST);
    }
    assert_int_equal(stored(w), 5 + INBOX_KEEP_NEWEST);
}

/* ---- preallocating files ---- */

/* Creating the table outbox_filler fails with ENOMEM.  The cleanup then fails too,
 * because that table does not exist. */
PLAIN_CASE(test_postbag_prepare_returns_the_first_of_two_errors)
{
    struct tempdb t;
    struct sim_port sim;
    const struct postbag_admin_config c = {
        .struct_size = sizeof(c), .db_path = t.path, .port = &sim.port};

    tempdb_make(&t);
    sim_port_init(&sim);
    fail_with = POSTBAG_ENOMEM;
    fails_in = "IF NOT EXISTS outbox_filler";
    assert_int_equal(postbag_prepare(&c, 1 << 20, 0, NULL), POSTBAG_ENOMEM);
    tempdb_remove(&t);
}

int main(void)
{
    return run_cases();
}
