/* SPDX-License-Identifier: MIT */
/* Tests consumers whose filters overlap, with a mock broker that sends a copy of a
 * command for each subscription. */
#include "command_fixture.h"

#define CASE(name) CASE_OF(set_up, tear_down, struct engine_fixture *d, name)

enum { FILTERS = 2, FORBIDDEN = 0x87 };

static struct {
    struct {
        const char *text;
        int answer; /* to a SUBSCRIBE */
        int is_subscribed;
        uint32_t id;
    } filters[FILTERS];
    int unsuback;
    unsigned unsubscribes;
    size_t arriving; /* the filter of the copy that is being delivered */
} broker;

static int update_with_ids(struct postbag_transport *base,
    struct postbag_subscription *list, const uint32_t *ids, size_t count)
{
    struct fake_transport *t = (struct fake_transport *)base;

    for (size_t i = 0; i < count; i++) {
        size_t n = strcmp(list[i].filter, broker.filters[0].text) != 0;
        int is_off = list[i].unsubscribe != 0;

        broker.unsubscribes += list[i].unsubscribe;
        list[i].reason = is_off ? broker.unsuback : broker.filters[n].answer;
        if (list[i].reason == FORBIDDEN ||
            strcmp(list[i].filter, broker.filters[n].text) != 0)
            continue;
        broker.filters[n].is_subscribed = !is_off;
        broker.filters[n].id = ids != NULL ? ids[i] : 0;
    }
    t->up->subscribed(t->up->ctx, t->connect.generation);
    return POSTBAG_OK;
}

static int update(struct postbag_transport *t,
    struct postbag_subscription *list, size_t count)
{
    return update_with_ids(t, list, NULL, count);
}

static uint32_t arrived_subscription(struct postbag_transport *t)
{
    (void)t;
    return broker.filters[broker.arriving].id;
}

static unsigned arrived_qos(struct postbag_transport *t)
{
    (void)t;
    return (unsigned)broker.filters[broker.arriving].answer;
}

/* The session has both filters at first, as release 0.13.0 leaves it. */
static void set_broker(const char *first, const char *second)
{
    memset(&broker, 0, sizeof(broker));
    broker.filters[0].text = first;
    broker.filters[1].text = second;
    for (size_t n = 0; n < FILTERS; n++)
        broker.filters[n].answer = broker.filters[n].is_subscribed = 1;
}

static void start(struct engine_fixture *d)
{
    struct postbag_transport_ops *ops = writable_ops(d->out);

    ops->update_subscriptions = update;
    ops->update_with_ids = update_with_ids;
    ops->arrived_subscription = arrived_subscription;
    ops->arrived_qos = arrived_qos;
    d->c.no_identity = "unprotected";
    d->c.session_expiry_s = 1000;
    d->c.reconnect_cap_ms = 1000;
    open_logged(d);
    assert_ok(postbag_on(d->p, "a", broker.filters[0].text, NULL, NULL));
    assert_ok(postbag_on(d->p, "b", broker.filters[1].text, NULL, NULL));
    step_ms(d, 2000);
}

static int deliver_copy(struct engine_fixture *d, size_t filter)
{
    broker.arriving = filter;
    return deliver(d, "a/b/c", "toggle");
}

static void publish(struct engine_fixture *d)
{
    for (size_t n = 0; n < FILTERS; n++)
        if (broker.filters[n].is_subscribed)
            assert_ok(deliver_copy(d, n));
}

static int64_t stored(struct engine_fixture *d)
{
    return sql_get(d->t.app, "SELECT count(*) FROM inbox WHERE consumer = 'b'");
}

static void expect_one_row_per_command(struct engine_fixture *d)
{
    int64_t before = stored(d);

    publish(d);
    publish(d);
    assert_int_equal(stored(d), before + 2);
}

CASE(test_narrow_filter_stays_until_the_wide_one_is_granted)
{
    set_broker("a/#", "a/b/c");
    broker.filters[0].answer = FORBIDDEN;
    broker.filters[0].is_subscribed = 0;
    start(d);
    assert_int_equal(broker.unsubscribes, 0);
    expect_one_row_per_command(d);
    broker.filters[0].answer = 1;
    step_ms(d, 5000);
    assert_false(broker.filters[1].is_subscribed);
    expect_one_row_per_command(d);
}

CASE(test_narrow_filter_stays_if_only_it_gets_qos_1)
{
    set_broker("a/#", "a/b/c");
    broker.filters[0].answer = 0;
    start(d);
    assert_int_equal(broker.unsubscribes, 0);
    expect_one_row_per_command(d);
}

CASE(test_narrow_filter_goes_if_both_get_qos_0)
{
    set_broker("a/#", "a/b/c");
    broker.filters[0].answer = broker.filters[1].answer = 0;
    start(d);
    assert_false(broker.filters[1].is_subscribed);
    expect_one_row_per_command(d);
}

CASE(test_command_is_stored_once_if_the_broker_refuses_to_unsubscribe)
{
    set_broker("a/#", "a/b/c");
    broker.unsuback = FORBIDDEN;
    start(d);
    assert_int_equal(broker.unsubscribes, 1);
    expect_one_row_per_command(d);
}

CASE(test_equal_commands_are_stored_if_the_broker_sends_no_copies)
{
    set_broker("a/+/c", "a/b/+");
    start(d);
    broker.filters[1].is_subscribed = 0;
    expect_one_row_per_command(d);
}

CASE(test_equal_commands_for_two_shared_subscriptions_are_both_stored)
{
    set_broker("$share/g/a/+/c", "$share/h/a/b/+");
    start(d);
    assert_ok(deliver_copy(d, 0));
    assert_ok(deliver_copy(d, 1));
    assert_int_equal(stored(d), 2);
}

CASE(test_copy_is_recognized_after_a_reconnect)
{
    set_broker("a/+/c", "a/b/+");
    start(d);
    assert_ok(deliver_copy(d, 0));
    fake_lose(d->out, POSTBAG_ELINK, 0);
    step_ms(d, 3000);
    assert_ok(deliver_copy(d, 1));
    assert_int_equal(stored(d), 1);
}

CASE(test_command_for_a_former_filter_hides_no_equal_one)
{
    set_broker("a/+/c", "a/b/+");
    start(d);
    uint32_t former = broker.filters[0].id;
    postbag_close(d->p);
    d->destroyed = 0;
    d->out = fake_transport_new();
    d->out->destroyed = &d->destroyed;
    d->c.transport = &d->out->base;
    set_broker("+/b/c", "a/b/+");
    start(d);
    /* The first command waited in the session, and came only for the former filter. */
    broker.filters[0].id = former;
    assert_ok(deliver_copy(d, 0));
    assert_ok(deliver_copy(d, 1));
    assert_int_equal(stored(d), 2);
}

CASE(test_copy_is_not_acknowledged_while_its_original_waits_in_memory)
{
    set_broker("a/+/c", "a/b/+");
    broker.filters[0].answer = 0;
    start(d);
    sql_run(d->t.app, "BEGIN IMMEDIATE");
    assert_ok(deliver_copy(d, 0));
    assert_int_equal(deliver_copy(d, 1), POSTBAG_EBUSY);
    sql_run(d->t.app, "COMMIT");
}

int main(void)
{
    return run_cases();
}
