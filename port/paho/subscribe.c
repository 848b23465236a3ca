/* SPDX-License-Identifier: MIT */
/*
 * Sends SUBSCRIBE and UNSUBSCRIBE, and handles their answers.
 *
 * The engine may make a request while others are pending, and may do so from the
 * event `up`.  It gets the event `subscribed` once all requests are answered.
 *
 * A *two-way* filter is one whose topics are forwarded in both directions between
 * two brokers.  Such a filter may be subscribed twice: see subscribe_twice().
 *
 * Each call that subscribes to two-way filters starts a new *round*.  We put the
 * round's number into the upper bits of each Subscription Identifier.  The broker
 * attaches the Subscription Identifier to each matching message when it queues the
 * message.  So if a message arrives with the number of an earlier round, it has
 * waited in the broker's session since that round.
 */
#include <stdio.h>
#include <string.h>
#include <time.h>

#include "paho_transport.h"

#define SUBACK_REFUSED 0x80

enum { SEND_RETAINED = 0, SEND_RETAINED_IF_NEW = 1, SEND_NO_RETAINED = 2 };

/* A Subscription Identifier is round * IDS_PER_ROUND plus a number for the filter.
 * With these limits, its encoding fits in three bytes. */
enum { IDS_PER_ROUND = 1 << 14, ROUNDS = 127 };

static void note_answer(struct paho *t)
{
    pthread_mutex_lock(&t->lock);
    t->round_state = ROUND_ANSWERED;
    pthread_mutex_unlock(&t->lock);
}

static void refused(struct paho *t, int reason)
{
    char text[TEXT_BYTES];
    (void)snprintf(text, sizeof(text),
        "the broker refused a subscription: 0x%02x (%s)", (unsigned)reason,
        postbag_reason_text(reason, 0));
    postbag__paho_link_drop(t, POSTBAG_EREFUSED, reason, text);
}

/* Handles a SUBACK or UNSUBACK, and notifies the engine once all requests are
 * answered.
 *
 * All filters from postbag__paho_subscribe share t->plain, which cannot hold a
 * result for each filter.  So if the broker refuses such a filter, this function
 * reports the refusal by ending the connection.  It also ends the connection if
 * such a filter is granted only QoS 0, because QoS 0 can lose commands. */
static void answered(struct postbag_subscription *request, int reason)
{
    struct paho *t = request->transport_data;
    if (request == &t->plain && reason >= SUBACK_REFUSED) {
        refused(t, reason);
        return;
    }
    if (request == &t->plain && reason < 1) {
        postbag__paho_link_drop(t, POSTBAG_EREFUSED, reason,
            "the broker granted only QoS 0 for a subscription (0x00)");
        return;
    }
    request->reason = reason;
    if (request->is_bridge == POSTBAG_TWO_WAY)
        note_answer(t);
    pthread_mutex_lock(&t->lock);
    unsigned is_last = --t->ungranted == 0;
    pthread_mutex_unlock(&t->lock);
    if (is_last)
        t->up->subscribed(t->up->ctx, t->request.generation);
}

/* Handles a SUBACK or UNSUBACK of MQTT 3.1.1.  An UNSUBACK has no reason code, so
 * 0 is used. */
static void on_granted(void *ctx, MQTTAsync_successData *d)
{
    struct postbag_subscription *request = ctx;
    answered(request, request->unsubscribe ? 0 : d->alt.qos);
}

static void on_granted5(void *ctx, MQTTAsync_successData5 *d)
{
    answered(ctx, (int)d->reasonCode);
}

/* Handles the broker's refusal of a request.  A code below SUBACK_REFUSED means
 * that the connection died.  Another callback reports that loss, so such a code is
 * ignored here. */
static void on_refused(void *ctx, MQTTAsync_failureData *d)
{
    if (d->code >= SUBACK_REFUSED)
        answered(ctx, d->code);
}

static void on_refused5(void *ctx, MQTTAsync_failureData5 *d)
{
    if ((int)d->reasonCode >= SUBACK_REFUSED)
        answered(ctx, (int)d->reasonCode);
}

