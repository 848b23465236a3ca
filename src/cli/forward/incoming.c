/* SPDX-License-Identifier: MIT */
/*
 * See incoming.h.  docs/database-format.md describes the rows.
 *
 * No Local works per connection, and each section has its own.  So a message
 * that another section would send back gets a user property.  Its value covers
 * topic and payload, so a reply that copies the properties still leaves.
 */
#include "forward/incoming.h"

#include <stdio.h>
#include <stdlib.h>

#include "common/hash.h"
#include "common/when.h"
#include "forward/frame.h"
#include "forward/newest.h"

#define MARK "postbagin"

enum { MARK_BYTES = 17, RETRY_MAX_MS = 86400000 };

static int no_memory(struct store *s)
{
    return forward_fail(&s->fault, POSTBAG_ENOMEM, "out of memory");
}

static void make_mark(
    const struct store *s, const struct postbag_frame *f, char out[MARK_BYTES])
{
    const char *path = sqlite3_db_filename(s->db, "main");

    (void)snprintf(out, MARK_BYTES, "%016llx",
        (unsigned long long)hash_text(frame_hash(f), path));
}

int incoming_has_mark(const struct store *s, const struct postbag_frame *f)
{
    char mark[MARK_BYTES];

    for (size_t i = 0; i < f->property_count; i++) {
        if (strcmp(f->properties[i].name, MARK) != 0)
            continue;
        make_mark(s, f, mark);
        if (strcmp(f->properties[i].value, mark) == 0)
            return 1;
    }
    return 0;
}

/* ---- storing ----------------------------------------------------------- */

static char *make_headers(const struct postbag_frame *f, const char *but_stream)
{
    sqlite3_str *json = sqlite3_str_new(NULL);

    sqlite3_str_appendf(json,
        "{\"postbag.retain\":\"%u\",\"postbag.text\":\"%u\"", f->retain,
        f->is_text);
    frame_append_properties(json, f, but_stream);
    sqlite3_str_appendall(json, "}");
    return sqlite3_str_finish(json);
}

/* A replayed value of our own must be able to leave again, so it loses the
 * property by which a loop is known. */
static int add_row(
    struct store *s, const struct retained *local, unsigned is_replay)
{
    const struct postbag_frame *f = local->frame;
    char *headers = make_headers(f, is_replay ? s->stream : NULL);
    const struct postbag_command row = {.struct_size = sizeof(row),
        .consumer = local->route->consumer,
        .topic = local->topic,
        .payload = f->payload,
        .payload_len = f->payload_len,
        .content_type = f->content_type,
        .response_topic = f->response_topic,
        .correlation = f->correlation,
        .correlation_len = f->correlation_len,
        .headers = headers};
    int err = headers != NULL && local->topic != NULL
                  ? store_explain(s, postbag_inbox_add(s->writer, &row,
                                         (int64_t)f->expiry_s * 1000))
                  : no_memory(s);

    sqlite3_free(headers);
    return err;
}

/* Counts the rows in *added. */
static int add_for(struct forward_context *ctx, struct route *r,
    const struct arrival *a, int *added)
{
    const struct postbag_frame *f = &a->frame;
    struct mapping to;

    if (routes_map(&ctx->routes, r, REMOTE, f->topic, &to) != MATCH_CROSSES)
        return POSTBAG_OK;
    char *topic = sqlite3_mprintf("%s%s", to.prefix, to.rest);
    const struct retained local = {r, topic, f};
    int err = add_row(&ctx->store, &local, a->is_replay);
    struct carrier by = {0};

    *added += err == POSTBAG_OK;
    if (err == POSTBAG_OK && f->retain)
        err = store_integer(
            &ctx->store, "SELECT max(arrival) FROM inbox", &by.arrival);
    if (err == POSTBAG_OK && f->retain)
        err = retained_note(ctx, &local, by);
    if (err == POSTBAG_OK && f->retain)
        err = newest_note(&ctx->store, &local, f->topic, by);
    sqlite3_free(topic);
    /* Its thread gets the store's lock only after the commit. */
    route_tell(r, NEWS_INBOX);
    return err;
}

