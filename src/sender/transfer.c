/* SPDX-License-Identifier: MIT */
/* See transfer.h. */
#include "sender/transfer.h"

#include "base/abi.h"
#include "mqtt/link.h"

enum {
    /* Bytes to subtract from a packet's computed size, which is only an upper
     * bound. */
    SLACK = 64,
    /* The time allowed for a broker to react, in addition to two round trips. */
    REACTION_MS = 1500,
    /* How many bytes may have to arrive before the broker can see a packet's
     * header.  The broker reads only whole TLS records, of up to 16 KiB.  The rest
     * is a margin. */
    HEADER_BYTES = 24 * 1024
};

int postbag__transfer_is_pending(const struct link *l, uint64_t *taken)
{
    return POSTBAG__TRANSPORT_HAS(l->transport->ops, transfers) &&
           l->transport->ops->transfers(l->transport, taken);
}

void postbag__transfer_start(
    struct transfer *t, const struct link *l, uint32_t packet, int64_t now_us)
{
    *t = (struct transfer){
        .packet = packet > 2 * SLACK ? packet - SLACK : packet / 2,
        .sent_us = now_us,
        .moved_us = now_us};
    (void)postbag__transfer_is_pending(l, &t->start);
}

/* Updates how far the transfer of the packet has come.  Bytes that are sent after
 * the packet, such as a PINGREQ, do not count as progress. */
void postbag__transfer_update(
    struct transfer *t, const struct link *l, int64_t now_us)
{
    uint64_t count = t->start + t->taken;
    int is_pending = postbag__transfer_is_pending(l, &count);
    int64_t recent_us =
        now_us - (REACTION_MS + 2 * l->path.round_trip_ms) * INT64_C(1000);

    if (t->taken < t->packet && count > t->start + t->taken) {
        t->taken = (uint32_t)(count - t->start);
        t->moved_us = now_us;
    }
    if (!is_pending || t->taken >= t->packet)
        t->state =
            t->moved_us >= recent_us ? TRANSFER_JUST_DONE : TRANSFER_IDLE;
    else if ((t->taken < HEADER_BYTES ? t->moved_us : t->sent_us) >= recent_us)
        t->state = TRANSFER_BEGUN;
    else
        t->state = TRANSFER_CUT;
}
