/* SPDX-License-Identifier: MIT */
/* Tests what happens when a connection ends while live values flow. */
#include "live_values.h"

#define CASE(name) CASE_OF(set_up, tear_down, struct engine_fixture *d, name)

enum { NOT_AUTHORIZED = 0x87, RATE_TOO_HIGH = 0x96, SHUTTING_DOWN = 0x8b };

/* A mock broker that hangs up on live values or messages whose topic has "bad". */
static struct {
    int must_hang_up;
    int reason; /* of its DISCONNECT, or 0 to send none */
    /* For how many ticks a bad message is on its way, and how many have passed. */
    int transfer_ticks, ticks;
} broker;

static void read_value(void *ctx, const struct postbag_frame *f)
{
    (void)ctx;
    broker.must_hang_up |= strstr(f->topic, "bad") != NULL;
}

static void start(struct engine_fixture *d, int reason)
{
    memset(&broker, 0, sizeof(broker));
    broker.reason = reason;
    d->out->on_value = read_value;
    d->out->auto_settle = 0;
    d->sim.random_byte = 0xff; /* the longest backoff */
    come_up(d);
}

static void hang_up(struct engine_fixture *d, int reason)
{
    broker.must_hang_up = broker.ticks = 0;
    fake_lose(d->out, reason == 0 ? POSTBAG_ELINK : POSTBAG_EREFUSED, reason);
    step_ms(d, 1);
}

/* Publishes a value, and lets the broker answer 100 ms later. */
static int tick(struct engine_fixture *d, const char *topic)
{
    struct fake_transport *t = d->out;
    int err = publish_bytes(d, topic, 10);
    int has_bad = 0;

    step_ms(d, 100);
    for (size_t i = 0; i < t->count; i++)
        has_bad |=
            !t->sent[i].is_settled && strstr(t->sent[i].topic, "bad") != NULL;
    if (broker.must_hang_up ||
        (has_bad && broker.ticks++ >= broker.transfer_ticks))
        hang_up(d, broker.reason);
    else if (!has_bad)
        (void)fake_settle_all(t, 0);
    return err;
}

static void run(struct engine_fixture *d, const char *topic, int seconds)
{
    for (int i = 0; i < 10 * seconds; i++)
        (void)tick(d, topic);
}

/* Waits for the link, and returns for how many seconds values are then refused. */
static int next_pause_s(struct engine_fixture *d)
{
    int ticks = 0;
    int err;

    for (int i = 0; (err = tick(d, "live/good")) != POSTBAG_OK; i++) {
        ticks += err == POSTBAG_EAGAIN;
        assert_true(i < 40000);
    }
    return (ticks + 5) / 10;
}

static int64_t held(struct engine_fixture *d, const char *state)
{
    return sql_get(d->t.app,
        "SELECT count(*) FROM outbox_held WHERE state LIKE '%s'", state);
}

/* The first hang-up without a reason is taken for an outage. */
static void hang_up_once(struct engine_fixture *d)
{
    assert_ok(tick(d, "live/bad"));
    assert_int_equal(next_pause_s(d), 0);
    assert_null(strstr(logged, "live value"));
}

static void check_doubling(struct engine_fixture *d, int reason)
{
    start(d, reason);
    if (reason == 0)
        hang_up_once(d);
    for (int s = 10; s <= 80; s *= 2) {
        assert_ok(tick(d, "live/bad"));
        assert_int_equal(next_pause_s(d), s);
    }
    assert_has(logged, "live values pause for 80 s");
}

CASE(test_pause_doubles_at_each_hang_up)
{
    check_doubling(d, 0);
}

CASE(test_pause_doubles_at_each_disconnect_with_a_reason)
{
    check_doubling(d, NOT_AUTHORIZED);
}

CASE(test_pause_doubles_if_the_broker_objects_to_the_rate)
{
    start(d, 0);
    for (int s = 10; s <= 40; s *= 2) {
        run(d, "live/good", 30);
        hang_up(d, RATE_TOO_HIGH);
        assert_int_equal(next_pause_s(d), s);
    }
}