/* Its other values may be old too, so all sections send theirs again.  The
 * record keeps that from recurring if this topic has no local value any more. */
static int note_reverted(
    struct forward_context *ctx, const struct retained *remote)
{
    for (struct route *r = ctx->routes.first; r != NULL; r = r->next)
        route_tell(r, NEWS_REMOTE_REVERTED);
    return retained_note(ctx, remote, (struct carrier){0});
}

/* Must a two-way section read its local broker first?  It then reconnects to the
 * remote one, which replays the value again. */
static int defers_restore(struct forward_context *ctx, const char *topic)
{
    for (struct route *r = ctx->routes.first; r != NULL; r = r->next) {
        struct mapping to;

        if (r->has_caught_up ||
            routes_map(&ctx->routes, r, REMOTE, topic, &to) != MATCH_CROSSES)
            continue;
        char *local = sqlite3_mprintf("%s%s", to.prefix, to.rest);
        int defers = local == NULL || routes_map(&ctx->routes, r, LOCAL, local,
                                          &to) == MATCH_CROSSES;
        sqlite3_free(local);
        if (defers) {
            route_tell(r, NEWS_RESTORE_DEFERRED);
            return 1;
        }
    }
    return 0;
}

int incoming_store(struct forward_context *ctx, const struct arrival *a,
    const int64_t delivered[LANES])
{
    const struct postbag_frame *f = &a->frame;
    const struct retained remote = {NULL, f->topic, f};
    int added = 0;

    if (store_is_relay_topic(&ctx->store, f->topic))
        return STORED_NOTHING;
    int err = a->is_replay ? retained_must_cross(ctx, &remote, delivered) : 1;
    if (err == RETAINED_REVERTED)
        return note_reverted(ctx, &remote);
    if (err == RETAINED_RESTORES)
        err = !defers_restore(ctx, f->topic);
    if (err != 1)
        return err;
    err = POSTBAG_OK;
    int loss = POSTBAG_OK;
    for (struct route *r = ctx->routes.first; r != NULL && err == POSTBAG_OK;
         r = r->next) {
        err = add_for(ctx, r, a, &added);
        if (intake_is_permanent(err)) { /* the other sections still get it */
            loss = err;
            err = POSTBAG_OK;
        }
    }
    if (err == POSTBAG_OK && loss != POSTBAG_OK)
        return loss;
    if (err == POSTBAG_OK && f->retain)
        err = retained_note(ctx, &remote, (struct carrier){0});
    if (err != POSTBAG_OK)
        return added > 0 ? store_end(&ctx->store, err) : err;
    return added > 0 ? STORED_NEW : STORED_NOTHING;
}

/* ---- loading ----------------------------------------------------------- */

enum column {
    ARRIVAL,
    TOPIC,
    PAYLOAD,
    CONTENT_TYPE,
    RESPONSE_TOPIC,
    CORRELATION,
    HEADERS,
    ATTEMPTS,
    WAIT_MS,
    REMAINING_MS
};

/* ?3 is the boot id, ?4 the time since boot, ?5 the wall clock, and ?6 the time
 * from which that counts as set.  An unknown age is 0. */
static const char next_sql[] =
    "SELECT arrival, topic, payload, content_type, response_topic,"
    " correlation_data, iif(json_valid(headers), headers, '{}'), attempts,"
    " iif(hex(due_boot) = ?3, due_ms - ?4, 0),"
    " expires_ms - max(0, iif(hex(boot) = ?3, ?4 - mono_ms,"
    "  iif(received_ms >= ?6, ?5 - received_ms, 0)))"
    " FROM inbox WHERE consumer = ?1 AND state IN ('due', 'deferred')"
    " AND state = 'due' AND arrival > ?2 ORDER BY arrival LIMIT 1";

