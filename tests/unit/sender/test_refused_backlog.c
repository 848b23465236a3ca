/* SPDX-License-Identifier: MIT */
/* ctest: full */
/* Tests that a backlog waits while the broker refuses it, as it does in an outage.
 * The tests use default options, a mock broker with an ACL, and simulated time. */
#include <fnmatch.h>

#include "db_invariants.h"
#include "hooked_vfs.h"
#include "relay.h"

#define CASE(name) CASE_OF(set_up, tear_down, struct bench *b, name)

enum { MAX_ROWS = 130000, KEYS = 1000, MINUTE_MS = 60000 };

static int rows = 1500, minutes = 90;
static int64_t written;
static struct broker {
    const char *denied; /* pattern of the refused topics, or NULL */
    /* If not 0, the broker also refuses each seq that is a multiple of this. */
    int poison;
    int sends, accepted; /* `accepted` counts each message only once */
    int repeats;
    long long last_of_key[KEYS], retained;
    char has[MAX_ROWS];
} broker;

static int write_database(
    sqlite3_file *f, const void *from, int len, sqlite3_int64 at)
{
    written += len;
    return hooked_db.real.xWrite(f, from, len, at);
}

static int write_wal(
    sqlite3_file *f, const void *from, int len, sqlite3_int64 at)
{
    written += len;
    return hooked_wal.real.xWrite(f, from, len, at);
}

static void accept_or_refuse(void *transport, const struct fake_sent *s)
{
    int is_refused =
        (broker.denied != NULL && fnmatch(broker.denied, s->topic, 0) == 0) ||
        (broker.poison != 0 && s->seq % broker.poison == 0);

    ((struct fake_transport *)transport)->reason = is_refused ? 0x87 : 0;
    broker.sends++;
    if (is_refused)
        return;
    if (s->retain)
        broker.retained = s->seq;
    if (broker.has[s->seq]++) {
        broker.repeats++;
        return;
    }
    broker.accepted++;
    if (s->key[0] != '\0') {
        assert_true(s->seq > broker.last_of_key[strtol(s->key, NULL, 10)]);
        broker.last_of_key[strtol(s->key, NULL, 10)] = s->seq;
    }
}

/* Empties the mock transport's list of sends, which would otherwise overflow. */
static int forget_sends(void *transport, enum fake_call call)
{
    (void)call;
    ((struct fake_transport *)transport)->count = 0;
    return 0;
}

static void connect_broker(struct relay *r)
{
    r->out->auto_settle = 1;
    r->out->on_send = accept_or_refuse;
    r->out->decide = forget_sends;
    r->out->on_send_ctx = r->out->decide_ctx = r->out;
    relay_open(r);
}

static int set_up(void **state)
{
    memset(&broker, 0, sizeof(broker));
    broker.denied = "no/*";
    return bench_set_up(state);
}

static int tear_down(void **state)
{
    struct bench *b = *state;

    assert_int_equal(b->r.err, POSTBAG_OK);
    assert_db_valid(&b->w.t);
    return bench_tear_down(state);
}

/* Puts `count` rows.  `values` is SQL for the columns topic, key and retain, and
 * may use the row number i. */
static void put(struct bench *b, int count, const char *values)
{
    sql_run(b->w.t.app,
        "INSERT INTO outbox(topic, key, retain, payload) WITH RECURSIVE n(i) AS"
        " (VALUES(1) UNION ALL SELECT i + 1 FROM n WHERE i < %d)"
        " SELECT %s, zeroblob(100) FROM n",
        count, values);
}

static int64_t total(struct bench *b, const char *column)
{
    return sql_get(b->w.t.app, "SELECT sum(%s) FROM outbox_cursor", column);
}

static void run_minutes(struct bench *b, int count)
{
    int64_t end_us = b->w.sim.mono_us + (int64_t)count * MINUTE_MS * 1000;
    int steps = 0;

    do {
        b->w.sim.is_woken = 0;
        relay_step(&b->r);
        if (!b->w.sim.is_woken && b->r.next_us > b->w.sim.mono_us) {
            b->w.sim.wall_ms += (b->r.next_us - b->w.sim.mono_us) / 1000;
            b->w.sim.mono_us = b->r.next_us;
        }
        /* The relay must not loop busily. */
        assert_true(++steps < 6 * rows + 200 * count);
    } while (b->w.sim.mono_us < end_us);
}

