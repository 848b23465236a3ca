/* SPDX-License-Identifier: MIT */
/*
 * Publishes the health message, a retained message with the relay's state.  It lets
 * a back end monitor a device behind NAT, whose metrics cannot be fetched.  See
 * "Health message" in docs/wire-format.md.
 *
 * Besides the changes in struct health_news, these cause a message:
 * - With `[consumer postbag]`, a change of the schema, since the server needs a new
 *   mark.  If changes go on, the pause doubles up to health_interval_s.  After
 *   postbag_link_hint(p, 0), such a message waits for the network.
 * - The end of an unusually large backlog that a message has shown.
 * - A clean stop, if the problems have changed.  It does not wait for the PUBACK.
 *
 * The health message bypasses the outbox, so it causes no write to flash and does
 * not wait behind a backlog.
 *
 * A broker may refuse the health message by disconnecting.  Outbox messages must
 * not be blamed for that.  So no outbox message becomes a suspect if a connection
 * ends while the first health message on that connection is in flight.  The health
 * message is retried only after a backoff, so that outbox messages can be sent
 * meanwhile.
 *
 * All functions run on the engine's thread.
 */
#ifndef POSTBAG_SRC_HEALTH_H
#define POSTBAG_SRC_HEALTH_H

#include "engine/findings.h"
#include "engine/inbound.h"
#include "sender/sender.h"

#define HEALTH_WILL "{\"state\":\"offline\"}"

/* HEALTH_BASE_BYTES has room for a topic in which every byte needs escaping. */
enum { HEALTH_TOPIC_BYTES = 128, HEALTH_BASE_BYTES = 860 };

/* If one of these values changes, a health message is sent without waiting for
 * health_interval_s. */
struct health_news {
    /* The number of connects.  A reconnect must cause a new health message,
     * because the broker may have replaced the retained one with our will. */
    uint32_t connects;
    int is_paused, bulk_waits, has_held;
    int has_run; /* the inbox's position is complete */
    int64_t dead;
    const char *stalled; /* why writes fail, or ""; a static string */
};

/* To initialise this struct, set the fields from `ctx` to `inbound`, and zero the
 * rest. */
struct health {
    const struct engine_context *ctx;
    struct sender *sender;
    const struct link *link;
    const struct losses *losses;
    struct inbound *inbound; /* gives the inbox's position */
    /* When the inbound link, which receives commands, went down.  It is 0 while
     * that link is up, switched off or still starting. */
    int64_t inbound_down_ms;

    struct health_news reported;
    struct findings findings, sent;
    int64_t read_us; /* when the database is next read for findings */
    int64_t due_us;  /* when the next periodic health message is due */
    /* The end of the minimum pause between two health messages. */
    int64_t rest_us;
    /* These count pending and unconfirmed messages: as last read, and as reported
     * if another health message is to follow the drain.  For `usual`, see
     * watch_backlog. */
    int64_t backlog, watched, usual;
    /* When the backlog may be read again, and db->commits when it was last read. */
    int64_t backlog_us;
    uint32_t commits;
    /* When the schema may next be compared with the position's, and the database's
     * version at the last comparison. */
    int64_t schema_us;
    unsigned data_version;
    /* When a health message last followed a change of the schema, and the pause
     * before the next change may cause one. */
    int64_t migrated_us, migration_pause_us;
    /* PUBACK deadline; 0 if no health message is in flight */
    int64_t answer_us;
    /* The serial number of the last outbox send before the health message.  It is 0
     * once all sends up to that one are acknowledged.  Only then does the health
     * message's PUBACK timeout start, so that waiting behind outbox messages cannot
     * cause a timeout. */
    uint64_t behind;
    uint32_t failures; /* consecutive failures */
    /* The number (link->generation) of the last connection that may have broken
     * because of a health message.  Outbox messages are not blamed for that
     * disconnect. */
    uint32_t cut;
    /* The number (link->generation) of the last connection on which the broker
     * accepted a health message, or 0 if there is none. */
    uint32_t accepted;
    int is_refused; /* the last PUBACK was a refusal */
    char text[HEALTH_BASE_BYTES + FINDINGS_BYTES];
};

/* Sends a health message if one is due.  Call it before outbox messages are sent,
 * with no transaction open. */
void postbag__health_step(
    struct health *h, int64_t now_us, const char *stalled);
/* Call right before a clean stop disconnects.  Sends a last health message if the
 * problems differ from the previous one's, since the back end keeps showing those
 * while the gateway is away. */
void postbag__health_sign_off(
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
