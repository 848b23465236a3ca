/* SPDX-License-Identifier: MIT */
/*
 * Tests which messages are sent and when: the window, the reservation, lanes
 * and the order within a key.
 */
#include "sender/sender.h"

#include <sqlite3.h>
#include <stdlib.h>

#include "outbox/outbox_store.h"
#include "relay.h"
#include "unit.h"

#define CASE(name) CASE_OF(bench_set_up, bench_tear_down, struct bench *b, name)

static void put_sql(struct bench *b, const char *columns, const char *values)
{
    sql_run(b->w.t.app, "INSERT INTO outbox(%s) VALUES %s", columns, values);
}

/* ---- the window ---- */

CASE(test_window_is_never_exceeded)
{
    struct relay *r;

    b->r.window = 8;
    r = bench_up(b);
    assert_int_equal(r->link->was_used, 0);
    relay_put(r, "t", 100);
    for (int i = 0; i < 200 && r->out->count < 100; i++) {
        relay_step(r);
        (void)fake_settle_all(r->out, 0);
    }
    relay_run_ms(r, 10);
    assert_int_equal(r->out->count, 100);
    /* Bulk uses only 7 of the window's 8 slots.  One is kept for urgent
     * messages. */
    assert_int_equal(r->out->most_in_flight, 7);
    assert_int_equal(r->link->was_used, 1);
}

CASE(test_receive_maximum_limits_the_messages_in_flight)
{
    struct relay *r;

    b->r.out->link.receive_max = 3;
    r = bench_up(b);
    relay_put(r, "t", 10);
    put_sql(b, "topic, payload, priority",
        "('u1', '', 1), ('u2', '', 1), ('u3', '', 1), ('u4', '', 2)");
    relay_run_ms(r, 10);
    assert_string_equal(fake_topics(r->out, 0), "u4 u1 u2");
    (void)fake_settle_all(r->out, 0);
    relay_run_ms(r, 10);
    assert_int_equal(r->out->most_in_flight, 3);
}

CASE(test_bulk_is_sent_even_with_a_receive_maximum_of_one)
{
    struct relay *r;

    b->r.out->link.receive_max = 1;
    r = bench_up(b);
    relay_put(r, "t", 3);
    r->out->auto_settle = 1;
    relay_run_ms(r, 10);
    assert_int_equal(r->out->count, 3);
    assert_int_equal(r->out->most_in_flight, 1);
}

CASE(test_bytes_in_flight_are_bounded)
{
    struct relay *r;

    b->r.options.window_bytes = 1024;
    r = bench_up(b);
    for (int i = 0; i < 30; i++)
        put_sql(b, "topic, payload", "('t', zeroblob(99))");
    for (int i = 0; i < 60 && r->out->count < 30; i++) {
        relay_step(r);
        (void)fake_settle_all(r->out, 0);
    }
    assert_int_equal(r->out->count, 30);
    /* Bulk may use seven eighths of window_bytes, which is 896 bytes.  Eight rows
     * of 100 bytes fit. */
    assert_int_equal(r->out->most_bytes, 800);
}

CASE(test_row_larger_than_window_bytes_is_sent_alone)
{
    struct relay *r;

    b->r.options.window_bytes = 1024;
    r = bench_up(b);
    put_sql(b, "topic, payload",
        "('small', ''), ('large', zeroblob(5000)), ('next', '')");
    relay_run_ms(r, 10);
    assert_string_equal(fake_topics(r->out, 0), "small");
    fake_settle(r->out, 0, 0);
    relay_run_ms(r, 10);
    assert_string_equal(fake_topics(r->out, 0), "small large");
    fake_settle(r->out, 1, 0);
    relay_run_ms(r, 10);
    assert_string_equal(fake_topics(r->out, 0), "small large next");
    assert_int_equal(r->out->most_in_flight, 1);
}

/* The first message's PUBACK is withheld. The relay must stop after 4 * window
 * rows, including that message. This rule limits the relay's memory use, and the
 * number of duplicates after a crash. */
