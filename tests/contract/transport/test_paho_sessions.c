/* SPDX-License-Identifier: MIT */
/* ctest: prove */
/* Tests last wills and broker-assigned client ids with Paho. */

#include "paho_rig.h"
#include "unit.h"

#define CASE(name) CASE_WITH(NULL, rig_tear_down, name)

static const char *const gone[] = {"gw/gone"};

/* ---- wills --------------------------------------------------------------- */

/* Connects a second client to the rig's broker, and subscribes it to the topic
   of the last will. */
static struct rig *listen_to(struct rig *rig)
{
    struct rig *listener = rig_new(rig->broker);
    listener->broker = NULL; /* the first rig owns the broker */
    listener->config.client_id = "listener";
    rig_up(listener);
    assert_int_equal(
        listener->transport->ops->subscribe(listener->transport, gone, 1),
        POSTBAG_OK);
    assert_true(broker_wait(rig->broker, "Sending SUBACK", 1));
    return listener;
}

static void set_will(struct rig *rig)
{
    rig->config.will_topic = gone[0];
    rig->config.will_payload = "gateway 1";
}

CASE(test_last_will_is_sent_after_the_connection_is_aborted)
{
    struct rig *rig = rig_mosquitto(state, NULL);
    struct rig *listener = listen_to(rig);
    set_will(rig);
    rig_up(rig);
    rig_disconnect(rig, 1);
    assert_true(recorder_wait(&listener->r, &listener->r.arrivals, 1));
    assert_string_equal(listener->r.payload, "gateway 1");
    rig_free(listener);
}

CASE(test_mqtt3_last_will_is_sent_after_the_connection_is_aborted)
{
    struct rig *rig = rig_mosquitto(state, NULL);
    struct rig *listener = listen_to(rig);
    set_will(rig);
    rig->config.mqtt_version = 4;
    rig_up(rig);
    rig_disconnect(rig, 1);
    assert_true(recorder_wait(&listener->r, &listener->r.arrivals, 1));
    rig_free(listener);
}

/* After reconnecting, the test publishes "no" on the will's topic.  If the
   subscriber gets that message first, the broker has sent no will. */
CASE(test_last_will_is_not_sent_after_a_clean_disconnect)
{
    struct postbag_frame f = {
        .topic = gone[0], .payload = "no", .payload_len = 2};
    struct rig *rig = rig_mosquitto(state, NULL);
    struct rig *listener = listen_to(rig);
    set_will(rig);
    rig_up(rig);
    rig_disconnect(rig, 0);
    rig_up(rig);
    assert_int_equal(
        rig->transport->ops->send(rig->transport, &f, 0), POSTBAG_OK);
    assert_true(recorder_wait(&listener->r, &listener->r.arrivals, 1));
    assert_string_equal(listener->r.payload, "no");
    rig_free(listener);
}

/* A broker sends the will as soon as the session ends, even if the will delay is
 * not over. The caller asks for a session expiry of 0, which would cancel the
 * delay. So the transport must raise the expiry to the will delay. */
CASE(test_delay_of_the_last_will_extends_the_session_expiry)
{
    struct rig *rig = rig_fake(NULL);
    *state = rig;
    set_will(rig);
    rig->config.will_retain = 1;
    rig->config.will_delay_s = 60;
    rig->connect.session_expiry_s = 0;
    rig_up(rig);
    assert_int_equal(broker_count(rig->broker, "version=5 clean=1"), 1);
    assert_int_equal(broker_count(rig->broker, "expiry=60"), 1);
    assert_int_equal(
        broker_count(rig->broker, "will=gw/gone:gateway 1:1:1:60"), 1);
}

CASE(test_delayed_last_will_is_cancelled_by_a_reconnect)
{
    struct postbag_frame f = {
        .topic = gone[0], .payload = "no", .payload_len = 2};
    struct rig *rig = rig_mosquitto(state, NULL);
    struct rig *listener = listen_to(rig);
    set_will(rig);
    rig->config.will_delay_s = 60;
    rig->connect.session_expiry_s = 0;
    rig_up(rig);
    rig_disconnect(rig, 1);
    rig_up(rig);
    assert_int_equal(
        rig->transport->ops->send(rig->transport, &f, 0), POSTBAG_OK);
    assert_true(recorder_wait(&listener->r, &listener->r.arrivals, 1));
    assert_string_equal(listener->r.payload, "no");
    rig_free(listener);
}

