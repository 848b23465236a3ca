/* SPDX-License-Identifier: MIT */
/* See health.h. */
#include "engine/health.h"

#include <stdio.h>
#include <string.h>

#include "base/lesser.h"
#include "base/rfc3339.h"
#include "query/finding_store.h"
#include "query/status_store.h"

/* REST_US is the minimum pause between health messages.  Each failure doubles the
 * pause, up to 43 minutes. */
enum { REST_US = 5 * 1000000, DOUBLINGS = 9 };
enum { READ_US = 60 * 1000000, HAND_OVER_US = 500 * 1000 };
/* Reading the status visits each unconfirmed row, and a resend has very many.  So
 * the pause between two reads is at least this long for each row. */
enum { ROW_PAUSE_US = 2000 };
/* The inbound link must be down for this long before the health message reports it.
 * After an outage, that link usually comes up a little later than the outbound
 * link. */
enum { INBOUND_GRACE_MS = 10000 };
enum { SCHEMA_CHECK_US = 1000 * 1000 };

/* ---- changes of the schema ---- */

/* A program may change its schema all the time.  So the pause doubles until only the
 * periodic messages remain.  Two intervals without a change reset it. */
static void note_migration(struct health *h, int64_t now_us)
{
    int64_t interval_us = (int64_t)h->ctx->config->health_interval_s * 1000000;

    if (now_us - h->migrated_us > 2 * interval_us)
        h->migration_pause_us = 0;
    h->migration_pause_us =
        lesser(greater(2 * h->migration_pause_us, REST_US), interval_us);
    h->migrated_us = now_us;
    h->schema_us = now_us + h->migration_pause_us;
}

/* The server needs a new position after a change of the schema.  This sets no timer,
 * since the engine steps every poll_ms, and it reads only after a commit.  If the
 * firmware has said that the network is gone, a message might wake its modem. */
static int needs_position(struct health *h, int64_t now_us)
{
    const struct inbound *in = h->inbound;

    if (in->receiver == NULL || now_us < h->schema_us || h->link->hold_us != 0)
        return 0;
    unsigned version = postbag__db_data_version(h->ctx->db);
    if (version == h->data_version)
        return 0;
    h->data_version = version;
    h->schema_us = now_us + SCHEMA_CHECK_US;
    return in->ops->is_position_outdated(&in->run);
}

/* ---- the payload ---- */

/* Writes the member "refused_topic", if there is one, and returns its end. */
static char *describe_refused(const struct engine_context *ctx, char *out)
{
    char topic[HEALTH_TOPIC_BYTES + 1];

    postbag__refused_topic_read(
        ctx->db, ctx->config->dest, topic, sizeof(topic));
    for (const char *c = topic; *c != '\0'; c++)
        out += snprintf(out, 24, "%s%s%c%s",
            c == topic ? ",\"refused_topic\":\"" : "",
            *c == '"' || *c == '\\' ? "\\" : "", *c, c[1] == '\0' ? "\"" : "");
    return out;
}

/* Refreshes h->findings, writes the payload to h->text and returns its length.  If
 * the database cannot be read, the payload has the error in place of the counts.
 * Only the refused topic needs JSON escaping. */
static size_t describe(
    struct health *h, int64_t now_us, struct postbag_stats *stats)
{
    const struct sender_status s = postbag__sender_status(h->sender);
    struct moment now =
        postbag__moment_at(h->ctx->port, h->ctx->lease->boot, now_us);
    char at[RFC3339_SIZE];
    struct postbag_status status = {0};
    char ledger[208];
    char unconfirmed[40] = "";

