/* SPDX-License-Identifier: MIT */
/* Gets the broker to redeliver commands that could not be stored.
 *
 * A connection that also publishes stays open, so that the outbox drains, but
 * acknowledges no further command.  Only a reconnect makes the broker send those
 * commands again.  Cloud services limit how often they deliver a command, so the
 * reconnect waits until storing is likely to work.
 *
 * A connection that only receives is closed instead, and backs off.  That backoff
 * does not grow if the database is merely busy and some commands get stored. */
#ifndef POSTBAG_SRC_REDELIVERY_H
#define POSTBAG_SRC_REDELIVERY_H

#include "engine/connection.h"

/* Set `connection`, and zero the other fields. */
struct redelivery {
    struct connection *connection;
    /* The transport's thread sets the atomic fields.  It sets `generation` last, so
     * the other fields are valid once `generation` has changed. */
    atomic_int err;    /* why the first unacknowledged command was not stored */
    atomic_uint bytes; /* the payload size of that command */
    /* The number of connections that withheld a PUBACK since a command was last
     * stored. */
    atomic_uint failures;
    /* The number of the last connection that withheld a PUBACK. */
    atomic_uint generation;
    /* A command has arrived since the reconnect that followed a full disk. */
    atomic_int has_arrived;
    /* The number of the last connection on which a command was stored. */
    atomic_uint stored_generation;
    /* The connection stored_generation later failed to store a command, because the
     * database was locked. */
    atomic_int was_interrupted;

    uint32_t planned; /* the connection that since_us and check_us are for */
    int64_t since_us, check_us;
    /* Until this time, we expect the redelivery of a command that did not fit on
     * the disk. */
    int64_t expected_us;
};

/* Returns 1 if a command's PUBACK is withheld on this connection.  Later commands
 * must then not be acknowledged either, because PUBACKs must stay in order. */
int postbag__redelivery_is_due(const struct redelivery *r, uint32_t generation);
/* Records that storing a QoS 1 command ended with `err`.  Returns the value that
 * the transport's `arrived` callback must return.  This function and
 * postbag__redelivery_is_due run on the transport's thread. */
POSTBAG_CHECK int postbag__redelivery_note(struct redelivery *r,
    uint32_t generation, const struct postbag_frame *f, int err);
/* Starts the reconnect that makes the broker redeliver, once storing is likely to
 * work.  Both functions run on the engine's thread. */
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
