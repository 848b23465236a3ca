/* SPDX-License-Identifier: MIT */
/* Tests Paho against the scripted broker: broker responses and disconnects. */
#include <arpa/inet.h>
#include <fcntl.h>
#include <netinet/tcp.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>
#include <sys/socket.h>

#include "cases.h"
#include "paho_rig.h"

#define CASE(name) CASE_WITH(rig_set_up, rig_tear_down, name)

/* ---- PUBACK -------------------------------------------------------------- */

CASE_OF(rig_set_up, rig_tear_down, struct rig *rig,
    test_puback_reason_code_is_reported)
{
    static const struct {
        const char *payload;
        int reason;
    } cases[] = {
        {"rc=0x80", 0x80},
        {"rc=0x87", 0x87},
        {"rc=0x95", 0x95},
        {"rc=0x97", 0x97},
        {"rc=0x99", 0x99},
    };
    rig_up(rig);
    for (uint32_t i = 0; i < sizeof(cases) / sizeof(cases[0]); i++)
        rig_settle(rig, cases[i].payload, i, POSTBAG_EREFUSED, cases[i].reason);
    assert_int_equal(rig->r.losts, 0);
}

CASE_OF(rig_set_up, rig_tear_down, struct rig *rig,
    test_send_succeeds_if_the_broker_reports_no_matching_subscribers)
{
    rig_up(rig);
    rig_settle(rig, "rc=0x10", 0, POSTBAG_OK, 0);
}

CASE(test_message_settles_only_after_its_puback)
{
    struct rig *rig = rig_again(state, "hold=1");
    rig_up(rig);
    for (uint32_t i = 0; i < 50; i++)
        assert_int_equal(rig_send(rig, "x", i), POSTBAG_OK);
    assert_true(broker_wait(rig->broker, " < PUBLISH", 50));
    assert_int_equal(recorder_settled_once(&rig->r, 50, POSTBAG_OK), 0);
    broker_tell(rig->broker, "set hold=");
    assert_true(recorder_wait(&rig->r, &rig->r.settled, 50));
    assert_int_equal(recorder_settled_once(&rig->r, 50, POSTBAG_OK), 50);
}

CASE(test_send_returns_eagain_when_too_many_messages_are_in_flight)
{
    struct rig *rig = rig_again(state, "hold=1");
    rig_up(rig);
    const uint32_t sent = 1024;
    for (uint32_t i = 0; i < sent; i++)
        assert_int_equal(rig_send(rig, "x", i), POSTBAG_OK);
    /* Wait until the broker has every message, so that Paho's own queue is
       empty.  The POSTBAG_EAGAIN below then comes from the transport's limit on
       messages in flight. */
    assert_true(broker_wait(rig->broker, " < PUBLISH", sent));
    assert_int_equal(rig_send(rig, "x", sent), POSTBAG_EAGAIN);
    broker_tell(rig->broker, "set hold=");
    assert_true(recorder_wait(&rig->r, &rig->r.settled, sent));
    assert_int_equal(recorder_settled_once(&rig->r, sent, POSTBAG_OK), sent);
    assert_int_equal(rig_send(rig, "x", sent), POSTBAG_OK);
    assert_true(recorder_wait(&rig->r, &rig->r.settled, sent + 1));
}

/* ---- CONNACK ------------------------------------------------------------- */

CASE(test_refused_connection_is_reported_with_its_reason_code)
{
    struct rig *rig = rig_again(state, "refuse=0x87");
    rig_lost(rig);
    rig_disconnect(rig, 0);
    assert_int_equal(rig->r.ups, 0);
    assert_int_equal(rig->r.losts, 1);
    assert_int_equal(rig->r.lost_err, POSTBAG_EREFUSED);
    assert_int_equal(rig->r.lost_reason, 0x87);
    assert_non_null(strstr(rig->r.lost_text, "0x87"));
}