CASE(test_pause_has_a_limit_and_is_forgotten)
{
    start(d, 0);
    for (int i = 0; i < 12; i++) {
        assert_ok(tick(d, "live/bad"));
        step_ms(d, 2000);
        while (publish(d) != POSTBAG_OK)
            step_ms(d, 10000);
    }
    assert_has(logged, "pause for 2560 s");
    assert_null(strstr(logged, "pause for 5120 s"));
    step_ms(d, 601 * 1000);
    logged[0] = '\0';
    hang_up_once(d);
    assert_ok(tick(d, "live/bad"));
    assert_int_equal(next_pause_s(d), 10);
}

CASE(test_log_names_the_recent_topics_and_no_old_one)
{
    start(d, 0);
    hang_up_once(d);
    assert_ok(tick(d, "live/old"));
    run(d, "live/good", 10);
    assert_ok(publish_bytes(d, "live/bad", 1));
    assert_ok(tick(d, "live/later"));
    assert_has(logged, "live value on live/good may have caused");
    assert_has(logged, "live value on live/bad may have caused");
    assert_has(logged, "live value on live/later may have caused");
    assert_null(strstr(logged, "live/old"));
}

static void check_no_row_is_blamed(struct engine_fixture *d, int reason)
{
    start(d, reason);
    for (int i = 0; i < 6; i++) {
        size_t before = d->out->count;

        put_rows(d, "sale", 1, 0);
        assert_ok(tick(d, "live/bad"));
        (void)next_pause_s(d);
        assert_int_equal(d->out->count, before + 2);
    }
    /* The messages do not go one at a time either. */
    put_rows(d, "sale", 2, 0);
    assert_ok(tick(d, "live/bad"));
    step_ms(d, 2000);
    assert_int_equal(d->out->in_flight, 2);
    run(d, "live/good", 10);
    assert_int_equal(cursor(d), 8);
    assert_int_equal(held(d, "%"), 0);
    assert_null(strstr(logged, "messages in flight"));
}

CASE(test_hang_up_after_a_value_blames_no_row)
{
    check_no_row_is_blamed(d, 0);
}

CASE(test_disconnect_after_a_value_blames_no_row)
{
    check_no_row_is_blamed(d, NOT_AUTHORIZED);
}

/* ---- outages ---- */

CASE(test_restarts_of_the_broker_do_not_lengthen_the_pause)
{
    start(d, 0);
    for (int i = 0; i < 4; i++) {
        assert_ok(tick(d, "live/good"));
        d->out->connect_err = POSTBAG_ELINK;
        hang_up(d, 0);
        step_ms(d, 5000);
        d->out->connect_err = POSTBAG_OK;
        assert_int_equal(next_pause_s(d), i == 0 ? 0 : 10);
    }
}

CASE(test_resets_from_the_network_cause_no_pause)
{
    start(d, 0);
    for (int i = 0; i < 4; i++) {
        run(d, "live/good", 6);
        hang_up(d, 0);
        assert_int_equal(next_pause_s(d), 0);
    }
}

CASE(test_resets_that_go_on_during_a_pause_do_not_lengthen_it)
{
    start(d, 0);
    for (int i = 0; i < 40; i++) {
        run(d, "live/good", 4);
        if (d->out->is_up)
            hang_up(d, 0);
    }
    assert_null(strstr(logged, "pause for 20 s"));
}

CASE(test_first_reset_with_a_message_in_flight_causes_no_pause)
{
    start(d, 0);
    run(d, "live/good", 1);
    put_rows(d, "good", 3, 0);
    step_ms(d, 1);
    hang_up(d, 0);
    assert_int_equal(next_pause_s(d), 0);
    run(d, "live/good", 1);
    assert_int_equal(cursor(d), 3);
    assert_null(strstr(logged, "live value"));
}

