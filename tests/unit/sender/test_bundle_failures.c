/* SPDX-License-Identifier: MIT */
/* Tests what becomes of bundles that the broker or the back end does not take. */
#include "bundles.h"

#define CASE(name) CASE_OF(set_up_bundles, tear_down, struct bench *b, name)

enum { UNSPECIFIED = 0x80, NOT_AUTHORIZED = 0x87 };

/* Sends two messages, and returns the packets that they took. */
static const char *send_two(struct bench *b)
{
    size_t before = packet_count;

    put_many(b, 2, "NULL");
    serve_s(&b->r, 10);
    return packets_from(before);
}

static void forbid_bundles(struct bench *b, int reason)
{
    consumer.loses_bundles = reason != 0;
    b->r.out->refuse_topic = reason != 0 ? "g/bundle" : NULL;
    b->r.out->refuse_reason = reason;
}

/* ---- the broker ---- */

CASE(test_forbidden_topic_pauses_bundles_for_longer_each_time)
{
    forbid_bundles(b, NOT_AUTHORIZED);
    bench_up(b);
    assert_string_equal(send_two(b), "B2 2");
    assert_has(b->r.log, "the broker forbids g/bundle");
    assert_string_equal(send_two(b), "2");
    relay_run_ms(&b->r, 60000);
    assert_string_equal(send_two(b), "B2 2");
    relay_run_ms(&b->r, 60000);
    assert_string_equal(send_two(b), "2");
    forbid_bundles(b, 0);
    relay_run_ms(&b->r, 60000);
    assert_string_equal(send_two(b), "B2");
    assert_stored_in_order(10);
    assert_int_equal(
        sql_get(b->w.t.app, "SELECT count(*) FROM outbox_held"), 0);
}

CASE(test_rows_in_flight_at_a_pause_go_in_batches)
{
    b->r.out->auto_settle = 0;
    put_many(b, 32, "NULL");
    relay_run_ms(bench_up(b), 10);
    for (size_t i = 0; i < 2; i++) {
        fake_settle(b->r.out, i, NOT_AUTHORIZED);
        relay_run_ms(&b->r, 10);
    }
    assert_string_equal(packets_from(0), "B16 B16 16 16");
}

CASE(test_refused_bundle_of_one_costs_its_message_no_attempt)
{
    b->r.options.max_attempts = 1;
    forbid_bundles(b, 0x99);
    put_many(b, 1, "'k'");
    serve_s(bench_up(b), 3);
    assert_string_equal(packets_from(0), "B1 1");
    assert_stored_in_order(1);
}

CASE(test_refused_bundle_is_split)
{
    b->r.out->auto_settle = 0;
    put_many(b, 16, "NULL");
    relay_run_ms(bench_up(b), 10);
    fake_settle_all(b->r.out, UNSPECIFIED);
    relay_run_ms(&b->r, 10);
    assert_string_equal(packets_from(0), "B16 B4 B4 B4 B4");
    fake_settle_all(b->r.out, UNSPECIFIED);
    relay_run_ms(&b->r, 10);
    assert_int_equal(count_packets("1"), 16);
}

/* Runs a broker that hangs up on each bundle.  Each of the first 20 seconds brings ten
 * messages. */
static void hang_up_on_bundles(struct bench *b, int seconds)
{
    size_t next = b->r.out->count;

    b->r.out->auto_settle = 0;
    consumer.loses_bundles = 1;
    for (int i = 0; i < seconds; i++) {
        put_many(b, i < 20 ? 10 : 0, "NULL");
        serve_s(&b->r, 1);
        for (; next < b->r.out->count; next++)
            if (b->r.out->sent[next].is_settled)
                continue;
            else if (strcmp(b->r.out->sent[next].topic, "g/bundle") == 0)
                fake_lose(b->r.out, POSTBAG_ELINK, 0);
            else
                fake_settle(b->r.out, next, 0);
    }
}

CASE(test_broker_that_hangs_up_on_bundles_gets_all_messages)
{
    bench_up(b);
    hang_up_on_bundles(b, 50);
    assert_int_equal(count_of("(SELECT DISTINCT payload FROM got)"), 200);
    assert_in_range(b->r.out->connects, 4, 5);
    assert_int_equal(
        sql_get(b->w.t.app, "SELECT count(*) FROM outbox_held"), 0);
}

