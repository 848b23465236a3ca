/* SPDX-License-Identifier: MIT */
/*
 * Stores the option topic_prefixes.  As with a profile's prefixes, a trigger for each
 * destination enforces it for every writer.  Replies and forwarded messages are
 * exempt, because other options choose their topics.
 *
 * Release 0.12.0 cannot remove the rule.  So the trigger acts only while the
 * destination has the epoch in the table outbox_prefix_rule, and that release ends
 * the rule by taking the lease.  The trigger is separate from the profile's, whose
 * text that release verifies.
 */
#ifndef POSTBAG_SRC_OUTBOX_PREFIX_STORE_H
#define POSTBAG_SRC_OUTBOX_PREFIX_STORE_H

#include "db/db.h"

/* Returns EINVAL unless `prefixes` is a valid value of the option. */
POSTBAG_CHECK int postbag__prefixes_check(
    const char *prefixes, struct postbag_fault *why);
/* Stores the rule in a transaction of its own, or removes it if `prefixes` is
 * empty.  Writes nothing if nothing changes. */
POSTBAG_CHECK int postbag__prefixes_set(
    struct db *db, const char *dest, const char *prefixes);
/* Keeps the rule in force.  Call it in the transaction that raises the
 * destination's epoch to `epoch`. */
POSTBAG_CHECK int postbag__prefixes_follow_epoch(
    struct db *db, const char *dest, int64_t epoch);
/* Removes the rule, in the caller's transaction. */
POSTBAG_CHECK int postbag__prefixes_forget(struct db *db, const char *dest);

#endif
