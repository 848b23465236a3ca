/* SPDX-License-Identifier: MIT */
/*
 * The inbound side of the engine.  It drives the subscribing connection and its
 * MQTT session.  It owns the receiver, which stores commands, and the workers,
 * which run them.
 *
 * The inbox's code is called only through the table `ops`, which reception.c
 * fills.  Direct calls would link that code even into programs that handle no
 * commands.
 */
#ifndef POSTBAG_SRC_INBOUND_H
#define POSTBAG_SRC_INBOUND_H

#include "engine/connection.h"
#include "engine/live_values.h"
#include "engine/redelivery.h"
#include "engine/state_file.h"
#include "inbox/actions/actions.h"
#include "inbox/overlap.h"
#include "inbox/polling.h"
#include "inbox/qos0_queue.h"
#include "inbox/replies/reply_queue.h"
#include "inbox/replies/two_answers.h"
#include "inbox/session.h"
#include "inbox/withdrawal/position.h"
#include "inbox/worker_pool.h"
#include "maintenance/witness.h"

struct inbound;

struct inbound_ops {
    /* Open the receiver and the workers, once all consumers are registered. */
    int (*prepare)(struct inbound *in, uint32_t max_payload);
    void (*free_consumers)(struct consumers *c);
    int (*queue_replies)(struct inbound *in, int64_t now_us, int did_change);
    void (*close_replies)(struct reply_queue *q);
    int (*survey_actions)(
        struct db *db, const struct moment *now, struct action_survey *out);
    /* Call the following functions only after `prepare` has succeeded. */
    void (*close)(struct inbound *in);
    void (*step)(struct inbound *in, enum link_change change, int64_t now_us);
    void (*flush)(struct inbound *in, int64_t now_us);
    int64_t (*deadline)(const struct inbound *in);
    void (*report)(const struct inbound *in, struct state_facts *facts);
    int (*add_run)(struct inbox_run *r, int64_t epoch);
    void (*make_position)(
        struct inbox_run *r, int64_t now_us, char out[POSITION_SIZE]);
    int (*is_position_outdated)(const struct inbox_run *r);
    int (*start_workers)(struct worker_pool *pool);
    void (*stop_workers)(struct worker_pool *pool);
    int (*run_one)(struct worker_pool *pool, int *did_out);
};

struct inbound {
    /* NULL until postbag__reception_install */
    const struct inbound_ops *ops;
    const struct engine_context *ctx;
    struct connection *connection;
    const struct consumers *consumers;
    struct live_values *values; /* checks each command for an echo */
    struct file_witness *witness;
    struct session session;
    struct action_watch actions;
    struct inbox_run run;
    struct polling polling;
    struct redelivery redelivery;
    struct overlap_copies copies;
    struct qos0_queue qos0;
    struct reply_queue replies;
    struct two_answers two_answers;
    /* NULL if there are no consumers */
    struct receiver *receiver;
    /* NULL if there are no consumers */
    struct worker_pool *workers;
    int64_t log_us; /* when the receiver's next log line is due */
};

/* Initializes *in, which must be all zeros.  `consumers` is borrowed, and may grow
 * until ops->prepare is called. */
void postbag__inbound_init(struct inbound *in, const struct engine_context *ctx,
    struct connection *connection, const struct consumers *consumers);
/* Call after the link and the workers have stopped.  *in may be all zeros. */
void postbag__inbound_close(struct inbound *in);

/* Starts to connect, if there are consumers.  Call it after the lease was
 * acquired. */
void postbag__inbound_start(struct inbound *in, int64_t now_us);
/* Steps the link and the MQTT session.  Call it only while the lease is held. */
void postbag__inbound_poll(struct inbound *in, int64_t now_us);
/* Stores the QoS 0 commands that wait in memory, and logs rejected commands.  A
 * standby calls this too. */
void postbag__inbound_flush(struct inbound *in, int64_t now_us);
/* Moves waiting replies from the inbox to the outbox.  A reply waits in the inbox
 * if the outbox had no room for it.  Does nothing unless this engine holds the
 * lease.  It first does the relay's work for actions, which can add such replies.
 * Returns the number of moved replies, or an error. */
POSTBAG_CHECK int postbag__inbound_queue_replies(
    struct inbound *in, int64_t now_us, int did_change);
int64_t postbag__inbound_deadline(const struct inbound *in);
/* Updates the metrics about commands, and the inbound fields of *facts. */
void postbag__inbound_report(
    const struct inbound *in, struct state_facts *facts);

#endif
