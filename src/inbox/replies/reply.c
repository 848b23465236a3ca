/* SPDX-License-Identifier: MIT */
/* Builds a reply from its command, and puts it.  If the outbox is full, the reply
 * can be kept in table inbox_reply instead. */
#include "inbox/replies/reply.h"

#include <string.h>

#include "base/abi.h"
#include "base/error.h"
#include "base/rejection.h"
#include "base/topicfilter.h"
#include "db/db.h"
#include "inbox/inbox_limit.h"
#include "inbox/job_store.h"
#include "inbox/replies/failure.h"
#include "inbox/replies/origin_store.h"
#include "inbox/template.h"
#include "mqtt/service.h"
#include "outbox/message.h"
#include "outbox/prefix_store.h"
#include "postbag/inbox.h"
#include "postbag/transport.h"

enum { REPLY_PRIORITY = 3 };

/* Options for put().  Zero in every field means an ordinary put. */
struct putting {
    int only_checks;
    /* The topic has been checked against reply_topics, or will be later. */
    int skips_topic_check;
    /* How long the reply has waited for room in the outbox. */
    int64_t waited_ms;
    const char *status; /* the header `status`, if the command is dead */
};

#define INHERITED(name) \
    "'" name "', iif(json_valid(?3), json_extract(?3, '$." name "'), NULL)"
#define CORRELATION_ID INHERITED("correlationid")
#define TRACE INHERITED("traceparent") ", " INHERITED("tracestate")

/* ---- putting a reply --------------------------------------------------- */

static int is_header_text(const void *bytes, size_t len)
{
    return len > 0 && postbag_is_mqtt_text(bytes, len);
}

/*
 * Merges the reply's own headers with those that it inherits from the command.
 * If a header is in both sets, the reply's value wins.  Headers with a null
 * value are dropped (RFC 7396).
 *
 * The correlation data and the command's id are added as headers too.  Each is
 * written as text if it is valid in a header, and otherwise in hex.
 *
 * On entry, *headers points to the reply's own headers.  On return it points to
 * the merged headers.  This function starts the statement `merge`, and the
 * merged headers are valid until the caller finishes it.  The caller can read
 * the header `status` from column 1 of that statement.
 */
static int merge_headers(struct db *db, struct stmt *merge,
    const struct postbag_command *cmd, const char *status, const char **headers)
{
    int err = SQL_GET_ROW(db, merge,
        "SELECT iif(?4 IS NULL OR json_valid(?4), json_patch(json_patch('{}',"
        " json_object("
        " 'correlation_data', iif(typeof(?1) = 'text', ?1, NULL),"
        " 'correlation_data_hex',"
        "  iif(typeof(?1) = 'blob', nullif(lower(hex(?1)), ''), NULL),"
        " 'causationid',"
        "  iif(typeof(?2) = 'blob', nullif(lower(hex(?2)), ''), ?2),"
        " " CORRELATION_ID ", " TRACE ", 'status', ?5)), ifnull(?4, '{}')),"
        " NULL),"
        " ifnull(iif(json_valid(?4), json_extract(?4, '$.status'), NULL), ?5)",
        SQL_TEXT_OR_BLOB(is_header_text(cmd->correlation, cmd->correlation_len),
            cmd->correlation, cmd->correlation_len),
        SQL_TEXT_OR_BLOB(
            is_header_text(cmd->id, cmd->id_len), cmd->id, cmd->id_len),
        SQL_TEXT(cmd->headers), SQL_TEXT(*headers), SQL_TEXT(status));

    if (err != POSTBAG_OK)
        return err;
    *headers = postbag__col_text(merge, 0);
    if (*headers == NULL)
        return postbag__fail(
            &db->fault, POSTBAG_EINVAL, "headers must be a JSON object");
    return POSTBAG_OK;
}

