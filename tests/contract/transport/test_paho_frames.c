/* SPDX-License-Identifier: MIT */
/* Tests the contents of sent and received packets against the scripted
   broker. */
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "cases.h"
#include "paho_rig.h"

#define CASE(name) CASE_OF(rig_set_up, rig_tear_down, struct rig *rig, name)

/* ---- properties ---------------------------------------------------------- */

CASE(test_mqtt5_publish_carries_the_properties)
{
    static const struct postbag_property users[] = {
        {"id", "42"}, {"source", "/gw/1"}};
    struct postbag_frame f = {
        .topic = "rig/out",
        .content_type = "text/plain",
        .response_topic = "rig/reply",
        .correlation = "\x01\x02",
        .correlation_len = 2,
        .properties = users,
        .property_count = 2,
        .expiry_s = UINT32_MAX,
        .retain = 1,
        .is_text = 1,
    };
    rig_up(rig);
    assert_int_equal(
        rig->transport->ops->send(rig->transport, &f, 0), POSTBAG_OK);
    assert_true(recorder_wait(&rig->r, &rig->r.settled, 1));
    assert_int_equal(broker_count(rig->broker,
                         "retain=1 topic=rig/out len=0 payload=b'' 0x01=1 "
                         "0x02=2147483647 0x03=b'text/plain' "
                         "0x08=b'rig/reply' 0x09=b'\\x01\\x02' "
                         "0x26='id=42' 0x26='source=/gw/1'"),
        1);
}

CASE(test_mqtt3_publish_leaves_the_properties_out)
{
    struct postbag_frame f = {
        .topic = "rig/out",
        .payload = "x",
        .payload_len = 1,
        .content_type = "text/plain",
        .expiry_s = 5,
    };
    rig->config.mqtt_version = 4;
    rig_up(rig);
    assert_int_equal(
        rig->transport->ops->send(rig->transport, &f, 0), POSTBAG_OK);
    assert_true(recorder_wait(&rig->r, &rig->r.settled, 1));
    assert_int_equal(
        broker_count(rig->broker, "topic=rig/out len=1 payload=b'x'\n"), 1);
}

CASE(test_send_returns_einval_for_a_property_that_is_too_long)
{
    char *value = malloc(65537);
    assert_non_null(value);
    memset(value, 'v', 65536);
    value[65536] = '\0';
    struct postbag_property user = {"name", value};
    struct postbag_frame f = {
        .topic = "rig/out", .properties = &user, .property_count = 1};
    rig_up(rig);
    int err = rig->transport->ops->send(rig->transport, &f, 0);
    free(value);
    assert_int_equal(err, POSTBAG_EINVAL);
    assert_int_equal(rig->r.settled, 0);
}

struct seen {
    char text[400];
};

static void see(void *ctx, const struct postbag_frame *f)
{
    struct seen *seen = ctx;
    int at = snprintf(seen->text, sizeof(seen->text), "%s|%s|%.*s|%u|%u|%.*s",
        f->content_type, f->response_topic, (int)f->correlation_len,
        (const char *)f->correlation, (unsigned)f->expiry_s, f->is_text,
        (int)f->payload_len, (const char *)f->payload);
    for (size_t i = 0; i < f->property_count; i++)
        at += snprintf(seen->text + at, sizeof(seen->text) - (size_t)at,
            "|%s=%s", f->properties[i].name, f->properties[i].value);
}

CASE(test_incoming_mqtt5_message_has_its_properties)
{
    struct seen seen = {""};
    rig->r.on_arrived = see;
    rig->r.on_arrived_ctx = &seen;
    rig_up(rig);
    broker_tell(rig->broker,
        "publish rig/in on a=1 ct=text/plain rt=rig/reply cd=77 exp=9 pfi=1 "
        "b=zwei");
    assert_true(recorder_wait(&rig->r, &rig->r.arrivals, 1));
    assert_string_equal(seen.text, "text/plain|rig/reply|77|9|1|on|a=1|b=zwei");
}