CASE(test_cuts_between_accepted_bundles_cause_no_pause)
{
    b->r.options.batch_max = 500;
    bench_up(b);
    for (int i = 0; i < 5; i++) {
        b->r.out->auto_settle = 0;
        put_many(b, 16, "NULL");
        relay_run_ms(&b->r, 10);
        fake_lose(b->r.out, POSTBAG_ELINK, 0);
        b->r.out->auto_settle = 1;
        serve_s(&b->r, 40);
    }
    assert_int_equal(count_packets("B"), count_packets(""));
}

/* The back end ignores the bundles behind a refused one.  If their PUBACKs settled them,
 * the message with the TTL would overtake them, and they would be resent singly. */
CASE(test_bundles_behind_a_refused_one_are_repeated_in_order)
{
    get_an_answer(b);
    size_t first = b->r.out->count;

    consumer.loses_payload = "2";
    assert_string_equal(send_unanswered(b, 48), "B16 B16 B16");
    consumer.loses_payload = NULL;
    put(b, ", key, ttl_ms", "('g/a', '50', 'k', 864000000)");
    b->r.out->auto_settle = 1;
    fake_settle(b->r.out, first, UNSPECIFIED);
    relay_run_ms(&b->r, 10);
    put_many(b, 20, "'k'");
    fake_settle_all(b->r.out, 0);
    serve_s(&b->r, 20);
    assert_stored_in_order(70);
    assert_int_equal(count_of("wire"), 70 + 48);
    assert_int_equal(count_packets("B"), count_packets(""));
}

/* ---- the back end ---- */

CASE(test_lost_bundle_is_resent_singly_and_in_order)
{
    get_an_answer(b);
    consumer.loses_payload = "5";
    assert_string_equal(send_unanswered(b, 32), "B16 B16");
    consumer.loses_payload = NULL;
    b->r.out->auto_settle = 1;
    fake_settle_all(b->r.out, 0);
    serve_s(&b->r, 20);
    assert_stored_in_order(33);
    assert_int_equal(count_packets("1"), 29);
    assert_string_equal(send_two(b), "B2");
}

CASE(test_bundles_pause_if_they_keep_getting_no_receipt)
{
    consumer.loses_bundles = 1;
    bench_up(b);
    for (int i = 0; i < 3; i++)
        assert_string_equal(send_two(b), "B2 1 1");
    assert_has(b->r.log, "the back end receives none on g/bundle");
    assert_string_equal(send_two(b), "2");
    consumer.loses_bundles = 0;
    relay_run_ms(&b->r, 60000);
    assert_string_equal(send_two(b), "B2");
    consumer.loses_bundles = 1;
    assert_string_equal(send_two(b), "B2 1 1");
    assert_string_equal(send_two(b), "B2 1 1");
    assert_int_equal(unconfirmed(b), 0);
}

CASE(test_back_end_that_reads_no_bundles_gets_batches_until_it_does)
{
    static const char *const unable[] = {NULL, "0", "\"2\"", "true"};

    consumer.loses_bundles = 1;
    consumer.bundles = NULL;
    bench_up(b);
    assert_string_equal(send_two(b), "B2 1 1");
    assert_has(b->r.log, "the back end does not read them");
    for (size_t i = 0; i < sizeof(unable) / sizeof(*unable); i++) {
        consumer.bundles = unable[i];
        assert_string_equal(send_two(b), "2");
    }
    consumer.loses_bundles = 0;
    consumer.bundles = "3";
    assert_string_equal(send_two(b), "2");
    assert_string_equal(send_two(b), "B2");
    assert_stored_in_order(14);
}

CASE(test_crash_loses_no_bundled_message)
{
    get_an_answer(b);
    consumer.loses_bundles = 1;
    assert_string_equal(send_unanswered(b, 48), "B16 B16 B16");
    fake_settle(b->r.out, b->r.out->count - 3, 0);
    relay_run_ms(&b->r, 1100);
    relay_kill(&b->r);
    consumer.loses_bundles = 0;
    use_bundles(next_relay(b));
    serve_s(bench_up(b), 30);
    assert_stored_in_order(49);
}

int main(void)
{
    return run_cases();
}
