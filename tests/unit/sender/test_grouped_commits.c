/* SPDX-License-Identifier: MIT */
/* Tests that expired, replayed and requeued messages share their commits, and that this
 * costs neither a message nor the order of a key. */
#include "bench_admin.h"
#include "mock_consumer.h"
#include "schema/schema.h"

#define CASE(name) CASE_OF(set_up, tear_down, struct bench *b, name)

enum { ROWS = 1000, MOST_COMMITS = ROWS / 10, MOST_REPEATS = 64 };
enum { TOO_LARGE = 0x95, UNSPECIFIED = 0x80 };

/* Puts `count` messages, whose payloads count from 1. `values` has SQL for `columns`,
 * and may use that number as i. */
static void put(
    struct bench *b, int count, const char *columns, const char *values)
{
    char boot[33];

    for (size_t i = 0; i < 16; i++)
        (void)snprintf(boot + 2 * i, 3, "%02x", b->w.sim.boot);
    sql_run(b->w.t.app,
        "INSERT INTO outbox(topic, payload, boot, mono_ms, created_ms, %s)"
        " WITH RECURSIVE n(i) AS"
        " (VALUES (1) UNION ALL SELECT i + 1 FROM n WHERE i < %d)"
        " SELECT 't', CAST(i AS TEXT), x'%s', %lld, %lld, %s FROM n",
        columns, count, boot, (long long)b->w.sim.mono_us / 1000,
        (long long)b->w.sim.wall_ms, values);
}

static int64_t total(struct bench *b, const char *column)
{
    return sql_get(b->w.t.app,
        "SELECT sum(%s) FROM outbox_cursor WHERE dest = 'main'", column);
}

static void assert_few_commits_in_s(struct bench *b, int seconds)
{
    uint32_t before = b->r.e.db.commits;

    serve_s(&b->r, seconds);
    assert_in_range(b->r.e.db.commits - before, 1, MOST_COMMITS);
}

/* ---- expiry in the log ---- */

static void expire(
    struct bench *b, const char *columns, const char *values, int expired)
{
    b->r.options.receipt_topic = NULL;
    put(b, ROWS, columns, values);
    b->w.sim.mono_us += 5000000;
    relay_open(&b->r);
    assert_few_commits_in_s(b, 5);
    assert_int_equal(total(b, "dropped"), expired);
    assert_int_equal(total(b, "settled_rows"), ROWS);
    assert_int_equal(
        sql_get(b->w.t.app, "SELECT sum(n) FROM outbox_lost WHERE exact"),
        expired);
}

CASE(test_expired_rows_that_alternate_with_lasting_ones)
{
    expire(b, "ttl_ms", "iif(i % 2, 1000, NULL)", ROWS / 2);
    assert_int_equal(count_of("wire WHERE payload % 2 = 0"), ROWS / 2);
}

CASE(test_expired_rows_that_alternate_with_lasting_ones_of_their_key)
{
    expire(b, "ttl_ms, key", "iif(i % 2, 1000, NULL), 'k'", ROWS / 2);
}

CASE(test_expired_rows_of_alternating_priorities)
{
    expire(b, "ttl_ms, priority", "1000, i % 4", ROWS);
}

CASE(test_expired_rows_of_alternating_destinations)
{
    struct db db;

    assert_ok(postbag__db_borrow(&db, b->w.t.app, NULL));
    assert_ok(postbag__schema_add_dest(&db, "cloud"));
    postbag__db_give_back(&db);
    expire(b, "ttl_ms, dest", "1000, iif(i % 2, 'main', 'cloud')", ROWS / 2);
}

CASE(test_rows_that_expire_one_after_another_while_offline)
{
    b->r.out->auto_up = 0;
    put(b, ROWS, "ttl_ms", "1000 + 10 * i");
    relay_open(&b->r);
    assert_few_commits_in_s(b, 14);
    assert_int_equal(total(b, "dropped"), ROWS);
}

/* ---- replays ---- */

