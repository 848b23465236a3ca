/* SPDX-License-Identifier: MIT */
/*
 * Checks the order of commands that have a key and a version.  On arrival, the
 * version is compared with the last one that the consumer accepted for that
 * key.  It may skip a version (a gap), repeat the last one, or be lower (a step
 * back).  The consumer's rules say whether each case is accepted or refused.
 *
 * After a gap, the rules can also defer the command.  It is released when the
 * missing version arrives, when too many commands wait, or when the wait times
 * out.  These events release it even if the consumer has meanwhile stopped
 * deferring new commands.
 *
 * A released command normally becomes due.  It gets a new arrival number, so
 * that the commands of a key are handled in the order of their versions.  It
 * becomes dead instead if its version is by then a repeat or a step back that
 * the rules refuse.
 *
 *   order.c     compares two versions and parses the rules; does no I/O
 *   deferral.c  records each key's last version; defers and releases rows
 *
 * Calls that write are part of the caller's transaction.
 */
#ifndef POSTBAG_SRC_INBOX_VERSIONS_H
#define POSTBAG_SRC_INBOX_VERSIONS_H

#include "inbox/consumers.h"

struct db;
struct inbox_arrival;
struct inbox_now;

/* Parse the values of version_gap, version_repeat and version_back.  Returns OK, or
 * EINVAL with the option's name in *why. */
POSTBAG_CHECK int postbag__order_rules_read(struct order_rules *out,
    const char *gap, const char *repeat, const char *back,
    struct postbag_fault *why);
/* Compares a command's version with the previous one of its key.  Either pointer
 * is NULL if there is no such version. */
enum postbag_order postbag__order_of(
    const int64_t *version, const int64_t *previous);

/* Call this before inserting a command.  It sets a->order and
 * a->previous_version.  It also sets a->dead if the rules refuse the version.
 * a->order is POSTBAG_ORDER_NONE if the command is already dead, or has no key
 * or no version. */
POSTBAG_CHECK int postbag__versions_check(
    struct db *db, const struct consumer *who, struct inbox_arrival *a);
/* Call this directly after inserting a new, due command.  If an earlier version is
 * missing, this function may defer the command.  If the command is not deferred,
 * its version is recorded, and the commands that waited for that version become
 * due. */
POSTBAG_CHECK int postbag__versions_note_stored(
    struct db *db, const struct consumer *who, const struct inbox_arrival *a);

/* Has a command's wait for a missing version timed out?  A wait that began in
 * another boot counts as timed out.  Returns 1, 0 or an error.  Does not
 * write. */
POSTBAG_CHECK int postbag__versions_has_overdue(
    struct db *db, const struct consumer *who, const struct inbox_now *now);
/* If a command's wait for a missing version has timed out, gives up on that
 * version.  The key's lowest waiting version becomes due, and so do the versions
 * that directly follow it. */
POSTBAG_CHECK int postbag__versions_release_overdue(
    struct db *db, const struct consumer *who, const struct inbox_now *now);

#endif