static int check_topic(
    struct postbag_writer *w, const struct putting *how, const char *topic)
{
    if (!how->skips_topic_check &&
        !postbag__filters_match(w->reply_topics, topic))
        return postbag__fail(&w->db.fault, POSTBAG_EREFUSED,
            "option reply_topics does not allow the response topic");
    return POSTBAG_OK;
}

/* Replaces level number `level` of m->topic with `status`, because some cloud
 * services expect a three-digit status there.  `buffer` holds the new topic. */
static void set_status(struct postbag_message *m, unsigned level,
    const char *status, char buffer[TEMPLATE_RESULT_SIZE])
{
    size_t size = strlen(m->topic) + 1;
    size_t len;
    const char *old = postbag__topic_segment(m->topic, level, &len);

    if (len != 3 || size > TEMPLATE_RESULT_SIZE || strlen(status) != len ||
        strspn(status, "0123456789") != len)
        return;
    memcpy(buffer, m->topic, size);
    memcpy(buffer + (old - m->topic), status, len);
    m->topic = buffer;
}

/* If the reply goes to a cloud service, adapts the reply to what that service
 * expects.  Such a reply is urgent by default.  Otherwise the requester could time
 * out while the reply waits behind a backlog. */
static void adapt(struct postbag_message *m, const char *status,
    char buffer[TEMPLATE_RESULT_SIZE])
{
    const struct reply_rule *rule = postbag__reply_rule(m->topic);
    const char *payload;

    if (rule == NULL)
        return;
    payload = rule->done;
    if (strcmp(status, "rejected") == 0) {
        payload = rule->rejected;
        status = "400";
    } else if (strcmp(status, "failed") == 0 ||
               strcmp(status, "expired") == 0) {
        payload = rule->failed;
        status = "500";
    }
    if (m->payload_len == 0 && payload != NULL) {
        m->payload = payload;
        m->payload_len = strlen(payload);
        m->is_text = 1;
    }
    if (rule->status_level != 0)
        set_status(m, rule->status_level, status, buffer);
    if (m->ttl_ms == 0)
        m->ttl_ms = (int64_t)rule->ttl_s * 1000;
    if (m->priority == 0)
        m->priority = REPLY_PRIORITY;
}

/* Puts a reply whose topic has been allowed.  The rule of topic_prefixes knows only the
 * relay's present reply_topics, and not a puller's own or those of a kept reply.  Its
 * suspension writes a page, so that is tried only after a refusal. */
static int put_allowed(struct postbag_writer *w,
    const struct postbag_message *m, struct postbag_id *id_out)
{
    const struct postbag_fault earlier = w->db.fault;
    int err = postbag_put(w, m, id_out);

    if (err != POSTBAG_EINVAL || !postbag__in_transaction(&w->db))
        return err;
    w->db.fault = earlier;
    err = postbag__prefixes_suspend(&w->db, 1);
    if (err != POSTBAG_OK)
        return err;
    err = postbag_put(w, m, id_out);
    if (!postbag__in_transaction(&w->db))
        return err;
    int resumed = postbag__prefixes_suspend(&w->db, 0);
    return resumed != POSTBAG_OK ? resumed : err;
}

/* Puts a copy of `m`, with the same id, for each further row of `origins`.  The first
 * copy cannot be taken back.  So one that the outbox refuses is left out, and its
 * sender gets the stored reply by asking again. */
static int put_copies(struct postbag_writer *w, struct stmt *origins,
    struct postbag_message m, const struct postbag_id *id)
{
    const struct postbag_fault earlier = w->db.fault;
    int found;

    m.id = id;
    while ((found = postbag__row(origins)) == 1) {
        m.dest = postbag__col_text(origins, 0);
        int err = put_allowed(w, &m, NULL);

        if (err == POSTBAG_EFULL || reply_error_is_permanent(err))
            w->db.fault = earlier;
        else if (err != POSTBAG_OK)
            return err;
    }
    return found;
}