/* Delivers ROWS messages, and queues them again. */
static void replay(struct bench *b, const char *columns, const char *values)
{
    const struct postbag_replay all = {
        .struct_size = sizeof(all), .from_seq = 1, .to_seq = ROWS};
    struct postbag_admin *admin = open_admin(b);
    int64_t count = 0;

    b->r.options.keep_s = 86400;
    bench_up(b);
    put(b, ROWS, columns, values);
    serve_s(&b->r, 40);
    assert_int_equal(count_of("wire"), ROWS);
    sql_run(consumer.db, "DELETE FROM wire");
    b->r.out->count = 0;
    assert_ok(postbag_admin_replay(admin, &all, &count, NULL));
    assert_int_equal(count, ROWS);
    postbag_admin_close(admin);
}

static void assert_all_ended(struct bench *b)
{
    assert_int_equal(total(b, "held_rows + dead_rows"), 0);
    if (b->r.options.receipt_topic != NULL)
        assert_int_equal(
            sql_get(b->w.t.app, "SELECT count(*) FROM outbox_owed"), 0);
}

/* Counts the messages whose payload is more than `step` above the previous one. */
static int64_t jumps_over(int step)
{
    return sql_get(consumer.db,
        "SELECT count(*) FROM wire a JOIN wire z ON z.rowid = a.rowid + 1"
        " WHERE z.payload - a.payload > %d",
        step);
}

static void assert_cheap_replay(struct bench *b)
{
    assert_few_commits_in_s(b, 30);
    assert_int_equal(count_of("wire"), ROWS);
    assert_all_ended(b);
}

CASE(test_replay_with_receipts)
{
    replay(b, "key", "NULL");
    assert_cheap_replay(b);
}

CASE(test_replay_of_one_key)
{
    replay(b, "key", "'k'");
    assert_cheap_replay(b);
    assert_int_equal(jumps_over(1), 0);
}

CASE(test_replay_of_alternating_keys_and_priorities)
{
    replay(b, "key, priority", "nullif(i % 3, 0), i % 4");
    assert_cheap_replay(b);
}

CASE(test_replay_with_a_key_for_each_message_at_a_limited_rate)
{
    b->r.options.bulk_rate = 100;
    replay(b, "key", "i");
    assert_cheap_replay(b);
}

static void run_until_sent(struct bench *b, int64_t count)
{
    for (int steps = 0; count_of("wire") < count; steps++) {
        assert_in_range(steps, 0, 20000);
        relay_step(&b->r);
        b->w.sim.mono_us += 1000;
        if (consumer.pending_request[0] != '\0')
            consumer_answer(&b->r);
    }
}

static void kill_during_replay(struct bench *b)
{
    for (int kills = 1; kills <= 5; kills++) {
        run_until_sent(b, kills * 160);
        relay_kill(&b->r);
        next_relay(b)->options.keep_s = 86400;
        relay_open(&b->r);
    }
    serve_s(&b->r, 30);
    assert_int_equal(count_of("(SELECT DISTINCT payload FROM wire)"), ROWS);
    assert_in_range(count_of("wire"), ROWS, ROWS + 5 * MOST_REPEATS);
    assert_all_ended(b);
}

CASE(test_kills_repeat_few_messages_of_a_key_and_skip_none)
{
    replay(b, "key", "'k'");
    kill_during_replay(b);
    assert_int_equal(jumps_over(1), 0);
}

/* The PUBACKs come one at a time, so the send window stays full. */
CASE(test_at_most_64_sent_messages_are_still_held)
{
    replay(b, "key", "NULL");
    b->r.out->auto_settle = 0;
    for (size_t i = 0; i < 200; i++) {
        relay_run_ms(&b->r, 1);
        assert_in_range(
            count_of("wire") - (ROWS - total(b, "held_rows")), 1, MOST_REPEATS);
        fake_settle(b->r.out, i, 0);
    }
}

CASE(test_replayed_message_that_the_broker_loses_is_sent_again)
{
    b->r.options.ack_delay_ms = 10000;
    b->r.options.bulk_rate = 100;
    replay(b, "key", "'k'");
    consumer.loses = "t";
    run_until_sent(b, 5);
    consumer.loses = NULL;
    serve_s(&b->r, 120);
    assert_int_equal(count_of("(SELECT DISTINCT payload FROM got)"), ROWS);
    assert_all_ended(b);
}

