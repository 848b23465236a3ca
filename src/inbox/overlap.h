/* SPDX-License-Identifier: MIT */
/*
 * A broker may send one copy of a command for each subscription that matches it.  A
 * command without an id would then run once for each copy.  Two rules prevent that:
 *
 * - We do not subscribe to a filter that a wider one covers.  The receiver matches each
 *   command against all consumers anyway.
 * - If two filters must both be subscribed although they overlap, each gets a
 *   Subscription Identifier.  An equal message with another identifier is a copy, and
 *   one with the same identifier was published again.
 *
 * Without identifiers, as in MQTT 3.1.1, a copy looks like a second command, and is
 * stored as one.  So is a copy that arrives after a restart, or after a copy of another
 * command.
 */
#ifndef POSTBAG_SRC_INBOX_OVERLAP_H
#define POSTBAG_SRC_INBOX_OVERLAP_H

#include "base/sha256.h"
#include "inbox/session_filters.h"

/* Sets is_covered and `id` of each wanted filter, from the broker's last answers. */
void postbag__overlap_plan(struct session_filters *s, int has_ids);

/* The last stored message that had a Subscription Identifier.  Start with zeros, and
 * use it only on the transport's thread. */
struct overlap_copies {
    uint8_t hash[SHA256_BYTES];
    uint64_t filters; /* a bit for each filter that has brought it */
};

/* Returns 1 if `f` is a further copy of the last stored message.  `id` is the
 * Subscription Identifier of `f`, or 0. */
int postbag__overlap_take_copy(
    struct overlap_copies *c, const struct postbag_frame *f, uint32_t id);
void postbag__overlap_note_stored(
    struct overlap_copies *c, const struct postbag_frame *f, uint32_t id);

#endif