CASE(test_relay_sends_at_most_four_windows_while_one_puback_is_missing)
{
    struct relay *r;

    b->r.window = 4;
    r = bench_up(b);
    relay_put(r, "t", 100);
    relay_step(r);
    for (int i = 0; i < 50; i++) {
        for (size_t k = 1; k < r->out->count; k++)
            if (!r->out->sent[k].is_settled)
                fake_settle(r->out, k, 0);
        relay_step(r);
    }
    assert_int_equal(r->out->count, 16);
    fake_settle(r->out, 0, 0);
    relay_run_ms(r, 10);
    assert_int_equal(r->out->count, 19);
}

/* ---- the reservation ---- */

struct watcher {
    struct sqlite3 *db; /* a second connection to the database */
    int looked;
};

static void expect_reserved(void *ctx, const struct fake_sent *s)
{
    struct watcher *w = ctx;

    assert_true(
        sql_get(w->db, "SELECT sent_hi FROM outbox_cursor WHERE lane = 0") >=
        s->seq);
    w->looked++;
}

CASE(test_reservation_is_committed_before_a_send)
{
    struct relay *r;
    struct watcher w = {.db = tempdb_connect(&b->w.t)};

    b->r.window = 5;
    r = bench_up(b);
    r->out->on_send = expect_reserved;
    r->out->on_send_ctx = &w;
    r->out->auto_settle = 1;
    relay_put(r, "t", 60);
    relay_run_ms(r, 5000);
    assert_int_equal(w.looked, 60);
    (void)sqlite3_close(w.db);
}

CASE(test_nothing_is_sent_until_the_reservation_can_be_written)
{
    struct relay *r = bench_up(b);
    struct sqlite3 *foreign = tempdb_connect(&b->w.t);

    relay_put(r, "t", 3);
    sql_run(foreign, "BEGIN IMMEDIATE");
    relay_run_ms(r, 300);
    assert_int_equal(r->out->count, 0);
    sql_run(foreign, "ROLLBACK");
    relay_idle_ms(r, 100);
    assert_int_equal(r->out->count, 3);
    (void)sqlite3_close(foreign);
}

/* ---- lanes ---- */

CASE(test_urgent_message_overtakes_a_backlog)
{
    struct relay *r;

    b->r.window = 4;
    r = bench_up(b);
    relay_put(r, "bulk", 50);
    relay_run_ms(r, 10);
    assert_int_equal(r->out->count, 3);
    put_sql(b, "topic, payload, priority", "('alarm', '', 3)");
    relay_run_ms(r, 10);
    /* The alarm is sent at once, although bulk occupies all slots that it may
     * use. */
    assert_string_equal(fake_topics(r->out, 3), "alarm");
    put_sql(b, "topic, payload, priority", "('low', '', 1), ('high', '', 2)");
    relay_run_ms(r, 10);
    (void)fake_settle_all(r->out, 0);
    relay_run_ms(r, 10);
    assert_string_equal(fake_topics(r->out, 4), "high low bulk4");
}

/* ---- keys ---- */

CASE(test_only_one_message_of_a_key_is_in_flight)
{
    struct relay *r = bench_up(b);

    relay_put_key(r, "a1", "a");
    relay_put_key(r, "a2", "a");
    relay_put_key(r, "b1", "b");
    relay_put_key(r, "a3", "a");
    relay_put(r, "free", 1);
    relay_run_ms(r, 10);
    assert_string_equal(fake_topics(r->out, 0), "a1 b1 free1");
    fake_settle(r->out, 1, 0);
    relay_run_ms(r, 10);
    assert_int_equal(r->out->count, 3);
    fake_settle(r->out, 0, 0);
    relay_run_ms(r, 10);
    fake_settle(r->out, 3, 0);
    relay_run_ms(r, 10);
    assert_string_equal(fake_topics(r->out, 3), "a2 a3");
}

