/* SPDX-License-Identifier: MIT */
/* See store.h. */
#include "forward/store.h"

#include <stdio.h>
#include <string.h>

/* For the write lock.  Paho serves no other connection meanwhile, but giving up
 * costs a reconnect, or a QoS 0 message. */
enum { WAIT_MS = 2000 };

int forward_fail(struct postbag_fault *why, int code, const char *text)
{
    *why = (struct postbag_fault){.code = code};
    (void)snprintf(why->text, sizeof(why->text), "%s", text);
    return code;
}

static int fail_sql(const struct forward_store *s, struct postbag_fault *why)
{
    sqlite3 *db = s->converter.db;

    return forward_fail(why,
        sqlite3_errcode(db) == SQLITE_BUSY ? POSTBAG_EBUSY : POSTBAG_EIO,
        sqlite3_errmsg(db));
}

static int explain(
    const struct forward_store *s, int err, struct postbag_fault *why)
{
    if (err != POSTBAG_OK)
        *why = *postbag_writer_fault(s->writer);
    return err;
}

/* Run a statement with up to two parameters.  *out is its first value, or NULL
 * if it has no row. */
static int query(struct forward_store *s, const char *sql, const char *first,
    const char *second, char **out, struct postbag_fault *why)
{
    sqlite3_stmt *stmt = NULL;
    int rc = sqlite3_prepare_v2(s->converter.db, sql, -1, &stmt, NULL);
    int err = POSTBAG_OK;

    *out = NULL;
    if (rc == SQLITE_OK) {
        (void)sqlite3_bind_text(stmt, 1, first, -1, NULL);
        (void)sqlite3_bind_text(stmt, 2, second, -1, NULL);
        rc = sqlite3_step(stmt);
    }
    if (rc == SQLITE_ROW) {
        *out = sqlite3_mprintf("%s", sqlite3_column_text(stmt, 0));
        if (*out == NULL)
            err = forward_fail(why, POSTBAG_ENOMEM, "out of memory");
    } else if (rc != SQLITE_DONE) {
        err = fail_sql(s, why);
    }
    (void)sqlite3_finalize(stmt);
    return err;
}

/* ---- open and close ---------------------------------------------------- */

static int open_database(struct forward_store *s)
{
    const struct postbag_config *engine = s->converter.engine;
    sqlite3_str *text = sqlite3_str_new(NULL);
    int rc = SQLITE_NOMEM;

    sqlite3_str_appendall(text, "file:");
    for (const char *c = engine->db_path; *c != '\0'; c++)
        sqlite3_str_appendf(text, "%%%02x", (unsigned char)*c);
    if (engine->sector_padding)
        sqlite3_str_appendall(text, "?psow=0");
    char *uri = sqlite3_str_finish(text);
    if (uri != NULL)
        rc = sqlite3_open_v2(uri, &s->converter.db,
            SQLITE_OPEN_READWRITE | SQLITE_OPEN_URI,
            engine->single_process ? "unix-excl" : NULL);
    sqlite3_free(uri);
    if (rc == SQLITE_OK)
        rc = sqlite3_busy_timeout(s->converter.db, WAIT_MS);
    if (rc == SQLITE_OK)
        rc = sqlite3_exec(s->converter.db,
            "PRAGMA synchronous = FULL; PRAGMA wal_autocheckpoint = 0;"
            "PRAGMA cache_size = -64; PRAGMA trusted_schema = OFF",
            NULL, NULL, NULL);
    return rc;
}

int forward_store_open(
    struct forward_store *s, struct postbag *engine, struct postbag_fault *why)
{
    (void)pthread_mutex_init(&s->lock, NULL);
    if (open_database(s) != SQLITE_OK)
        return fail_sql(s, why);
    const struct postbag_writer_config config = {
        .struct_size = sizeof(config),
        .db = s->converter.db,
        .port = s->converter.engine->port,
        .engine = engine,
        .begin_timeout_ms = WAIT_MS,
    };
    return postbag_writer_open(&s->writer, &config, why);
}

void forward_store_close(struct forward_store *s)
{
    postbag_writer_close(s->writer);
    (void)sqlite3_close(s->converter.db);
    sqlite3_free(s->refused_topic);
    (void)pthread_mutex_destroy(&s->lock);
}

/* ---- messages ---------------------------------------------------------- */

int forward_store_is_permanent(int err)
{
    return err == POSTBAG_EINVAL || err == POSTBAG_ETOOBIG;
}

static int put(struct forward_store *s, struct postbag_message *m,
    struct postbag_fault *why)
{
    int err = postbag_begin(s->writer);

