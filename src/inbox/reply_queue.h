/* SPDX-License-Identifier: MIT */
/*
 * Moves kept replies to the outbox, oldest first.  Those are replies that found
 * the outbox full, and wait in table inbox_reply.  Runs on the engine's thread
 * and connection.
 *
 * Its commits are not synced.  If a power cut undoes one, the replies are moved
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
    const char *reply_topics; /* NULL allows no topic */
    int reply_dead;
    /* If set, replies that reply_topics or reply_dead forbids are dropped.
       Otherwise they stay, and the engine that runs their consumer decides. */
    int is_judge;

    int64_t next_us; /* time of the next step, even without a change */
    int is_waiting;  /* inbox_reply was not empty at the last step */
    int is_paused;   /* after an error: no step before next_us */
    /* No waiting reply up to this row number is urgent, so the search for urgent
       ones can skip them. */
    int64_t bulk_upto;
    struct postbag_writer *writer; /* opened on first use */
};

/* Move a batch if one is due.  did_change: the database was written since the
 * last step.  Returns the number of replies put, or an error in q->db->fault. */
POSTBAG_CHECK int postbag__reply_queue_step(
    struct reply_queue *q, int64_t now_us, int did_change);
void postbag__reply_queue_close(struct reply_queue *q);

#endif
