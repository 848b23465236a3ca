/* SPDX-License-Identifier: MIT */
/* Calls a consumer's `slow` function and its handler for the selected command. */
#ifndef POSTBAG_SRC_HANDLER_CALL_H
#define POSTBAG_SRC_HANDLER_CALL_H

#include "inbox/handler_txn.h"

/* Warns once if the application enforces foreign keys, but the handlers do not. */
void postbag__handler_check_foreign_keys(
    struct handling *h, const struct consumer *consumer);

/* Calls the handler in the open transaction, and ends that transaction. */
int postbag__handler_call(struct handling *h, const struct consumer *consumer,
    const struct inbox_row *row);

/*
 * Runs the consumer's `slow` function, and then its handler.  The `slow`
 * function runs between two transactions, on a copy of the command, so it holds
 * no lock and no snapshot.
 *
 * The row is not marked as running meanwhile, because a crash would leave that
 * mark behind.  Instead the row is read again afterwards, under the write lock.
 * The handler is then skipped in two cases:
 * - An operator or another process has finished the command.
 * - An older command with the same key has been requeued.  This case does not
 *   apply if `slow` has an effect outside the database.
 *
 * Expiry is not checked again, since `slow` has already done the work.
 *
 * If `slow` has an effect outside the database, its result stays in memory
 * until it is committed.  A failed commit then does not make `slow` run again.
 */
int postbag__handler_call_slow(
    struct handling *h, const struct consumer *consumer, struct inbox_row *row);

/* Commits the result in h->unrecorded, and clears it if that succeeds. */
int postbag__handler_record_effect(struct handling *h);

#endif
