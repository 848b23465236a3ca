/* SPDX-License-Identifier: MIT */
/* ctest: threads */
/*
 * Tests the transport's `cork` operation, which turns buffering on or off.  While
 * buffering is on, the transport holds back outgoing messages until the next PUBACK
 * arrives.
 *
 * The linker wraps MQTTAsync_send.  This lets the tests count the messages passed
 * to Paho, and make a call block or fail.
 */
#include <MQTTAsync.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <semaphore.h>
#include <stdatomic.h>
#include <sys/socket.h>
#include <unistd.h>

#include "paho_rig.h"
#include "unit.h"

#define CASE(name) CASE_WITH(NULL, rig_tear_down, name)

#define HANG_S 60

/* `sends` counts the calls of MQTTAsync_send, from 1.  Call number `fails_at`
   fails, and call number `stops_at` blocks. */
static atomic_uint sends, fails_at, stops_at;
static sem_t stopped, goes_on;

int __real_MQTTAsync_send(MQTTAsync handle, const char *topic, int len,
    const void *payload, int qos, int retained, MQTTAsync_responseOptions *r);
int __wrap_MQTTAsync_send(MQTTAsync handle, const char *topic, int len,
    const void *payload, int qos, int retained, MQTTAsync_responseOptions *r);

int __wrap_MQTTAsync_send(MQTTAsync handle, const char *topic, int len,
    const void *payload, int qos, int retained, MQTTAsync_responseOptions *r)
{
    unsigned n = ++sends;
    if (n == fails_at)
        return MQTTASYNC_FAILURE;
    if (n == stops_at) {
        (void)sem_post(&stopped);
        (void)sem_wait(&goes_on);
    } else if (stops_at != 0) {
        /* The test keeps another thread blocked in this function.  The real
           MQTTAsync_send would wait for that thread, so fail this call instead. */
        return MQTTASYNC_FAILURE;
    }
    return __real_MQTTAsync_send(handle, topic, len, payload, qos, retained, r);
}

static void cork(struct rig *rig, unsigned is_on)
{
    rig->transport->ops->cork(rig->transport, is_on);
}

/* Turns buffering on, and sends three messages.  The first goes out at once.  The
   broker withholds its PUBACK, so the other two stay in the transport's buffer. */
static struct rig *begin(void **state, const char *first)
{
    struct rig *rig = rig_fake((const char *const[]){"hold=1", NULL});
    *state = rig;
    sends = fails_at = stops_at = 0;
    (void)alarm(HANG_S);
    rig_up(rig);
    cork(rig, 1);
    for (uint32_t i = 0; i < 3; i++)
        assert_ok(rig_send(rig, i == 0 ? first : "later", i));
    assert_int_equal(sends, 1);
    assert_true(broker_wait(rig->broker, " < PUBLISH", 1));
    return rig;
}

static void expect_in_order(struct rig *rig, uint32_t count)
{
    assert_true(recorder_wait(&rig->r, &rig->r.settled, count));
    assert_int_equal(recorder_settled_once(&rig->r, count, POSTBAG_OK), count);
    for (uint32_t i = 0; i < count; i++)
        assert_int_equal(rig->r.order[i], i);
}

CASE(test_buffered_message_is_copied_and_sent_after_the_next_puback)
{
    char text[] = "abc";
    const struct postbag_property user = {text, text + 1};
    const struct postbag_frame f = {
        .topic = text,
        .payload = text,
        .payload_len = 2,
        .content_type = text,
        .correlation = text,
        .correlation_len = 1,
        .properties = &user,
        .property_count = 1,
        .expiry_s = 70000,
        .retain = 1,
        .is_text = 1,
    };
    struct rig *rig = begin(state, "x");
    assert_ok(rig->transport->ops->send(rig->transport, &f, 3));
    memset(text, '?', 3);
    broker_tell(rig->broker, "set hold=");
    expect_in_order(rig, 4);
    assert_true(broker_wait(rig->broker,
        "retain=1 topic=abc len=2 payload=b'ab' 0x01=1 0x02=70000 "
        "0x03=b'abc' 0x09=b'a' 0x26='abc=bc'",
        1));
}

CASE(test_puback_with_an_error_code_also_flushes_the_buffered_messages)
{
    struct rig *rig = begin(state, "rc=0x87");
    broker_tell(rig->broker, "set hold=");
    assert_true(recorder_wait(&rig->r, &rig->r.settled, 3));
    assert_int_equal(rig->r.outcomes[0].err, POSTBAG_EREFUSED);
}

