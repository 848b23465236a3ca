/* SPDX-License-Identifier: MIT */
/* Follows a suspect's bytes to the broker, to know how far they were when the
 * connection ended. */
#ifndef POSTBAG_SRC_SENDER_TRANSFER_H
#define POSTBAG_SRC_SENDER_TRANSFER_H

#include <stdint.h>

struct link;

enum transfer_state {
    TRANSFER_JUST_DONE, /* the last byte arrived a moment ago */
    TRANSFER_IDLE,      /* longer ago */
    TRANSFER_BEGUN,     /* moving; the broker may just have read the header */
    TRANSFER_CUT        /* stalled, or far beyond the header */
};

struct transfer {
    uint64_t start;  /* the transport's byte count at the send */
    uint32_t taken;  /* bytes that the peer has received since then */
    uint32_t packet; /* the packet's size; 0: no packet is followed */
    int64_t sent_us;
    int64_t moved_us; /* the last progress */
    enum transfer_state state;
};

/* Calls the transport's `transfers`.  Returns 0 if the transport lacks it. */
int postbag__transfer_is_pending(const struct link *l, uint64_t *taken);
/* Right before the send. */
void postbag__transfer_start(
    struct transfer *t, const struct link *l, uint32_t packet, int64_t now_us);
/* About once a second, and right before a disconnect. */
void postbag__transfer_update(
    struct transfer *t, const struct link *l, int64_t now_us);

#endif