CASE(test_error_names_the_version_option_if_the_broker_refuses_the_mqtt_version)
{
    struct rig *rig = rig_again(state, "refuse=0x84");
    rig_lost(rig);
    assert_int_equal(rig->r.lost_err, POSTBAG_EREFUSED);
    assert_int_equal(rig->r.lost_reason, 0x84);
    assert_non_null(strstr(rig->r.lost_text, "mqtt_version"));
}

CASE(test_refused_mqtt3_connection_is_reported_with_its_return_code)
{
    struct rig *rig = rig_again(state, "refuse=5");
    rig->config.mqtt_version = 4;
    rig_lost(rig);
    assert_int_equal(rig->r.lost_err, POSTBAG_EREFUSED);
    assert_int_equal(rig->r.lost_reason, 5);
    assert_null(strstr(rig->r.lost_text, "mqtt_version"));
}

CASE(test_limits_in_the_connack_are_reported)
{
    const char *const settings[] = {
        "recvmax=7", "maxpacket=4294967295", "keepalive=65535", NULL};
    rig_free(*state);
    struct rig *rig = *state = rig_fake(settings);
    rig_up(rig);
    assert_int_equal(rig->r.link.mqtt_version, 5);
    assert_int_equal(rig->r.link.receive_max, 7);
    assert_int_equal(rig->r.link.max_packet, 4294967295u);
    assert_int_equal(rig->r.link.keepalive_s, 65535);
}

CASE_OF(rig_set_up, rig_tear_down, struct rig *rig,
    test_limits_that_the_connack_omits_are_reported_as_zero)
{
    rig_up(rig);
    assert_int_equal(rig->r.link.receive_max, 0);
    assert_int_equal(rig->r.link.max_packet, 0);
    assert_int_equal(rig->r.link.keepalive_s, 0);
}

CASE(test_broker_that_supports_only_qos0_is_refused)
{
    struct rig *rig = rig_again(state, "maxqos=0");
    rig_lost(rig);
    assert_int_equal(rig->r.ups, 0);
    assert_int_equal(rig->r.lost_err, POSTBAG_EREFUSED);
}

/* The PUBLISH has 14 bytes besides its payload: fixed header 2, topic 2 + 7,
   packet id 2, property length 1.  So 16 bytes of payload just fit the limit of
   30. */
CASE(test_send_over_the_maximum_packet_size_returns_einval)
{
    struct rig *rig = rig_again(state, "maxpacket=30");
    rig_up(rig);
    rig_settle(rig, "0123456789abcdef", 0, POSTBAG_OK, 0);
    assert_int_equal(rig_send(rig, "0123456789abcdefg", 1), POSTBAG_EINVAL);
    assert_int_equal(rig->r.settled, 1);
}

/* The packet size limit is 32 bytes. The PUBLISH needs 14 bytes for its header,
 * topic, packet id and property length. Its four properties add 2 + 5 + 4 + 7 = 18
 * bytes. So it fits exactly, and one more byte in a property exceeds the limit. */
CASE(test_every_property_counts_towards_the_packet_size)
{
    const struct postbag_property user = {"a", "b"};
    struct postbag_frame f = {.topic = "rig/out",
        .is_text = 1,
        .expiry_s = 1,
        .content_type = "t",
        .properties = &user,
        .property_count = 1};
    struct rig *rig = rig_again(state, "maxpacket=32");
    struct postbag_transport *t;
    rig_up(rig);
    t = rig->transport;
    assert_int_equal(t->ops->send(t, &f, 0), POSTBAG_OK);
    assert_true(recorder_wait(&rig->r, &rig->r.settled, 1));
    f.content_type = "tt";
    assert_int_equal(t->ops->send(t, &f, 1), POSTBAG_EINVAL);
}

