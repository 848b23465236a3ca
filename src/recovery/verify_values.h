/* SPDX-License-Identifier: MIT */
/* Checks each row for values that its columns must never hold. */
#ifndef POSTBAG_SRC_VERIFY_VALUES_H
#define POSTBAG_SRC_VERIFY_VALUES_H

#include "recovery/verify_rule.h"

POSTBAG_CHECK int postbag__verify_values(
    struct db *db, const struct postbag_verify *v);

/* postbag__verify_no_message writes an SQL condition that finds invalid messages in
 * outbox or outbox_held.  The buffer `sql` must have VERIFY_NO_MESSAGE bytes.  The
 * condition raises an SQL error for a row whose headers are not JSON. */
enum { VERIFY_NO_MESSAGE = 3000 };
void postbag__verify_no_message(char sql[VERIFY_NO_MESSAGE]);

#endif
