/* SPDX-License-Identifier: MIT */
/* A mock transport with the required functions. */
#include <stdio.h>
#include <string.h>

#include "firmware.h"

static int mock_connect(struct postbag_transport *base,
    const struct postbag_connect *c, const struct postbag_transport_events *up)
{
    struct mock_transport *t = (struct mock_transport *)base;
    const struct postbag_link link = {.mqtt_version = 5};

    t->events = up;
    t->generation = c->generation;
    up->up(up->ctx, c->generation, &link);
    return POSTBAG_OK;
}

static int mock_send(struct postbag_transport *base,
    const struct postbag_frame *f, uint32_t token)
{
    struct mock_transport *t = (struct mock_transport *)base;

    (void)printf("sent %s %.*s %s %.*s\n", f->topic, (int)f->payload_len,
        (const char *)f->payload,
        f->content_type == NULL ? "-" : f->content_type,
        f->correlation_len == 0 ? 1 : (int)f->correlation_len,
        f->correlation_len == 0 ? "-" : (const char *)f->correlation);
    t->events->settled(t->events->ctx, token, POSTBAG_OK, 0, NULL);
    return POSTBAG_OK;
}

static int mock_subscribe(
    struct postbag_transport *base, const char *const *filters, size_t count)
{
    struct mock_transport *t = (struct mock_transport *)base;

    for (size_t i = 0; i < count; i++)
        (void)printf("subscribed %s\n", filters[i]);
    t->is_subscribed = 1;
    t->events->subscribed(t->events->ctx, t->generation);
    return POSTBAG_OK;
}

static void mock_disconnect(struct postbag_transport *base, unsigned abort)
{
    (void)abort;
    ((struct mock_transport *)base)->events = NULL;
}

static void mock_destroy(struct postbag_transport *base)
{
    ((struct mock_transport *)base)->is_destroyed = 1;
}

void mock_transport_init(struct mock_transport *t)
{
    static struct {
        struct postbag_transport_ops ops;
        unsigned char guard[GUARD_BYTES];
    } table;

    table.ops = (struct postbag_transport_ops){
        .struct_size = sizeof(table.ops),
        .connect = mock_connect,
        .send = mock_send,
        .subscribe = mock_subscribe,
        .disconnect = mock_disconnect,
        .destroy = mock_destroy,
    };
    memset(table.guard, GUARD, sizeof(table.guard));
    *t = (struct mock_transport){.base.ops = &table.ops};
}
