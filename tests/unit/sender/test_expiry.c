/* SPDX-License-Identifier: MIT */
/* ctest: quick slow_asan */
/*
 * Tests expiry.  A message whose ttl_ms has passed is dropped instead of sent.  The
 * drop is counted in outbox_cursor and recorded in outbox_lost.  Later messages
 * with the same key are still sent.
 */
#include <sqlite3.h>
#include <stdio.h>

#include "relay.h"
#include "schema/schema.h"
#include "sender/sender.h"
#include "unit.h"

#define CASE(name) CASE_OF(bench_set_up, bench_tear_down, struct bench *b, name)

enum { REFUSED = 0x80 };

/*
 * Inserts a row with a boot clock timestamp, as postbag_put() does.  A ttl of 0
 * means none.
 */
static void put_in(struct bench *b, int lane, const char *topic,
    const char *key, const char *coalesce, int ttl)
{
    char boot[33] = "";

    for (int i = 0; i < 16; i++)
        (void)snprintf(boot + 2 * i, 3, "%02x", (unsigned)b->w.sim.boot);
    sql_run(b->w.t.app,
        "INSERT INTO outbox(topic, payload, key, coalesce, ttl_ms, priority,"
        " created_ms, boot, mono_ms) VALUES ('%s', 'xy', nullif('%s', ''),"
        " nullif('%s', ''), nullif(%d, 0), %d, %lld, x'%s', %lld)",
        topic, key, coalesce, ttl, lane, (long long)b->w.sim.wall_ms, boot,
        (long long)(b->w.sim.mono_us / 1000));
}

static void put(struct bench *b, const char *topic, const char *key, int ttl)
{
    put_in(b, 0, topic, key, "", ttl);
}

static void wait_ms(struct bench *b, int64_t ms)
{
    b->w.sim.wall_ms += ms;
    b->w.sim.mono_us += ms * 1000;
}

static const char *lost(struct bench *b)
{
    return sql_text(b->w.t.app,
        "SELECT lo, hi, n, bytes, reason FROM outbox_lost ORDER BY lo");
}

static const char *cursor(struct bench *b)
{
    return sql_text(b->w.t.app,
        "SELECT acked, settled_rows, delivered, dropped FROM outbox_cursor"
        " WHERE lane = 0");
}

CASE(test_expired_rows_are_dropped_and_the_others_are_sent)
{
    struct relay *r;

    put(b, "a", "", 1000);
    put(b, "b", "", 1000);
    put(b, "c", "", 0);
    put(b, "d", "", 1000);
    put(b, "e", "", 9000000);
    wait_ms(b, 60000);
    b->r.out->auto_settle = 1;
    r = bench_up(b);
    relay_run_ms(r, 5000);
    assert_string_equal(fake_topics(r->out, 0), "c e");
    assert_string_equal(lost(b), "1|2|2|6|ttl 4|4|1|3|ttl");
    assert_string_equal(cursor(b), "5|5|2|3");
    assert_string_equal(
        sql_text(b->w.t.app, "SELECT state FROM outbox_status ORDER BY seq"),
        "dropped dropped published dropped published");
}

/* The first drop is logged at once.  The next three are logged later, as one
 * line. */
CASE(test_number_of_expired_messages_is_logged)
{
    static const char told[] = "expired messages dropped (ttl_ms): ";
    struct relay *r = bench_up(b);

    for (int i = 0; i < 4; i++) {
        put(b, "a", "", 1);
        wait_ms(b, 10);
        relay_run_ms(r, 100);
    }
    assert_has(r->log, "expired messages dropped (ttl_ms): 1, see outbox_lost");
    assert_null(strstr(strstr(r->log, told) + 1, told));
    relay_idle_ms(r, 10 * 1000);
    assert_has(r->log, "expired messages dropped (ttl_ms): 3, see outbox_lost");
}

CASE(test_expiry_of_a_requeued_row_is_logged)
{
    struct relay *r = bench_up(b);

    put(b, "a", "", 500);
    relay_run_ms(r, 10);
    fake_settle(r->out, 0, 0x99);
    relay_run_ms(r, 3000);
    sql_run(b->w.t.app,
        "UPDATE outbox_held SET state = 'retry', dead_ms = NULL,"
        " due_boot = NULL, due_ms = NULL");
    relay_run_ms(r, 1000);
    assert_string_equal(lost(b), "1|1|1|3|ttl");
    assert_has(r->log, "expired messages dropped (ttl_ms): 1, see outbox_lost");
}

