/* SPDX-License-Identifier: MIT */
/* Tests how the relay follows `pause_ms` in the answers of a mock back end. */
#include "mock_consumer.h"
#include "schema/schema.h"

#define CASE(name) CASE_OF(set_up, tear_down, struct bench *b, name)

static int64_t bulk_sent(void)
{
    return count_of("wire WHERE topic GLOB 'bulk*'");
}

/* An alarm is sent at once, and gets an answer with this `pause_ms`. */
static void answer_alarm(struct bench *b, const char *pause_ms)
{
    int64_t before = count_of("got WHERE topic = 'alarm'");

    sql_run(b->w.t.app,
        "INSERT INTO outbox(topic, payload, priority) VALUES ('alarm', '', 1)");
    relay_run_ms(&b->r, 1);
    assert_int_equal(count_of("got WHERE topic = 'alarm'"), before + 1);
    consumer.pause_ms = pause_ms;
    serve_s(&b->r, 6);
}

/* Returns how many bulk messages have been sent after `count` more puts. */
static int64_t put_bulk(struct bench *b, int count)
{
    relay_put(&b->r, "bulk", count);
    relay_run_ms(&b->r, 100);
    return bulk_sent();
}

static void start_paused(struct bench *b, const char *pause_ms)
{
    bench_up(b);
    answer_alarm(b, pause_ms);
    assert_int_equal(put_bulk(b, 30), 0);
}

static void reconnect(struct bench *b)
{
    fake_lose(b->r.out, POSTBAG_ELINK, 0);
    serve_s(&b->r, 10);
    assert_int_equal(b->r.out->connects, 2);
}

CASE(test_bulk_resumes_with_four_messages_and_then_doubles)
{
    start_paused(b, "20000");
    relay_idle_ms(&b->r, 13000);
    assert_int_equal(bulk_sent(), 0);
    relay_idle_ms(&b->r, 3000);
    assert_int_equal(bulk_sent(), 4);
    consumer.pause_ms = "0";
    consumer_answer(&b->r);
    relay_run_ms(&b->r, 100);
    assert_int_equal(bulk_sent(), 4 + 8);
    serve_s(&b->r, 5);
    assert_int_equal(put_bulk(b, 100), 130);
}

CASE(test_pause_lasts_ten_minutes_at_most_and_is_not_extended)
{
    start_paused(b, "99999999999999999999");
    relay_idle_ms(&b->r, 580000);
    answer_alarm(b, "600000");
    assert_int_equal(bulk_sent(), 0);
    serve_s(&b->r, 15);
    assert_int_equal(bulk_sent(), 4);
}

CASE(test_answer_without_a_valid_pause_ends_the_pace)
{
    const char *const values[] = {NULL, "-5", "\"9000\"", "9000.5", "[9000]"};

    bench_up(b);
    for (int i = 0; i < 5; i++) {
        answer_alarm(b, "600000");
        assert_int_equal(put_bulk(b, 10), 10 * i);
        answer_alarm(b, values[i]);
        assert_int_equal(bulk_sent(), 10 * i + 10);
    }
}

CASE(test_paced_relay_starts_slowly_until_the_back_end_seems_absent)
{
    bench_up(b);
    answer_alarm(b, "0");
    reconnect(b);
    assert_int_equal(put_bulk(b, 30), 4);
    relay_idle_ms(&b->r, 200000);
    assert_int_equal(bulk_sent(), 30);
}

CASE(test_back_end_without_the_member_causes_no_slow_start)
{
    bench_up(b);
    answer_alarm(b, NULL);
    reconnect(b);
    assert_int_equal(put_bulk(b, 30), 30);
}

CASE(test_drain_ignores_pauses)
{
    b->r.options.receipt_window = 8;
    start_paused(b, "600000");
    b->r.e.is_awaited = 1;
    serve_s(&b->r, 3);
    assert_int_equal(bulk_sent(), 30);
}

CASE(test_drain_of_a_standby_ignores_pauses_for_its_backlog_only)
{
    static struct relay standby;

    start_paused(b, "600000");
    relay_init(&standby, &b->w);
    relay_open(&standby);
    standby.e.is_awaited = 1;
    relay_step(&standby);
    relay_close(&standby);
    serve_s(&b->r, 6);
    assert_int_equal(put_bulk(b, 5), 30);
}

CASE(test_pause_ends_at_half_of_the_backlogs_limit)
{
    b->r.options.max_rows = 100;
    start_paused(b, "600000");
    assert_int_equal(put_bulk(b, 10), 0);
    assert_int_equal(put_bulk(b, 11), 51);
}

CASE(test_pause_ends_when_other_files_fill_the_disk)
{
    b->r.options.min_free_bytes = 100000000;
    b->w.sim.room.free_bytes = 250000000;
    start_paused(b, "600000");
    b->w.sim.room.free_bytes = 150000000;
    relay_idle_ms(&b->r, 15000);
    assert_int_equal(bulk_sent(), 30);
    answer_alarm(b, "600000");
    assert_int_equal(put_bulk(b, 10), 40);
}

/* Starts the relay of a second destination with these limits, during a pause. */
static int64_t bulk_sent_beside(
    struct bench *b, uint32_t after_s, uint32_t after_bytes)
{
    static struct relay other;

    start_paused(b, "600000");
    assert_ok(postbag__schema_add_dest(&b->r.e.db, "other"));
    relay_init(&other, &b->w);
    other.options.dest = "other";
    other.options.detach_after_s = after_s;
    other.options.detach_after_bytes = after_bytes;
    relay_open(&other);
    relay_run_ms(&other, 100);
    serve_s(&b->r, 6);
    relay_close(&other);
    return bulk_sent();
}

CASE(test_pause_ends_if_another_relay_may_detach_by_age)
{
    assert_int_equal(bulk_sent_beside(b, 300, 0), 30);
}

CASE(test_pause_ends_if_another_relay_may_detach_by_size)
{
    assert_int_equal(bulk_sent_beside(b, 0, 1000000), 30);
}

CASE(test_pause_holds_if_only_this_relay_may_detach)
{
    b->r.options.detach_after_s = 300;
    assert_int_equal(bulk_sent_beside(b, 0, 0), 0);
}

CASE(test_pauses_raise_no_problem_and_use_no_attempts)
{
    b->r.options.health_topic = "health";
    b->r.options.max_attempts = 1;
    start_paused(b, "600000");
    for (int i = 0; i < 200; i++) {
        relay_idle_ms(&b->r, 20000);
        serve_s(&b->r, 1);
        assert_int_equal(b->r.e.outbound.health.sent.grades[FINDING_age], 0);
    }
    assert_int_equal(bulk_sent(), 6 * 4);
    assert_int_equal(
        sql_get(b->w.t.app, "SELECT count(*) FROM outbox_held"), 0);
}

int main(void)
{
    return run_cases();
}
