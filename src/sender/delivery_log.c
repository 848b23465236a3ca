/* SPDX-License-Identifier: MIT */
/* See delivery_log.h. */
#include "sender/delivery_log.h"

#include <stdio.h>
#include <string.h>

#include "base/meter.h"
#include "base/utf8.h"
#include "db/db.h"
#include "db/db_json5.h"
#include "mqtt/verdict.h"

#define HANGS_UP "the broker hangs up on this topic"

enum { SUMMARY_US = 10 * 1000000 };
enum { TOPIC_US = 1000000, REFUSAL_US = 60 * 1000000 };

/* ---- reading the row, which is held or in the log ---- */

/* The facts about a row that are logged for each attempt to send it.  A text that
 * is missing is logged as "-". */
struct trace {
    char id[37];
    char parent[56]; /* header traceparent, if it is valid */
    long attempts;   /* attempts that were counted before this one */
};

static int is_hex(const char *text, size_t digits, char behind)
{
    return strspn(text, "0123456789abcdef") == digits && text[digits] == behind;
}

static int is_id(const char *text, size_t digits)
{
    return is_hex(text, digits, '-') && strspn(text, "0") < digits;
}

/* Is the text a traceparent of version 00 (W3C Trace Context, 3.2.2)?  Only such a
 * text is logged.  The header must be checked because it can come from outside: a
 * reply inherits it from its command. */
static int is_traceparent(const char *text)
{
    return strncmp(text, "00-", 3) == 0 && is_id(text + 3, 32) &&
           is_id(text + 36, 16) && is_hex(text + 53, 2, '\0');
}

/* Reads the row's id, attempts and traceparent.  Fills *out even after an error.
 * Returns ENOTFOUND if the row is gone. */
static int read_trace(
    struct sender_context *ctx, int64_t seq, struct trace *out)
{
    struct stmt s;
    int err = postbag__json5_register(ctx->db);

    *out = (struct trace){.id = "-", .parent = "-"};
    if (err != POSTBAG_OK)
        return err;
    err = SQL_GET_ROW(ctx->db, &s,
        "SELECT id, min(attempts, 1000000),"
        " iif(json_valid(postbag_json(headers)),"
        "  json_extract(postbag_json(headers), '$.traceparent'), NULL)"
        " FROM (SELECT id, attempts, headers FROM outbox_held"
        "  WHERE dest = ?1 AND seq = ?2"
        "  UNION ALL SELECT id, 0, headers FROM outbox WHERE seq = ?2)"
        " ORDER BY 2 DESC LIMIT 1",
        SQL_TEXT(ctx->config->dest), SQL_INT(seq));
    if (err == POSTBAG_OK) {
        const char *parent = postbag__col_string(&s, 2);
        size_t len;
        const struct postbag_id *id = postbag__col_bytes(&s, 0, &len);

        if (id != NULL && len == sizeof(*id))
            postbag_id_format(id, out->id);
        out->attempts = (long)postbag__col_i64(&s, 1);
        if (is_traceparent(parent))
            memcpy(out->parent, parent, sizeof(out->parent));
    }
    postbag__finish(&s);
    return err;
}

/* Copies the row's topic to `out` as printable text, truncated to fit.  After an
 * error, `out` is "?". */
static int read_topic(
    struct sender_context *ctx, int64_t seq, char *out, size_t size)
{
    struct stmt s;
    int err = SQL_GET_ROW(ctx->db, &s,
        "SELECT topic FROM outbox_held WHERE dest = ?1 AND seq = ?2"
        " UNION ALL SELECT topic FROM outbox WHERE seq = ?2 LIMIT 1",
        SQL_TEXT(ctx->config->dest), SQL_INT(seq));

    postbag__printable(
        out, size, err == POSTBAG_OK ? postbag__col_string(&s, 0) : "?");
    postbag__finish(&s);
    return err;
}

/* ---- attempts ---- */

