/* SPDX-License-Identifier: MIT */
/*
 * Stores the option topic_prefixes.  As with a profile's prefixes, a trigger for each
 * destination enforces it for every writer.  Forwarded messages are exempt, and so are
 * replies on the topics that reply_topics allows.
 *
 * The trigger acts only while the destination has the epoch in the table
 * outbox_prefix_rule, which each relay carries over.  That test stays, because release
 * 0.13.0 verifies the trigger's text, and that of the profile's trigger.
 */
#ifndef POSTBAG_SRC_OUTBOX_PREFIX_STORE_H
#define POSTBAG_SRC_OUTBOX_PREFIX_STORE_H

#include <stddef.h>

#include "db/db.h"

/* Returns EINVAL unless `prefixes` is a valid value of the option. */
POSTBAG_CHECK int postbag__prefixes_check(
    const char *prefixes, struct postbag_fault *why);
/* Returns 1 if the valid value `prefixes` allows a topic that begins with the first
 * `len` bytes of `start`. */
int postbag__prefixes_allow_some(
    const char *prefixes, const char *start, size_t len);
/* Stores the rule in a transaction of its own, or removes it if `prefixes` is
 * empty.  `reply_topics` is a valid value of that option, or NULL.  Writes nothing if
 * nothing changes. */
POSTBAG_CHECK int postbag__prefixes_set(struct db *db,
    const struct postbag_port *port, const char *dest, const char *prefixes,
    const char *reply_topics);
/* Returns 1 if the destination has a rule and `topic` has none of its prefixes, 0, or
 * an error. */
POSTBAG_CHECK int postbag__prefixes_exclude(
    struct db *db, const char *dest, const char *topic);
/* Suspends the rules of all destinations, or puts them in force again.  Do both in one
 * transaction. */
POSTBAG_CHECK int postbag__prefixes_suspend(struct db *db, int is_suspended);
/* Keeps the rule in force.  Call it in the transaction that raises the
 * destination's epoch to `epoch`. */
POSTBAG_CHECK int postbag__prefixes_follow_epoch(
    struct db *db, const char *dest, int64_t epoch);
/* Removes the rule, in the caller's transaction. */
POSTBAG_CHECK int postbag__prefixes_forget(struct db *db, const char *dest);

#endif
