/* SPDX-License-Identifier: MIT */
/*
 * Recognizes a retained command that was received before, so that it does not
 * run again.
 *
 * The broker sends a retained message again after every SUBSCRIBE, with the
 * RETAIN flag.  It may still do so after the inbox has purged the command's id.
 * So two sets of keys in outbox_meta, both limited in size, remember commands
 * for longer:
 *
 *   retained:*  for each consumer and topic, the last message with the flag
 *   purged:*    short hashes of the commands last purged from the inbox
 *
 * The second set includes commands that arrived without the flag, because any of
 * them may come back with it.  The broker clears the flag when it forwards a newly
 * published retained message to an existing subscriber.
 *
 * Only messages with the RETAIN flag are looked up in these keys.  Every call
 * is part of the caller's write transaction.
 */
#ifndef POSTBAG_SRC_RETAINED_H
#define POSTBAG_SRC_RETAINED_H

#include "db/db.h"
#include "inbox/command_id.h"
#include "postbag/port.h"
#include "postbag/transport.h"

enum { RETAINED_TOPICS_MAX = 4096, RETAINED_PURGED_MAX = 32768 };

/* Records a message that has the RETAIN flag.  Sets *is_known to 1 if it recognizes
 * the message as one that the consumer has received before.  If *is_known is 0, the
 * caller must still check the inbox for a duplicate. */
POSTBAG_CHECK int postbag__retained_note(struct db *db,
    const struct postbag_port *port, const char *consumer,
    const struct postbag_frame *f, const struct identity *identity,
    int *is_known);

/* Has the consumer had a retained message on this topic?  1, 0 or an error. */
POSTBAG_CHECK int postbag__retained_has_topic(
    struct db *db, const char *consumer, const char *topic);

/* A DELETE from the inbox must begin its RETURNING clause with these columns,
 * if its rows are passed to postbag__retained_note_purged. */
#define POSTBAG__RETAINED_COLUMNS \
    "arrival, consumer, source, id, content_hash, topic NOT NULL"
enum { RETAINED_COLUMN_COUNT = 6 };

/* Stores hashes of a purged command, so that the command does not run again if the
 * broker resends it as a retained message.  `row` must begin with the columns
 * POSTBAG__RETAINED_COLUMNS. */
POSTBAG_CHECK int postbag__retained_note_purged(struct stmt *row);

#endif