static atomic_uint *counter_of(struct meter *m, const struct settled *result)
{
    enum verdict verdict;

    if (result->err == POSTBAG_OK)
        return &m->delivered;
    if (result->err != POSTBAG_EREFUSED)
        return &m->unanswered;
    if (postbag__is_denial(result->reason))
        return &m->refused_denied;
    verdict = postbag__verdict(result->reason);
    if (verdict == VERDICT_DEAD)
        return &m->refused_invalid;
    return verdict == VERDICT_THROTTLE ? &m->refused_throttled
                                       : &m->refused_other;
}

static const char *outcome_of(const struct settled *result)
{
    if (result->err == POSTBAG_OK)
        return "delivered";
    return result->err == POSTBAG_EREFUSED ? "refused" : "unanswered";
}

void postbag__delivery_log_refusal(
    struct delivery_log *d, int64_t seq, int reason, int64_t now_us)
{
    struct sender_context *ctx = d->ctx;
    int is_name_suspect =
        ctx->name_mismatch != NULL && ctx->name_mismatch[0] != '\0';
    const char *advice = is_name_suspect
                             ? "; check the device's name and the broker's ACL"
                             : "; check the broker's ACL";
    char topic[100];
    int err;

    if (!postbag__log_allow(&d->topic_limit, now_us, TOPIC_US))
        return;
    err = read_topic(ctx, seq, topic, sizeof(topic));
    if (reason == 0)
        (void)snprintf(d->refusal, sizeof(d->refusal), "%s: " HANGS_UP "%s",
            topic, advice);
    else
        (void)snprintf(d->refusal, sizeof(d->refusal), "%s: %.40s (0x%02x)%s",
            topic, postbag_reason_text(reason, 0), (unsigned)reason & 0xffu,
            postbag__is_denial(reason) ? advice : "");
    d->refusal_us = now_us;
    if (postbag__log_allow(&d->refusal_limit, now_us, REFUSAL_US))
        postbag__log(ctx->log, POSTBAG_LOG_WARNING, err,
            "the broker refused a message on %s", d->refusal);
}

/* Counts a message that gets no receipt, and logs the first.  Replies and messages to
 * a cloud's services are not logged, because the back end is not meant to get them. */
static void note_exempt(struct delivery_log *d, int64_t seq, int64_t now_us)
{
    struct sender_context *ctx = d->ctx;
    char topic[100];

    (void)postbag__meter_count(&ctx->shared->meter.receipts_exempt, now_us);
    if (d->has_logged_exempt ||
        SQL_FIND(ctx->db,
            "SELECT 1 FROM outbox WHERE seq = ?1 AND topic NOT GLOB '$*'"
            " AND NOT instr(ifnull(headers, ''), '\"causationid\"')",
            SQL_INT(seq)) != 1)
        return;
    d->has_logged_exempt = 1;
    int err = read_topic(ctx, seq, topic, sizeof(topic));
    postbag__log(ctx->log, POSTBAG_LOG_NOTICE, err,
        "a message on %s gets no receipt, so the broker can lose it; use a "
        "topic "
        "in receipt_topics and not in raw_topics",
        topic);
}

void postbag__delivery_log_attempt(struct delivery_log *d,
    const struct slot *slot, const struct settled *result, int64_t now_us)
{
    struct sender_context *ctx = d->ctx;
    struct meter *m = &ctx->shared->meter;
    int64_t took_ms = (now_us - slot->sent_us) / 1000;
    struct trace t;
    int err;

    ++*counter_of(m, result);
    if (result->err == POSTBAG_OK)
        postbag__meter_observe(&m->put_to_puback, slot->waited_ms + took_ms);
    if (result->err == POSTBAG_OK && !slot->needs_receipt &&
        sender_uses_receipts(ctx))
        note_exempt(d, slot->seq, now_us);
    if (result->err == POSTBAG_EREFUSED)
        postbag__delivery_log_refusal(d, slot->seq, result->reason, now_us);
    if (!ctx->config->log_attempts)
        return;
    /* If the row cannot be read, the attempt is logged anyway.  The read error
     * becomes the log line's error code. */
    err = read_trace(ctx, slot->seq, &t);
    postbag__log(ctx->log, POSTBAG_LOG_DEBUG, err,
        "event=attempt seq=%lld id=%s attempt=%ld outcome=%s reason=0x%02x"
        " took_ms=%lld traceparent=%s",
        (long long)slot->seq, t.id, t.attempts + 1, outcome_of(result),
        (unsigned)result->reason & 0xffu, (long long)took_ms, t.parent);
}

