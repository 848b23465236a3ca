/* SPDX-License-Identifier: MIT */
/* Tests when and how often a link reconnects, and how events affect it. */
#include "link_fixture.h"

#define CASE(name) CASE_OF(set_up, tear_down, struct link_fixture *w, name)

/* ---- connecting ---- */

CASE(test_link_stores_the_values_of_the_connack_when_it_comes_up)
{
    w->t->link.receive_max = 7;
    w->t->link.session_present = 1;
    bring_link_up(w);
    assert_int_equal(w->l.info.receive_max, 7);
    assert_int_equal(w->l.info.session_present, 1);
    assert_int_equal(step(w), LINK_SAME);
    assert_int_equal(postbag__link_deadline(&w->l), INT64_MAX);
}

CASE(test_link_passes_its_options_to_the_transport)
{
    w->options.session_expiry_s = 60;
    w->options.receive_max = 16;
    w->options.max_packet = 999;
    init(w);
    bring_link_up(w);
    assert_int_equal(w->t->connect.session_expiry_s, 60);
    assert_int_equal(w->t->connect.receive_max, 16);
    assert_int_equal(w->t->connect.max_packet, 999);
    assert_int_equal(w->t->connect.timeout_ms, 10000);
}

CASE(test_link_without_a_transport_stays_off)
{
    w->l.transport = NULL;
    postbag__link_start(&w->l, w->sim.mono_us);
    assert_int_equal(step(w), LINK_SAME);
    assert_int_equal(w->l.state, LINK_OFF);
    assert_int_equal(postbag__link_deadline(&w->l), INT64_MAX);
    postbag__link_note_hint(&w->l, 0);
    assert_int_equal(step(w), LINK_SAME);
    assert_string_equal(w->log, "");
}

CASE(test_first_connect_waits_a_random_part_of_start_jitter_ms)
{
    int64_t least = INT64_MAX;
    int64_t most = 0;

    w->options.start_jitter_ms = 60000;
    for (int i = 0; i < 500; i++) {
        int64_t ms;

        init(w);
        postbag__link_start(&w->l, w->sim.mono_us);
        ms = (postbag__link_deadline(&w->l) - w->sim.mono_us) / 1000;
        least = ms < least ? ms : least;
        most = ms > most ? ms : most;
    }
    assert_in_range(least, 0, 2000);
    assert_in_range(most, 58000, 59999);
}

CASE(test_unanswered_connect_is_aborted_after_the_timeout)
{
    w->t->auto_up = 0;
    postbag__link_start(&w->l, w->sim.mono_us);
    (void)step(w);
    assert_int_equal(
        postbag__link_deadline(&w->l) - w->sim.mono_us, 10000 * 1000);
    sim_pass_ms(&w->sim, 9999);
    assert_int_equal(step(w), LINK_SAME);
    sim_pass_ms(&w->sim, 1);
    assert_int_equal(step(w), LINK_WENT_DOWN);
    assert_int_equal(w->t->aborts, 1);
    assert_string_equal(
        w->l.error, "no connection within 10000 ms (connect_timeout_ms)");
}

CASE(test_connect_that_fails_at_once_is_retried)
{
    w->t->connect_err = POSTBAG_ENOMEM;
    postbag__link_start(&w->l, w->sim.mono_us);
    assert_int_equal(step(w), LINK_SAME);
    assert_int_equal(w->l.state, LINK_WAITING);
    assert_int_equal(w->t->disconnects, 0);
    w->t->connect_err = 0;
    (void)next_try(w);
    assert_int_equal(step(w), LINK_CAME_UP);
}

/* ---- backing off ---- */

static int64_t ceiling_ms(int failures)
{
    int64_t ms = BASE_MS;

    for (int i = 1; i < failures && ms < CAP_MS; i++)
        ms *= 2;
    return ms < CAP_MS ? ms : CAP_MS;
}

CASE(test_link_backoff_stays_within_its_bounds)
{
    w->t->connect_err = POSTBAG_ELINK;
    for (int round = 0; round < 50; round++) {
        init(w);
        postbag__link_start(&w->l, w->sim.mono_us);
        (void)step(w);
        for (int failures = 1; failures < 14; failures++) {
            int64_t ms = next_try(w);

            assert_in_range(
                ms, ceiling_ms(failures) / 10, ceiling_ms(failures));
        }
    }
}

