/* SPDX-License-Identifier: MIT */
/* Tests how the broker's reason codes affect the next attempt and the choice of
 * server. */
#include "link_fixture.h"

#define CASE(name) CASE_OF(set_up, tear_down, struct link_fixture *w, name)

/* ---- reason codes ---- */

CASE(test_bad_credentials_cause_a_long_backoff)
{
    assert_int_equal(wait_refused(w, POSTBAG_EREFUSED, 0x86), SLOW_MS);
    assert_string_equal(
        w->l.error, "lost by the script: bad user name or password (0x86)");
    assert_int_equal(wait_refused(w, POSTBAG_EREFUSED, 4), 2 * SLOW_MS);
    assert_string_equal(
        w->l.error, "lost by the script: bad user name or password (0x04)");
    assert_int_equal(wait_refused(w, POSTBAG_ELINK, 0), 4 * BASE_MS);
}

CASE(test_backoff_after_a_ban_by_the_broker_is_at_most_reconnect_cap_ms)
{
    w->options.reconnect_cap_ms = 5000;
    init(w);
    assert_int_equal(wait_refused(w, POSTBAG_EREFUSED, 0x8a), 5000);
}

/* Before the link is up, a reason code is taken to come from a CONNACK. Once the
 * link is up, it is taken to come from a DISCONNECT. */
CASE(test_same_reason_code_is_handled_differently_in_connack_and_disconnect)
{
    assert_int_equal(wait_after(w, 1000, POSTBAG_EREFUSED, 0x87), BASE_MS);
    assert_int_equal(w->l.verdict, LINK_BLAMES_ROWS);
    assert_int_equal(wait_refused(w, POSTBAG_EREFUSED, 0x87), 2 * SLOW_MS);
    assert_int_equal(w->l.verdict, LINK_SLOW);
}

CASE(test_connection_lost_right_after_the_connack_counts_as_a_disconnect)
{
    postbag__link_start(&w->l, w->sim.mono_us);
    (void)step(w);
    fake_lose(w->t, POSTBAG_EREFUSED, 0x87);
    assert_int_equal(step(w), LINK_WENT_DOWN);
    assert_int_equal(w->l.verdict, LINK_BLAMES_ROWS);
}

CASE(test_session_takeover_backs_off_even_after_a_stable_connection)
{
    for (int n = 0; n < 5; n++) {
        static const int64_t waits[] = {60000, 120000, 240000, 300000, 300000};
        int64_t ms = wait_after(w, STABLE_MS * 2, POSTBAG_EREFUSED, 0x8e);

        assert_int_equal(ms, waits[n]);
    }
    assert_has(w->l.error, "another client uses this client id");
    assert_int_equal(w->l.server, 0);
    /* Losing a stable link for another reason resets the backoff. */
    assert_int_equal(wait_after(w, STABLE_MS, POSTBAG_ELINK, 0), BASE_MS);
}

CASE(test_error_for_a_session_takeover_includes_the_text_from_the_transport)
{
    bring_link_up(w);
    postbag__link_note_lost(&w->l, w->l.generation, POSTBAG_EREFUSED, 0x8e,
        "the broker disconnected us: 0x8e");
    (void)step(w);
    assert_string_equal(w->l.error,
        "another client uses this client id: the broker disconnected us: 0x8e");
}

CASE(test_connection_attempt_that_fails_with_eagain_is_retried_at_once)
{
    w->t->servers = 3;
    assert_int_equal(wait_refused(w, POSTBAG_EAGAIN, 0), 0);
    assert_int_equal(w->l.failures, 0);
    assert_int_equal(w->l.server, 0);
    assert_int_equal(wait_after(w, STABLE_MS, POSTBAG_ELINK, 0), BASE_MS);
    assert_int_equal(wait_refused(w, POSTBAG_EAGAIN, 0), 0);
    assert_int_equal(wait_refused(w, POSTBAG_EAGAIN, 0), 2 * BASE_MS);
    assert_int_equal(w->l.server, 1);
    assert_int_equal(w->l.error_code, POSTBAG_ELINK);
}

CASE(test_eagain_on_an_established_connection_causes_the_usual_backoff)
{
    assert_int_equal(wait_after(w, 1, POSTBAG_EAGAIN, 0), BASE_MS);
    assert_int_equal(w->l.failures, 1);
}

/* ---- servers ---- */

