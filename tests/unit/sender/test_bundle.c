/* SPDX-License-Identifier: MIT */
/* Tests which messages travel in bundles, what a bundle carries, and how many bundles of a
 * key are in flight.  The rules are in docs/wire-format.md and docs/delivery.md. */
#include "bundles.h"

#define CASE(name) CASE_OF(set_up_bundles, tear_down, struct bench *b, name)

static const char *send_all(struct bench *b)
{
    serve_s(bench_up(b), 3);
    return packets_from(0);
}

/* ---- which rows ---- */

CASE(test_bulk_of_any_topics_and_keys_shares_a_bundle)
{
    put(b, ", key",
        "('g/a', '1', 'k'), ('g/b/c', '2', 'k'), ('g/a', '3', NULL)");
    assert_string_equal(send_all(b), "B3");
    assert_string_equal(
        sql_text(consumer.db, "SELECT topic, payload, after FROM got"),
        "g/a|1|0 g/b/c|2|1 g/a|3|");
    assert_int_equal(unconfirmed(b), 0);
}

CASE(test_lone_and_coalescing_messages_are_bundled)
{
    put(b, ", coalesce", "('g/a', '1', NULL), ('g/a', '2', 'c')");
    assert_string_equal(send_all(b), "B1 B1");
}

CASE(test_other_messages_go_as_without_bundles)
{
    b->r.options.raw_topics = "g/raw";
    b->r.options.receipt_topics = "g/+,g/cmd/#,g/postbag/#,g/receipts/#,gg/#";
    put(b, "",
        "('gg/a', 'x'), ('gg/a', 'x'), ('g/raw', 'x'), ('g/no/receipt', 'x'),"
        " ('g/health', 'x'), ('g/cmd/a', 'x'), ('g/postbag/do/a', 'x'),"
        " ('g/receipts/ask', 'x'), ('g/large', zeroblob(16384))");
    put(b, ", retain", "('g/retained', 'x', 1)");
    put(b, ", headers",
        "('g/reply', 'x', '{\"causationid\":\"c\"}'),"
        " ('g/request', 'x', '{\"response_topic\":\"t\"}')");
    put(b, ", priority", "('g/alarm', 'x', 1)");
    put(b, "", "('g/a', 'x'), ('g/b', 'x')");
    assert_string_equal(send_all(b), "1 2 1 1 1 1 1 1 1 1 1 1 B2");
}

CASE(test_nothing_is_bundled_without_receipts)
{
    b->r.options.receipt_topic = POSTBAG_NO_RECEIPTS;
    put_many(b, 3, "NULL");
    assert_string_equal(send_all(b), "3");
}

CASE(test_malformed_message_becomes_dead_and_the_rest_are_bundled)
{
    put(b, ", content_type",
        "('g/a', '1', NULL), ('g/a', '2', 'application/cloudevents+json'),"
        " ('g/a', '3', NULL), ('g/a', '4', NULL)");
    assert_string_equal(send_all(b), "B1 B2");
    assert_string_equal(
        sql_text(b->w.t.app, "SELECT payload, state FROM outbox_held"),
        "2|dead");
}

CASE(test_bundle_topic_is_checked)
{
    static const char *const wrong[] = {
        "bundle", "/bundle", "g/", "g/other", "+/bundle"};
    struct postbag_fault why;

    for (size_t i = 0; i < sizeof(wrong) / sizeof(*wrong); i++) {
        b->r.options.bundle_topic = wrong[i];
        assert_int_equal(relay_cannot_open(&b->r, &why), POSTBAG_EINVAL);
        assert_has(why.text, "bundle_topic");
    }
    b->r.options.bundle_topic = "g/bundle";
    b->r.options.batch_max = 1;
    assert_int_equal(relay_cannot_open(&b->r, &why), POSTBAG_EINVAL);
    assert_has(why.text, "bundle_topic needs batch_max");
}

CASE(test_bundle_topic_must_lie_above_an_allowed_topic)
{
    static const char *const right[] = {"g", "g/", "a/, g/data/"};
    struct postbag_fault why;

    b->r.options.topic_prefixes = "gw/, g1/";
    assert_int_equal(relay_cannot_open(&b->r, &why), POSTBAG_EINVAL);
    assert_has(why.text, "bundle_topic g/bundle");
    for (size_t i = 0; i < sizeof(right) / sizeof(*right); i++) {
        b->r.options.topic_prefixes = right[i];
        assert_int_equal(relay_may_open(&b->r), POSTBAG_OK);
        use_bundles(next_relay(b));
    }
}

/* ---- what a bundle carries ---- */

static char described[1024];