/* The newest entry of outbox_lost is extended to cover the next dropped row, even
 * if the cursor was saved in between. */
CASE(test_consecutive_expired_rows_share_one_outbox_lost_entry)
{
    struct relay *r = bench_up(b);

    for (int i = 0; i < 3; i++) {
        put(b, "a", "", 1);
        wait_ms(b, 10);
        relay_run_ms(r, 5000);
    }
    assert_int_equal(r->out->count, 0);
    assert_string_equal(lost(b), "1|3|3|9|ttl");
}

CASE(test_expired_row_is_dropped_only_after_older_rows_are_settled)
{
    struct relay *r = bench_up(b);

    put(b, "a", "", 0);
    relay_run_ms(r, 10);
    put(b, "b", "k", 1);
    put(b, "c", "k", 0);
    wait_ms(b, 10);
    relay_run_ms(r, 3000);
    assert_string_equal(fake_topics(r->out, 0), "a");
    assert_string_equal(lost(b), "");
    fake_settle(r->out, 0, 0);
    relay_run_ms(r, 3000);
    assert_string_equal(fake_topics(r->out, 0), "a c");
    assert_string_equal(lost(b), "2|2|1|3|ttl");
}

CASE(test_expired_row_in_flight_is_not_dropped)
{
    struct relay *r = bench_up(b);

    put(b, "a", "", 1000);
    relay_run_ms(r, 5000);
    assert_string_equal(fake_topics(r->out, 0), "a");
    fake_settle(r->out, 0, 0);
    relay_run_ms(r, 5000);
    assert_string_equal(lost(b), "");
    assert_string_equal(cursor(b), "1|1|1|0");
}

CASE(test_expiry_of_a_held_row_unblocks_its_key)
{
    struct relay *r;

    b->r.out->auto_settle = 1;
    b->r.out->refuse_topic = "a1";
    b->r.out->refuse_reason = REFUSED;
    b->w.sim.random_byte = 0xff;
    r = bench_up(b);
    put(b, "a1", "k", 500);
    put(b, "a2", "k", 500);
    put(b, "a3", "k", 0);
    relay_run_ms(r, 10000);
    assert_string_equal(fake_topics(r->out, 0), "a1 a3");
    assert_string_equal(lost(b), "1|2|2|8|ttl");
    assert_string_equal(cursor(b), "3|3|1|2");
}

/* The relay is killed before it saves two drops, so the next relay drops the rows
 * again.  The ledger and outbox_lost must count each row once. */
CASE(test_expired_rows_are_counted_once_after_the_relay_is_killed)
{
    struct relay *r = bench_up(b);
    struct relay other;

    relay_init(&other, &b->w);
    put(b, "a", "", 1);
    put(b, "b", "", 1);
    wait_ms(b, 10);
    relay_run_ms(r, 10);
    assert_string_equal(lost(b), "");
    relay_kill(r);
    relay_open(&other);
    relay_run_ms(&other, 120000);
    relay_close(&other);
    assert_string_equal(lost(b), "1|2|2|6|ttl");
    assert_string_equal(cursor(b), "2|2|0|2");
}

/* ---- while the link is down ---- */

static struct relay *start_offline(struct bench *b)
{
    b->r.out->auto_up = 0;
    relay_open(&b->r);
    relay_run_ms(&b->r, 100);
    return &b->r;
}

CASE(test_expired_rows_free_their_space_while_offline)
{
    struct relay *r;

    b->r.options.max_rows = 11; /* bulk may use 10 of these rows */
    r = start_offline(b);
    for (int i = 0; i < 10; i++)
        put(b, "a", i % 2 ? "k" : "", 1000);
    sql_fails(b->w.t.app, "outbox is full",
        "INSERT INTO outbox(topic, payload) VALUES ('b', 'xy')");
    relay_run_ms(r, 3500);
    put(b, "b", "", 0);
    assert_string_equal(lost(b), "1|10|10|30|ttl");
    assert_string_equal(cursor(b), "10|10|0|10");
    r->out->auto_settle = 1;
    r->out->auto_up = 1;
    relay_run_ms(r, 400000);
    assert_string_equal(fake_topics(r->out, 0), "b");
    assert_string_equal(lost(b), "1|10|10|30|ttl");
}