CASE(test_reset_each_minute_causes_no_pause)
{
    start(d, 0);
    for (int i = 0; i < 4; i++) {
        run(d, "live/good", 60);
        hang_up(d, 0);
        assert_int_equal(next_pause_s(d), 0);
    }
    assert_null(strstr(logged, "live value"));
}

CASE(test_forbidden_value_each_minute_lengthens_the_pause)
{
    start(d, 0);
    hang_up_once(d);
    for (int s = 10; s <= 40; s *= 2) {
        run(d, "live/good", 60);
        assert_ok(tick(d, "live/bad"));
        assert_int_equal(next_pause_s(d), s);
    }
}

CASE(test_outage_during_a_pause_does_not_restart_it)
{
    check_doubling(d, 0);
    assert_ok(tick(d, "live/bad"));
    run(d, "live/good", 101);
    hang_up(d, 0);
    assert_in_range(next_pause_s(d), 57, 60);
}

CASE(test_broker_that_announces_its_shutdown_causes_no_pause)
{
    start(d, 0);
    assert_ok(tick(d, "live/good"));
    hang_up(d, SHUTTING_DOWN);
    assert_int_equal(next_pause_s(d), 0);
}

static void report_outage(struct postbag_transport *t, struct postbag_path *out)
{
    (void)t;
    out->is_outage = 1;
}

CASE(test_outage_that_the_transport_reports_causes_no_pause)
{
    static struct postbag_transport_ops ops;

    ops = *d->out->base.ops;
    ops.inspect = report_outage;
    d->out->base.ops = &ops;
    start(d, 0);
    assert_ok(tick(d, "live/good"));
    hang_up(d, 0);
    assert_int_equal(next_pause_s(d), 0);
}

CASE(test_hang_up_long_after_the_last_value_causes_no_pause)
{
    start(d, 0);
    assert_ok(tick(d, "live/good"));
    step_ms(d, 10000);
    hang_up(d, 0);
    assert_int_equal(next_pause_s(d), 0);
}

/* ---- many topics ---- */

/* Firmware whose topics take turns.  It publishes `burst` values every `gap` ticks. */
struct feed {
    int topics, burst, gap;
    int forbidden; /* the number of a forbidden topic, from 1, or 0 */
    int ticks, values, lost, paused;
};

static void feed_tick(struct engine_fixture *d, struct feed *f)
{
    int count = f->ticks++ % f->gap == 0 ? f->burst : 0;

    for (int i = 0; i < count; i++) {
        int number = f->values++ % f->topics + 1;
        char topic[32];

        (void)snprintf(topic, sizeof(topic), "live/%s/%d",
            number == f->forbidden ? "bad" : "good", number);
        int err = publish_bytes(d, topic, 10);

        f->lost += err != POSTBAG_OK;
        f->paused += err == POSTBAG_EAGAIN;
    }
    step_ms(d, 100);
    if (broker.must_hang_up)
        hang_up(d, 0);
    else
        (void)fake_settle_all(d->out, 0);
}

/* Resets the link every 10 to 25 s, and returns how many values met a pause.  The
 * backoff is the average of its range. */
static int check_resets(struct engine_fixture *d, struct feed f)
{
    uint32_t dice = 1;

    start(d, 0);
    d->sim.random_byte = 0x80;
    for (int reset = 0; reset < 150; reset++) {
        dice = dice * 1664525 + 1013904223;
        for (uint32_t n = 100 + (dice >> 16) % 151; n > 0; n--)
            feed_tick(d, &f);
        put_rows(d, "sale", 1, 0);
        step_ms(d, 1);
        if (d->out->is_up)
            hang_up(d, 0);
    }
    assert_in_range(f.lost, 0, f.values / 20);
    return f.paused;
}

CASE(test_resets_cost_few_values_of_twelve_topics)
{
    const struct feed f = {.topics = 12, .burst = 1, .gap = 5};

    assert_int_equal(check_resets(d, f), 0);
}

