/* SPDX-License-Identifier: MIT */
/*
 * Workaround for Paho 1.3.12 to 1.3.16, which report the reason code of a PUBACK
 * only if it is an error.  The code "no matching subscribers" is not an error, so
 * it would go unnoticed.
 *
 * We take the code from the bytes that Paho has read.  This works only if the
 * program passes Paho's reads to postbag_paho_note_read.  Paho reads a packet's
 * body with one call, and then runs our callback on the same thread.  So in the
 * callback, the thread's last read starts with the PUBACK's packet id and reason
 * code.
 *
 * If a PUBACK arrives in pieces, its code is missed, and it counts as a plain
 * success.
 */
#include "workarounds.h"

#define NO_MATCHING_SUBSCRIBERS 0x10

static _Thread_local unsigned char last_read[3];

void postbag_paho_note_read(const void *bytes, size_t len)
{
    if (len >= sizeof(last_read))
        memcpy(last_read, bytes, sizeof(last_read));
    else
        memset(last_read, 0, sizeof(last_read));
}

int postbag__paho_puback_reason(const MQTTAsync_successData5 *d)
{
    int packet_id = last_read[0] << 8 | last_read[1];
    if (packet_id == d->token && last_read[2] == NO_MATCHING_SUBSCRIBERS)
        return NO_MATCHING_SUBSCRIBERS;
    return (int)d->reasonCode;
}
