/* SPDX-License-Identifier: MIT */
/* The structs and functions that the files in this folder share.  Each file
 * changes only its own struct: probe.c changes struct probe, and so on. */
#ifndef POSTBAG_SRC_SENDER_RETRY_PARTS_H
#define POSTBAG_SRC_SENDER_RETRY_PARTS_H

#include "mqtt/result_queue.h"
#include "sender/expiry/expiry.h"
#include "sender/receipts/receipts.h"
#include "sender/retry/suspicion.h"
#include "sender/transmit.h"

enum { KNOWN_TOPICS = 128, TRIED_ROWS = 32 };

struct topic {
    /* The highest seq that the broker has accepted on this topic.  It is 0 if there
     * was none since the topic was last blocked.  An accepted message shows that
     * the topic is allowed.  So if a message with a lower seq is refused, that
     * message itself is probably at fault.  An accepted known-good message counts
     * with the seq of the message that it was sent for. */
    int64_t accepted;
    /* The seq of the topic's last refused message.  It keeps a repeated refusal of
     * that message from being counted again. */
    int64_t refused;
    /* The seq of a suspect that became dead, although its topic may have been at
     * fault; 0 if there is none.  Sending another message of the topic would have
     * shown which was at fault, but no such message could be sent.  If the topic
     * later proves to be at fault, hang_up.c may requeue the suspect. */
    int64_t given_up;
    uint32_t hash;
    /* How many of the topic's messages have become suspects since the broker last
     * accepted one. */
    uint32_t suspects;
    /* How many of the topic's messages were refused in a row.  This helps to decide
     * when to block the topic. */
    uint8_t refusals;
    uint8_t is_blocked;
    /* Set if the message with the seq `given_up` can be requeued without breaking
     * the order of its key. */
    uint8_t may_return;
    /* Bit i is set if lane i has probed this topic in its current round.  A lane
     * sends only one probe per topic and round. */
    uint8_t probed;
    /* Set if the topic has had no refusal since the last check.  probe.c checks
     * every IDLE_ROUNDS rounds.  If it finds the flag set, it unblocks the
     * topic. */
    uint8_t is_idle;
    /* Set if the broker has refused a known-good message of this topic, and has
     * accepted no message of the topic since. */
    uint8_t is_forbidden;
};

struct probe_round {
    /* When the lane's next round of probes begins; INT64_MAX if no row waits for
     * a probe. */
    int64_t due_ms;
    /* This round takes its probes only from rows after this seq, which is often
     * chosen at random.  If every round began with the oldest rows, a few bad
     * messages among them could make all probes fail. */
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
    int has_sent; /* the round has sent a waiting row */
    /* How often the round has started again because it had nothing to send. */
    int restarts;
};

struct probe {
    struct topic topics[KNOWN_TOPICS];
    /* These describe the table `topics`: how many entries are in use, how many of
     * them are blocked, and which entry to replace next when the table is full. */
    uint32_t known, blocked, next_to_replace;
    /* Increases whenever topics may have been unblocked.  pass.c watches this
     * counter to notice that waiting rows may now be sent. */
    uint32_t changes;
    /* The total number of refused messages.  A few refusals suggest bad messages,
     * but more than FIRST_REFUSALS (probe.c) suggest a problem at the broker.  Above
     * that number, counting stops, and refused messages may wait for a probe instead
     * of using up their attempts. */
    uint32_t refusals;
    int reason; /* reason code of the last refusal; 0 if a hang-up gave none */
    /* Set if the broker is known to accept at least some messages.  An accepted
     * message sets the flag.  When the broker begins to refuse a topic, it may have
     * begun to refuse all topics.  So the flag is then cleared until the next
     * accepted message. */
    int accepts;
    /* Set if the broker keeps refusing messages.  It is cleared when the broker
     * accepts a held row. */
    int is_refusing;
    /* The broker ended the last connection because it refuses a topic. */
    int has_hung_up;
    /* The value of flow->delivered at the last two disconnects that a refused topic
     * may have caused; [0] is the more recent.  If the values differ, other
     * messages were delivered in between.  Probes are then sent less often, because
     * a refused probe would end the connection and interrupt those deliveries. */
    uint32_t delivered[2];
    /* A copy of link->renewals, taken when the link last connected.  If the two
     * differ, a reconnect has been requested since then. */
    uint32_t renewals;
    /* When the refusals may be forgotten.  From then on, `topics` is cleared as
     * soon as no row is held.  Each refusal sets end_ms to one day in the
     * future. */
    int64_t end_ms;
    struct probe_round rounds[POSTBAG__LANES];
};

