/* SPDX-License-Identifier: MIT */
/*
 * Notices that a newer command has overtaken one that we did not acknowledge.
 *
 * MQTT requires the broker to resend the unacknowledged command first on the next
 * connection.  But some brokers resend on a timer, and deliver newer commands
 * meanwhile.  This module is pure.
 */
#ifndef POSTBAG_SRC_INBOX_OVERTAKING_H
#define POSTBAG_SRC_INBOX_OVERTAKING_H

#include <stdint.h>

#include "base/sha256.h"
#include "postbag/transport.h"

/* The oldest command that we did not acknowledge.  It starts zeroed. */
struct refused_command {
    int is_expected; /* 0 if no refused command is outstanding */
    uint8_t hash[SHA256_BYTES];
    char topic[80]; /* sanitised for the log */
};

/* Call this for each command that is not acknowledged.  Retained commands are ignored,
 * because they have no place in the order of arrival. */
void postbag__overtaking_note_refused(
    struct refused_command *r, const struct postbag_frame *f);

/* Call this after storing a QoS 1 command.  Returns 1 if it is the first new command to
 * overtake the refused one.
 *
 * A duplicate does not count as overtaking.  It may be an older command whose PUBACK
 * was lost.  The broker is then right to resend it before the refused one. */
int postbag__overtaking_note_stored(
    struct refused_command *r, const struct postbag_frame *f, int is_new);

#endif
