/* SPDX-License-Identifier: MIT */
/*
 * Moves the replies that wait in the table inbox_reply to the outbox.
 *
 * A nearly full outbox refuses bulk messages, but still takes urgent ones.  So if
 * the oldest reply does not fit, this code searches the later replies for urgent
 * ones.  It remembers how far it has searched, so that it reads each row only once.
 */
#include "inbox/replies/reply_queue.h"

#include "base/error.h"
#include "base/utf8.h"
#include "db/write_turn.h"
#include "inbox/replies/reply.h"

enum {
    BATCH_ROWS = 64,
    BATCH_PAUSE_US = 2 * 1000, /* lets other writers in */
    LOCKED_US = 50 * 1000,
    /* The interval between retries while the database does not change.  Retries are
     * needed even then, because disk space can become free at any time. */
    WAIT_US = 2 * 1000 * 1000
};

struct batch {
    /* The row number in table inbox_reply after which the next reply is read. */
    int64_t after;
    /* Every waiting reply up to this row number is bulk, so the search for urgent
     * replies can skip those rows.  The value is copied to reply_queue.bulk_upto
     * after the commit. */
    int64_t bulk_upto;
    int is_bulk_full;
    int is_over; /* no further reply can be moved to the outbox now */
    int deleted, put, dropped;
};

/* Puts a waiting reply into the outbox.  The waiting replies may themselves have
 * filled the disk, and then only sending them frees space.  So if the outbox is
 * empty, one reply is put even if less than min_free_bytes is free. */
static int release(struct postbag_writer *w, const struct reply_row *r)
{
    struct postbag_pressure backlog = {.struct_size = sizeof(backlog)};
    int err = postbag__reply_release(w, r);

    if (err != POSTBAG_EFULL || postbag_pressure(w, &backlog) != POSTBAG_OK ||
        backlog.rows > 0)
        return err;
    w->is_draining = 1;
    err = postbag__reply_release(w, r);
    w->is_draining = 0;
    return err;
}

/* Tries to put a reply that waits in table inbox_reply.  Returns 1 if it was put
 * or dropped, 0 if it must wait longer, or an error. */
static int offer(struct reply_queue *q, struct batch *b, struct reply_row *r)
{
    struct postbag_writer *w = q->writer;
    char topic[128];
    int err;

    if (r->status != NULL && !q->reply_dead)
        return q->is_judge;
    err = release(w, r);
    b->put += err == POSTBAG_OK;
    if (err == POSTBAG_OK)
        return 1;
    if (err == POSTBAG_EFULL || (err == POSTBAG_EREFUSED && !q->is_judge))
        return 0;
    if (!reply_error_is_permanent(err) || !postbag__in_transaction(q->db))
        return postbag__pass(&q->db->fault, &w->db.fault);
    postbag__printable(topic, sizeof(topic), r->command.response_topic);
    postbag__log(q->log, POSTBAG_LOG_WARNING, w->db.fault.code,
        "command %lld of consumer %s gets no reply%s%s: %s",
        (long long)r->command.arrival, r->command.consumer,
        topic[0] != '\0' ? " on " : "", topic, w->db.fault.text);
    b->dropped++;
    return 1;
}

/* Tries to move one waiting reply to the outbox.  After one bulk reply has failed
 * to fit, further bulk replies are skipped.  Returns 1 if the row is to be deleted,
 * 0 if it stays, or an error. */
static int visit(struct reply_queue *q, struct batch *b, struct reply_row *r)
{
    int is_urgent = postbag__reply_is_urgent(r);
    int result;

    b->after = r->n;
    if (b->is_bulk_full && !is_urgent) {
        b->bulk_upto = r->n;
        return 0;
    }
    result = offer(q, b, r);
    if (result == 1 && !b->is_bulk_full && r->n >= b->bulk_upto)
        /* Forget which rows are known to be bulk.  This reply is about to be
         * deleted, which may empty the table.  SQLite would then number new rows
         * from 1 again.  So a new urgent reply could get a number up to
         * b->bulk_upto, and be skipped as bulk. */
        b->bulk_upto = 0;
    if (result != 0)
        return result;
    b->is_over = is_urgent;
    b->is_bulk_full = 1;
    if (b->bulk_upto > b->after)
        b->after = b->bulk_upto;
    return 0;
}

static int move_one(struct reply_queue *q, struct batch *b)
{
    struct reply_row r;
    int result = postbag__kept_next(q->db, b->after, &r);

    b->is_over = result == 0;
    if (result == 1)
        result = visit(q, b, &r);
    postbag__finish(&r.row);
    if (result != 1)
        return result;
    b->deleted++;
    return postbag__kept_delete(q->db, r.n);
}

static int move_batch(struct reply_queue *q, struct batch *b)
{
    int err = postbag__turn_begin(q->db, q->shared, DB_NORMAL, TURN_POLL_MS);

    if (err != POSTBAG_OK)
        return err;
    for (int i = 0; i < BATCH_ROWS && err == POSTBAG_OK && !b->is_over; i++)
        err = move_one(q, b);
    if (err == POSTBAG_OK && b->deleted == 0) {
        postbag__turn_release(q->db, q->shared);
        return err;
    }
    err = postbag__turn_end(q->db, q->shared, err);
    if (err == POSTBAG_OK)
        postbag__writer_committed(q->writer, 0);
    return err;
}

static int open_writer(struct reply_queue *q)
{
    int err = POSTBAG_OK;

    if (q->writer == NULL)
        err = postbag__writer_open(&q->writer, q->db->handle, q->shared->port,
            q->shared, &q->db->fault);
    if (err == POSTBAG_OK)
        q->writer->reply_topics = q->reply_topics;
    return err;
}

int postbag__reply_queue_step(
    struct reply_queue *q, int64_t now_us, int did_change)
{
    struct batch b = {.bulk_upto = q->bulk_upto};

    if (now_us < q->next_us && (q->is_paused || !did_change))
        return 0;
    q->is_paused = 0;
    int found = postbag__kept_exists(q->db);
    q->is_waiting = found == 1;
    if (found == 0) {
        q->next_us = INT64_MAX;
        q->bulk_upto = 0;
        return 0;
    }
    int err = found == 1 ? open_writer(q) : found;
    if (err == POSTBAG_OK)
        err = move_batch(q, &b);
    if (err != POSTBAG_OK) {
        postbag__reply_queue_close(q);
        q->is_paused = 1;
        q->next_us = now_us + (err == POSTBAG_EBUSY ? LOCKED_US : WAIT_US);
        return err;
    }
    for (int i = 0; i < b.dropped; i++)
        (void)postbag__meter_count(&q->shared->meter.replies_dropped, now_us);
    q->bulk_upto = b.bulk_upto;
    q->next_us = now_us + (b.is_over ? WAIT_US : BATCH_PAUSE_US);
    return b.put;
}

void postbag__reply_queue_close(struct reply_queue *q)
{
    postbag_writer_close(q->writer);
    q->writer = NULL;
}
