/* SPDX-License-Identifier: MIT */
/* The relay aborts a stuck connection, but keeps one that is only slow. */
#include "sender/sender.h"

#include "relay.h"
#include "unit.h"

#define CASE(name) CASE_OF(bench_set_up, bench_tear_down, struct bench *b, name)

CASE(test_link_is_aborted_after_the_ack_timeout)
{
    struct relay *r = bench_up(b);

    relay_put(r, "t", 2);
    relay_run_ms(r, 20 * 1000);
    fake_settle(r->out, 0, 0); /* this PUBACK restarts the ack timeout */
    relay_run_ms(r, 29 * 1000);
    assert_int_equal(r->out->disconnects, 0);
    relay_idle_ms(r, 1500);
    assert_int_equal(r->out->aborts, 1);
    assert_has(r->log, "no PUBACK in time");
    relay_idle_ms(r, 2000);
    assert_string_equal(fake_topics(r->out, 0), "t1 t2 t2");
}

/* Sending 64 KiB at 9600 bit/s takes a minute, longer than the ack timeout.  So the
 * relay must keep the link for as long as bytes are being transferred. */
CASE(test_slow_link_is_kept_until_the_transfer_stalls)
{
    struct relay *r = bench_up(b);

    r->out->is_transferring = 1;
    r->out->takes = 1200;
    relay_put(r, "t", 1);
    relay_run_ms(r, 600 * 1000);
    assert_int_equal(r->out->disconnects, 0);
    r->out->takes = 0; /* the transfer stalls */
    /* One ack timeout of 30 s without progress is enough to abort the link. */
    relay_idle_ms(r, 30100);
    assert_int_equal(r->out->aborts, 1);
    assert_has(r->log, "no PUBACK in time");
}

CASE(test_idle_link_is_never_aborted)
{
    struct relay *r = bench_up(b);

    relay_idle_ms(r, 3600 * 1000);
    relay_put(r, "t", 1);
    relay_run_ms(r, 10 * 1000);
    assert_int_equal(r->out->disconnects, 0);
    assert_int_equal(r->out->count, 1);
}

/* Runs the relay for `count` seconds, in calls of one second.  relay_run_ms()
 * limits the relay's steps per call.  With a transport that rejects sends, one long
 * call would exceed that limit. */
static void run_seconds(struct relay *r, int count)
{
    for (int i = 0; i < count; i++)
        relay_run_ms(r, 1000);
}

/* The loop runs twice. The first time, sends fail for 29 seconds, and the relay
 * keeps the connection. The second time, they fail for 31 seconds, and the relay
 * aborts the connection. */
CASE(test_link_that_rejects_every_send_for_30_seconds_is_aborted)
{
    struct relay *r = bench_up(b);
    int wait_s = 30;

    r->out->auto_settle = 1;
    for (int turn = 1; turn <= 2; turn++) {
        r->out->send_err = POSTBAG_ELINK;
        relay_put(r, "t", 1);
        run_seconds(r, wait_s - 1);
        assert_int_equal(r->out->aborts, 0);
        if (turn == 2)
            run_seconds(r, 2);
        assert_int_equal(r->out->aborts, turn == 2);
        r->out->send_err = POSTBAG_OK;
        run_seconds(r, 5);
        assert_int_equal(r->out->count, turn);
    }
    assert_has(r->log, "rejects every send but reports no disconnect");
}

int main(void)
{
    return run_cases();
}
