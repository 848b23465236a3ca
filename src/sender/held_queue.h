/* SPDX-License-Identifier: MIT */
/*
 * The held queue (table outbox_held): copies of the rows that the cursor passes
 * undelivered.  They wait for a retry, wait behind an older row of their key,
 * or are dead letters.  When the queue is full, new messages stay in the log.
 *
 * Commits that deliver, drop or dead-letter a row are FULL, because they let
 * the next row of its key go.  Each commit is followed by a refresh.
 *
 * A trigger picks the oldest held row of a key, because after a crash rows can
 * be held out of order.  A replay is a held row too, and follows the same
 * rules.
 */
#ifndef POSTBAG_SRC_SENDER_HELD_QUEUE_H
#define POSTBAG_SRC_SENDER_HELD_QUEUE_H

#include "sender/cursor.h"
#include "sender/held_limit.h"

/* A row that enters or leaves alone writes about five pages.  So beyond HELD_FEW,
 * rows move in groups of about this size. */
enum { HELD_GROUP = 64 };

struct held_queue {
    struct sender_context *ctx;
    struct delivery_log *log;
    struct pauses *pauses;
    struct cursor *cursor;
    const struct window *window;

    struct held_stats stats;
    struct held_limit limit;
    int drops_excess;              /* see postbag__held_limit_update */
    int64_t delivered[HELD_GROUP]; /* acknowledged, but still in the table */
    int delivered_count;
    int64_t delivered_us; /* when the first of those was acknowledged */
    int64_t retry_ms;     /* the next retry is due; INT64_MAX: none */
    int64_t requeue_ms;   /* the next dead letter is requeued; likewise */
    int is_stale;         /* a refresh is needed */
    uint32_t refreshes;   /* lets other parts notice a refresh */
    int may_trim;         /* the next trim may find dead letters to drop */
    /* The value of cursor->saves at the last trim; a later save also allows a
       trim. */
    uint32_t trim_saves;
};

POSTBAG_CHECK int postbag__held_queue_load(struct held_queue *h);
/* Read the newest seq, the pause and the state of the queue, in this order. */
POSTBAG_CHECK int postbag__held_queue_refresh(struct held_queue *h);
/* Refreshes after a commit.  A failure only marks the queue as stale, because the
 * commit stands. */
void postbag__held_queue_try_refresh(struct held_queue *h);
void postbag__held_queue_invalidate(struct held_queue *h);
/* Is anything held, unsettled in the log, or settled but not saved? */
int postbag__held_queue_has_work(const struct held_queue *h);

/* Sets whether the rows beyond the share are dropped (held_limit.h). */
void postbag__held_queue_set_drops_excess(
    struct held_queue *h, int drops_excess);
/* Returns when to retry after this many failures. */
struct due postbag__held_queue_backoff(
    const struct held_queue *h, int failures);

/* Rows of the log. */

/* Is there room for this row, should it have to be held? */
int postbag__held_queue_has_room(
    struct held_queue *h, int lane, const struct entry *e);
enum hold_kind {
    HOLD_DUE,         /* due at once */
    HOLD_RETRY,       /* due after a backoff */
    HOLD_PARKED,      /* waits until a probe succeeds */
    HOLD_BEHIND,      /* waits for an older row of its key */
    HOLD_DEAD,        /* the dead kinds come last */
    HOLD_DEAD_FOR_NOW /* dead_requeue_s applies */
};
/* Settles the row by copying it to the queue. */
POSTBAG_CHECK int postbag__held_queue_add(struct held_queue *h, int lane,
    struct entry *e, enum hold_kind kind, const char *error);
/* Copies the row in the caller's transaction, but does not settle it. */
POSTBAG_CHECK int postbag__held_queue_copy(struct held_queue *h, int lane,
    const struct entry *e, enum hold_kind kind, const char *error);
/* At a clean stop: hold the rows that delivered ones have overtaken, as far as
 * there is room, so that the cursor passes the delivered ones. */
POSTBAG_CHECK int postbag__held_queue_add_overtaken(struct held_queue *h);

/* Held rows. */

/* Is it in flight, or ahead of the saved cursor?  Then it must stay: after a
 * crash it would be found in the log again, and counted twice. */
int postbag__held_queue_is_pinned(
    const struct held_queue *h, int lane, int64_t seq);
/* Fetches the lane's next due row, skipping the first `skip`.  Returns 1, 0 if
 * there is none, or an error. */
POSTBAG_CHECK int postbag__held_queue_next(
    struct held_queue *h, const struct turn *t, int64_t skip, struct row *out);
/* After a step has tried the due rows: find when to try again. */
POSTBAG_CHECK int postbag__held_queue_plan(
    struct held_queue *h, int64_t now_us);
/* Call for a delivered row.  Removes it, or leaves it pinned until _save removes
 * a whole group.  After a crash in between, the row is sent again. */
POSTBAG_CHECK int postbag__held_queue_deliver(
    struct held_queue *h, int64_t seq);
POSTBAG_CHECK int postbag__held_queue_save(
    struct held_queue *h, int64_t now_us, int force);
int64_t postbag__held_queue_save_deadline(const struct held_queue *h);
void postbag__held_queue_abandon(struct held_queue *h);
/* Sets the time of the next attempt.  If `due` is NULL, that is after
 * retry_cap_ms, so that other rows get a turn. */
POSTBAG_CHECK int postbag__held_queue_reschedule(struct held_queue *h,
    int64_t seq, const struct due *due, const char *error,
    enum attempts attempts);
/* is_retryable: requeue it once, after dead_requeue_s. */
POSTBAG_CHECK int postbag__held_queue_dead_letter(
    struct held_queue *h, int64_t seq, const char *error, int is_retryable);
/* `loss` is the reason to record in outbox_lost, or NULL for delivered rows. */
POSTBAG_CHECK int postbag__held_queue_remove(
    struct held_queue *h, const int64_t seqs[], int count, const char *loss);

/* Dead letters. */

/* Call after committing a dead letter. */
void postbag__held_queue_note_dead(struct held_queue *h, const char *error);
POSTBAG_CHECK int postbag__held_queue_requeue(
    struct held_queue *h, int64_t now_us);
/* Drop a batch of the oldest dead letters beyond dead_max_rows or
 * dead_max_bytes. */
POSTBAG_CHECK int postbag__held_queue_trim(struct held_queue *h);
int postbag__held_queue_must_trim(const struct held_queue *h);
/* Drops a batch of the rows beyond the share: dead letters, then the oldest bulk,
 * then the oldest urgent rows.  Returns how many, or an error. */
POSTBAG_CHECK int postbag__held_queue_shed(struct held_queue *h);
/* Returns the time of the next retry or requeue. */
int64_t postbag__held_queue_deadline(const struct held_queue *h);

#endif
