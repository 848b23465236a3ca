/* SPDX-License-Identifier: MIT */
/* The rules that a message must keep before it is queued. */
#ifndef POSTBAG_SRC_MESSAGE_H
#define POSTBAG_SRC_MESSAGE_H

#include "postbag/postbag.h"
#include "schema/fragments.h"

/* OK or EINVAL with a fault that names the field.  What the
 * database knows (max_payload, destinations, JSON) its trigger checks. */
POSTBAG_CHECK int postbag__message_check(
    const struct postbag_message *m, struct postbag_fault *why);

#endif
