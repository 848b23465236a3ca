/* SPDX-License-Identifier: MIT */
/* Tests the log line about a limit or a full link that makes the backlog grow. */
#include "long_link.h"

#define CASE(name) CASE_OF(set_up, tear_down, struct bench *b, name)
#define GROWS "the backlog grows"

enum { FAST = 1000000, SLOW = 4000 }; /* bytes per second */

static void put_steadily(
    struct bench *b, int seconds, int per_s, int bytes, int priority)
{
    for (int i = 0; i < seconds; i++) {
        wire_put(b, "t", per_s, bytes, priority);
        wire_run_ms(b, 1000);
    }
}

CASE(test_log_names_the_brokers_limit_once)
{
    b->r.out->link.receive_max = 20;
    (void)wire_up(b, FAST);
    put_steadily(b, 25, 50, 100, 0);
    assert_non_null(strstr(b->r.log, GROWS));
    assert_non_null(strstr(b->r.log, "max_inflight_messages"));
    b->r.log[0] = '\0';
    put_steadily(b, 45, 50, 100, 0);
    assert_null(strstr(b->r.log, GROWS));
}

CASE(test_log_names_both_limits_if_they_are_equal)
{
    b->r.options.window = 20;
    b->r.out->link.receive_max = 20;
    (void)wire_up(b, FAST);
    put_steadily(b, 25, 50, 100, 0);
    assert_non_null(strstr(b->r.log, "raise the option window and"));
    assert_non_null(strstr(b->r.log, "max_inflight_messages"));
}

CASE(test_log_names_the_window_also_for_urgent_messages)
{
    b->r.options.window = 16;
    (void)wire_up(b, FAST);
    put_steadily(b, 25, 50, 100, 1);
    assert_non_null(strstr(b->r.log, "raise the option window"));
    assert_null(strstr(b->r.log, "window_bytes"));
}

CASE(test_log_warns_of_a_faster_drain_without_receipts)
{
    b->r.options.receipt_topic = NULL;
    (void)wire_up(b, FAST);
    put_steadily(b, 25, 150, 100, 0);
    assert_non_null(strstr(b->r.log, "raise the option window; without"));
}

CASE(test_log_names_window_bytes_for_large_messages)
{
    (void)wire_up(b, FAST);
    put_steadily(b, 25, 50, 4000, 0);
    assert_non_null(strstr(b->r.log, "raise the option window_bytes"));
}

CASE(test_log_is_silent_while_a_backlog_shrinks)
{
    b->r.out->link.receive_max = 20;
    (void)wire_up(b, FAST);
    wire_put(b, "t", 2000, 100, 0);
    put_steadily(b, 45, 20, 100, 0);
    assert_null(strstr(b->r.log, GROWS));
}

CASE(test_log_does_not_blame_the_window_for_a_slow_link)
{
    b->r.out->link.receive_max = 20;
    (void)wire_up(b, SLOW);
    put_steadily(b, 45, 50, 100, 0);
    assert_null(strstr(b->r.log, GROWS));
}

CASE(test_log_does_not_blame_the_window_for_the_rate_limit)
{
    b->r.out->link.receive_max = 20;
    b->r.options.bulk_rate = 30;
    (void)wire_up(b, FAST);
    put_steadily(b, 65, 50, 100, 0);
    assert_null(strstr(b->r.log, GROWS));
}

CASE(test_log_names_metered_once_if_the_link_is_full)
{
    (void)wire_up(b, SLOW);
    put_steadily(b, 65, 20, 100, 0);
    assert_non_null(strstr(b->r.log, "the link is full"));
    assert_non_null(strstr(b->r.log, "postbag setup --metered"));
    b->r.log[0] = '\0';
    put_steadily(b, 65, 20, 100, 0);
    assert_null(strstr(b->r.log, GROWS));
}

CASE(test_log_names_metered_if_the_brokers_limit_fills_the_link)
{
    b->r.out->link.receive_max = 20;
    (void)wire_up(b, SLOW);
    put_steadily(b, 65, 20, 100, 0);
    assert_non_null(strstr(b->r.log, "--metered"));
}

CASE(test_log_names_metered_if_large_messages_fill_the_link)
{
    (void)wire_up(b, SLOW);
    put_steadily(b, 85, 1, 6000, 0);
    assert_non_null(strstr(b->r.log, "--metered"));
}

CASE(test_log_does_not_name_metered_to_a_gateway_with_bundles)
{
    b->r.options.bundle_topic = "gw/a/bundle";
    b->r.options.batch_max = 2;
    (void)wire_up(b, SLOW);
    put_steadily(b, 85, 1, 6000, 0);
    assert_non_null(strstr(b->r.log, "the link is full"));
    assert_null(strstr(b->r.log, "--metered"));
}

CASE(test_log_names_a_link_that_spaced_bundles_fill)
{
    consumer.bundles = "2";
    b->r.options.bundle_topic = "g/bundle";
    b->r.options.batch_max = 500;
    b->r.options.receipt_window = 8000;
    (void)wire_up(b, SLOW);
    for (int i = 0; i < 100; i++) {
        wire_put(b, "g/t", 50, 100, 0);
        wire_run_ms(b, 1000);
    }
    assert_non_null(strstr(b->r.log, "the link is full"));
}

CASE(test_log_is_silent_while_a_backlog_shrinks_on_a_full_link)
{
    (void)wire_up(b, SLOW);
    wire_put(b, "t", 1000, 100, 0);
    put_steadily(b, 85, 5, 100, 0);
    assert_null(strstr(b->r.log, GROWS));
}

CASE(test_log_does_not_blame_the_link_for_a_gap_in_coverage)
{
    b->r.options.ack_timeout_ms = 300000;
    (void)wire_up(b, FAST);
    put_steadily(b, 5, 20, 100, 0);
    wire.free_us = b->w.sim.mono_us + INT64_C(70) * 1000 * 1000;
    put_steadily(b, 90, 20, 100, 0);
    assert_null(strstr(b->r.log, "--metered"));
}

int main(void)
{
    return run_cases();
}