    postbag__rfc3339(now.wall_ms, at);
    int err = postbag__findings_read(&h->findings, h->inbound, &now, &status);
    h->read_us = now_us + greater(READ_US, status.unconfirmed * ROW_PAUSE_US);
    h->backlog = status.pending + status.unconfirmed;
    if (status.receipts)
        (void)snprintf(unconfirmed, sizeof(unconfirmed),
            ",\"unconfirmed\":%lld", (long long)status.unconfirmed);
    if (err != POSTBAG_OK)
        (void)snprintf(ledger, sizeof(ledger), "\"error\":\"%s\"",
            postbag_error_name(err));
    else
        (void)snprintf(ledger, sizeof(ledger),
            "\"pending\":%lld,\"pending_bytes\":%lld,\"oldest_age_s\":%lld,"
            "\"delivered\":%lld,\"dropped\":%lld%s",
            (long long)status.pending, (long long)status.pending_bytes,
            (long long)(status.oldest_age_ms / 1000),
            (long long)status.delivered, (long long)status.dropped,
            unconfirmed);
    (void)snprintf(h->text, HEALTH_BASE_BYTES,
        "{\"state\":\"online\",\"dest\":\"%s\",\"time\":\"%s\","
        "\"release\":\"" POSTBAG_VERSION "\","
        "\"interval_s\":%lu,\"paused\":%s,\"stalled\":\"%s\",\"held\":%lld,"
        "\"dead\":%lld,%s%s",
        h->ctx->config->dest, at,
        (unsigned long)h->ctx->config->health_interval_s,
        s.is_paused ? "true" : "false", h->reported.stalled, (long long)s.held,
        (long long)s.dead, ledger, s.bulk_waits ? ",\"bulk_waits\":true" : "");
    char *end = postbag__findings_describe(
        &h->findings, stats, h->text + strlen(h->text));
    if (s.held > 0)
        end = describe_refused(h->ctx, end);
    *end++ = '}';
    *end = '\0';
    return (size_t)(end - h->text);
}

/* Adds the member "inbox" to the payload, whose length is `len`, and returns the new
 * length.  This can cost a commit, so it is done only for a message that is sent. */
static size_t add_position(struct health *h, int64_t now_us, size_t len)
{
    struct inbound *in = h->inbound;
    char position[POSITION_SIZE] = "";
    int64_t schema = in->run.reported_schema;

    if (in->receiver != NULL)
        in->ops->make_position(&in->run, now_us, position);
    if (schema != 0 && schema != in->run.reported_schema)
        note_migration(h, now_us);
    h->reported.has_run = in->run.number != 0;
    if (position[0] == '\0')
        return len;
    (void)snprintf(h->text + len - 1, sizeof(h->text) - len + 1,
        ",\"inbox\":\"%s\"}", position);
    return strlen(h->text);
}

/* ---- one more message after a drain ---- */

/* Decides whether the backlog that was just reported is watched until it drains.
 * In a steady flow, most reports show a few messages, and following each would
 * double the cost.  So the backlog must exceed twice the usual one.  h->usual is the
 * recent peak in sixteenths.  It fades with each report, and take_news resets it. */
static void watch_backlog(struct health *h)
{
    int64_t n = lesser(greater(h->backlog, 0), INT32_MAX);

    h->watched = 8 * n > h->usual ? n : lesser(h->watched, n);
    h->usual = greater(16 * n, h->usual * 15 / 16);
}

/* Returns when to read the backlog.  It drains only by commits, so a relay that
 * waits does not wake up for this. */
static int64_t backlog_us(const struct health *h)
{
    return h->watched > 0 && h->commits != h->ctx->db->commits ? h->backlog_us
                                                               : INT64_MAX;
}

/* New messages may keep the backlog above 0.  So it has also drained if it is below
 * a quarter of the reported one, and has stopped falling. */
static int has_drained(struct health *h, int64_t now_us)
{
    struct moment now =
        postbag__moment_at(h->ctx->port, h->ctx->lease->boot, now_us);
    struct postbag_status s = {0};
    int64_t before = h->backlog;
    int err = postbag__status_read(h->ctx->db, h->ctx->config->dest, &now, &s);

    h->commits = h->ctx->db->commits;
    h->backlog_us = now_us + greater(REST_US, s.unconfirmed * ROW_PAUSE_US);
    h->backlog = s.pending + s.unconfirmed;
    return err == POSTBAG_OK &&
           (h->backlog == 0 ||
               (h->backlog >= before && h->backlog < h->watched / 4));
}

/* ---- one message ---- */

static void fail(struct health *h, int64_t now_us, const char *why)
{
    int64_t rest_us;

    h->failures += h->failures < DOUBLINGS;
    rest_us = (int64_t)REST_US << h->failures;
    h->rest_us = now_us + rest_us;
    h->due_us = 0;
    postbag__log(h->ctx->log, POSTBAG_LOG_WARNING, POSTBAG_OK,
        "the health message was not accepted: %s; again in %lld s", why,
        (long long)(rest_us / 1000000));
}

