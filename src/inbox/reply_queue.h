/* SPDX-License-Identifier: MIT */
/*
 * Moves kept replies (reply_store.h) to the outbox, oldest first, when it has
 * room.  Runs on the engine's thread and connection.
 *
 * Its transactions are NORMAL: if a power cut undoes one, the replies are moved
 * again, with the same ids.
 */
#ifndef POSTBAG_SRC_REPLY_QUEUE_H
#define POSTBAG_SRC_REPLY_QUEUE_H

#include "base/log.h"
#include "base/shared.h"
#include "db/db.h"

/* The owner sets the fields from db to is_judge, and zeroes the rest. */
struct reply_queue {
    struct db *db;
    struct shared *shared;
    const struct log *log;
    const char *reply_topics; /* NULL: none */
    int reply_dead;
    /* If set, drop the replies that the two options above forbid.  Otherwise
     * they wait for the engine that has their consumer. */
    int is_judge;

    int64_t next_us;   /* time of the next step, even without a change */
    int is_waiting;    /* replies were kept at the last step */
    int is_paused;     /* after an error: no step before next_us */
    int64_t bulk_upto; /* no kept reply up to this number is urgent */
    struct postbag_writer *writer; /* opened on first use */
};

/* Move a batch if one is due.  did_change: the database was written since the
 * last step.  Returns the number of replies put, or an error in q->db->fault. */
POSTBAG_CHECK int postbag__reply_queue_step(
    struct reply_queue *q, int64_t now_us, int did_change);
void postbag__reply_queue_close(struct reply_queue *q);

#endif
