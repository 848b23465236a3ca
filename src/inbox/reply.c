/* SPDX-License-Identifier: MIT */
/* A handler's last reply is stored in the command's row: the payload in column
 * `result`, the rest of the message as JSON in column `reply`. */
#include "inbox/reply.h"

#include <stdio.h>
#include <string.h>

#include "base/abi.h"
#include "base/error.h"
#include "base/topicfilter.h"
#include "db/query.h"
#include "inbox/identity.h"
#include "mqtt/service.h"
#include "postbag/inbox.h"
#include "postbag/transport.h"

enum { REPLY_PRIORITY = 3 };

#define INHERITED(name) \
    "'" name "', iif(json_valid(?3), json_extract(?3, '$." name "'), NULL)"
#define CORRELATION_ID INHERITED("correlationid")
#define TRACE INHERITED("traceparent") ", " INHERITED("tracestate")

/*
 * The headers of a reply; NULL if ?4 is not JSON.  ?1 is the correlation data
 * and ?2 the command's id, each as text if valid in a header, else as blob.  ?3
 * are the command's headers and ?4 the reply's own.  The merge (RFC 7396) drops
 * null members and prefers the reply's own.  Column 1 is its header `status`.
 */
static const char merge_sql[] =
    "SELECT iif(?4 IS NULL OR json_valid(?4), json_patch(json_patch('{}',"
    " json_object("
    " 'correlation_data', iif(typeof(?1) = 'text', ?1, NULL),"
    " 'correlation_data_hex', iif(typeof(?1) = 'blob', lower(hex(?1)), NULL),"
    " 'causationid', iif(typeof(?2) = 'blob', lower(hex(?2)), ?2),"
    " " CORRELATION_ID ", " TRACE ")), ifnull(?4, '{}')), NULL),"
    " iif(json_valid(?4), json_extract(?4, '$.status'), NULL)";

/* json_patch drops the members that are NULL. */
static const char save_sql[] =
    "UPDATE main.inbox SET result = ?2, reply = iif(?2 IS NULL, NULL,"
    " json_patch('{}', json_object('id', ?3, 'type', ?4, 'content_type', ?5,"
    " 'headers', ?6, 'key', ?7, 'key_version', ?8, 'dest', ?9, 'coalesce',"
    " ?10, 'ttl_ms', ?11, 'priority', ?12, 'retain', ?13)))"
    " WHERE arrival = ?1";

/* The order of columns is that of read_message. */
static const char find_sql[] =
    "SELECT result, json_extract(reply, '$.id'),"
    " json_extract(reply, '$.type'),"
    " json_extract(reply, '$.content_type'),"
    " json_extract(reply, '$.headers'), json_extract(reply, '$.key'),"
    " json_extract(reply, '$.key_version'),"
    " json_extract(reply, '$.dest'), json_extract(reply, '$.coalesce'),"
    " json_extract(reply, '$.ttl_ms'), json_extract(reply, '$.priority'),"
    " json_extract(reply, '$.retain')"
    " FROM main.inbox WHERE consumer = ?1 AND source = ?2 AND id = ?3"
    " AND state = 'done' AND result IS NOT NULL AND typeof(reply) = 'text'"
    " AND json_valid(reply)";

/* ---- putting a reply --------------------------------------------------- */

static void bind_bytes(struct stmt *s, int index, const void *bytes, size_t len)
{
    if (len == 0)
        postbag__bind_null(s, index);
    else if (postbag_is_mqtt_text(bytes, len))
        postbag__bind_text_n(s, index, bytes, len);
    else
        postbag__bind_blob(s, index, bytes, len);
}

/* *out is valid until `merge` is finalized. */
static int merge_headers(struct stmt *merge, const struct postbag_command *cmd,
    const char *own, const char **out)
{
    int err;

    bind_bytes(merge, 1, cmd->correlation, cmd->correlation_len);
    bind_bytes(merge, 2, cmd->id, cmd->id_len);
    postbag__bind_text(merge, 3, cmd->headers);
    postbag__bind_text(merge, 4, own);
    err = postbag__row(merge);
    if (err != 1)
        return err;
    *out = postbag__col_text(merge, 0);
    if (*out == NULL)
        return postbag__fail(
            &merge->db->fault, POSTBAG_EINVAL, "headers must be a JSON object");
    return POSTBAG_OK;
}