struct pass_lane {
    /* When the lane began to collect its current group of waiting rows, or 0 if it
     * is collecting none.  Rows are collected for up to ack_delay_ms, and then
     * copied to the held queue together, which saves commits. */
    int64_t since_us;
    /* Rows up to this seq are copied to the held queue one at a time.  It is set
     * when copying a whole group has failed. */
    int64_t alone_to;
    /* When the look-ahead is full of waiting rows, pass.c searches the rest of the
     * log for a row that need not wait.  The next three fields are the state of
     * that search. */
    int64_t searched_to; /* the search continues after this row */
    int64_t candidate;   /* seq of the row that the search has found, or 0 */
    uint32_t topic;      /* the hash of that row's topic */
    /* The search may send a row out of turn, as a probe.  This is the seq of the
     * last such row that the broker accepted.  The next row with the same key need
     * not wait for that row. */
    int64_t accepted;
};

struct passing {
    struct pass_lane lanes[POSTBAG__LANES];
    /* The value of probe.changes when pass.c last looked.  If probe.changes has
     * risen since, a topic may have been unblocked, so each lane restarts its
     * search for a row to send. */
    uint32_t changes;
    /* The value of held->refreshes + cursor->saves when is_filling was last
     * computed.  If that sum has changed, is_filling must be computed again. */
    uint32_t refreshes;
    /* Set if the backlog has reached half of max_rows or max_bytes.  Waiting rows
     * may then be moved to the held queue, so that the log keeps room for new
     * puts. */
    int is_filling;
    int64_t due_us;
};

struct poison {
    struct suspicion suspicion;
    /* Counts how often the broker has hung up because it refuses a topic.  The
     * count sets the delay before reconnecting.  It is reset when the broker
     * accepts a message, or when a connection has lasted YOUNG_US (poison.c). */
    uint32_t hang_ups;
    /* Counts the disconnects that some message, not yet identified, may have
     * caused.  Like hang_ups, the count sets the delay before reconnecting.  It is
     * reset when a connection has been stable, or when the cause is found. */
    uint32_t searches;
    /* Counts how often the broker has ended a new connection because it seems to
     * refuse a suspect's topic.  The count is reset when the broker accepts a
     * message. */
    uint32_t failed_suspects;
    /* The bytes of the largest packet that the broker has accepted. */
    uint32_t largest;
    /* A suspect normally waits for another message's PUBACK before it is sent.
     * This counts the connections that have ended during that wait.  After several,
     * the suspect may be sent without waiting. */
    uint32_t deferrals;

    /* The remaining fields describe the current connection. */
    /* The last message that the broker refused as "not authorized".  If the broker
     * hangs up soon afterwards, this message's topic may be the cause. */
    struct slot denied;
    int64_t denied_us; /* when that refusal came; 0 if there was none */
    /* The oldest message that was in flight when the connection ended.  It is the
     * one that may become a suspect. */
    struct slot oldest;
    /* A probe that was in flight when the connection ended; its seq is 0 if there
     * was none.  The broker may have hung up to refuse the probe's topic. */
    struct slot lost_probe;
    /* Set if a batch or a resend was in flight.  No single row is blamed then. */
    int lost_other;
    int has_deferred; /* a suspect is due, but may not be sent yet */
};

