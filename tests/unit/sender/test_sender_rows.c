/* SPDX-License-Identifier: MIT */
/*
 * Tests how the sender treats rows that it cannot send, must delay or must skip.
 * Also tests what it syncs before a send.
 */
#include "sender/sender.h"

#include "relay.h"
#include "unit.h"

#define CASE(name) CASE_OF(bench_set_up, bench_tear_down, struct bench *b, name)

static void put_sql(struct bench *b, const char *columns, const char *values)
{
    sql_run(b->w.t.app, "INSERT INTO outbox(%s) VALUES %s", columns, values);
}

/* ---- rows that cannot be sent, or need not be sent ---- */

/* Values for the columns topic, key, type, content_type and headers. */
static const char *const malformed[] = {
    "CAST(x'61ff' AS TEXT), NULL, NULL, NULL, NULL",
    "'t', CAST(x'c080' AS TEXT), NULL, NULL, NULL",
    "'t', NULL, CAST(x'ff' AS TEXT), NULL, NULL",
    "'t', NULL, NULL, CAST(x'eda080' AS TEXT), NULL",
    "'t', NULL, NULL, NULL, '{\"h\":\"' || CAST(x'ff' AS TEXT) || '\"}'",
    "'t', NULL, NULL, NULL, '{\"' || CAST(x'ff' AS TEXT) || '\":\"1\"}'",
    ("'t', NULL, NULL, NULL,"
     " '{\"response_topic\":\"' || CAST(x'ff' AS TEXT) || '\"}'"),
    "'t', NULL, NULL, NULL, '{\"h\":\"\\ud800\"}'",
    "'t', NULL, NULL, NULL, '{\"h\":'",
};

static void check_malformed(struct bench *b, unsigned mqtt_version)
{
    /* The trigger rejects invalid JSON, but a repaired file may contain it. */
    sql_run(b->w.t.app, "DROP TRIGGER outbox_check");
    for (size_t i = 0; i < COUNT(malformed); i++)
        sql_run(b->w.t.app,
            "INSERT INTO outbox(topic, key, type, content_type, headers,"
            " payload) VALUES (%s, '')",
            malformed[i]);
    put_sql(b, "topic, payload", "('fine', '')");
    b->r.out->link.mqtt_version = mqtt_version;
    b->r.out->auto_settle = 1;
    relay_run_ms(bench_up(b), 2000);
    assert_string_equal(fake_topics(b->r.out, 0), "fine");
    assert_int_equal(
        sql_get(b->w.t.app, "SELECT count(*) FROM outbox_held"
                            " WHERE state = 'dead' AND attempts = 1"
                            " AND error LIKE 'malformed: %%'"),
        COUNT(malformed));
    assert_int_equal(
        sql_get(b->w.t.app, "SELECT acked FROM outbox_cursor WHERE lane = 0"),
        COUNT(malformed) + 1);
}

CASE(test_malformed_rows_become_dead_and_the_rest_are_sent)
{
    check_malformed(b, 5);
}

CASE(test_malformed_rows_become_dead_on_mqtt_311)
{
    check_malformed(b, 4);
}

/* A relay step ends when a row becomes dead.  The next step must follow at once, so
 * that later rows are not delayed. */
CASE(test_rows_after_a_dead_row_are_sent_at_once)
{
    struct relay *r = bench_up(b);

    put_sql(b, "topic, payload",
        "(CAST(x'ff' AS TEXT), ''), (CAST(x'fe' AS TEXT), ''), ('fine', '')");
    relay_step(r);
    relay_idle_ms(r, 1);
    assert_string_equal(fake_topics(r->out, 0), "fine");
}

CASE(test_row_above_the_brokers_packet_size_becomes_dead)
{
    struct relay *r;

    b->r.out->link.max_packet = 2000;
    r = bench_up(b);
    put_sql(b, "topic, payload", "('large', zeroblob(2000)), ('small', '')");
    relay_run_ms(r, 10);
    assert_string_equal(fake_topics(r->out, 0), "small");
    assert_has(sql_text(b->w.t.app, "SELECT state, error FROM outbox_held"),
        "dead|larger than the broker's Maximum Packet Size of 2000 bytes");
}

CASE(test_row_that_the_transport_cannot_carry_becomes_dead)
{
    struct relay *r = bench_up(b);

    relay_put(r, "t", 2);
    r->out->send_err = POSTBAG_EINVAL;
    r->out->send_accepts = 1;
    relay_step(r);
    r->out->send_err = 0;
    relay_run_ms(r, 10);
    assert_string_equal(fake_topics(r->out, 0), "t1");
    assert_string_equal(
        sql_text(b->w.t.app, "SELECT seq, state FROM outbox_held"), "2|dead");
}

CASE(test_send_is_retried_when_the_transport_is_full)
{
    static const int later[] = {POSTBAG_EAGAIN, POSTBAG_ELINK};
    struct relay *r = bench_up(b);

    for (size_t i = 0; i < COUNT(later); i++) {
        size_t before = r->out->count;

        relay_put(r, "t", 5);
        r->out->send_err = later[i];
        r->out->send_accepts = 2;
        relay_run_ms(r, 100);
        assert_int_equal(r->out->count, before + 2);
        r->out->send_err = 0;
        relay_run_ms(r, 100);
        assert_int_equal(r->out->count, before + 5);
        (void)fake_settle_all(r->out, 0);
    }
    relay_run_ms(r, 2000);
    assert_int_equal(
        sql_get(b->w.t.app, "SELECT count(*) FROM outbox_held"), 0);
}

