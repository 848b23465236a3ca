/* SPDX-License-Identifier: MIT */
#include "inbox/replies/reply_store.h"

#include <string.h>

#include "base/error.h"
#include "db/db.h"
#include "inbox/consumer_store.h"
#include "inbox/inbox_limit.h"
#include "postbag/inbox.h"
#include "postbag/transport.h"
#include "schema/meta_keys.h"
#include "schema/on_demand_sql.h"

/* The arguments ?3 to ?13 of a statement that uses REPLY_JSON. */
#define REPLY_ARGS(m, id_text) \
    SQL_TEXT(id_text), SQL_TEXT((m)->type), SQL_TEXT((m)->content_type), \
        SQL_TEXT((m)->headers), SQL_TEXT((m)->key), \
        SQL_INT_IF((m)->key_version != 0, (m)->key_version), \
        SQL_TEXT((m)->dest), SQL_TEXT((m)->coalesce), \
        SQL_INT_IF((m)->ttl_ms != 0, (m)->ttl_ms), \
        SQL_INT_IF((m)->priority != 0, (m)->priority), \
        SQL_INT_IF((m)->retain != 0, 1)
/* A reply's fields as a JSON object.  json_patch drops the members that are
 * NULL. */
#define REPLY_JSON \
    " json_patch('{}', json_object('id', ?3, 'type', ?4, 'content_type', ?5," \
    " 'headers', ?6, 'key', ?7, 'key_version', ?8, 'dest', ?9, 'coalesce'," \
    " ?10, 'ttl_ms', ?11, 'priority', ?12, 'retain', ?13))"

/* FIELD selects one member of the JSON in the column `reply`.  FIELDS selects the
 * members that read_message expects in result columns 1 to 11. */
#define FIELD(name) \
    ", iif(json_valid(reply), json_extract(reply, '$." name "'), NULL)"
/* clang-format off */
#define FIELDS \
    FIELD("id") FIELD("type") FIELD("content_type") FIELD("headers") \
    FIELD("key") FIELD("key_version") FIELD("dest") FIELD("coalesce") \
    FIELD("ttl_ms") FIELD("priority") FIELD("retain")
/* clang-format on */

/* Each row of inbox_reply stores a running total of the bytes added to the table.
 * This expression gives the latest total, or 0 if the table is empty. */
#define KEPT_TOTAL \
    "ifnull((SELECT total FROM main.inbox_reply ORDER BY n DESC LIMIT 1), 0)"

/* The rows of inbox_dead_reply that still count, as r, with their commands. */
#define DEAD_REPLIES \
    " FROM main.inbox JOIN main.inbox_dead_reply r USING (arrival)" \
    " WHERE state = 'dead' AND ifnull(processed_ms, received_ms) = r.dead_ms"

/* ---- writing ----------------------------------------------------------- */

int postbag__reply_store(struct db *db, int64_t arrival,
    const struct postbag_message *m, const struct postbag_id *id)
{
    int fits = m->payload_len <= POSTBAG_RESULT_MAX;
    char id_text[37];

    postbag_id_format(id, id_text);
    return SQL_RUN(db,
        "UPDATE main.inbox SET result = iif(?14, ?2, NULL),"
        " error = iif(?14 OR state <> 'due', error, ?15),"
        " reply = iif(?14," REPLY_JSON ", NULL) WHERE arrival = ?1",
        SQL_INT(arrival),
        SQL_TEXT_OR_BLOB(m->is_text, m->payload, fits ? m->payload_len : 0),
        REPLY_ARGS(m, id_text), SQL_INT(fits), SQL_TEXT(INBOX_REPLY_TOO_LARGE));
}

/* A row counts only while its command is dead, and has not died again since.  The
 * oldest dead commands leave first, so their rows are deleted from the front. */
int postbag__reply_store_dead(struct db *db, int64_t arrival,
    const char *status, const char *headers, const struct postbag_id *id)
{
    int err = postbag__exec(db, CREATE_INBOX_DEAD_REPLY
        ";DELETE FROM main.inbox_dead_reply WHERE arrival <"
        " (SELECT min(arrival) FROM main.inbox WHERE state = 'dead')");

    if (err != POSTBAG_OK)
        return err;
    return SQL_RUN(db,
        "REPLACE INTO main.inbox_dead_reply SELECT arrival,"
        " ifnull(processed_ms, received_ms), ?4, ?2,"
        " iif(json_valid(?3), json_extract(?3, '$.reason'), NULL) FROM "
        "main.inbox"
        " WHERE arrival = ?1 AND state = 'dead'",
        SQL_INT(arrival), SQL_TEXT(status), SQL_TEXT(headers),
        SQL_BLOB(id->b, sizeof(id->b)));
}

