/* SPDX-License-Identifier: MIT */
/* Checks each row for values that its columns must never hold. */
#ifndef POSTBAG_SRC_VERIFY_VALUES_H
#define POSTBAG_SRC_VERIFY_VALUES_H

#include "recovery/verify_rule.h"

POSTBAG_CHECK int postbag__verify_values(
    struct db *db, const struct postbag_verify *v);

/* Writes an SQL condition to `sql`, a buffer of VERIFY_NO_MESSAGE bytes.  The
 * condition is true for a row of outbox or outbox_held that is an invalid
 * message.  Evaluating it raises an error if the row's headers are not JSON. */
enum { VERIFY_NO_MESSAGE = 3000 };
void postbag__verify_no_message(char sql[VERIFY_NO_MESSAGE]);

#endif