static void publish(struct health *h, int64_t now_us, size_t len)
{
    const struct sender_status s = postbag__sender_status(h->sender);
    const struct postbag_frame frame = {.topic = h->ctx->config->health_topic,
        .payload = h->text,
        .payload_len = add_position(h, now_us, len),
        .retain = 1};
    int err = postbag__transmit_aside(&h->sender->transmit, &frame);

    if (err != POSTBAG_OK) {
        fail(h, now_us,
            err == POSTBAG_EINVAL ? h->ctx->db->fault.text
                                  : postbag_error_text(err));
        return;
    }
    h->answer_us = now_us + postbag__flow_ack_timeout_us(&h->sender->flow);
    h->sent = h->findings;
    watch_backlog(h);
    h->behind = s.in_flight > 0 ? s.sends : 0;
    h->due_us = now_us + (int64_t)h->ctx->config->health_interval_s * 1000000;
}

/* Handles the result of sending a health message.  The pause before the next one is
 * counted from now, and not from the send.  On a slow link, this leaves time for
 * outbox messages between two health messages. */
void postbag__health_settle(
    struct health *h, const struct settled *result, int64_t now_us)
{
    if (result->token != SENDER_ASIDE_TOKEN || h->answer_us == 0)
        return;
    h->answer_us = 0;
    if (result->err != POSTBAG_ELINK)
        h->is_refused = result->err == POSTBAG_EREFUSED;
    if (result->err == POSTBAG_OK)
        h->accepted = h->link->generation;
    /* If the connection was lost, the health message may be the cause.  Store the
     * connection's number in h->cut, so that no outbox message becomes a suspect
     * because of this disconnect.
     *
     * There is one exception.  Outbox messages are the likelier cause if both of
     * these are true:
     * - The broker accepted an earlier health message on this connection
     *   (h->accepted is this connection's number).
     * - Outbox messages were in flight ahead of this health message (h->behind is
     *   not 0). */
    if (result->err == POSTBAG_ELINK &&
        (h->behind == 0 || h->accepted != h->link->generation))
        h->cut = h->link->generation;
    h->rest_us = now_us + REST_US;
    if (result->err == POSTBAG_OK)
        h->failures = 0;
    else if (result->err == POSTBAG_EREFUSED)
        fail(h, now_us, postbag_reason_text(result->reason, 0));
    else
        fail(h, now_us, "the connection ended");
}

const char *postbag__health_state(const struct health *h)
{
    if (h->ctx->config->health_topic[0] == '\0')
        return "off";
    if (h->is_refused)
        return "refused";
    return h->accepted != 0 ? "accepted" : "waiting";
}

/* ---- scheduling ---- */

static int is_on(const struct health *h)
{
    return h->ctx->config->health_topic[0] != '\0' &&
           postbag__link_may_send(h->link);
}

/* Returns when the next health message may be sent. */
static int64_t next_us(const struct health *h)
{
    return greater(h->due_us, h->rest_us);
}

/* Makes a health message due at once if the relay's state has changed. */
static void take_news(struct health *h, const char *stalled)
{
    const struct sender_status s = postbag__sender_status(h->sender);
    const struct health_news *was = &h->reported;
    const struct health_news news = {.connects = h->link->connects,
        .is_paused = s.is_paused,
        .bulk_waits = s.bulk_waits,
        .has_held = s.held > 0,
        .has_run = h->inbound->run.number != 0,
        .dead = s.dead,
        .stalled = stalled};

    if (news.connects != was->connects || news.is_paused != was->is_paused ||
        news.has_held != was->has_held || news.dead != was->dead ||
        news.bulk_waits != was->bulk_waits || news.has_run > was->has_run ||
        strcmp(news.stalled, was->stalled) != 0)
        h->due_us = h->usual = 0;
    h->reported = news;
    postbag__findings_set(&h->findings, FINDING_stalled, stalled[0] != '\0');
    postbag__findings_set(&h->findings, FINDING_paused, s.is_paused);
    postbag__findings_set(&h->findings, FINDING_dead, s.dead);
}