CASE(test_refused_message_of_a_replay_waits_for_its_retry_and_blocks_its_key)
{
    replay(b, "key", "'k'");
    run_until_sent(b, 5);
    b->r.out->reason = UNSPECIFIED;
    relay_run_ms(&b->r, 20);
    assert_int_equal(count_of("wire"), 6);
    assert_string_equal(
        sql_text(b->w.t.app, "SELECT seq, attempts, due_ms > 0 FROM outbox_held"
                             " WHERE state = 'retry'"),
        "6|1|1");
    b->r.out->reason = 0;
    serve_s(&b->r, 30);
    assert_int_equal(count_of("wire"), ROWS + 1);
    assert_int_equal(jumps_over(1), 0);
}

CASE(test_new_alarm_follows_the_replay_of_its_key_without_delay)
{
    b->r.options.ack_delay_ms = 10000;
    b->r.options.bulk_rate = 100;
    replay(b, "key, priority", "iif(i < 4, 'k', NULL), iif(i < 4, 3, 0)");
    sql_run(b->w.t.app, "INSERT INTO outbox(topic, payload, key, priority)"
                        " VALUES ('alarm', 'new', 'k', 3)");
    relay_run_ms(&b->r, 20);
    assert_string_equal(payloads_on("alarm"), "new");
}

/* ---- requeues ---- */

/* Makes ROWS dead messages, and requeues them `wait_s` later. */
static void requeue(
    struct bench *b, const char *columns, const char *values, int wait_s)
{
    struct postbag_admin *admin = open_admin(b);

    b->r.out->reason = TOO_LARGE;
    bench_up(b);
    put(b, ROWS, columns, values);
    serve_s(&b->r, 2 + wait_s);
    assert_int_equal(total(b, "dead_rows"), ROWS);
    sql_run(consumer.db, "DELETE FROM wire");
    b->r.out->reason = 0;
    assert_ok(postbag_admin_requeue(admin, NULL, 0, NULL, NULL));
    postbag_admin_close(admin);
}

CASE(test_requeue_of_one_key)
{
    requeue(b, "key", "'k'", 0);
    assert_cheap_replay(b);
    assert_int_equal(jumps_over(1), 0);
}

CASE(test_requeue_of_one_key_in_which_every_other_message_has_expired)
{
    requeue(b, "key, ttl_ms", "'k', iif(i % 2, 10000, NULL)", 10);
    assert_few_commits_in_s(b, 2);
    assert_int_equal(count_of("wire WHERE payload % 2 = 0"), ROWS / 2);
    assert_int_equal(total(b, "dropped"), ROWS / 2);
    assert_int_equal(jumps_over(2), 0);
}

CASE(test_requeue_of_expired_messages)
{
    requeue(b, "ttl_ms, priority", "10000, i % 4", 10);
    assert_few_commits_in_s(b, 2);
    assert_int_equal(total(b, "dropped"), ROWS);
    assert_all_ended(b);
}

CASE(test_requeued_messages_that_expire_one_after_another_while_paused)
{
    requeue(b, "ttl_ms", "iif(i <= 60, 5000 + 10 * i, NULL)", 0);
    sql_run(b->w.t.app, "UPDATE outbox_dest SET paused = 1");
    uint32_t before = b->r.e.db.commits;

    serve_s(&b->r, 6);
    assert_int_equal(total(b, "dropped"), 60);
    assert_in_range(b->r.e.db.commits - before, 1, 6);
}

CASE(test_dead_messages_that_come_due_one_after_another)
{
    b->r.options.dead_requeue_s = 3600;
    b->r.out->reason = TOO_LARGE;
    put(b, ROWS, "key", "NULL");
    serve_s(bench_up(b), 2);
    b->r.out->reason = 0;
    sql_run(b->w.t.app, "UPDATE outbox_held SET due_ms = %lld + 10 * seq",
        (long long)b->w.sim.mono_us / 1000);
    assert_few_commits_in_s(b, 30);
    assert_all_ended(b);
}

int main(void)
{
    return run_cases();
}
