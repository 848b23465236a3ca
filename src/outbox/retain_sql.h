/* SPDX-License-Identifier: MIT */
/*
 * SQL for an entry of outbox_meta that has the seq and priority of a topic's
 * newest forwarded message with RETAIN.  Forwarding writes the entry.  The sender
 * reads it, and clears RETAIN on an older row of the topic that is retried or has
 * another priority, since that row could arrive after the newest.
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
