/* SPDX-License-Identifier: MIT */
/*
 * Tests the MQTT session on which commands arrive. The tests use a mock transport
 * and a simulated clock.
 */
#include "command_fixture.h"

#define CASE(name) CASE_WITH(set_up, tear_down, name)

static int deliver_inbound(struct engine_fixture *d)
{
    const struct postbag_property id = {"id", "1"};
    const struct postbag_frame f = {
        .topic = "cmd/a", .properties = &id, .property_count = 1};

    return d->in->up->arrived(d->in->up->ctx, d->in->connect.generation, &f);
}

/*
 * This transport's table ends with `cork`, as its struct_size says.
 * The test fills the later members with 0xff, so the engine would crash if it
 * called one.
 */
CASE_OF(set_up, tear_down, struct engine_fixture *d,
    test_commands_arrive_through_a_transport_with_a_short_table)
{
    static struct postbag_transport_ops old;
    const size_t size =
        offsetof(struct postbag_transport_ops, cork) + sizeof(old.cork);

    add_inbound(d);
    memset(&old, 0xff, sizeof(old));
    memcpy(&old, d->in->base.ops, size);
    old.struct_size = size;
    d->in->base.ops = &old;
    open_with_commands(d);
    step_ms(d, 2000);
    assert_int_equal(d->in->subscribes, 1);
    assert_ok(deliver_inbound(d));
    step_ms(d, 1000);
    assert_int_equal(stats(d).accepted, 1);
}

CASE_OF(set_up, tear_down, struct engine_fixture *d,
    test_reconnect_does_not_write_to_the_database)
{
    add_inbound(d);
    d->in->link.session_present = 1;
    open_with_commands(d);
    step_ms(d, 2000);
    int64_t version = sql_get(d->t.app, "PRAGMA data_version");
    fake_lose(d->in, POSTBAG_ELINK, 0);
    step_ms(d, 5000);
    assert_int_equal(d->in->subscribes, 2);
    assert_int_equal(sql_get(d->t.app, "PRAGMA data_version"), version);
    assert_int_equal(stats(d).sessions_lost.count, 0);
}

CASE_OF(set_up, tear_down, struct engine_fixture *d,
    test_counter_commands_blocked_resets_after_a_while_without_a_redelivery)
{
    add_inbound(d);
    d->c.inbox_accept_ms = 1;
    open_with_commands(d);
    step_ms(d, 2000);
    sql_run(d->t.app, "BEGIN IMMEDIATE");
    assert_int_equal(deliver_inbound(d), POSTBAG_EBUSY);
    sql_run(d->t.app, "COMMIT");
    fake_lose(d->in, POSTBAG_ELINK, 0);
    step_ms(d, 30000);
    assert_int_equal(stats(d).commands_blocked.count, 1);
    step_ms(d, 40000);
    assert_int_equal(stats(d).commands_blocked.count, 0);
}

/*
 * Runs the engine for 20 s, and returns how often it connects. On each connection,
 * a command arrives while the database is locked, so the engine refuses it and the
 * connection ends. If `stores_first` is set, the engine first stores one command on
 * each connection.
 */
static unsigned meet_locks(struct engine_fixture *d, int stores_first)
{
    unsigned connects = 0;

    add_inbound(d);
    d->c.inbox_accept_ms = 1;
    d->c.reconnect_base_ms = 500;
    open_with_commands(d);
    for (int i = 0; i < 100; i++) {
        unsigned before = d->in->subscribes;

        step_ms(d, 200);
        if (d->in->subscribes == before && i > 0)
            continue;
        connects++;
        if (stores_first)
            assert_ok(deliver_inbound(d));
        sql_run(d->t.app, "BEGIN IMMEDIATE");
        assert_int_equal(deliver_inbound(d), POSTBAG_EBUSY);
        sql_run(d->t.app, "COMMIT");
        fake_lose(d->in, POSTBAG_ELINK, 0);
    }
    return connects;
}

CASE(test_reconnects_back_off_while_the_database_stays_locked)
{
    assert_in_range(meet_locks(*state, 0), 2, 12);
}

CASE(test_reconnects_do_not_back_off_if_each_connection_stores_a_command)
{
    assert_in_range(meet_locks(*state, 1), 20, 100);
}

/* ---- a mock broker that answers SUBSCRIBE and UNSUBSCRIBE ---- */

static struct {
    int granted; /* the reason code of each SUBACK */
    /*
     * The reason code of each UNSUBACK. With POSTBAG_UNANSWERED, the broker
     * disconnects instead of answering.
     */
    int unsuback;
    unsigned unsubscribes;
    uint32_t expiry_s;
    /*
     * If not NULL, the broker answers a SUBSCRIBE by sending a command to this
     * engine, instead of a SUBACK. The connection then ends.
     */
    struct engine_fixture *redelivers_to;
} broker;

