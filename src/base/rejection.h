/* SPDX-License-Identifier: MIT */
/* Why a handler or its slow part has returned POSTBAG_REJECT. */
#ifndef POSTBAG_SRC_REJECTION_H
#define POSTBAG_SRC_REJECTION_H

#include <string.h>

#include "base/abi.h"
#include "base/utf8.h"
#include "postbag/postbag.h"

/* A command's field `reason` holds the text for the sender.  The byte after its
 * NUL is set if Postbag has decided, not the handler.  The reply's status is
 * then "failed", so the dead command stays a problem.  Such a reason is also sent
 * if the last attempt returns POSTBAG_RETRY.  The flag lies within the buffer,
 * because an application's unit test may supply its own. */
static inline int rejection_is_failure(const char *reason)
{
    size_t len = strlen(reason);

    return len < POSTBAG_REASON_MAX && reason[len + 1] != 0;
}

/* The value of that byte if a slow part has failed before it could do anything. */
enum { REJECTION_UNSTARTED = 2 };

static inline int rejection_is_unstarted(const char *reason)
{
    return rejection_is_failure(reason) &&
           reason[strlen(reason) + 1] == REJECTION_UNSTARTED;
}

static inline enum postbag_outcome rejection_set(
    const struct postbag_command *cmd, const char *reason, int is_failure)
{
    if (cmd != NULL && POSTBAG__HAS(struct postbag_command, cmd, reason)) {
        postbag__printable(cmd->reason, POSTBAG_REASON_MAX + 1, reason);
        size_t len = strlen(cmd->reason);
        if (len < POSTBAG_REASON_MAX)
            cmd->reason[len + 1] = (char)is_failure;
    }
    return POSTBAG_REJECT;
}

/* Returns the outcome for a failure that no retry can cure. */
static inline enum postbag_outcome fail_for_good(
    const struct postbag_command *cmd, const char *reason)
{
    return rejection_set(cmd, reason, 1);
}

#endif