CASE(test_resets_cost_few_values_of_a_slow_round_of_topics)
{
    /* Three resets in a row can follow the same topic by chance. */
    (void)check_resets(d, (struct feed){.topics = 150, .burst = 1, .gap = 1});
}

CASE(test_resets_cost_few_values_of_topics_that_never_repeat)
{
    const struct feed f = {.topics = 1000000, .burst = 1, .gap = 5};

    assert_int_equal(check_resets(d, f), 0);
}

CASE(test_resets_cost_few_values_that_come_in_bursts)
{
    const struct feed f = {.topics = 40, .burst = 40, .gap = 100};

    assert_int_equal(check_resets(d, f), 0);
}

CASE(test_resets_cost_few_values_that_are_rare)
{
    const struct feed f = {.topics = 1, .burst = 1, .gap = 300};

    assert_int_equal(check_resets(d, f), 0);
}

/* The broker takes the topic for a minute, and then forbids it. */
static void check_forbidden(struct engine_fixture *d, struct feed f, int number)
{
    start(d, 0);
    while (f.ticks < 600)
        feed_tick(d, &f);
    unsigned connects = d->out->connects;

    f.forbidden = number;
    for (int sale = 0; sale < 60; sale++) {
        put_rows(d, "sale", 1, 0);
        for (int i = 0; i < 100; i++)
            feed_tick(d, &f);
    }
    assert_has(logged, "live values pause for 160 s");
    assert_in_range(d->out->connects - connects, 1, 9);
    assert_in_range(cursor(d), 59, 60);
    assert_int_equal(held(d, "%"), 0);
}

CASE(test_forbidden_topic_among_twelve_lengthens_the_pause)
{
    check_forbidden(d, (struct feed){.topics = 12, .burst = 1, .gap = 5}, 7);
    assert_has(logged, "live value on live/bad/7 may have caused");
}

CASE(test_forbidden_topic_in_a_slow_round_lengthens_the_pause)
{
    check_forbidden(d, (struct feed){.topics = 150, .burst = 1, .gap = 1}, 70);
}

CASE(test_forbidden_topic_early_in_a_burst_lengthens_the_pause)
{
    check_forbidden(d, (struct feed){.topics = 40, .burst = 40, .gap = 100}, 3);
}

/* This broker gives no reason, and takes its time. */
CASE(test_pause_doubles_if_each_connection_bears_values_only_briefly)
{
    start(d, 0);
    for (int s = 0; s <= 40; s = s == 0 ? 10 : 2 * s) {
        run(d, "live/good", 3);
        hang_up(d, 0);
        assert_int_equal(next_pause_s(d), s);
    }
}

CASE(test_brief_connections_without_values_still_back_off)
{
    start(d, 0);
    run(d, "live/good", 10);
    step_ms(d, 10000);
    unsigned connects = d->out->connects;

    for (int i = 0; i < 600; i++) {
        if (d->out->is_up)
            hang_up(d, 0);
        step_ms(d, 100);
    }
    assert_in_range(d->out->connects - connects, 1, 6);
}

/* ---- a real poison message ---- */

CASE(test_poison_message_in_a_backlog_becomes_dead_and_values_resume)
{
    start(d, 0);
    run(d, "live/good", 10);
    put_rows(d, "bad", 1, 0);
    put_rows(d, "good", 100, 0);
    run(d, "live/good", 60);
    assert_int_equal(held(d, "dead"), 1);
    assert_int_equal(held(d, "%"), 1);
    assert_int_equal(cursor(d), 101);
    d->out->values = 0;
    run(d, "live/good", 1);
    assert_int_equal(d->out->values, 10);
}

/* A suspect dies only on a connection that has accepted another message.  Here that
 * message comes long after each pause has ended. */
CASE(test_poison_message_becomes_dead_although_other_messages_are_rare)
{
    start(d, 0);
    put_rows(d, "bad", 1, 0);
    for (int i = 0; i < 3 && held(d, "dead") == 0; i++) {
        run(d, "live/good", 200);
        put_rows(d, "good", 1, 0);
        run(d, "live/good", 200);
    }
    assert_int_equal(held(d, "dead"), 1);
    assert_null(strstr(logged, "pause for 20 s"));
}

