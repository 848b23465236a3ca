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

/* Selects the rows of inbox_key whose last version no command bears out. */
#define VERIFY_STRAY_INBOX_KEYS \
    "inbox_key AS k WHERE NOT EXISTS (SELECT 1 FROM inbox i" \
    "  WHERE i.arrival = k.arrival AND i.consumer = k.consumer" \
    "  AND i.key = k.key AND i.key_version = k.last_version" \
    "  AND i.state <> 'deferred')" \
    " AND (k.arrival IN (SELECT arrival FROM inbox)" \
    "  OR NOT EXISTS (SELECT 1 FROM inbox i WHERE i.consumer = k.consumer" \
    "   AND i.key = k.key AND i.state = 'deferred'))"

#endif