/* ---- dead and dropped messages ---- */

void postbag__delivery_log_dead(struct delivery_log *d, const char *error)
{
    if (held_error_is_refusal(error))
        d->ctx->shared->meter.dead_refused++;
    else
        d->ctx->shared->meter.dead_unsendable++;
    d->unlogged[LOSS_DEAD]++;
    (void)snprintf(d->last_dead, sizeof(d->last_dead), "%s", error);
}

void postbag__delivery_log_count(
    struct delivery_log *d, enum loss kind, int rows)
{
    d->unlogged[kind] += (uint32_t)rows;
}

static int has_dead(const struct delivery_log *d)
{
    return d->unlogged[LOSS_DEAD] != 0 || d->unlogged[LOSS_TRIMMED] != 0;
}

static void log_dropped(
    struct delivery_log *d, enum loss kind, int level, const char *what)
{
    int is_damage = kind == LOSS_DAMAGED;

    if (d->unlogged[kind] != 0)
        postbag__log(d->ctx->log, level,
            is_damage ? POSTBAG_ECORRUPT : POSTBAG_OK,
            "%s: %lu, see outbox_lost%s", what,
            (unsigned long)d->unlogged[kind],
            is_damage ? "; run postbag doctor" : "");
    d->unlogged[kind] = 0;
}

/* Logs the dead messages.  In a log line, the error code EREFUSED would mean that
 * the broker refused the connection.  So these lines use the code OK, even for a
 * refused message. */
static void log_dead(struct delivery_log *d)
{
    unsigned long dead = d->unlogged[LOSS_DEAD];

    if (dead == 1)
        postbag__log(d->ctx->log, POSTBAG_LOG_WARNING, POSTBAG_OK,
            "1 message is dead: %s; see postbag dead ls", d->last_dead);
    else if (dead != 0)
        postbag__log(d->ctx->log, POSTBAG_LOG_WARNING, POSTBAG_OK,
            "%lu messages are dead, the last one: %s; see postbag dead ls",
            dead, d->last_dead);
    d->unlogged[LOSS_DEAD] = 0;
    log_dropped(d, LOSS_TRIMMED, POSTBAG_LOG_WARNING,
        "refused or dead messages dropped to make room");
}

void postbag__delivery_log_flush(
    struct delivery_log *d, int64_t now_us, int is_final)
{
    if (is_final)
        d->dead_limit.next_us = d->expired_limit.next_us = 0;
    if (has_dead(d) && postbag__log_allow(&d->dead_limit, now_us, SUMMARY_US))
        log_dead(d);
    /* Expiry is logged as a notice and not as a warning, because the application
     * asked for it by setting a TTL. */
    if (d->unlogged[LOSS_EXPIRED] != 0 &&
        postbag__log_allow(&d->expired_limit, now_us, SUMMARY_US))
        log_dropped(d, LOSS_EXPIRED, POSTBAG_LOG_NOTICE,
            "expired messages dropped (ttl_ms)");
    log_dropped(d, LOSS_DAMAGED, POSTBAG_LOG_ERROR,
        "messages dropped because they are damaged in the database");
}

int64_t postbag__delivery_log_deadline(const struct delivery_log *d)
{
    int64_t at = has_dead(d) ? d->dead_limit.next_us : INT64_MAX;

    if (d->unlogged[LOSS_EXPIRED] != 0 && d->expired_limit.next_us < at)
        return d->expired_limit.next_us;
    return at;
}

void postbag__describe_refusal(
    char out[HELD_ERROR_MAX + 1], int reason, const char *text)
{
    if (reason == 0)
        (void)snprintf(out, HELD_ERROR_MAX + 1, HELD_REFUSED HANGS_UP);
    else
        (void)snprintf(out, HELD_ERROR_MAX + 1, HELD_REFUSED_FORMAT,
            postbag_reason_text(reason, 0), (unsigned)reason & 0xffu,
            text[0] == '\0' ? "" : ": ", text);
}
