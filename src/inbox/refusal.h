/* SPDX-License-Identifier: MIT */
/*
 * Remembers the oldest command that was not acknowledged.  MQTT has the broker
 * resend it first on the next connection, but some resend on a timer and
 * deliver newer commands meanwhile.  Kept in memory only.  Pure.
 */
#ifndef POSTBAG_SRC_REFUSAL_H
#define POSTBAG_SRC_REFUSAL_H

#include "base/sha256.h"
#include "postbag/transport.h"

/* All zero: none is expected back. */
struct refusal {
    int is_expected;
    uint8_t hash[SHA256_BYTES];
    char topic[80]; /* printable */
};

void postbag__refusal_note(struct refusal *r, const struct postbag_frame *f);
/* A QoS 1 command was stored.  Returns 1 if it is the first new one to come
 * before the refused one, whose topic is then still in *r. */
int postbag__refusal_is_overtaken(
    struct refusal *r, const struct postbag_frame *f, int is_new);

#endif
