/* SPDX-License-Identifier: MIT */
/* The tests that every transport must pass.  transport_contract.h explains how
   to run them. */
#include "transport_contract.h"

#include <stdint.h>
#include <stdlib.h>
#include <string.h>

#include "../../support/cases.h"
#include "postbag/postbag.h"
#include "recorder.h"

#define CASE(name) CASE_OF(set_up, tear_down, struct fixture *f, name)

#define MANY 200

struct fixture {
    const struct contract_peer *peer;
    struct postbag_transport *transport;
    unsigned is_connected;
    /* The number of PUBACKs that the broker had received while the `arrived`
       callback was still running. */
    size_t acks_within;
    struct recorder r;
};

/* ---- helpers ------------------------------------------------------------- */

static int set_up(void **state)
{
    const struct contract_peer *peer = *state;
    struct fixture *f = calloc(1, sizeof(*f));
    if (f == NULL)
        return -1;
    f->peer = peer;
    recorder_init(&f->r);
    peer->start(peer->ctx);
    f->transport = peer->make(peer->ctx);
    *state = f;
    return f->transport != NULL ? 0 : -1;
}

static void begin_connect(
    struct fixture *f, uint32_t generation, uint32_t session_expiry_s)
{
    struct postbag_connect c = {
        .generation = generation,
        .session_expiry_s = session_expiry_s,
        .timeout_ms = 60000,
    };
    recorder_open(&f->r);
    assert_int_equal(
        f->transport->ops->connect(f->transport, &c, &f->r.events), POSTBAG_OK);
    f->is_connected = 1;
}

static void connect_up(
    struct fixture *f, uint32_t generation, uint32_t session_expiry_s)
{
    unsigned ups = f->r.ups;
    begin_connect(f, generation, session_expiry_s);
    assert_true(recorder_wait(&f->r, &f->r.ups, ups + 1));
}

static void disconnect(struct fixture *f, unsigned abort)
{
    f->transport->ops->disconnect(f->transport, abort);
    f->is_connected = 0;
    recorder_close(&f->r);
}

static int tear_down(void **state)
{
    struct fixture *f = *state;
    if (f->is_connected)
        disconnect(f, 1);
    f->transport->ops->destroy(f->transport);
    f->peer->stop(f->peer->ctx);
    recorder_destroy(&f->r);
    free(f);
    return 0;
}

static int send_one(struct fixture *f, uint32_t token)
{
    struct postbag_frame frame = {
        .topic = "contract/out",
        .payload = "hello",
        .payload_len = 5,
    };
    return f->transport->ops->send(f->transport, &frame, token);
}

static void send_many(struct fixture *f, uint32_t count)
{
    for (uint32_t token = 0; token < count; token++)
        assert_int_equal(send_one(f, token), POSTBAG_OK);
}

/* ---- connections --------------------------------------------------------- */

CASE(test_successful_connect_reports_the_up_event)
{
    connect_up(f, 7, 0);
    assert_int_equal(f->r.up_generation, 7);
    assert_int_equal(f->r.ups, 1);
    assert_int_equal(f->r.losts, 0);
    assert_true(f->r.link.mqtt_version == 4 || f->r.link.mqtt_version == 5);
    assert_int_equal(f->r.link.session_present, 0);
}

CASE(test_second_connect_without_a_disconnect_is_refused)
{
    struct postbag_connect c = {.generation = 2};
    connect_up(f, 1, 0);
    assert_int_equal(f->transport->ops->connect(f->transport, &c, &f->r.events),
        POSTBAG_ESTATE);
    assert_int_equal(send_one(f, 0), POSTBAG_OK);
    assert_true(recorder_wait(&f->r, &f->r.settled, 1));
}

CASE(test_connect_to_an_unreachable_broker_reports_the_lost_event)
{
    f->transport->ops->destroy(f->transport);
    f->transport = f->peer->make_unreachable(f->peer->ctx);
    begin_connect(f, 3, 0);
    assert_true(recorder_wait(&f->r, &f->r.losts, 1));
    disconnect(f, 0);
    assert_int_equal(f->r.losts, 1);
    assert_int_equal(f->r.lost_generation, 3);
    assert_int_equal(f->r.lost_err, POSTBAG_ELINK);
    assert_int_not_equal(strlen(f->r.lost_text), 0);
    assert_int_equal(f->r.ups, 0);
}

CASE(test_events_after_a_reconnect_carry_the_new_connection_number)
{
    connect_up(f, 1, 0);
    disconnect(f, 0);
    connect_up(f, 2, 0);
    assert_int_equal(f->r.up_generation, 2);
    assert_int_equal(send_one(f, 0), POSTBAG_OK);
    assert_true(recorder_wait(&f->r, &f->r.settled, 1));
    assert_int_equal(f->r.outcomes[0].err, POSTBAG_OK);
}

