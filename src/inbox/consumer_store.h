/* SPDX-License-Identifier: MIT */
/*
 * The names of the consumers, so that another process can tell a mistyped name
 * from a consumer that has no command yet.  One row of outbox_meta for each
 * destination whose engine has consumers, with the key "consumers/DEST": a JSON
 * object that maps each name to "pull", "handler" or "exec".  Likewise,
 * "reply-priority/DEST" has those with a reply_priority, for reply.c.
 */
#ifndef POSTBAG_SRC_CONSUMER_STORE_H
#define POSTBAG_SRC_CONSUMER_STORE_H

#include "inbox/consumers.h"
#include "outbox/lease.h"

/* In a transaction of its own, and only if they have changed. */
POSTBAG_CHECK int postbag__consumers_save(
    struct lease *lease, const struct consumers *c);
/* OK if the name is saved or has rows in the inbox.  Otherwise ENOTFOUND, and
 * the fault lists the known names. */
POSTBAG_CHECK int postbag__consumer_check_known(
    struct db *db, const char *name);

#endif
