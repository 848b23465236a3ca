/* SPDX-License-Identifier: MIT */
/*
 * Fences a destination's relay without taking its lease, as a detach or a resend must.
 * The relay can then no longer save its old state, and starts again from the database.
 *
 * Fencing raises the destination's epoch.  Several tables store the epoch of the relay
 * that wrote them, and read a missing epoch as a relay of an older release.  Since no
 * relay has run, their epochs rise too.  For the inbox's runs, the caller does that with
 * postbag__runs_skip_epoch.
 */
#ifndef POSTBAG_SRC_OUTBOX_FENCE_H
#define POSTBAG_SRC_OUTBOX_FENCE_H

#include "outbox/dest.h"
#include "postbag/postbag.h"

/* Needs a write transaction.  Returns 1, 0 if the destination has been removed, or an
 * error. */
POSTBAG_CHECK int postbag__fence(const struct dest *d);

#endif
