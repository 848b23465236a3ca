/* SPDX-License-Identifier: MIT */
/*
 * Records which row has the newest retained value of each topic.  An older row
 * that could arrive after it loses RETAIN: the sender checks that for the way
 * out, and newest_has_overtaken for the way in.
 *
 * Functions need the store's lock, and those that write an open transaction.
 */
#ifndef POSTBAG_CLI_FORWARD_NEWEST_H
#define POSTBAG_CLI_FORWARD_NEWEST_H

#include "forward/retained.h"

/* A value was stored in `by`.  It is also newer than the rows that are retried
 * the other way. */
int newest_note(struct store *s, const struct retained *local,
    const char *remote_topic, struct carrier by);

/* 1 if this row of the inbox must lose RETAIN, 0 if not, or an error. */
int newest_has_overtaken(struct store *s, const struct retained *local,
    int64_t arrival, int is_retry);

/* For records that an old dead letter keeps.  Has its own transaction. */
int newest_prune(struct store *s);

#endif