CASE(test_retained_message_gets_einval_if_the_broker_does_not_support_it)
{
    struct rig *rig = rig_again(state, "retain=0");
    struct postbag_frame f = {.topic = "rig/out", .retain = 1};
    rig_up(rig);
    assert_int_equal(
        rig->transport->ops->send(rig->transport, &f, 0), POSTBAG_EINVAL);
}

CASE(test_keep_alive_from_the_broker_is_used_for_the_next_connection)
{
    struct rig *rig = rig_again(state, "keepalive=20");
    rig_lost(rig);
    assert_int_equal(rig->r.ups, 0);
    assert_int_equal(rig->r.lost_err, POSTBAG_EAGAIN);
    assert_non_null(strstr(rig->r.lost_text, "keep alive"));
    rig_disconnect(rig, 0);
    rig_up(rig);
    assert_true(broker_wait(rig->broker, "keepalive=60", 1));
    assert_true(broker_wait(rig->broker, "keepalive=20", 1));
    assert_int_equal(rig->r.link.keepalive_s, 20);
}

/* The broker's CONNACK demands a different keep-alive interval, so the transport
   abandons the connection. The transport must neither deliver nor acknowledge the
   message that follows this CONNACK. */
CASE_OF(rig_set_up, rig_tear_down, struct rig *rig,
    test_abandoned_connection_delivers_no_messages)
{
    rig->connect.session_expiry_s = 60;
    rig_up(rig);
    rig_disconnect(rig, 0);
    broker_tell(rig->broker, "publish rig/in on");
    broker_tell(rig->broker, "set keepalive=20");
    rig_lost(rig);
    assert_true(broker_wait(rig->broker, " > PUBLISH", 1));
    assert_true(broker_wait(rig->broker, " closed", 2));
    rig_disconnect(rig, 0);
    assert_int_equal(rig->r.arrivals, 0);
    assert_int_equal(broker_count(rig->broker, " < PUBACK"), 0);
    rig_up(rig);
    assert_true(recorder_wait(&rig->r, &rig->r.arrivals, 1));
    assert_true(broker_wait(rig->broker, " < PUBACK", 1));
}

/* A broker that supports only MQTT 3.1.1 replies with a 3.1.1 CONNACK. */
CASE(test_error_for_an_mqtt3_only_broker_names_the_version_option)
{
    struct rig *rig = rig_again(state, "v3only=1");
    rig_lost(rig);
    assert_int_equal(rig->r.lost_err, POSTBAG_EREFUSED);
    assert_int_equal(rig->r.lost_reason, 1);
    assert_non_null(strstr(rig->r.lost_text, "mqtt_version"));
    rig_disconnect(rig, 0);
    rig->transport->ops->destroy(rig->transport);
    rig->transport = NULL;
    rig->config.mqtt_version = 4;
    rig_up(rig);
}

/* ---- CONNECT ------------------------------------------------------------- */

CASE_OF(rig_set_up, rig_tear_down, struct rig *rig,
    test_connect_packet_carries_the_configured_values)
{
    rig->config.username = "me";
    rig->config.keepalive_s = 33;
    rig->connect.session_expiry_s = 604800;
    rig->connect.receive_max = 12;
    rig->connect.max_packet = 70000;
    rig_up(rig);
    assert_int_equal(broker_count(rig->broker,
                         "CONNECT version=5 clean=0 keepalive=33 client=rig "
                         "user=me expiry=604800 recvmax=12 maxpacket=70000"),
        1);
}

CASE_OF(rig_set_up, rig_tear_down, struct rig *rig,
    test_connect_reduces_oversized_options_to_their_largest_allowed_values)
{
    rig->connect.session_expiry_s = UINT32_MAX;
    rig->connect.receive_max = UINT32_MAX;
    rig->connect.max_packet = UINT32_MAX;
    rig_up(rig);
    assert_int_equal(
        broker_count(rig->broker, "expiry=4294967295 recvmax=65535 "
                                  "maxpacket=2147483647"),
        1);
}