CASE(test_link_rotates_through_the_servers)
{
    w->t->servers = 3;
    w->t->connect_err = POSTBAG_ELINK;
    postbag__link_start(&w->l, w->sim.mono_us);
    (void)step(w);
    assert_int_equal(w->t->connect.server, 0);
    w->t->connect_err = 0;
    (void)wait_refused(w, POSTBAG_ELINK, 0);
    assert_int_equal(w->t->connect.server, 1);
    (void)wait_after(w, STABLE_MS - 1, POSTBAG_ELINK, 0);
    assert_int_equal(w->t->connect.server, 2);
    (void)wait_after(w, STABLE_MS, POSTBAG_ELINK, 0);
    assert_int_equal(w->t->connect.server, 3);
    assert_int_equal(w->l.info.server, 0);
    assert_int_equal(w->l.server, 0);
}

CASE(test_link_reconnects_to_the_same_server_after_a_stable_connection)
{
    w->t->servers = 3;
    (void)wait_refused(w, POSTBAG_ELINK, 0);
    (void)wait_after(w, STABLE_MS, POSTBAG_ELINK, 0);
    (void)wait_after(w, STABLE_MS, POSTBAG_ELINK, 0);
    assert_int_equal(w->t->connect.server, 1);
    assert_has(w->log, "next try in");
}

CASE(test_link_tries_the_next_server_after_an_ack_timeout)
{
    w->t->servers = 2;
    bring_link_up(w);
    w->l.was_used = 1;
    sim_pass_ms(&w->sim, STABLE_MS);
    postbag__link_fail(&w->l, w->sim.mono_us, "no PUBACK in time");
    (void)next_try(w);
    assert_int_equal(w->t->connect.server, 1);
}

CASE(test_redirected_link_tries_the_next_server_at_once)
{
    w->t->servers = 3;
    assert_int_equal(wait_after(w, STABLE_MS, POSTBAG_EREFUSED, 0x9c), 0);
    assert_int_equal(w->l.server, 1);
    /* After a second redirect in a row, the link waits for a backoff. This prevents
     * a fast loop of redirects. */
    assert_int_equal(wait_refused(w, POSTBAG_EREFUSED, 0x9d), 2 * BASE_MS);
    assert_int_equal(w->l.server, 2);
    assert_int_equal(wait_after(w, 1, POSTBAG_EREFUSED, 0x9c), 0);
    assert_int_equal(w->l.server, 3);
}

/* Connects to the second of two servers. This starts the timer after which the link
 * returns to the first server. */
static void away(struct link_fixture *w)
{
    w->t->servers = 2;
    (void)wait_refused(w, POSTBAG_ELINK, 0);
    sim_pass_ms(&w->sim, BASE_MS);
    assert_int_equal(step(w), LINK_SAME);
    assert_int_equal(step(w), LINK_CAME_UP);
    assert_has(w->log, "server 2");
    assert_int_equal(w->l.info.server, 1);
}

CASE(test_link_returns_to_the_first_server_after_a_while)
{
    away(w);
    assert_int_equal(postbag__link_deadline(&w->l) - w->sim.mono_us,
        INT64_C(1000000) * AWAY_S);
    sim_pass_ms(&w->sim, AWAY_S * 1000 - 1);
    assert_int_equal(step(w), LINK_SAME);
    assert_int_equal(w->l.is_leaving, 0);
    sim_pass_ms(&w->sim, 1);
    assert_int_equal(step(w), LINK_SAME);
    assert_int_equal(w->l.is_leaving, 1);
    assert_int_equal(
        postbag__link_deadline(&w->l) - w->sim.mono_us, 5 * 1000000);
    postbag__link_leave(&w->l, w->sim.mono_us);
    assert_int_equal(w->t->disconnects - w->t->aborts, 1);
    assert_int_equal(w->l.is_leaving, 0);
    assert_int_equal(step(w), LINK_SAME);
    assert_int_equal(w->t->connect.server, 0);
    assert_int_equal(step(w), LINK_CAME_UP);
    assert_int_equal(postbag__link_deadline(&w->l), INT64_MAX);
}

CASE(test_link_moves_on_to_the_second_server_if_returning_to_the_first_fails)
{
    away(w);
    w->l.proved = 1;
    sim_pass_ms(&w->sim, AWAY_S * 1000);
    (void)step(w);
    postbag__link_leave(&w->l, w->sim.mono_us);
    assert_int_equal(wait_refused(w, POSTBAG_ELINK, 0), BASE_MS);
    assert_int_equal(wait_after(w, 1, POSTBAG_ELINK, 0), 2 * BASE_MS);
    assert_int_equal(w->t->connect.server, 1);
}

int main(void)
{
    return run_cases();
}