static int check_topic(struct postbag_writer *w, const char *topic)
{
    if (!postbag__filters_match(w->reply_topics, topic))
        return postbag__fail(&w->db.fault, POSTBAG_EREFUSED,
            "option reply_topics does not allow the response topic");
    return POSTBAG_OK;
}

static int check(struct postbag_writer *w, const struct postbag_command *cmd,
    const struct postbag_message *m)
{
    if (w->reply_topics == NULL)
        return postbag__fail(&w->db.fault, POSTBAG_EINVAL,
            "a reply needs a handler's writer, or a writer with reply_topics");
    if (m->topic != NULL)
        return postbag__fail(&w->db.fault, POSTBAG_EINVAL,
            "the topic of a reply is the command's response topic");
    if (cmd->response_topic == NULL)
        return postbag__fail(&w->db.fault, POSTBAG_ENOTFOUND,
            "the command names no response topic");
    return check_topic(w, cmd->response_topic);
}

/* `buffer` gets the topic with another three-digit status in that level. */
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

/* Give the reply the form that a service expects.  It is urgent, because its
 * caller would not wait for a backlog. */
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

/* The topic and the inherited headers come from the command. */
static int put(struct postbag_writer *w, const struct postbag_command *cmd,
    const struct postbag_message *m, struct postbag_id *id_out)
{
    struct postbag_message reply = *m;
    char topic[TEMPLATE_RESULT_SIZE];
    struct stmt merge;
    int err = check(w, cmd, m);

    if (err == POSTBAG_OK)
        err = postbag__prepare(&w->db, &merge, merge_sql);
    if (err != POSTBAG_OK)
        return err;
    reply.topic = cmd->response_topic;
    err = merge_headers(&merge, cmd, m->headers, &reply.headers);
    if (err == POSTBAG_OK) {
        adapt(&reply, postbag__col_string(&merge, 1), topic);
        err = check_topic(w, reply.topic);
    }
    if (err == POSTBAG_OK)
        err = postbag_put(w, &reply, id_out);
    postbag__finalize(&merge);
    return err;
}

static void bind_nonzero(struct stmt *s, int index, int64_t value)
{
    if (value != 0)
        postbag__bind_i64(s, index, value);
}

static void bind_payload(struct stmt *s, const struct postbag_message *m)
{
    if (m->payload_len > POSTBAG_RESULT_MAX)
        return; /* NULL */
    if (m->is_text)
        postbag__bind_text_n(s, 2, m->payload, m->payload_len);
    else
        postbag__bind_blob(s, 2, m->payload, m->payload_len);
}

/* Replaces an earlier reply.  One larger than POSTBAG_RESULT_MAX is not stored,
 * and still removes the earlier one, which would be the wrong answer. */
static int save(struct db *db, int64_t arrival, const struct postbag_message *m,
    const struct postbag_id *id)
{
    char id_text[37];
    struct stmt s;
    int err = postbag__prepare(db, &s, save_sql);

    if (err != POSTBAG_OK)
        return err;
    postbag_id_format(id, id_text);
    postbag__bind_i64(&s, 1, arrival);
    bind_payload(&s, m);
    postbag__bind_text(&s, 3, id_text);
    postbag__bind_text(&s, 4, m->type);
    postbag__bind_text(&s, 5, m->content_type);
    postbag__bind_text(&s, 6, m->headers);
    postbag__bind_text(&s, 7, m->key);
    bind_nonzero(&s, 8, m->key_version);
    postbag__bind_text(&s, 9, m->dest);
    postbag__bind_text(&s, 10, m->coalesce);
    bind_nonzero(&s, 11, m->ttl_ms);
    bind_nonzero(&s, 12, m->priority);
    bind_nonzero(&s, 13, m->retain != 0);
    err = postbag__run(&s);
    postbag__finalize(&s);
    return err;
}

