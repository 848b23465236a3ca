/* SPDX-License-Identifier: MIT */
/*
 * SQL that keeps an old forwarded retained value from replacing a newer one.
 *
 * For each topic, an entry in outbox_meta stores the seq and priority of the newest
 * forwarded message with RETAIN.  Forwarding writes the entry.  The sender reads it
 * before it sends a retained row of that topic.
 *
 * An older row could reach the broker after the newest one if it is retried or has
 * another priority.  The sender clears RETAIN on such a row.
 */
#ifndef POSTBAG_SRC_OUTBOX_RETAIN_SQL_H
#define POSTBAG_SRC_OUTBOX_RETAIN_SQL_H

#include "schema/meta_keys.h"

/* The entry's key in outbox_meta.  ?1 is the 64-bit FNV-1a hash of the topic,
 * including its terminating NUL. */
#define RETAIN_KEY "printf('" META_RETAIN_OUT "%016x', ?1)"

/* The entry's value packs a seq and a priority.  The last two macros unpack
 * them. */
#define RETAIN_VALUE(seq, priority) "4 * " seq " + " priority
#define RETAIN_SEQ "value / 4"
#define RETAIN_PRIORITY "value % 4"

#endif