struct known_good {
    struct row row; /* a copy of the message; there is none if its seq is 0 */
    struct arena arena;
    /* While the copy is in flight, the seq of the refused message that it was sent
     * for.  Otherwise 0. */
    int64_t for_seq;
    uint32_t topic, key; /* the hashes of the copy's topic and key */
    uint32_t sends;
    /* How often a held row has been tried, at the index seq % TRIED_ROWS. */
    struct tries {
        int64_t seq, count;
    } tries[TRIED_ROWS];
    /* Rows that are tried on this connection, before a repeat: a suspect, and a row
     * that has no further try. */
    int64_t trial_seq, last_try_seq;
    /* Set if a row's last try has ended the previous connection.  The repeat
     * then does not wait for another backoff. */
    int is_due;
    /* The last row that was alone in flight at a disconnect. */
    int64_t lost_seq;
    /* This rises when such a row turns out to be good, so that the link was at
     * fault.  It falls by 1 with every other accepted message. */
    int64_t link_doubt;
};

struct retry {
    struct sender_context *ctx;
    struct flow *flow;
    struct cursor *cursor;
    struct held_queue *held;
    const struct expiry *expiry;
    struct transmit *transmit;
    struct receipts *receipts;

    struct probe probe;
    struct passing passing;
    struct poison poison;
    struct known_good known_good;
    /* Counts how often one held row was refused with a reason code such as "quota
     * exceeded".  Such a code is about the send rate or the connection.  But if the
     * same row keeps getting it, the row itself is the real cause (message.c). */
    struct entry watched;
};

/* ---- probe.c ---- */

POSTBAG_CHECK int postbag__probe_load(struct retry *r);
/* Returns 1 if a message may wait for a probe after just one refusal.  While it
 * waits, it uses up no attempts.  Returns 0 in these cases:
 * - The option max_attempts is set.
 * - The held queue has reached a fixed limit.
 * - The held queue has a fixed limit of very few rows. */
int postbag__probe_is_patient(const struct retry *r);
/* Returns what is known about a topic.  An unknown topic has an entry of zeros. */
struct topic postbag__probe_topic(struct retry *r, uint32_t hash);
/* Records a refusal that may be temporary.  Returns 1 if the row must now wait for
 * a probe.  Such a row uses up none of its attempts.  Pass 0 for is_new if the
 * refused send was an ordinary retry. */
int postbag__probe_note_refusal(
    struct retry *r, const struct slot *slot, int reason, int is_new);
/* Call when the broker has hung up, probably because it refuses this message's
 * topic.  `reason` is the broker's reason code, or 0.  Blocks the topic if
 * must_block is set.
 *
 * After such a hang-up, probes become rare, because each refused probe would end
 * the connection again. */
void postbag__probe_note_hang_up(
    struct retry *r, const struct slot *slot, int reason, int must_block);
/* Call when a message has become a suspect by ending connections. */
void postbag__probe_note_suspect(struct retry *r, const struct slot *slot);
/* Records the suspect in its topic's `given_up`, so that it can be requeued if the
 * topic later proves to be at fault.  Call this just before the suspect becomes
 * dead, if the relay could not find out whether the broker refuses the whole topic.
 *
 * Also resets the topic's count of suspects.  Without the reset, the topic would be
 * blocked as soon as a connection ended with the topic's next message in flight. */
void postbag__probe_note_given_up(
    struct retry *r, const struct slot *slot, int may_return);
/* Records the broker's answer to a known-good message of this topic.  for_seq is
 * the refused message that it was sent for, or 0 if the broker refused it too. */
void postbag__probe_note_known_good(
    struct retry *r, uint32_t hash, int64_t for_seq);
void postbag__probe_link_up(struct retry *r);
void postbag__probe_note_puback(struct retry *r, const struct slot *slot);
/* Call when a row of the lane waits for a probe.  Schedules the lane's next
 * probes. */
void postbag__probe_note_waiting(struct retry *r, int lane);
/* Starts a *sweep*, which sends all held rows that wait for a probe, unless
 * their topic is still blocked. */
