/* SPDX-License-Identifier: MIT */
/*
 * Makes the subscriptions in the broker's session match the consumers' filters.
 * Runs on the engine's thread.
 *
 * Each connection subscribes to the current filters, and unsubscribes from filters
 * that only an earlier run used.  If the broker refuses a filter, that is reported,
 * and the filter is requested again after a backoff.  The other filters are not
 * affected.  overlap.h says which filters need no subscription of their own.
 *
 * The module also reports if the broker has lost the session, or keeps it for a
 * shorter time than we asked for.
 */
#ifndef POSTBAG_SRC_SESSION_H
#define POSTBAG_SRC_SESSION_H

#include "base/arena.h"
#include "inbox/consumers.h"
#include "inbox/session_filters.h"
#include "outbox/lease.h"

/* Set the first four fields, all borrowed, and zero the rest. */
struct session {
    struct link *link;
    struct lease *lease;
    struct meter *meter;
    const struct consumers *consumers;

    struct session_filters filters;

    /* If the last command could not be stored, this identifies the connection on
     * which it came (see `generation` in link.h).  Otherwise it is 0. */
    atomic_uint refused_generation;
    /* When the link became unable to receive commands, for the status report.  The
     * value is 0 while the link is subscribed or turned off. */
    int64_t down_us;

    int has_connected;
    uint32_t server;   /* identifies the broker of the last connection */
    int64_t granted_s; /* the Session Expiry that the broker granted */
    /* Set if granted_s is known.  The broker or the transport may not report
     * it. */
    int has_expiry;
    /* The filters that are saved in the database for the broker `server`.  Each
     * is followed by a NUL, and the arena adds one more after the list. */
    struct arena stored;
    int is_loaded;   /* `stored` was read successfully */
    int64_t save_us; /* when to retry saving the filters; 0 if they are saved */
    /* When to save the consumers' names in the database; INT64_MAX once saved. */
    int64_t names_us;
};

/* Records the result of storing a QoS 1 command: `err` is POSTBAG_OK or the error.
 * Any thread may call this. */
void postbag__session_note_command(
    struct session *s, uint32_t generation, int err);
/* Call after each step of the link, with that step's result. */
void postbag__session_step(
    struct session *s, enum link_change change, int64_t now_us);
int64_t postbag__session_deadline(const struct session *s);
/* Call after the link has stopped. */
void postbag__session_close(struct session *s);

#endif
