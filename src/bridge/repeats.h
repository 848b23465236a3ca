/* SPDX-License-Identifier: MIT */
/* Recognizes equal messages in a stream, by a hash of topic and payload.  Start
 * with zeros.  Pure. */
#ifndef POSTBAG_SRC_BRIDGE_REPEATS_H
#define POSTBAG_SRC_BRIDGE_REPEATS_H

#include <stdint.h>

enum { LOOP_RATE = 15, LOOP_SECONDS = 3, LOOP_SLOTS = 64, COPIES_MAX = 16 };

/* A message that repeats LOOP_RATE times a second for LOOP_SECONDS. */
struct loop_watch {
    struct loop_slot {
        uint64_t hash;
        int64_t since_ms; /* of the current second */
        unsigned count, seconds;
    } slots[LOOP_SLOTS];
};

/* Returns 1 once a second while it does. */
int loop_watch_note(struct loop_watch *w, uint64_t hash, int64_t now_ms);

/* A broker may send one copy per matching filter, directly after each other.  A
 * message that is published twice comes through the same filter twice. */
struct copy_watch {
    uint64_t hash;
    unsigned filters[COPIES_MAX], count;
};

/* filter: from arrived_filter.  1 if this continues the previous message. */
int copy_watch_note(struct copy_watch *w, uint64_t hash, unsigned filter);

#endif
