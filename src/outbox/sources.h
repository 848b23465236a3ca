/* SPDX-License-Identifier: MIT */
/*
 * Records which `source` each message is sent with.  A consumer detects duplicates
 * by source and id.  So when the option `source` changes, a message that may
 * already have been sent must keep the old value.
 */
#ifndef POSTBAG_SRC_OUTBOX_SOURCES_H
#define POSTBAG_SRC_OUTBOX_SOURCES_H

#include "outbox/lease.h"

/* The history of the option `source`, newest first.  Each entry is the text "SEQ
 * SOURCE" and a NUL, and applies to the rows above SEQ.  If the list is full, the
 * oldest entry is dropped, and its rows get the source of the next newer entry. */
struct sources {
    size_t len;
    char list[1024];
};

/* Reads the destination's history of sources, and stores a new entry if `source`
 * differs from the last one.  It writes in the open transaction, or else in a
 * transaction of its own. */
POSTBAG_CHECK int postbag__sources_load(
    struct sources *out, struct lease *lease, const char *source);

const char *postbag__sources_find(const struct sources *s, int64_t seq);

#endif
