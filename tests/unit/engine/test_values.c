/* SPDX-License-Identifier: MIT */
/* Tests postbag_publish_live: its results, and how values share the link with stored
 * messages. */
#include "base/state_path.h"
#include "live_values.h"

#define CASE(name) CASE_OF(set_up, tear_down, struct engine_fixture *d, name)

/* Fills the queue, and then lets `ms` pass. */
static void flood(struct engine_fixture *d, int ms)
{
    while (publish(d) == POSTBAG_OK)
        continue;
    step_ms(d, ms);
}

static int publish_retained(struct engine_fixture *d, const char *topic)
{
    const struct postbag_message m = {
        .struct_size = sizeof(m), .topic = topic, .retain = 1};

    return postbag_publish_live(d->p, &m);
}

/* Makes the mock transport report `path`. */
static struct postbag_path path;

static void report_path(struct postbag_transport *t, struct postbag_path *out)
{
    (void)t;
    *out = path;
}

static void come_up_with_trip(struct engine_fixture *d, uint32_t trip_ms)
{
    static struct postbag_transport_ops ops;

    path = (struct postbag_path){.round_trip_ms = trip_ms};
    ops = *d->out->base.ops;
    ops.inspect = report_path;
    d->out->base.ops = &ops;
    come_up(d);
}

/* ---- the call ---- */

static void expect_next_number(void *ctx, const struct postbag_frame *f)
{
    char *next = ctx;

    assert_string_equal(f->topic, "live/gw1/power");
    assert_int_equal(f->payload_len, 1);
    assert_memory_equal(f->payload, next, 1);
    assert_string_equal(f->content_type, "text/plain");
    assert_true(f->is_text);
    assert_int_equal(f->property_count + f->retain + f->expiry_s, 0);
    ++*next;
}

CASE(test_values_are_copied_and_leave_in_order_without_an_envelope)
{
    char next = '0';
    char payload = '0';
    const struct postbag_message m = {.struct_size = sizeof(m),
        .topic = "live/gw1/power",
        .payload = &payload,
        .payload_len = 1,
        .content_type = "text/plain",
        .is_text = 1};

    come_up(d);
    d->out->on_value = expect_next_number;
    d->out->on_value_ctx = &next;
    for (; payload != '5'; payload++)
        assert_ok(postbag_publish_live(d->p, &m));
    step_ms(d, 1);
    assert_int_equal(next, '5');
    assert_int_equal(d->out->count, 0);
    assert_int_equal(dropped(d), 0);
}

CASE(test_values_commit_nothing)
{
    come_up(d);
    step_ms(d, 60000);
    int64_t version = sql_get(d->t.app, "PRAGMA data_version");
    for (int i = 0; i < 600; i++) {
        assert_ok(publish(d));
        step_ms(d, 100);
    }
    assert_int_equal(d->out->values, 600);
    assert_int_equal(sql_get(d->t.app, "PRAGMA data_version"), version);
}

CASE(test_bad_arguments_are_refused_and_not_counted)
{
    const struct postbag_id id = {{1}};
    const struct postbag_message bad[] = {{.topic = NULL}, {.topic = "a/#"},
        {.topic = "\xff"}, {.topic = "t", .payload_len = 1},
        {.topic = "t", .payload = "\xff", .payload_len = 1, .is_text = 1},
        {.topic = "t", .id = &id}, {.topic = "t", .key = "k"},
        {.topic = "t", .key_version = 1}, {.topic = "t", .type = "t"},
        {.topic = "t", .headers = "{}"}, {.topic = "t", .dest = "main"},
        {.topic = "t", .coalesce = "c"}, {.topic = "t", .ttl_ms = 1},
        {.topic = "t", .priority = 1}};

    come_up(d);
    for (size_t i = 0; i < sizeof(bad) / sizeof(bad[0]); i++) {
        struct postbag_message m = bad[i];

        assert_int_equal(postbag_publish_live(d->p, &m), POSTBAG_EVERSION);
        m.struct_size = sizeof(m);
        assert_int_equal(postbag_publish_live(d->p, &m), POSTBAG_EINVAL);
    }
    assert_int_equal(postbag_publish_live(d->p, NULL), POSTBAG_EINVAL);
    assert_int_equal(postbag_publish_live(NULL, bad), POSTBAG_EINVAL);
    assert_int_equal(
        publish_bytes(d, "t", POSTBAG_LIVE_MAX + 1), POSTBAG_ETOOBIG);
    assert_ok(publish_bytes(d, "t", POSTBAG_LIVE_MAX));
    assert_ok(publish_bytes(d, "t", 0));
    step_ms(d, 100);
    assert_int_equal(d->out->values, 2);
    assert_int_equal(dropped(d), 0);
}

