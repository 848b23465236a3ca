/* SPDX-License-Identifier: MIT */
/* See sink.h. */
#include "cmd/sink.h"

#include "postbag/linux.h"

static int64_t read_clock(void *ctx)
{
    return ((struct sink *)ctx)->now_us;
}

static unsigned skip_wait(void *ctx, struct postbag_wake *w, int64_t until_us)
{
    (void)w;
    (void)until_us;
    ((struct sink *)ctx)->now_us += 1000;
    return POSTBAG_WOKEN;
}

static int connect_at_once(struct postbag_transport *t,
    const struct postbag_connect *c, const struct postbag_transport_events *up)
{
    const struct postbag_link link = {.mqtt_version = 5};
    struct sink *s = (struct sink *)t;

    if (s->is_offline)
        return POSTBAG_ELINK;
    s->up = up;
    up->up(up->ctx, c->generation, &link);
    return POSTBAG_OK;
}

static int acknowledge(
    struct postbag_transport *t, const struct postbag_frame *f, uint32_t token)
{
    const struct postbag_transport_events *up = ((struct sink *)t)->up;

    (void)f;
    up->settled(up->ctx, token, POSTBAG_OK, 0, NULL);
    return POSTBAG_OK;
}

static void disconnect(struct postbag_transport *t, unsigned abort)
{
    (void)t;
    (void)abort;
}

static void destroy(struct postbag_transport *t)
{
    (void)t;
}

void sink_init(struct sink *s)
{
    static const struct postbag_transport_ops ops = {.struct_size = sizeof(ops),
        .connect = connect_at_once,
        .send = acknowledge,
        .disconnect = disconnect,
        .destroy = destroy};

    /* The clock starts at one day after boot.  SQLite stores small integers in
     * fewer bytes, so times near 0 would make the rows smaller than usual. */
    *s = (struct sink){.transport = {&ops},
        .port = *postbag_linux_port(),
        .now_us = INT64_C(86400) * 1000000};
    /* The Linux port's own functions ignore ctx, so we can use ctx to point at
     * the sink. */
    s->port.ctx = s;
    s->port.mono_us = read_clock;
    s->port.wait = skip_wait;
}