    if (err == POSTBAG_OK)
        err = postbag_put(s->writer, m, NULL);
    if (err == POSTBAG_EINVAL && m->is_text) {
        /* Brokers need not check that claim.  Keep the payload without it. */
        m->is_text = 0;
        err = postbag_put(s->writer, m, NULL);
    }
    if (err == POSTBAG_OK)
        err = postbag_commit(s->writer);
    if (explain(s, err, why) != POSTBAG_OK)
        postbag_rollback(s->writer);
    return err;
}

/* The DUP flag alone says little: mosquitto sets it on its whole backlog. */
static int is_stored(sqlite3 *db, const struct postbag_message *m)
{
    sqlite3_stmt *stmt = NULL;

    (void)sqlite3_prepare_v2(db,
        "SELECT 1 FROM (SELECT topic, payload, headers FROM outbox"
        " ORDER BY seq DESC LIMIT 1000)"
        " WHERE topic = ?1 AND headers = ?2 AND CAST(payload AS BLOB) = ?3",
        -1, &stmt, NULL);
    (void)sqlite3_bind_text(stmt, 1, m->topic, -1, NULL);
    (void)sqlite3_bind_text(stmt, 2, m->headers, -1, NULL);
    (void)sqlite3_bind_blob(stmt, 3, m->payload_len > 0 ? m->payload : "",
        (int)m->payload_len, NULL);
    int is_found = sqlite3_step(stmt) == SQLITE_ROW;
    (void)sqlite3_finalize(stmt);
    return is_found;
}

int forward_store_put(struct forward_store *s, const struct postbag_frame *f,
    int *is_duplicate_out, struct postbag_fault *why)
{
    struct converted m;
    int err;

    (void)pthread_mutex_lock(&s->lock);
    err = convert(&s->converter, f, &m);
    *is_duplicate_out =
        s->may_repeat && f->dup && is_stored(s->converter.db, &m.message);
    err = err == POSTBAG_OK ? put(s, &m.message, why)
                            : forward_fail(why, err, "out of memory");
    if (err == POSTBAG_OK && !*is_duplicate_out)
        s->may_repeat = 0;
    sqlite3_free(s->refused_topic);
    s->refused_topic = NULL;
    if (err != POSTBAG_OK && !forward_store_is_permanent(err)) {
        s->refused_topic = m.topic;
        m.topic = NULL;
    }
    converted_free(&m);
    (void)pthread_mutex_unlock(&s->lock);
    return err;
}

/* A put that is rolled back obeys every limit and `overflow`, and writes
 * nothing. */
static int try_put(struct forward_store *s, struct postbag_fault *why)
{
    const struct postbag_message m = {.struct_size = sizeof(m),
        .topic = s->refused_topic,
        .priority = s->converter.keys->priority};
    int err = postbag_begin(s->writer);

    if (err == POSTBAG_OK)
        err = postbag_put(s->writer, &m, NULL);
    (void)explain(s, err, why);
    postbag_rollback(s->writer);
    return forward_store_is_permanent(err) ? POSTBAG_OK : err;
}

int forward_store_prepare(struct forward_store *s, struct postbag_fault *why)
{
    char *stream = NULL;
    int err;

    (void)pthread_mutex_lock(&s->lock);
    s->may_repeat = 1;
    err = s->refused_topic != NULL ? try_put(s, why) : POSTBAG_OK;
    if (err == POSTBAG_OK)
        err = query(s,
            "SELECT lower(hex(value)) FROM outbox_meta WHERE key = 'stream'",
            NULL, NULL, &stream, why);
    if (stream != NULL)
        (void)snprintf(
            s->converter.stream, sizeof(s->converter.stream), "%s", stream);
    sqlite3_free(stream);
    (void)pthread_mutex_unlock(&s->lock);
    return err;
}

/* ---- the subscription -------------------------------------------------- */

int forward_store_load_filter(struct forward_store *s, const char *client_id,
    char **out, struct postbag_fault *why)
{
    (void)pthread_mutex_lock(&s->lock);
    int err =
        query(s, "SELECT value FROM outbox_meta WHERE key = 'forward/' || ?1",
            client_id, NULL, out, why);
    (void)pthread_mutex_unlock(&s->lock);
    return err;
}

int forward_store_save_filter(struct forward_store *s, const char *client_id,
    const char *filter, struct postbag_fault *why)
{
    char *none;

    (void)pthread_mutex_lock(&s->lock);
    int err = explain(s, postbag_begin(s->writer), why);
    if (err == POSTBAG_OK)
        err = query(s,
            "INSERT OR REPLACE INTO outbox_meta VALUES ('forward/' || ?1, ?2)",
            client_id, filter, &none, why);
    if (err == POSTBAG_OK)
        err = explain(s, postbag_commit(s->writer), why);
    postbag_rollback(s->writer);
    (void)pthread_mutex_unlock(&s->lock);
    return err;
}
