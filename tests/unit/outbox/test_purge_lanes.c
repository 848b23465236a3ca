/* SPDX-License-Identifier: MIT */
/*
 * Tests the purge while relays run. It may delete a row only after every
 * destination's cursor for that row's lane has passed it. An idle lane must not
 * block the purge.
 */
#include "outbox/purge_store.h"

#include <sqlite3.h>
#include <stdlib.h>

#include "db_invariants.h"
#include "relay.h"
#include "schema/schema.h"
#include "unit.h"

#define CASE(name) CASE_OF(bench_set_up, bench_tear_down, struct bench *b, name)

/* The most settled rows that may remain after a purge. A purge can end only at a
 * row for which outbox_sum stores a running total of bytes. That is every 256th
 * row. */
enum { TAIL = 256 };

static int64_t rows(struct bench *b, const char *where)
{
    return sql_get(b->w.t.app, "SELECT count(*) FROM outbox WHERE %s", where);
}

/* Checks that the purge has deleted no pending row. For each destination, the
 * log must have as many rows above the cursors as the ledger counts as
 * pending. */
static void assert_nothing_is_missing(struct bench *b)
{
    assert_string_equal(
        sql_text(b->w.t.app,
            "SELECT d.name, (SELECT max(seq) FROM outbox)"
            " - (SELECT sum(settled_rows) FROM outbox_cursor c"
            "    WHERE c.dest = d.name) AS pending,"
            " (SELECT count(*) FROM outbox o JOIN outbox_cursor c"
            "   ON c.dest = d.name AND c.lane = o.priority"
            "  WHERE o.seq > c.acked) AS stored"
            " FROM outbox_dest d WHERE pending <> stored"),
        "");
}

static void put_one(struct bench *b, const char *topic, int priority)
{
    sql_run(b->w.t.app,
        "INSERT INTO outbox(topic, payload, priority) VALUES ('%s', 'x', %d)",
        topic, priority);
}

/* Settles all messages in flight, except those on `topic`. */
static void settle_but(struct relay *r, const char *topic)
{
    for (size_t i = 0; i < r->out->count; i++)
        if (!r->out->sent[i].is_settled &&
            strcmp(r->out->sent[i].topic, topic) != 0)
            fake_settle(r->out, i, 0);
}

/* Runs until the bulk lane is settled up to seq. The urgent row stays in
 * flight. */
static void drain_bulk(struct bench *b, int64_t seq)
{
    for (int i = 0; i < 1000 && b->r.sender->cursor.lanes[0].saved < seq; i++) {
        settle_but(&b->r, "urgent");
        relay_run_ms(&b->r, 100);
        assert_nothing_is_missing(b);
        assert_int_equal(rows(b, "topic = 'urgent'"), 1);
    }
    assert_in_range(b->r.sender->cursor.lanes[0].saved, seq, seq + 1);
}

CASE(test_purge_skips_an_unsettled_urgent_row)
{
    relay_put(&b->r, "a", 499);
    put_one(b, "urgent", 1);
    relay_put(&b->r, "b", 499);
    put_one(b, "last", 0);
    (void)bench_up(b);
    drain_bulk(b, 1000);
    relay_run_ms(&b->r, 5000);
    assert_int_equal(rows(b, "seq < 500"), 0);
    assert_int_equal(rows(b, "seq = 500"), 1);
    assert_in_range(rows(b, "seq > 500"), 1, TAIL);
    b->r.out->auto_settle = 1;
    (void)fake_settle_all(b->r.out, 0);
    relay_put(&b->r, "c", 300);
    relay_run_ms(&b->r, 5000);
    assert_int_equal(rows(b, "topic = 'urgent'"), 0);
    assert_in_range(rows(b, "1"), 1, TAIL);
}

/* Urgent lanes 1 and 3 are never used, and lane 2 has only one old row. These
 * idle lanes must not keep the bulk rows from being purged. */
CASE(test_purge_is_not_held_up_by_idle_lanes)
{
    put_one(b, "u", 2);
    relay_put(&b->r, "a", 999);
    b->r.out->auto_settle = 1;
    (void)bench_up(b);
    for (int i = 0; i < 3; i++) {
        relay_run_ms(&b->r, 5000);
        assert_nothing_is_missing(b);
        assert_in_range(rows(b, "1"), 1, TAIL);
        relay_put(&b->r, "b", 500);
    }
}

/* ---- random traffic for two destinations ---- */

static void put_some(struct bench *b, unsigned *seed)
{
    static const char *const dests[] = {"NULL", "NULL", "'main'", "'cloud'"};

    sql_run(b->w.t.app,
        "INSERT INTO outbox(topic, payload, priority, dest)"
        " WITH RECURSIVE n(i) AS (VALUES(1) UNION ALL"
        "  SELECT i + 1 FROM n WHERE i < %d) SELECT 't', 'x', %d, %s FROM n",
        1 + rand_r(seed) % 40, rand_r(seed) % 4, dests[rand_r(seed) % 4]);
}

static void settle_some(struct relay *r, unsigned *seed)
{
    for (size_t i = 0; i < r->out->count; i++)
        if (!r->out->sent[i].is_settled && rand_r(seed) % 3 != 0)
            fake_settle(r->out, i, rand_r(seed) % 50 == 0 ? 0x87 : 0);
}

static void run_at_random(struct bench *b, struct relay *other, unsigned seed)
{
    for (int i = 0; i < 60; i++) {
        struct relay *r = rand_r(&seed) % 2 ? &b->r : other;

        put_some(b, &seed);
        settle_some(r, &seed);
        relay_run_ms(r, rand_r(&seed) % 1500);
        assert_nothing_is_missing(b);
    }
}

CASE(test_purge_keeps_unsettled_rows_under_random_traffic)
{
    unsigned seed = 20261130;
    struct relay other;
    struct db db;

    assert_ok(postbag__db_borrow(&db, b->w.t.app, NULL));
    assert_ok(postbag__schema_add_dest(&db, "cloud"));
    postbag__db_give_back(&db);
    relay_init(&other, &b->w);
    other.options.dest = "cloud";
    relay_open(&other);
    relay_open(&b->r);
    run_at_random(b, &other, seed);
    b->r.out->auto_settle = 1;
    other.out->auto_settle = 1;
    (void)fake_settle_all(b->r.out, 0);
    (void)fake_settle_all(other.out, 0);
    for (int i = 0; i < 20; i++) {
        relay_run_ms(&b->r, 5000);
        relay_run_ms(&other, 5000);
        assert_nothing_is_missing(b);
    }
    assert_in_range(rows(b, "1"), 1, 2 * TAIL);
    relay_close(&other);
    assert_db_valid(&b->w.t);
}

int main(void)
{
    return run_cases();
}