/* Puts `m` for the brokers that `cmd` came from, unless `m` names a destination. */
static int put_for_origins(struct postbag_writer *w,
    const struct postbag_command *cmd, struct postbag_message m,
    struct postbag_id *id_out)
{
    struct stmt origins = {0};
    struct postbag_id id;
    int found =
        m.dest == NULL ? postbag__origins_select(&w->db, cmd, &origins) : 0;

    if (found == 1)
        m.dest = postbag__col_text(&origins, 0);
    int err = found < 0 ? found : put_allowed(w, &m, &id);
    if (err == POSTBAG_OK && found == 1)
        err = put_copies(w, &origins, m, &id);
    postbag__finish(&origins);
    if (err == POSTBAG_OK && id_out != NULL)
        *id_out = id;
    return err;
}

/* Puts `m` as the reply to `cmd`.  The topic, the destination and the inherited
 * headers come from the command. */
static int put(struct postbag_writer *w, const struct postbag_command *cmd,
    const struct postbag_message *m, struct putting how,
    struct postbag_id *id_out)
{
    struct postbag_message reply = *m;
    char topic[TEMPLATE_RESULT_SIZE];
    struct stmt merge;
    struct stmt job = {0};

    if (m->topic != NULL)
        return postbag__fail(&w->db.fault, POSTBAG_EINVAL,
            "the topic of a reply is the command's response topic");
    if (cmd->response_topic == NULL)
        return postbag__fail(&w->db.fault, POSTBAG_ENOTFOUND,
            "the command names no response topic");
    int err = check_topic(w, &how, cmd->response_topic);
    if (err == POSTBAG_OK)
        err = postbag__reply_priority(&w->db, cmd->consumer, &reply);
    if (err != POSTBAG_OK)
        return err;
    reply.topic = cmd->response_topic;
    err = merge_headers(&w->db, &merge, cmd, how.status, &reply.headers);
    if (err == POSTBAG_OK) {
        adapt(&reply, postbag__col_string(&merge, 1), topic);
        err = check_topic(w, &how, reply.topic);
    }
    /* Subtract the time that the reply has already waited from its TTL.  If the TTL
     * has run out, set it to 1 ms.  The reply then expires in the outbox, which
     * records the loss. */
    if (reply.ttl_ms > 0)
        reply.ttl_ms =
            reply.ttl_ms > how.waited_ms ? reply.ttl_ms - how.waited_ms : 1;
    if (err == POSTBAG_OK)
        err = postbag__job_name_execution(&w->db, &job, cmd, &reply);
    if (err == POSTBAG_OK)
        err = how.only_checks ? postbag__message_check(&reply, &w->db.fault)
                              : put_for_origins(w, cmd, reply, id_out);
    postbag__finish(&job);
    postbag__finish(&merge);
    return err;
}

/* ---- keeping a reply until the outbox has room ---- */

static int choose_id(struct postbag_writer *w, const struct postbag_message *m,
    struct postbag_id *out)
{
    int err = POSTBAG_OK;

    if (m->id != NULL)
        *out = *m->id;
    else if ((err = postbag_id_new(w->port, out)) != POSTBAG_OK)
        return postbag__fail(&w->db.fault, err, "no random bytes for an id");
    return err;
}

/* Adds the reply to table inbox_reply.  Unless `is_allowed` is set, its topic is left
 * for the relay to check. */
