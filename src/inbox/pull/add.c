/* SPDX-License-Identifier: MIT */
/* Implements postbag_inbox_add, which stores a command for a consumer that fetches
 * its commands itself.  The command is stored on the caller's connection, in the
 * caller's transaction. */
#include "inbox/pull/pull.h"

#include <string.h>

#include "base/abi.h"
#include "base/error.h"
#include "db/db.h"
#include "inbox/inbox_room.h"
#include "outbox/gauge.h"
#include "outbox/writer.h"
#include "schema/meta_keys.h"

static int check_arguments(
    const struct postbag_command *c, int64_t ttl_ms, struct postbag_fault *why)
{
    if (c->consumer == NULL || c->consumer[0] == '\0' || c->topic == NULL ||
        c->topic[0] == '\0')
        return postbag__fail(
            why, POSTBAG_EINVAL, "consumer and topic must not be empty");
    if ((c->payload == NULL && c->payload_len > 0) ||
        (c->correlation == NULL && c->correlation_len > 0))
        return postbag__fail(why, POSTBAG_EINVAL,
            "payload or correlation is NULL, but has a length");
    if (ttl_ms < 0)
        return postbag__fail(why, POSTBAG_EINVAL, "ttl_ms is negative");
    return POSTBAG_OK;
}

static int check_limits(
    struct postbag_writer *w, const struct postbag_command *c)
{
    struct db *db = &w->db;
    size_t bytes = c->payload_len + strlen(c->topic) +
                   (c->headers == NULL ? 0 : strlen(c->headers));
    struct inbox_fill fill = {0};
    int64_t max_payload = 0;
    int err = SQL_GET(db, "SELECT value FROM main.outbox_meta WHERE key = ?1",
        SQL_TEXT(META_MAX_PAYLOAD), SQL_TO(&max_payload));

    if (err == POSTBAG_OK && c->payload_len > (uint64_t)max_payload)
        return postbag__fail(
            &db->fault, POSTBAG_ETOOBIG, "payload is larger than max_payload");
    if (err == POSTBAG_OK)
        err = postbag__inbox_fill(db, &fill);
    /* Messages that are to be forwarded between brokers may use only a part of
       the inbox's limits, so that they cannot shut out commands. */
    if (strncmp(c->consumer, "forward/", strlen("forward/")) == 0) {
        fill.max_rows = postbag__bulk_part(fill.max_rows);
        fill.max_bytes = postbag__bulk_part(fill.max_bytes);
    }
    if (fill.max_rows > 0 && fill.rows >= fill.max_rows)
        return postbag__fail(&db->fault, POSTBAG_EFULL,
            "inbox is full: inbox_max_rows (%lld) are unfinished",
            (long long)fill.max_rows);
    if (fill.max_bytes > 0 && fill.bytes >= fill.max_bytes)
        return postbag__fail(&db->fault, POSTBAG_EFULL,
            "inbox is full: inbox_max_bytes (%lld) are unfinished",
            (long long)fill.max_bytes);
    return err == POSTBAG_OK ? postbag__inbox_check_room(
                                   &w->gauge.room, &fill, (int64_t)bytes)
                             : err;
}

/* Inserts the command with a new id.  The id starts with the time, so that new
 * rows share a page of the index on ids. */
static int insert(
    struct postbag_writer *w, const struct postbag_command *c, int64_t ttl_ms)
{
    const struct postbag_port *port = w->port;

    return SQL_RUN(&w->db,
        "INSERT INTO main.inbox(consumer, id, topic, payload, content_type,"
        " response_topic, correlation_data, headers, expires_ms, received_ms, "
        "boot,"
        " mono_ms, content_hash) VALUES (?1,"
        " printf('%012x-%s', ?9, lower(hex(randomblob(8)))), ?2, ?3, ?4, ?5,"
        " nullif(?6, x''), ?7, nullif(?8, 0), ?9, ?10, ?11, zeroblob(32))",
        SQL_TEXT(c->consumer), SQL_TEXT(c->topic),
        SQL_BLOB(c->payload, c->payload_len), SQL_TEXT(c->content_type),
        SQL_TEXT(c->response_topic),
        SQL_BLOB(c->correlation, c->correlation_len), SQL_TEXT(c->headers),
        SQL_INT(ttl_ms), SQL_INT(port->wall_ms(port->ctx)),
        SQL_BLOB(w->boot, sizeof(w->boot)),
        SQL_INT(port->mono_us(port->ctx) / 1000));
}

int postbag_inbox_add(
    struct postbag_writer *w, const struct postbag_command *cmd, int64_t ttl_ms)
{
    struct postbag_command c;
    int err;

    if (w == NULL || cmd == NULL)
        return POSTBAG_EINVAL;
    err = postbag__adopt(&c, sizeof(c), cmd);
    if (err != POSTBAG_OK)
        return postbag__fail(&w->db.fault, err, "add: unsupported struct_size");
    err = postbag__writer_check_transaction(w, "postbag_inbox_add");
    if (err == POSTBAG_OK)
        err = check_arguments(&c, ttl_ms, &w->db.fault);
    if (err == POSTBAG_OK)
        err = check_limits(w, &c);
    return err == POSTBAG_OK ? insert(w, &c, ttl_ms) : err;
}
