/* SPDX-License-Identifier: MIT */
/* Tests slow handshakes and network changes, on simulated time. */
#include "link_fixture.h"

#define CASE(name) \
    CASE_OF(set_up_network, tear_down, struct link_fixture *w, name)

enum { SECOND_MS = 1000, HOUR_MS = 3600 * 1000 };

/* The mock transport reports this state. */
static struct network {
    struct link_fixture *link_fixture;
    struct postbag_transport_ops ops;
    struct postbag_path path;
    int64_t packet_us; /* when the peer's last packet arrived */
    int is_stranded;
} net;

static void inspect(struct postbag_transport *t, struct postbag_path *out)
{
    const struct link_fixture *w = net.link_fixture;
    int64_t since_us =
        net.packet_us > w->l.attempt_us ? net.packet_us : w->l.attempt_us;

    (void)t;
    *out = net.path;
    out->quiet_ms = (uint32_t)((w->sim.mono_us - since_us) / 1000);
}

static int is_stranded(struct postbag_transport *t)
{
    (void)t;
    return net.is_stranded;
}

static int set_up_network(void **state)
{
    (void)set_up(state);
    struct link_fixture *w = *state;

    net = (struct network){.link_fixture = w,
        .ops = *w->t->base.ops,
        .path.peer = "broker (192.0.2.1:8883)"};
    net.ops.inspect = inspect;
    net.ops.is_stranded = is_stranded;
    w->t->base.ops = &net.ops;
    w->t->auto_up = 0;
    w->sim.random_byte = 0xff;
    w->l.options.connect_timeout_ms = 0;
    return 0;
}

/* Lets `ms` pass, and runs a step of the link only at each of its deadlines. */
static void pass(struct link_fixture *w, int64_t ms)
{
    int64_t end_us = w->sim.mono_us + ms * 1000;

    postbag__link_start(&w->l, w->sim.mono_us);
    (void)step(w);
    for (int64_t at_us; (at_us = postbag__link_deadline(&w->l)) <= end_us;) {
        if (at_us > w->sim.mono_us)
            sim_pass_ms(&w->sim, (at_us - w->sim.mono_us + 999) / 1000);
        (void)step(w);
    }
    sim_pass_ms(&w->sim, (end_us - w->sim.mono_us) / 1000);
}

static void answer_after(
    struct link_fixture *w, uint32_t ms, uint32_t round_trip_ms)
{
    pass(w, ms);
    net.packet_us = w->sim.mono_us;
    net.path.round_trip_ms = round_trip_ms;
}

static void connect_up(struct link_fixture *w)
{
    answer_after(w, 100, 100);
    fake_come_up(w->t);
    assert_int_equal(step(w), LINK_CAME_UP);
}

static void report_network(struct link_fixture *w, unsigned reasons)
{
    postbag__link_note_network(&w->l, w->sim.mono_us, reasons);
}

/* Simulates an hour without a route to the broker. On return, a connection attempt
 * has just failed, and the backoff is at its maximum. */
static void be_offline(struct link_fixture *w)
{
    w->t->connect_err = POSTBAG_ELINK;
    pass(w, HOUR_MS);
    (void)next_try(w);
    w->t->connects = 0;
}

CASE(test_unanswered_connect_times_out_and_the_error_names_the_address)
{
    pass(w, 15 * SECOND_MS);
    assert_int_equal(w->t->connects, 2);
    assert_has(w->l.error, "(connect_timeout_ms), at broker (192.0.2.1:8883)");
    net.path.round = 1;
    pass(w, 25 * SECOND_MS);
    assert_int_equal(w->l.ends, 1);
}

CASE(test_server_that_accepts_but_never_answers_times_out)
{
    answer_after(w, 200, 200);
    pass(w, 14 * SECOND_MS);
    assert_int_equal(w->l.timeouts, 1);
}

/* The delays model a bad link: each packet of the handshake is lost once, and is
 * queued behind 4 kB of other data. */
CASE(test_handshake_that_progresses_never_times_out)
{
    for (uint32_t kbit = 2; kbit < 1000; kbit *= 2) {
        for (uint32_t delay_ms = 0; delay_ms <= 10000; delay_ms += 500) {
            uint32_t trip_ms = delay_ms + 120 * 8 / kbit;

            net.path.round_trip_ms = 0;
            answer_after(w, trip_ms, trip_ms);
            for (int i = 0; i < 8; i++)
                answer_after(w, 4 * trip_ms + 5400 * 8 / kbit, trip_ms);
            assert_int_equal(w->l.ends, 0);
            postbag__link_stop(&w->l);
        }
    }
}

CASE(test_endless_handshake_times_out)
{
    for (int i = 0; i < 601; i++)
        answer_after(w, SECOND_MS, 1);
    assert_int_equal(w->l.timeouts, 1);
}

CASE(test_configured_connect_timeout_is_not_extended_by_progress)
{
    w->l.options.connect_timeout_ms = 10000;
    answer_after(w, 9999, 5000);
    assert_int_equal(w->l.timeouts, 0);
    pass(w, 1);
    assert_has(w->l.error, "no connection within 10000 ms");
}

CASE(test_connect_timeout_is_longer_if_the_other_link_of_the_relay_is_slow)
{
    static const struct link other = {
        .state = LINK_UP, .path.round_trip_ms = 25000};

    w->l.sibling = &other;
    pass(w, 50 * SECOND_MS);
    assert_int_equal(w->l.ends, 0);
}

