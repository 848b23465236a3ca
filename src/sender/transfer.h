/* SPDX-License-Identifier: MIT */
/* Tracks how much of a suspect's packet the peer has received.  A suspect is a
 * message that seems to cause disconnects.  If the connection ends, the packet's
 * progress helps to decide whether to blame the suspect or the network. */
#ifndef POSTBAG_SRC_SENDER_TRANSFER_H
#define POSTBAG_SRC_SENDER_TRANSFER_H

#include <stdint.h>

struct link;

enum transfer_state {
    TRANSFER_JUST_DONE, /* the last byte arrived a moment ago */
    TRANSFER_IDLE,      /* the last byte arrived more than a moment ago */
    /* The transfer has only just begun.  The broker may have read the packet's
     * header a moment ago, so a disconnect may be its reaction to that header. */
    TRANSFER_BEGUN,
    /* The packet has arrived only in part.  Either the transfer has stalled, or the
     * broker saw the packet's header too long ago to be reacting to it.  So a
     * disconnect in this state is normally blamed on the network. */
    TRANSFER_CUT
};

struct transfer {
    /* How many bytes the peer had already received on this connection when we sent
     * the packet. */
    uint64_t start;
    uint32_t taken;  /* bytes that the peer has received since then */
    uint32_t packet; /* the packet's size; 0 if no packet is tracked */
    int64_t sent_us;
    int64_t moved_us; /* when the peer last received more bytes */
    enum transfer_state state;
};

/* Returns 1 if bytes are still waiting to be sent.  In that case, *taken is set to
 * the number of bytes that the peer has received on this connection.  A transport
 * may also report a large incoming message in this way (see `transfers` in
 * transport.h).
 *
 * Otherwise returns 0, as it also does if the transport cannot report its progress.
 * *taken may then be left unchanged. */
int postbag__transfer_is_pending(const struct link *l, uint64_t *taken);
/* Starts to track a packet of `packet` bytes.  Call it right before the send. */
void postbag__transfer_start(
    struct transfer *t, const struct link *l, uint32_t packet, int64_t now_us);
/* Updates t->state.  Call it about once a second, and right before a disconnect. */
void postbag__transfer_update(
    struct transfer *t, const struct link *l, int64_t now_us);

#endif
