/* SPDX-License-Identifier: MIT */
/* Tests that a wrong ACL on the broker does no more harm than an outage.  The tests
 * use default options, a mock broker with an ACL, a mock disk, and simulated
 * time. */
#include <fnmatch.h>

#include "db_invariants.h"
#include "limited_disk.h"
#include "relay.h"

#define CASE(name) CASE_OF(set_up, tear_down, struct bench *b, name)

enum { MAX_SEQ = 140000, MIB = 1 << 20, DAY_MINUTES = 24 * 60 };

enum manner {
    REFUSES,          /* answers with PUBACK 0x87 */
    REFUSES_HANGS_UP, /* sends that PUBACK, then disconnects */
    DISCONNECTS,      /* sends DISCONNECT 0x87 and no PUBACK */
    HANGS_UP          /* disconnects without a reason, as on MQTT 3.1.1 */
};

static struct broker {
    const char *denied; /* pattern of the refused topics, or NULL */
    enum manner manner;
    int refusals, accepted, repeats;
    long long retained;
    char has[MAX_SEQ];
} broker;

/* Acts as the broker: answers the messages in flight in order, and rejects denied
 * topics as broker.manner says. */
static void serve(struct fake_transport *t)
{
    for (size_t i = 0; i < t->count && t->is_up; i++) {
        const struct fake_sent *s = &t->sent[i];

        if (s->is_settled)
            continue;
        if (broker.denied == NULL || fnmatch(broker.denied, s->topic, 0) != 0) {
            ++*(broker.has[s->seq] ? &broker.repeats : &broker.accepted);
            broker.has[s->seq] = 1;
            broker.retained = s->retain ? s->seq : broker.retained;
            fake_settle(t, i, 0);
            continue;
        }
        broker.refusals++;
        if (broker.manner <= REFUSES_HANGS_UP)
            fake_settle(t, i, 0x87);
        if (broker.manner == DISCONNECTS)
            fake_lose(t, POSTBAG_EREFUSED, 0x87);
        else if (broker.manner != REFUSES)
            fake_lose(t, POSTBAG_ELINK, 0);
    }
    /* Empty the mock transport's list of sends, which would otherwise overflow. */
    if (t->in_flight == 0)
        t->count = 0;
}

static void run_seconds(struct bench *b, int64_t seconds)
{
    struct sim_port *sim = &b->w.sim;
    int64_t end_us = sim->mono_us + seconds * 1000000;
    int steps = 0;

    while (sim->mono_us < end_us) {
        int64_t next_us;

        sim->is_woken = 0;
        relay_step(&b->r);
        serve(b->r.out);
        next_us = b->r.next_us < end_us ? b->r.next_us : end_us;
        if (!sim->is_woken && next_us > sim->mono_us) {
            sim->wall_ms += (next_us - sim->mono_us) / 1000;
            sim->mono_us = next_us;
        }
        /* The relay must not loop busily. */
        assert_true(++steps < 30000 + 3 * seconds);
    }
}

/* Puts `count` rows.  `values` is SQL for the columns topic, key and priority, and
 * may use the row number i. */
static void put(struct bench *b, int count, const char *values)
{
    sql_run(b->w.t.app,
        "INSERT INTO outbox(topic, key, priority, payload) WITH RECURSIVE n(i)"
        " AS (VALUES(1) UNION ALL SELECT i + 1 FROM n WHERE i < %d)"
        " SELECT %s, zeroblob(65) FROM n",
        count, values);
}

static int64_t total(struct bench *b, const char *column)
{
    return sql_get(b->w.t.app, "SELECT sum(%s) FROM outbox_cursor", column);
}

static int64_t newest(struct bench *b)
{
    return sql_get(b->w.t.app, "SELECT max(seq) FROM outbox");
}

