/* SPDX-License-Identifier: MIT */
/* Tests struct postbag with an outbound and an inbound link.  Both links obey
 * postbag_link_hint and postbag_reconnect. */
#include "engine_fixture.h"
#include "postbag/postbag.h"
#include "postbag/stats.h"

#include "base/state_path.h"

#define CASE(name) CASE_OF(set_up, tear_down, struct engine_fixture *d, name)

/* ---- inbound ---- */

CASE(test_failed_subscription_is_tried_again)
{
    add_inbound(d);
    d->in->subscribe_err = POSTBAG_ELINK;
    open_with_commands(d);
    step_ms(d, 60000);
    assert_in_range(d->in->subscribes, 4, 200);
    d->in->subscribe_err = 0;
    step_ms(d, 300 * 1000);
    assert_true(d->in->is_up);
}

/* If the SUBACK never comes, the link must reconnect. Otherwise it could stay
 * connected and never receive a command. */
CASE(test_missing_suback_causes_a_reconnect)
{
    add_inbound(d);
    d->in->is_suback_kept_back = 1;
    d->c.ack_timeout_ms = 5000;
    open_with_commands(d);
    step_ms(d, 6000);
    assert_int_equal(d->in->aborts, 1);
    assert_true(d->in->connects <= 2);
    d->in->is_suback_kept_back = 0;
    step_ms(d, 300 * 1000);
    assert_true(d->in->is_up);
    unsigned connects = d->in->connects;
    step_ms(d, 300 * 1000);
    assert_int_equal(d->in->connects, connects);
}

/* A broker may deliver a session's queued commands before it sends the SUBACK. Many
 * commands can therefore delay the SUBACK. */
CASE(test_suback_wait_is_extended_while_commands_arrive)
{
    char payload[] = "x";

    add_inbound(d);
    d->in->is_suback_kept_back = 1;
    d->c.ack_timeout_ms = 5000;
    open_with_commands(d);
    step_ms(d, 1000);
    for (int i = 0; i < 10; i++) {
        const struct postbag_frame f = {
            .topic = "cmd", .payload = payload, .payload_len = 1};

        assert_int_equal(
            d->in->up->arrived(d->in->up->ctx, d->in->connect.generation, &f),
            POSTBAG_OK);
        step_ms(d, 4000);
    }
    assert_int_equal(d->in->aborts, 0);
    assert_int_equal(d->in->connects, 1);
    step_ms(d, 7000);
    assert_int_equal(d->in->aborts, 1);
}

static const char *live_state(const struct engine_fixture *d)
{
    static char text[2000];
    char path[300];
    FILE *f;

    assert_ok(postbag__state_path(
        d->t.folder, d->t.path, "main", path, sizeof(path)));
    f = fopen(path, "r");
    assert_non_null(f);
    text[fread(text, 1, sizeof(text) - 1, f)] = '\0';
    (void)fclose(f);
    return text;
}

CASE(test_live_state_shows_a_link_that_is_subscribing)
{
    add_inbound(d);
    d->c.run_dir = d->t.folder;
    d->in->is_suback_kept_back = 1;
    open_with_commands(d);
    step_ms(d, 5000);
    assert_has(live_state(d), "\nlink=up\n");
    assert_has(live_state(d), "\ninbound=subscribing\n");
    d->in->up->subscribed(d->in->up->ctx, d->in->connect.generation);
    step_ms(d, 5000);
    assert_has(live_state(d), "\ninbound=up\n");
}

/* A connection without a SUBACK never counts as stable, however long it lasts.  So
 * it does not reset the backoff. */
CASE(test_missing_subacks_increase_the_backoff)
{
    add_inbound(d);
    d->in->is_suback_kept_back = 1;
    d->c.stable_ms = 2000;
    d->c.ack_timeout_ms = 5000;
    /* Always draw the longest backoff: 1 s, 2 s, 4 s and so on. */
    d->sim.random_byte = 0xff;
    open_with_commands(d);
    step_ms(d, 600 * 1000);
    assert_in_range(d->in->connects, 3, 20);
}

/* A stable connection must reset the backoff even if no command arrived on it.
 * Otherwise, an inbound link that breaks once a day would wait longer each day
 * before it reconnects. */
