/* SPDX-License-Identifier: MIT */
/*
 * Tests QoS 0 commands that arrive while the inbox is full. The broker will not
 * send them again, so the engine queues them in memory.
 */
#include "command_fixture.h"

#define CASE(name) CASE_WITH(set_up, tear_down, name)

static unsigned qos;

static unsigned arrived_qos(struct postbag_transport *t)
{
    (void)t;
    return qos;
}

/*
 * Opens an engine whose inbox has room for one command, and fills the inbox with
 * the command "first".
 */
static struct engine_fixture *open_full(void **state)
{
    struct engine_fixture *d = *state;

    qos = 0;
    writable_ops(d->out)->arrived_qos = arrived_qos;
    d->c.inbox_max_rows = 1;
    open_with_consumer(d, "cmd/#", handle);
    assert_ok(deliver_as(d, "cmd/a", "first"));
    return d;
}

static void drain(struct engine_fixture *d)
{
    for (int i = 0; i < 5; i++) {
        work_all(d);
        step_ms(d, 1100);
    }
}

CASE(test_queued_commands_keep_their_order_and_content)
{
    struct engine_fixture *d = open_full(state);
    char text[] = "second";
    const struct postbag_property p[] = {{"id", text}, {"unit", text}};
    const struct postbag_frame f = {.topic = "cmd/a",
        .payload = text,
        .payload_len = 6,
        .content_type = text,
        .response_topic = text,
        .correlation = text,
        .correlation_len = 3,
        .properties = p,
        .property_count = COUNT(p)};

    assert_ok(deliver_frame(d, &f));
    /* Overwrite the frame's strings, to check that the engine has copied them. */
    memset(text, 'x', 6);
    work_all(d);
    assert_ok(deliver_as(d, "cmd/a", "third"));
    step_ms(d, 3000);
    assert_int_equal(stats(d).commands_blocked.count, 1);
    assert_string_equal(
        sql_text(d->t.app,
            "SELECT payload, content_type, response_topic, correlation_data,"
            " json_extract(headers, '$.unit') FROM inbox WHERE state = 'due'"),
        "second|second|second|sec|second");
    drain(d);
    assert_string_equal(inbox(d, "id"), "first second third");
    assert_int_equal(stats(d).commands_blocked.count, 0);
    assert_int_equal(stats(d).qos0_lost.count, 0);
}

CASE(test_qos_1_command_does_not_overtake_queued_qos_0_commands)
{
    struct engine_fixture *d = open_full(state);

    assert_ok(deliver_as(d, "cmd/a", "second"));
    assert_ok(deliver_as(d, "cmd/a", "third"));
    work_all(d);
    qos = 1;
    assert_int_equal(deliver_as(d, "cmd/a", "last"), POSTBAG_EFULL);
    fake_lose(d->out, POSTBAG_ELINK, 0);
    drain(d);
    assert_ok(deliver_as(d, "cmd/a", "last"));
    assert_string_equal(inbox(d, "id"), "first second third last");
}

static int deliver_id(
    struct engine_fixture *d, const char *id, size_t bytes, uint32_t expiry_s)
{
    static const char zeros[400000];
    const struct postbag_property p = {"id", id};
    const struct postbag_frame f = {.topic = "cmd/a",
        .payload = zeros,
        .payload_len = bytes,
        .properties = &p,
        .property_count = 1,
        .expiry_s = expiry_s};

    return deliver_frame(d, &f);
}

CASE(test_commands_that_do_not_fit_in_the_1_mib_queue_are_counted_as_lost)
{
    struct engine_fixture *d = *state;

    d->c.max_payload = 400000;
    (void)open_full(state);
    assert_ok(deliver_id(d, "a", 400000, 0));
    assert_ok(deliver_id(d, "b", 400000, 0));
    assert_ok(deliver_id(d, "c", 400000, 0));
    assert_ok(deliver_id(d, "d", 400000, 0));
    assert_ok(deliver_id(d, "small", 1, 0));
    drain(d);
    assert_string_equal(inbox(d, "id"), "first a b small");
    assert_int_equal(stats(d).qos0_lost.count, 2);
    assert_int_equal(times_logged("a QoS 0 command on cmd/a is lost"), 1);
}

CASE(test_time_in_the_queue_counts_towards_the_expiry_of_a_command)
{
    struct engine_fixture *d = open_full(state);

    assert_ok(deliver_id(d, "short", 1, 5));
    assert_ok(deliver_id(d, "long", 1, 60));
    step_ms(d, 20500);
    work_all(d);
    step_ms(d, 1000);
    assert_string_equal(inbox(d, "id"), "first long");
    assert_in_range(
        sql_get(d->t.app, "SELECT expires_ms FROM inbox WHERE id = 'long'"),
        39000, 40000);
    assert_int_equal(stats(d).qos0_lost.count, 1);
    assert_has(lines, "it expired before it could be stored");
}

CASE(test_closing_the_engine_stores_the_queued_commands_that_fit_in_the_inbox)
{
    struct engine_fixture *d = open_full(state);

    assert_ok(deliver_id(d, "a", 1, 0));
    assert_ok(deliver_id(d, "b", 1, 0));
    assert_ok(deliver_id(d, "c", 1, 0));
    work_all(d);
    postbag_close(d->p);
    d->p = NULL;
    assert_string_equal(inbox(d, "id"), "first a");
    assert_has(lines, "2 QoS 0 commands are lost");
}

int main(void)
{
    return run_cases();
}
