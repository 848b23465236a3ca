/* SPDX-License-Identifier: MIT */
/*
 * Decides what the sender is told about a command that has failed.  The sender may
 * refund a command on that reply, so it must deny no work that may have happened.
 * Every such reply passes through here, whoever has handled the command.
 *
 * - If an attempt may have had an effect, the reason begins with FAILURE_HAS_BEGUN.  A
 *   header would not do, because a repeated reply has only the status and the reason.
 *   A restore may have erased such an attempt (schema/restored.h).
 * - Otherwise the reply is withheld if another consumer is to answer for the command.
 *   That is one with an outside effect, a program or slow part, which has its own copy.  If
 *   the failed consumer has an outside effect too, it yields only while the other one
 *   may act, or has acted.  Every consumer yields like that to a removed one, whose kind
 *   is no longer known.
 *
 * An action alone answers for its command.  Another consumer's reply, be it a success or a
 * failure, is neither sent nor stored, so that no earlier release sends it either.
 */
#ifndef POSTBAG_SRC_INBOX_FAILURE_H
#define POSTBAG_SRC_INBOX_FAILURE_H

#include <stdint.h>

#include "db/db.h"

#define FAILURE_HAS_BEGUN "its work had begun"
/* No attempt has had an effect, as with a handler whose changes are rolled back. */
#define FAILURE_ALL_HARMLESS INT64_MAX

/* The strings are valid until `row` is finished. */
struct failure {
    struct stmt row;
    const char *headers; /* of the reply */
    int has_begun;
    int is_withheld;
};

/*
 * Judges the failure of the command `arrival`.
 *
 * headers   The reply's own headers as a JSON object, or NULL.
 * harmless  How many of the command's attempts are known to have had no effect.
 *
 * Returns OK or an error.  The caller must always finish out->row.
 */
POSTBAG_CHECK int postbag__failure_judge(struct db *db, int64_t arrival,
    const char *headers, int64_t harmless, struct failure *out);

/* Returns 1 if the row `arrival` of `consumer` is a copy of an action's command, 0, or an
 * error. */
POSTBAG_CHECK int postbag__is_left_to_action(
    struct db *db, const char *consumer, int64_t arrival);

#endif
