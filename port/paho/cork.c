/* SPDX-License-Identifier: MIT */
/*
 * While PUBACKs come densely, a PUBLISH is given to Paho within the callback of
 * the next one.
 *
 * MQTTAsync_send takes the mutex that Paho's two threads hold for all they do.
 * A third thread that sends sleeps for it at each message, and while it reads
 * the next row the other two have nothing to do.  A callback has that mutex
 * already.  docs/benchmarks.md has the figures.
 *
 * Only the engine's thread adds to the queue.  One thread at a time hands over,
 * and a parcel stays in the queue until Paho has it: so none is overtaken.
 */
#include <stdlib.h>
#include <string.h>

#include "paho_transport.h"

struct parcel {
    struct parcel *next;
    struct publish publish;
    MQTTProperty properties[]; /* and behind them all bytes */
};

/* ---- a copy in one block ------------------------------------------------- */

static char *copy(char **at, const void *bytes, size_t len)
{
    char *begin = memcpy(*at, bytes, len);
    *at += len;
    return begin;
}

static void copy_string(char **at, MQTTLenString *s)
{
    s->data = copy(at, s->data, (size_t)s->len);
}

static MQTTProperty copy_property(char **at, MQTTProperty p)
{
    int type = MQTTProperty_getType(p.identifier);
    if (type >= MQTTPROPERTY_TYPE_BINARY_DATA)
        copy_string(at, &p.value.data);
    if (type == MQTTPROPERTY_TYPE_UTF_8_STRING_PAIR)
        copy_string(at, &p.value.value);
    return p;
}

static struct parcel *pack(const struct publish *m)
{
    size_t count = (size_t)m->properties.count;
    size_t topic = strlen(m->topic) + 1;
    size_t bytes = topic + m->payload_len + (size_t)m->properties.length;
    struct parcel *p =
        malloc(sizeof(*p) + count * sizeof(MQTTProperty) + bytes);
    if (p == NULL)
        return NULL;
    char *at = (char *)(p->properties + count);
    p->next = NULL;
    p->publish = *m;
    p->publish.topic = copy(&at, m->topic, topic);
    p->publish.payload = copy(&at, m->payload, m->payload_len);
    p->publish.properties.array = p->properties;
    for (size_t i = 0; i < count; i++)
        p->properties[i] = copy_property(&at, m->properties.array[i]);
    return p;
}

/* ---- the queue ----------------------------------------------------------- */

static unsigned is_empty(struct paho *t)
{
    pthread_mutex_lock(&t->lock);
    size_t count = t->cork.count;
    pthread_mutex_unlock(&t->lock);
    return count == 0;
}

static void append(struct cork *c, struct parcel *p)
{
    if (c->count++ == 0)
        c->first = p;
    else
        c->last->next = p;
    c->last = p;
}

static void drop_first(struct cork *c)
{
    struct parcel *p = c->first;
    c->first = p->next;
    c->count--;
    free(p);
}

/* The send has been accepted, so nobody can be told of an error but by the end
   of the connection.  That settles this one and those behind it. */
static void give(struct paho *t, const struct publish *m)
{
    if (postbag__paho_publish(t, m) != POSTBAG_OK)
        postbag__paho_link_drop(
            t, POSTBAG_ELINK, 0, "connection lost: Paho takes no message");
}

/* Since the socket was asked for these (send.c) the peer may have gone. */
void postbag__paho_cork_flush(struct paho *t)
{
    struct cork *c = &t->cork;
    if (is_empty(t) || postbag__paho_socket_ready(t) == POSTBAG_ELINK)
        return;
    pthread_mutex_lock(&t->lock);
    while (c->count > 0 && !c->is_flushing && t->state == LINK_UP) {
        const struct publish *m = &c->first->publish;
        c->is_flushing = 1;
        pthread_mutex_unlock(&t->lock);
        give(t, m);
        pthread_mutex_lock(&t->lock);
        c->is_flushing = 0;
        drop_first(c);
    }
    pthread_mutex_unlock(&t->lock);
}

void postbag__paho_cork_clear(struct paho *t)
{
    pthread_mutex_lock(&t->lock);
    while (t->cork.count > 0)
        drop_first(&t->cork);
    pthread_mutex_unlock(&t->lock);
}

/* ---- the engine's side --------------------------------------------------- */

int postbag__paho_cork_send(struct paho *t, const struct publish *m)
{
    if (!t->is_corked && is_empty(t))
        return postbag__paho_publish(t, m);
    struct parcel *p = pack(m);
    if (p == NULL)
        return POSTBAG_ENOMEM;
    pthread_mutex_lock(&t->lock);
    append(&t->cork, p);
    unsigned is_puback_due = t->used_slots > t->cork.count;
    pthread_mutex_unlock(&t->lock);
    if (!t->is_corked || !is_puback_due)
        postbag__paho_cork_flush(t);
    return POSTBAG_OK;
}

void postbag__paho_cork(struct postbag_transport *base, unsigned is_on)
{
    struct paho *t = postbag__paho_of(base);
    t->is_corked = is_on;
    if (!is_on)
        postbag__paho_cork_flush(t);
}
