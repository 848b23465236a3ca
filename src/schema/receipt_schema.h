/* SPDX-License-Identifier: MIT */
/*
 * The tables and triggers for receipts.  Adding them turns schema 1 into schema 2.
 * A database has them only while a destination uses receipts.  A program that
 * knows only schema 1 may still use such a database, because the triggers protect
 * the unconfirmed rows from deletion.
 *
 * The table outbox_receipt has a row for each destination and lane:
 * - `confirmed` is the seq up to which no message waits for a receipt.
 * - `epoch` is the epoch of the last relay that used receipts.
 * - extra_rows and extra_bytes count the messages that relays without receipts
 *   have settled.  Both are reset when a relay that uses receipts takes the lease.
 *
 * The table outbox_owed keeps each message that was held and then delivered, until
 * the back end confirms it.
 *
 * The triggers:
 * - outbox_receipt_keep makes a DELETE on the log skip unconfirmed rows.
 * - outbox_receipt_owe copies a held row to outbox_owed when it is delivered.
 * - outbox_receipt_extra updates extra_rows and extra_bytes.
 * - outbox_receipt_pause pauses the destination when those two counters reach
 *   max_rows or max_bytes.
 * - outbox_receipt_gone deletes a removed destination's rows from both tables.
 */
#ifndef POSTBAG_SRC_RECEIPT_SCHEMA_H
#define POSTBAG_SRC_RECEIPT_SCHEMA_H

#include "db/db.h"
#include "schema/meta_keys.h"

/*
 * SQL condition: a newer message has replaced this row of outbox_owed by
 * coalescing.  Such a row has -1 in the column `retain`.
 */
#define RECEIPT_IS_REPLACED "retain = -1"
/* Deletes the keys that destination ?1 has in outbox_meta for its receipts. */
#define RECEIPT_FORGET_META \
    "DELETE FROM outbox_meta WHERE key IN ('" META_PACED "' || ?1," \
    " '" META_RECEIPTS "' || ?1, '" META_STREAMS "' || ?1)" \
    " OR key GLOB '" META_TAKEN_BACK "*'" \
    " AND substr(key, length('" META_TAKEN_BACK "') + 2) = ?1"

/* These triggers are *retired*: this release works without them.  It still creates them,
 * because release 0.13.0 verifies them and drops them by name. */
#define RECEIPT_RETIRED_TRIGGERS \
    "'outbox_receipt_keep', 'outbox_receipt_extra', 'outbox_receipt_pause'"

enum { POSTBAG__SCHEMA_RECEIPTS = 2 };

/*
 * Returns 1 if the database has the receipt tables.  This runs no SQL, so it sees
 * the schema as it was at the connection's last query.
 */
int postbag__has_receipts(struct db *db);

/* These add and remove the tables and triggers for receipts, and set the schema
 * version to 2 or 1.  They run in the caller's transaction. */
POSTBAG_CHECK int postbag__receipt_schema_add(struct db *db);
POSTBAG_CHECK int postbag__receipt_schema_remove(struct db *db);

#endif