CASE(test_link_backoff_uses_its_whole_range)
{
    static const struct {
        int byte, err;
        int64_t part; /* the expected wait, in tenths of the longest backoff */
    } all[] = {{0x00, 0, 1}, {0xff, 0, 10}, {0, POSTBAG_EIO, 5}};

    w->t->connect_err = POSTBAG_ELINK;
    for (size_t i = 0; i < COUNT(all); i++) {
        w->sim.random_byte = all[i].byte;
        w->sim.fails[SIM_RANDOM] = all[i].err;
        init(w);
        postbag__link_start(&w->l, w->sim.mono_us);
        sim_pass_ms(&w->sim, 1);
        (void)step(w);
        (void)next_try(w);
        /* After the second failure, the backoff is at most 2 * BASE_MS. If the
         * port gives no random bytes, the link waits about half of that. */
        assert_in_range(next_try(w), 2 * BASE_MS * all[i].part / 10,
            2 * BASE_MS * all[i].part / 10 + (all[i].err != 0) * 101);
    }
}

/* Returns the link's failure count, which determines the next backoff, after this
 * sequence: three connects fail, the fourth succeeds, and the link is lost life_ms
 * later.
 *
 * Set was_used to simulate that a message was sent on the link. Set `proved` to
 * simulate that the broker answered a message. */
static uint32_t failures_after(
    struct link_fixture *w, int64_t life_ms, int was_used, int proved)
{
    init(w);
    w->t->connect_err = POSTBAG_ELINK;
    postbag__link_start(&w->l, w->sim.mono_us);
    (void)step(w);
    (void)next_try(w);
    (void)next_try(w);
    w->t->connect_err = 0;
    (void)next_try(w);
    assert_int_equal(step(w), LINK_CAME_UP);
    w->l.was_used = was_used;
    w->l.proved = proved;
    sim_pass_ms(&w->sim, life_ms);
    fake_lose(w->t, POSTBAG_ELINK, 0);
    assert_int_equal(step(w), LINK_WENT_DOWN);
    return w->l.failures;
}

CASE(test_backoff_resets_after_sends_only_if_a_stable_link_got_an_answer)
{
    assert_int_equal(failures_after(w, STABLE_MS, 1, 1), 1);
    assert_int_equal(failures_after(w, STABLE_MS - 1, 1, 1), 4);
    assert_int_equal(failures_after(w, STABLE_MS, 1, 0), 4);
}

/* A device may have nothing to send for weeks.  So a long connection resets the
 * backoff even if no message was sent on it. */
CASE(test_backoff_resets_after_a_stable_connection_without_traffic)
{
    assert_int_equal(failures_after(w, STABLE_MS, 0, 0), 1);
    assert_int_equal(failures_after(w, STABLE_MS - 1, 0, 0), 4);
}

/* ---- lost connections ---- */

CASE(test_lowering_the_failure_count_shortens_the_backoff)
{
    for (int i = 0; i < 5; i++)
        (void)wait_after(w, 1000, POSTBAG_ELINK, 0);
    postbag__link_ease(&w->l, w->sim.mono_us, 2, "eased");
    assert_int_equal(w->l.next_us - w->sim.mono_us, 2 * BASE_MS * 1000);
    assert_has(w->log, "next try in 2000 ms");
    assert_int_equal(wait_after(w, 1000, POSTBAG_ELINK, 0), 4 * BASE_MS);
    /* The failure count is already below 9. So a request to lower it to 9 must
     * leave the wait unchanged. */
    postbag__link_ease(&w->l, w->sim.mono_us, 9, "eased");
    assert_int_equal(w->l.next_us - w->sim.mono_us, 4 * BASE_MS * 1000);
}

