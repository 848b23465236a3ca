/* SPDX-License-Identifier: MIT */
/* See store.h. */
#include "forward/store.h"

#include <stdarg.h>
#include <stdio.h>
#include <string.h>

#include "common/hash.h"
#include "postbag/admin.h"
#include "postbag/linux.h"

/* For the write lock.  Paho may serve no other connection meanwhile, but giving
 * up costs a reconnect, or a QoS 0 message. */
enum { WAIT_MS = 2000 };

int forward_fail(struct postbag_fault *why, int code, const char *text)
{
    *why = (struct postbag_fault){.code = code};
    (void)snprintf(why->text, sizeof(why->text), "%s", text);
    return code;
}

static int fail_sql(struct store *s)
{
    return forward_fail(&s->fault,
        sqlite3_errcode(s->db) == SQLITE_BUSY ? POSTBAG_EBUSY : POSTBAG_EIO,
        sqlite3_errmsg(s->db));
}

int store_explain(struct store *s, int err)
{
    if (err != POSTBAG_OK)
        s->fault = *postbag_writer_fault(s->writer);
    return err;
}

void store_init(struct store *s)
{
    *s = (struct store){0};
    (void)pthread_mutex_init(&s->lock, NULL);
}

/* As the last connection, this one would delete a prepared WAL.  The library's
 * keeps it. */
static void close_database(struct store *s)
{
    const struct postbag_admin_config config = {.struct_size = sizeof(config),
        .db_path = sqlite3_db_filename(s->db, "main"),
        .port = postbag_linux_port(),
        .writable = 1,
        .single_process = s->single_process};
    struct postbag_admin *last = NULL;
    int err = postbag_admin_open(&last, &config, NULL);

    (void)sqlite3_close(s->db);
    if (err == POSTBAG_OK)
        postbag_admin_close(last);
}

void store_destroy(struct store *s)
{
    postbag_writer_close(s->writer);
    for (int i = 0; i < STORE_STATEMENTS; i++)
        (void)sqlite3_finalize(s->statements[i].stmt);
    if (s->db != NULL)
        close_database(s);
    (void)pthread_mutex_destroy(&s->lock);
}

void store_lock(struct store *s)
{
    (void)pthread_mutex_lock(&s->lock);
}

void store_unlock(struct store *s)
{
    (void)pthread_mutex_unlock(&s->lock);
}

/* ---- the connection ---------------------------------------------------- */

static int open_database(struct store *s, const struct postbag_config *engine)
{
    sqlite3_str *text = sqlite3_str_new(NULL);
    int rc = SQLITE_NOMEM;

    sqlite3_str_appendall(text, "file:");
    for (const char *c = engine->db_path; *c != '\0'; c++)
        sqlite3_str_appendf(text, "%%%02x", (unsigned char)*c);
    if (engine->sector_padding)
        sqlite3_str_appendall(text, "?psow=0");
    char *uri = sqlite3_str_finish(text);
    if (uri != NULL)
        rc = sqlite3_open_v2(uri, &s->db,
            SQLITE_OPEN_READWRITE | SQLITE_OPEN_URI,
            engine->single_process ? "unix-excl" : NULL);
    sqlite3_free(uri);
    s->single_process = engine->single_process;
    if (rc == SQLITE_OK)
        rc = sqlite3_busy_timeout(s->db, WAIT_MS);
    if (rc == SQLITE_OK)
        rc = sqlite3_exec(s->db,
            "PRAGMA synchronous = FULL; PRAGMA wal_autocheckpoint = 0;"
            "PRAGMA cache_size = -64; PRAGMA trusted_schema = ON;"
            /* Checking a message's headers takes small temporary tables.  Each
             * would allocate and free a page cache of 85 KiB. */
            "PRAGMA temp_store = MEMORY",
            NULL, NULL, NULL);
    if (rc == SQLITE_OK)
        return POSTBAG_OK;
    int err = fail_sql(s);
    (void)sqlite3_close(s->db);
    s->db = NULL;
    return err;
}

static int open_writer(struct store *s, struct postbag *engine)
{
    const struct postbag_writer_config config = {
        .struct_size = sizeof(config),
        .db = s->db,
        .port = postbag_linux_port(),
        .engine = engine,
        .begin_timeout_ms = WAIT_MS,
    };

    postbag_writer_close(s->writer);
    s->writer = NULL;
    return postbag_writer_open(&s->writer, &config, &s->fault);
}

static const char *or_else(const char *text, const char *standard)
{
    return text != NULL ? text : standard;
}

