/* SPDX-License-Identifier: MIT */
#include "mock_broker.h"

#include "base/topicfilter.h"
#include "unit.h"

const char *const topic_names[TOPICS] = {
    "up/a", "down/a", "set/a", "set/b", "set/c", "set/d"};

static struct mock_broker *broker_of(struct postbag_transport *t)
{
    return (struct mock_broker *)t;
}

static void enqueue(struct mock_broker *b, struct message m, unsigned is_replay)
{
    assert_true(b->queued < QUEUE_MAX);
    m.round = b->round;
    m.is_replay = is_replay;
    b->queue[b->queued++] = m;
}

void mock_publish(struct mock_broker *b, struct message m, int is_kept)
{
    if (m.retain)
        b->retained[m.topic] = m.value != 0 ? m : (struct message){0};
    if (is_kept && b->is_subscribed[m.topic])
        enqueue(b, m, 0);
}

void mock_cut(struct mock_broker *b)
{
    struct mock_connection *l = &b->link;

    if (l->state != CONNECTING && l->state != OPEN)
        return;
    l->state = BROKEN;
    l->events->lost(l->events->ctx, l->generation, POSTBAG_ELINK, 0, "cut");
}

void mock_lose_session(struct mock_broker *b)
{
    mock_cut(b);
    b->has_session = 0;
    b->queued = 0;
    memset(b->is_subscribed, 0, sizeof(b->is_subscribed));
}

static void answer_requests(struct mock_broker *b)
{
    struct mock_connection *l = &b->link;

    b->round += l->requests[0].is_bridge != 0;
    for (size_t i = 0; i < l->request_count; i++) {
        l->requests[i].reason = 1;
        for (int t = 0; t < TOPICS; t++) {
            if (!postbag__filter_matches(l->requests[i].filter, topic_names[t]))
                continue;
            if (b->retained[t].serial != 0 && b->replay_mode != SENDS_NONE &&
                (b->replay_mode != HAS_NO_IDS || !b->is_subscribed[t]))
                enqueue(b, b->retained[t], 1);
            b->is_subscribed[t] = 1;
        }
    }
    l->request_count = 0;
    l->is_answered = 1;
    l->events->subscribed(l->events->ctx, l->generation);
}

static void hand_over(struct mock_broker *b)
{
    struct mock_connection *l = &b->link;
    const struct message *m = &l->current;
    static int payload[2049];
    char serial[16];
    struct postbag_property list[3] = {{"serial", serial}};
    size_t count = 1;

    l->current = b->queue[l->handed];
    b->queue[l->handed++].dup = 1;
    payload[0] = m->value;
    (void)snprintf(serial, sizeof(serial), "%d", m->serial);
    if (m->sequence[0] != '\0')
        list[count++] = (struct postbag_property){"sequence", m->sequence};
    if (m->mark[0] != '\0')
        list[count++] = (struct postbag_property){"postbagin", m->mark};
    const struct postbag_frame f = {.topic = topic_names[m->topic],
        .payload = payload,
        .payload_len = m->is_large     ? sizeof(payload)
                       : m->value != 0 ? sizeof(m->value)
                                       : 0,
        .properties = list,
        .property_count = count,
        .retain = m->retain,
        .dup = m->dup};
    assert_ok(l->events->arrived(l->events->ctx, l->generation, &f));
}

static void take_send(struct mock_broker *b)
{
    struct mock_connection *l = &b->link;
    const struct message m = l->sends[0];
    int reason = b->puback_reason(b, &m);

    if (reason == 0)
        mock_publish(b, m, b->ignores_no_local);
    if (reason == 0 || b->refusal_mode != DISCONNECT) {
        memmove(l->sends, l->sends + 1, --l->send_count * sizeof(m));
        l->events->settled(l->events->ctx, m.token,
            reason == 0 ? POSTBAG_OK : POSTBAG_EREFUSED, reason, NULL);
    }
    if (reason == 0 || b->refusal_mode == PUBACK)
        return;
    if (b->refusal_mode == PUBACK_AND_CLOSE) {
        mock_cut(b);
        return;
    }
    l->state = BROKEN;
    l->events->lost(
        l->events->ctx, l->generation, POSTBAG_EREFUSED, reason, "DISCONNECT");
}

static void take_burst(struct mock_broker *b)
{
    struct mock_connection *l = &b->link;

    for (size_t i = 0; i < l->send_count; i++) {
        if (b->puback_reason(b, &l->sends[i]) != 0) {
            mock_cut(b);
            return;
        }
        mock_publish(b, l->sends[i], b->ignores_no_local);
    }
    for (size_t i = 0; i < l->send_count; i++)
        l->events->settled(
            l->events->ctx, l->sends[i].token, POSTBAG_OK, 0, NULL);
    l->send_count = 0;
}

int mock_step(struct mock_broker *b, unsigned budget)
{
    struct mock_connection *l = &b->link;
    const struct postbag_link info = {
        .mqtt_version = 5, .session_present = b->has_session};
    int is_busy =
        l->state == CONNECTING ||
        (l->state == OPEN && l->request_count + l->send_count + b->queued > 0);

    if (b->is_unreachable)
        mock_cut(b);
    if (l->state == CONNECTING) {
        l->state = OPEN;
        b->has_session = 1;
        l->events->up(l->events->ctx, l->generation, &info);
    }
    for (; l->state == OPEN && budget > 0; budget--) {
        if (l->send_count > 0)
            (b->refusal_mode == CLOSE ? take_burst : take_send)(b);
        if (l->state != OPEN)
            break;
        if (l->handed < b->queued)
            hand_over(b);
        else if (l->request_count > 0 && l->send_count == 0)
            answer_requests(b);
    }
    return is_busy;
}