CASE(test_values_obey_the_profile)
{
    d->c.profile = "aws";
    come_up(d);
    assert_int_equal(publish_bytes(d, "a/b/c/d/e/f/g/h/i", 1), POSTBAG_EINVAL);
    assert_ok(publish_bytes(d, "a/b/c/d/e/f/g/h", 1));
    assert_ok(publish_retained(d, "a"));
    assert_ok(publish_bytes(d, "$aws/rules/r", 1));
    assert_int_equal(publish_retained(d, "$aws/rules/r"), POSTBAG_EINVAL);
}

static void expect_retained(void *ctx, const struct postbag_frame *f)
{
    (void)ctx;
    assert_string_equal(f->topic, "state");
    assert_int_equal(f->retain, 1);
}

CASE(test_retained_value_is_not_dropped_for_its_age)
{
    come_up(d);
    d->out->on_value = expect_retained;
    d->out->qos0_err = POSTBAG_EAGAIN;
    assert_ok(publish(d));
    assert_ok(publish_retained(d, "state"));
    assert_ok(publish(d));
    step_ms(d, 20000);
    d->out->qos0_err = POSTBAG_OK;
    step_ms(d, 10);
    assert_int_equal(d->out->values, 1);
    assert_int_equal(dropped(d), 2);
}

CASE(test_retained_value_does_not_outlast_its_connection)
{
    come_up(d);
    d->out->qos0_err = POSTBAG_EAGAIN;
    assert_ok(publish_retained(d, "state"));
    fake_lose(d->out, POSTBAG_ELINK, 0);
    d->out->qos0_err = POSTBAG_OK;
    step_ms(d, 60000);
    assert_int_equal(d->out->values, 0);
    assert_int_equal(dropped(d), 1);
}

CASE(test_value_above_the_brokers_limit_is_dropped_and_logged)
{
    d->out->link.max_packet = 512;
    come_up(d);
    assert_ok(publish_bytes(d, "live/gw1/picture", 512));
    assert_ok(publish(d));
    step_ms(d, 1);
    assert_int_equal(d->out->values, 1);
    assert_int_equal(dropped(d), 1);
    assert_has(logged, "live/gw1/picture: it is too large");
}

CASE(test_released_transport_gets_a_clear_error_and_still_delivers)
{
    static struct postbag_transport_ops released;

    released = *d->out->base.ops;
    released.struct_size = offsetof(struct postbag_transport_ops, send_qos0);
    d->out->base.ops = &released;
    come_up(d);
    assert_int_equal(publish(d), POSTBAG_ESTATE);
    assert_has(logged, "send_qos0");
    put_rows(d, "t", 1, 0);
    step_ms(d, 1000);
    assert_int_equal(d->out->count, 1);
    assert_int_equal(d->out->values, 0);
}

CASE(test_link_that_is_down_refuses_values_and_none_is_sent_later)
{
    open_engine(d);
    assert_int_equal(publish(d), POSTBAG_ELINK);
    step_ms(d, 1000);
    assert_ok(publish(d));
    d->out->connect_err = POSTBAG_ELINK;
    fake_lose(d->out, POSTBAG_ELINK, 0);
    step_ms(d, 1);
    assert_int_equal(publish(d), POSTBAG_ELINK);
    d->out->connect_err = POSTBAG_OK;
    step_ms(d, 60000);
    assert_int_equal(d->out->values, 0);
    assert_int_equal(dropped(d), 3);
    assert_ok(publish(d));
    assert_ok(postbag_stop(d->p, 0));
    assert_int_equal(publish(d), POSTBAG_ELINK);
}

