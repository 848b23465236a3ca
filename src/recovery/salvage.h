/* SPDX-License-Identifier: MIT */
/*
 * Copies everything readable from a damaged database into a new one: the
 * application's tables and ours.  Undelivered messages keep their seq and id.
 * The damaged database is only read.  Runs on the caller's thread.
 *
 * salvage.c orders the steps, salvage_ledger.c makes our tables consistent
 * again, and salvage_application.c copies the application's schema and rows.
 */
#ifndef POSTBAG_SRC_SALVAGE_H
#define POSTBAG_SRC_SALVAGE_H

#include "recovery/salvage_copy.h"

/* Copies all that is readable from s->from to s->to.  Returns one of these:
 * - OK;
 * - ECORRUPT if even the schema of s->from is unreadable;
 * - an error from the connection s->to;
 * - a callback's nonzero result.
 * After a failure, s->to is unusable. */
POSTBAG_CHECK int postbag__salvage(struct salvage *s);

#endif
