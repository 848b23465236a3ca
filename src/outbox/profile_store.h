/* SPDX-License-Identifier: MIT */
/*
 * Stores each destination's profile: the set of limits that its broker imposes.
 * The profile's name is stored in outbox_dest.  A trigger enforces the profile for
 * every writer.  The trigger is named outbox_profile_HEX, where HEX is the
 * destination's name in hex.
 */
#ifndef POSTBAG_SRC_PROFILE_STORE_H
#define POSTBAG_SRC_PROFILE_STORE_H

#include "db/db.h"
#include "mqtt/profile.h"

/* The size of the final packet is not known when a message is put.  So on MQTT 5,
 * this many bytes of the profile's max_packet are reserved for the envelope. */
enum { POSTBAG__ENVELOPE_BYTES = 1024 };

/* Reads the destination's broker profile, which is "any" if none was ever set.
 * Returns EINVAL if this library does not know the stored profile, and ENOTFOUND
 * if there is no such destination. */
POSTBAG_CHECK int postbag__profile_read(
    struct db *db, const char *dest, const struct postbag_profile **out);

/* Stores `p` as the destination's profile, in a transaction of its own.  Does
 * nothing if that same profile is stored already.  Returns EINVAL if the
 * destination's name contains quotes or is longer than 64 bytes. */
POSTBAG_CHECK int postbag__profile_set(
    struct db *db, const char *dest, const struct postbag_profile *p);

/* Drops the trigger that enforces a destination's broker profile, in the caller's
 * transaction. */
POSTBAG_CHECK int postbag__profile_forget(struct db *db, const char *dest);

/* Finds a profile by name.  If there is none, returns EINVAL with a fault that
 * lists the known profiles. */
POSTBAG_CHECK int postbag__profile_named(const char *name,
    const struct postbag_profile **out, struct postbag_fault *why);

#endif