static int answer_requests(struct postbag_transport *base,
    struct postbag_subscription *list, size_t count)
{
    struct fake_transport *t = (struct fake_transport *)base;

    if (broker.redelivers_to != NULL) {
        fake_lose(t, deliver_as(broker.redelivers_to, "cmd/a", "2"), 0);
        return POSTBAG_OK;
    }
    for (size_t i = 0; i < count; i++) {
        broker.unsubscribes += list[i].unsubscribe;
        list[i].reason = list[i].unsubscribe ? broker.unsuback : broker.granted;
        if (list[i].reason == POSTBAG_UNANSWERED) {
            fake_lose(t, POSTBAG_ELINK, 0);
            return POSTBAG_OK;
        }
    }
    t->up->subscribed(t->up->ctx, t->connect.generation);
    return POSTBAG_OK;
}

static uint32_t granted_expiry(struct postbag_transport *t)
{
    (void)t;
    return broker.expiry_s;
}

static struct engine_fixture *attach_broker(void **state)
{
    struct engine_fixture *d = *state;
    struct postbag_transport_ops *ops = writable_ops(d->out);

    memset(&broker, 0, sizeof(broker));
    broker.granted = 1;
    broker.expiry_s = d->c.session_expiry_s = 1000;
    ops->update_subscriptions = answer_requests;
    ops->session_expiry = granted_expiry;
    d->c.reconnect_cap_ms = 1000;
    return d;
}

static void reconnect(struct engine_fixture *d)
{
    fake_lose(d->out, POSTBAG_ELINK, 0);
    step_ms(d, 3000);
}

CASE(test_missing_suback_is_not_logged_if_the_engine_itself_disconnected)
{
    struct engine_fixture *d = attach_broker(state);

    d->c.inbox_max_rows = 1;
    open_with_consumer(d, "cmd/#", NULL);
    assert_ok(deliver_as(d, "cmd/a", "1"));
    broker.redelivers_to = d;
    reconnect(d);
    step_ms(d, 20000);
    assert_true(d->out->connects > 5);
    assert_int_equal(times_logged("did not answer"), 0);
    assert_int_equal(stats(d).filters_refused.count, 0);
}

CASE(test_filter_granted_at_qos_0_is_reported_until_qos_1_is_granted)
{
    struct engine_fixture *d = attach_broker(state);

    broker.granted = 0;
    open_with_consumer(d, "cmd/#", NULL);
    reconnect(d);
    assert_int_equal(stats(d).filters_qos0.count, 1);
    assert_int_equal(times_logged("granted at QoS 0 only"), 1);
    broker.granted = 1;
    reconnect(d);
    assert_int_equal(stats(d).filters_qos0.count, 0);
}

/* Some brokers read a client's rights only at login. */
CASE(test_relay_logs_in_again_once_an_hour_while_a_filter_is_forbidden)
{
    struct engine_fixture *d = attach_broker(state);

    d->c.reconnect_cap_ms = 120000;
    broker.granted = 0x87;
    open_with_consumer(d, "cmd/#", NULL);
    step_ms(d, 50 * 60000);
    assert_int_equal(d->out->connects, 1);
    step_ms(d, 20 * 60000);
    assert_int_equal(d->out->connects, 2);
    broker.granted = 0x80; /* the only refusal of MQTT 3.1.1 */
    step_ms(d, 60 * 60000);
    assert_int_equal(d->out->connects, 3);
    broker.granted = 0x8f; /* no right would make this filter valid */
    step_ms(d, 120 * 60000);
    assert_int_equal(d->out->connects, 3);
}

CASE(test_session_expiry_that_the_broker_shortens_is_logged_once_per_value)
{
    struct engine_fixture *d = attach_broker(state);

    broker.expiry_s = 60;
    open_with_consumer(d, "cmd/#", NULL);
    reconnect(d);
    assert_int_equal(stats(d).session_shortened.count, 1);
    assert_int_equal(times_logged("keeps the session for 60 s"), 1);
    broker.expiry_s = 30;
    reconnect(d);
    assert_int_equal(times_logged("keeps the session for 30 s"), 1);
    broker.expiry_s = 1000;
    reconnect(d);
    assert_int_equal(stats(d).session_shortened.count, 0);
}

/* Records the filter old/# in the database, as if an earlier run had subscribed. */
static void add_old_filter(struct engine_fixture *d)
{
    sql_run(d->t.app, "INSERT INTO outbox_meta VALUES ('session/main/0',"
                      " CAST('old/#' || char(0) AS BLOB))");
}

static int64_t has_old_filter(struct engine_fixture *d)
{
    return sql_get(d->t.app, "SELECT instr(value, CAST('old/#' AS BLOB)) > 0"
                             " FROM outbox_meta WHERE key = 'session/main/0'");
}

