/* SPDX-License-Identifier: MIT */
/* Tests that the broker ends up retaining a topic's newest value, whatever the
 * priorities of the messages. */
#include <string.h>

#include "relay.h"
#include "schema/schema.h"
#include "unit.h"

#define CASE(name) CASE_OF(bench_set_up, bench_tear_down, struct bench *b, name)

static void put(
    struct bench *b, const char *topic, const char *value, int priority)
{
    sql_run(b->w.t.app,
        "INSERT INTO outbox(topic, payload, priority, retain)"
        " VALUES ('%s', '%s', %d, 1)",
        topic, value, priority);
}

/* The last value that the relay has sent with RETAIN; "" if there is none. */
static const char *retained(const struct relay *r, const char *topic)
{
    for (size_t i = r->out->count; i-- > 0;)
        if (r->out->sent[i].retain && strcmp(r->out->sent[i].topic, topic) == 0)
            return r->out->sent[i].payload;
    return "";
}

static void deliver(struct relay *r)
{
    r->out->auto_settle = 1;
    relay_open(r);
    relay_run_ms(r, 5000);
}

/* Sets bulk_hours and the clock so that only urgent messages are sent. */
static void keep_bulk_waiting(struct bench *b)
{
    b->w.sim.wall_ms -= b->w.sim.wall_ms % (24 * 3600 * 1000);
    b->r.options.bulk_hours = "12:00-13:00";
}

static void restart(struct bench *b)
{
    relay_close(&b->r);
    relay_init(&b->r, &b->w);
}

CASE(test_newest_value_is_retained_for_every_pair_of_priorities)
{
    for (int i = 0; i < 16; i++) {
        const char topic[] = {(char)('a' + i), '\0'};

        put(b, topic, "old", i / 4);
        put(b, topic, "new", i % 4);
    }
    deliver(&b->r);
    for (int i = 0; i < 16; i++) {
        const char topic[] = {(char)('a' + i), '\0'};

        assert_string_equal(retained(&b->r, topic), "new");
        assert_int_equal(fake_count(b->r.out, topic), 2);
    }
}

CASE(test_overtaken_value_is_sent_without_the_retain_flag_even_after_a_restart)
{
    relay_put(&b->r, "reading", 600);
    put(b, "valve", "old", 0);
    put(b, "door", "only", 0);
    put(b, "valve", "new", 3);
    keep_bulk_waiting(b);
    deliver(&b->r);
    assert_string_equal(retained(&b->r, "valve"), "new");
    restart(b);
    deliver(&b->r);
    assert_int_equal(fake_count(b->r.out, "valve"), 1);
    assert_string_equal(retained(&b->r, "valve"), "");
    assert_string_equal(retained(&b->r, "door"), "only");
    put(b, "valve", "newest", 0);
    relay_run_ms(&b->r, 100);
    assert_string_equal(retained(&b->r, "valve"), "newest");
}

CASE(test_older_value_keeps_its_retain_flag_if_the_newer_one_is_refused)
{
    put(b, "valve", "old", 0);
    put(b, "valve", "new", 3);
    (void)bench_up(b);
    relay_run_ms(&b->r, 10);
    assert_int_equal(fake_settle_all(b->r.out, 0x99), 1);
    relay_run_ms(&b->r, 100);
    assert_string_equal(retained(&b->r, "valve"), "old");
}

CASE(test_newer_value_for_another_destination_does_not_clear_the_retain_flag)
{
    struct db db;

    assert_ok(postbag__db_borrow(&db, b->w.t.app, NULL));
    assert_ok(postbag__schema_add_dest(&db, "cloud"));
    postbag__db_give_back(&db);
    put(b, "valve", "old", 0);
    sql_run(b->w.t.app,
        "INSERT INTO outbox(topic, payload, priority, retain, dest)"
        " VALUES ('valve', 'new', 3, 1, 'main')");
    deliver(&b->r);
    assert_string_equal(retained(&b->r, "valve"), "new");
    restart(b);
    b->r.options.dest = "cloud";
    deliver(&b->r);
    assert_string_equal(retained(&b->r, "valve"), "old");
}

CASE(test_table_outbox_overtaken_uses_space_only_when_needed)
{
    put(b, "door", "old", 0);
    put(b, "valve", "new", 3);
    deliver(&b->r);
    assert_int_equal(
        sql_get(b->w.t.app, "SELECT count(*) FROM outbox_overtaken"), 0);
    for (int i = 0; i < 3; i++) {
        const char topic[] = {(char)('a' + i), '\0'};

        put(b, topic, "old", 0);
        put(b, topic, "new", 3);
        relay_run_ms(&b->r, 5000);
    }
    assert_int_equal(
        sql_get(b->w.t.app, "SELECT count(*) FROM outbox_overtaken"), 1);
}

int main(void)
{
    return run_cases();
}