int postbag_reply(struct postbag_writer *w, const struct postbag_command *cmd,
    const struct postbag_message *m, struct postbag_id *id_out)
{
    struct postbag_message reply;
    struct postbag_id id;
    int err;

    if (w == NULL || cmd == NULL || m == NULL)
        return POSTBAG_EINVAL;
    if (postbag__adopt(&reply, sizeof(reply), m) != POSTBAG_OK)
        return postbag__fail(
            &w->db.fault, POSTBAG_EVERSION, "reply: unsupported struct_size");
    err = put(w, cmd, &reply, &id);
    if (err == POSTBAG_OK)
        err = save(&w->db, cmd->arrival, &reply, &id);
    if (err == POSTBAG_OK && id_out != NULL)
        *id_out = id;
    return err;
}

/* ---- replies without a handler ----------------------------------------- */

static void read_message(
    struct stmt *s, struct postbag_message *m, struct postbag_id *id_out)
{
    const char *id = postbag__col_text(s, 1);

    memset(m, 0, sizeof(*m));
    m->struct_size = sizeof(*m);
    m->payload = postbag__col_bytes(s, 0, &m->payload_len);
    m->is_text = postbag__col_is_text(s, 0) != 0;
    if (id != NULL && postbag_id_parse(id_out, id) == POSTBAG_OK)
        m->id = id_out;
    m->type = postbag__col_text(s, 2);
    m->content_type = postbag__col_text(s, 3);
    m->headers = postbag__col_text(s, 4);
    m->key = postbag__col_text(s, 5);
    m->key_version = postbag__col_i64(s, 6);
    m->dest = postbag__col_text(s, 7);
    m->coalesce = postbag__col_text(s, 8);
    m->ttl_ms = postbag__col_i64(s, 9);
    m->priority = (unsigned)postbag__col_i64(s, 10);
    m->retain = (unsigned)postbag__col_i64(s, 11);
}

int postbag__reply_again(
    struct postbag_writer *w, const struct inbox_arrival *a)
{
    const struct postbag_command cmd = {.struct_size = sizeof(cmd),
        .id = a->id,
        .id_len = a->id_len,
        .response_topic = a->response_topic,
        .correlation = a->correlation,
        .correlation_len = a->correlation_len,
        .headers = a->headers};
    struct postbag_message m;
    struct postbag_id id;
    struct stmt row;
    int err;

    if (a->response_topic == NULL)
        return POSTBAG_OK;
    err = postbag__prepare(&w->db, &row, find_sql);
    if (err != POSTBAG_OK)
        return err;
    postbag__inbox_bind_name(&row, a);
    err = postbag__row(&row);
    if (err == 1) {
        read_message(&row, &m, &id);
        err = put(w, &cmd, &m, NULL);
    }
    postbag__finalize(&row);
    return err;
}

/* The reply omits the reason: an error of the handler's SQL may name tables,
 * and the recipient is anybody who may send commands. */
int postbag__reply_dead(
    struct postbag_writer *w, int64_t arrival, const char *status)
{
    char headers[64];
    struct postbag_message m = {.struct_size = sizeof(m), .headers = headers};
    struct postbag_command cmd = {.struct_size = sizeof(cmd)};
    struct stmt row;
    int err = POSTBAG__SELECT(&w->db, &row,
        "SELECT id, response_topic, correlation_data, headers FROM main.inbox"
        " WHERE arrival = ?1 AND response_topic NOT NULL",
        SQL_INT(arrival));

    if (err == 1) {
        cmd.id = postbag__col_bytes(&row, 0, &cmd.id_len);
        cmd.response_topic = postbag__col_text(&row, 1);
        cmd.correlation = postbag__col_bytes(&row, 2, &cmd.correlation_len);
        cmd.headers = postbag__col_text(&row, 3);
        (void)snprintf(headers, sizeof(headers), "{\"status\":\"%s\"}", status);
        err = put(w, &cmd, &m, NULL);
    }
    postbag__finalize(&row);
    return err;
}