CASE(test_persistent_session_is_present_after_a_reconnect)
{
    connect_up(f, 1, 3600);
    assert_int_equal(f->r.link.session_present, 0);
    disconnect(f, 0);
    connect_up(f, 2, 3600);
    assert_int_equal(f->r.link.session_present, 1);
}

CASE(test_disconnect_returns_even_if_the_broker_never_sends_a_connack)
{
    f->peer->stay_silent(f->peer->ctx);
    begin_connect(f, 1, 0);
    assert_true(f->peer->wait_connects(f->peer->ctx, 1));
    disconnect(f, 0);
    assert_true(f->peer->wait_closed(f->peer->ctx, 1));
    assert_int_equal(f->r.ups, 0);
    assert_int_equal(f->r.late, 0);
}

CASE(test_disconnect_sends_a_disconnect_packet)
{
    connect_up(f, 1, 0);
    disconnect(f, 0);
    assert_true(f->peer->wait_closed(f->peer->ctx, 1));
    assert_int_equal(f->peer->count_goodbyes(f->peer->ctx), 1);
}

CASE(test_aborting_a_connection_sends_no_disconnect_packet)
{
    connect_up(f, 1, 0);
    disconnect(f, 1);
    assert_true(f->peer->wait_closed(f->peer->ctx, 1));
    assert_int_equal(f->peer->count_goodbyes(f->peer->ctx), 0);
}

CASE(test_broken_connection_is_reported_as_lost_once)
{
    connect_up(f, 5, 0);
    f->peer->cut(f->peer->ctx);
    assert_true(recorder_wait(&f->r, &f->r.losts, 1));
    disconnect(f, 0);
    assert_int_equal(f->r.losts, 1);
    assert_int_equal(f->r.lost_generation, 5);
    assert_int_equal(f->r.lost_err, POSTBAG_ELINK);
}

/* ---- sending ------------------------------------------------------------- */

CASE(test_sent_message_settles_exactly_once)
{
    connect_up(f, 1, 0);
    assert_int_equal(send_one(f, 42), POSTBAG_OK);
    assert_true(recorder_wait(&f->r, &f->r.settled, 1));
    disconnect(f, 0);
    assert_int_equal(f->r.settled, 1);
    assert_int_equal(f->r.outcomes[42].count, 1);
    assert_int_equal(f->r.outcomes[42].err, POSTBAG_OK);
}

CASE(test_sent_messages_settle_in_order)
{
    connect_up(f, 1, 0);
    send_many(f, MANY);
    assert_true(recorder_wait(&f->r, &f->r.settled, MANY));
    assert_int_equal(recorder_settled_once(&f->r, MANY, POSTBAG_OK), MANY);
    for (uint32_t i = 0; i < MANY; i++)
        assert_int_equal(f->r.order[i], i);
}

CASE(test_send_without_a_connection_returns_elink)
{
    assert_int_equal(send_one(f, 0), POSTBAG_ELINK);
    connect_up(f, 1, 0);
    disconnect(f, 0);
    assert_int_equal(send_one(f, 0), POSTBAG_ELINK);
    assert_int_equal(f->r.settled, 0);
}

CASE(test_send_after_the_connection_is_lost_returns_elink)
{
    connect_up(f, 1, 0);
    f->peer->cut(f->peer->ctx);
    assert_true(recorder_wait(&f->r, &f->r.losts, 1));
    assert_int_equal(send_one(f, 0), POSTBAG_ELINK);
    disconnect(f, 0);
    assert_int_equal(f->r.settled, 0);
}

CASE(test_disconnect_reports_a_result_for_each_message_in_flight)
{
    connect_up(f, 1, 3600);
    f->peer->hold_acks(f->peer->ctx, 1);
    send_many(f, MANY);
    assert_true(f->peer->wait_publishes(f->peer->ctx, MANY));
    disconnect(f, 1);
    assert_int_equal(f->r.settled, MANY);
    assert_int_equal(recorder_settled_once(&f->r, MANY, POSTBAG_ELINK), MANY);
}

CASE(test_each_message_in_flight_gets_a_result_if_the_connection_breaks)
{
    connect_up(f, 1, 0);
    f->peer->hold_acks(f->peer->ctx, 1);
    send_many(f, MANY);
    assert_true(f->peer->wait_publishes(f->peer->ctx, MANY));
    f->peer->cut(f->peer->ctx);
    assert_true(recorder_wait(&f->r, &f->r.losts, 1));
    disconnect(f, 0);
    assert_int_equal(f->r.settled, MANY);
    assert_int_equal(recorder_settled_once(&f->r, MANY, POSTBAG_ELINK), MANY);
}

