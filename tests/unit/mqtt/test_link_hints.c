/* SPDX-License-Identifier: MIT */
/*
 * Tests how a link reacts to three kinds of event:
 * - a change of the clock
 * - a hint that the network is gone or back
 * - a renewal, which is a request to reconnect with new credentials
 */
#include "link_fixture.h"

#define CASE(name) CASE_OF(set_up, tear_down, struct link_fixture *w, name)

/* ---- hints and clocks ---- */

/* Loses the connection, so that the link waits for the full first backoff. */
static void wait_long(struct link_fixture *w)
{
    (void)wait_after(w, 0, POSTBAG_ELINK, 0);
    assert_int_equal(w->l.state, LINK_WAITING);
}

/* Lets `attempts` connects fail.  The jitter gives each backoff its longest value.
 * The link is left waiting for its next connect. */
static void wait_long_failing(struct link_fixture *w, int attempts)
{
    w->sim.random_byte = 0xff;
    postbag__link_start(&w->l, w->sim.mono_us);
    for (int i = 0; i < attempts; i++) {
        sim_pass_ms(&w->sim, (w->l.next_us - w->sim.mono_us) / 1000);
        assert_int_equal(step(w), LINK_SAME);
    }
    assert_int_equal(w->t->connects, attempts);
}

static void hint(struct link_fixture *w, int is_up)
{
    postbag__link_note_hint(&w->l, is_up);
    assert_int_equal(step(w), LINK_SAME);
}

CASE(test_link_retries_at_once_when_the_network_is_back)
{
    w->t->connect_err = POSTBAG_ELINK;
    wait_long_failing(w, 5);
    hint(w, 1);
    assert_int_equal(w->l.state, LINK_WAITING);
    assert_int_equal(w->t->connects, 6);
    /* The connect that the hint caused has failed.  The hint did not reset the
     * backoff, so the backoff keeps growing. */
    assert_int_equal(
        postbag__link_deadline(&w->l) - w->sim.mono_us, 32 * BASE_MS * 1000);
    w->t->connect_err = 0;
    hint(w, 1);
    assert_int_equal(w->l.state, LINK_CONNECTING);
    assert_int_equal(step(w), LINK_CAME_UP);
}

CASE(test_stopped_or_connected_link_ignores_a_hint_that_the_network_is_back)
{
    postbag__link_note_hint(&w->l, 1);
    assert_int_equal(step(w), LINK_SAME);
    assert_int_equal(w->l.state, LINK_OFF);
    bring_link_up(w);
    hint(w, 1);
    assert_int_equal(w->l.state, LINK_UP);
    assert_int_equal(w->t->connects, 1);
}

CASE(test_connects_are_suspended_while_the_network_is_gone)
{
    wait_long(w);
    hint(w, 0);
    assert_int_equal(
        postbag__link_deadline(&w->l) - w->sim.mono_us, CAP_MS * 1000);
    sim_pass_ms(&w->sim, CAP_MS - 1);
    assert_int_equal(step(w), LINK_SAME);
    assert_int_equal(w->t->connects, 1);
    hint(w, 1);
    assert_int_equal(w->l.state, LINK_CONNECTING);
}

CASE(test_link_retries_after_the_maximum_backoff_despite_a_no_network_hint)
{
    wait_long(w);
    hint(w, 0);
    sim_pass_ms(&w->sim, CAP_MS);
    assert_int_equal(step(w), LINK_SAME);
    assert_int_equal(w->l.state, LINK_CONNECTING);
}

CASE(test_connection_stays_open_when_the_network_is_reported_gone)
{
    bring_link_up(w);
    hint(w, 0);
    assert_int_equal(w->l.state, LINK_UP);
    fake_lose(w->t, POSTBAG_ELINK, 0);
    assert_int_equal(step(w), LINK_WENT_DOWN);
    assert_int_equal(
        postbag__link_deadline(&w->l) - w->sim.mono_us, CAP_MS * 1000);
}

/* A hint that the network is gone forbids new connects for CAP_MS, counted from
 * the hint. Here the connection is lost one second after the hint. So the link
 * must wait for CAP_MS minus one second, and must log that delay. */
