/* SPDX-License-Identifier: MIT */
/* The structs and functions that the files in this folder share.  Each file
 * changes only its own struct: probe.c changes struct probe, and so on. */
#ifndef POSTBAG_SRC_SENDER_RETRY_PARTS_H
#define POSTBAG_SRC_SENDER_RETRY_PARTS_H

#include "mqtt/result_queue.h"
#include "sender/expiry/expiry.h"
#include "sender/retry/suspicion.h"
#include "sender/transmit.h"

enum { REASON_NOT_AUTHORIZED = 0x87, KNOWN_TOPICS = 128 };

struct topic {
    /* Highest seq that the broker has accepted since the topic was last blocked,
     * or 0. */
    int64_t accepted;
    int64_t refused; /* seq of the last refused message */
    uint32_t hash;
    uint8_t refusals; /* consecutive refused messages */
    uint8_t is_blocked;
    /* Bit i is set if lane i has probed this topic since its last backoff. */
    uint8_t probed;
    /* Set if no message of this topic was refused since the last periodic check.
     * If it is still set at the next check, the topic is unblocked. */
    uint8_t is_idle;
};

struct probe_round {
    /* When the lane's next round of probes begins; INT64_MAX if no row waits for
     * a probe. */
    int64_t due_ms;
    /* Only rows after this seq are used as probes in this round. */
    int64_t from;
    /* A round goes through the held rows that wait for a probe ("parked" rows),
     * in seq order.  This is the seq of the last one that it has tried or
     * skipped. */
    int64_t after;
    int64_t offered; /* seq of the parked row that is being tried */
    /* Number of rounds since a probe last succeeded.  It sets the backoff. */
    uint32_t number;
    uint32_t probes, skips;
    int is_walking; /* the round has more parked rows to look at */
    int is_sweep;
};

struct probe {
    struct topic topics[KNOWN_TOPICS];
    /* For `topics`: the number of entries in use, the number of blocked topics,
     * and the entry to reuse next. */
    uint32_t known, blocked, next_to_replace;
    uint32_t changes;  /* increases when topics may have been unblocked */
    uint32_t refusals; /* refused messages, up to FIRST_REFUSALS + 1 */
    int reason;        /* reason code of the last refusal */
    /* Set if the broker has accepted any message since it last began to refuse a
     * topic. */
    int accepts;
    /* Set if the broker keeps refusing messages.  It is cleared when the broker
     * accepts a held row. */
    int is_refusing;
    /* The broker ended the last connection because it refuses a topic. */
    int has_hung_up;
    /* The time at which `topics` will be cleared, if no row is held by then. */
    int64_t end_ms;
    struct probe_round rounds[POSTBAG__LANES];
};

struct pass_lane {
    /* The start of the wait before rows are copied to the held queue, or 0 if no
     * row waits.  The wait lasts up to ack_delay_ms, and restarts after each
     * copied group.  If an attempt copies no row, this field is 0 until another
     * row has to wait. */
    int64_t since_us;
    /* Copying a group to the held queue has failed, so rows up to this seq are
     * copied one at a time. */
    int64_t alone_to;
    /* The next fields belong to the search for a row that need not wait.  It
     * covers the part of the log that the lane has not read into RAM yet. */
    int64_t searched_to; /* the search continues after this row */
    int64_t candidate;   /* seq of the row that the search has found, or 0 */
    uint32_t topic;      /* the hash of that row's topic */
    /* Seq of the last row that was sent out of turn and accepted. */
    int64_t accepted;
};

struct passing {
    struct pass_lane lanes[POSTBAG__LANES];
    uint32_t changes; /* probe.changes when the searches began */
    /* held->refreshes + cursor->saves at the time when is_filling was last
     * computed.  A different sum means that is_filling may be out of date. */
    uint32_t refreshes;
    int is_filling; /* a size limit is half used */
    int64_t due_us;
};

struct poison {
    struct suspicion suspicion;
    uint32_t hang_ups; /* disconnects over refusals since the last PUBACK */
    uint32_t suspect_topic; /* topic hash of the last suspect */
    uint32_t suspects;      /* consecutive suspects on that topic */
    uint32_t deferrals;     /* connections that ended while a suspect waited */