static int keep(struct postbag_writer *w, const struct postbag_command *cmd,
    const struct postbag_message *m, int is_allowed, struct postbag_id *id_out)
{
    struct postbag_message kept = *m;
    struct postbag_command address = *cmd;
    struct putting how = {.only_checks = 1, .skips_topic_check = !is_allowed};

    if (!postbag__in_transaction(&w->db))
        return postbag__fail(
            &w->db.fault, POSTBAG_ENOTXN, "a reply needs an open transaction");
    /* Not even a malformed topic is the fault of the reply. */
    if (!is_allowed)
        address.response_topic = "unchecked";
    int err = put(w, &address, m, how, NULL);
    if (err == POSTBAG_OK)
        err = choose_id(w, m, id_out);
    if (err != POSTBAG_OK)
        return err;
    kept.id = id_out;
    /* No relay may send what the writer's own filters forbid. */
    if (!is_allowed)
        address.response_topic =
            w->has_own_reply_topics ? "" : cmd->response_topic;
    return postbag__kept_add(w, &address, &kept, is_allowed);
}

/* Puts the reply, or keeps it in table inbox_reply if the outbox is full.  If
 * other replies already wait in that table, this one joins them, so that it does
 * not overtake them. */
static int put_or_keep(struct postbag_writer *w,
    const struct postbag_command *cmd, const struct postbag_message *m,
    struct postbag_id *id_out)
{
    const struct postbag_fault earlier = w->db.fault;
    int has_kept = postbag__kept_exists(&w->db);
    int err = has_kept == 1 ? POSTBAG_EFULL : has_kept;

    if (err == POSTBAG_OK)
        err = put(w, cmd, m, (struct putting){0}, id_out);
    if (err != POSTBAG_EFULL)
        return err;
    /* The full outbox is no fault of this call.  But an earlier fault must stay, since
     * it decides whether the handler's attempt counts. */
    w->db.fault = earlier;
    return keep(w, cmd, m, 1, id_out);
}

int postbag__reply_is_urgent(const struct reply_row *r)
{
    return r->message.priority > 0 ||
           postbag__reply_rule(r->command.response_topic) != NULL;
}

/* Puts the reply with which a puller reports a dead command.  A puller may have acted in
 * each attempt, except in one that ended with its own rejection. */
static int release_failure(
    struct postbag_writer *w, const struct reply_row *r, struct putting how)
{
    struct postbag_message m = r->message;
    struct postbag_id id;
    struct failure f;
    int64_t harmless = r->has_no_effect ? FAILURE_ALL_HARMLESS
                                        : strcmp(r->status, "rejected") == 0;
    int err = postbag__failure_judge(
        &w->db, r->command.arrival, m.headers, harmless, &f);

    m.headers = f.headers;
    if (err == POSTBAG_OK)
        err = f.is_withheld ? choose_id(w, &m, &id)
                            : put(w, &r->command, &m, how, &id);
    if (err == POSTBAG_OK)
        err = postbag__reply_store_dead(
            &w->db, r->command.arrival, r->status, m.headers, &id);
    postbag__finish(&f.row);
    return err;
}

int postbag__reply_release(struct postbag_writer *w, const struct reply_row *r)
{
    struct moment now = postbag__moment_now(w->port, w->boot);
    struct putting how = {.skips_topic_check = r->is_allowed,
        .waited_ms = postbag__moment_age_ms(&r->kept, &now),
        .status = r->status};
    struct postbag_message m = r->message;
    int is_left = postbag__is_left_to_action(
        &w->db, r->command.consumer, r->command.arrival);

    if (is_left != 0)
        return is_left < 0 ? is_left : POSTBAG_OK;
    if (r->status != NULL)
        return release_failure(w, r, how);
    /* The answer to a repeat has no arrival.  It names the repeat's origin, which may
     * have been removed since. */
    if (r->command.arrival == 0 && m.dest != NULL) {
        int matters = postbag__origin_matters(&w->db, m.dest);

        if (matters < 0)
            return matters;
        if (!matters)
            m.dest = NULL;
    }
    return put(w, &r->command, &m, how, NULL);
}

/* ---- a handler's reply ------------------------------------------------- */

