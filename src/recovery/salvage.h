/* SPDX-License-Identifier: MIT */
/*
 * Copies everything readable from a damaged database into a new one: the
 * application's tables and ours.  Undelivered messages keep their seq and id.
 * The damaged database is only read.  Runs on the caller's thread.
 *
 * salvage.c orders the steps, salvage_ledger.c makes our tables fit each other
 * again, salvage_theirs.c takes over what is the application's.
 */
#ifndef POSTBAG_SRC_SALVAGE_H
#define POSTBAG_SRC_SALVAGE_H

#include "recovery/salvage_copy.h"

/* OK; ECORRUPT: not even its schema can be read; an error of `to`; or what a
 * callback returned.  Then `to` is of no use. */
POSTBAG_CHECK int postbag__salvage(struct salvage *s);

#endif