CASE(test_paused_relay_refuses_values)
{
    come_up(d);
    sql_run(d->t.app, "UPDATE outbox_dest SET paused = 1");
    postbag_wake(d->p);
    step_ms(d, 1000);
    assert_int_equal(publish(d), POSTBAG_EAGAIN);
    sql_run(d->t.app, "UPDATE outbox_dest SET paused = 0");
    postbag_wake(d->p);
    step_ms(d, 1000);
    assert_ok(publish(d));
}

CASE(test_standby_refuses_values)
{
    struct fake_transport *other = fake_transport_new();
    struct postbag_config c = d->c;
    struct postbag_message m = {.struct_size = sizeof(m), .topic = "t"};
    struct postbag *standby;
    int64_t next_us;

    come_up(d);
    c.transport = &other->base;
    assert_ok(postbag_open(&standby, &c, NULL));
    assert_ok(postbag_step(standby, &next_us));
    assert_int_equal(postbag_publish_live(standby, &m), POSTBAG_EFENCED);
    m.retain = 1;
    assert_int_equal(postbag_publish_live(standby, &m), POSTBAG_EFENCED);
    postbag_close(standby);
}

CASE(test_values_flow_outside_the_bulk_hours)
{
    d->c.bulk_hours = "never";
    come_up(d);
    assert_ok(publish(d));
    step_ms(d, 1);
    assert_int_equal(d->out->values, 1);
}

CASE(test_every_value_is_sent_or_counted_when_the_queue_overflows)
{
    size_t calls = 1;

    come_up(d);
    d->out->qos0_err = POSTBAG_EAGAIN;
    for (; publish(d) == POSTBAG_OK; calls++)
        assert_true(calls < 1000);
    assert_int_equal(publish(d), POSTBAG_EFULL);
    step_ms(d, 1900);
    assert_int_equal(dropped(d), 2);
    step_ms(d, 200);
    assert_int_equal(dropped(d), calls + 1);
    d->out->qos0_err = POSTBAG_OK;
    assert_ok(publish(d));
    step_ms(d, 1);
    assert_int_equal(d->out->values, 1);
}

static void read_state(const struct engine_fixture *d, char *text, size_t size)
{
    char name[300];

    assert_ok(postbag__state_path(
        d->t.folder, d->t.path, "main", name, sizeof(name)));
    FILE *f = fopen(name, "r");
    assert_non_null(f);
    text[fread(text, 1, size - 1, f)] = '\0';
    (void)fclose(f);
}

CASE(test_drops_alone_do_not_rewrite_a_state_file_on_flash)
{
    char before[8192];
    char after[8192];

    d->c.run_dir = d->t.folder;
    come_up(d);
    d->out->qos0_err = POSTBAG_EAGAIN;
    step_ms(d, 60000);
    read_state(d, before, sizeof(before));
    for (int i = 0; i < 10; i++) {
        assert_ok(publish(d));
        step_ms(d, 3000);
    }
    read_state(d, after, sizeof(after));
    assert_string_equal(after, before);
    put_rows(d, "t", 1, 0);
    step_ms(d, 3000);
    read_state(d, after, sizeof(after));
    assert_has(after, "\nlive_dropped=10 ");
}

/* ---- echoes ---- */

static void deliver(struct engine_fixture *d, const char *topic)
{
    const struct postbag_frame f = {.topic = topic};

    assert_ok(
        d->in->up->arrived(d->in->up->ctx, d->in->connect.generation, &f));
    step_ms(d, 1);
}

CASE(test_live_topic_that_comes_back_as_a_command_is_logged_once)
{
    logged[0] = '\0';
    d->c.log = keep_line;
    add_inbound(d);
    open_engine(d);
    assert_ok(postbag_on(d->p, "all", "boiler/#", NULL, NULL));
    step_ms(d, 1000);
    assert_ok(publish_bytes(d, "boiler/flow", 1));
    assert_ok(publish_bytes(d, "boiler/return", 1));
    step_ms(d, 1);
    deliver(d, "boiler/flow/set");
    assert_null(strstr(logged, "live"));
    deliver(d, "boiler/flow");
    assert_has(logged, "live values on boiler/flow come back as commands");
    logged[0] = '\0';
    deliver(d, "boiler/flow");
    deliver(d, "boiler/return");
    assert_null(strstr(logged, "live"));
}

