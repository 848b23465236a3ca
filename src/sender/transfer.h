/* SPDX-License-Identifier: MIT */
/* Tracks how much of a packet the peer has received.  It is used for a suspect:
 * a message that is suspected of causing disconnects.  The progress helps to
 * tell whether that message or the network ended the connection. */
#ifndef POSTBAG_SRC_SENDER_TRANSFER_H
#define POSTBAG_SRC_SENDER_TRANSFER_H

#include <stdint.h>

struct link;

enum transfer_state {
    TRANSFER_JUST_DONE, /* the last byte arrived a moment ago */
    TRANSFER_IDLE,      /* the last byte arrived more than a moment ago */
    /* The transfer is under way and has only just begun.  The broker may have read
     * the packet's header a moment ago, and may still react to it. */
    TRANSFER_BEGUN,
    /* The transfer is incomplete, and has stalled or is well past the packet's
     * header.  A disconnect in this state is normally blamed on the network. */
    TRANSFER_CUT
};

struct transfer {
    /* The connection's count of bytes that the peer had received when the packet
     * was sent. */
    uint64_t start;
    uint32_t taken;  /* bytes that the peer has received since then */
    uint32_t packet; /* the packet's size; 0 if no packet is tracked */
    int64_t sent_us;
    int64_t moved_us; /* when the peer last received more bytes */
    enum transfer_state state;
};

/* Returns 1 while bytes are still waiting to be sent, and sets *taken to the
 * bytes that the peer has received on this connection.  Returns 0 if the
 * transport has no `transfers` operation. */
int postbag__transfer_is_pending(const struct link *l, uint64_t *taken);
/* Starts to track a packet of `packet` bytes.  Call it right before the send. */
void postbag__transfer_start(
    struct transfer *t, const struct link *l, uint32_t packet, int64_t now_us);
/* Updates t->state.  Call it about once a second, and right before a disconnect. */
void postbag__transfer_update(
    struct transfer *t, const struct link *l, int64_t now_us);

#endif