static void copy_options(struct store_options *o, const struct config *c)
{
    const struct postbag_config *e = &c->engine;

    *o = (struct store_options){
        .remote_broker = hash_text(HASH_START, c->mqtt.uri),
        .is_raw = strcmp(or_else(e->envelope, ""), "raw") == 0,
        .retries = {.struct_size = sizeof(o->retries),
            .retry_base_ms = e->retry_base_ms,
            .retry_cap_ms = e->retry_cap_ms,
            .max_attempts = e->max_attempts}};
    (void)snprintf(o->dest, sizeof(o->dest), "%s", or_else(e->dest, "main"));
    (void)snprintf(o->health_topic, sizeof(o->health_topic), "%s",
        or_else(e->health_topic, ""));
    (void)snprintf(o->receipt_topic, sizeof(o->receipt_topic), "%s",
        or_else(e->receipt_topic, ""));
}

int store_attach(
    struct store *s, const struct config *c, struct postbag *engine)
{
    int err = s->db == NULL ? open_database(s, &c->engine) : POSTBAG_OK;

    copy_options(&s->options, c);
    if (err == POSTBAG_OK)
        err = open_writer(s, engine);
    return err == POSTBAG_OK ? store_read_stream(s) : err;
}

/* If that fails, store_begin tries again. */
void store_detach(struct store *s)
{
    if (s->db != NULL)
        (void)open_writer(s, NULL);
}

int store_read_stream(struct store *s)
{
    sqlite3_stmt *row;
    int found = store_query(s, &row,
        "SELECT lower(hex(value)) FROM outbox_meta WHERE key = 'stream'", "");

    if (found != 1)
        return found;
    if (sqlite3_column_bytes(row, 0) == STREAM_DIGITS)
        memcpy(s->stream, sqlite3_column_text(row, 0), STREAM_DIGITS);
    (void)sqlite3_reset(row);
    return POSTBAG_OK;
}

int store_is_relay_topic(const struct store *s, const char *topic)
{
    size_t len = strlen(s->options.receipt_topic);

    if (strcmp(topic, s->options.health_topic) == 0)
        return 1;
    return len > 0 && strncmp(topic, s->options.receipt_topic, len) == 0 &&
           (strcmp(topic + len, "/ask") == 0 ||
               strcmp(topic + len, "/answer") == 0);
}

/* ---- transactions and statements --------------------------------------- */

int store_begin(struct store *s)
{
    int err = s->writer == NULL ? open_writer(s, NULL) : POSTBAG_OK;

    return err == POSTBAG_OK ? store_explain(s, postbag_begin(s->writer)) : err;
}

int store_end(struct store *s, int err)
{
    if (err == POSTBAG_OK)
        err = store_explain(s, postbag_commit(s->writer));
    if (err != POSTBAG_OK && s->writer != NULL)
        postbag_rollback(s->writer);
    return err;
}

int store_is_in_transaction(const struct store *s)
{
    return !sqlite3_get_autocommit(s->db);
}

static sqlite3_stmt *statement_of(struct store *s, const char *sql)
{
    int i = 0;

    while (i < STORE_STATEMENTS - 1 && s->statements[i].sql != NULL &&
           s->statements[i].sql != sql)
        i++;
    if (s->statements[i].sql != sql || s->statements[i].stmt == NULL) {
        (void)sqlite3_finalize(s->statements[i].stmt);
        s->statements[i].sql = sql;
        (void)sqlite3_prepare_v2(s->db, sql, -1, &s->statements[i].stmt, NULL);
    }
    return s->statements[i].stmt;
}

int store_query(struct store *s, sqlite3_stmt **row, const char *sql,
    const char *types, ...)
{
    sqlite3_stmt *stmt = statement_of(s, sql);
    va_list args;

    if (stmt == NULL)
        return fail_sql(s);
    va_start(args, types);
    for (int i = 0; types[i] != '\0'; i++)
        (void)(types[i] == 'i'
                   ? sqlite3_bind_int64(stmt, i + 1, va_arg(args, int64_t))
                   : sqlite3_bind_text(
                         stmt, i + 1, va_arg(args, const char *), -1, NULL));
    va_end(args);
    int rc = sqlite3_step(stmt);
    int result = rc == SQLITE_ROW ? 1 : rc == SQLITE_DONE ? 0 : fail_sql(s);

    if (result == 1 && row != NULL)
        *row = stmt;
    else
        (void)sqlite3_reset(stmt);
    return result;
}

int store_integer(struct store *s, const char *sql, int64_t *out)
{
    sqlite3_stmt *row;
    int found = store_query(s, &row, sql, "");

    if (found != 1)
        return found;
    *out = sqlite3_column_int64(row, 0);
    (void)sqlite3_reset(row);
    return POSTBAG_OK;
}
