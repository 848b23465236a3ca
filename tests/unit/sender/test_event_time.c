/* SPDX-License-Identifier: MIT */
/* Tests the times of messages that were put before the clock was corrected. */
#include "acl_broker.h"

#define RIGHT "\"time\":\"2027-01-15T08:00:00.000Z\""
#define EARLY "\"time\":\"2027-01-15T01:00:00.000Z\""
#define MARK "\"timequality\":\"unsynced\""

static const int64_t right_ms = INT64_C(1800000000000);
static const int64_t hour_ms = 3600000;

static int is_unsynced;
static int64_t suspend_ms; /* the system sleeps this long after each send */
static struct sim_port *clocks;
static char event[2000]; /* the last one that was sent */

static int is_clock_unsynced(void *ctx)
{
    (void)ctx;
    return is_unsynced;
}

static void copy_event(void *ctx, const struct fake_sent *s)
{
    (void)ctx;
    (void)snprintf(event, sizeof(event), "%.*s", (int)s->frame->payload_len,
        (const char *)s->frame->payload);
    sim_pass_ms(clocks, suspend_ms);
}

/* Stores two readings by a clock that is wrong by error_ms.  A minute later, the
 * clock is right. */
static void put_then_set_the_clock(
    struct bench *b, int64_t error_ms, int is_marked)
{
    clocks = &b->w.sim;
    clocks->boot = 7;
    clocks->port.is_clock_unsynced = is_clock_unsynced;
    is_unsynced = 0;
    suspend_ms = 0;
    event[0] = '\0';
    for (int i = 0; i < 2; i++)
        sql_run(b->w.t.app,
            "INSERT INTO outbox(topic, payload, ttl_ms, created_ms, mono_ms,"
            " boot) VALUES ('t', 'x', 86400000, %lld, %lld,"
            " x'0707070707070707%s')",
            (long long)right_ms + error_ms, (long long)clocks->mono_us / 1000,
            is_marked ? "07" : "");
    clocks->wall_ms = right_ms;
    sim_pass_ms(clocks, 60000);
}

static const char *deliver(struct bench *b)
{
    b->r.out->link.mqtt_version = 4;
    b->r.out->on_send = copy_event;
    relay_open(&b->r);
    run_seconds(b, 5);
    return event;
}

CASE(test_saved_time_is_corrected_and_keeps_its_mark)
{
    put_then_set_the_clock(b, -7 * hour_ms, 1);
    assert_has(deliver(b), RIGHT);
    assert_has(event, "\"expirytime\":\"2027-01-16T08:00:00.000Z\"");
    assert_has(event, MARK);
}

CASE(test_time_of_a_clock_that_was_ahead_is_corrected)
{
    put_then_set_the_clock(b, hour_ms, 1);
    assert_has(deliver(b), RIGHT);
}

CASE(test_times_in_a_batch_are_corrected)
{
    b->r.options.batch_max = 2;
    put_then_set_the_clock(b, -7 * hour_ms, 1);
    assert_has(deliver(b), "},{");
    assert_has(event, RIGHT);
    assert_null(strstr(event, EARLY));
}

CASE(test_time_that_is_nearly_right_stays)
{
    put_then_set_the_clock(b, 2000, 1);
    assert_has(deliver(b), "\"time\":\"2027-01-15T08:00:02.000Z\"");
}

/* Some boards count no time in a suspend, and NTP steps their clock afterwards. */
CASE(test_synchronized_time_stays_although_the_clock_is_stepped)
{
    put_then_set_the_clock(b, 0, 0);
    clocks->wall_ms += hour_ms;
    assert_has(deliver(b), RIGHT);
}

CASE(test_clock_that_is_still_unsynchronized_corrects_nothing)
{
    put_then_set_the_clock(b, -7 * hour_ms, 1);
    is_unsynced = 1;
    assert_has(deliver(b), EARLY);
}

CASE(test_time_from_an_earlier_boot_stays)
{
    put_then_set_the_clock(b, -7 * hour_ms, 1);
    clocks->boot++;
    assert_has(deliver(b), EARLY);
    assert_has(event, MARK);
}

CASE(test_older_port_without_the_clock_state_corrects_nothing)
{
    put_then_set_the_clock(b, -7 * hour_ms, 1);
    clocks->port.struct_size = offsetof(struct postbag_port, is_clock_unsynced);
    assert_has(deliver(b), EARLY);
}

CASE(test_suspend_between_two_sends_does_not_shift_a_saved_time)
{
    put_then_set_the_clock(b, -7 * hour_ms, 1);
    suspend_ms = 10000;
    assert_has(deliver(b), RIGHT);
}

CASE(test_suspend_between_two_sends_does_not_shift_a_time_from_1970)
{
    put_then_set_the_clock(b, 60000 - right_ms, 0);
    suspend_ms = 10000;
    assert_has(deliver(b), RIGHT);
}

int main(void)
{
    return run_cases();
}