/* Puts rows until half of a disk of this size is used. */
static void fill_half(struct bench *b, int mib, const char *values)
{
    while (4096 * sql_get(b->w.t.app, "PRAGMA page_count") < mib * MIB / 2)
        put(b, 1000, values);
    sql_run(b->w.t.app, "PRAGMA wal_checkpoint(TRUNCATE)");
    limit_disk(&b->w.sim, b->w.t.path, (int64_t)mib * MIB);
}

static void assert_all_arrive(struct bench *b)
{
    broker.denied = NULL;
    run_seconds(b, 1200);
    assert_int_equal(total(b, "dropped + held_rows + dead_rows"), 0);
    assert_int_equal(broker.accepted, newest(b));
    assert_int_equal(total(b, "delivered"), broker.accepted);
}

static int set_up(void **state)
{
    memset(&broker, 0, sizeof(broker));
    memset(&disk, 0, sizeof(disk));
    broker.denied = "no/*";
    return bench_set_up(state);
}

static int tear_down(void **state)
{
    struct bench *b = *state;

    assert_int_equal(b->r.err, POSTBAG_OK);
    disk.path = NULL;
    assert_db_valid(&b->w.t);
    return bench_tear_down(state);
}

/* ---- a wrong ACL for a day ---- */

static void refuse_for_a_day(struct bench *b, const char *values)
{
    int64_t bytes;

    relay_open(&b->r);
    disk.written_bytes = 0;
    run_seconds(b, 600);
    bytes = disk.written_bytes;
    for (int i = 0; i < DAY_MINUTES / 10; i++) {
        put(b, 10, values);
        disk.written_bytes = 0;
        run_seconds(b, 600);
        bytes += disk.written_bytes;
    }
    print_message("%d refusals, %lld of %lld held, %lld KiB written\n",
        broker.refusals, (long long)total(b, "held_rows"), (long long)newest(b),
        (long long)bytes / 1024);
    assert_int_equal(total(b, "dropped + dead_rows"), 0);
    assert_in_range(total(b, "held_rows"), 1, 200);
    assert_in_range(broker.refusals, 1, 5000);
    assert_all_arrive(b);
    assert_int_equal(broker.repeats, 0);
}

CASE(test_backlog_on_a_half_full_disk_survives_a_day_of_refusals)
{
    fill_half(b, 16, "'no/' || (i % 5), NULL, 0");
    refuse_for_a_day(b, "'no/' || (i % 5), NULL, 0");
}

CASE(test_refused_backlog_with_a_key_is_kept_on_a_half_full_disk)
{
    fill_half(b, 4, "'no/' || (i % 5), 'device', 0");
    refuse_for_a_day(b, "'no/' || (i % 5), 'device', 0");
}

CASE(test_messages_put_during_a_day_of_refusals_are_not_lost)
{
    refuse_for_a_day(b, "'no/a', NULL, 0");
}

CASE(test_one_message_survives_a_day_of_refusals)
{
    put(b, 1, "'no/a', NULL, 1");
    relay_open(&b->r);
    run_seconds(b, DAY_MINUTES * 60);
    assert_all_arrive(b);
}

CASE(test_no_message_is_lost_when_an_allowed_topic_becomes_forbidden)
{
    put(b, 200, "iif(i % 2, 'no/a', 'ok'), NULL, 0");
    relay_open(&b->r);
    run_seconds(b, 600);
    broker.denied = "*";
    put(b, 1, "'ok', NULL, 0");
    run_seconds(b, DAY_MINUTES * 60);
    assert_all_arrive(b);
}

CASE(test_relay_logs_once_that_a_refused_topic_is_accepted_again)
{
    const char *line;

    put(b, 20, "'no/a', NULL, 0");
    relay_open(&b->r);
    run_seconds(b, 600);
    assert_null(strstr(b->r.log, "accepts a refused topic again"));
    assert_all_arrive(b);
    line = strstr(b->r.log, "accepts a refused topic again");
    assert_non_null(line);
    assert_null(strstr(line + 1, "accepts a refused topic again"));
}

/*
 * There are more refused topics here than the relay can remember. Even so, the
 * relay must stop moving rows to outbox_held long before they would fill the disk.
 */
