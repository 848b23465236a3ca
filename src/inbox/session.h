/* SPDX-License-Identifier: MIT */
/*
 * Keeps the subscriptions in the broker's session in step with the consumers.
 *
 * Each connection subscribes to the consumers' filters and unsubscribes from
 * those of earlier runs.  A filter that the broker refuses is reported and
 * requested again with backoff; the other filters are not affected.  A session
 * that was lost or shortened is reported.  Runs on the engine's thread.
 */
#ifndef POSTBAG_SRC_SESSION_H
#define POSTBAG_SRC_SESSION_H

#include "inbox/consumers.h"
#include "inbox/session_filters.h"
#include "outbox/lease.h"

/* Topic filters, each followed by a NUL. */
struct filter_list {
    char *bytes; /* free with postbag__free; NULL: no list */
    size_t len;
};

/* Set the first four fields, all borrowed, and zero the rest. */
struct session {
    struct link *link;
    struct lease *lease;
    struct meter *meter;
    const struct consumers *consumers;

    struct session_filters filters;

    /* The number of the connection whose last command could not be stored, or 0. */
    atomic_uint refused_generation;
    /* The time at which the link stopped having subscriptions.  It is 0 while
     * the link is subscribed or turned off. */
    int64_t down_us;

    int has_connected;
    uint32_t server;   /* identifies the broker of the last connection */
    int64_t granted_s; /* the Session Expiry that the broker granted */
    /* Set if granted_s is known.  The broker or the transport may not report
     * it. */
    int has_expiry;
    /* The filters that are saved in the database for the broker `server`. */
    struct filter_list stored;
    int is_loaded;   /* `stored` was read successfully */
    int64_t save_us; /* when to retry saving the filters; 0 if they are saved */
    /* When to save the consumers' names; INT64_MAX once saved. */
    int64_t names_us;
};

/* Record that a QoS 1 command was stored, or refused with err.  Any thread. */
void postbag__session_note_command(
    struct session *s, uint32_t generation, int err);
/* Call after each step of the link, with that step's result. */
void postbag__session_step(
    struct session *s, enum link_change change, int64_t now_us);
int64_t postbag__session_deadline(const struct session *s);
/* Call after the link has stopped. */
void postbag__session_close(struct session *s);

#endif
