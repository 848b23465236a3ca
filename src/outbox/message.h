/* SPDX-License-Identifier: MIT */
/* Validates a message before it is queued. */
#ifndef POSTBAG_SRC_MESSAGE_H
#define POSTBAG_SRC_MESSAGE_H

#include "postbag/postbag.h"
#include "schema/fragments.h"

/* Returns OK, or EINVAL with a fault that names the field.  Three checks need the
 * database, and are left to the insert trigger: max_payload, the destination and
 * valid JSON. */
POSTBAG_CHECK int postbag__message_check(
    const struct postbag_message *m, struct postbag_fault *why);

#endif
