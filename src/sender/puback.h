/* SPDX-License-Identifier: MIT */
/*
 * Applies the result of a send to its row.  A PUBACK settles a row of the log.  The
 * cursor passes the row once all older rows of its lane are settled too.  Every
 * other result is left to retry/retry.h.
 *
 * If the database is busy, the row keeps its slot in the send window until its
 * result can be recorded.  The row is therefore not sent again.
 */
#ifndef POSTBAG_SRC_SENDER_PUBACK_H
#define POSTBAG_SRC_SENDER_PUBACK_H

#include "sender/parts.h"

/* Applies `result` to its row.  After a retryable error the row stays in flight,
 * and the caller must call again with the same result.  After any other error the
 * row is sent again. */
POSTBAG_CHECK int postbag__puback_apply(
    struct sender *s, const struct settled *result, int64_t now_us);
int postbag__puback_is_retryable(int err);

#endif
