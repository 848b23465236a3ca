/* SPDX-License-Identifier: MIT */
/*
 * Publishes the relay's state as a retained message, since a device behind NAT
 * cannot be scraped.  See "Health message" in docs/wire-format.md.
 *
 * It bypasses the outbox, so it costs no flash and waits behind no backlog.  If a
 * connection ends while its first health message is in flight, that message is
 * blamed, and outbox messages are not.  It is retried after a backoff, so that
 * outbox messages can be sent meanwhile.  All functions run on the engine's
 * thread.
 */
#ifndef POSTBAG_SRC_HEALTH_H
#define POSTBAG_SRC_HEALTH_H

#include "engine/findings.h"
#include "sender/sender.h"

#define HEALTH_WILL "{\"state\":\"offline\"}"

enum { HEALTH_BASE_BYTES = 512 };

/* If one of these values changes, a health message is sent without waiting for
 * health_interval_s. */
struct health_news {
    /* A reconnect counts as a change, because the broker may have replaced the
     * retained health message with our will. */
    uint32_t connects;
    int is_paused, bulk_waits, has_held;
    int64_t dead;
    const char *stalled; /* why writes fail, or ""; a static string */
};

/* Set the first group of fields, and zero the rest. */
struct health {
    const struct engine_context *ctx;
    struct sender *sender;
    const struct link *link;
    const struct losses *losses;
    /* When the subscription to commands ended.  It is 0 while the inbound link is
     * up, off or still starting. */
    int64_t inbound_down_ms;

    struct health_news reported;
    struct findings findings, sent;
    int64_t read_us; /* when the database is next read for findings */
    int64_t due_us;  /* when the next periodic health message is due */
    int64_t rest_us; /* earliest time for the next message */
    /* PUBACK deadline; 0 if no health message is in flight */
    int64_t answer_us;
    /* The sender's count of sends at the time when the health message was sent.
     * It identifies the outbox messages that are in flight ahead of the health
     * message, and becomes 0 once they are all acknowledged. */
    uint64_t behind;
    uint32_t failures; /* consecutive failures */
    /* The number of the last connection whose end may have been caused by a health
     * message. */
    uint32_t cut;
    /* The number of the last connection on which a health message was accepted. */
    uint32_t accepted;
    int is_refused; /* the last PUBACK was a refusal */
    char text[HEALTH_BASE_BYTES + FINDINGS_BYTES];
};

/* Sends a health message if one is due.  Call it before outbox messages are sent,
 * with no transaction open. */
void postbag__health_step(
    struct health *h, int64_t now_us, const char *stalled);
/* Records the result of sending the health message.  Results of other messages are
 * ignored. */
void postbag__health_settle(
    struct health *h, const struct settled *result, int64_t now_us);
/* Returns "off", "waiting", "accepted" or "refused", for the relay's state file. */
const char *postbag__health_state(const struct health *h);
/* Returns why the connection must be closed, or NULL if it can stay open. */
const char *postbag__health_gives_up(struct health *h, int64_t now_us);
int64_t postbag__health_deadline(const struct health *h);

#endif