CASE(test_backoff_after_a_quota_error_cannot_be_shortened)
{
    for (int i = 0; i < 3; i++)
        (void)wait_after(w, 1000, POSTBAG_EREFUSED, 0x97);
    postbag__link_ease(&w->l, w->sim.mono_us, 1, "eased");
    assert_int_equal(w->l.next_us - w->sim.mono_us, SLOW_MS * 1000);
}

CASE(test_failure_count_can_be_lowered_only_during_a_backoff)
{
    int64_t next_us;

    (void)wait_after(w, 1000, POSTBAG_ELINK, 0);
    (void)wait_after(w, 1000, POSTBAG_ELINK, 0);
    sim_pass_ms(&w->sim, CAP_MS);
    (void)step(w);
    next_us = w->l.next_us;
    postbag__link_ease(&w->l, w->sim.mono_us, 1, "eased");
    assert_int_equal(w->l.next_us, next_us);
    assert_int_equal(w->l.failures, 2);
}

CASE(test_lost_link_is_aborted_and_its_error_names_the_reason)
{
    bring_link_up(w);
    fake_lose(w->t, POSTBAG_EREFUSED, 0x8b);
    assert_int_equal(step(w), LINK_WENT_DOWN);
    assert_string_equal(
        w->l.error, "lost by the script: server shutting down (0x8b)");
    assert_int_equal(w->t->aborts, 1);
    assert_int_equal(w->l.state, LINK_WAITING);
}

CASE(test_link_waits_after_a_refused_connect)
{
    w->t->auto_up = 0;
    postbag__link_start(&w->l, w->sim.mono_us);
    (void)step(w);
    fake_lose(w->t, POSTBAG_EREFUSED, 0x87);
    assert_int_equal(step(w), LINK_WENT_DOWN);
    assert_int_equal(w->l.state, LINK_WAITING);
}

CASE(test_link_reports_a_connection_that_is_lost_right_after_connecting)
{
    postbag__link_start(&w->l, w->sim.mono_us);
    (void)step(w);
    fake_lose(w->t, POSTBAG_ELINK, 0);
    assert_int_equal(step(w), LINK_WENT_DOWN);
    assert_int_equal(w->t->disconnects, 1);
}

CASE(test_events_of_an_older_connection_are_ignored)
{
    const struct postbag_link info = {.mqtt_version = 5};
    uint32_t old;

    bring_link_up(w);
    old = w->l.generation;
    fake_lose(w->t, POSTBAG_ELINK, 0);
    (void)step(w);
    w->t->auto_up = 0;
    (void)next_try(w);
    assert_int_not_equal(w->l.generation, old);
    postbag__link_note_up(&w->l, old, &info);
    postbag__link_note_lost(&w->l, old, POSTBAG_ELINK, 0, NULL);
    assert_int_equal(step(w), LINK_SAME);
    assert_int_equal(w->l.state, LINK_CONNECTING);
}

CASE(test_connection_number_skips_values_whose_low_16_bits_are_zero)
{
    w->l.generation = 0xffff;
    bring_link_up(w);
    assert_int_equal(w->t->connect.generation, 0x10001);
}

CASE(test_reporting_a_failure_aborts_the_link_only_if_it_is_connected)
{
    postbag__link_fail(&w->l, w->sim.mono_us, "x");
    assert_int_equal(w->l.state, LINK_OFF);
    bring_link_up(w);
    postbag__link_fail(&w->l, w->sim.mono_us, "no PUBACK in time");
    assert_int_equal(w->t->aborts, 1);
    assert_string_equal(w->l.error, "no PUBACK in time");
    postbag__link_fail(&w->l, w->sim.mono_us, "again");
    assert_int_equal(w->t->disconnects, 1);
}

CASE(test_stopped_link_disconnects_cleanly_and_can_be_restarted)
{
    bring_link_up(w);
    postbag__link_stop(&w->l);
    assert_int_equal(w->t->disconnects, 1);
    assert_int_equal(w->t->aborts, 0);
    postbag__link_stop(&w->l);
    assert_int_equal(w->t->disconnects, 1);
    bring_link_up(w);
    postbag__link_start(&w->l, w->sim.mono_us);
    assert_int_equal(w->l.state, LINK_UP);
}

int main(void)
{
    return run_cases();
}