static void describe_rows(void *ctx, const struct fake_sent *s)
{
    static struct bundle_reader reader;
    struct bundle_row row;
    FILE *out = fmemopen(described, sizeof(described), "a");

    (void)ctx;
    for (bundle_open(&reader, s->frame); bundle_next(&reader, &row);) {
        (void)fprintf(out, "%s|%s|%lld|%lld", row.frame.topic,
            row.frame.content_type, (long long)row.time_ms,
            (long long)row.ttl_ms);
        /* The first three are id, source and sequence. */
        for (size_t i = 3; i < row.frame.property_count; i++)
            (void)fprintf(
                out, "|%s=%s", row.properties[i].name, row.properties[i].value);
        (void)fputc('\n', out);
    }
    assert_int_equal(fclose(out), 0);
}

static void assert_attributes_are_carried(struct bench *b)
{
    described[0] = '\0';
    b->r.out->on_send = describe_rows;
    put(b,
        ", created_ms, type, content_type, headers, key, key_version, ttl_ms",
        "('g/a', '', 1750000000500, 'x.y', 'a/b', '{\"Unit-Id\":\"V\"}', 'k', "
        "7,"
        "  NULL),"
        " ('g/a', '', 1750000000000, NULL, NULL, NULL, NULL, NULL, 90000),"
        " ('g/a', '', 1750000001000, NULL, NULL,"
        "  '{\"time\":\"2030-01-31 13:00+0100\"}', NULL, NULL, NULL),"
        " ('g/a', '', 1750000002000, NULL, NULL, '{\"time\":\"noon\"}', NULL,"
        "  NULL, NULL),"
        " ('g/a', '', 5, NULL, NULL, NULL, NULL, NULL, NULL)");
    relay_run_ms(bench_up(b), 10);
    assert_string_equal(described,
        "g/a|a/b|1750000000500|0|Unit-Id=V|type=x.y|partitionkey=k|keyversion=7"
        "|sequenceafter=0\n"
        "g/a||1750000001000|0|time=2030-01-31 13:00+0100\n"
        "g/a||0|0|time=noon\n"
        "g/a||0|0|timequality=unset\n"
        "g/a||1750000000000|90000\n");
}

CASE(test_rows_have_the_attributes_of_single_messages)
{
    assert_attributes_are_carried(b);
}

CASE(test_rows_have_the_same_attributes_on_mqtt_3)
{
    b->r.out->link.mqtt_version = 4;
    assert_attributes_are_carried(b);
}

CASE(test_only_messages_with_alike_ttls_share_a_bundle_and_its_expiry)
{
    put(b, ", ttl_ms, created_ms",
        "('g/a', 'x', 90000, 1), ('g/a', 'x', 60000, 1), ('g/a', 'x', NULL, 1),"
        " ('g/b', 'x', 90000, 1), ('g/b', 'x', 60000, 1), ('g/b', 'x', NULL, "
        "1)");
    assert_string_equal(send_all(b), "B2 B2 B2");
    assert_int_equal(b->r.out->sent[0].expiry_s, 90);
    assert_int_equal(b->r.out->sent[1].expiry_s, 60);
    assert_int_equal(b->r.out->sent[2].expiry_s, 0);
}

CASE(test_computed_ttls_share_a_bundle)
{
    put(b, ", ttl_ms, created_ms",
        "('g/a', 'x', 3600900, 1), ('g/a', 'x', 3590000, 1), ('g/a', 'x', "
        "3609000, 1)");
    assert_string_equal(send_all(b), "B3");
}

CASE(test_remaining_ttls_in_a_bundle_differ_by_at_most_an_eighth)
{
    static const int ages_ms[] = {20000, 10000, 0};

    for (size_t i = 0; i < sizeof(ages_ms) / sizeof(*ages_ms); i++)
        sql_run(b->w.t.app,
            "INSERT INTO outbox(topic, payload, ttl_ms, boot, mono_ms) VALUES"
            " ('g/a', 'x', 110000, CAST(printf('%%.8c', char(%d)) AS BLOB), "
            "%lld)",
            b->w.sim.boot, (long long)(b->w.sim.mono_us / 1000 - ages_ms[i]));
    assert_string_equal(send_all(b), "B2 B1");
}

CASE(test_predecessor_in_an_earlier_stream_is_named)
{
    consumer.is_unresponsive = 1;
    put_many(b, 1, "'k'");
    serve_s(bench_up(b), 2);
    use_bundles(next_relay(b));
    put_many(b, 1, "'k'");
    serve_s(bench_up(b), 2);
    assert_string_equal(packets_from(0), "B1");
    assert_int_equal(count_of("got WHERE after LIKE '%-1'"), 1);
}