CASE(test_nothing_is_lost_if_each_message_has_a_different_refused_topic)
{
    fill_half(b, 4, "'no/' || random(), NULL, 0");
    relay_open(&b->r);
    run_seconds(b, 7200);
    assert_int_equal(total(b, "dropped + dead_rows"), 0);
    assert_in_range(total(b, "held_rows"), 1, newest(b) / 5);
    assert_all_arrive(b);
}

/* ---- other topics go on ---- */

CASE(test_allowed_message_overtakes_a_refused_backlog_without_any_drop)
{
    fill_half(b, 4, "'no/a', NULL, 0");
    put(b, 1, "'ok', NULL, 0");
    relay_open(&b->r);
    run_seconds(b, 600);
    assert_int_equal(broker.accepted, 1);
    run_seconds(b, 7200);
    assert_all_arrive(b);
    assert_int_equal(broker.repeats, 1);
}

CASE(test_allowed_topic_is_probed_despite_many_refused_topics)
{
    b->r.options.bulk_rate = 5;
    fill_half(b, 4, "'no/' || (i % 20), NULL, 0");
    put(b, 1, "'ok', NULL, 0");
    relay_open(&b->r);
    run_seconds(b, 900);
    assert_int_equal(broker.accepted, 1);
}

CASE(test_probe_does_not_overtake_a_held_message_with_the_same_key)
{
    put(b, 600, "'no/a', iif(i = 500, 'key', NULL), 0");
    fill_half(b, 4, "'no/a', NULL, 0");
    put(b, 1, "'ok', 'key', 0");
    relay_open(&b->r);
    run_seconds(b, 600);
    assert_int_equal(broker.accepted, 0);
}

CASE(test_probe_does_not_overwrite_a_newer_retained_value_at_the_broker)
{
    fill_half(b, 4, "'no/a', NULL, 0");
    sql_run(b->w.t.app, "INSERT INTO outbox(topic, payload, retain, priority)"
                        " VALUES ('ok', 'old', 1, 0), ('ok', 'new', 1, 1)");
    relay_open(&b->r);
    run_seconds(b, 600);
    assert_int_equal(broker.accepted, 2);
    assert_int_equal(broker.retained, newest(b));
}

CASE(test_refused_rows_are_not_dropped_to_unblock_a_row_with_the_same_key)
{
    fill_half(b, 4, "'no/a', NULL, 0");
    put(b, 2, "iif(i = 1, 'no/a', 'ok'), 'key', 0");
    relay_open(&b->r);
    run_seconds(b, 60);
    put(b, 1, "'ok', NULL, 1");
    run_seconds(b, 7200);
    assert_int_equal(broker.accepted, 1);
    assert_all_arrive(b);
}

/* Starts a relay that holds 200 refused rows and has nothing pending in the log. */
static void hold_many(struct bench *b)
{
    put(b, 201, "iif(i = 201, 'ok', 'no/a'), NULL, 0");
    relay_open(&b->r);
    run_seconds(b, 600);
}

CASE(test_expired_message_of_a_refused_topic_unblocks_its_key)
{
    hold_many(b);
    put(b, 1, "'no/a', NULL, 0");
    sql_run(b->w.t.app, "INSERT INTO outbox(topic, key, payload, ttl_ms)"
                        " VALUES ('no/a', 'key', '', 60000)");
    put(b, 5, "'ok', 'key', 0");
    run_seconds(b, 900);
    assert_int_equal(broker.accepted, 6);
}

CASE(test_no_message_is_lost_if_the_link_drops_while_the_database_is_locked)
{
    hold_many(b);
    put(b, 2, "iif(i = 1, 'no/b', 'ok'), NULL, 0");
    relay_step(&b->r);
    serve(b->r.out);
    relay_step(&b->r);
    sql_run(b->w.t.app, "BEGIN IMMEDIATE");
    fake_lose(b->r.out, POSTBAG_ELINK, 0);
    relay_step(&b->r);
    sql_run(b->w.t.app, "COMMIT");
    for (int i = 0; i < 2; i++) {
        b->w.sim.mono_us += 300000 + i * 700000;
        relay_step(&b->r);
    }
    assert_all_arrive(b);
}

