/* SPDX-License-Identifier: MIT */
/* Gets the broker to redeliver commands that could not be stored.  A broker does
 * that only after a reconnect.  There are two cases:
 *
 * - The connection also publishes.  It stays open for now, so that the outbox
 *   drains, but we acknowledge no further command on it.  We reconnect only when
 *   storing is likely to work, because cloud services limit how many times they
 *   deliver a command.
 * - The connection only receives.  We close it, and reconnect after a backoff.  The
 *   backoff is short if some commands were stored, and a later one failed only
 *   because the database was locked. */
#ifndef POSTBAG_SRC_REDELIVERY_H
#define POSTBAG_SRC_REDELIVERY_H

#include "engine/connection.h"

/* To initialize this struct, set `connection` and zero the other fields. */
struct redelivery {
    struct connection *connection;
    /* The transport's thread sets the atomic fields.  It sets `generation` last, so
     * the other fields are valid once `generation` has changed. */
    atomic_int err;    /* why the first unacknowledged command was not stored */
    atomic_uint bytes; /* the payload size of that command */
    /* How many connections have withheld a PUBACK since a command was last stored.
     * The higher this count, the longer we wait before reconnecting. */
    atomic_uint failures;
    /* Identifies the last connection that withheld a PUBACK.  Each connection has a
     * number, called its generation. */
    atomic_uint generation;
    /* Ends the wait for a redelivery.  Suppose that a command did not fit on the
     * disk.  We clear this flag, and reconnect to get the command again.  While we
     * wait, the WAL is kept empty to leave space for the command.  The next command
     * that arrives sets the flag.  If none arrives, the wait ends at expected_us. */
    atomic_int has_arrived;
    /* The generation of the last connection on which a command was stored.  It is
     * used to set was_interrupted. */
    atomic_uint stored_generation;
    /* Set if a connection stored one command, but failed to store a later one
     * because the database was locked.  The connection made progress, so the
     * backoff before the reconnect is kept short. */
    atomic_int was_interrupted;

    /* These three fields schedule the reconnect:
     * - `planned` is the generation (number) of the connection to be replaced.
     * - since_us is when we began to wait for the reconnect.
     * - check_us is when we next check whether storing is likely to work. */
    uint32_t planned;
    int64_t since_us, check_us;
    /* Until this time, we expect the redelivery of a command that did not fit on
     * the disk. */
    int64_t expected_us;
};

/* Returns 1 if connection number `generation` has withheld a command's PUBACK.  The
 * PUBACKs of later commands must then be withheld too, because PUBACKs must stay in
 * order. */
int postbag__redelivery_is_due(const struct redelivery *r, uint32_t generation);
/* Records the result `err` of an attempt to store a QoS 1 command.  Returns the
 * value that the transport's `arrived` callback must return.  This function and
 * postbag__redelivery_is_due run on the transport's thread. */
POSTBAG_CHECK int postbag__redelivery_note(struct redelivery *r,
    uint32_t generation, const struct postbag_frame *f, int err);
/* Makes the broker redeliver the commands, by reconnecting.  It first waits until
 * storing a command is likely to work.  This function and
 * postbag__redelivery_deadline run on the engine's thread. */
void postbag__redelivery_step(struct redelivery *r, int64_t now_us);
int64_t postbag__redelivery_deadline(const struct redelivery *r);

/* Returns 1 while the WAL must stay empty, to leave disk space for a redelivered
 * command.  The function is inline, so that an engine without consumers does not
 * link this module. */
static inline int postbag__redelivery_needs_wal(
    const struct redelivery *r, int64_t now_us)
{
    return !r->has_arrived && now_us < r->expected_us;
}

#endif