CASE(test_many_expired_rows_are_dropped_offline_in_few_commits)
{
    struct relay *r;
    uint32_t commits;

    sql_run(b->w.t.app, "BEGIN");
    for (int i = 0; i < 1000; i++)
        put(b, "a", "", 1000);
    sql_run(b->w.t.app, "COMMIT");
    r = start_offline(b);
    commits = r->e.db.commits;
    relay_run_ms(r, 4000);
    assert_string_equal(lost(b), "1|1000|1000|3000|ttl");
    assert_true(r->e.db.commits - commits <= 12);
}

/* While offline, the relay drops expired rows by advancing its cursor.  The cursor
 * stops at the row "a", which never expires, so the later row "b" stays although it
 * has expired.  Meanwhile, the relay must neither commit nor loop busily. */
CASE(test_offline_relay_keeps_an_expired_row_that_follows_an_unexpired_row)
{
    struct relay *r = start_offline(b);
    uint32_t commits;
    unsigned steps;

    put(b, "a", "", 0);
    put(b, "b", "", 1000);
    relay_run_ms(r, 3000);
    commits = r->e.db.commits;
    steps = r->steps;
    relay_run_ms(r, 100000);
    assert_string_equal(lost(b), "");
    assert_int_equal(r->e.db.commits, commits);
    assert_true(r->steps - steps <= 100);
    r->out->auto_settle = 1;
    r->out->auto_up = 1;
    relay_run_ms(r, 400000);
    assert_string_equal(fake_topics(r->out, 0), "a");
    assert_string_equal(lost(b), "2|2|1|3|ttl");
}

CASE(test_offline_relay_keeps_a_row_until_its_ttl_has_passed)
{
    struct relay *r = start_offline(b);

    put(b, "a", "", 200000);
    relay_idle_ms(r, 199000);
    assert_string_equal(lost(b), "");
    relay_idle_ms(r, 3000);
    assert_string_equal(lost(b), "1|1|1|3|ttl");
}

/* The row "c" expires before the relay's next poll finds it.  The relay must not
 * loop busily in the meantime. */
CASE(test_row_that_expires_before_the_relay_reads_it_causes_no_busy_loop)
{
    struct relay *r;

    b->r.options.poll_ms = 30000;
    r = start_offline(b);
    put(b, "a", "", 500);
    put(b, "b", "", 3000);
    relay_run_ms(r, 2000);
    put(b, "c", "", 500);
    relay_idle_ms(r, 5000);
    relay_run_ms(r, 5000);
    assert_string_equal(lost(b), "1|3|3|9|ttl");
}

CASE(test_offline_relay_drops_expired_rows_behind_rows_of_other_destinations)
{
    struct relay *r = start_offline(b);

    assert_ok(postbag__schema_add_dest(&r->e.db, "cloud"));
    sql_run(b->w.t.app, "BEGIN");
    for (int i = 0; i < 700; i++)
        sql_run(b->w.t.app, "INSERT INTO outbox(topic, payload, dest)"
                            " VALUES ('c', 'xy', 'cloud')");
    sql_run(b->w.t.app, "COMMIT");
    put(b, "a", "", 1000);
    put(b, "b", "", 0);
    relay_run_ms(r, 5000);
    assert_string_equal(lost(b), "701|701|1|3|ttl");
    assert_string_equal(
        sql_text(b->w.t.app, "SELECT settled_rows, passed, dropped, sent_hi"
                             " FROM outbox_cursor WHERE dest = 'main'"
                             " AND lane = 0"),
        "701|700|1|701");
}

CASE(test_offline_relay_drops_an_expired_urgent_row_despite_older_bulk)
{
    struct relay *r = start_offline(b);

    put(b, "a", "", 0);
    put_in(b, 2, "u", "", "", 1000);
    relay_run_ms(r, 5000);
    assert_string_equal(lost(b), "2|2|1|3|ttl");
    assert_int_equal(sql_get(b->w.t.app, "SELECT sum(dropped) FROM"
                                         " outbox_cursor WHERE lane = 2"),
        1);
}

/* The relay has dropped the expired row "old" in memory, but has not saved the drop
 * yet. If a writer now replaced that row by coalescing, it would be dropped twice.
 * To prevent that, the relay marks the row as reserved. */
CASE(test_row_dropped_as_expired_is_not_dropped_again_by_coalescing)
{
    struct relay *r = start_offline(b);

    put_in(b, 0, "old", "", "c", 500);
    relay_run_ms(r, 1500);
    assert_string_equal(lost(b), "");
    put_in(b, 0, "new", "", "c", 0);
    relay_run_ms(r, 5000);
    assert_string_equal(lost(b), "1|1|1|5|ttl");
    assert_string_equal(cursor(b), "1|1|0|1");
}

