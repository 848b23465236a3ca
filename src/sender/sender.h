/* SPDX-License-Identifier: MIT */
/*
 * The sender delivers one destination's outbox.  It runs only on the engine thread.
 *
 * This header is the engine's interface for work that involves several parts of the
 * sender.  For work that involves only one part, the engine calls that part
 * directly.  sender.c only connects the parts.  A row takes this way through them:
 *
 *   cursor --> dispatch --> attempt --> transmit --> broker
 *     ^  ^        ^                                    |
 *     |  +--- held_queue <--+                          |
 *     +---------------------+-- puback <---------------+
 *
 * Another part, flow.c, limits how much is in flight.
 *
 * Each subfolder implements one feature.  The parts above use a feature only
 * through the header that is named after its folder, such as retry/retry.h:
 *
 *   envelope/   encodes a row as an MQTT message
 *   retry/      handles what the broker does not accept
 *   expiry/     drops messages whose TTL is over
 *   batch/      sends several rows in one message
 *   receipts/   keeps a message until the consumer confirms it
 *
 * Invariants:
 * - A row is reserved before it is sent.  The only exception is a probe from
 *   retry/pass.c, whose result does not settle the row.
 * - No transaction is open while the transport is called.
 * - All rows of a lane up to its cursor are settled.
 * - A key has at most one packet in flight, unless key_order.h allows more.
 * - A message is not sent while an older message of its key is held.
 */
#ifndef POSTBAG_SRC_SENDER_H
#define POSTBAG_SRC_SENDER_H

#include "sender/parts.h"
#include "sender/status.h"

/* What the sender borrows from the engine. */
struct sender_setup {
    struct db *db;
    struct shared *shared;
    const struct log *log;
    struct lease *lease;
    struct retention *retention;
    struct link *link;
    /* Why the device's name may be wrong, or "" or NULL if the name seems right. */
    const char *name_mismatch;
    const struct postbag_profile *profile;
};

/* Checks the options and keeps a pointer to them.  It touches no file.  *s must
 * be all zeros. */
POSTBAG_CHECK int postbag__sender_configure(struct sender *s,
    const struct postbag_config *config, struct postbag_fault *why);
POSTBAG_CHECK int postbag__sender_open(
    struct sender *s, const struct sender_setup *setup);
/* Call this also after a failed configure or open. */
void postbag__sender_close(struct sender *s);

/* Stores the option `source` in the database.  Call this in the transaction that
 * acquires the lease. */
int postbag__sender_store_source(struct sender *s);
/* Call this after acquiring the lease.  The sender continues at the saved
 * cursors. */
POSTBAG_CHECK int postbag__sender_load(struct sender *s);
/* Call this after EFENCED, when nothing is in flight, and then give up the lease.  If
 * the cause was a detach, it saves the deliveries that would otherwise be repeated. */
POSTBAG_CHECK int postbag__sender_save_after_detach(struct sender *s);
/* Call this after losing the lease.  The sender forgets what it knows of the
 * log. */
void postbag__sender_abandon(struct sender *s);
/* Saves the cursors and releases the lease.  Call it at a clean stop, when
 * nothing is in flight. */
POSTBAG_CHECK int postbag__sender_release(struct sender *s);

/* Reads the held queue from the database again, if has_changed is set or the
 * copy in RAM is stale.  Also schedules a search for expired rows if one is
 * needed. */
POSTBAG_CHECK int postbag__sender_refresh(struct sender *s, int has_changed);
/* Like postbag__sender_refresh, but always reads the held queue.  If that fails,
 * the next postbag__sender_refresh tries again. */
void postbag__sender_refresh_after_commit(struct sender *s);

void postbag__sender_link_up(struct sender *s, int64_t now_us);
/* Applies the result of one send.  It may fail with an error for which
 * postbag__puback_is_retryable is true.  The message is then still in flight, so
 * call again later with the same result. */
POSTBAG_CHECK int postbag__sender_settle(
    struct sender *s, const struct settled *result, int64_t now_us);
/* Returns why the connection must be closed, or NULL if it may stay open. */
const char *postbag__sender_gives_up(struct sender *s, int64_t now_us);
/* Checks whether a message has caused the disconnect.  Call it once the
 * connection has ended and all results are applied, and then call
 * postbag__sender_link_down. */
POSTBAG_CHECK int postbag__sender_judge(
    struct sender *s, enum suspicion_end end);
void postbag__sender_link_down(struct sender *s);

/* Starts or stops bulk sending, as the schedule says.
 *
 * Within a step, the engine calls this function and the next three in the order of
 * their declarations.  It calls postbag__sender_hurry only when needed. */
void postbag__sender_follow_schedule(struct sender *s, int64_t now_us);
/* Ends the wait for a fuller batch, and makes the sender ask for receipts early.
 * Call it when the application is waiting for the backlog to be sent.  If it waits
 * only briefly, set is_short. */
void postbag__sender_hurry(struct sender *s, int is_short);
/* Expire old messages, then send what the window allows. */
POSTBAG_CHECK int postbag__sender_step(struct sender *s, int64_t now_us);
/* Saves the cursors if that is due, or at once if `force` is set. */
POSTBAG_CHECK int postbag__sender_save(
    struct sender *s, int64_t now_us, int force);

/* Returns the time at which postbag__sender_step or postbag__sender_save must next
 * be called. */
int64_t postbag__sender_deadline(const struct sender *s, int64_t now_us);

struct sender_status postbag__sender_status(const struct sender *s);
struct sender_waits postbag__sender_waits(const struct sender *s);
/* Returns 1 if the sender keeps up: every unsettled row that it has read from
 * the log is in flight. */
int postbag__sender_keeps_up(const struct sender *s);

/* A frame that is not an outbox row, such as the health message, is sent "aside":
 * it takes no slot of the send window, and uses this token.  Only one such frame is
 * in flight at a time. */
#define SENDER_ASIDE_TOKEN WINDOW_NO_SLOT
/* Sends are numbered from 1 on each connection.  Returns 1 if a send with a
 * number up to `sends` is still in flight. */
int postbag__sender_awaits(const struct sender *s, uint64_t sends);

#endif
