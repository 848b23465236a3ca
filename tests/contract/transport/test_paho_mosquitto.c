/* SPDX-License-Identifier: MIT */
/* ctest: asan slow_tsan */
/* Tests the Paho transport against mosquitto, with persistent sessions and with
   passwords. */

#include "paho_rig.h"
#include "unit.h"

#define CASE(name) CASE_WITH(NULL, rig_tear_down, name)

/* ---- sessions ------------------------------------------------------------ */

/* The client receives its own messages in a persistent session.  It refuses the
   second one, which the broker must redeliver after a reconnect. */
static void send_to_itself(struct rig *rig, uint32_t mqtt_version)
{
    const char *const filters[] = {"rig/#"};
    rig->config.mqtt_version = mqtt_version;
    rig->connect.session_expiry_s = 600;
    rig->connect.receive_max = 10;
    rig_up(rig);
    assert_int_equal(rig->r.link.mqtt_version, mqtt_version);
    assert_int_equal(
        rig->transport->ops->subscribe(rig->transport, filters, 1), POSTBAG_OK);
    rig_settle(rig, "one", 0, POSTBAG_OK, 0);
    assert_true(recorder_wait(&rig->r, &rig->r.arrivals, 1));
    assert_string_equal(rig->r.topic, "rig/out");
    assert_string_equal(rig->r.payload, "one");

    /* The client publishes "two", and refuses it when the broker sends it back. The
     * refusal ends the connection, perhaps before the PUBACK for "two" has arrived.
     * So do not wait for that PUBACK. */
    recorder_answer(&rig->r, POSTBAG_EBUSY);
    assert_int_equal(rig_send(rig, "two", 1), POSTBAG_OK);
    assert_true(recorder_wait(&rig->r, &rig->r.losts, 1));
    rig_disconnect(rig, 1);
    recorder_answer(&rig->r, POSTBAG_OK);
    rig_up(rig);
    assert_int_equal(rig->r.link.session_present, 1);
    assert_true(recorder_wait(&rig->r, &rig->r.arrivals, 3));
    assert_string_equal(rig->r.payload, "two");
    assert_int_equal(rig->r.dup, 1);
}

CASE(test_mqtt5_message_that_the_client_refuses_is_redelivered)
{
    struct rig *rig = rig_mosquitto(state, NULL);
    send_to_itself(rig, 5);
    assert_int_equal(rig->r.link.receive_max, 20); /* mosquitto's default */
}

CASE(test_mqtt3_message_that_the_client_refuses_is_redelivered)
{
    send_to_itself(rig_mosquitto(state, NULL), 4);
}

CASE(test_transport_connects_and_sends_again_after_a_broker_restart)
{
    struct rig *rig = rig_mosquitto(state, NULL);
    rig_up(rig);
    rig_settle(rig, "one", 0, POSTBAG_OK, 0);
    broker_kill(rig->broker);
    assert_true(recorder_wait(&rig->r, &rig->r.losts, 1));
    rig_disconnect(rig, 0);
    broker_restart(rig->broker);
    rig_up(rig);
    rig_settle(rig, "two", 1, POSTBAG_OK, 0);
}

CASE(test_messages_in_flight_to_a_paused_broker_fail_when_the_client_aborts)
{
    struct rig *rig = rig_mosquitto(state, NULL);
    rig_up(rig);
    broker_pause(rig->broker);
    for (uint32_t i = 0; i < 10; i++)
        assert_int_equal(rig_send(rig, "x", i), POSTBAG_OK);
    rig_disconnect(rig, 1);
    assert_int_equal(recorder_settled_once(&rig->r, 10, POSTBAG_ELINK), 10);
    broker_resume(rig->broker);
    rig_up(rig);
    rig_settle(rig, "y", 10, POSTBAG_OK, 0);
}

/* ---- passwords ----------------------------------------------------------- */

static const struct broker_options with_password = {
    .user = "gateway",
    .password = "open sesame",
};

CASE(test_correct_password_is_accepted)
{
    struct rig *rig = rig_mosquitto(state, &with_password);
    rig->config.username = "gateway";
    rig->config.password = "open sesame";
    rig_up(rig);
}

static void wrong_password(struct rig *rig, uint32_t mqtt_version, int reason)
{
    rig->config.mqtt_version = mqtt_version;
    rig->config.username = "gateway";
    rig->config.password = "sesame close";
    rig_lost(rig);
    assert_int_equal(rig->r.ups, 0);
    assert_int_equal(rig->r.lost_err, POSTBAG_EREFUSED);
    assert_int_equal(rig->r.lost_reason, reason);
    assert_null(strstr(rig->r.lost_text, "sesame"));
}

CASE(test_wrong_password_is_refused_with_mqtt5)
{
    wrong_password(rig_mosquitto(state, &with_password), 5, 0x87);
}

CASE(test_wrong_password_is_refused_with_mqtt3)
{
    wrong_password(rig_mosquitto(state, &with_password), 4, 5);
}

#ifdef POSTBAG_WITH_TLS
CASE(test_message_that_the_client_refuses_is_redelivered_over_tls)
{
    static const struct broker_options with_tls = {.tls = 1};
    char ca[256];
    struct rig *rig = rig_mosquitto(state, &with_tls);
    (void)snprintf(ca, sizeof(ca), "%s", broker_file(rig->broker, "ca.pem"));
    rig->config.ca_file = ca;
    send_to_itself(rig, 5);
}
#endif

int main(void)
{
    return run_cases();
}