static int answer(struct postbag_writer *w, const struct postbag_command *cmd,
    const struct postbag_message *m, int may_keep, struct postbag_id *id_out)
{
    struct postbag_message reply;
    struct postbag_id id;
    int err;

    if (w == NULL || cmd == NULL || m == NULL)
        return POSTBAG_EINVAL;
    if (postbag__adopt(&reply, sizeof(reply), m) != POSTBAG_OK)
        return postbag__fail(
            &w->db.fault, POSTBAG_EVERSION, "reply: unsupported struct_size");
    err = postbag__is_left_to_action(&w->db, cmd->consumer, cmd->arrival);
    if (err != 0)
        return err < 0 ? err : choose_id(w, &reply, id_out ? id_out : &id);
    const struct postbag_fault earlier = w->db.fault;
    err = may_keep ? put_or_keep(w, cmd, &reply, &id)
                   : put(w, cmd, &reply, (struct putting){0}, &id);
    /* A forbidden topic must not undo the command.  So the reply is left to the relay,
     * which knows the option reply_topics, and has a log and counters. */
    if (err == POSTBAG_EREFUSED) {
        w->db.fault = earlier;
        err = keep(w, cmd, &reply, 0, &id);
    }
    if (err == POSTBAG_OK)
        err = postbag__reply_store(&w->db, cmd->arrival, &reply, &id);
    if (err == POSTBAG_OK && id_out != NULL)
        *id_out = id;
    return err;
}

int postbag_reply(struct postbag_writer *w, const struct postbag_command *cmd,
    const struct postbag_message *m, struct postbag_id *id_out)
{
    return answer(w, cmd, m, 0, id_out);
}

int postbag_reply_or_keep(struct postbag_writer *w,
    const struct postbag_command *cmd, const struct postbag_message *m)
{
    return answer(w, cmd, m, 1, NULL);
}

enum postbag_outcome postbag_reply_text(struct postbag_writer *w,
    const struct postbag_command *cmd, const char *text)
{
    const struct postbag_message m = {.struct_size = sizeof(m),
        .payload = text,
        .payload_len = text == NULL ? 0 : strlen(text),
        .is_text = 1};

    if (cmd != NULL && cmd->response_topic == NULL)
        return POSTBAG_DONE;
    int err = postbag_reply_or_keep(w, cmd, &m);
    if (err == POSTBAG_OK)
        return POSTBAG_DONE;
    if (err == POSTBAG_ETOOBIG)
        return fail_for_good(cmd, "the reply is larger than max_payload");
    return reply_error_is_permanent(err) ? fail_for_good(cmd, "")
                                         : POSTBAG_RETRY;
}

enum postbag_outcome postbag_reject(
    const struct postbag_command *cmd, const char *reason)
{
    return rejection_set(cmd, reason == NULL ? "" : reason, 0);
}

/* ---- replies without a handler ----------------------------------------- */

static int is_half(int64_t value, int64_t limit)
{
    return limit > 0 && 2 * value >= limit;
}

/* Puts the reply to a duplicate command.  If the outbox is full, the reply may wait
 * in table inbox_reply, but only while the inbox is less than half full.
 *
 * Waiting replies count towards the inbox's limits, and even a full inbox accepts
 * duplicates.  So without the half-full rule, replies to duplicates could fill the
 * inbox and shut out new commands. */
static int answer_repeat(struct postbag_writer *w,
    const struct postbag_command *cmd, const char *origin,
    struct postbag_message *m)
{
    struct inbox_fill fill;
    struct postbag_id id;
    int matters = postbag__origin_matters(&w->db, origin);
    int err = matters < 0 ? matters : postbag__inbox_fill(&w->db, &fill);

    if (err != POSTBAG_OK)
        return err;
    if (matters && m->dest == NULL)
        m->dest = origin;
    if (is_half(fill.rows, fill.max_rows) ||
        is_half(fill.bytes, fill.max_bytes))
        return put(w, cmd, m, (struct putting){0}, NULL);
    return put_or_keep(w, cmd, m, &id);
}