/* The relay has read the row "old" into memory.  Before it expires, a writer
 * replaces it by coalescing, and counts that drop.  The relay must not count the
 * row a second time, as expired. */
CASE(test_row_dropped_by_coalescing_is_not_counted_again_when_it_expires)
{
    struct relay *r;

    b->r.window = 2;
    r = bench_up(b);
    put(b, "1", "", 5000);
    put(b, "2", "", 5000);
    put_in(b, 0, "old", "", "c", 5000);
    put(b, "4", "", 5000);
    relay_step(r);
    assert_string_equal(fake_topics(r->out, 0), "1");
    fake_lose(r->out, POSTBAG_ELINK, 0);
    r->out->auto_up = 0;
    relay_run_ms(r, 1000);
    put_in(b, 0, "new", "", "c", 0);
    assert_string_equal(lost(b), "3|3|1|5|coalesced");
    relay_run_ms(r, 10000);
    assert_string_equal(lost(b), "1|2|2|6|ttl 3|3|1|5|coalesced 4|4|1|3|ttl");
    assert_string_equal(cursor(b), "4|4|0|4");
    assert_int_equal(r->errors, 0);
}

CASE(test_offline_relay_drops_expired_held_rows_and_unblocks_their_key)
{
    struct relay *r;

    b->r.out->auto_settle = 1;
    b->r.out->refuse_topic = "a1";
    b->r.out->refuse_reason = REFUSED;
    b->r.options.retry_base_ms = 300000;
    b->r.options.retry_cap_ms = 300000;
    b->w.sim.random_byte = 0xff;
    r = bench_up(b);
    put(b, "a1", "k", 5000);
    put(b, "a2", "k", 5000);
    put(b, "a3", "k", 0);
    relay_run_ms(r, 2000);
    r->out->auto_up = 0;
    fake_lose(r->out, POSTBAG_ELINK, 0);
    relay_run_ms(r, 10000);
    assert_string_equal(
        sql_text(b->w.t.app, "SELECT topic, state FROM outbox_held"),
        "a3|retry");
    assert_string_equal(lost(b), "1|2|2|8|ttl");
    assert_string_equal(cursor(b), "3|3|0|2");
    assert_has(r->log, "expired messages dropped (ttl_ms): 2");
}

CASE(test_expired_held_row_in_flight_is_not_dropped)
{
    struct relay *r = bench_up(b);

    put(b, "a", "", 5000);
    relay_run_ms(r, 10);
    fake_settle(r->out, 0, REFUSED);
    relay_run_ms(r, 4000);
    assert_string_equal(fake_topics(r->out, 0), "a a");
    relay_run_ms(r, 5000);
    assert_string_equal(lost(b), "");
    fake_settle(r->out, 1, 0);
    relay_run_ms(r, 5000);
    assert_string_equal(cursor(b), "1|1|1|0");
}

/* A held row is a copy of a row in the log, and must not expire until the cursor
 * has passed that original.  Otherwise the relay would later read the original, and
 * count the same message twice. */
CASE(test_held_row_expires_only_after_the_cursor_has_passed_it)
{
    struct relay *r = bench_up(b);

    put(b, "a", "", 0);
    put(b, "b", "", 1500);
    relay_run_ms(r, 10);
    fake_settle(r->out, 1, REFUSED);
    relay_run_ms(r, 10000);
    assert_string_equal(fake_topics(r->out, 0), "a b");
    assert_string_equal(lost(b), "");
    fake_settle(r->out, 0, 0);
    relay_run_ms(r, 10000);
    assert_string_equal(lost(b), "2|2|1|3|ttl");
    assert_string_equal(cursor(b), "2|2|1|1");
}

CASE(test_expired_held_rows_are_found_behind_many_unexpired_ones)
{
    struct relay *r;

    b->r.out->auto_settle = 1;
    b->r.out->refuse_topic = "a";
    b->r.out->refuse_reason = REFUSED;
    b->r.options.retry_base_ms = 300000;
    b->r.options.retry_cap_ms = 300000;
    b->w.sim.random_byte = 0xff;
    r = bench_up(b);
    for (int i = 0; i < 150; i++)
        put(b, "a", "", i < 100 ? 500000 : 20000);
    relay_run_ms(r, 5000);
    r->out->auto_up = 0;
    fake_lose(r->out, POSTBAG_ELINK, 0);
    relay_run_ms(r, 100000);
    assert_string_equal(lost(b), "101|150|50|150|ttl");
}

int main(void)
{
    return run_cases();
}
