/* SPDX-License-Identifier: MIT */
/*
 * Saves each consumer's name, kind and reply_priority in outbox_meta.  With the
 * saved names, another process can distinguish a mistyped name from the name of a
 * consumer that has had no command yet.  The kind `exec` stands for any slow part.  The
 * table inbox_once names the consumers whose slow part has only one attempt.
 */
#ifndef POSTBAG_SRC_CONSUMER_STORE_H
#define POSTBAG_SRC_CONSUMER_STORE_H

#include "inbox/consumers.h"
#include "outbox/lease.h"
#include "schema/meta_keys.h"

/* A FROM clause with one row for each saved consumer of each destination.  It
 * reads the JSON objects in outbox_meta whose keys lie between `prefix` and
 * `end`.  j.key is a consumer's name.  j.value is the consumer's kind or its
 * reply priority, depending on `prefix`. */
#define CONSUMER_MEMBERS(prefix, end) \
    " FROM main.outbox_meta AS m," \
    " json_each(iif(json_valid(m.value), m.value, NULL)) AS j" \
    " WHERE m.key > '" prefix "' AND m.key < '" end "'"
#define CONSUMER_KINDS CONSUMER_MEMBERS(META_CONSUMERS, META_CONSUMERS_END)
#define CONSUMER_PRIORITIES \
    CONSUMER_MEMBERS(META_REPLY_PRIORITY, META_REPLY_PRIORITY_END)

/* Queries for the saved settings of consumer ?1: whether it runs an `exec` program,
 * and its reply priority.  They are macros, so that a program can use them without
 * linking consumer_store.c. */
#define CONSUMER_SELECT_HAS_EXEC \
    "SELECT min(j.value = 'exec')" CONSUMER_KINDS " AND j.key = ?1"
#define CONSUMER_SELECT_REPLY_PRIORITY \
    "SELECT j.value & 3" CONSUMER_PRIORITIES " AND j.key = ?1"

/* Save the consumers if they have changed.  Uses transactions of its own. */
POSTBAG_CHECK int postbag__consumers_save(
    struct lease *lease, const struct consumers *c);
/* Returns OK if a consumer of this name is saved or has rows in the inbox.
 * Otherwise it returns ENOTFOUND, and db->fault lists the known names. */
POSTBAG_CHECK int postbag__consumer_check_known(
    struct db *db, const char *name);

#endif