CASE(test_probe_does_not_overtake_an_older_message_with_the_same_key)
{
    fill_half(b, 4, "'no/a', NULL, 0");
    put(b, 2, "iif(i = 1, 'no/a', 'ok'), 'key', 0");
    relay_open(&b->r);
    run_seconds(b, 600);
    assert_int_equal(broker.accepted, 0);
    assert_all_arrive(b);
}

CASE(test_oldest_refused_bulk_is_dropped_to_let_another_topic_pass)
{
    put(b, 5, "'no/alarm', NULL, 1");
    fill_half(b, 4, "'no/a', NULL, 0");
    put(b, 50, "'ok', NULL, 0");
    relay_open(&b->r);
    run_seconds(b, 600);
    assert_int_equal(broker.accepted, 50);
    assert_in_range(total(b, "dropped"), 1, newest(b) * 2 / 3);
    assert_string_equal(
        sql_text(b->w.t.app, "SELECT DISTINCT reason FROM outbox_lost"),
        "dead_overflow");
    assert_int_equal(sql_get(b->w.t.app, "SELECT min(lo) FROM outbox_lost"), 6);
    assert_int_equal(sql_get(b->w.t.app, "SELECT max(hi) FROM outbox_lost"),
        5 + total(b, "dropped"));
}

/* Held rows may use only a share of the free disk space. Here the free space
 * shrinks while the relay is stopped, until the held rows exceed that share. The
 * restarted relay must still keep them all. */
CASE(test_held_rows_survive_a_restart_on_a_nearly_full_disk)
{
    put(b, 15001, "iif(i = 15001, 'ok', 'no/a'), NULL, 0");
    relay_open(&b->r);
    run_seconds(b, 600);
    assert_int_equal(total(b, "held_rows"), 15000);
    relay_close(&b->r);
    sql_run(b->w.t.app, "VACUUM; PRAGMA wal_checkpoint(TRUNCATE)");
    limit_disk(&b->w.sim, b->w.t.path,
        4096 * sql_get(b->w.t.app, "PRAGMA page_count") + MIB);
    relay_init(&b->r, &b->w);
    relay_open(&b->r);
    run_seconds(b, 600);
    put(b, 1, "'ok', NULL, 1");
    run_seconds(b, 600);
    assert_int_equal(broker.accepted, 2);
    assert_int_equal(total(b, "dropped"), 0);
}

CASE(test_allowed_message_is_sent_although_refused_ones_exceed_max_rows)
{
    b->r.options.max_rows = 1000;
    relay_open(&b->r);
    for (int i = 0; i < 30; i++) {
        put(b, 100, "'no/a', NULL, 0");
        run_seconds(b, 60);
    }
    put(b, 1, "'ok', NULL, 0");
    run_seconds(b, 60);
    assert_int_equal(broker.accepted, 1);
    assert_all_arrive(b);
}

/* ---- brokers that disconnect ---- */

static void forbid_one_in_ten(struct bench *b, enum manner manner, int most)
{
    broker.manner = manner;
    put(b, 3000, "iif(i % 10, 'ok/' || (i % 10), 'no/a'), NULL, 0");
    relay_open(&b->r);
    for (int i = 0; i < 1200 && broker.accepted < 2700; i++)
        run_seconds(b, 1);
    print_message("%u connections\n", b->r.out->connects);
    assert_int_equal(broker.accepted, 2700);
    assert_in_range(b->r.out->connects, 2, most);
}

/* The broker first hangs up without a reason, which makes the message a suspect.
 * Later, the broker disconnects with the reason "not authorized". That shows that
 * the topic is forbidden, so the message must wait and not become dead. */
