/* SPDX-License-Identifier: MIT */
/*
 * The held queue (table outbox_held) lets the cursor move past rows that are not
 * delivered, by keeping copies of them.  Such a row waits for a retry, waits behind
 * an older row of its key, or is a dead letter.  A message that an operator replays
 * is a held row too.  When the queue is full, new messages stay in the log.
 *
 * When a held row is removed or made dead, the same transaction releases the next row
 * of its key (outbox/held_store.c).  The transaction is synced (DB_FULL), so that a
 * power cut cannot undo it after a newer row of the log has been sent.  The next row is
 * chosen by seq, not by the order in which the rows were held.  The two orders can
 * differ after a crash.
 *
 * A delivered or dropped row has *ended*.  To save commits, ended rows are removed in
 * groups.  Meanwhile the next held row of the key, the *follower*, may be sent although
 * its state is still 'behind'.  Ended rows are removed oldest first.  So after a crash
 * the key repeats from some row onwards and skips none, as it does in the log.
 *
 * struct held_queue caches the table's state.  That state is read again
 * ("refreshed") after each commit.
 */
#ifndef POSTBAG_SRC_SENDER_HELD_QUEUE_H
#define POSTBAG_SRC_SENDER_HELD_QUEUE_H

#include "sender/cursor.h"
#include "sender/held_limit.h"

/* A commit that adds or removes just one held row writes about five pages.  To write
 * less, rows are removed in groups, and a queue of more than HELD_FEW rows also adds
 * them in groups.  HELD_GROUP is the approximate number of rows in such a commit. */
enum { HELD_GROUP = 64 };

/* A row that has ended, but is still in the table. */
struct ended_row {
    int64_t seq;
    /* The follower's seq, once it has been offered for sending. */
    int64_t follower;
    const char *loss; /* the reason for outbox_lost, or NULL if delivered */
    uint32_t key;     /* a hash of the key, or 0 */
    uint8_t lane;
    uint8_t has_crashed; /* repeated crashes are counted against the row */
    uint8_t may_have_follower;
};

/* One lane's progress through its held rows in one step.  It starts zeroed. */
struct held_walk {
    int ended;       /* how many ended rows were searched for a follower */
    int64_t skip;    /* how many due rows were tried, and are still due */
    int is_follower; /* the last fetched row is a follower, not a due row */
};

struct held_queue {
    struct sender_context *ctx;
    struct delivery_log *log;
    struct pauses *pauses;
    struct cursor *cursor;
    const struct window *window;

    struct held_stats stats;
    struct held_limit limit;
    int is_refused; /* the broker is refusing messages */
    /* Set if rows are to be dropped when the queue exceeds its share of the
     * disk.  That needs is_refused, and the option overflow = drop_oldest. */
    int drops_excess;
    struct ended_row ended[HELD_GROUP]; /* in the order in which they ended */
    int ended_count;
    int64_t ended_us; /* when the first of them ended */
    int is_awaited;   /* a row of the log needs their removal at once */
    /* When the next retry is due; INT64_MAX if there is none. */
    int64_t retry_ms;
    /* When the next dead letter is requeued; INT64_MAX if none will be. */
    int64_t requeue_ms;
    int64_t gather_ms; /* no dead letter is requeued before this time */
    int is_stale; /* the queue's state must be read from the database again */
    /* Counts how often the state was read from the database.  Other modules compare
     * it with an earlier value to notice that the state may have changed. */
    uint32_t refreshes;
    /* Set if the dead letters must be checked against the limits on their number and
     * total size, without waiting for the next save of the cursor. */
    int may_trim;
    /* The value of cursor->saves when dead letters were last dropped.  A dead
     * letter can be dropped only once the saved cursor has passed it, so each
     * later save may allow more drops. */
    uint32_t trim_saves;
};

POSTBAG_CHECK int postbag__held_queue_load(struct held_queue *h);
/* Reads from the database, in this order: the log's newest seq, whether sending
 * is paused, and the state of the held queue. */
POSTBAG_CHECK int postbag__held_queue_refresh(struct held_queue *h);
/* Reads the queue's state again after a commit.  A failure only sets is_stale
 * and is not returned, because the commit itself has succeeded. */
void postbag__held_queue_try_refresh(struct held_queue *h);
void postbag__held_queue_invalidate(struct held_queue *h);
/* Returns 1 if work remains: a held row that is not dead, an unsettled row in the
 * log, or a cursor that has yet to be saved. */
int postbag__held_queue_has_work(const struct held_queue *h);

/* Sets whether the broker is refusing messages; see drops_excess. */
void postbag__held_queue_set_refused(struct held_queue *h, int is_refused);
/* Returns when to retry after this many failures. */
struct due postbag__held_queue_backoff(
    const struct held_queue *h, int failures);

/* ---- rows of the log ---- */

/* Returns 1 if the held queue has room for this row. */
int postbag__held_queue_has_room(
    struct held_queue *h, int lane, const struct entry *e);
