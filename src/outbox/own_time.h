/* SPDX-License-Identifier: MIT */
/* A message's own time is its header `time`, which replaces the time of the put.  A
 * receiver can read it only if it is an unambiguous time of ISO 8601. */
#ifndef POSTBAG_SRC_OUTBOX_OWN_TIME_H
#define POSTBAG_SRC_OUTBOX_OWN_TIME_H

#include "db/db.h"
#include "postbag/postbag.h"

#define OWN_TIME_FORM \
    "a date, a time of day and a zone, such as 2030-01-31T12:00:00Z"

enum own_time { OWN_TIME_NONE, OWN_TIME_GOOD, OWN_TIME_BAD };

/* Returns an enum own_time, or an error if `headers` is neither NULL nor JSON.  Sets
 * *wall_ms_out for a good time.  A forwarded message has no own time. */
POSTBAG_CHECK int postbag__own_time_read(
    struct db *db, const char *headers, int64_t *wall_ms_out);

/* Returns the filters of the topics that these options do not send as CloudEvents,
 * so that their header `time` may have any form.  The options may be NULL. */
const char *postbag__own_time_free_topics(
    const char *envelope, const char *raw_topics);
/* Stores those filters for `postbag put`, in the caller's transaction.  It writes
 * only if they have changed. */
POSTBAG_CHECK int postbag__own_time_store_free_topics(
    struct db *db, const char *dest, const struct postbag_config *config);
/* Returns 1 if the topic is among those of `filters`. */
int postbag__own_time_is_free(const char *filters, const char *topic);
/* Returns 1 if the topic is among the stored ones of the destination, or of each
 * destination if `dest` is NULL.  Otherwise returns 0 or an error. */
POSTBAG_CHECK int postbag__own_time_is_stored_as_free(
    struct db *db, const char *dest, const char *topic);

#endif