int postbag__kept_add(struct postbag_writer *w,
    const struct postbag_command *cmd, const struct postbag_message *m,
    int is_allowed)
{
    struct moment now = postbag__moment_now(w->port, w->boot);
    char id_text[37];
    int64_t most = 0;
    int is_too_big = SQL_FIND(&w->db,
        "SELECT value FROM main.outbox_meta"
        " WHERE key = '" META_MAX_PAYLOAD "' AND value < ?1",
        SQL_INT((int64_t)m->payload_len), SQL_TO(&most));

    if (is_too_big == 1)
        return postbag__fail(&w->db.fault, POSTBAG_ETOOBIG,
            "the payload is larger than max_payload (%lld bytes)",
            (long long)most);
    int err =
        is_too_big < 0 ? is_too_big : postbag__exec(&w->db, CREATE_INBOX_REPLY);
    if (err != POSTBAG_OK)
        return err;
    postbag_id_format(m->id, id_text);
    return SQL_RUN(&w->db,
        "INSERT INTO main.inbox_reply(total, arrival, payload, reply, "
        "consumer, id,"
        " response_topic, correlation_data, headers, kept_ms, boot, mono_ms,"
        " is_allowed) VALUES (" KEPT_TOTAL " + length(CAST(?2 AS BLOB))"
        " + ifnull(length(CAST(?18 AS BLOB)), 0), ?1, ?2," REPLY_JSON
        ", ifnull(?14, ''), ?15, ?16, nullif(?17, x''), ?18, ?19, ?20, ?21, "
        "?22)",
        SQL_INT(cmd->arrival),
        SQL_TEXT_OR_BLOB(m->is_text, m->payload, m->payload_len),
        REPLY_ARGS(m, id_text), SQL_TEXT(cmd->consumer),
        SQL_TEXT_OR_BLOB(
            postbag_is_mqtt_text(cmd->id, cmd->id_len), cmd->id, cmd->id_len),
        SQL_TEXT(cmd->response_topic),
        SQL_BLOB(cmd->correlation, cmd->correlation_len),
        SQL_TEXT(cmd->headers), SQL_INT(now.wall_ms),
        SQL_BLOB(now.boot, sizeof(now.boot)), SQL_INT(now.mono_ms),
        SQL_INT(is_allowed));
}

/* The column `reply` is a JSON object.  Its member `headers` must be a string
 * that contains JSON.  But json_object would store the result of json_patch as
 * a nested object.  So the query concatenates that result with '', which turns
 * it into plain text. */
int postbag__kept_add_failure(struct db *db, const struct inbox_now *now,
    int64_t arrival, const char *status, const char *reason)
{
    int err = postbag__exec(db, CREATE_INBOX_REPLY);

    if (err != POSTBAG_OK)
        return err;
    return SQL_RUN(db,
        "INSERT INTO main.inbox_reply(total, arrival, consumer, id,"
        " response_topic, correlation_data, headers, status, kept_ms, boot,"
        " mono_ms, reply, payload) SELECT " KEPT_TOTAL
        " + ifnull(length(CAST(headers AS BLOB)), 0), arrival, consumer, id,"
        " response_topic, correlation_data, headers, ?2, ?3, ?4, ?5,"
        " json_object('headers', '' ||"
        "  json_patch('{}', json_object('reason', nullif(?6, '')))), ''"
        " FROM main.inbox WHERE arrival = ?1 AND response_topic NOT NULL",
        SQL_INT(arrival), SQL_TEXT(status), SQL_INT(now->wall_ms),
        SQL_BLOB(now->boot, 16), SQL_INT(now->mono_ms), SQL_TEXT(reason));
}

int postbag__kept_add_dead(struct postbag_writer *w, int64_t arrival,
    const char *status, const char *reason)
{
    struct inbox_now now = postbag__inbox_now(w->port, w->boot);

    return postbag__kept_add_failure(&w->db, &now, arrival, status, reason);
}

int postbag__kept_delete(struct db *db, int64_t n)
{
    return SQL_RUN(db, "DELETE FROM main.inbox_reply WHERE n = ?1", SQL_INT(n));
}

/* ---- reading ----------------------------------------------------------- */