int postbag__reply_again(struct postbag_writer *w,
    const struct inbox_arrival *a, const char *headers)
{
    const struct postbag_command cmd = {.struct_size = sizeof(cmd),
        .consumer = a->consumer,
        .id = a->id,
        .id_len = a->id_len,
        .response_topic = a->response_topic,
        .correlation = a->correlation,
        .correlation_len = a->correlation_len,
        .headers = a->headers};
    struct reply_row stored = {
        .message = {.struct_size = sizeof(stored.message), .headers = headers}};
    int found = headers != NULL ? 1 : postbag__reply_find(&w->db, a, &stored);
    struct failure f = {0};

    if (found == 1 && headers == NULL) {
        found = postbag__is_left_to_action(
            &w->db, a->consumer, stored.command.arrival);
        found = found < 0 ? found : !found;
    }
    int err = found < 0 ? found : POSTBAG_OK;
    /* The stored reason already says whether the work had begun. */
    if (found == 1 && stored.dead_arrival != 0) {
        err = postbag__failure_judge(&w->db, stored.dead_arrival,
            stored.message.headers, FAILURE_ALL_HARMLESS, &f);
        stored.message.headers = f.headers;
    }
    if (found == 1 && err == POSTBAG_OK && !f.is_withheld)
        err = answer_repeat(w, &cmd, a->origin, &stored.message);
    postbag__finish(&f.row);
    postbag__finish(&stored.row);
    return err;
}

/* The reply never includes the error text in inbox.error.  That text may come from
 * the handler's SQL, and so could reveal table names to anyone who can send
 * commands. */
int postbag__reply_dead(struct postbag_writer *w, int64_t arrival,
    const char *status, const char *reason, int64_t harmless)
{
    struct postbag_message m = {.struct_size = sizeof(m)};
    struct postbag_command cmd = {
        .struct_size = sizeof(cmd), .arrival = arrival};
    struct postbag_id id;
    struct failure f = {0};
    struct stmt row;
    int err = SQL_SELECT(&w->db, &row,
        "SELECT id, response_topic, correlation_data, headers, consumer,"
        " json_patch('{}', json_object('status', ?2, 'reason', nullif(?3, '')))"
        " FROM main.inbox WHERE arrival = ?1 AND response_topic NOT NULL",
        SQL_INT(arrival), SQL_TEXT(status), SQL_TEXT(reason));

    if (err == 1) {
        cmd.id = postbag__col_bytes(&row, 0, &cmd.id_len);
        cmd.response_topic = postbag__col_text(&row, 1);
        cmd.correlation = postbag__col_bytes(&row, 2, &cmd.correlation_len);
        cmd.headers = postbag__col_text(&row, 3);
        cmd.consumer = postbag__col_text(&row, 4);
        err = postbag__is_left_to_action(&w->db, cmd.consumer, arrival);
        if (err != 0)
            return postbag__sql_end(&row, err);
        err = postbag__failure_judge(
            &w->db, arrival, postbag__col_text(&row, 5), harmless, &f);
        m.headers = f.headers;
        if (err == POSTBAG_OK)
            err = f.is_withheld ? choose_id(w, &m, &id)
                                : put_or_keep(w, &cmd, &m, &id);
        if (err == POSTBAG_OK)
            err = postbag__reply_store_dead(
                &w->db, arrival, status, m.headers, &id);
    }
    postbag__finish(&f.row);
    postbag__finish(&row);
    return err == POSTBAG_EREFUSED
               ? postbag__kept_add_dead(w, arrival, status, reason)
               : err;
}

void postbag__reply_report_unsent(const struct inbox_config *c,
    const char *what, const struct postbag_fault *why)
{
    postbag__log_fault(&c->log, POSTBAG_LOG_WARNING, what, why);
    if (c->shared != NULL)
        (void)postbag__meter_count(
            &c->shared->meter.replies_dropped, c->port->mono_us(c->port->ctx));
}