CASE_OF(rig_set_up, rig_tear_down, struct rig *rig,
    test_connect_packet_sets_clean_start_if_session_expiry_is_0)
{
    rig_up(rig);
    assert_int_equal(broker_count(rig->broker,
                         "clean=1 keepalive=60 client=rig user= expiry=None "
                         "recvmax=None maxpacket=None"),
        1);
}

CASE_OF(rig_set_up, rig_tear_down, struct rig *rig,
    test_mqtt3_connect_asks_for_a_clean_session_only_if_session_expiry_is_0)
{
    rig->config.mqtt_version = 4;
    rig_up(rig);
    assert_int_equal(broker_count(rig->broker, "version=4 clean=1"), 1);
    rig_disconnect(rig, 0);
    rig->connect.session_expiry_s = 60;
    rig_up(rig);
    assert_int_equal(broker_count(rig->broker, "version=4 clean=0"), 1);
}

static void set_will(struct rig *rig)
{
    rig->config.will_topic = "gw/gone";
    rig->config.will_payload = "gateway 1";
    rig->config.will_retain = 1;
}

CASE_OF(rig_set_up, rig_tear_down, struct rig *rig,
    test_connect_packet_carries_the_last_will)
{
    set_will(rig);
    rig->config.will_delay_s = 90;
    rig->connect.session_expiry_s = 600;
    rig_up(rig);
    assert_int_equal(broker_count(rig->broker, "expiry=600 "), 1);
    assert_int_equal(
        broker_count(rig->broker, "will=gw/gone:gateway 1:1:1:90"), 1);
}

CASE_OF(rig_set_up, rig_tear_down, struct rig *rig,
    test_mqtt3_connect_packet_carries_the_last_will)
{
    set_will(rig);
    rig->config.mqtt_version = 4;
    rig_up(rig);
    assert_int_equal(
        broker_count(rig->broker, "will=gw/gone:gateway 1:1:1:None"), 1);
}

/* A broker sends the will as soon as the session expires, even before the will
   delay is over. So the session must last at least as long as that delay. */
CASE_OF(rig_set_up, rig_tear_down, struct rig *rig,
    test_session_lasts_as_long_as_the_last_will_is_delayed)
{
    set_will(rig);
    rig->config.will_delay_s = 90;
    rig_up(rig);
    assert_int_equal(broker_count(rig->broker, "clean=1"), 1);
    assert_int_equal(broker_count(rig->broker, "expiry=90 "), 1);
}

CASE(test_client_id_assigned_by_the_broker_is_used_for_reconnects)
{
    struct rig *rig = rig_again(state, "assignedid=gw-17");
    rig->config.client_id = NULL;
    rig_up(rig);
    assert_int_equal(broker_count(rig->broker, "client= "), 1);
    rig_disconnect(rig, 0);
    broker_tell(rig->broker, "set assignedid=");
    rig_up(rig);
    rig_disconnect(rig, 1);
    rig_up(rig);
    assert_int_equal(broker_count(rig->broker, "client=gw-17 "), 2);
}

CASE(test_assigned_client_id_does_not_replace_a_configured_one)
{
    struct rig *rig = rig_again(state, "assignedid=gw-17");
    rig_up(rig);
    rig_disconnect(rig, 0);
    rig_up(rig);
    assert_int_equal(broker_count(rig->broker, "client=rig "), 2);
}

/* ---- DISCONNECT ---------------------------------------------------------- */

CASE(test_disconnect_by_the_broker_is_reported_as_a_lost_connection)
{
    struct rig *rig = rig_again(state, "discafter=3:0x8b");
    rig->connect.session_expiry_s = 60;
    rig_up(rig);
    for (uint32_t i = 0; i < 3; i++)
        (void)rig_send(rig, "x", i);
    assert_true(recorder_wait(&rig->r, &rig->r.losts, 1));
    rig_disconnect(rig, 0);
    assert_int_equal(rig->r.losts, 1);
    assert_int_equal(rig->r.lost_err, POSTBAG_EREFUSED);
    assert_int_equal(rig->r.lost_reason, 0x8b);
    assert_int_equal(rig->r.settled, 3);
}