static const char *text_at(sqlite3_stmt *row, int column)
{
    return (const char *)sqlite3_column_text(row, column);
}

static void boot_text(const struct postbag_port *port, char out[33])
{
    uint8_t boot[16] = {0};

    (void)port->boot_id(port->ctx, boot);
    for (size_t i = 0; i < sizeof(boot); i++)
        (void)snprintf(out + 2 * i, 3, "%02X", boot[i]);
}

/* Sets the frame's flags, and appends names and values, each with its NUL. */
static int read_headers(struct store *s, const char *headers,
    struct postbag_frame *f, sqlite3_str *texts)
{
    sqlite3_stmt *row = NULL;
    int found = store_query(s, &row,
        "SELECT ifnull(key, ''), ifnull(value, '') FROM json_each(?1)", "t",
        headers);
    int rc = found == 1 ? SQLITE_ROW : SQLITE_DONE;

    for (; rc == SQLITE_ROW; rc = sqlite3_step(row)) {
        const char *key = text_at(row, 0);
        const char *value = text_at(row, 1);

        if (key == NULL || value == NULL)
            break;
        if (strchr(key, ':') != NULL) {
            sqlite3_str_appendf(
                texts, "%s%c%s%c", strchr(key, ':') + 1, 0, value, 0);
            f->property_count++;
        }
        f->retain |= strcmp(key, "postbag.retain") == 0 && value[0] == '1';
        f->is_text |= strcmp(key, "postbag.text") == 0 && value[0] == '1';
    }
    (void)sqlite3_reset(row);
    if (found < 0)
        return found;
    return rc == SQLITE_DONE && sqlite3_str_errcode(texts) == SQLITE_OK
               ? POSTBAG_OK
               : no_memory(s);
}

static int would_return(const struct forward_context *ctx,
    const struct route *own, int lacks_no_local, const char *topic)
{
    struct mapping to;

    for (const struct route *r = ctx->routes.first; r != NULL; r = r->next)
        if ((r != own || lacks_no_local) &&
            routes_map(&ctx->routes, r, LOCAL, topic, &to) == MATCH_CROSSES)
            return 1;
    return 0;
}

static struct incoming *copy_with_properties(
    struct postbag_frame f, const char *texts)
{
    struct postbag_property *list = calloc(f.property_count + 1, sizeof(*list));

    if (list == NULL)
        return NULL;
    for (size_t i = 0; i < f.property_count; i++) {
        list[i].name = texts;
        list[i].value = texts + strlen(texts) + 1;
        texts = list[i].value + strlen(list[i].value) + 1;
    }
    f.properties = list;
    struct incoming *m = calloc(1, sizeof(*m) + frame_bytes(&f));
    if (m != NULL)
        frame_copy(&m->frame, m + 1, &f);
    free(list);
    return m;
}

static void read_times(sqlite3_stmt *row, struct incoming *m)
{
    int64_t remaining_ms = sqlite3_column_int64(row, REMAINING_MS);
    int64_t wait_ms = sqlite3_column_int64(row, WAIT_MS);

    m->arrival = sqlite3_column_int64(row, ARRIVAL);
    m->is_retry = sqlite3_column_int(row, ATTEMPTS) > 0;
    m->wait_ms = wait_ms <= RETRY_MAX_MS ? wait_ms : 0;
    if (sqlite3_column_type(row, REMAINING_MS) == SQLITE_NULL)
        return;
    m->is_expired = remaining_ms <= 0;
    m->frame.expiry_s = (uint32_t)((remaining_ms + 999) / 1000);
}

static int read_row(
    struct store *s, sqlite3_stmt *row, int needs_mark, struct incoming **out)
{
    struct postbag_frame f = {.topic = text_at(row, TOPIC),
        .payload = sqlite3_column_blob(row, PAYLOAD),
        .content_type = text_at(row, CONTENT_TYPE),
        .response_topic = text_at(row, RESPONSE_TOPIC),
        .correlation = sqlite3_column_blob(row, CORRELATION)};
    char mark[MARK_BYTES];