CASE(test_send_is_retried_when_the_transport_is_out_of_memory)
{
    struct relay *r = bench_up(b);

    relay_put(r, "t", 3);
    r->out->send_err = POSTBAG_ENOMEM;
    relay_run_ms(r, 1000);
    assert_int_equal(r->out->count, 0);
    r->out->send_err = 0;
    relay_run_ms(r, 1000);
    assert_string_equal(fake_topics(r->out, 0), "t1 t2 t3");
    assert_int_equal(
        sql_get(b->w.t.app, "SELECT count(*) FROM outbox_held"), 0);
}

CASE(test_rows_for_another_destination_are_skipped)
{
    struct relay *r = bench_up(b);

    sql_run(b->w.t.app, "INSERT INTO outbox_dest(name) VALUES ('cloud')");
    put_sql(b, "topic, payload, dest",
        "('1', '', 'cloud'), ('2', '', 'main'), ('3', '', NULL),"
        " ('4', '', 'cloud')");
    r->out->auto_settle = 1;
    relay_run_ms(r, 2000);
    assert_string_equal(fake_topics(r->out, 0), "2 3");
    assert_true(sql_get(b->w.t.app, "SELECT sent_hi FROM outbox_cursor"
                                    " WHERE dest = 'main' AND lane = 0") >= 4);
    assert_string_equal(
        sql_text(b->w.t.app,
            "SELECT acked, settled_rows, delivered, passed FROM outbox_cursor"
            " WHERE dest = 'main' AND lane = 0"),
        "4|4|2|2");
}

/* Whoever deletes an unsent row must count it in the ledger. So the relay must not
 * count a missing row, or that row would be counted twice. */
CASE(test_deleted_row_is_skipped_without_being_counted)
{
    struct relay *r;

    b->r.window = 2;
    r = bench_up(b);
    relay_put(r, "t", 4);
    relay_step(r);
    assert_int_equal(r->out->count, 1);
    sql_run(b->w.t.app, "DELETE FROM outbox WHERE seq IN (2, 3)");
    r->out->auto_settle = 1;
    fake_settle(r->out, 0, 0);
    relay_run_ms(r, 2000);
    assert_string_equal(fake_topics(r->out, 0), "t1 t4");
    assert_string_equal(
        sql_text(b->w.t.app, "SELECT acked, settled_rows, delivered, passed"
                             " FROM outbox_cursor WHERE lane = 0"),
        "4|2|2|0");
    assert_int_equal(r->errors, 0);
}

/* ---- syncing before a send ---- */

CASE(test_rows_synced_before_a_send_are_marked_as_durable)
{
    struct relay *r = bench_up(b);

    relay_put(r, "t", 3);
    assert_int_equal(postbag__is_durable(&r->e.shared, 3), 0);
    relay_step(r);
    assert_int_equal(postbag__is_durable(&r->e.shared, 3), 1);
}

CASE(test_rows_are_sent_without_a_sync_if_skip_sync_before_send_is_set)
{
    struct relay *r;

    b->r.options.skip_sync_before_send = 1;
    r = bench_up(b);
    relay_put(r, "t", 3);
    relay_step(r);
    assert_int_equal(r->out->count, 3);
    assert_int_equal(postbag__is_durable(&r->e.shared, 3), 0);
}

/*
 * Sends one row, and returns 1 if the relay synced the database in that step. The
 * row is marked as durable beforehand, so the row itself gives no reason to sync.
 * To detect a sync, the outbox holds one more row, which only a sync makes
 * durable.
 */
static int send_syncs(struct relay *r)
{
    int64_t seq = (int64_t)r->out->count + 1;

    relay_put(r, "t", seq == 1 ? 2 : 1);
    postbag__note_durable(&r->e.shared, seq);
    if (seq > 1)
        fake_settle(r->out, r->out->count - 1, 0);
    relay_step(r);
    assert_int_equal(r->out->count, seq);
    return postbag__is_durable(&r->e.shared, seq + 1);
}

/* With receipts, the relay syncs each reservation before it sends the reserved
 * rows.  If a power cut undid a reservation, its unconfirmed rows would look
 * unsent, and overflow = drop_oldest could drop them. */
CASE(test_each_reservation_is_synced_once_if_receipts_are_on)
{
    b->r.out->link.receive_max = 1;
    b->r.options.window = 16; /* so a reservation covers 33 rows */
    b->r.options.receipt_topic = "r";
    bench_up(b);
    for (int i = 0; i < 40; i++)
        assert_int_equal(send_syncs(&b->r), i % 33 == 0);
}

/* The option skip_sync_before_send lets the relay send rows without syncing them.
 * With receipts, the relay must still sync its own reservations. */
CASE_WITH(bench_set_up, bench_tear_down,
    test_reservation_is_synced_with_receipts_despite_skip_sync_before_send)
{
    struct bench *b = *state;

    b->r.options.skip_sync_before_send = 1;
    test_each_reservation_is_synced_once_if_receipts_are_on(state);
}

CASE(test_reservation_is_not_synced_if_receipts_are_off)
{
    b->r.out->link.receive_max = 1;
    assert_false(send_syncs(bench_up(b)));
}

int main(void)
{
    return run_cases();
}
