/* SPDX-License-Identifier: MIT */
/* The state of this folder's files, and the calls between them.  Each file writes
 * only its own struct. */
#ifndef POSTBAG_SRC_SENDER_RETRY_PARTS_H
#define POSTBAG_SRC_SENDER_RETRY_PARTS_H

#include "mqtt/result_queue.h"
#include "sender/expiry/expiry.h"
#include "sender/retry/suspicion.h"
#include "sender/transmit.h"

enum { REASON_NOT_AUTHORIZED = 0x87, KNOWN_TOPICS = 128 };

struct topic {
    int64_t accepted; /* highest accepted seq since it was blocked; 0: none */
    int64_t refused;  /* seq of the last refused message */
    uint32_t hash;
    uint8_t refusals; /* consecutive refused messages */
    uint8_t is_blocked;
    uint8_t probed;  /* bit i: lane i has had its probe of this round */
    uint8_t is_idle; /* not refused for many rounds */
};

struct probe_round {
    int64_t due_ms;  /* the next round; INT64_MAX: nothing waits */
    int64_t from;    /* probes have a higher seq */
    int64_t after;   /* the last parked row that was tried or skipped */
    int64_t offered; /* the parked row that is being tried */
    uint32_t number; /* rounds since the last sweep; sets the backoff */
    uint32_t probes, skips;
    int is_walking; /* the round is going through the parked rows */
    int is_sweep;
};

struct probe {
    struct topic topics[KNOWN_TOPICS];
    /* The number of topics in use, how many are blocked, and the next to
       reuse. */
    uint32_t known, blocked, next_to_replace;
    uint32_t changes;  /* lets others notice that topics were unblocked */
    uint32_t refusals; /* refused messages, up to FIRST_REFUSALS + 1 */
    int reason;        /* of the last refusal */
    int accepts; /* a message was accepted since a topic began to be refused */
    int is_refusing; /* no waiting row was accepted since the last refusal */
    int has_hung_up; /* the last connection ended over a refusal */
    int64_t end_ms;  /* the topics are forgotten then, if no row is held */
    struct probe_round rounds[POSTBAG__LANES];
};

struct pass_lane {
    int64_t since_us; /* since when a row has waited; 0: none */
    int64_t alone_to; /* a group has failed: up to here, copy rows singly */
    /* The search beyond the look-ahead for a row that need not wait: */
    int64_t searched_to; /* the search continues after this row */
    int64_t candidate;   /* the row that it has found; 0: none */
    uint32_t topic;      /* the hash of that row's topic */
    int64_t accepted;    /* the last row that was sent ahead, and accepted */
};

struct passing {
    struct pass_lane lanes[POSTBAG__LANES];
    uint32_t changes;   /* probe.changes when the searches began */
    uint32_t refreshes; /* refreshes and saves when is_filling was read */
    int is_filling;     /* a size limit is half used */
    int64_t due_us;
};

struct poison {
    struct suspicion suspicion;
    uint32_t hang_ups; /* disconnects over refusals since the last PUBACK */
    uint32_t suspect_topic; /* topic hash of the last suspect */
    uint32_t suspects;      /* consecutive suspects on that topic */
    uint32_t deferrals;     /* connections that ended while a suspect waited */

    /* This connection. */
    struct slot denied;     /* the last message that was not authorized */
    int64_t denied_us;      /* when it was denied; 0: none */
    struct slot oldest;     /* the oldest message in flight at its end */
    struct slot lost_probe; /* a probe in flight at its end; seq 0: none */
    int lost_batch;
    int has_deferred; /* a suspect is due, but may not be sent yet */
};

struct retry {
    struct sender_context *ctx;
    struct flow *flow;
    struct cursor *cursor;
    struct held_queue *held;
    const struct expiry *expiry;
    struct transmit *transmit;

    struct probe probe;
    struct passing passing;
    struct poison poison;
    struct entry watched; /* message.c: counts a held row's turn-downs */
};

/* ---- probe.c ---- */

POSTBAG_CHECK int postbag__probe_load(struct retry *r);
/* Is the reason "not authorized", while option max_attempts is unset? */
int postbag__probe_is_denial(const struct retry *r, int reason);
/* Records a refusal that may be temporary. is_new is 0 for a retry of a message
 * that uses up its attempts.  Returns 1 if the row is to wait for a probe, which
 * uses no attempt. */
int postbag__probe_note_refusal(
    struct retry *r, const struct slot *slot, int reason, int is_new);
/* Each refusal of this topic costs a connection: block it, and probe rarely. */
void postbag__probe_note_hang_up(struct retry *r, const struct slot *slot);
void postbag__probe_link_up(struct retry *r);
void postbag__probe_note_puback(struct retry *r, const struct slot *slot);
/* A row of the lane waits for a probe. */
void postbag__probe_note_waiting(struct retry *r, int lane);
/* Sends all parked rows of topics that are not blocked. */
void postbag__probe_sweep(struct retry *r);
/* Does the broker keep refusing messages, with no sweep under way? */
int postbag__probe_is_refusing(const struct retry *r);
/* Does this refused message wait for a probe instead of using its attempts? */
int postbag__probe_is_waiting(struct retry *r, const struct slot *slot);
int postbag__probe_is_blocked(struct retry *r, uint32_t topic);
/* Was its last message accepted, and has no new refusal begun since? */
int postbag__probe_is_accepted(struct retry *r, uint32_t topic);
/* May this row be sent?  A probe must be sent by itself, not in a batch. */
enum admission { MUST_WAIT, MAY_SEND, MAY_PROBE };
enum admission postbag__probe_admit(
    struct retry *r, int lane, int64_t seq, uint32_t topic);
/* Takes a probe for a row beyond the look-ahead.  0: the round has none left. */
int postbag__probe_take(struct retry *r, int lane);

/* ---- pass.c ---- */

/* The row waits in the log.  Returns 0 if it must be copied by itself instead. */
int postbag__pass_wait(struct retry *r, int lane, const struct entry *e);
void postbag__pass_note_puback(struct retry *r, const struct slot *slot);

/* ---- poison.c ---- */

/* The broker has accepted or refused the message itself. */
void postbag__poison_note_answer(
    struct retry *r, const struct slot *slot, const struct settled *result);
/* For each message in flight at a disconnect. */
void postbag__poison_note_lost(struct retry *r, const struct slot *slot);
/* Holds a suspect, or postpones one that is held for another reason. */
POSTBAG_CHECK int postbag__poison_set_aside(
    struct retry *r, int lane, int64_t seq, const char *error);
/* Before a held row is sent.  Returns an attempt_result. */
POSTBAG_CHECK int postbag__poison_check_held(
    struct retry *r, int64_t seq, int64_t now_us, struct held_info *out);
/* The row is sent next: commits its crash mark, if it needs one. */
POSTBAG_CHECK int postbag__poison_mark(
    struct retry *r, int which, int64_t seq, const struct held_info *against);

#endif
