/* SPDX-License-Identifier: MIT */
/*
 * Sends the *live values* of postbag_publish_live.  They wait briefly in memory,
 * leave with QoS 0 on the outbound connection, and are never stored or repeated.
 *
 * While a connection awaits its SUBACK, or pauses after hang-ups (value_pause.h), only
 * retained values are taken.  They wait, and meanwhile a newer one replaces an older
 * one of its topic.  No value outlasts its connection.
 *
 * No PUBACK paces them, so a flood would fill the socket's buffer and delay the
 * alarms behind it.  Only a few kilobytes of values may therefore be in flight.  A
 * value is known to have left when the transport has nothing more to transfer, or
 * when the broker has answered a stored message that was sent after it.
 *
 * Values wait while a PUBACK is late, and while stored messages go one at a time to
 * find a poison message.  A hang-up within about 5 s of a value blames no stored
 * message.  While values flow, each connection that lasts 5 s resets the backoff.
 *
 * Any thread may call postbag__live_values_add and postbag__live_values_note_command.
 * The rest runs on the engine's thread.
 */
#ifndef POSTBAG_SRC_LIVE_VALUES_H
#define POSTBAG_SRC_LIVE_VALUES_H

#include "engine/value_pause.h"
#include "engine/value_queue.h"
#include "sender/sender.h"

enum { ECHO_SLOTS = 64 };

struct live_values {
    struct sender *sender;
    struct value_queue queue;
    struct value_pause pause;
    /* The errors that a new value gets without and with `retain`, or OK. */
    atomic_int refusal, retained_refusal;
    /* Since when values have found the queue full in a pause, or 0. */
    _Atomic uint32_t full_since_ms;
    atomic_int has_logged_no_qos0, has_logged_echo;
    struct log_limit rejections;
    /* The hashes of recently sent topics, each at its remainder. */
    _Atomic uint32_t sent_topics[ECHO_SLOTS];

    int is_up; /* set from a connection's start to its end */
    /* The bytes of the values that may not have left yet. */
    uint32_t in_flight;
    /* The part of in_flight that was sent before stored message number `nth`. */
    struct {
        uint32_t bytes;
        uint64_t nth;
    } ahead;
    int64_t next_us; /* no value is sent before this time */
    int64_t sent_us; /* when the last value was sent */
    /* Set from a repeated pause until the queue is empty; see catch_up_us. */
    int is_catching_up;
    int64_t
        sent_added_us; /* when the last value that was sent had been added */
    /* The transport's progress may be read this long after a send. */
    int64_t gap_us;
    int64_t due_us; /* when the next step is due */
};

void postbag__live_values_init(struct live_values *v, struct sender *sender);
/* Implements postbag_publish_live. */
POSTBAG_CHECK int postbag__live_values_add(
    struct live_values *v, const struct postbag_message *from);
/* Sends or drops the waiting values.  Call it after the stored messages' turn. */
void postbag__live_values_step(struct live_values *v, int is_stopping);
/* Returns 1 if a stop should wait, because values are still on their way out. */
int postbag__live_values_are_leaving(const struct live_values *v);
/* Call for each command.  Warns once if a live value has had the same topic. */
void postbag__live_values_note_command(
    struct live_values *v, const char *topic);

void postbag__live_values_link_up(struct live_values *v, int64_t now_us);
/* Call when the connection has ended.  Returns 1 if a value may be the cause, so
 * that no stored message must be blamed. */
int postbag__live_values_link_down(
    struct live_values *v, int64_t now_us, enum suspicion_end end);
/* Drops the waiting values, and gives new ones the error `refusal`. */
void postbag__live_values_refuse(struct live_values *v, int refusal);

#endif