/* Finds a key that falls into bucket 0 of the relay's hash table of keys. A row
 * without a key has the hash 0 too, so a faulty relay could mistake that row for
 * one with this key. */
static void find_key_of_bucket_0(char *key, size_t size)
{
    for (int i = 0;; i++) {
        (void)snprintf(key, size, "k%d", i);
        uint32_t hash = postbag__outbox_hash(key);
        if ((hash ^ hash >> 16) % 1024 == 0)
            return;
    }
}

CASE(test_deleting_a_row_without_a_key_does_not_unblock_any_key)
{
    struct relay *r;
    char key[16];

    find_key_of_bucket_0(key, sizeof(key));
    b->r.window = 4;
    r = bench_up(b);
    relay_put(r, "first", 3);
    relay_put_key(r, "a1", key);
    relay_put(r, "deleted", 1);
    relay_put_key(r, "a2", key);
    relay_run_ms(r, 10);
    assert_int_equal(r->out->count, 3);
    sql_run(b->w.t.app, "DELETE FROM outbox WHERE topic = 'deleted1'");
    (void)fake_settle_all(r->out, 0);
    relay_run_ms(r, 10);
    assert_string_equal(fake_topics(r->out, 3), "a1");
    (void)fake_settle_all(r->out, 0);
    relay_run_ms(r, 10);
    assert_string_equal(fake_topics(r->out, 3), "a1 a2");
}

/*
 * 3000 messages of 20 keys are acknowledged in random order.  The messages of
 * each key must be sent in commit order.
 */
CASE(test_keys_keep_their_order_when_pubacks_come_in_random_order)
{
    struct relay *r = bench_up(b);
    long long last[20] = {0};
    unsigned random = 1;

    sql_run(b->w.t.app,
        "INSERT INTO outbox(topic, payload, key)"
        " WITH RECURSIVE n(i) AS (VALUES(0) UNION ALL"
        "  SELECT i + 1 FROM n WHERE i < 2999)"
        " SELECT 't' || (i * 7919 %% 20), '', i * 7919 %% 20 FROM n");
    for (int i = 0; i < 60000 && r->out->count < 3000; i++) {
        relay_step(r);
        random = random * 1664525u + 1013904223u;
        if (r->out->in_flight == 0)
            continue;
        for (size_t k = random % (unsigned)r->out->count;; k++) {
            if (r->out->sent[k % r->out->count].is_settled)
                continue;
            fake_settle(r->out, k % r->out->count, 0);
            break;
        }
    }
    assert_int_equal(r->out->count, 3000);
    for (size_t i = 0; i < r->out->count; i++) {
        const struct fake_sent *s = &r->out->sent[i];
        int key = atoi(s->key);

        assert_true(s->seq > last[key]);
        last[key] = s->seq;
    }
}

/* ---- what is read before a send ---- */

static int has_scanned_urgent(struct relay *r)
{
    sqlite3 *db = r->e.db.handle;
    sqlite3_stmt *s = sqlite3_next_stmt(db, NULL);

    while (s != NULL &&
           strstr(sqlite3_sql(s), "NULL FROM outbox WHERE priority =") == NULL)
        s = sqlite3_next_stmt(db, s);
    return s != NULL;
}

CASE(test_relay_looks_for_urgent_rows_only_if_the_bulk_seqs_have_a_gap)
{
    struct relay *r = bench_up(b);

    relay_put(r, "t", 2);
    relay_step(r);
    assert_false(has_scanned_urgent(r));
    put_sql(b, "topic, payload, priority",
        "('a', '', 0), ('u', '', 2), ('b', '', 0)");
    relay_step(r);
    assert_string_equal(fake_topics(r->out, 0), "t1 t2 u a b");
    assert_true(has_scanned_urgent(r));
    assert_int_equal(sqlite3_txn_state(r->e.db.handle, NULL), SQLITE_TXN_NONE);
}

int main(void)
{
    return run_cases();
}