CASE(test_bundles_keep_to_the_maximum_packet_size)
{
    b->r.out->link.max_packet = 700;
    put_many(b, 40, "'k'");
    serve_s(bench_up(b), 10);
    assert_stored_in_order(40);
    assert_int_equal(count_packets("B"), count_packets(""));
    for (size_t i = 0; i < b->r.out->count; i++)
        assert_in_range(b->r.out->sent[i].payload_len, 1, 700);
}

CASE(test_large_headers_end_a_bundle)
{
    b->r.options.window_bytes = 8192;
    for (int i = 0; i < 6; i++)
        sql_run(b->w.t.app,
            "INSERT INTO outbox(topic, payload, headers) VALUES ('g/a', 'x',"
            " json_object('h', hex(randomblob(500))))");
    assert_string_equal(send_all(b), "B3 B3");
}

/* ---- bundles of one key ---- */

CASE(test_key_is_strict_before_an_answer)
{
    b->r.out->auto_settle = 0;
    put_many(b, 48, "'k'");
    relay_run_ms(bench_up(b), 100);
    assert_string_equal(packets_from(0), "B16");
}

CASE(test_backlog_asks_right_after_its_first_bundle)
{
    b->r.options.batch_max = 100;
    b->r.out->auto_settle = 0;
    put_many(b, 600, "'k'");
    relay_run_ms(bench_up(b), 10);
    fake_settle_all(b->r.out, 0);
    relay_run_ms(&b->r, 10);
    assert_has(consumer.pending_request, "[[1,100]]");
}

CASE(test_key_is_pipelined_once_all_consumers_check_predecessors)
{
    assert_string_equal(send_after_an_answer(b, 48), "B16 B16 B16");
    b->r.out->auto_settle = 1;
    fake_settle_all(b->r.out, 0);
    serve_s(&b->r, 10);
    assert_stored_in_order(49);
    assert_int_equal(count_of("wire"), 49);
}

CASE(test_key_stays_strict_with_shared_workers)
{
    consumer.bundles = "1";
    assert_string_equal(send_after_an_answer(b, 48), "B16");
}

CASE(test_shared_workers_get_a_key_in_small_bundles)
{
    b->r.options.batch_max = 500;
    consumer.bundles = "1";
    assert_string_equal(send_after_an_answer(b, 300), "B100");
}

CASE(test_rows_without_a_key_do_not_enlarge_that_bundle)
{
    b->r.options.batch_max = 500;
    consumer.bundles = "1";
    get_an_answer(b);
    put_many(b, 1, "'k'");
    put_many(b, 149, "NULL");
    assert_string_equal(send_unanswered(b, 0), "B100 B50");
}

CASE(test_backlog_outside_bulk_hours_costs_urgent_messages_no_question)
{
    b->w.sim.wall_ms = POSTBAG_CLOCK_IS_SET_MS;
    b->r.options.bulk_hours = "12:00-13:00";
    b->r.options.batch_max = 500;
    b->r.options.receipt_s = 600;
    put_many(b, 600, "NULL");
    bench_up(b);
    for (int i = 0; i < 4; i++) {
        sql_run(b->w.t.app, "INSERT INTO outbox(topic, payload, priority)"
                            " VALUES ('g/alarm', '', 1)");
        serve_s(&b->r, 70);
    }
    assert_int_equal(consumer.answers, 1);
}

CASE(test_key_is_strict_again_when_an_answer_says_so)
{
    get_an_answer(b);
    consumer.bundles = "1";
    put_many(b, 1, "'k'");
    serve_s(&b->r, 6);
    assert_string_equal(send_unanswered(b, 48), "B16");
}

CASE(test_answer_holds_only_on_its_connection)
{
    get_an_answer(b);
    fake_lose(b->r.out, POSTBAG_ELINK, 0);
    relay_run_ms(&b->r, 3000);
    assert_string_equal(send_unanswered(b, 48), "B16");
}

CASE(test_answer_holds_only_for_a_minute)
{
    get_an_answer(b);
    relay_run_ms(&b->r, 61000);
    assert_string_equal(send_unanswered(b, 48), "B16");
}

CASE(test_backlog_of_a_key_goes_in_small_bundles_after_a_reconnect)
{
    b->r.options.batch_max = 200;
    get_an_answer(b);
    fake_lose(b->r.out, POSTBAG_ELINK, 0);
    relay_run_ms(&b->r, 3000);
    assert_string_equal(send_unanswered(b, 201), "B100");
}

CASE(test_backlog_of_a_key_goes_in_small_bundles_after_a_minute)
{
    b->r.options.batch_max = 200;
    get_an_answer(b);
    relay_run_ms(&b->r, 61000);
    assert_string_equal(send_unanswered(b, 201), "B100");
}