static int expect_answers(struct paho *t, size_t count)
{
    pthread_mutex_lock(&t->lock);
    enum link_state state = t->state;
    if (state == LINK_UP)
        t->ungranted += count;
    pthread_mutex_unlock(&t->lock);
    if (state == LINK_UP)
        return POSTBAG_OK;
    return state == LINK_LOST ? POSTBAG_ELINK : POSTBAG_ESTATE;
}

/* Returns the filter's part of its Subscription Identifier, an even number.
 * Messages that wait in the broker's session keep their old identifiers, so a
 * filter's number must not change when other filters are added or removed.  The
 * number is therefore a hash of the filter's text. */
static unsigned even_id(const char *filter)
{
    uint32_t hash = 2166136261u; /* FNV-1a */
    for (; *filter != '\0'; filter++)
        hash = (hash ^ (unsigned char)*filter) * 16777619u;
    return 2 * (hash % 8191 + 1);
}

unsigned postbag__paho_arrived_filter(
    struct postbag_transport *base, unsigned *is_replay)
{
    const struct paho *t = postbag__paho_of(base);
    *is_replay = t->arrived_retain &&
                 (!postbag__paho_is_v5(t) || t->arrived_filter_id % 2 == 1);
    return (t->arrived_filter_id % IDS_PER_ROUND + 1) / 2;
}

unsigned postbag__paho_replay_hints(
    struct postbag_transport *base, unsigned is_message)
{
    struct paho *t = postbag__paho_of(base);
    unsigned hints = postbag__paho_is_v5(t) && !t->has_filter_ids
                         ? POSTBAG_HINT_NEW_ONLY
                         : 0;
    unsigned is_replay;
    if (!is_message)
        return hints;
    if (postbag__paho_arrived_filter(base, &is_replay) != 0)
        hints |= POSTBAG_HINT_HAS_ID;
    pthread_mutex_lock(&t->lock);
    if (t->round_state == ROUND_ANSWERED)
        hints |= POSTBAG_HINT_ANSWERED;
    /* Flag a message that the broker queued for an earlier subscription.  The
     * message's Subscription Identifier contains the number that begin_round chose
     * for that subscription.  The subscription is an earlier one if that number
     * differs from t->round, or if this connection has not begun a round yet.
     *
     * begin_round never chooses 0.  So an identifier with round 0 comes from
     * another program or from the broker itself, and is not flagged. */
    unsigned round = t->arrived_filter_id / IDS_PER_ROUND;
    if (round != 0 && (round != t->round || t->round_state == ROUND_NONE))
        hints |= POSTBAG_HINT_OLD_ID;
    pthread_mutex_unlock(&t->lock);
    return is_replay ? hints | POSTBAG_HINT_REPLAY : hints;
}

/* Advances the round number, which goes into the Subscription Identifiers of the
 * next requests.  The first number comes from the clock, so that it seldom equals
 * the last one that an earlier process used. */
static void begin_round(struct paho *t)
{
    struct timespec now = {0};
    (void)clock_gettime(CLOCK_MONOTONIC, &now);
    pthread_mutex_lock(&t->lock);
    t->round = (t->round != 0 ? t->round : (unsigned)now.tv_nsec) % ROUNDS + 1;
    t->round_state = ROUND_SENT;
    pthread_mutex_unlock(&t->lock);
}

/* The result borrows `property`. */
static MQTTProperties with_id(MQTTProperty *property, uint32_t id)
{
    property->identifier = MQTTPROPERTY_CODE_SUBSCRIPTION_IDENTIFIER;
    property->value.integer4 = id;
    return (MQTTProperties){
        .count = 1, .max_count = 1, .length = 4, .array = property};
}

static void on_first_granted(void *ctx, MQTTAsync_successData5 *d)
{
    (void)d;
    note_answer(ctx);
}

/* Subscribes to a two-way filter so that a replay can be recognized.  A replay is a
 * stored retained message that the broker sends after a SUBSCRIBE.  The RETAIN flag
 * alone does not identify a replay.  We subscribe with Retain As Published, so a
 * new message can have that flag too.
 *
 * The filter is therefore subscribed twice:
 * - The first SUBSCRIBE asks for the replay, and has an odd Subscription
 *   Identifier.
 * - The second replaces that subscription at once.  It asks for no replay, and has
 *   the next even identifier, which new messages then carry.
 *
 * So a retained message with an odd identifier is taken for a replay.  The engine
 * gets only the second SUBACK. */
