/* SPDX-License-Identifier: MIT */
/* Tests retained live values that wait for a SUBACK, or for the end of a pause. */
#include "live_values.h"

#define CASE(name) CASE_OF(set_up, tear_down, struct engine_fixture *d, name)

enum { STATES = 300, RATE_TOO_HIGH = 0x96 };

/* A mock broker that retains a number for each topic "live/gw1/state/N". */
static struct {
    int states[STATES];
    char order[64];   /* the first payloads, in the order of arrival */
    int tenth_values; /* the values since the test last cleared this */
} broker;

static void retain(void *ctx, const struct postbag_frame *f)
{
    char text[16];
    size_t len = strlen(broker.order);

    (void)ctx;
    broker.tenth_values++;
    if (!f->retain)
        return;
    (void)snprintf(text, sizeof(text), "%.*s", (int)f->payload_len,
        (const char *)f->payload);
    broker.states[strtol(strrchr(f->topic, '/') + 1, NULL, 10)] =
        (int)strtol(text, NULL, 10);
    if (len + strlen(text) < sizeof(broker.order))
        memcpy(broker.order + len, text, strlen(text) + 1);
}

static int publish_state(struct engine_fixture *d, int state, int number)
{
    char topic[32];
    char text[16];
    const struct postbag_message m = {.struct_size = sizeof(m),
        .topic = topic,
        .payload = text,
        .payload_len = (size_t)snprintf(text, sizeof(text), "%d", number),
        .retain = 1};

    (void)snprintf(topic, sizeof(topic), "live/gw1/state/%d", state);
    return postbag_publish_live(d->p, &m);
}

static void publish_states(struct engine_fixture *d, int number)
{
    for (int i = 0; i < STATES; i++)
        assert_ok(publish_state(d, i, number));
}

static void assert_states(int number)
{
    for (int i = 0; i < STATES; i++)
        assert_int_equal(broker.states[i], number);
}

static void start(struct engine_fixture *d)
{
    memset(&broker, 0, sizeof(broker));
    d->out->on_value = retain;
    d->sim.random_byte = 0;
    come_up(d);
}

static void start_before_suback(struct engine_fixture *d)
{
    memset(&broker, 0, sizeof(broker));
    d->out->on_value = retain;
    d->out->is_suback_kept_back = 1;
    d->c.single_connection = 1;
    open_with_commands(d);
    step_ms(d, 1000);
    assert_int_equal(d->out->subscribes, 1);
}

static void send_suback(struct engine_fixture *d)
{
    d->out->up->subscribed(d->out->up->ctx, d->out->connect.generation);
}

static void reset(struct engine_fixture *d)
{
    fake_lose(d->out, POSTBAG_ELINK, 0);
    do
        step_ms(d, 10);
    while (!d->out->is_up);
    step_ms(d, 10);
}

static void start_in_pause(struct engine_fixture *d)
{
    start(d);
    for (int i = 0; i < 2; i++) {
        assert_ok(publish(d));
        step_ms(d, 100);
        reset(d);
    }
    assert_int_equal(publish(d), POSTBAG_EAGAIN);
    d->out->values = 0;
}

CASE(test_retained_values_wait_for_the_suback)
{
    start_before_suback(d);
    publish_states(d, 1);
    step_ms(d, 5000);
    assert_int_equal(d->out->values, 0);
    send_suback(d);
    step_ms(d, 200);
    assert_states(1);
    assert_int_equal(dropped(d), 0);
}

/* It would be dropped for its age, unseen by firmware that repeats a failed call. */
CASE(test_value_without_retain_is_refused_until_the_suback)
{
    start_before_suback(d);
    assert_int_equal(publish(d), POSTBAG_ELINK);
}

CASE(test_retained_values_wait_for_the_end_of_a_pause)
{
    start_in_pause(d);
    publish_states(d, 1);
    step_ms(d, 9000);
    assert_int_equal(d->out->values, 0);
    step_ms(d, 1200);
    assert_states(1);
}

CASE(test_states_of_each_connect_arrive_after_three_quick_resets)
{
    start(d);
    for (int connects = 1; connects <= 3; connects++) {
        publish_states(d, connects);
        step_ms(d, 500);
        reset(d);
    }
    publish_states(d, 4);
    step_ms(d, 10200);
    assert_states(4);
}

CASE(test_newer_value_replaces_a_waiting_one_and_keeps_its_own_place)
{
    start_in_pause(d);
    uint32_t before = dropped(d);

    assert_ok(publish_state(d, 0, 1));
    assert_ok(publish_state(d, 1, 2));
    assert_ok(publish_state(d, 0, 3));
    step_ms(d, 100);
    assert_ok(publish_state(d, 2, 4));
    assert_ok(publish_state(d, 1, 5));
    step_ms(d, 10200);
    assert_string_equal(broker.order, "345");
    assert_int_equal(dropped(d) - before, 2);
}

CASE(test_changing_states_do_not_fill_the_queue_while_they_wait)
{
    start_before_suback(d);
    for (int i = 0; i < 10 * STATES; i++) {
        assert_ok(publish_state(d, i % STATES, i / STATES));
        step_ms(d, 1);
    }
    send_suback(d);
    step_ms(d, 200);
    assert_states(9);
    assert_int_equal(d->out->values, STATES);
}

