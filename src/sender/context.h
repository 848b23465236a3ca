/* SPDX-License-Identifier: MIT */
/* What all parts of the sender share.  It holds no delivery state. */
#ifndef POSTBAG_SRC_SENDER_CONTEXT_H
#define POSTBAG_SRC_SENDER_CONTEXT_H

#include "mqtt/link.h"
#include "mqtt/profile.h"
#include "outbox/held_store.h"
#include "outbox/lease.h"
#include "outbox/outbox_store.h"
#include "outbox/room.h"
#include "outbox/wire_form.h"

struct sender_context {
    struct db *db;
    struct shared *shared;
    const struct postbag_port *port;
    const struct log *log;
    struct lease *lease;
    struct link *link;
    const struct postbag_config *config;
    const struct postbag_profile *profile;
    int is_pipelined; /* option key_order */
    uint8_t boot[16];
    struct arena arena; /* the row that was fetched last */
    struct outbox_store outbox;
    struct lost_store lost;
    struct held_store held;
    struct room room;
};

static inline int64_t sender_now_us(const struct sender_context *ctx)
{
    return ctx->port->mono_us(ctx->port->ctx);
}

static inline int64_t sender_wall_ms(const struct sender_context *ctx)
{
    return ctx->port->wall_ms(ctx->port->ctx);
}

static inline struct wire_rules sender_rules(
    const struct sender_context *ctx, unsigned mqtt_version)
{
    return (struct wire_rules){.raw_topics = ctx->config->raw_topics,
        .receipt_topics = ctx->config->receipt_topics,
        .source = ctx->config->source,
        .profile = ctx->profile,
        .mqtt_version = mqtt_version};
}

/* The monotonic time `ms` from now. */
static inline struct due sender_due_in(
    const struct sender_context *ctx, int64_t ms)
{
    return (struct due){
        .boot = ctx->boot, .ms = sender_now_us(ctx) / 1000 + ms};
}

#endif