static void assert_all_arrive(struct bench *b)
{
    broker.denied = NULL;
    run_minutes(b, 10);
    assert_int_equal(total(b, "dropped + held_rows"), 0);
    assert_int_equal(broker.accepted + total(b, "dead_rows"),
        sql_get(b->w.t.app, "SELECT max(seq) FROM outbox"));
    assert_int_equal(total(b, "delivered"), broker.accepted);
}

static void refuse_then_allow(struct bench *b, int allowed, const char *values)
{
    int64_t refused_bytes;

    put(b, rows + allowed, values);
    written = 0;
    connect_broker(&b->r);
    run_minutes(b, 1);
    assert_int_equal(broker.accepted, allowed);
    run_minutes(b, minutes);
    refused_bytes = written / rows;
    print_message("%d sends, %lld dead, %lld bytes each\n",
        broker.sends - allowed, (long long)total(b, "dead_rows"),
        (long long)refused_bytes);
    assert_int_equal(total(b, "dead_rows"), 0);
    /* Limit the bytes written to storage to 8000 per row. The first 100 refusals
     * cause extra commits, whatever the size of the backlog. Only the backlog of
     * 60000 rows is large enough to absorb that cost, so the others get 15 MB
     * more. */
    assert_in_range(
        written, 0, rows == 60000 ? 8000 * rows : 8000 * rows + 15000000);
    assert_in_range(broker.sends - allowed, 0, rows + 1500 + 8 * minutes);
    assert_all_arrive(b);
    print_message("%lld bytes each to drain\n",
        (long long)(written / rows - refused_bytes));
    assert_int_equal(broker.repeats, 0);
}

CASE(test_refused_backlog_waits_if_all_messages_have_one_topic)
{
    refuse_then_allow(b, 0, "'no/a', NULL, 0");
}

CASE(test_refused_backlog_waits_if_each_message_has_its_own_topic)
{
    refuse_then_allow(b, 0, "'no/' || i, NULL, 0");
}

CASE(test_refused_backlog_waits_if_its_messages_have_50_keys)
{
    refuse_then_allow(b, 0, "'no/a', i % 50, 0");
}

CASE(test_refused_backlog_waits_if_its_messages_have_1000_keys)
{
    refuse_then_allow(b, 0, "'no/a', i * 617 % 1000, 0");
}

CASE(test_refused_backlog_does_not_block_an_allowed_topic)
{
    refuse_then_allow(b, rows, "iif(i % 2, 'no/a', 'ok'), NULL, 0");
}

CASE(test_refused_key_does_not_block_an_allowed_key)
{
    refuse_then_allow(b, rows, "iif(i % 2, 'no/a', 'ok'), i % 2, 0");
}

CASE(test_newly_allowed_topic_drains_while_another_topic_is_still_refused)
{
    int sends;

    put(b, 1000, "iif(i > 995, 'no/b', 'no/a'), NULL, 0");
    connect_broker(&b->r);
    run_minutes(b, 30);
    broker.denied = "no/a";
    sends = broker.sends;
    run_minutes(b, 10);
    assert_int_equal(broker.accepted, 5);
    assert_in_range(broker.sends - sends, 5, 100);
}

CASE(test_max_attempts_makes_at_most_100_refused_messages_dead)
{
    for (int i = 0; i < 8; i++) {
        b->r.options.max_attempts = 12;
        connect_broker(&b->r);
        put(b, 30, "'no/a', NULL, 0");
        run_minutes(b, 30);
        relay_close(&b->r);
        relay_init(&b->r, &b->w);
    }
    assert_int_equal(total(b, "dead_rows"), 90);
    b->r.options.max_attempts = 12;
    connect_broker(&b->r);
    assert_all_arrive(b);
    /* With max_attempts set, refused messages stop dying once more than 100 have
     * been refused. The drained backlog has reset that count, so the next three
     * refused messages die. */
    broker.denied = "no/*";
    put(b, 3, "'no/a', NULL, 0");
    run_minutes(b, 30);
    assert_int_equal(total(b, "dead_rows"), 93);
}

CASE(test_refused_messages_die_if_the_broker_accepts_others_on_their_topic)
{
    broker.poison = 97;
    put(b, 600, "'no/a', NULL, 0");
    connect_broker(&b->r);
    run_minutes(b, 10);
    broker.denied = NULL;
    run_minutes(b, 40);
    assert_int_equal(total(b, "dead_rows"), 6);
    assert_all_arrive(b);
}

