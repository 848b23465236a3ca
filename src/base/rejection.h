/* SPDX-License-Identifier: MIT */
/* Why a handler or its slow part has returned POSTBAG_REJECT. */
#ifndef POSTBAG_SRC_REJECTION_H
#define POSTBAG_SRC_REJECTION_H

#include "base/abi.h"
#include "base/utf8.h"
#include "postbag/postbag.h"

/* While a handler runs, its command's field `reason` points to one of these. */
struct rejection {
    char reason[POSTBAG_REASON_MAX + 1]; /* for the sender, or "" */
    /* Set if Postbag has decided, not the handler.  The reply's status is then
     * "failed", so the dead command stays a problem. */
    unsigned char is_failure;
};

static inline enum postbag_outcome rejection_set(
    const struct postbag_command *cmd, const char *reason, int is_failure)
{
    if (cmd != NULL && POSTBAG__HAS(struct postbag_command, cmd, reason)) {
        struct rejection *r = (void *)cmd->reason;

        postbag__printable(r->reason, sizeof(r->reason), reason);
        r->is_failure = is_failure != 0;
    }
    return POSTBAG_REJECT;
}

/* Returns the outcome for a failure that no retry can cure. */
static inline enum postbag_outcome fail_for_good(
    const struct postbag_command *cmd)
{
    return rejection_set(cmd, "", 1);
}

#endif
