/* SPDX-License-Identifier: MIT */
/*
 * Passes incoming messages to the engine.  The callbacks run on Paho's receiving
 * thread, one message after the other.
 *
 * Paho sends the PUBACK as soon as on_message returns, even after a failure.  So
 * the engine's callback `arrived` must have stored the message by then.  If storing
 * fails, we shut the socket down before on_message returns.  The PUBACK is then
 * never sent, and the broker resends the message on the next connection.
 *
 * After that shutdown, Paho may still find messages in its buffers or in OpenSSL's.
 * We do not pass these to the engine.  They get no PUBACK either, so the broker
 * resends them too.
 *
 * on_message always returns 1.  If it returned 0, Paho would keep the message but
 * still acknowledge it.  Paho would also acknowledge later messages before we have
 * seen them (Paho issues 564 and 1345).
 *
 * Two workarounds hold a PUBACK back in other ways:
 * - workarounds/withhold.c, if the connection must stay open;
 * - workarounds/deferred_pubacks.c, to store several messages in one commit.
 */
#include <stdlib.h>
#include <string.h>

#include "paho_transport.h"

/* Holds NUL-terminated copies of an incoming message's strings, because Paho's
 * strings have no NUL.  The copies last until the engine's `arrived` callback
 * returns. */
struct texts {
    struct postbag_property *users; /* also the start of the allocation */
    char *next;
};

/* Returns the size of a NUL-terminated copy of `s`.  MQTT forbids a NUL inside a
 * string, but a broker may pass one on.  The copy replaces each such NUL with the
 * two bytes of POSTBAG_ENCODED_NUL, so that the string does not end early. */
static size_t copy_bytes(const MQTTLenString *s)
{
    size_t bytes = (size_t)s->len + 1;
    for (int i = 0; i < s->len; i++)
        bytes += s->data[i] == '\0';
    return bytes;
}

static size_t text_bytes(const MQTTProperty *p)
{
    switch (MQTTProperty_getType(p->identifier)) {
    case MQTTPROPERTY_TYPE_UTF_8_STRING_PAIR:
        return copy_bytes(&p->value.data) + copy_bytes(&p->value.value);
    case MQTTPROPERTY_TYPE_UTF_8_ENCODED_STRING:
        return copy_bytes(&p->value.data);
    default:
        return 0;
    }
}

static int make_room(
    struct texts *x, const MQTTLenString *topic, const MQTTProperties *p)
{
    size_t users = 0;
    size_t bytes = copy_bytes(topic);
    for (int i = 0; i < p->count; i++) {
        users += p->array[i].identifier == MQTTPROPERTY_CODE_USER_PROPERTY;
        bytes += text_bytes(&p->array[i]);
    }
    size_t table = users * sizeof(*x->users);
    x->users = malloc(table + bytes);
    if (x->users == NULL)
        return POSTBAG_ENOMEM;
    x->next = (char *)x->users + table;
    return POSTBAG_OK;
}

static const char *copy_text(struct texts *x, const MQTTLenString *s)
{
    char *text = x->next;
    for (int i = 0; i < s->len; i++)
        if (s->data[i] == '\0')
            x->next = stpcpy(x->next, POSTBAG_ENCODED_NUL);
        else
            *x->next++ = s->data[i];
    *x->next++ = '\0';
    return text;
}

static void take_property(
    struct postbag_frame *f, struct texts *x, const MQTTProperty *p)
{
    /* The cast avoids a compiler warning about missing cases.  Most property codes
     * do not apply to a PUBLISH. */
    switch ((unsigned)p->identifier) {
    case MQTTPROPERTY_CODE_PAYLOAD_FORMAT_INDICATOR:
        f->is_text = p->value.byte != 0;
        break;
    case MQTTPROPERTY_CODE_MESSAGE_EXPIRY_INTERVAL:
        /* The broker rounds the time down, so 0 means less than a second.  Use 1,
         * because an expiry_s of 0 would mean that the message never expires. */
        f->expiry_s = p->value.integer4 > 0 ? p->value.integer4 : 1;
        break;
    case MQTTPROPERTY_CODE_CONTENT_TYPE:
        f->content_type = copy_text(x, &p->value.data);
        break;
    case MQTTPROPERTY_CODE_RESPONSE_TOPIC:
        f->response_topic = copy_text(x, &p->value.data);
        break;
    case MQTTPROPERTY_CODE_CORRELATION_DATA:
        f->correlation = p->value.data.data;
        f->correlation_len = (size_t)p->value.data.len;
        break;
    case MQTTPROPERTY_CODE_USER_PROPERTY:
        x->users[f->property_count].name = copy_text(x, &p->value.data);
        x->users[f->property_count].value = copy_text(x, &p->value.value);
        f->property_count++;
        break;
    default:
        break;
    }
}

/* Returns the message's lowest Subscription Identifier, or 0 if it has none.  A
 * message that matches several filters may list their identifiers in any order.
 * Taking the lowest makes the result independent of that order. */
static unsigned lowest_filter_id(const MQTTProperties *p)
{
    unsigned lowest = 0;
    for (int i = 0; i < p->count; i++) {
        const MQTTProperty *one = &p->array[i];
        if (one->identifier == MQTTPROPERTY_CODE_SUBSCRIPTION_IDENTIFIER &&
            (lowest == 0 || one->value.integer4 < lowest))
            lowest = one->value.integer4;
    }
    return lowest;
}

static int hand_up(
    struct paho *t, const MQTTLenString *topic, const MQTTAsync_message *m)
{
    struct texts x = {0};
    struct postbag_frame f = {
        .payload = m->payload,
        .payload_len = (size_t)m->payloadlen,
        .retain = m->retained != 0,
        .dup = m->dup != 0,
    };
    if (make_room(&x, topic, &m->properties) != POSTBAG_OK)
        return POSTBAG_ENOMEM;
    f.topic = copy_text(&x, topic);
    for (int i = 0; i < m->properties.count; i++)
        take_property(&f, &x, &m->properties.array[i]);
    f.properties = x.users;
    t->arrived_qos = (unsigned)m->qos;
    t->arrived_id = (unsigned)m->msgid;
    t->arrived_filter_id = lowest_filter_id(&m->properties);
    t->arrived_retain = f.retain;
    int err = t->up->arrived(t->up->ctx, t->request.generation, &f);
    free(x.users);
    return err;
}

unsigned postbag__paho_arrived_qos(struct postbag_transport *base)
{
    return postbag__paho_of(base)->arrived_qos;
}

uint32_t postbag__paho_arrived_subscription(struct postbag_transport *base)
{
    return postbag__paho_of(base)->arrived_filter_id;
}

int postbag__paho_on_message(
    void *ctx, char *topic, int topic_len, MQTTAsync_message *m)
{
    struct paho *t = ctx;
    /* Paho may pass a topic_len of 0, which means that the topic is a C string. */
    const MQTTLenString name = {
        topic_len > 0 ? topic_len : (int)strlen(topic), topic};
    postbag__paho_path_note_packet(t);
    if (!postbag__paho_socket_is_shut(t) && hand_up(t, &name, m) < 0)
        postbag__paho_link_drop(t, POSTBAG_ELINK, 0,
            "could not store an incoming message; the broker will resend it");
    MQTTAsync_freeMessage(&m);
    MQTTAsync_free(topic);
    return 1;
}