void postbag__probe_sweep(struct retry *r);
/* Returns 1 if the broker keeps refusing messages.  While a sweep is running, it
 * always returns 0. */
int postbag__probe_is_refusing(const struct retry *r);
/* Returns 1 if this refused message must wait for a probe.  Returns 0 if it is
 * retried in the normal way, which uses up its attempts. */
int postbag__probe_is_waiting(struct retry *r, const struct slot *slot);
int postbag__probe_is_blocked(struct retry *r, uint32_t topic);
/* Returns 1 if the broker is known to accept this topic.  That requires that the
 * broker accepted the topic's last message.
 *
 * When the broker begins to refuse any topic, its rules may have changed.  The
 * result is then 0 for all topics, until the broker accepts another message. */
int postbag__probe_is_accepted(struct retry *r, uint32_t topic);
/* Says whether a row must wait, may be sent normally, or may be sent only as a
 * probe.  A probe must be sent by itself, not in a batch. */
enum admission { MUST_WAIT, MAY_SEND, MAY_PROBE };
enum admission postbag__probe_admit(
    struct retry *r, int lane, int64_t seq, uint32_t topic);
/* Counts one probe against the lane's limit for this round.  Returns 1 if the probe
 * may be sent, or 0 if the limit is reached.  Call it before sending a probe that
 * overtakes the waiting rows. */
int postbag__probe_take(struct retry *r, int lane);

/* ---- pass.c ---- */

/* Call when a row cannot be sent yet.  Normally returns 1: the row stays in the log
 * for now, and pass.c may later move it to the held queue with a group of other
 * rows.
 *
 * If moving the row's group has already failed, this returns 0.  The caller must
 * then move the row to the held queue at once. */
int postbag__pass_wait(struct retry *r, int lane, const struct entry *e);
void postbag__pass_note_puback(struct retry *r, const struct slot *slot);

/* ---- hang_up.c: these read struct poison, after a connection has ended ---- */

/* Returns 1 if the broker was already thought to refuse this message's topic. */
int postbag__hang_up_is_probe(struct retry *r, const struct slot *slot);
/* Returns 1 if the broker refused a topic just before the connection ended. */
int postbag__hang_up_follows_denial(const struct retry *r);
/* Returns 1 if the broker hung up because it refuses a topic.  The message that
 * caused the hang-up then waits for a probe.  Otherwise returns 0 or an error. */
POSTBAG_CHECK int postbag__hang_up_is_refusal(
    struct retry *r, enum suspicion_end end);

/* ---- known_good.c ---- */

/* Call when the held row `row` is about to be sent.  Returns ATTEMPT_SENT if a
 * known-good message was sent in its place, ATTEMPT_PROCEED if not, or an error. */
POSTBAG_CHECK int postbag__known_good_send(struct retry *r,
    const struct turn *t, const struct row *row, const struct held_info *held);
/* Call for each answer of the broker, after probe.c has recorded it. */
void postbag__known_good_note_answer(
    struct retry *r, const struct slot *slot, int is_accepted);
/* If the connection ended on a suspect whose topic is yet to be tested, returns the
 * number of its tries.  The suspect must not be judged then.  Otherwise returns 0. */
int postbag__known_good_link_ended(struct retry *r, enum suspicion_end end);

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
/* Call before a held row is sent.  May postpone the send if the row is a suspect.
 * Makes the row dead if it is blamed for too many crashes.  Returns an
 * attempt_result or an error. */
POSTBAG_CHECK int postbag__poison_check_held(
    struct retry *r, int64_t seq, int64_t now_us, struct held_info *out);
/* Call right before a row is sent.  If the relay has crashed before, this commits
 * a crash mark, so that another crash will be blamed on this row
 * (crash_marks.h). */
POSTBAG_CHECK int postbag__poison_mark(
    struct retry *r, int which, int64_t seq, const struct held_info *against);

#endif
