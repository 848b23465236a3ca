/* SPDX-License-Identifier: MIT */
/*
 * Keeps the messages of blocked topics (topics.h) from being sent, and probes
 * those topics.
 *
 * Such a message waits in the log, as ENTRY_REFUSED, or in the held queue, where
 * it is *parked*: it has no retry time of its own.  After each backoff a lane has
 * a *round*, in which it sends one waiting message per topic.  A probe uses no
 * attempt.  Once the broker accepts one, a *sweep* sends all parked rows.
 */
#ifndef POSTBAG_SRC_SENDER_RETRY_PROBE_H
#define POSTBAG_SRC_SENDER_RETRY_PROBE_H

#include "sender/held_queue.h"
#include "sender/retry/topics.h"

enum { REASON_NOT_AUTHORIZED = 0x87 };

struct probe_round {
    int64_t due_ms;  /* of the next one; INT64_MAX: nothing waits */
    int64_t from;    /* probes have a higher seq */
    int64_t after;   /* the last parked row that was tried or skipped */
    int64_t offered; /* the parked row that is being tried */
    uint32_t number; /* since the last sweep; sets the backoff */
    uint32_t probes, skips;
    int is_walking; /* over the parked rows */
    int is_sweep;
};

struct probe {
    struct sender_context *ctx;
    struct flow *flow;
    struct cursor *cursor;
    const struct held_queue *held;

    struct topics topics;
    struct probe_round rounds[POSTBAG__LANES];
    uint32_t changes; /* lets others notice that topics were unblocked */
    int reason;       /* of the last refusal */
    int is_refusing;  /* no waiting row was accepted since the last refusal */
    int has_hung_up;  /* the last connection ended over a refusal */
    int64_t end_ms;   /* all is forgotten then, if nothing is held */
};

/* After the held queue's refresh: continue where the last relay stopped. */
POSTBAG_CHECK int postbag__probe_load(struct probe *p);

/* Is this the reason code for a topic, with no limit on attempts set? */
int postbag__probe_is_denial(const struct probe *p, int reason);
/* A refusal that may pass.  Returns 1 if the row waits for a probe. */
int postbag__probe_note_refusal(
    struct probe *p, const struct slot *slot, int reason, int is_new);
/* Each refusal of this topic costs a connection: block it, and probe rarely. */
void postbag__probe_note_hang_up(struct probe *p, const struct slot *slot);
/* After such a hang-up, other topics have the connection for one backoff. */
void postbag__probe_link_up(struct probe *p);
void postbag__probe_note_puback(struct probe *p, const struct slot *slot);
/* A row of the lane waits for a probe. */
void postbag__probe_note_waiting(struct probe *p, int lane);
/* Sends all parked rows of topics that are not blocked. */
void postbag__probe_sweep(struct probe *p);

/* Does the broker keep refusing messages, with no sweep under way? */
int postbag__probe_is_refusing(const struct probe *p);
/* Was this message left to a probe at its refusal? */
int postbag__probe_is_waiting(struct probe *p, const struct slot *slot);
int postbag__probe_is_blocked(struct probe *p, uint32_t topic);
/* May this row be sent?  A probe must be sent by itself, not in a batch. */
enum admission { MUST_WAIT, MAY_SEND, MAY_PROBE };
enum admission postbag__probe_admit(
    struct probe *p, int lane, int64_t seq, uint32_t topic);

/* Takes one of the round's probes for rows beyond the look-ahead.  Returns 0 if none is left. */
int postbag__probe_take(struct probe *p, int lane);

/* Begins the rounds that are due.  Returns the lanes, as bits, that have parked
 * rows to try, or an error. */
POSTBAG_CHECK int postbag__probe_begin(struct probe *p, int64_t now_us);
/* The parked row to try: 1, 0 or an error.  It comes again until _note_tried. */
POSTBAG_CHECK int postbag__probe_next(
    struct probe *p, int lane, struct row *out);
void postbag__probe_note_tried(struct probe *p, int lane, int64_t seq);
int64_t postbag__probe_deadline(const struct probe *p, int64_t now_us);

#endif
