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
    /* The highest seq that the broker has accepted on this topic since the topic
     * was last blocked, or 0.  If the broker refuses an older message, the fault
     * probably lies with that message and not with the topic. */
    int64_t accepted;
    /* The seq of the topic's last refused message.  It keeps a repeated refusal of
     * that message from being counted again. */
    int64_t refused;
    uint32_t hash;
    /* How many of the topic's messages were refused in a row.  This helps to decide
     * when to block the topic. */
    uint8_t refusals;
    uint8_t is_blocked;
    /* Bit i is set if lane i has probed this topic in its current round.  A lane
     * sends only one probe per topic and round. */
    uint8_t probed;
    /* Set if no message of this topic was refused since the last periodic check.
     * If it is still set at the next check, the topic is unblocked. */
    uint8_t is_idle;
};

struct probe_round {
    /* When the lane's next round of probes begins; INT64_MAX if no row waits for
     * a probe. */
    int64_t due_ms;
    /* This round takes its probes only from rows after this seq.  The seq is often
     * random, so that a few bad rows cannot make every round fail. */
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
    /* Increases whenever topics may have been unblocked.  pass.c watches this
     * counter to notice that waiting rows may now be sent. */
    uint32_t changes;
    /* How many messages were refused, on all topics.  Counting stops just above
     * FIRST_REFUSALS (probe.c), where the broker is taken to be at fault. */
    uint32_t refusals;
    int reason; /* reason code of the last refusal */
    /* Set if the broker has accepted a message since it last began to refuse a
     * topic.  This shows that the broker refuses only some messages, not all. */
    int accepts;
    /* Set if the broker keeps refusing messages.  It is cleared when the broker
     * accepts a held row. */
    int is_refusing;
    /* The broker ended the last connection because it refuses a topic. */
    int has_hung_up;
    /* After this time, the table `topics` is cleared as soon as no row is held.
     * Each refusal moves the time to a day later. */
    int64_t end_ms;
    struct probe_round rounds[POSTBAG__LANES];
};

struct pass_lane {
    /* Waiting rows are copied from the log to the held queue in groups, to save
     * commits.  A group collects rows for up to ack_delay_ms.  This is when the
     * current group began, or 0 if none is being collected. */
    int64_t since_us;
    /* Copying a group to the held queue has failed, so rows up to this seq are
     * copied one at a time. */
    int64_t alone_to;
    /* The next fields belong to a search for a row that could be sent although the
     * rows before it must wait.  The search covers the rows beyond the lane's
     * look-ahead. */
    int64_t searched_to; /* the search continues after this row */
    int64_t candidate;   /* seq of the row that the search has found, or 0 */
    uint32_t topic;      /* the hash of that row's topic */
    /* The seq of the last row that was sent as a probe ahead of the waiting rows,
     * and that the broker accepted.  The next row of its key may follow it. */
    int64_t accepted;
};

struct passing {
    struct pass_lane lanes[POSTBAG__LANES];
    /* A copy of probe.changes from the start of the lanes' searches.  If the two
     * differ, a topic may have been unblocked since then. */
    uint32_t changes;
    /* Shows when is_filling must be computed again.  It stores the sum of the
     * counters held->refreshes and cursor->saves.  When that sum changes,
     * is_filling may be out of date. */
    uint32_t refreshes;
    /* Set if max_rows or max_bytes is half used.  Waiting rows may then have to
     * leave the log, so that puts are not refused. */
    int is_filling;
    int64_t due_us;
};

struct poison {
    struct suspicion suspicion;
    /* How often the broker has hung up because it refuses a topic, since it last
     * accepted a message.  This sets the delay before reconnecting. */
    uint32_t hang_ups;
    uint32_t suspect_topic; /* topic hash of the last suspect */
    /* How many suspects in a row had that topic.  After many, the topic is
     * blocked. */
    uint32_t suspects;
    /* How many connections have ended while a suspect waited to be sent.  After
     * several, the suspect may be sent without that wait. */
    uint32_t deferrals;

    /* The remaining fields describe the current connection. */
    /* The last message that the broker refused as "not authorized".  If the broker
     * hangs up soon afterwards, this message's topic may be the cause. */
    struct slot denied;
    int64_t denied_us; /* when that refusal came; 0 if there was none */
    /* The oldest message that was in flight when the connection ended.  It is the
     * one that may become a suspect. */
    struct slot oldest;
    /* A probe that was in flight when the connection ended.  The broker may have
     * hung up to refuse its topic.  Its seq is 0 if there was no such probe. */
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
    /* The broker may refuse a held row with a reason that blames the send rate or
     * the connection.  This entry counts such refusals for one row at a time, to
     * find out whether the row itself is the cause (message.c). */
    struct entry watched;
};

/* ---- probe.c ---- */

POSTBAG_CHECK int postbag__probe_load(struct retry *r);
/* Returns 1 if the reason is "not authorized" and the option max_attempts is unset.
 * Such a refusal is usually blamed on the topic, and not on the message. */
int postbag__probe_is_denial(const struct retry *r, int reason);
/* Records a refusal that may be temporary.  Returns 1 if the row must now wait for
 * a probe, which does not use up any of its attempts.  Pass 0 for is_new if the
 * refused send was an ordinary retry. */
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
/* Returns 1 if the broker keeps refusing messages.  After a successful probe, it
 * returns 0 while the waiting rows are being sent. */
int postbag__probe_is_refusing(const struct retry *r);
/* Returns 1 if this refused message must wait for a probe.  Returns 0 if it is
 * retried in the normal way, which uses up its attempts. */
int postbag__probe_is_waiting(struct retry *r, const struct slot *slot);
int postbag__probe_is_blocked(struct retry *r, uint32_t topic);
/* Returns 1 if the broker is known to accept this topic, because it accepted the
 * topic's last message.  When the broker begins to refuse any topic, the result is
 * 0 until the broker has accepted another message. */
int postbag__probe_is_accepted(struct retry *r, uint32_t topic);
/* May this row be sent?  A probe must be sent by itself, not in a batch. */
enum admission { MUST_WAIT, MAY_SEND, MAY_PROBE };
enum admission postbag__probe_admit(
    struct retry *r, int lane, int64_t seq, uint32_t topic);
/* Call before a row is sent as a probe ahead of the waiting rows.  A lane may send
 * only a limited number of probes per round, and this takes one of them.  Returns 0
 * if none is left. */
int postbag__probe_take(struct retry *r, int lane);

/* ---- pass.c ---- */

/* Call when a row cannot be sent yet.  The row stays in the log for now, and may
 * later be moved to the held queue as part of a group.  Returns 0 if the caller
 * must instead move the row at once, because moving a group has failed. */
int postbag__pass_wait(struct retry *r, int lane, const struct entry *e);
void postbag__pass_note_puback(struct retry *r, const struct slot *slot);

/* ---- poison.c ---- */

/* Call when the broker has accepted or refused a message.  Do not call it for a
 * refusal that blames the send rate or the connection. */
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