enum hold_kind {
    HOLD_DUE,    /* the row may be sent at once */
    HOLD_RETRY,  /* the row is retried after a backoff */
    HOLD_PARKED, /* waits until a probe succeeds */
    HOLD_BEHIND, /* waits for an older row of its key */
    /* A dead letter.  Code relies on the dead kinds being last in this enum. */
    HOLD_DEAD,
    HOLD_DEAD_FOR_NOW /* dead, but requeued after dead_requeue_s */
};
/* Settles the row by copying it to the queue. */
POSTBAG_CHECK int postbag__held_queue_add(struct held_queue *h, int lane,
    struct entry *e, enum hold_kind kind, const char *error);
/* Copies the row in the caller's transaction, but does not settle it. */
POSTBAG_CHECK int postbag__held_queue_copy(struct held_queue *h, int lane,
    const struct entry *e, enum hold_kind kind, const char *error);
/* Call this at a clean stop, to avoid duplicates after the restart.
 *
 * Suppose that row 5 is unsettled and row 6 is delivered.  The cursor cannot pass
 * row 5, so row 6 would be sent again.  This function moves rows like row 5 to the
 * held queue, as far as the queue has room.  The cursor can then pass both. */
POSTBAG_CHECK int postbag__held_queue_add_overtaken(struct held_queue *h);

/* ---- held rows ---- */

/* Returns 1 if this held row must not be removed yet.  There are two reasons:
 * - The row is in flight, or has ended already.
 * - The saved cursor has not passed the row.  After a crash, the relay would find
 *   the row in the log again, and would count it a second time. */
int postbag__held_queue_is_pinned(
    const struct held_queue *h, int lane, int64_t seq);
/* Fetches the lane's next row that is due or is a follower.  Returns 1, 0 if there is
 * none, or an error. */
POSTBAG_CHECK int postbag__held_queue_next(struct held_queue *h,
    const struct turn *t, struct held_walk *walk, struct row *out);
/* Returns 0 if no held row may be sent until the ended ones are removed, because a
 * crash would repeat more than HELD_GROUP rows. */
int postbag__held_queue_may_send(const struct held_queue *h);
/* Computes h->retry_ms, the time of the next retry.  Call it after a step has tried
 * the rows that were due. */
POSTBAG_CHECK int postbag__held_queue_plan(
    struct held_queue *h, int64_t now_us);
/* Call when a held row is delivered or is to be dropped.  Leave the row's fields
 * about its follower at 0.  Normally postbag__held_queue_save removes the row later,
 * with a group.  If the process crashes before that, the row is sent or dropped again. */
POSTBAG_CHECK int postbag__held_queue_end(
    struct held_queue *h, struct ended_row row);
/* Returns 1 if enough rows have ended to remove them now. */
int postbag__held_queue_has_group(const struct held_queue *h);
/* Call when the log row `e` waits for held rows of its key.  Returns 1 if one of them
 * has ended, and hurries its removal if that is cheap or `e` is urgent. */
int postbag__held_queue_await(
    struct held_queue *h, int lane, const struct entry *e);
/* Brings the table up to date for one row, if that has ended or is a follower. */
POSTBAG_CHECK int postbag__held_queue_save_row(
    struct held_queue *h, int64_t seq);
/* Removes the ended rows, if that is due or `force` is set. */
POSTBAG_CHECK int postbag__held_queue_save(
    struct held_queue *h, int64_t now_us, int force);
int64_t postbag__held_queue_save_deadline(const struct held_queue *h);
void postbag__held_queue_abandon(struct held_queue *h);
/* Sets the time of the row's next attempt.  If `due` is NULL, the row waits for
 * retry_cap_ms, so that other rows get a turn. */
POSTBAG_CHECK int postbag__held_queue_reschedule(struct held_queue *h,
    int64_t seq, const struct due *due, const char *error,
    enum attempts attempts);
/* Makes a held row a dead letter.  If is_retryable is set, the row is requeued
 * once, after dead_requeue_s. */
POSTBAG_CHECK int postbag__held_queue_dead_letter(
    struct held_queue *h, int64_t seq, const char *error, int is_retryable);
/* Drops held rows at once.  `loss` is the reason to record in outbox_lost. */
POSTBAG_CHECK int postbag__held_queue_remove(
    struct held_queue *h, const int64_t seqs[], int count, const char *loss);

/* ---- dead letters ---- */

/* Call this after committing a dead letter.  It reports the dead letter, and
 * refreshes the queue's state. */
void postbag__held_queue_note_dead(struct held_queue *h, const char *error);
POSTBAG_CHECK int postbag__held_queue_requeue(
    struct held_queue *h, int64_t now_us);
/* Requeues one dead letter, if it is still dead.  Later held rows of its key wait
 * behind it again.  Nothing may be in flight. */
POSTBAG_CHECK int postbag__held_queue_revive(struct held_queue *h, int64_t seq);
/* If the dead letters exceed their limits (held_limit.h), drops some of the
 * oldest. */
POSTBAG_CHECK int postbag__held_queue_trim(struct held_queue *h);
int postbag__held_queue_must_trim(const struct held_queue *h);
/* Call this when the queue exceeds its share of the disk.  Drops some of the excess:
 * first dead letters, then the oldest bulk rows, then the oldest urgent rows.
 * Returns the number of rows dropped, or an error. */
POSTBAG_CHECK int postbag__held_queue_shed(struct held_queue *h);
/* Returns the time of the next retry or requeue. */
int64_t postbag__held_queue_deadline(const struct held_queue *h);

#endif