/* The first pause is over long before the broker hangs up again. */
static void check_slow_poison(struct engine_fixture *d, int crashes_broker)
{
    d->c.ack_timeout_ms = 300000;
    start(d, 0);
    broker.transfer_ticks = 200;
    put_rows(d, "bad", 1, 0);
    put_rows(d, "good", 20, 0);
    for (int i = 0; i < 9000 && cursor(d) < 21; i++) {
        unsigned aborts = d->out->aborts;

        (void)tick(d, "live/good");
        if (crashes_broker && d->out->aborts != aborts) {
            unsigned connects = d->out->connects;

            d->out->connect_err = POSTBAG_ELINK;
            while (d->out->connects == connects)
                step_ms(d, 100);
            d->out->connect_err = POSTBAG_OK;
        }
    }
    assert_int_equal(cursor(d), 21);
}

CASE(test_poison_message_on_a_slow_link_becomes_dead)
{
    check_slow_poison(d, 0);
    run(d, "live/good", 60);
    assert_int_equal(held(d, "dead"), 1);
}

CASE(test_slow_message_that_crashes_the_broker_is_set_aside)
{
    check_slow_poison(d, 1);
}

CASE(test_probes_of_a_forbidden_stored_topic_do_not_pause_values)
{
    start(d, NOT_AUTHORIZED);
    put_rows(d, "bad", 5, 0);
    run(d, "live/good", 60);
    unsigned connects = d->out->connects;
    logged[0] = '\0';
    run(d, "live/good", 600);
    assert_true(d->out->connects > connects);
    assert_null(strstr(logged, "live value"));
}

/* This broker refuses a stored message in its PUBACK, and stays connected. */
static void check_pause_after_a_refusal(struct engine_fixture *d, int reason)
{
    start(d, 0);
    hang_up_once(d);
    put_rows(d, "forbidden", 1, 0);
    step_ms(d, 1000);
    assert_int_equal(fake_settle_all(d->out, NOT_AUTHORIZED), 1);
    assert_ok(tick(d, "live/good"));
    hang_up(d, reason);
    assert_int_equal(next_pause_s(d), 10);
}

CASE(test_refused_message_does_not_excuse_the_rate_of_values)
{
    check_pause_after_a_refusal(d, RATE_TOO_HIGH);
}

CASE(test_refused_message_whose_topic_does_not_wait_excuses_no_value)
{
    d->c.max_attempts = 3;
    check_pause_after_a_refusal(d, 0);
}

CASE(test_no_value_goes_between_paced_messages_that_go_alone)
{
    d->c.bulk_rate = 1;
    start(d, 0);
    put_rows(d, "good", 20, 0);
    for (int i = 0; i < 2; i++) {
        step_ms(d, 8000);
        hang_up(d, 0);
    }
    step_ms(d, 3000);
    assert_int_equal(d->out->in_flight, 1);
    run(d, "live/good", 2);
    assert_int_equal(d->out->values, 0);
    run(d, "live/good", 30);
    assert_true(d->out->values > 0);
}

CASE(test_no_value_follows_a_message_that_goes_alone)
{
    start(d, 0);
    put_rows(d, "good", 5, 0);
    for (int i = 0; i < 2; i++) {
        step_ms(d, 5000);
        hang_up(d, 0);
    }
    step_ms(d, 5000);
    assert_int_equal(d->out->in_flight, 1);
    for (int i = 0; i < 5; i++) {
        assert_ok(publish(d));
        step_ms(d, 100);
        assert_int_equal(d->out->values, 0);
        assert_int_equal(fake_settle_all(d->out, 0), 1);
    }
    step_ms(d, 100);
    assert_int_equal(d->out->values, 5);
}

int main(void)
{
    return run_cases();
}