/*
 * The broker refuses the UNSUBSCRIBE. The filter must stay recorded in the
 * database, so that the engine tries again at its next start.
 */
CASE(test_filter_stays_recorded_if_the_broker_refuses_to_unsubscribe)
{
    struct engine_fixture *d = attach_broker(state);

    add_old_filter(d);
    broker.unsuback = 0x87;
    open_with_consumer(d, "cmd/#", NULL);
    reconnect(d);
    assert_int_equal(broker.unsubscribes, 1);
    assert_has(lines, "the broker refuses to unsubscribe");
    assert_int_equal(stats(d).filters_refused.count, 0);
    assert_true(has_old_filter(d));
}

CASE(test_commands_arrive_although_the_broker_hangs_up_on_unsubscribe)
{
    struct engine_fixture *d = attach_broker(state);

    add_old_filter(d);
    broker.unsuback = POSTBAG_UNANSWERED;
    open_with_consumer(d, "cmd/#", NULL);
    step_ms(d, 20000);
    assert_int_equal(broker.unsubscribes, 3);
    assert_has(lines, "did not answer our UNSUBSCRIBE");
    assert_true(d->out->is_up);
    assert_ok(deliver_as(d, "cmd/a", "1"));
}

/* A recorded filter would cost these connections again at every start. */
CASE(test_filter_that_setup_may_have_left_is_not_recorded)
{
    struct engine_fixture *d = attach_broker(state);

    broker.unsuback = POSTBAG_UNANSWERED;
    open_with_consumer(d, "gw/a/valve", NULL);
    step_ms(d, 20000);
    assert_int_equal(broker.unsubscribes, 3);
    assert_int_equal(sql_get(d->t.app, "SELECT length(value) FROM outbox_meta"
                                       " WHERE key = 'session/main/0'"),
        sizeof("gw/a/valve"));
}

CASE(test_old_filters_are_forgotten_if_the_broker_lost_the_session)
{
    struct engine_fixture *d = attach_broker(state);

    add_old_filter(d);
    open_logged(d);
    d->out->link.session_present = 0;
    assert_ok(postbag_on(d->p, "a", "cmd/#", NULL, NULL));
    step_ms(d, 2000);
    assert_int_equal(broker.unsubscribes, 0);
    assert_false(has_old_filter(d));
    assert_int_equal(stats(d).sessions_lost.count, 1);
}

/* ---- storing fails on a connection that the inbox shares with the relay ---- */

static int withhold_puback(struct postbag_transport *t)
{
    (void)t;
    return 1;
}

CASE(test_engine_reconnects_once_the_inbox_is_below_max_bytes)
{
    struct engine_fixture *d = attach_broker(state);

    writable_ops(d->out)->withhold_puback = withhold_puback;
    d->c.inbox_max_rows = 4000000000u;
    d->c.inbox_max_bytes = 8;
    open_with_consumer(d, "cmd/#", handle);
    assert_ok(deliver_as(d, "cmd/a", "1"));
    assert_ok(deliver_as(d, "cmd/a", "2"));
    put(d);
    step_ms(d, 60000);
    assert_int_equal(d->out->count, 1);
    assert_int_equal(d->out->connects, 1);
    work_all(d);
    step_ms(d, 3000);
    assert_int_equal(d->out->connects, 2);
    assert_ok(deliver_as(d, "cmd/a", "2"));
    assert_string_equal(inbox(d, "id"), "1 2");
}

static int deliver_large(struct engine_fixture *d)
{
    static char payload[1000000];
    const struct postbag_property id = {"id", "1"};
    const struct postbag_frame f = {.topic = "cmd/a",
        .payload = payload,
        .payload_len = sizeof(payload),
        .properties = &id,
        .property_count = 1};

    return deliver_frame(d, &f);
}

CASE(test_engine_waits_for_disk_space_before_it_reconnects_for_a_redelivery)
{
    struct engine_fixture *d = attach_broker(state);
    unsigned connects;

    writable_ops(d->out)->withhold_puback = withhold_puback;
    d->c.reconnect_cap_ms = 300000;
    d->c.max_payload = 1000000;
    open_with_consumer(d, "cmd/#", NULL);
    for (int i = 0; i < 3; i++) {
        d->sim.room.free_bytes = 0;
        assert_ok(deliver_large(d));
        assert_string_equal(inbox(d, "id"), "");
        connects = d->out->connects;
        step_ms(d, 20000);
        assert_int_equal(d->out->connects, connects);
        d->sim.room.free_bytes = 1 << 30;
        step_ms(d, 5000);
        assert_int_equal(d->out->connects, connects + 1);
    }
    assert_ok(deliver_large(d));
    assert_string_equal(inbox(d, "id"), "1");
}

int main(void)
{
    return run_cases();
}