CASE(test_inbound_backoff_is_reset_even_if_no_command_arrived)
{
    add_inbound(d);
    open_with_commands(d);
    for (unsigned day = 1; day <= 20; day++) {
        step_ms(d, 3600 * 1000);
        assert_int_equal(d->in->connects, day);
        fake_lose(d->in, POSTBAG_ELINK, 0);
        step_ms(d, 1500); /* The first backoff is at most one second. */
        assert_true(d->in->is_up);
    }
}

/* ---- hints ---- */

/* Makes both links fail, with a backoff that lasts more than a minute. */
static void lose_both(struct engine_fixture *d)
{
    add_inbound(d);
    d->c.reconnect_base_ms = 300000;
    d->out->connect_err = d->in->connect_err = POSTBAG_ELINK;
    d->sim.random_byte = 0xff;
    open_with_commands(d);
    step_ms(d, 60 * 1000);
    assert_int_equal(d->out->connects + d->in->connects, 2);
    d->out->connect_err = d->in->connect_err = 0;
}

CASE(test_both_links_connect_at_once_when_the_network_is_reported_back)
{
    lose_both(d);
    postbag_link_hint(d->p, 1);
    assert_int_equal(d->sim.is_woken, 1);
    step_ms(d, 10);
    assert_true(d->out->is_up && d->in->is_up);
}

CASE(test_both_links_wait_when_the_network_is_reported_gone)
{
    lose_both(d);
    postbag_link_hint(d->p, 0);
    /* Without the hint, both links would have retried by now. */
    step_ms(d, 299 * 1000);
    assert_int_equal(d->out->connects + d->in->connects, 2);
    step_ms(d, 2 * 1000);
    assert_true(d->out->is_up && d->in->is_up);
}

CASE(test_reconnect_replaces_both_connections)
{
    add_inbound(d);
    open_with_commands(d);
    step_ms(d, 1000);
    assert_true(d->out->is_up && d->in->is_up);
    d->out->auto_settle = 0;
    put(d);
    step_ms(d, 1000);
    assert_int_equal(d->out->in_flight, 1);
    postbag_reconnect(d->p);
    assert_int_equal(d->sim.is_woken, 1);
    put(d);
    step_ms(d, 1000);
    assert_int_equal(d->in->connects, 2);
    /* The outbound link does not reconnect yet, because it still waits for a
     * PUBACK. */
    assert_int_equal(d->out->disconnects, 0);
    assert_int_equal(d->out->count, 1);
    d->out->auto_settle = 1;
    (void)fake_settle_all(d->out, 0);
    step_ms(d, 3000);
    assert_int_equal(d->out->connects, 2);
    assert_int_equal(d->out->count, 2);
    assert_int_equal(d->out->aborts + d->in->aborts, 0);
    assert_true(d->out->is_up && d->in->is_up);
    assert_int_equal(cursor(d), 2);
}

CASE(test_inbound_link_goes_back_to_the_first_server)
{
    add_inbound(d);
    d->in->servers = 2;
    d->in->connect_err = POSTBAG_ELINK;
    open_with_commands(d);
    step_ms(d, 10);
    d->in->connect_err = 0;
    step_ms(d, 600 * 1000);
    assert_int_equal(d->in->connect.server, 1);
    step_ms(d, 1500);
    assert_int_equal(d->in->disconnects, 1);
    assert_int_equal(d->in->aborts, 0);
    assert_int_equal(d->in->connect.server, 0);
    assert_int_equal(d->in->subscribes, 2);
}

CASE(test_postbag_allow_bulk_overrides_the_bulk_hours_option)
{
    struct postbag_stats s = {.struct_size = sizeof(s)};

    add_inbound(d);
    d->c.bulk_hours = "never";
    open_with_commands(d);
    postbag_allow_bulk(NULL, 1, 10);
    postbag_allow_bulk(d->p, 1, 10);
    for (unsigned waits = 0; waits <= 1; waits++) {
        step_ms(d, 9000);
        assert_ok(postbag_stats(d->p, &s));
        assert_int_equal(s.bulk_waits, waits);
    }
}

int main(void)
{
    return run_cases();
}
