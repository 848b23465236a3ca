/* SPDX-License-Identifier: MIT */
/*
 * The profile of each destination.  Its name is stored in outbox_dest.  The
 * trigger outbox_profile_<dest in hex> enforces its rules for every writer.
 */
#ifndef POSTBAG_SRC_PROFILE_STORE_H
#define POSTBAG_SRC_PROFILE_STORE_H

#include "db/db.h"
#include "mqtt/profile.h"

/* The packet's size is not known at a put, so this much of max_packet is
 * reserved for the envelope on MQTT 5. */
enum { POSTBAG__ENVELOPE_BYTES = 1024 };

/* The destination's profile; "any" if none was ever set.  EINVAL: this library
 * does not know it.  ENOTFOUND: there is no such destination. */
POSTBAG_CHECK int postbag__profile_read(
    struct db *db, const char *dest, const struct postbag_profile **out);

/* Sets the profile in a transaction of its own, unless it is already set.
 * EINVAL: the destination's name cannot be used in SQL. */
POSTBAG_CHECK int postbag__profile_set(
    struct db *db, const char *dest, const struct postbag_profile *p);

/* Drops the trigger of a destination, in the caller's transaction. */
POSTBAG_CHECK int postbag__profile_forget(struct db *db, const char *dest);

/* Finds a profile by name.  If there is none, returns EINVAL with a fault that
 * lists the known profiles. */
POSTBAG_CHECK int postbag__profile_named(const char *name,
    const struct postbag_profile **out, struct postbag_fault *why);

#endif