/* Fills *stats, and refreshes the findings that need no read of the database. */
static void take_findings(struct health *h, int64_t now_us, const char *stalled,
    struct postbag_stats *stats)
{
    int64_t asked_us = postbag__sender_waits(h->sender).asked_us;

    take_news(h, stalled);
    postbag__losses_stats(h->losses, stats);
    postbag__findings_take_stats(
        &h->findings, stats, (uint32_t)(now_us / 1000000));
    postbag__findings_set(&h->findings, FINDING_inbound,
        h->inbound_down_ms != 0 &&
            now_us / 1000 - h->inbound_down_ms >= INBOUND_GRACE_MS);
    postbag__findings_set(&h->findings, FINDING_unconfirmed,
        asked_us == 0 ? 0 : (now_us - asked_us) / 1000000);
    postbag__findings_set(
        &h->findings, FINDING_certificate, h->link->certificate);
}

void postbag__health_step(struct health *h, int64_t now_us, const char *stalled)
{
    struct postbag_stats stats;

    if (!is_on(h))
        return;
    take_findings(h, now_us, stalled, &stats);
    if (now_us >= backlog_us(h) && has_drained(h, now_us))
        h->due_us = 0;
    if (needs_position(h, now_us))
        h->due_us = 0;
    if (now_us >= h->read_us && now_us < next_us(h))
        (void)describe(h, now_us, &stats); /* to refresh h->findings */
    if (memcmp(&h->findings, &h->sent, sizeof(h->sent)) != 0)
        h->due_us = 0;
    if (now_us >= next_us(h) && postbag__flow_has_room_aside(&h->sender->flow))
        publish(h, now_us, describe(h, now_us, &stats));
}

/* Waits until the transport has passed its last send on to the socket, from where it
 * leaves even after the close.  `before` is the transport's progress before that
 * send, or 0 if it reports none.  A dead link does not lengthen this wait. */
static void await_socket(const struct health *h, uint64_t before)
{
    const struct postbag_port *port = h->ctx->port;
    int64_t end_us = port->mono_us(port->ctx) + HAND_OVER_US;

    for (int64_t now_us = 0; before != 0 && now_us < end_us;) {
        uint64_t taken = 0;

        if (postbag__transfer_is_pending(h->link, &taken) || taken != before)
            return;
        now_us = port->mono_us(port->ctx) + 1000;
        (void)port->wait(port->ctx, h->ctx->shared->wake, now_us);
    }
}

void postbag__health_sign_off(
    struct health *h, int64_t now_us, const char *stalled)
{
    struct postbag_stats stats;
    uint64_t taken = 0;

    if (!is_on(h) || h->failures > 0 ||
        !postbag__flow_has_room_aside(&h->sender->flow))
        return;
    take_findings(h, now_us, stalled, &stats);
    size_t len = describe(h, now_us, &stats);
    if (memcmp(&h->findings, &h->sent, sizeof(h->sent)) == 0)
        return;
    (void)postbag__transfer_is_pending(h->link, &taken);
    publish(h, now_us, len);
    h->answer_us = 0; /* the missing PUBACK is no failure */
    await_socket(h, h->failures == 0 ? taken : 0);
}

/* Returns a reason to close the connection if the health message's PUBACK is
 * overdue, and otherwise NULL.  The timeout starts only when all messages that were
 * sent before the health message are acknowledged. */
const char *postbag__health_gives_up(struct health *h, int64_t now_us)
{
    if (h->answer_us == 0)
        return NULL;
    if (h->behind != 0)
        h->answer_us = now_us + postbag__flow_ack_timeout_us(&h->sender->flow);
    if (!postbag__sender_awaits(h->sender, h->behind))
        h->behind = 0;
    if (now_us < h->answer_us)
        return NULL;
    return "no PUBACK in time for the health message";
}

/* Returns when the health message next needs a step of the engine.  While the send
 * window is full, no timer is needed for sending the message, because the next
 * PUBACK frees a slot and wakes the engine. */
int64_t postbag__health_deadline(const struct health *h)
{
    if (h->answer_us != 0)
        return h->answer_us;
    return is_on(h) && postbag__flow_has_room_aside(&h->sender->flow)
               ? lesser(next_us(h), backlog_us(h))
               : INT64_MAX;
}