CASE(test_turning_buffering_off_sends_the_buffered_messages_at_once)
{
    struct rig *rig = begin(state, "x");
    cork(rig, 0);
    assert_int_equal(sends, 3);
    assert_ok(rig_send(rig, "x", 3));
    assert_true(broker_wait(rig->broker, " < PUBLISH", 4));
}

static int count_no_delay_sockets(void)
{
    int count = 0;
    for (int fd = 0; fd < 256; fd++) {
        int on = 0;
        socklen_t len = sizeof(on);
        count += getsockopt(fd, IPPROTO_TCP, TCP_NODELAY, &on, &len) == 0 && on;
    }
    return count;
}

CASE(test_turning_buffering_off_sets_tcp_nodelay)
{
    struct rig *rig = begin(state, "x");
    int while_corked = count_no_delay_sockets();
    cork(rig, 0);
    assert_true(count_no_delay_sockets() > while_corked);
}

CASE(test_new_message_does_not_overtake_messages_being_flushed)
{
    struct rig *rig = begin(state, "x");
    stops_at = 2;
    broker_tell(rig->broker, "set hold=");
    assert_int_equal(sem_wait(&stopped), 0);
    cork(rig, 0);
    int err = rig_send(rig, "x", 3);
    stops_at = 0;
    assert_int_equal(sem_post(&goes_on), 0);
    assert_ok(err);
    expect_in_order(rig, 4);
}

CASE(test_failure_to_send_a_buffered_message_ends_the_connection)
{
    struct rig *rig = begin(state, "x");
    fails_at = 2;
    broker_tell(rig->broker, "set hold=");
    assert_true(recorder_wait(&rig->r, &rig->r.losts, 1));
    rig_disconnect(rig, 1);
    assert_has(rig->r.lost_text, "Paho rejected a queued message");
    assert_int_equal(sends, 2);
    assert_int_equal(recorder_settled_once(&rig->r, 3, POSTBAG_ELINK), 2);
}

static void wait_for_the_test(void *ctx, const struct postbag_frame *f)
{
    (void)ctx;
    (void)f;
    (void)sem_post(&stopped);
    (void)sem_wait(&goes_on);
}

/* Normally a PUBACK makes the transport send its buffered messages.  Here the
   broker closes the connection before Paho reads the PUBACK.  The transport must
   not send the messages on that closed connection. */
CASE(test_buffered_messages_are_not_sent_after_the_broker_closes_the_connection)
{
    struct rig *rig = begin(state, "x");
    pthread_mutex_lock(&rig->r.lock);
    rig->r.on_arrived = wait_for_the_test;
    pthread_mutex_unlock(&rig->r.lock);
    broker_tell(rig->broker, "publish0 rig/in x");
    assert_int_equal(sem_wait(&stopped), 0);
    broker_tell(rig->broker, "set hold=");
    assert_true(broker_wait(rig->broker, " > PUBACK", 1));
    broker_kill(rig->broker);
    assert_int_equal(sem_post(&goes_on), 0);
    assert_true(recorder_wait(&rig->r, &rig->r.losts, 1));
    assert_int_equal(sends, 1);
}

CASE(test_disconnect_discards_the_buffered_messages)
{
    struct rig *rig = begin(state, "x");
    rig_disconnect(rig, 0);
    assert_int_equal(recorder_settled_once(&rig->r, 3, POSTBAG_ELINK), 3);
    cork(rig, 0);
    broker_tell(rig->broker, "set hold=");
    rig_up(rig);
    rig_settle(rig, "x", 3, POSTBAG_OK, 0);
    assert_int_equal(sends, 2);
}

CASE(test_messages_stay_in_order_while_buffering_is_turned_on_and_off)
{
    struct rig *rig = begin(state, "x");
    broker_tell(rig->broker, "set hold=");
    for (uint32_t i = 3; i < 2000; i++) {
        if (i > 64)
            assert_true(recorder_wait(&rig->r, &rig->r.settled, i - 64));
        cork(rig, i % 23 > 4);
        assert_ok(rig_send(rig, "x", i));
    }
    expect_in_order(rig, 2000);
}

int main(void)
{
    if (sem_init(&stopped, 0, 0) != 0 || sem_init(&goes_on, 0, 0) != 0)
        return 1;
    return run_cases();
}