CASE(test_incoming_message_expiry_of_0_becomes_1_second)
{
    struct seen seen = {""};
    rig->r.on_arrived = see;
    rig->r.on_arrived_ctx = &seen;
    rig_up(rig);
    broker_tell(rig->broker, "publish rig/in on ct=t rt=r cd=7 exp=0");
    assert_true(recorder_wait(&rig->r, &rig->r.arrivals, 1));
    assert_string_equal(seen.text, "t|r|7|1|0|on");
}

/* ---- subscribe ----------------------------------------------------------- */

CASE(test_subscribe_asks_for_qos1)
{
    const char *const filters[] = {"a/+", "b/#"};
    rig_up(rig);
    assert_int_equal(
        rig->transport->ops->subscribe(rig->transport, filters, 2), POSTBAG_OK);
    assert_true(broker_wait(rig->broker, "topic=a/+ qos=1", 1));
    assert_true(broker_wait(rig->broker, "topic=b/# qos=1", 1));
    assert_true(recorder_wait(&rig->r, &rig->r.subscribed, 1));
    assert_int_equal(rig->r.subscribed_generation, rig->connect.generation);
    rig_settle(rig, "x", 0, POSTBAG_OK, 0);
    assert_int_equal(rig->r.subscribed, 1);
    assert_int_equal(rig->r.losts, 0);
}

static void refuse_subscription(
    struct rig *rig, uint32_t mqtt_version, int reason)
{
    const char *const filters[] = {"a/+"};
    rig->config.mqtt_version = mqtt_version;
    rig_up(rig);
    assert_int_equal(
        rig->transport->ops->subscribe(rig->transport, filters, 1), POSTBAG_OK);
    assert_true(recorder_wait(&rig->r, &rig->r.losts, 1));
    assert_int_equal(rig->r.lost_err, POSTBAG_EREFUSED);
    assert_int_equal(rig->r.lost_reason, reason);
}

/* The broker never sends the SUBACK for the second filter. The test then waits for
   the PUBACK of a later PUBLISH, to be sure that the broker's earlier answers have
   been processed. */
CASE_WITH(rig_set_up, rig_tear_down,
    test_transport_reports_subscribed_only_after_all_subacks_arrive)
{
    const char *const filters[] = {"a/+", "b/#"};
    struct rig *rig = rig_again(state, "subsilent=b/#");
    rig_up(rig);
    assert_int_equal(
        rig->transport->ops->subscribe(rig->transport, filters, 2), POSTBAG_OK);
    assert_true(broker_wait(rig->broker, "topic=b/# qos=1", 1));
    rig_settle(rig, "x", 0, POSTBAG_OK, 0);
    assert_int_equal(rig->r.subscribed, 0);
    assert_int_equal(rig->r.losts, 0);
}

CASE_WITH(
    rig_set_up, rig_tear_down, test_refused_subscription_ends_the_connection)
{
    refuse_subscription(rig_again(state, "subrefuse=0x87"), 5, 0x87);
}

CASE_WITH(rig_set_up, rig_tear_down,
    test_refused_mqtt3_subscription_ends_the_connection)
{
    refuse_subscription(rig_again(state, "subrefuse=0x80"), 4, 0x80);
}

CASE_WITH(rig_set_up, rig_tear_down,
    test_subscription_granted_with_qos0_ends_the_connection)
{
    refuse_subscription(rig_again(state, "subrefuse=0"), 5, 0);
}

CASE(test_subscribe_without_a_connection_returns_estate)
{
    const char *const filters[] = {"a"};
    rig_up(rig);
    rig_disconnect(rig, 0);
    assert_int_equal(rig->transport->ops->subscribe(rig->transport, filters, 1),
        POSTBAG_ESTATE);
}

int main(void)
{
    return run_cases();
}
