/* SPDX-License-Identifier: MIT */
/*
 * Tells whether a retained command was seen before.
 *
 * The broker sends a retained message again, with the RETAIN flag, at every
 * SUBSCRIBE and for as long as it keeps it, which may be longer than the inbox
 * keeps its id.  A message that is published while we are subscribed arrives
 * without the flag, so any command may turn out to be retained.  Two bounded
 * sets of keys in outbox_meta remember such commands:
 *
 *   retained:*  for each consumer and topic, the last message with the flag
 *   purged:*    short hashes of the commands last purged from the inbox
 *
 * Only messages with the RETAIN flag are looked up in these keys.  Every call is
 * part of the caller's write transaction.
 */
#ifndef POSTBAG_SRC_RETAINED_H
#define POSTBAG_SRC_RETAINED_H

#include "db/db.h"
#include "inbox/command_id.h"
#include "postbag/port.h"
#include "postbag/transport.h"

enum { RETAINED_TOPICS_MAX = 4096, RETAINED_PURGED_MAX = 32768 };

/* Records a message that has the RETAIN flag.  *is_known is set if the consumer
 * has received the message before.  If it is not set, the message can still be a
 * duplicate of a row in the inbox. */
POSTBAG_CHECK int postbag__retained_note(struct db *db,
    const struct postbag_port *port, const char *consumer,
    const struct postbag_frame *f, const struct identity *identity,
    int *is_known);

/* Has the consumer had a retained message on this topic?  1, 0 or an error. */
POSTBAG_CHECK int postbag__retained_has_topic(
    struct db *db, const char *consumer, const char *topic);

/* The first RETURNING columns of a DELETE from the inbox, as
 * postbag__retained_note_purged expects them. */
#define POSTBAG__RETAINED_COLUMNS \
    "arrival, consumer, source, id, content_hash, topic NOT NULL"
enum { RETAINED_COLUMN_COUNT = 6 };

/* Remembers a hash of a deleted command, so that it does not run again if it
 * returns as a retained message.  `row` has POSTBAG__RETAINED_COLUMNS. */
POSTBAG_CHECK int postbag__retained_note_purged(struct stmt *row);

#endif