CASE(test_no_event_is_reported_after_disconnect)
{
    connect_up(f, 1, 3600);
    f->peer->hold_acks(f->peer->ctx, 1);
    send_many(f, 10);
    assert_true(f->peer->wait_publishes(f->peer->ctx, 10));
    disconnect(f, 0);
    f->peer->hold_acks(f->peer->ctx, 0);
    f->peer->publish(f->peer->ctx, "contract/in", "late");
    f->peer->cut(f->peer->ctx);
    assert_true(f->peer->wait_closed(f->peer->ctx, 1));
    assert_int_equal(f->r.late, 0);
    assert_int_equal(f->r.settled, 10);
    assert_int_equal(f->r.arrivals, 0);
}

/* ---- receiving ----------------------------------------------------------- */

CASE(test_incoming_message_is_acknowledged)
{
    connect_up(f, 1, 3600);
    f->peer->publish(f->peer->ctx, "contract/in", "open");
    assert_true(recorder_wait(&f->r, &f->r.arrivals, 1));
    assert_true(f->peer->wait_acks(f->peer->ctx, 1));
    assert_string_equal(f->r.topic, "contract/in");
    assert_string_equal(f->r.payload, "open");
    assert_int_equal(f->r.dup, 0);
    assert_int_equal(f->r.losts, 0);
}

static void count_acks(void *ctx, const struct postbag_frame *frame)
{
    struct fixture *f = ctx;
    (void)frame;
    f->acks_within += f->peer->count_acks(f->peer->ctx);
}

CASE(test_puback_is_sent_only_after_the_receive_callback_returns)
{
    f->r.on_arrived = count_acks;
    f->r.on_arrived_ctx = f;
    connect_up(f, 1, 3600);
    f->peer->publish(f->peer->ctx, "contract/in", "open");
    assert_true(f->peer->wait_acks(f->peer->ctx, 1));
    assert_true(recorder_wait(&f->r, &f->r.arrivals, 1));
    assert_int_equal(f->acks_within, 0);
}

CASE(test_message_that_the_receiver_refuses_is_redelivered)
{
    recorder_answer(&f->r, POSTBAG_ENOSPC);
    connect_up(f, 1, 3600);
    f->peer->publish(f->peer->ctx, "contract/in", "open");
    assert_true(recorder_wait(&f->r, &f->r.arrivals, 1));
    assert_true(recorder_wait(&f->r, &f->r.losts, 1));
    disconnect(f, 1);
    assert_int_equal(f->r.losts, 1);
    assert_true(f->peer->wait_closed(f->peer->ctx, 1));
    assert_int_equal(f->peer->count_acks(f->peer->ctx), 0);

    recorder_answer(&f->r, POSTBAG_OK);
    connect_up(f, 2, 3600);
    assert_true(recorder_wait(&f->r, &f->r.arrivals, 2));
    assert_string_equal(f->r.payload, "open");
    assert_int_equal(f->r.dup, 1);
    assert_true(f->peer->wait_acks(f->peer->ctx, 1));
}

/* The receiver refuses the first of 20 incoming messages.  The other 19 are
   already in transit then, and the transport must not deliver them. */
CASE(test_no_incoming_message_is_delivered_after_one_is_refused)
{
    connect_up(f, 1, 3600);
    disconnect(f, 0);
    for (int i = 0; i < 20; i++)
        f->peer->publish(f->peer->ctx, "contract/in", "burst");
    recorder_answer(&f->r, POSTBAG_EBUSY);
    connect_up(f, 2, 3600);
    assert_true(recorder_wait(&f->r, &f->r.losts, 1));
    disconnect(f, 1);
    assert_true(f->peer->wait_closed(f->peer->ctx, 2));
    assert_int_equal(f->r.arrivals, 1);
    assert_int_equal(f->peer->count_acks(f->peer->ctx), 0);

    recorder_answer(&f->r, POSTBAG_OK);
    connect_up(f, 3, 3600);
    assert_true(recorder_wait(&f->r, &f->r.arrivals, 21));
    assert_true(f->peer->wait_acks(f->peer->ctx, 20));
}

/* ---- running all tests --------------------------------------------------- */

int contract_run(const struct contract_peer *peer)
{
    struct case_list *list = cases_of_this_file();

    for (size_t i = 0; i < list->count; i++)
        list->tests[i].initial_state = (void *)(uintptr_t)peer;
    return run_case_group(peer->name, NULL, NULL);
}
