/* SPDX-License-Identifier: MIT */
/*
 * Takes back receipts, for a back end that was restored from a backup.
 *
 * One commit lowers the cursors `confirmed` and ends the relay's lease.  The purge
 * then keeps the rows, and the relay cannot save what it remembers.  It acquires
 * the lease again and continues as after a restart: it asks about the unconfirmed
 * rows, and sends those that the back end lacks.  So a resend survives a crash.
 *
 * The back end forgets which rows it has confirmed, and reports them all as missing.
 * So the commit also stores the old cursors.  A row up to them that has expired is
 * not reported as one that the back end never had.
 */
#ifndef POSTBAG_SRC_RESEND_STORE_H
#define POSTBAG_SRC_RESEND_STORE_H

#include "outbox/dest.h"

/* Makes the kept rows unconfirmed that the back end may have committed at or after
 * since_ms, by the wall clock.  Call it with no transaction open.  Returns ESTATE
 * if receipts are off. */
POSTBAG_CHECK int postbag__resend(const struct dest *d, int64_t since_ms);

#endif
