/* SPDX-License-Identifier: MIT */
/* Tests the transport operations that forwarding between brokers needs: PUBACKs
   that are sent later on request, and subscriptions that do not echo the
   client's own messages. */
#include <errno.h>
#include <poll.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <sys/uio.h>
#include <unistd.h>

#include "paho_rig.h"
#include "unit.h"

#define CASE(name) CASE_WITH(NULL, rig_tear_down, name)

enum { PATIENCE_MS = 10000, LARGE_BYTES = 16 << 20 };

/* These let a test stop Paho in the middle of a packet. While `stalls` is set, the
 * writev below watches for a large packet that is written only in part. It stores
 * that socket in `stalled_fd`, and makes further writes to it fail with EAGAIN. */
static atomic_int stalls, stalled_fd = -1;

ssize_t writev(int fd, const struct iovec *parts, int count)
{
    if (fd >= 0 && fd == stalled_fd && stalls) {
        errno = EAGAIN;
        return -1;
    }
    ssize_t written = postbag_paho_writev(fd, parts, count);
    if (stalls && written > 0 && written < LARGE_BYTES && count > 0 &&
        parts[count - 1].iov_len == LARGE_BYTES)
        stalled_fd = fd;
    return written;
}

static int acknowledge(struct rig *rig, size_t count)
{
    return rig->transport->ops->acknowledge(rig->transport, count);
}

/* Returns the number of PUBACKs that the broker has received.  It first
   publishes a message and waits for the result, so that the broker has read all
   earlier packets. */
static size_t pubacks_so_far(struct rig *rig)
{
    rig_settle(rig, "mark", rig->r.settled, POSTBAG_OK, 0);
    return broker_count(rig->broker, " < PUBACK");
}

static struct rig *receive_three(void **state)
{
    struct rig *rig = rig_fake((const char *const[]){NULL});

    *state = rig;
    assert_ok(postbag_paho_new(&rig->transport, &rig->config, NULL));
    assert_int_equal(rig->transport->ops->defer_pubacks(rig->transport, 1), 1);
    rig->connect.session_expiry_s = 60;
    rig_up(rig);
    for (int i = 0; i < 3; i++)
        broker_tell(rig->broker, "publish t %d", i);
    assert_true(recorder_wait(&rig->r, &rig->r.arrivals, 3));
    return rig;
}

CASE(test_deferred_pubacks_are_sent_in_order_on_request)
{
    struct rig *rig = receive_three(state);

    assert_int_equal(pubacks_so_far(rig), 0);
    assert_ok(acknowledge(rig, 2));
    assert_int_equal(pubacks_so_far(rig), 2);
    rig_disconnect(rig, 0);
    /* This acknowledgement comes after the disconnect, so it is too late.  It must
       not be applied to a message of the next connection. */
    assert_ok(acknowledge(rig, 1));
    rig_up(rig);
    assert_true(recorder_wait(&rig->r, &rig->r.arrivals, 4));
    assert_string_equal(rig->r.payload, "2");
    assert_int_equal(pubacks_so_far(rig), 2);
    assert_ok(acknowledge(rig, 1));
    assert_int_equal(pubacks_so_far(rig), 3);
}

CASE(test_pubacks_do_not_interrupt_a_partial_write)
{
    struct rig *rig = receive_three(state);
    char *payload = calloc(1, LARGE_BYTES);
    const struct postbag_frame large = {
        .topic = "large", .payload = payload, .payload_len = LARGE_BYTES};

    assert_non_null(payload);
    broker_pause(rig->broker);
    stalls = 1;
    assert_ok(rig->transport->ops->send(rig->transport, &large, 0));
    for (int ms = 0; stalled_fd < 0 && ms < PATIENCE_MS; ms++)
        (void)usleep(1000);
    broker_resume(rig->broker);
    struct pollfd room = {.fd = stalled_fd, .events = POLLOUT};
    assert_int_equal(poll(&room, 1, PATIENCE_MS), 1);
    int err = acknowledge(rig, 3);
    stalls = 0;
    assert_int_equal(err, POSTBAG_EAGAIN);
    assert_true(recorder_wait(&rig->r, &rig->r.settled, 1));
    assert_int_equal(recorder_settled_once(&rig->r, 1, POSTBAG_OK), 1);
    assert_ok(acknowledge(rig, 0));
    assert_int_equal(pubacks_so_far(rig), 3);
    free(payload);
}

static unsigned filters[8], replays[8], seen;

static void note_filter(void *ctx, const struct postbag_frame *f)
{
    struct postbag_transport *t = ((struct rig *)ctx)->transport;

    (void)f;
    if (seen < 8)
        filters[seen] = t->ops->arrived_filter(t, &replays[seen]);
    seen++;
}

static void send_retained(struct rig *rig, const char *payload)
{
    const struct postbag_frame f = {
        .topic = "a/b", .payload = payload, .payload_len = 1, .retain = 1};
    unsigned token = rig->r.settled;

    assert_ok(rig->transport->ops->send(rig->transport, &f, token));
    assert_true(recorder_wait(&rig->r, &rig->r.settled, token + 1));
}

CASE(test_two_way_subscription_marks_retained_values_sent_on_subscribe)
{
    struct rig *rig = rig_mosquitto(state, NULL);
    struct postbag_subscription list[] = {
        {.filter = "a/#", .is_bridge = POSTBAG_TWO_WAY},
        {.filter = "+/b", .is_bridge = POSTBAG_TWO_WAY}};
    struct rig other = {.config = rig->config, .connect = rig->connect};

    rig->r.on_arrived = note_filter;
    rig->r.on_arrived_ctx = rig;
    rig_up(rig);
    send_retained(rig, "1");
    assert_ok(
        rig->transport->ops->update_subscriptions(rig->transport, list, 2));
    assert_true(recorder_wait(&rig->r, &rig->r.subscribed, 1));
    send_retained(rig, "2");
    assert_int_equal(rig->r.arrivals, 2);
    assert_true(replays[0] && replays[1]);
    assert_true(filters[0] != 0 && filters[1] != 0 && filters[0] != filters[1]);

    other.config.client_id = "other";
    recorder_init(&other.r);
    rig_up(&other);
    send_retained(&other, "3");
    rig_disconnect(&other, 0);
    other.transport->ops->destroy(other.transport);
    recorder_destroy(&other.r);
    assert_true(recorder_wait(&rig->r, &rig->r.arrivals, 3));
    assert_string_equal(rig->r.payload, "3");
    assert_int_equal(replays[2], 0);
    assert_true(filters[2] == filters[0] || filters[2] == filters[1]);
}

int main(void)
{
    return run_cases();
}