CASE(test_suspect_message_does_not_become_dead_if_its_topic_is_forbidden)
{
    broker.manner = HANGS_UP;
    put(b, 1, "'no/a', NULL, 0");
    relay_open(&b->r);
    for (int i = 0; i < 600 && total(b, "held_rows") == 0; i++)
        run_seconds(b, 1);
    assert_int_equal(total(b, "held_rows"), 1);
    broker.manner = DISCONNECTS;
    for (int i = 0; i < 120; i++) {
        put(b, 1, "'ok', NULL, 0");
        run_seconds(b, 30);
    }
    assert_int_equal(total(b, "dead_rows"), 0);
    assert_in_range(broker.refusals, 4, 100);
    assert_all_arrive(b);
}

static void keep_forbidding(struct bench *b)
{
    run_seconds(b, 3600);
    assert_in_range(b->r.out->connects, 2, 40);
    assert_all_arrive(b);
}

CASE(test_allowed_topics_drain_if_the_broker_refuses_and_hangs_up)
{
    forbid_one_in_ten(b, REFUSES_HANGS_UP, 2);
    keep_forbidding(b);
}

CASE(test_allowed_topics_drain_if_the_broker_refuses_with_a_disconnect_packet)
{
    forbid_one_in_ten(b, DISCONNECTS, 3);
    keep_forbidding(b);
}

/* A broker also disconnects with "not authorized" when an access token expires.  So
 * one such disconnect must not make the relay treat the topic as forbidden. */
CASE(test_one_refusal_by_disconnect_delays_an_alarm_only_briefly)
{
    broker.manner = DISCONNECTS;
    relay_open(&b->r);
    for (int turn = 1; turn <= 10; turn++) {
        broker.denied = "alarm";
        put(b, 1, "'alarm', NULL, 3");
        while (broker.refusals < turn) {
            b->w.sim.mono_us += 100000;
            relay_step(&b->r);
            serve(b->r.out);
        }
        broker.denied = NULL;
        run_seconds(b, 5);
        assert_int_equal(broker.accepted, turn);
        run_seconds(b, 3600);
    }
}

/* The broker hangs up without a reason code. So at first, a forbidden topic looks
 * to the relay like a single bad message that causes disconnects. The test
 * therefore allows a few messages of the forbidden topic to become dead. */
CASE(test_allowed_topics_drain_if_the_broker_hangs_up_silently)
{
    forbid_one_in_ten(b, HANGS_UP, 60);
    for (int i = 0; i < 360; i++) {
        put(b, 4, "iif(i = 2, 'no/a', 'ok'), NULL, 0");
        run_seconds(b, 60);
    }
    broker.denied = NULL;
    run_seconds(b, 1200);
    assert_in_range(total(b, "dead_rows"), 0, 12);
    assert_int_equal(broker.accepted + total(b, "dead_rows"), newest(b));
}

CASE(test_no_message_dies_if_the_broker_refuses_all_topics_in_any_manner)
{
    relay_open(&b->r);
    for (broker.manner = REFUSES; broker.manner <= HANGS_UP; broker.manner++) {
        broker.denied = "*";
        put(b, 500, "'a/' || (i % 3), NULL, 0");
        run_seconds(b, 6 * 3600);
        assert_int_equal(total(b, "dead_rows"), 0);
        if (broker.manner != HANGS_UP)
            assert_all_arrive(b);
    }
    broker.denied = NULL;
    run_seconds(b, 3600);
    assert_all_arrive(b);
}

CASE(test_refused_batches_are_split_and_their_messages_wait)
{
    b->r.options.batch_max = 32;
    put(b, 2000, "iif(i % 2, 'no/a', 'ok'), NULL, 0");
    relay_open(&b->r);
    run_seconds(b, 3600);
    assert_int_equal(total(b, "delivered"), 1000);
    assert_in_range(broker.refusals, 1, 400);
    broker.denied = NULL;
    run_seconds(b, 1200);
    assert_int_equal(total(b, "delivered"), 2000);
}

int main(int argc, char **argv)
{
    if (argc > 1)
        cmocka_set_test_filter(argv[1]);
    install_limited_disk();
    return run_cases();
}