CASE(test_server_disconnect_reports_its_reason_string)
{
    const char *const settings[] = {
        "discafter=1:0x8b", "words=back\tat\x1b[7mnoon", NULL};
    rig_free(*state);
    struct rig *rig = *state = rig_fake(settings);
    rig_up(rig);
    (void)rig_send(rig, "x", 0);
    assert_true(recorder_wait(&rig->r, &rig->r.losts, 1));
    assert_non_null(strstr(rig->r.lost_text, "; back?at?[7mnoon"));
}

/* ---- several transports -------------------------------------------------- */

/* Both transports have the same client id, but each must close only its own
   socket. */
CASE_OF(rig_set_up, rig_tear_down, struct rig *one,
    test_each_of_two_transports_closes_only_its_own_socket)
{
    struct rig *two = rig_fake(NULL);
    one->connect.session_expiry_s = 60;
    rig_connect(one);
    rig_connect(two);
    assert_true(recorder_wait(&one->r, &one->r.ups, 1));
    assert_true(recorder_wait(&two->r, &two->r.ups, 1));
    recorder_answer(&one->r, POSTBAG_EIO);
    broker_tell(one->broker, "publish rig/in on");
    assert_true(recorder_wait(&one->r, &one->r.losts, 1));
    assert_true(broker_wait(one->broker, " closed", 1));
    assert_int_equal(broker_count(one->broker, " < PUBACK"), 0);
    rig_settle(two, "x", 0, POSTBAG_OK, 0);
    assert_int_equal(two->r.losts, 0);
    rig_free(two);
}

/* ---- the socket ---------------------------------------------------------- */

/* Returns whether fd is an IPv4 socket that is connected to this port. */
static int is_socket_to(int fd, int port)
{
    struct sockaddr_in peer = {0};
    socklen_t len = sizeof(peer);

    return getpeername(fd, (struct sockaddr *)&peer, &len) == 0 &&
           peer.sin_family == AF_INET && ntohs(peer.sin_port) == port;
}

/* Returns a descriptor that is connected to this port, or -1. */
static int find_socket(int port)
{
    for (int fd = 3; fd < 256; fd++)
        if (is_socket_to(fd, port))
            return fd;
    return -1;
}

static unsigned option(int fd, int level, int name)
{
    unsigned value = 0;
    socklen_t len = sizeof(value);
    assert_int_equal(getsockopt(fd, level, name, &value, &len), 0);
    return value;
}

CASE_OF(rig_set_up, rig_tear_down, struct rig *rig,
    test_socket_has_nodelay_keepalive_and_user_timeout)
{
    rig_up(rig);
    int fd = find_socket(broker_port(rig->broker));
    assert_true(fd >= 0);
    assert_int_not_equal(option(fd, IPPROTO_TCP, TCP_NODELAY), 0);
    assert_int_not_equal(option(fd, SOL_SOCKET, SO_KEEPALIVE), 0);
    assert_int_equal(option(fd, IPPROTO_TCP, TCP_USER_TIMEOUT), 30000);
}

CASE_OF(
    rig_set_up, rig_tear_down, struct rig *rig, test_socket_is_close_on_exec)
{
    int seen = 0;

    rig_up(rig);
    /* The connection has two descriptors: Paho's socket, and the transport's
       duplicate of it. */
    for (int fd = 3; fd < 256; fd++) {
        if (!is_socket_to(fd, broker_port(rig->broker)))
            continue;
        assert_int_equal(fcntl(fd, F_GETFD) & FD_CLOEXEC, FD_CLOEXEC);
        seen++;
    }
    assert_int_equal(seen, 2);
}

int main(void)
{
    return run_cases();
}
