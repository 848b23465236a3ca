/* SPDX-License-Identifier: MIT */
/* See transfer.h. */
#include "sender/transfer.h"

#include "base/abi.h"
#include "mqtt/link.h"

enum {
    REACTION_MS = 1500,      /* of a broker, beyond two round trips */
    HEADER_BYTES = 24 * 1024 /* it reads whole TLS records of 16 KiB */
};

int postbag__transfer_is_pending(const struct link *l, uint64_t *taken)
{
    return POSTBAG__TRANSPORT_HAS(l->transport->ops, transfers) &&
           l->transport->ops->transfers(l->transport, taken);
}

void postbag__transfer_start(
    struct transfer *t, const struct link *l, uint32_t packet, int64_t now_us)
{
    *t = (struct transfer){.packet = packet, .moved_us = now_us};
    (void)postbag__transfer_is_pending(l, &t->start);
}

/* Bytes after the packet's, such as a PINGREQ, are ignored. */
void postbag__transfer_update(
    struct transfer *t, const struct link *l, int64_t now_us)
{
    uint64_t count = t->start + t->taken;
    int is_pending = postbag__transfer_is_pending(l, &count);
    int is_recent;

    if (t->taken < t->packet && count > t->start + t->taken) {
        t->taken = (uint32_t)(count - t->start);
        t->moved_us = now_us;
    }
    is_recent = now_us - t->moved_us <=
                (REACTION_MS + 2 * l->path.round_trip_ms) * INT64_C(1000);
    if (t->taken < t->packet && (is_pending || t->taken > 0))
        t->state = is_recent && t->taken < HEADER_BYTES ? TRANSFER_BEGUN
                                                        : TRANSFER_CUT;
    else
        t->state = is_recent ? TRANSFER_JUST_DONE : TRANSFER_IDLE;
}
