/* SPDX-License-Identifier: MIT */
/*
 * Takes the messages of one connection and stores them in groups, with one
 * transaction and one sync per group.  A PUBACK leaves only after that sync.
 *
 * If the transport can defer PUBACKs, its callback only queues a message, and
 * the owner's thread stores it.  Otherwise the callback stores each by itself.
 *
 * After a QoS 1 message that cannot be stored, no later one is acknowledged.
 * The broker keeps them all and sends them again on the next connection.
 *
 * After a group, the intake waits a moment for more messages, and longer after
 * a large group, because each commit rewrites whole pages.
 */
#ifndef POSTBAG_SRC_BRIDGE_INTAKE_H
#define POSTBAG_SRC_BRIDGE_INTAKE_H

#include "bridge/context.h"
#include "postbag/transport.h"

struct arrival {
    struct arrival *next;
    struct postbag_frame frame;
    uint64_t hash; /* frame_hash */
    size_t bytes;
    int64_t at_us;
    unsigned qos, hints;
    enum origin origin;
    int needs_storage;
    unsigned may_be_copy; /* may be a copy for another filter; see copy_watch */
    unsigned may_repeat;  /* redelivered, and nothing new came before it */
    unsigned is_trial;    /* only to see whether it fits; it is rolled back */
    int result;           /* enum stored, or an error */
};

enum stored {
    STORED_NOTHING = POSTBAG_OK, /* nothing needed to be stored */
    STORED_NEW,
    STORED_AGAIN, /* it equals a stored message whose PUBACK was lost */
    DROPPED_OWN_OUTPUT,
    DROPPED_UNMATCHED /* no rule matches */
};

/* Runs in the transaction.  Returns an enum stored, or an error in the store's
 * fault.  After an error that is not permanent, it has written nothing or has
 * ended the transaction. */
typedef int intake_sink(void *arg, const struct arrival *a);
/* Can storing never succeed after this error?  The message is then dropped,
 * since the broker would redeliver it forever. */
int intake_is_permanent(int err);

struct intake_setup {
    struct bridge_context *ctx;
    const char *log_name; /* for the log */
    struct route *broker;
    /* Sees each message once, before any transaction.  Sets its origin, and
       returns 0 if the sink need not see it. */
    int (*screen)(void *arg, struct arrival *a);
    intake_sink *sink;
    void *sink_arg;
    int stays_connected; /* stay connected while refusing messages */
};

enum { LOOP_SLOTS = 64, COPIES_MAX = 16 };

/* Recognizes a message that repeats at a high rate, by its hash. */
struct loop_watch {
    struct loop_slot {
        uint64_t hash;
        int64_t since_ms; /* start of the current second */
        unsigned count, seconds;
    } slots[LOOP_SLOTS];
};

/* A broker may send one copy per matching filter, directly after each other.  A
 * message that is published twice comes through the same filter twice.
 * A disconnect between two such copies repeats the message. */
struct copy_watch {
    uint64_t hash;
    unsigned filters[COPIES_MAX], count;
};

struct intake {
    struct intake_setup setup;
    struct postbag_transport *transport;
    int defers_pubacks;
    atomic_int is_refusing;
    atomic_int has_stored; /* on this connection */

    struct lock queue_lock; /* guards these */
    struct arrival *first, *last;
    size_t count, bytes;
    int is_closing;
    struct copy_watch copies;

    /* Guarded by the store's lock. */
    int64_t group_us;  /* when the last group began */
    size_t group_size; /* of that group */
    size_t group_max;
    int full_retries; /* since the last commit */
    int may_repeat, has_unsent_pubacks;
    struct arrival *refused; /* the first refused message */
    struct postbag_fault refusal;
    struct loop_watch loops;
    struct throttle drops, own_output, duplicates, repeats;
};

int intake_init(struct intake *in, const struct intake_setup *setup);
void intake_destroy(struct intake *in);

/* Before connect. */
void intake_begin(
    struct intake *in, struct postbag_transport *t, int may_defer);
/* The transport's event `arrived`. */
int intake_accept(struct intake *in, const struct postbag_frame *f);
/* Stores a group if one is due.  Returns when to call again, in mono_us. */
int64_t intake_step(struct intake *in);
/* Before disconnect: store and acknowledge the queue, and take no more. */
void intake_drain(struct intake *in);
/* After disconnect. */
void intake_end(struct intake *in);

/* All messages that came before this time are stored.  Needs the store's lock. */
int64_t intake_stored_until_us(struct intake *in);
/* Returns why the intake refuses messages. */
struct postbag_fault intake_refusal(struct intake *in);
/* Would the refused message fit now? */
int intake_has_room(struct intake *in);

#endif
