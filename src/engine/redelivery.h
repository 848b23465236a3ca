/* SPDX-License-Identifier: MIT */
/*
 * Commands that cannot be stored, on a connection that also sends.
 *
 * The connection stays open, so that messages drain, and no further command on
 * it is acknowledged.  Only a new connection makes the broker send them again.
 * Services limit the deliveries of a command, so that reconnect waits until
 * storing is likely to work.
 *
 * A connection that only receives ends instead, and backs off.  That backoff
 * does not grow while a busy writer lets some commands through.
 */
#ifndef POSTBAG_SRC_REDELIVERY_H
#define POSTBAG_SRC_REDELIVERY_H

#include "engine/connection.h"

/* Set connection and zero the rest. */
struct redelivery {
    struct connection *connection;
    /* The transport's thread writes these, generation last. */
    atomic_int err;         /* why the first command was not stored */
    atomic_uint bytes;      /* that command's payload size */
    atomic_uint failures;   /* connections since a command was last stored */
    atomic_uint generation; /* of the last connection that withheld a PUBACK */
    atomic_int has_arrived; /* a command arrived since this was cleared */
    /* the last connection that stored a command */
    atomic_uint stored_generation;
    /* that connection then found the database locked */
    atomic_int was_interrupted;

    uint32_t planned; /* the generation that the times are for */
    int64_t since_us, check_us;
    int64_t expected_us; /* end of the wait for a command that found no room */
};

/* Is a PUBACK withheld on this connection?  Later ones must not overtake it. */
int postbag__redelivery_is_due(const struct redelivery *r, uint32_t generation);
/* Storing a QoS 1 command ended with err.  Returns the result for the event
 * `arrived`.  This and the function above run on the transport's thread. */
POSTBAG_CHECK int postbag__redelivery_note(struct redelivery *r,
    uint32_t generation, const struct postbag_frame *f, int err);
/* Start the reconnect when it is time.  These run on the engine's thread. */
void postbag__redelivery_step(struct redelivery *r, int64_t now_us);
int64_t postbag__redelivery_deadline(const struct redelivery *r);

/* True while the WAL must stay empty so that a redelivered command fits.
 * Inline, so that an engine without consumers does not link this module. */
static inline int postbag__redelivery_needs_wal(
    const struct redelivery *r, int64_t now_us)
{
    return !r->has_arrived && now_us < r->expected_us;
}

#endif
