/* SPDX-License-Identifier: MIT */
/* What all parts of the sender share.  It holds no delivery state. */
#ifndef POSTBAG_SRC_SENDER_CONTEXT_H
#define POSTBAG_SRC_SENDER_CONTEXT_H

#include "base/arena.h"
#include "base/config.h"
#include "base/log.h"
#include "base/shared.h"
#include "db/db.h"
#include "disk/disk.h"
#include "mqtt/link.h"
#include "outbox/dest.h"
#include "outbox/held_store.h"
#include "outbox/lease.h"
#include "outbox/retention.h"
#include "outbox/row.h"
#include "outbox/wire_form.h"

struct sender_context {
    struct db *db;
    struct shared *shared;
    const struct postbag_port *port;
    const struct log *log;
    struct lease *lease;
    struct retention *retention;
    struct link *link;
    /* Says why the device's name may be wrong; normally empty or NULL.  When the
     * broker refuses a message, the log line normally advises checking the broker's
     * ACL.  If this text is set, the advice is to check the device's name
     * too. */
    const char *name_mismatch;
    const struct postbag_config *config;
    /* The source of new messages: the option `source`, or else its default. */
    char source[SOURCE_BYTES];
    /* The source that names this relay by its client ID. */
    char own_source[SOURCE_BYTES];
    const struct postbag_profile *profile;
    int is_pipelined; /* option key_order is "pipelined" */
    uint8_t boot[16];
    struct arena arena; /* memory for the row that was fetched last */
    struct dest dest;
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
        .source = ctx->source,
        .profile = ctx->profile,
        .mqtt_version = mqtt_version};
}

static inline int sender_uses_receipts(const struct sender_context *ctx)
{
    return ctx->config->receipt_topic[0] != '\0';
}

/* Only rows that need a receipt are bundled, so bundles need receipts. */
static inline int sender_uses_bundles(const struct sender_context *ctx)
{
    return ctx->config->bundle_topic[0] != '\0' && sender_uses_receipts(ctx);
}

/* Returns 1 if the back end will be asked for a receipt for this row. */
static inline int sender_needs_receipt(
    const struct sender_context *ctx, const struct row *row)
{
    struct wire_rules rules;

    if (!sender_uses_receipts(ctx))
        return 0;
    rules = sender_rules(ctx, ctx->link->info.mqtt_version);
    return postbag__needs_receipt(&rules, row);
}

/* The monotonic time `ms` from now. */
static inline struct due sender_due_in(
    const struct sender_context *ctx, int64_t ms)
{
    return (struct due){
        .boot = ctx->boot, .ms = sender_now_us(ctx) / 1000 + ms};
}

#endif
