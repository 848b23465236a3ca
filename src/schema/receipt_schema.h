/* SPDX-License-Identifier: MIT */
/*
 * Schema 2 is schema 1 plus the tables and triggers for receipts.  A database
 * has it only while a destination uses receipts.  Programs that know only
 * schema 1 may go on using it: the triggers protect the rows from them.
 *
 * The table outbox_receipt has the progress of the receipts.  `confirmed` is
 * the seq up to which no message waits for a receipt.  `epoch` is the epoch of
 * the last relay that used receipts.  extra_rows and extra_bytes count what
 * later relays have settled without receipts.  The table outbox_owed keeps each
 * message that was held and then delivered, until the back end confirms it.
 *
 *   outbox_receipt_keep   makes a DELETE skip rows between confirmed and acked
 *   outbox_receipt_owe    copies a delivered held row to outbox_owed
 *   outbox_receipt_extra  counts the rows that a relay without receipts settles
 *   outbox_receipt_pause  pauses the destination when those reach a limit
 *   outbox_receipt_gone   deletes the rows of a removed destination
 */
#ifndef POSTBAG_SRC_RECEIPT_SCHEMA_H
#define POSTBAG_SRC_RECEIPT_SCHEMA_H

#include "db/db.h"
#include "schema/meta_keys.h"

/*
 * An SQL condition for a row of outbox_owed (an unconfirmed message) that a
 * newer message has replaced.  Such a row has -1 in the column `retain`.  That
 * value is harmless to release 0.2.0, which resends these rows without RETAIN
 * and so ignores the column.
 */
#define RECEIPT_IS_REPLACED "retain = -1"
/* Deletes the keys that destination ?1 has in outbox_meta for its receipts. */
#define RECEIPT_FORGET_META \
    "DELETE FROM outbox_meta" \
    " WHERE key IN ('" META_RECEIPTS "' || ?1, '" META_STREAMS "' || ?1)"

enum { POSTBAG__SCHEMA_RECEIPTS = 2 };

/*
 * Does the database have the receipt tables? This runs no SQL, so it sees the
 * schema as of the connection's last query.
 */
int postbag__has_receipts(struct db *db);

/* These add and remove the tables and triggers for receipts, and set the schema
 * version to 2 or 1.  They run in the caller's transaction. */
POSTBAG_CHECK int postbag__receipt_schema_add(struct db *db);
POSTBAG_CHECK int postbag__receipt_schema_remove(struct db *db);

#endif
