/* SPDX-License-Identifier: MIT */
/*
 * Records which `source` each message is sent with.  The back end detects
 * duplicates by source and id.  So when the option `source` changes, a message that
 * may already have been sent must keep the old value.
 */
#ifndef POSTBAG_SRC_OUTBOX_SOURCES_H
#define POSTBAG_SRC_OUTBOX_SOURCES_H

#include "outbox/lease.h"

/* The history of the option `source`, newest first.  Each entry is a string of the
 * form "SEQ SOURCE", ended by a NUL.  For example, "120 gw2" says that the rows
 * above seq 120 have the source gw2.
 *
 * If the list is full, the oldest entry is dropped.  Its rows then get the source
 * of the next newer entry. */
struct sources {
    size_t len;
    char list[1024];
};

/* Reads the destination's history of sources, and stores a new entry if `source`
 * differs from the newest one.  It uses the caller's transaction if one is open,
 * and otherwise begins its own. */
POSTBAG_CHECK int postbag__sources_load(
    struct sources *out, struct lease *lease, const char *source);

const char *postbag__sources_find(const struct sources *s, int64_t seq);

#endif
