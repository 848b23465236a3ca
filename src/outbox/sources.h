/* SPDX-License-Identifier: MIT */
/*
 * The `source` of each message.  A consumer detects duplicates by source and id,
 * so a message that may have been sent keeps its source when the option changes.
 */
#ifndef POSTBAG_SRC_OUTBOX_SOURCES_H
#define POSTBAG_SRC_OUTBOX_SOURCES_H

#include "outbox/lease.h"

/* Entries of "SEQ SOURCE" and a NUL, newest first.  A source applies above its
 * seq.  If the list is full, the oldest entry's rows move to the next one. */
struct sources {
    size_t len;
    char list[1024];
};

/* Reads the list, and stores an entry for `source` if that is a new one.  It
 * commits unless a transaction is open. */
POSTBAG_CHECK int postbag__sources_load(
    struct sources *out, struct lease *lease, const char *source);

const char *postbag__sources_find(const struct sources *s, int64_t seq);

#endif