    /* The remaining fields describe the current connection. */
    struct slot denied; /* the last message that was not authorized */
    int64_t denied_us;  /* when it was denied; 0: none */
    /* The oldest message in flight when the connection ended. */
    struct slot oldest;
    /* A probe that was in flight when the connection ended.  Its seq is 0 if
     * there was none. */
    struct slot lost_probe;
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
    /* Counts how often one held row was refused because of the rate or the
     * connection (message.c). */
    struct entry watched;
};

/* ---- probe.c ---- */

POSTBAG_CHECK int postbag__probe_load(struct retry *r);
/* Returns 1 if the reason is "not authorized" and option max_attempts is
 * unset. */
int postbag__probe_is_denial(const struct retry *r, int reason);
/* Records a refusal that may be temporary.  Pass is_new = 0 if the send was an
 * ordinary retry, which counts towards max_attempts.  Returns 1 if the row is to
 * wait for a probe.  That wait costs no attempt. */
int postbag__probe_note_refusal(
    struct retry *r, const struct slot *slot, int reason, int is_new);
/* Call when the broker has hung up because it refuses this message's topic.
 * Blocks the topic and makes its probes rare, since each probe costs a
 * connection. */
void postbag__probe_note_hang_up(struct retry *r, const struct slot *slot);
void postbag__probe_link_up(struct retry *r);
void postbag__probe_note_puback(struct retry *r, const struct slot *slot);
/* Call when a row of the lane waits for a probe.  Schedules the lane's next
 * probes. */
void postbag__probe_note_waiting(struct retry *r, int lane);
/* Starts a *sweep*, which sends all held rows that wait for a probe, unless
 * their topic is still blocked. */
void postbag__probe_sweep(struct retry *r);
/* Does the broker keep refusing messages?  Returns 0 while the waiting rows are
 * being sent after a successful probe. */
int postbag__probe_is_refusing(const struct retry *r);
/* Does this refused message wait for a probe instead of using its attempts? */
int postbag__probe_is_waiting(struct retry *r, const struct slot *slot);
int postbag__probe_is_blocked(struct retry *r, uint32_t topic);
/* Returns 1 if this topic is known to be accepted.  The broker must have accepted
 * the topic's last message.  That knowledge ends when the broker begins to refuse
 * another topic. */
int postbag__probe_is_accepted(struct retry *r, uint32_t topic);
/* May this row be sent?  A probe must be sent by itself, not in a batch. */
enum admission { MUST_WAIT, MAY_SEND, MAY_PROBE };
enum admission postbag__probe_admit(
    struct retry *r, int lane, int64_t seq, uint32_t topic);
/* Uses up one of the lane's probes, for a row that is sent out of turn.  Returns
 * 0 if the lane has no probe left until after its next backoff. */
int postbag__probe_take(struct retry *r, int lane);

/* ---- pass.c ---- */

/* Notes that the row waits in the log.  If necessary, it is later moved to the
 * held queue together with other waiting rows.  Returns 0 if the row cannot wait,
 * in which case the caller must move it now. */
int postbag__pass_wait(struct retry *r, int lane, const struct entry *e);
void postbag__pass_note_puback(struct retry *r, const struct slot *slot);

/* ---- poison.c ---- */

/* Call when the broker has accepted a message, or has refused it for a reason
 * other than the rate or the connection. */
void postbag__poison_note_answer(
    struct retry *r, const struct slot *slot, const struct settled *result);
/* Call for each message that was in flight at a disconnect. */
void postbag__poison_note_lost(struct retry *r, const struct slot *slot);
/* Moves a suspect to the held queue.  If the row is held already, stores `error`
 * and postpones its next attempt. */
POSTBAG_CHECK int postbag__poison_set_aside(
    struct retry *r, int lane, int64_t seq, const char *error);
/* Call before a held row is sent.  If the row is a suspect, this may postpone its
 * send.  If too many crashes are blamed on the row, this makes it dead.  Returns
 * an attempt_result or an error. */
POSTBAG_CHECK int postbag__poison_check_held(
    struct retry *r, int64_t seq, int64_t now_us, struct held_info *out);
/* Call right before a row is sent.  If the relay has crashed before, this commits
 * a crash mark, so that another crash will be blamed on this row
 * (crash_marks.h). */
POSTBAG_CHECK int postbag__poison_mark(
    struct retry *r, int which, int64_t seq, const struct held_info *against);

#endif
