/* SPDX-License-Identifier: MIT */
/*
 * The inbound direction: steps the subscribing connection and its session, and
 * owns the receiver, which stores commands, and the workers, which run them.
 *
 * The inbox is called only through `ops`, which reception.c fills.  A direct
 * call would link it into every program that has an engine.
 */
#ifndef POSTBAG_SRC_INBOUND_H
#define POSTBAG_SRC_INBOUND_H

#include "engine/connection.h"
#include "engine/live.h"
#include "engine/redelivery.h"
#include "inbox/polling.h"
#include "inbox/qos0_queue.h"
#include "inbox/reply_queue.h"
#include "inbox/session.h"
#include "inbox/worker_pool.h"

struct inbound;

struct inbound_ops {
    /* Open the receiver and the workers, once all consumers are registered. */
    int (*prepare)(struct inbound *in, uint32_t max_payload);
    void (*free_consumers)(struct consumers *c);
    int (*queue_replies)(struct inbound *in, int64_t now_us, int did_change);
    void (*close_replies)(struct reply_queue *q);
    /* Call the rest only after prepare has succeeded. */
    void (*close)(struct inbound *in);
    void (*step)(struct inbound *in, enum link_change change, int64_t now_us);
    void (*flush)(struct inbound *in, int64_t now_us);
    int64_t (*deadline)(const struct inbound *in);
    void (*report)(const struct inbound *in, struct live_facts *facts);
    int (*start_workers)(struct worker_pool *pool);
    void (*stop_workers)(struct worker_pool *pool);
    int (*run_one)(struct worker_pool *pool, int *did_out);
};

struct inbound {
    const struct inbound_ops *ops; /* NULL until reception is installed */
    const struct engine_context *ctx;
    struct connection *connection;
    const struct consumers *consumers;
    struct session session;
    struct polling polling;
    struct redelivery redelivery;
    struct qos0_queue qos0;
    struct reply_queue replies;
    struct receiver *receiver;   /* NULL: no consumers */
    struct worker_pool *workers; /* NULL: no consumers */
    int64_t log_us;              /* when the receiver has more to log */
};

/* *in must be all zeros.  consumers is borrowed, and may grow until prepare. */
void postbag__inbound_init(struct inbound *in, const struct engine_context *ctx,
    struct connection *connection, const struct consumers *consumers);
/* Call after the link and the workers have stopped.  *in may be all zeros. */
void postbag__inbound_close(struct inbound *in);

/* The lease was acquired: connect, if there are consumers. */
void postbag__inbound_start(struct inbound *in, int64_t now_us);
/* Step the link and the session; only while the lease is held. */
void postbag__inbound_poll(struct inbound *in, int64_t now_us);
/* Store queued QoS 0 commands and log rejected ones; also as a standby. */
void postbag__inbound_flush(struct inbound *in, int64_t now_us);
/* Move kept replies to the outbox; only while the lease is held.  Returns their
 * number, or an error. */
POSTBAG_CHECK int postbag__inbound_queue_replies(
    struct inbound *in, int64_t now_us, int did_change);
int64_t postbag__inbound_deadline(const struct inbound *in);
/* Update this direction's metrics and its fields of *facts. */
void postbag__inbound_report(
    const struct inbound *in, struct live_facts *facts);

#endif
