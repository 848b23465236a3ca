/* SPDX-License-Identifier: MIT */
/*
 * Decides what becomes of a message that the broker does not accept.
 * docs/delivery.md has the rules as users see them.
 *
 *   message.c    a single message: its attempts, and its key's order
 *   probe.c      keeps a refused topic's messages back, and probes the topic
 *   pass.c       lets messages overtake rows that must wait in the log
 *   hang_up.c    a broker that refuses a topic by ending the connection
 *   known_good.c repeats a delivered message, to test a refused message's topic
 *   poison.c     a message that ends the connection or the process
 *   suspicion.c  decides whether a message or a bad link causes the disconnects
 *
 * The rows that these files set aside are in the held queue (sender/held_queue.h).
 */
#ifndef POSTBAG_SRC_SENDER_RETRY_H
#define POSTBAG_SRC_SENDER_RETRY_H

#include "sender/retry/parts.h"

/* ---- before a send (message.c): each returns attempt_result or an error ---- */

/* Checks a reserved row of the log before its contents are read.  The row is kept
 * back if an older row of its key is held, or if the row is suspected of crashing
 * the process. */
POSTBAG_CHECK int postbag__retry_check_entry(
    struct retry *r, int lane, struct entry *e);
/* The last check before a row of the log is sent.  The row must wait if the
 * broker keeps refusing its topic.  Sets *may_batch if other rows may join it in
 * a batch. */
POSTBAG_CHECK int postbag__retry_admit(struct retry *r, int lane,
    struct entry *e, const struct row *row, int *may_batch);
/* Checks whether a held row may be sent now.  It considers whether the row is a
 * suspect, whether the window has room, and whether the row's topic is blocked. */
POSTBAG_CHECK int postbag__retry_admit_held(struct retry *r,
    const struct turn *t, const struct row *row, int *is_alone);

/* ---- a result (message.c) ---- */

/* Updates what is known about topics, suspects and throttling.  Call it exactly
 * once for the result of each send, including a batch. */
void postbag__retry_note_result(struct retry *r, const struct slot *slot,
    const struct settled *result, int64_t now_us);
/* Stores the result of a send.  Call it for every result of a held row, but only
 * for the failures of a row in the log.  If the call fails, you may repeat it. */
POSTBAG_CHECK int postbag__retry_record(
    struct retry *r, const struct slot *slot, const struct settled *result);

/* ---- a step, in this order (probe.c and pass.c) ---- */

/* Begins the probes that are due.  Returns a bit mask of the lanes that have
 * parked rows (held rows that wait for a probe) to try, or an error. */
POSTBAG_CHECK int postbag__retry_begin_sends(struct retry *r, int64_t now_us);
/* Fetches the lane's next parked row into *out.  Returns 1 if it fetched a row, 0
 * if there is none, or an error.  Each call fetches the same row until
 * postbag__retry_note_tried is called. */
POSTBAG_CHECK int postbag__retry_next_parked(
    struct retry *r, int lane, struct row *out);
void postbag__retry_note_tried(struct retry *r, int lane, int64_t seq);
POSTBAG_CHECK int postbag__retry_end_sends(struct retry *r, int64_t now_us);
/* Moves refused rows from the log to the held queue, if they block other messages.
 * Unless `force` is set, the move may be postponed until more rows can be moved
 * together. */
POSTBAG_CHECK int postbag__retry_save(
    struct retry *r, int64_t now_us, int force);
/* Returns when the next probe is due, or INT64_MAX if no row waits for one. */
int64_t postbag__retry_probe_ms(const struct retry *r);
/* Returns the time at which postbag__retry_save is due.  Sets *send_us to the time
 * at which the next probe is due. */
int64_t postbag__retry_deadline(
    const struct retry *r, int64_t now_us, int64_t *send_us);

/* ---- the start (pass.c) and the connection (poison.c) ---- */

/* Reads the held rows to restore the retry state after a start.  They show how many
 * messages were refused, and whether probes are needed.  Call it after
 * postbag__held_queue_refresh. */
POSTBAG_CHECK int postbag__retry_load(struct retry *r);
void postbag__retry_close(struct retry *r);
void postbag__retry_link_up(struct retry *r);
/* Call these two before postbag__retry_link_ended.  The first returns the seq of the
 * oldest message that was in flight, or 0.  The second returns 1 if the hang-up will
 * be blamed on a refused topic that was just tried, and so on no message. */
int64_t postbag__retry_oldest_lost(const struct retry *r);
int postbag__retry_expects_hang_up(struct retry *r, enum suspicion_end end);
/* Call this when the connection has ended, after the results of all its sends have
 * been reported. */
POSTBAG_CHECK int postbag__retry_link_ended(
    struct retry *r, enum suspicion_end end);

#endif