/* ---- stopping ---- */

static void publish_burst(struct engine_fixture *d)
{
    for (int i = 0; i < 100; i++)
        assert_ok(publish(d));
}

/* Stops the engine, and returns how many milliseconds that took. */
static int64_t stop_ms(struct engine_fixture *d, uint32_t grace_ms)
{
    int64_t begun_us = d->sim.mono_us;

    assert_ok(postbag_stop(d->p, grace_ms));
    return (d->sim.mono_us - begun_us) / 1000;
}

CASE(test_stop_sends_the_queued_values)
{
    come_up(d);
    publish_burst(d);
    assert_in_range(stop_ms(d, 5000), 0, 100);
    assert_int_equal(d->out->values, 100);
    assert_int_equal(dropped(d), 0);
}

static void expect_refusal(void *ctx, const struct postbag_frame *f)
{
    (void)f;
    assert_int_equal(publish(ctx), POSTBAG_ELINK);
}

CASE(test_stop_takes_no_new_values)
{
    come_up(d);
    publish_burst(d);
    d->out->on_value = expect_refusal;
    d->out->on_value_ctx = d;
    (void)stop_ms(d, 5000);
    assert_int_equal(d->out->values, 100);
}

CASE(test_stop_waits_a_second_for_values_on_a_mute_link)
{
    come_up(d);
    d->out->is_transferring = 1;
    publish_burst(d);
    assert_in_range(stop_ms(d, 5000), 950, 1000);
    assert_int_equal(d->out->values + dropped(d), 100);
}

CASE(test_stop_waits_for_a_value_in_the_socket_within_its_grace_period)
{
    come_up(d);
    d->out->is_transferring = 1;
    assert_ok(publish(d));
    step_ms(d, 100);
    assert_in_range(stop_ms(d, 300), 300, 350);
}

CASE(test_stop_does_not_wait_for_an_old_value)
{
    come_up(d);
    assert_ok(publish(d));
    step_ms(d, 5000);
    d->out->is_transferring = 1;
    assert_int_equal(stop_ms(d, 5000), 0);
}

CASE(test_stop_does_not_wait_for_values_in_an_outage)
{
    come_up_with_trip(d, 100);
    d->out->is_transferring = 1;
    publish_burst(d);
    step_ms(d, 1);
    path.is_outage = 1;
    assert_int_equal(stop_ms(d, 5000), 0);
    assert_int_equal(d->out->values + dropped(d), 100);
}

CASE(test_stop_does_not_wait_for_values_while_the_network_is_gone)
{
    come_up(d);
    d->out->is_transferring = 1;
    publish_burst(d);
    postbag_link_hint(d->p, 0);
    assert_int_equal(stop_ms(d, 5000), 0);
}

CASE(test_stop_does_not_wait_for_values_after_a_reset)
{
    come_up(d);
    publish_burst(d);
    fake_lose(d->out, POSTBAG_ELINK, 0);
    assert_int_equal(stop_ms(d, 5000), 0);
    assert_int_equal(dropped(d), 100);
}

/* ---- sharing the link ---- */

CASE(test_flood_leaves_few_bytes_ahead_of_an_alarm)
{
    come_up(d);
    d->out->is_transferring = 1;
    for (int i = 0; i < 20; i++)
        flood(d, 500);
    assert_in_range(d->out->value_bytes, 2000, 4096);
    put_rows(d, "alarm", 1, 3);
    step_ms(d, 1);
    assert_int_equal(d->out->count, 1);
}

CASE(test_burst_passes_quickly_on_a_fast_link)
{
    come_up(d);
    for (int i = 0; i < 200; i++)
        assert_ok(publish(d));
    step_ms(d, 200);
    assert_int_equal(d->out->values, 200);
}