CASE(test_reconnect_delay_counts_from_the_hint_that_the_network_is_gone)
{
    bring_link_up(w);
    hint(w, 0);
    sim_pass_ms(&w->sim, 1000);
    fake_lose(w->t, POSTBAG_ELINK, 0);
    assert_int_equal(step(w), LINK_WENT_DOWN);
    assert_has(w->log, "next try in 299000 ms, since the network is gone");
    sim_pass_ms(&w->sim, CAP_MS - 1001);
    assert_int_equal(step(w), LINK_SAME);
    assert_int_equal(w->t->connects, 1);
    sim_pass_ms(&w->sim, 1);
    assert_int_equal(step(w), LINK_SAME);
    assert_int_equal(w->l.state, LINK_CONNECTING);
}

CASE(test_link_waits_longer_if_the_network_is_reported_gone_again)
{
    wait_long(w);
    hint(w, 0);
    assert_string_equal(w->log, "<5>outbound link: notified that the network is"
                                " gone; no new attempt for 300000 ms");
    sim_pass_ms(&w->sim, CAP_MS - 1);
    hint(w, 0);
    assert_has(w->log, "notified again that the network is gone");
    w->log[0] = '\0';
    hint(w, 0);
    /* A hint that is repeated at the same instant is not logged. */
    assert_string_equal(w->log, "");
    sim_pass_ms(&w->sim, CAP_MS - 1);
    assert_int_equal(step(w), LINK_SAME);
    assert_int_equal(w->t->connects, 1);
    sim_pass_ms(&w->sim, 1);
    /* The pause in connecting has ended, so this hint is logged as a new outage. */
    hint(w, 0);
    assert_has(w->log, "notified that the network is gone");
}

/* The link is connected to the second server when the network is reported gone.
 * The link must stay on that server, because a connect to the first server would
 * fail. */
CASE(test_link_stays_on_the_second_server_while_the_network_is_gone)
{
    w->t->servers = 2;
    (void)wait_refused(w, POSTBAG_ELINK, 0);
    sim_pass_ms(&w->sim, BASE_MS);
    (void)step(w);
    assert_int_equal(step(w), LINK_CAME_UP);
    assert_int_equal(w->l.info.server, 1);
    sim_pass_ms(&w->sim, AWAY_S * 1000 - 1);
    hint(w, 0);
    sim_pass_ms(&w->sim, CAP_MS - 1);
    assert_int_equal(step(w), LINK_SAME);
    assert_int_equal(w->l.is_leaving, 0);
    sim_pass_ms(&w->sim, 1);
    assert_int_equal(step(w), LINK_SAME);
    assert_int_equal(w->l.is_leaving, 1);
}

/* ---- renewal: a request to reconnect with new credentials ---- */

static void renew(struct link_fixture *w)
{
    postbag__link_note_renewal(&w->l);
    assert_int_equal(step(w), LINK_SAME);
}

CASE(test_credential_renewal_reconnects_to_the_same_server)
{
    w->t->servers = 2;
    (void)wait_refused(w, POSTBAG_ELINK, 0);
    sim_pass_ms(&w->sim, BASE_MS);
    (void)step(w);
    assert_int_equal(step(w), LINK_CAME_UP);
    renew(w);
    assert_int_equal(w->l.is_leaving, 1);
    assert_int_equal(
        postbag__link_deadline(&w->l) - w->sim.mono_us, 5 * 1000000);
    sim_pass_ms(&w->sim, 1000);
    renew(w); /* a second renewal does not move the deadline */
    assert_int_equal(
        postbag__link_deadline(&w->l) - w->sim.mono_us, 4 * 1000000);
    postbag__link_leave(&w->l, w->sim.mono_us);
    assert_int_equal(w->t->disconnects - w->t->aborts, 1);
    assert_int_equal(step(w), LINK_SAME);
    assert_int_equal(w->t->connect.server, 1);
    assert_int_equal(step(w), LINK_CAME_UP);
    assert_int_equal(w->l.failures, 1); /* the renewal added no failure */
    assert_int_equal(w->l.is_leaving, 0);
}

CASE(test_credential_renewal_connects_a_waiting_link_at_once)
{
    wait_long(w);
    hint(w, 0);
    renew(w);
    assert_int_equal(w->l.state, LINK_CONNECTING);
    assert_int_equal(w->t->connects, 2);
    assert_int_equal(w->l.failures, 1);
}

