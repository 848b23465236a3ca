/* SPDX-License-Identifier: MIT */
/*
 * Makes the *implicit reply*, which says how a command has ended if no consumer has
 * replied to it.
 *
 * Our back end repeats a command until it has a reply, and holds later commands back
 * meanwhile.  So its repeat of such a command is answered with the ending.  Other
 * senders get no such answer, because they could take any reply for a success.
 */
#ifndef POSTBAG_SRC_INBOX_IMPLICIT_REPLY_H
#define POSTBAG_SRC_INBOX_IMPLICIT_REPLY_H

#include "inbox/inbox_config.h"
#include "inbox/inbox_store.h"
#include "postbag/transport.h"

/* Adds the endings of the duplicate `a`, which was decoded from `f`, to *endings.  That
 * is a set, and starts as 0.  Returns 1 if our back end has sent the frame, and every
 * consumer has ended the command without a reply.  Otherwise returns 0, or an error. */
POSTBAG_CHECK int postbag__implicit_reply_find(struct db *db,
    const struct inbox_config *config, const uint8_t *boot,
    const struct postbag_frame *f, const struct inbox_arrival *a,
    unsigned *endings);

/* Returns the headers of the reply that reports these endings. */
const char *postbag__implicit_reply_headers(unsigned endings);

#endif
