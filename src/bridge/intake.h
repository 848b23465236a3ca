/* SPDX-License-Identifier: MIT */
/*
 * An intake receives the messages of one connection and stores them.  It stores
 * them in groups, with one transaction and one sync per group.  A PUBACK is
 * sent only after that sync.
 *
 * If the transport can defer PUBACKs, its callback only queues each message,
 * and the thread that calls intake_step stores them.  Otherwise the callback
 * stores each message itself.
 *
 * If a QoS 1 message cannot be stored, the intake stops acknowledging messages
 * (is_refusing).  The broker keeps that message and all later ones, and sends
 * them again on the next connection.
 *
 * Each commit rewrites whole pages, so fewer and larger groups write less.  The
 * intake therefore waits a moment after each group, to collect more messages.
 * The larger the last group was, the longer it waits.
 */
#ifndef POSTBAG_SRC_BRIDGE_INTAKE_H
#define POSTBAG_SRC_BRIDGE_INTAKE_H

#include "bridge/context.h"
#include "postbag/transport.h"

struct arrival {
    struct arrival *next;
    struct postbag_frame frame;
    uint64_t hash; /* the hash of topic and payload */
    size_t bytes;
    int64_t at_us;
    unsigned qos, hints;
    enum origin origin;
    int needs_storage;
    /* Set if this message may be a copy of the previous one.  A broker may send
     * one copy for each filter that matches. */
    unsigned may_be_copy;
    /* Set if we may have stored this message on an earlier connection.  After a
     * reconnect, the broker first resends its unacknowledged messages, in order and
     * with the DUP flag.  The ones that we already have come first.  So once a
     * message has turned out to be new, no later one gets may_repeat. */
    unsigned may_repeat;
    /* Set if the message is stored only to see whether it fits, and is then rolled
     * back. */
    unsigned is_trial;
    int result; /* enum stored, or an error */
};

enum stored {
    STORED_NOTHING = POSTBAG_OK, /* nothing needed to be stored */
    STORED_NEW,
    /* Stored, but it equals an earlier message whose PUBACK was probably lost. */
    STORED_AGAIN,
    DROPPED_OWN_OUTPUT,
    DROPPED_UNMATCHED /* no rule matches */
};

/*
 * A callback that stores one received message, in the open transaction.  It
 * returns an `enum stored` or an error.  The details of an error go into the
 * store's db.fault.
 *
 * After a permanent error (see error_is_permanent), the callback may leave
 * partial writes in the transaction.  After any other error, the callback must
 * either have written nothing or have ended the transaction.
 */
typedef int intake_sink(void *arg, const struct arrival *a);

struct intake_setup {
    struct bridge_context *ctx;
    const char *log_name; /* the prefix of log lines */
    struct route *broker;
    /* Called once for each message, before any transaction.  Sets a->origin, and
     * returns 0 if the message need not be passed to `sink` for storing. */
    int (*screen)(void *arg, struct arrival *a);
    intake_sink *sink;
    void *sink_arg;
    int stays_connected; /* stay connected while messages cannot be stored */
};

enum { LOOP_SLOTS = 64, COPIES_MAX = 16 };

/* Detects a forwarding loop: the same message, by its hash, arriving at a high
 * rate. */
struct loop_watch {
    struct loop_slot {
        uint64_t hash;
        int64_t since_ms; /* start of the second that is being counted */
        unsigned count, seconds;
    } slots[LOOP_SLOTS];
};

/* Detects extra copies of a message.  If several filters match a message, a broker
 * may send one copy per filter, one right after the other.
 *
 * Two equal messages that arrive through the same filter are not copies: both were
 * published.  If a disconnect separates two copies, the second counts as a new
 * message. */
struct copy_watch {
    uint64_t hash;
    unsigned filters[COPIES_MAX], count;
};

struct intake {
    struct intake_setup setup;
    struct postbag_transport *transport;
    int defers_pubacks;
    atomic_int is_refusing;
    atomic_int has_stored; /* a message was stored on this connection */

    struct lock queue_lock; /* guards the fields from `first` to `copies` */
    struct arrival *first, *last;
    size_t count, bytes;
    int is_closing;
    struct copy_watch copies;

    /* The fields below are guarded by the database's mutex (store_lock). */
    int64_t group_us;  /* when the last group of messages began to be stored */
    size_t group_size; /* the number of messages in that group */
    size_t group_max;
    int full_retries; /* retries after a full disk, since the last commit */
    int may_repeat, has_unsent_pubacks;
    struct arrival *refused; /* the first message that could not be stored */
    struct postbag_fault refusal;
    struct loop_watch loops;
    struct throttle drops, own_output, duplicates, repeats;
};

int intake_init(struct intake *in, const struct intake_setup *setup);
void intake_destroy(struct intake *in);

/* Prepares for a new connection.  Call it before connecting. */
void intake_begin(
    struct intake *in, struct postbag_transport *t, int may_defer);
/* Call this on the transport's thread for each message that arrives.  It queues
 * the message or stores it at once. */
int intake_accept(struct intake *in, const struct postbag_frame *f);
/* Stores the next group of queued messages, if that group is due.  Returns when to
 * call again, in microseconds since boot. */
int64_t intake_step(struct intake *in);
/* Call this before disconnecting.  It stores and acknowledges the queued messages,
 * and queues no more QoS 1 messages. */
void intake_drain(struct intake *in);
/* Call this after disconnecting.  It stores any messages that are still queued. */
void intake_end(struct intake *in);

/* Returns a time such that all messages which arrived before it have been stored.
 * The caller holds the database's mutex (store_lock). */
int64_t intake_stored_until_us(struct intake *in);
/* Returns the error that keeps messages from being stored. */
struct postbag_fault intake_refusal(struct intake *in);
/* Returns 1 if there seems to be room now for the message in in->refused.  To find
 * out, it stores the message and rolls back.  It also returns 1 if no message was
 * refused, or if waiting is useless because the message can never be stored. */
int intake_has_room(struct intake *in);

#endif
