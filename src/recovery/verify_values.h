/* SPDX-License-Identifier: MIT */
/* Checks each row for values that its columns must never hold. */
#ifndef POSTBAG_SRC_VERIFY_VALUES_H
#define POSTBAG_SRC_VERIFY_VALUES_H

#include "recovery/verify_rule.h"

POSTBAG_CHECK int postbag__verify_values(
    struct db *db, const struct postbag_verify *v);

/* postbag__verify_no_message writes an SQL condition that is true if a row of
 * outbox or outbox_held is not a valid message.  The condition raises an error
 * if the row's headers are not JSON.  This is the size of its buffer. */
enum { VERIFY_NO_MESSAGE = 3000 };
void postbag__verify_no_message(char sql[VERIFY_NO_MESSAGE]);

#endif