/* This is a metered gateway's normal day.  No waiting row can overtake the bundle. */
CASE(test_old_answer_allows_one_large_bundle_with_all_keyed_rows)
{
    b->r.options.batch_max = 200;
    get_an_answer(b);
    relay_run_ms(&b->r, 61000);
    assert_string_equal(send_unanswered(b, 200), "B200");
}

CASE(test_message_with_a_ttl_neither_follows_nor_is_followed)
{
    get_an_answer(b);
    put_many(b, 17, "'k'");
    put(b, ", key, ttl_ms", "('g/a', 'ttl', 'k', 864000000)");
    assert_string_equal(send_unanswered(b, 20), "B16 B1");
    size_t before = packet_count;

    fake_settle_all(b->r.out, 0);
    relay_run_ms(&b->r, 10);
    assert_string_equal(packets_from(before), "B1");
}

CASE(test_single_message_neither_follows_a_bundle_nor_is_followed)
{
    get_an_answer(b);
    put_many(b, 2, "'k'");
    put(b, ", key", "('other', 'x', 'k'), ('other', zeroblob(20000), 'k')");
    assert_string_equal(send_unanswered(b, 2), "B2");
    size_t before = packet_count;

    fake_settle_all(b->r.out, 0);
    relay_run_ms(&b->r, 10);
    assert_string_equal(packets_from(before), "1");
}

CASE(test_urgent_key_stays_strict)
{
    get_an_answer(b);
    for (int i = 0; i < 20; i++)
        put(b, ", key, priority", "('g/a', 'x', 'k', 1)");
    assert_string_equal(send_unanswered(b, 0), "16");
}

/* ---- the receipt window ---- */

static void put_backlog(struct bench *b)
{
    b->r.options.batch_max = 500;
    b->r.options.window_bytes = 256 * 1024;
    b->r.options.receipt_window = 8000;
    put_many(b, 2100, "NULL");
}

CASE(test_backlog_earns_the_receipt_window_by_answers)
{
    put_backlog(b);
    relay_run_ms(bench_up(b), 100);
    assert_in_range(count_of("got"), 499, 500);
    consumer_answer(&b->r);
    relay_run_ms(&b->r, 100);
    assert_in_range(count_of("got"), 1490, 1500);
}

CASE(test_small_max_bytes_limits_only_the_earned_window)
{
    put_backlog(b);
    b->r.options.max_bytes = 4 * 8000;
    relay_run_ms(bench_up(b), 100);
    assert_in_range(count_of("got"), 499, 500);
    for (int i = 0; i < 2; i++) {
        consumer_answer(&b->r);
        relay_run_ms(&b->r, 100);
    }
    consumer.is_unresponsive = 1;
    put_many(b, 2000, "NULL");
    serve_s(&b->r, 1);
    /* A row has 7 bytes, and the last bundle may exceed the limit. */
    assert_in_range(unconfirmed(b), 8000 / 7, 8000 / 7 + 500);
}

CASE(test_batch_beside_bundles_stays_small)
{
    b->r.options.batch_max = 500;
    b->r.options.window_bytes = 256 * 1024;
    for (int i = 0; i < 20; i++)
        put(b, ", priority", "('g/a', printf('%.1021c', 'x'), 1)");
    assert_string_equal(send_all(b), "16 4");
}

CASE(test_pause_keeps_the_receipt_window_and_bundles_small)
{
    consumer.pause_ms = "1000";
    put_backlog(b);
    relay_run_ms(bench_up(b), 100);
    size_t before = packet_count;

    consumer_answer(&b->r);
    relay_run_ms(&b->r, 1100);
    assert_string_equal(packets_from(before), "B16");
    assert_int_equal(b->r.sender->receipts.lanes[0].window, 500);
}

CASE(test_returning_gateway_of_a_paced_fleet_begins_with_a_small_bundle)
{
    consumer.pause_ms = "0";
    b->r.options.batch_max = 500;
    get_an_answer(b);
    fake_lose(b->r.out, POSTBAG_ELINK, 0);
    put_many(b, 200, "NULL");
    size_t before = packet_count;

    relay_run_ms(&b->r, 3000);
    assert_string_equal(packets_from(before), "B16");
}

CASE(test_question_is_retried_at_once_after_a_full_socket)
{
    put_many(b, 1, "NULL");
    relay_run_ms(bench_up(b), 100);
    b->r.out->send_err = POSTBAG_EAGAIN;
    relay_run_ms(&b->r, 1000);
    b->r.out->send_err = 0;
    relay_run_ms(&b->r, 20);
    assert_has(consumer.pending_request, "\"bundles\":1");
    assert_null(strstr(b->r.log, "cannot ask"));
}

int main(void)
{
    return run_cases();
}
