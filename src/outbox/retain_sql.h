/* SPDX-License-Identifier: MIT */
/*
 * The record of a topic's newest forwarded message with RETAIN, in outbox_meta.
 * The bridge writes it.  The sender reads it, and clears RETAIN on an older row
 * that is retried or has another priority.
 */
#ifndef POSTBAG_SRC_OUTBOX_RETAIN_SQL_H
#define POSTBAG_SRC_OUTBOX_RETAIN_SQL_H

#include "schema/meta_keys.h"

/* ?1 is the 64-bit FNV-1a hash of the topic and a NUL. */
#define RETAIN_KEY "printf('" META_RETAIN_OUT "%016x', ?1)"

/* The value, and its two parts. */
#define RETAIN_VALUE(seq, priority) "4 * " seq " + " priority
#define RETAIN_SEQ "value / 4"
#define RETAIN_PRIORITY "value % 4"

#endif
