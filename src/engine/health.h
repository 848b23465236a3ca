/* SPDX-License-Identifier: MIT */
/*
 * Publishes the relay's state as a retained message, since a device behind NAT
 * cannot be scraped.  See "Health message" in docs/wire-format.md.
 *
 * It bypasses the outbox, so it costs no flash and waits behind no backlog.  If
 * a connection ends while its first health message is in flight, no queued
 * message is suspected.  The health message is then retried with backoff, so
 * that queued messages are sent in between.  Engine thread.
 */
#ifndef POSTBAG_SRC_HEALTH_H
#define POSTBAG_SRC_HEALTH_H

#include "engine/findings.h"
#include "sender/sender.h"

#define HEALTH_WILL "{\"state\":\"offline\"}"

enum { HEALTH_BASE_BYTES = 512 };

/* A change of these is published without waiting for the interval. */
struct health_news {
    uint32_t connects; /* a reconnect may have triggered the will */
    int is_paused, bulk_waits, has_held;
    int64_t dead;
    const char *stalled; /* as in the live state; a static string */
};

/* Set the first group of fields, and zero the rest. */
struct health {
    const struct engine_context *ctx;
    struct sender *sender;
    const struct link *link;
    const struct losses *losses;
    int64_t inbound_down_ms; /* as in the live state, but 0 while starting */

    struct health_news reported;
    struct findings findings, sent;
    int64_t read_us;   /* when the database is next read for findings */
    int64_t due_us;    /* the next periodic message */
    int64_t rest_us;   /* earliest time for the next message */
    int64_t answer_us; /* PUBACK deadline; 0: none is in flight */
    uint64_t behind;   /* sends before this message; 0: all are acknowledged */
    uint32_t failures; /* consecutive failures */
    uint32_t cut; /* generation of the last connection that it may have ended */
    uint32_t accepted; /* generation of the last connection that accepted it */
    int is_refused;    /* the last PUBACK was a refusal */
    char text[HEALTH_BASE_BYTES + FINDINGS_BYTES];
};

/* Sends a health message if one is due.  Call it before rows are sent, with no
 * transaction open. */
void postbag__health_step(
    struct health *h, int64_t now_us, const char *stalled);
/* Ignores the results of other messages. */
void postbag__health_settle(
    struct health *h, const struct settled *result, int64_t now_us);
/* For the live state: "off", "waiting", "accepted" or "refused". */
const char *postbag__health_state(const struct health *h);
/* Returns why the connection must be closed, or NULL if it can stay open. */
const char *postbag__health_gives_up(struct health *h, int64_t now_us);
int64_t postbag__health_deadline(const struct health *h);

#endif