static void read_message(struct reply_row *r)
{
    struct postbag_message *m = &r->message;
    struct stmt *s = &r->row;
    const char *id = postbag__col_text(s, 1);

    m->struct_size = sizeof(*m);
    m->is_text = postbag__col_is_text(s, 0) != 0;
    m->payload = postbag__col_bytes(s, 0, &m->payload_len);
    if (id != NULL && postbag_id_parse(&r->id, id) == POSTBAG_OK)
        m->id = &r->id;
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

static int find_dead(
    struct db *db, const struct inbox_arrival *a, struct reply_row *out)
{
    postbag__finish(&out->row);
    if (!postbag__has_column(db, "inbox_dead_reply", "status"))
        return 0;
    int found = SQL_SELECT(db, &out->row,
        "SELECT json_patch('{}', json_object('status', r.status, 'reason', "
        "r.reason)),"
        " reply_id, arrival" DEAD_REPLIES
        " AND consumer = ?1 AND source = ?2 AND id = ?3",
        POSTBAG__INBOX_NAME(a));
    out->message.struct_size = sizeof(out->message);
    if (found != 1)
        return found;
    if (postbag__col_copy(&out->row, 1, out->id.b, sizeof(out->id.b)))
        out->message.id = &out->id;
    out->message.headers = postbag__col_text(&out->row, 0);
    out->command.arrival = out->dead_arrival = postbag__col_i64(&out->row, 2);
    return 1;
}

int postbag__reply_find(
    struct db *db, const struct inbox_arrival *a, struct reply_row *out)
{
    int err;

    memset(out, 0, sizeof(*out));
    err = SQL_SELECT(db, &out->row,
        "SELECT result" FIELDS ", arrival"
        " FROM main.inbox WHERE consumer = ?1 AND source = ?2 AND id = ?3"
        " AND state = 'done' AND (result IS NOT NULL AND typeof(reply) = 'text'"
        " AND json_valid(reply) OR " INBOX_HAS_LOST_REPLY ")",
        POSTBAG__INBOX_NAME(a));
    if (err == 1 && postbag__col_is_null(&out->row, 0))
        return postbag__fail(&db->fault, POSTBAG_ENOTFOUND,
            "the stored reply was deleted when the disk was full");
    if (err == 1) {
        read_message(out);
        out->command.arrival = postbag__col_i64(&out->row, 12);
    }
    return err == 0 ? find_dead(db, a, out) : err;
}

int postbag__reply_is_missing(struct db *db, int64_t arrival)
{
    int found = 0;
    int is_silent = SQL_FIND(db,
        "SELECT 1 FROM main.inbox WHERE arrival = ?1"
        " AND state IN ('done', 'dead') AND result IS NULL"
        " AND ifnull(error, '') NOT IN (?2, ?3)",
        SQL_INT(arrival), SQL_TEXT(INBOX_REPLY_DELETED),
        SQL_TEXT(INBOX_REPLY_TOO_LARGE));

    if (is_silent == 1 && postbag__has_column(db, "inbox_dead_reply", "status"))
        found = SQL_FIND(
            db, "SELECT 1" DEAD_REPLIES " AND arrival = ?1", SQL_INT(arrival));
    if (is_silent == 1 && found == 0 && postbag__has_kept_table(db))
        found =
            SQL_FIND(db, "SELECT 1 FROM main.inbox_reply WHERE arrival = ?1",
                SQL_INT(arrival));
    return found == 1 ? 0 : found < 0 ? found : is_silent;
}

static void read_kept(struct reply_row *r)
{
    struct postbag_command *c = &r->command;
    struct stmt *s = &r->row;

    r->n = postbag__col_i64(s, 12);
    c->struct_size = sizeof(*c);
    c->arrival = postbag__col_i64(s, 13);
    c->consumer = postbag__col_string(s, 14);
    c->id = postbag__col_bytes(s, 15, &c->id_len);
    c->response_topic = postbag__col_string(s, 16);
    c->correlation = postbag__col_bytes(s, 17, &c->correlation_len);
    c->headers = postbag__col_text(s, 18);
    r->status = postbag__col_text(s, 19);
    r->is_allowed = postbag__col_i64(s, 20) != 0;
    r->kept.wall_ms = postbag__col_i64(s, 21);
    if (postbag__col_copy(s, 22, r->kept.boot, sizeof(r->kept.boot)))
        r->kept.mono_ms = postbag__col_i64(s, 23);
    r->has_no_effect = postbag__col_i64(s, 24) != 0;
}

int postbag__reply_priority(
    struct db *db, const char *consumer, struct postbag_message *m)
{
    int64_t priority = m->priority;
    int err = POSTBAG_OK;

    if (priority == 0)
        err = SQL_FIND(db, CONSUMER_SELECT_REPLY_PRIORITY, SQL_TEXT(consumer),
            SQL_TO(&priority));
    m->priority = (unsigned)priority;
    return err < 0 ? err : POSTBAG_OK;
}

int postbag__kept_next(struct db *db, int64_t after, struct reply_row *out)
{
    int found;

    memset(out, 0, sizeof(*out));
    found = SQL_SELECT(db, &out->row,
        "SELECT payload" FIELDS ", n, arrival, consumer, id, response_topic,"
        " correlation_data, headers, status, is_allowed, kept_ms, boot, "
        "mono_ms" FIELD("no_effect") " FROM main.inbox_reply WHERE n > ?1 "
                                     "ORDER BY n LIMIT 1",
        SQL_INT(after));
    if (found != 1)
        return found;
    read_message(out);
    read_kept(out);
    found = postbag__reply_priority(db, out->command.consumer, &out->message);
    return found < 0 ? found : 1;
}

int postbag__kept_exists(struct db *db)
{
    if (!postbag__has_kept_table(db))
        return 0;
    return SQL_FIND(db, "SELECT 1 FROM main.inbox_reply");
}