CASE(test_wait_for_suback_is_extended_by_incoming_data_but_not_by_pings)
{
    static const char *const filter = "cmd/#";

    connect_up(w);
    w->t->is_suback_kept_back = 1;
    postbag__link_subscribe(&w->l, w->sim.mono_us, &filter, 1);
    for (int i = 0; i < 240; i++) {
        net.path.bytes_received += 250;
        pass(w, SECOND_MS);
    }
    assert_int_equal(w->l.ends, 0);
    for (int i = 0; i < 12 && w->l.ends == 0; i++) {
        net.path.bytes_received += 170;
        pass(w, 5 * SECOND_MS);
    }
    assert_has(w->l.error, "no SUBACK");
}

CASE(test_new_route_triggers_three_early_connection_attempts)
{
    be_offline(w);
    report_network(w, POSTBAG_ADDRESS_REMOVED);
    pass(w, 10 * SECOND_MS);
    assert_int_equal(w->t->connects, 0);
    report_network(w, POSTBAG_ROUTE_ADDED);
    pass(w, 1500);
    assert_int_equal(w->t->connects, 1);
    pass(w, CAP_MS);
    assert_int_equal(w->t->connects, 3);
}

CASE(test_flapping_route_causes_a_bounded_number_of_connects)
{
    be_offline(w);
    for (int64_t gap_ms = 100; gap_ms <= 10000; gap_ms *= 10) {
        for (int is_silent = 0; is_silent < 2; is_silent++) {
            w->t->connect_err = is_silent ? 0 : POSTBAG_ELINK;
            w->t->connects = 0;
            for (int i = 0; i < HOUR_MS / gap_ms; i++) {
                report_network(
                    w, POSTBAG_ROUTE_ADDED | POSTBAG_ADDRESS_REMOVED);
                pass(w, gap_ms);
            }
            assert_in_range(w->t->connects, 170, 186);
        }
    }
}

CASE(test_new_route_does_not_shorten_the_random_delay_before_the_first_connect)
{
    w->l.options.start_jitter_ms = 30000;
    pass(w, 0);
    report_network(w, POSTBAG_ROUTE_ADDED | POSTBAG_RESUMED);
    pass(w, 29 * SECOND_MS);
    assert_int_equal(w->t->connects, 0);
}

CASE(test_new_route_restarts_a_connect_only_if_the_server_has_not_answered)
{
    pass(w, SECOND_MS);
    report_network(w, POSTBAG_ROUTE_ADDED);
    answer_after(w, 1500, 2000);
    assert_int_equal(w->t->connects, 2);
    assert_int_equal(w->t->connect.server, 0);
    report_network(w, POSTBAG_ROUTE_ADDED);
    pass(w, 10 * SECOND_MS);
    assert_int_equal(w->l.ends, 1);
}

CASE(test_network_change_ends_only_a_connection_that_has_lost_its_route)
{
    connect_up(w);
    report_network(w, POSTBAG_ROUTE_ADDED | POSTBAG_ADDRESS_REMOVED);
    pass(w, HOUR_MS);
    assert_int_equal(w->l.ends, 0);
    net.is_stranded = 1;
    report_network(w, POSTBAG_ADDRESS_REMOVED);
    sim_pass_ms(&w->sim, 1500);
    assert_int_equal(step(w), LINK_WENT_DOWN);
    assert_true(w->l.is_outage);
}

/* A route that appears while the link is up must not shorten the backoff after a
 * later disconnect. With a shortened backoff, a whole fleet would reconnect at once
 * when the broker restarts. */
CASE(test_new_route_while_connected_does_not_shorten_a_later_backoff)
{
    connect_up(w);
    report_network(w, POSTBAG_ROUTE_ADDED);
    pass(w, HOUR_MS);
    fake_lose(w->t, POSTBAG_ELINK, 0);
    pass(w, w->l.options.reconnect_base_ms - 1);
    assert_int_equal(w->t->connects, 1);
    pass(w, 1);
    assert_int_equal(w->t->connects, 2);
}

CASE(test_link_reconnects_at_once_if_a_route_change_breaks_its_connection)
{
    w->l.options.reconnect_base_ms = CAP_MS;
    connect_up(w);
    net.is_stranded = 1;
    report_network(w, POSTBAG_ROUTE_ADDED);
    pass(w, 1500);
    assert_int_equal(w->t->connects, 2);
}

CASE(test_link_reconnects_after_the_device_resumes_from_suspend)
{
    connect_up(w);
    report_network(w, POSTBAG_RESUMED);
    pass(w, 1500);
    assert_has(w->l.error, "suspended");
    assert_int_equal(w->t->connects, 2);
}

/* With outage_retry_ms, the link tries again before its backoff ends if the
 * server did not answer the last connect. But a server may also answer and then
 * close the connection, for example because it rejects the certificate. Each
 * such attempt costs a whole handshake, so the link must then wait for the full
 * backoff. */
CASE(test_connect_is_retried_early_only_if_the_server_did_not_answer)
{
    w->l.options.outage_retry_ms = 10000;
    pass(w, HOUR_MS);
    assert_in_range(w->t->connects, 150, 165);
    while (w->l.state != LINK_CONNECTING)
        pass(w, SECOND_MS);
    answer_after(w, 0, 200);
    fake_lose(w->t, POSTBAG_ELINK, 0);
    report_network(w, POSTBAG_ROUTE_ADDED);
    w->t->connects = 0;
    pass(w, CAP_MS - 1);
    assert_int_equal(w->t->connects, 0);
}

int main(void)
{
    return run_cases();
}