CASE(test_refused_backlog_survives_relay_kills_and_outages)
{
    put(b, 1500, "iif(i % 5, 'no/a', 'ok'), iif(i % 3, i % 50, NULL), 0");
    for (int i = 0; i < 16; i++) {
        broker.denied = i < 10 ? "no/*" : NULL;
        connect_broker(&b->r);
        for (int k = 0; k < 8 + i % 5; k++) {
            b->w.sim.mono_us += 300000;
            relay_step(&b->r);
            if (i % 3 == 0 && k == 6 && b->r.out->is_up)
                fake_lose(b->r.out, POSTBAG_ELINK, 0);
        }
        (i % 2 ? relay_kill : relay_close)(&b->r);
        assert_db_valid(&b->w.t);
        relay_init(&b->r, &b->w);
    }
    connect_broker(&b->r);
    assert_all_arrive(b);
    assert_int_equal(broker.accepted, 1500);
}

CASE(test_refused_rows_become_dead_when_held_max_rows_is_reached)
{
    b->r.options.held_max_rows = 200;
    b->r.options.max_attempts = 9;
    put(b, 140, "'no/a', NULL, 0");
    connect_broker(&b->r);
    run_minutes(b, 30);
    assert_int_equal(total(b, "dead_rows"), 0);
    put(b, 60, "iif(i = 60, 'ok', 'no/a'), NULL, 0");
    relay_run_ms(&b->r, 2000);
    assert_int_equal(total(b, "held_rows"), 175);
    run_minutes(b, 30);
    assert_int_equal(broker.accepted, 1);
    assert_true(total(b, "dead_rows") > 0);
    assert_all_arrive(b);
}

CASE(test_refused_rows_dropped_for_lack_of_disk_space_are_recorded)
{
    const int64_t disk = 4 << 20;

    b->r.options.overflow = "drop_oldest";
    b->w.sim.room.size_bytes = disk;
    connect_broker(&b->r);
    for (int i = 1; i <= 40; i++) {
        b->w.sim.room.free_bytes =
            disk - 4096 * sql_get(b->w.t.app, "PRAGMA page_count");
        assert_true(b->w.sim.room.free_bytes > 0);
        sql_run(b->w.t.app,
            "INSERT INTO outbox(topic, payload) WITH RECURSIVE n(i) AS"
            " (VALUES(1) UNION ALL SELECT i + 1 FROM n WHERE i < 40)"
            " SELECT iif(i = 40, 'ok', 'no/a'), zeroblob(2100) FROM n");
        run_minutes(b, 1);
        assert_int_equal(broker.accepted, i);
    }
    assert_in_range(total(b, "held_rows"), 400, 900);
    assert_int_equal(total(b, "held_rows + dead_rows") +
                         sql_get(b->w.t.app, "SELECT sum(n) FROM outbox_lost"),
        40 * 39);
}

CASE(test_newest_value_is_retained_after_its_topic_was_refused)
{
    connect_broker(&b->r);
    for (int count = 1; count <= 300; count += 299) {
        broker.denied = "no/*";
        put(b, count, "'no/a', NULL, 1");
        run_minutes(b, 5);
        put(b, 1, "'no/a', NULL, 1");
        assert_all_arrive(b);
        assert_int_equal(broker.retained, broker.accepted);
    }
}

CASE(test_retained_message_loses_its_retain_flag_if_a_newer_one_overtakes_it)
{
    struct relay *r = bench_up(b);
    const int reasons[] = {0x87, 0x97};

    for (size_t i = 0; i < COUNT(reasons); i++) {
        put(b, 2, "'a', NULL, 1");
        relay_run_ms(r, 10);
        fake_settle(r->out, 3 * i, reasons[i]);
        fake_settle(r->out, 3 * i + 1, 0);
        relay_run_ms(r, 5000);
        assert_int_equal(fake_settle_all(r->out, 0), 1);
        assert_true(r->out->sent[3 * i + 1].retain);
        assert_false(r->out->sent[3 * i + 2].retain);
    }
}

int main(int argc, char **argv)
{
    if (getenv("POSTBAG_PROVE") != NULL) {
        rows = 60000;
        minutes = 24 * 60;
    }
    if (argc > 1)
        cmocka_set_test_filter(argv[1]);
    hooked_db.hooks.xWrite = write_database;
    hooked_wal.hooks.xWrite = write_wal;
    install_hooked_vfs();
    return run_cases();
}