CASE(test_credential_renewal_does_not_interrupt_a_connect)
{
    w->t->auto_up = 0;
    postbag__link_start(&w->l, w->sim.mono_us);
    (void)step(w);
    renew(w);
    assert_int_equal(w->l.state, LINK_CONNECTING);
    fake_come_up(w->t);
    assert_int_equal(step(w), LINK_CAME_UP);
    assert_int_equal(step(w), LINK_SAME);
    /* The renewal does not cause a reconnect once the link is up. */
    assert_int_equal(w->l.is_leaving, 0);
    assert_int_equal(w->t->connects, 1);
}

/* The credentials are renewed while a connect is in progress.  That connect may use
 * the old password.  So if it fails, the link retries once without a backoff. */
CASE(test_failed_connect_is_retried_at_once_if_credentials_changed_during_it)
{
    w->t->auto_up = 0;
    postbag__link_start(&w->l, w->sim.mono_us);
    (void)step(w);
    renew(w);
    for (int connects = 1; connects <= 2; connects++) {
        assert_int_equal(w->t->connects, connects);
        postbag__link_note_lost(
            &w->l, w->l.generation, POSTBAG_EREFUSED, 5, "refused");
        assert_int_equal(step(w), LINK_WENT_DOWN);
        (void)step(w);
    }
    assert_int_equal(w->t->connects, 2);
    assert_int_equal(w->l.state, LINK_WAITING);
}

CASE(test_credential_renewal_before_the_start_is_ignored)
{
    renew(w);
    bring_link_up(w);
    assert_has(w->log, "connected");
    assert_int_equal(step(w), LINK_SAME);
    assert_int_equal(w->l.is_leaving, 0);
}

CASE(test_successful_connect_cancels_the_hint_that_the_network_is_gone)
{
    w->t->auto_up = 0;
    postbag__link_start(&w->l, w->sim.mono_us);
    (void)step(w);
    hint(w, 0);
    assert_int_equal(w->l.state, LINK_CONNECTING);
    fake_come_up(w->t);
    assert_int_equal(step(w), LINK_CAME_UP);
    fake_lose(w->t, POSTBAG_ELINK, 0);
    (void)step(w);
    assert_true(
        postbag__link_deadline(&w->l) - w->sim.mono_us <= BASE_MS * 1000);
}

/* After a power cut, all devices of a fleet get their network and set their clocks
 * at the same moment.  If either event shortened the start jitter, the devices
 * would all connect at once. */
CASE(test_network_hints_and_clock_changes_do_not_shorten_the_start_jitter)
{
    int64_t first_us;

    w->options.start_jitter_ms = 60000;
    w->sim.random_byte = 0xff;
    init(w);
    postbag__link_start(&w->l, w->sim.mono_us);
    first_us = postbag__link_deadline(&w->l);
    hint(w, 1);
    w->sim.wall_ms += INT64_C(400000000000);
    assert_int_equal(step(w), LINK_SAME);
    assert_int_equal(postbag__link_deadline(&w->l), first_us);
    assert_int_equal(w->t->connects, 0);
}

CASE(test_link_retries_at_once_when_the_clock_is_set)
{
    static const int64_t jumps_ms[] = {
        INT64_C(400000000000), -INT64_C(400000000000), 60001, -60001};

    w->t->connect_err = POSTBAG_ELINK;
    wait_long_failing(w, 4);
    for (size_t i = 0; i < COUNT(jumps_ms); i++) {
        unsigned before = w->t->connects;

        w->sim.wall_ms += jumps_ms[i];
        for (int k = 0; k < 10; k++)
            assert_int_equal(step(w), LINK_SAME);
        assert_int_equal(w->t->connects, before + 1);
    }
    w->sim.wall_ms += 60000;
    assert_int_equal(step(w), LINK_SAME);
    assert_int_equal(w->t->connects, 8);
}

CASE(test_link_keeps_waiting_if_the_clock_is_set_while_the_network_is_gone)
{
    wait_long(w);
    hint(w, 0);
    w->sim.wall_ms += INT64_C(400000000000);
    assert_int_equal(step(w), LINK_SAME);
    assert_has(w->log, "the clock was set");
    w->log[0] = '\0';
    assert_int_equal(step(w), LINK_SAME);
    /* The clock change is logged only once. */
    assert_string_equal(w->log, "");
    assert_int_equal(w->t->connects, 1);
}

int main(void)
{
    return run_cases();
}