    f.payload_len = (size_t)sqlite3_column_bytes(row, PAYLOAD);
    f.correlation_len = (size_t)sqlite3_column_bytes(row, CORRELATION);
    if (sqlite3_errcode(s->db) == SQLITE_NOMEM)
        return no_memory(s);
    sqlite3_str *texts = sqlite3_str_new(NULL);
    int err = read_headers(s, text_at(row, HEADERS), &f, texts);
    if (needs_mark) {
        make_mark(s, &f, mark);
        sqlite3_str_appendf(texts, MARK "%c%s%c", 0, mark, 0);
        f.property_count++;
    }
    if (err == POSTBAG_OK && sqlite3_str_errcode(texts) == SQLITE_OK)
        *out = copy_with_properties(f, sqlite3_str_value(texts));
    sqlite3_free(sqlite3_str_finish(texts));
    if (*out == NULL)
        return err != POSTBAG_OK ? err : no_memory(s);
    read_times(row, *out);
    return POSTBAG_OK;
}

/* An old value must not replace a newer one at the local broker. */
static int withdraw_retain(
    struct store *s, const struct route *r, struct incoming *m)
{
    const struct retained local = {r, m->frame.topic, &m->frame};
    int found = newest_has_overtaken(s, &local, m->arrival, m->is_retry);

    m->frame.retain = found == 0;
    return found < 0 ? found : POSTBAG_OK;
}

int incoming_load(struct forward_context *ctx, const struct route *r,
    int64_t after, int lacks_no_local, struct incoming **out)
{
    sqlite3_stmt *row;
    char boot[33];

    *out = NULL;
    boot_text(ctx->host.port, boot);
    int result = store_query(&ctx->store, &row, next_sql, "titiii", r->consumer,
        after, boot, when_boot_ms(), when_wall_ms(), POSTBAG_CLOCK_IS_SET_MS);
    if (result != 1)
        return result;
    const char *topic = text_at(row, TOPIC);
    result = read_row(&ctx->store, row,
        topic != NULL && would_return(ctx, r, lacks_no_local, topic), out);
    (void)sqlite3_reset(row);
    if (*out != NULL && (*out)->frame.retain)
        result = withdraw_retain(&ctx->store, r, *out);
    if (result < 0) {
        free(*out);
        *out = NULL;
    }
    return result;
}

/* ---- finishing --------------------------------------------------------- */

/* A row has no id to remember, so it is deleted.  The inbox's newest row is only
 * marked as done, or its arrival number would be used again. */
int incoming_finish(struct forward_context *ctx, const struct route *r,
    int64_t arrival, int64_t *kept)
{
    struct store *s = &ctx->store;
    int err = store_query(s, NULL,
        "UPDATE inbox SET state = 'done', payload = NULL, content_type = NULL,"
        " response_topic = NULL, correlation_data = NULL, headers = NULL,"
        " expires_ms = NULL, due_boot = NULL, due_ms = NULL, error = NULL,"
        " attempts = attempts + 1, processed_ms = ?3"
        " WHERE arrival = ?2 AND consumer = ?1 AND state = 'due'"
        " AND ?2 = (SELECT max(arrival) FROM inbox)",
        "tii", r->consumer, arrival, when_wall_ms());
    int is_newest = err == POSTBAG_OK && sqlite3_changes(s->db) > 0;

    if (err == POSTBAG_OK)
        err = store_query(s, NULL,
            "DELETE FROM inbox WHERE arrival IN (?2, ?3) AND +consumer = ?1"
            " AND arrival < (SELECT max(arrival) FROM inbox)",
            "tii", r->consumer, arrival, *kept);
    if (is_newest)
        *kept = arrival;
    return err;
}