static int subscribe_twice(struct paho *t, const char *filter, int qos,
    MQTTAsync_responseOptions *second)
{
    MQTTAsync_responseOptions first = MQTTAsync_responseOptions_initializer;
    MQTTProperty id = {0};
    first.context = t;
    first.onSuccess5 = on_first_granted;
    first.properties =
        with_id(&id, t->round * IDS_PER_ROUND + even_id(filter) - 1);
    first.subscribeOptions = second->subscribeOptions;
    first.subscribeOptions.retainHandling = SEND_RETAINED;
    int rc = MQTTAsync_subscribe(t->handle, filter, qos, &first);
    if (rc != MQTTASYNC_SUCCESS)
        return rc;
    id.value.integer4++;
    second->properties = first.properties;
    second->subscribeOptions.retainHandling = SEND_NO_RETAINED;
    return MQTTAsync_subscribe(t->handle, filter, qos, second);
}

/* Sends a SUBSCRIBE or UNSUBSCRIBE.  Each filter gets its own packet, to avoid two
 * bugs that Paho has with several filters in one packet: it reports a refusal as
 * success, and it leaks the subscribe options if the connection dies. */
static int send_request(struct paho *t, const char *filter,
    struct postbag_subscription *request, uint32_t id)
{
    MQTTProperty property = {0};
    MQTTAsync_responseOptions r = MQTTAsync_responseOptions_initializer;
    unsigned is_two_way = request->is_bridge == POSTBAG_TWO_WAY;
    r.context = request;
    if (postbag__paho_is_v5(t)) {
        r.onSuccess5 = on_granted5;
        r.onFailure5 = on_refused5;
        r.subscribeOptions.retainAsPublished = request->is_bridge != 0;
        r.subscribeOptions.retainHandling =
            request->is_bridge ? SEND_RETAINED_IF_NEW : SEND_RETAINED;
        /* Omit No Local for a shared subscription, where it would be a protocol
         * error. */
        r.subscribeOptions.noLocal =
            is_two_way && strncmp(filter, "$share/", strlen("$share/")) != 0;
        if (id != 0 && t->has_filter_ids)
            r.properties = with_id(&property, id);
    } else {
        r.onSuccess = on_granted;
        r.onFailure = on_refused;
    }
    if (pthread_rwlock_tryrdlock(&t->handle_in_use) != 0)
        return POSTBAG_ELINK;
    int rc;
    if (request->unsubscribe)
        rc = MQTTAsync_unsubscribe(t->handle, filter, &r);
    else if (is_two_way && t->has_filter_ids)
        rc = subscribe_twice(t, filter, !request->qos0, &r);
    else
        rc = MQTTAsync_subscribe(t->handle, filter, !request->qos0, &r);
    pthread_rwlock_unlock(&t->handle_in_use);
    int err = postbag__paho_link_result(t, "subscribe", rc);
    /* If the connection is lost, return OK.  The engine gets the cause with the
     * event `lost`, and an error here would hide that cause. */
    return postbag__paho_link_state(t) == LINK_LOST ? POSTBAG_OK : err;
}

int postbag__paho_subscribe(
    struct postbag_transport *base, const char *const *filters, size_t count)
{
    struct paho *t = postbag__paho_of(base);
    int err = expect_answers(t, count);
    t->plain.transport_data = t;
    for (size_t i = 0; i < count && err == POSTBAG_OK; i++)
        err = send_request(t, filters[i], &t->plain, 0);
    return err;
}

int postbag__paho_update_with_ids(struct postbag_transport *base,
    struct postbag_subscription *list, const uint32_t *ids, size_t count)
{
    struct paho *t = postbag__paho_of(base);
    int err = expect_answers(t, count);
    for (size_t i = 0; i < count; i++) {
        if (list[i].is_bridge == POSTBAG_TWO_WAY) {
            begin_round(t);
            break;
        }
    }
    for (size_t i = 0; i < count && err == POSTBAG_OK; i++) {
        list[i].transport_data = t;
        err =
            send_request(t, list[i].filter, &list[i], ids != NULL ? ids[i] : 0);
    }
    return err;
}

int postbag__paho_update_subscriptions(struct postbag_transport *base,
    struct postbag_subscription *list, size_t count)
{
    return postbag__paho_update_with_ids(base, list, NULL, count);
}
