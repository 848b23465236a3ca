/* SPDX-License-Identifier: MIT */
/*
 * Moves kept replies to the outbox, oldest first.  A kept reply waits in the table
 * inbox_reply, because it did not fit into the full outbox, or because its writer
 * could not allow its topic.  A reply that cannot be sent is dropped, counted and
 * logged.  This module runs on the engine's thread and database connection.
 *
 * The moves are committed without a sync.  If a power cut undoes such a commit, the
 * replies are moved again, with the same ids.
 */
#ifndef POSTBAG_SRC_REPLY_QUEUE_H
#define POSTBAG_SRC_REPLY_QUEUE_H

#include "base/log.h"
#include "base/shared.h"
#include "db/db.h"

/* Before the first use, set the fields from `db` to `is_judge`, and zero the
 * rest. */
struct reply_queue {
    struct db *db;
    struct shared *shared;
    const struct log *log;
    /* Filters for the topics that replies may use.  NULL allows no topic. */
    const char *reply_topics;
    int reply_dead;
    /* Set if this engine has consumers.  Only such an engine drops a reply that is
     * forbidden by the option reply_topics or reply_dead.  An engine without
     * consumers leaves the reply in inbox_reply, for the consumer's own engine to
     * judge. */
    int is_judge;

    /* When the next step is due, even if the database does not change. */
    int64_t next_us;
    int is_waiting; /* inbox_reply was not empty at the last step */
    int is_paused;  /* after an error: no step before next_us */
    /* All waiting replies up to this row number are bulk.  The search for urgent
     * replies therefore starts after it. */
    int64_t bulk_upto;
    struct postbag_writer *writer; /* opened on first use */
};

/* Moves a batch of replies to the outbox, if a batch is due.  Set did_change if the
 * database was written since the last step.  Returns the number of replies moved,
 * or an error that q->db->fault describes. */
POSTBAG_CHECK int postbag__reply_queue_step(
    struct reply_queue *q, int64_t now_us, int did_change);
void postbag__reply_queue_close(struct reply_queue *q);

#endif