CASE(test_value_that_only_waits_for_a_slow_link_is_not_replaced)
{
    start_in_pause(d);
    step_ms(d, 10200);
    d->out->qos0_err = POSTBAG_EAGAIN;
    for (int i = 1; i <= 3; i++) {
        assert_ok(publish_state(d, 0, i));
        step_ms(d, 100);
    }
    d->out->qos0_err = POSTBAG_OK;
    step_ms(d, 100);
    assert_string_equal(broker.order, "123");
}

CASE(test_full_queue_refuses_a_value_that_would_wait)
{
    int count = 0;

    start_in_pause(d);
    while (count <= 1000 && publish_state(d, count, 1) == POSTBAG_OK)
        count++;
    step_ms(d, 100);
    assert_in_range(count, STATES, 1000);
    assert_int_equal(publish_state(d, count, 1), POSTBAG_EFULL);
}

/* Calls again after EFULL, as the guide's publish_patiently does. */
static int publish_patiently(struct engine_fixture *d, int state, int number)
{
    int err = publish_state(d, state, number);

    for (int i = 0; i < 500 && err == POSTBAG_EFULL; i++) {
        step_ms(d, 10);
        err = publish_state(d, state, number);
    }
    return err;
}

CASE(test_patient_burst_does_not_wait_for_the_end_of_a_pause)
{
    start_in_pause(d);
    int64_t begun_us = d->sim.mono_us;
    int err = POSTBAG_OK;

    d->out->on_value = NULL;
    for (int i = 0; i < 1000; i++)
        err = publish_patiently(d, i, 1);
    assert_in_range(d->sim.mono_us - begun_us, 0, 1100000);
    assert_int_equal(err, POSTBAG_EAGAIN);
}

CASE(test_patient_bursts_replace_the_waiting_states)
{
    start_in_pause(d);
    for (int number = 1; number <= 4; number++) {
        for (int i = 0; i < 2 * STATES; i++)
            assert_ok(publish_patiently(d, i % STATES, number));
        step_ms(d, 2000);
    }
    step_ms(d, 2200);
    assert_states(4);
}

CASE(test_operators_pause_refuses_and_drops_waiting_values)
{
    start_in_pause(d);
    assert_ok(publish_state(d, 0, 1));
    sql_run(d->t.app, "UPDATE outbox_dest SET paused = 1");
    postbag_wake(d->p);
    step_ms(d, 1000);
    assert_int_equal(publish_state(d, 0, 2), POSTBAG_EAGAIN);
    step_ms(d, 20000);
    assert_int_equal(d->out->values, 0);
}

CASE(test_retained_value_is_refused_while_the_link_is_down)
{
    start(d);
    d->out->connect_err = POSTBAG_ELINK;
    fake_lose(d->out, POSTBAG_ELINK, 0);
    step_ms(d, 1);
    assert_int_equal(publish_state(d, 0, 1), POSTBAG_ELINK);
}

CASE(test_waiting_value_does_not_outlast_its_connection)
{
    start_in_pause(d);
    assert_ok(publish_state(d, 0, 1));
    step_ms(d, 100);
    reset(d);
    step_ms(d, 20000);
    assert_int_equal(d->out->values, 0);
}

CASE(test_stop_ends_a_pause_for_the_waiting_values)
{
    start_in_pause(d);
    publish_states(d, 1);
    assert_ok(postbag_stop(d->p, 5000));
    assert_states(1);
}

/* A hang-up would make the next relay repeat the stored message. */
CASE(test_stop_keeps_the_pause_while_a_stored_message_is_in_flight)
{
    start_in_pause(d);
    d->out->auto_settle = 0;
    put_rows(d, "sale", 1, 0);
    step_ms(d, 100);
    assert_ok(publish_state(d, 0, 1));
    assert_int_not_equal(postbag_stop(d->p, 500), POSTBAG_OK);
    assert_int_equal(d->out->values, 0);
}

CASE(test_stop_waits_a_second_for_the_suback)
{
    start_before_suback(d);
    int64_t begun_us = d->sim.mono_us;

    assert_ok(publish_state(d, 0, 1));
    assert_ok(postbag_stop(d->p, 5000));
    assert_in_range(d->sim.mono_us - begun_us, 950000, 1000000);
}

/* The broker allows five times the firmware's rate.  So it objects only to the burst
 * of the values that have waited, and each longer pause would cause another burst. */
CASE(test_values_that_have_waited_do_not_keep_exceeding_the_brokers_rate)
{
    int hang_ups = 0;

    start_in_pause(d);
    for (int i = 0; i < 6 * STATES; i++) {
        (void)publish_state(d, i % STATES, i / STATES);
        step_ms(d, 100);
        if (broker.tenth_values > 5 && d->out->is_up) {
            fake_lose(d->out, POSTBAG_EREFUSED, RATE_TOO_HIGH);
            hang_ups++;
        }
        broker.tenth_values = 0;
    }
    assert_in_range(hang_ups, 0, 1);
    assert_states(5);
    assert_ok(publish(d));
}

int main(void)
{
    return run_cases();
}