/* ---- the transport ---- */

/* Opens a connection, and decides what happens to the replays that are still
 * queued from the previous one. A replay is a retained message that the broker
 * sends after a SUBSCRIBE. The decision depends on replay_mode:
 * - KEEPS_ID: they stay, because they are still marked as replays.
 * - HAS_NO_IDS: they stay, because the broker will not replay their topics again.
 * - Any other mode: they are dropped, because the relay would mistake them for new
 *   messages. */
static int open_link(struct postbag_transport *t,
    const struct postbag_connect *c,
    const struct postbag_transport_events *events)
{
    struct mock_broker *b = broker_of(t);
    size_t count = b->queued;

    assert_int_equal(b->link.state, CLOSED);
    b->link = (struct mock_connection){
        .state = CONNECTING, .events = events, .generation = c->generation};
    b->queued = 0;
    for (size_t i = 0; i < count; i++)
        if (!b->queue[i].is_replay || b->replay_mode == KEEPS_ID ||
            b->replay_mode == HAS_NO_IDS)
            b->queue[b->queued++] = b->queue[i];
    return POSTBAG_OK;
}

static int send_frame(
    struct postbag_transport *t, const struct postbag_frame *f, uint32_t token)
{
    struct mock_connection *l = &broker_of(t)->link;
    struct message m = {.retain = f->retain, .token = token};

    while (m.topic < TOPICS - 1 && strcmp(topic_names[m.topic], f->topic) != 0)
        m.topic++;
    if (f->payload_len > 0)
        memcpy(&m.value, f->payload, sizeof(m.value));
    for (size_t i = 0; i < f->property_count; i++) {
        if (strcmp(f->properties[i].name, "serial") == 0)
            m.serial = (int)strtol(f->properties[i].value, NULL, 10);
        if (strcmp(f->properties[i].name, "postbagin") == 0)
            (void)snprintf(
                m.mark, sizeof(m.mark), "%s", f->properties[i].value);
        if (strcmp(f->properties[i].name, "sequence") == 0)
            (void)snprintf(
                m.sequence, sizeof(m.sequence), "%s", f->properties[i].value);
    }
    assert_true(l->send_count < COUNT(l->sends));
    l->sends[l->send_count++] = m;
    return POSTBAG_OK;
}

static void close_link(struct postbag_transport *t, unsigned abort)
{
    struct mock_connection *l = &broker_of(t)->link;

    (void)abort;
    for (size_t i = 0; i < l->send_count; i++)
        l->events->settled(
            l->events->ctx, l->sends[i].token, POSTBAG_ELINK, 0, NULL);
    l->state = CLOSED;
}

static int request(struct postbag_transport *t,
    struct postbag_subscription *list, size_t count)
{
    struct mock_connection *l = &broker_of(t)->link;

    l->requests = list;
    l->request_count = count;
    l->is_answered &= !list[0].is_bridge;
    return POSTBAG_OK;
}

static int acknowledge(struct postbag_transport *t, size_t count)
{
    struct mock_broker *b = broker_of(t);

    if (b->before_puback != NULL)
        b->before_puback();
    if (b->link.state != OPEN)
        return POSTBAG_OK;
    assert_true(count <= b->link.handed);
    b->link.handed -= count;
    b->queued -= count;
    memmove(b->queue, b->queue + count, b->queued * sizeof(b->queue[0]));
    return POSTBAG_OK;
}

static unsigned hints(struct postbag_transport *t, unsigned is_message)
{
    const struct mock_broker *b = broker_of(t);
    const struct message *m = &b->link.current;
    unsigned bits =
        is_message && b->link.is_answered ? POSTBAG_HINT_ANSWERED : 0;

    if (b->replay_mode == HAS_NO_IDS)
        return bits | POSTBAG_HINT_NEW_ONLY;
    if (!is_message || (m->is_replay && b->replay_mode == OMITS_ID))
        return bits;
    if (m->is_replay && b->replay_mode == KEEPS_ID)
        bits |= POSTBAG_HINT_REPLAY;
    if (m->round != b->round || !b->link.is_answered)
        bits |= POSTBAG_HINT_OLD_ID;
    return bits | POSTBAG_HINT_HAS_ID;
}

static unsigned filter(struct postbag_transport *t, unsigned *is_replay)
{
    *is_replay = hints(t, 1) & POSTBAG_HINT_REPLAY;
    return 0;
}

static unsigned qos(struct postbag_transport *t)
{
    (void)t;
    return 1;
}

static uint32_t expiry(struct postbag_transport *t)
{
    (void)t;
    return UINT32_MAX;
}

static int defer(struct postbag_transport *t, unsigned is_on)
{
    (void)t;
    return (int)is_on;
}

static int subscribe(
    struct postbag_transport *t, const char *const *filters, size_t count)
{
    (void)t;
    (void)filters;
    (void)count;
    return POSTBAG_ESTATE;
}

static void destroy(struct postbag_transport *t)
{
    (void)t;
}

struct postbag_transport *mock_transport(struct mock_broker *b)
{
    static const struct postbag_transport_ops ops = {.struct_size = sizeof(ops),
        .connect = open_link,
        .send = send_frame,
        .subscribe = subscribe,
        .disconnect = close_link,
        .destroy = destroy,
        .update_subscriptions = request,
        .arrived_qos = qos,
        .session_expiry = expiry,
        .arrived_filter = filter,
        .defer_pubacks = defer,
        .acknowledge = acknowledge,
        .replay_hints = hints};

    b->transport.ops = &ops;
    b->link.state = CLOSED;
    return &b->transport;
}