CASE(test_retained_last_will_reaches_a_later_subscriber)
{
    struct rig *rig = rig_mosquitto(state, NULL);
    struct rig *listener;
    set_will(rig);
    rig->config.will_retain = 1;
    rig_up(rig);
    rig_disconnect(rig, 1);
    listener = listen_to(rig);
    assert_true(recorder_wait(&listener->r, &listener->r.arrivals, 1));
    assert_string_equal(listener->r.payload, "gateway 1");
    rig_free(listener);
}

/* ---- client ids ---------------------------------------------------------- */

CASE(test_client_with_a_broker_assigned_id_resumes_its_session)
{
    struct postbag_frame f = {
        .topic = gone[0], .payload = "x", .payload_len = 1};
    struct rig *rig = rig_mosquitto(state, NULL);
    struct rig *other = listen_to(rig);
    rig->config.client_id = NULL;
    rig->connect.session_expiry_s = 60;
    rig_up(rig);
    assert_int_equal(rig->r.link.session_present, 0);
    assert_int_equal(
        rig->transport->ops->subscribe(rig->transport, gone, 1), POSTBAG_OK);
    assert_true(broker_wait(rig->broker, "Sending SUBACK", 2));
    rig_disconnect(rig, 0);
    assert_int_equal(
        other->transport->ops->send(other->transport, &f, 0), POSTBAG_OK);
    assert_true(recorder_wait(&other->r, &other->r.arrivals, 1));
    rig_up(rig);
    assert_int_equal(rig->r.link.session_present, 1);
    assert_true(recorder_wait(&rig->r, &rig->r.arrivals, 1));
    rig_free(other);
}

/* Reconnects, to check which client id the transport now uses. This time the broker
 * assigns no id. `line` is the broker's log text for the expected id, and must
 * occur `count` times in the log. */
static void expect_next_id(struct rig *rig, const char *line, unsigned count)
{
    broker_tell(rig->broker, "set assignedid=");
    rig_up(rig);
    rig_disconnect(rig, 0);
    assert_int_equal(broker_count(rig->broker, line), count);
}

static struct rig *begin_assigned(void **state, const char *id)
{
    struct rig *rig = rig_fake(NULL);
    *state = rig;
    broker_tell(rig->broker, "set assignedid=%s", id);
    rig->config.client_id = NULL;
    rig_up(rig);
    rig_disconnect(rig, 0);
    return rig;
}

CASE(test_assigned_client_id_with_invalid_text_is_not_kept)
{
    static const char *const ids[] = {
        "%ff%fe", "a%00b", "a%0ab", "a%1b", "a%c2%85"};
    for (size_t i = 0; i < sizeof(ids) / sizeof(ids[0]); i++) {
        expect_next_id(begin_assigned(state, ids[i]), "client= ", 2);
        rig_free(*state);
    }
    *state = rig_fake(NULL);
}

CASE(test_assigned_client_id_is_kept_if_it_has_at_most_255_bytes)
{
    char id[257];
    (void)snprintf(id, sizeof(id), "%0256d", 0);
    expect_next_id(begin_assigned(state, id), "client= ", 2);
    rig_free(*state);
    id[255] = '\0';
    expect_next_id(begin_assigned(state, id), "client=0", 1);
}

static void refuse_once(struct rig *rig, int code)
{
    broker_tell(rig->broker, "set refuse=%d", code);
    rig_lost(rig);
    rig_disconnect(rig, 0);
    broker_tell(rig->broker, "set refuse=");
}

CASE(test_assigned_client_id_is_forgotten_when_the_broker_rejects_it)
{
    struct rig *rig = begin_assigned(state, "gw-17");
    refuse_once(rig, 0x87);
    expect_next_id(rig, "client=gw-17 ", 2);
    refuse_once(rig, 0x85);
    expect_next_id(rig, "client= ", 2);
}

CASE(test_assigned_client_id_is_used_only_with_the_server_that_gave_it)
{
    char uris[160];
    struct rig *other = rig_fake(NULL);
    struct rig *rig = rig_fake((const char *const[]){"assignedid=gw-17", NULL});
    *state = rig;
    (void)snprintf(uris, sizeof(uris), "%s,%s", broker_uri(rig->broker),
        broker_uri(other->broker));
    rig->config.uri = uris;
    rig->config.client_id = NULL;
    rig_up(rig);
    rig_disconnect(rig, 0);
    rig->connect.server = 1;
    rig_up(rig);
    rig_disconnect(rig, 0);
    assert_int_equal(broker_count(other->broker, "client= "), 1);
    rig->connect.server = 0;
    expect_next_id(rig, "client=gw-17 ", 1);
    rig_free(other);
}

int main(void)
{
    return run_cases();
}