/* Returns how many flights of 4 KiB leave in 100 ms, if the socket is always empty. */
static size_t flights(struct engine_fixture *d, uint32_t trip_ms)
{
    come_up_with_trip(d, trip_ms);
    for (int i = 0; i < 100; i++) {
        (void)publish_bytes(d, "t", POSTBAG_LIVE_MAX);
        step_ms(d, 1);
    }
    return d->out->values;
}

CASE(test_flight_does_not_wait_10_ms_on_a_lan)
{
    assert_int_equal(flights(d, 1), 100);
}

CASE(test_flight_leaves_at_most_each_10_ms_on_a_slow_link)
{
    assert_in_range(flights(d, 100), 10, 11);
}

CASE(test_value_that_waits_long_on_a_lan_wakes_the_engine_seldom)
{
    int64_t next_us = 0;

    come_up_with_trip(d, 1);
    d->out->is_transferring = 1;
    flood(d, 100);
    assert_ok(postbag_step(d->p, &next_us));
    assert_int_equal(next_us - d->sim.mono_us, 10000);
}

/* The socket never becomes empty during a drain, so only the PUBACKs show that the
 * values have left. */
CASE(test_values_keep_flowing_through_a_drain)
{
    come_up(d);
    d->out->auto_settle = 0;
    d->out->is_transferring = 1;
    put_rows(d, "t", 4000, 0);
    for (int i = 0; i < 40; i++) {
        for (int k = 0; k < 5; k++) {
            assert_ok(publish(d));
            step_ms(d, 100);
        }
        assert_true(fake_settle_all(d->out, 0) > 0);
    }
    step_ms(d, 1);
    assert_int_equal(d->out->values, 200);
}

CASE(test_flood_leaves_a_backlog_of_small_messages_half_of_the_link)
{
    d->out->link.receive_max = 10;
    d->c.envelope = "raw";
    come_up(d);
    d->out->auto_settle = 0;
    d->out->is_transferring = 1;
    put_rows(d, "a/topic/that/makes/the/packet/a/little/longer", 1000, 0);
    for (int i = 0; i < 50; i++) {
        flood(d, 100);
        (void)fake_settle_all(d->out, 0);
    }
    assert_in_range(d->out->value_bytes, 1000, d->out->count * 70);
}

/* The mock's socket shows progress only for a second after each value. */
CASE(test_values_hide_no_missing_puback)
{
    int quiet = 0;

    come_up(d);
    d->out->auto_settle = 0;
    d->out->takes = 100;
    put_rows(d, "t", 1, 0);
    for (int i = 0; i < 310 && d->out->aborts == 0; i++) {
        size_t before = d->out->values;

        (void)publish_bytes(d, "t", 1);
        step_ms(d, 100);
        quiet = d->out->values == before ? quiet + 1 : 0;
        d->out->is_transferring = quiet < 10 && i % 20 != 0;
    }
    assert_int_equal(d->out->aborts, 1);
    assert_has(logged, "no PUBACK in time");
    assert_null(strstr(logged, "live value"));
}

CASE(test_pace_all_counts_values_and_gives_them_half_of_the_rate)
{
    d->c.pace_all = 1;
    d->c.bulk_rate = 40;
    come_up(d);
    for (int i = 0; i < 10; i++)
        flood(d, 1000);
    assert_in_range(d->out->values, 190, 201);
    d->out->values = 0;
    put_rows(d, "t", 1000, 0);
    for (int i = 0; i < 10; i++)
        flood(d, 1000);
    assert_in_range(d->out->values, 150, 201);
    assert_in_range(d->out->values + d->out->count, 380, 407);
}

CASE(test_pace_all_counts_the_bytes_of_values)
{
    d->c.pace_all = 1;
    d->c.bulk_bytes_rate = 2000;
    come_up(d);
    for (int i = 0; i < 10; i++)
        flood(d, 1000);
    assert_in_range(d->out->value_bytes, 7000, 10000);
}

CASE(test_bulk_rate_alone_does_not_limit_values)
{
    d->c.bulk_rate = 1;
    come_up(d);
    for (int i = 0; i < 10; i++)
        assert_ok(publish(d));
    step_ms(d, 1);
    assert_int_equal(d->out->values, 10);
}

int main(void)
{
    return run_cases();
}
