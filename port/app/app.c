/* SPDX-License-Identifier: MIT */
/* Opens and closes a `struct postbag_app`: an engine, a database connection and a
 * writer.  postbag/app.h documents the public functions. */
#include "app.h"

#include <sqlite3.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "postbag/linux.h"

enum { BUSY_MS = 5000, GRACE_MS = 1000, NAME_BYTES = 300 };
/* The connection runs its own checkpoints until the engine starts.  This limit suits
 * a small disk, and is odd enough to show whether the setup function has set one. */
enum { SETUP_WAL_PAGES = 251 };

/* ---- errors ---- */

static void log_to_stderr(void *ctx, const struct postbag_log_line *line)
{
    const struct app *a = ctx;

    if (line->level <= a->log_level)
        (void)fprintf(stderr, "postbag: %s\n", line->text);
}

int postbag__app_report(const struct app *a, int code, const char *text)
{
    const struct postbag_log_line line = {
        code == POSTBAG_EAGAIN ? POSTBAG_LOG_WARNING : POSTBAG_LOG_ERROR, code,
        0, text};

    if (code != POSTBAG_OK)
        a->log(a->log_ctx, &line);
    return code;
}

/* ---- opening ---- */

/* Copies a caller's optional struct, which may come from another release, into the
 * zeroed struct `to`.  Returns 0 if the caller's struct_size is unset, or if the
 * caller has set a field that this release does not know. */
static int adopt(void *to, size_t size, const void *from)
{
    const unsigned char *bytes = from;
    size_t theirs = from == NULL ? 0 : *(const size_t *)from;
    int is_known = from == NULL || theirs >= sizeof(theirs);

    for (size_t i = size; i < theirs && is_known; i++)
        is_known = bytes[i] == 0;
    if (from != NULL)
        memcpy(to, from, theirs < size ? theirs : size);
    *(size_t *)to = size;
    return is_known;
}

struct app *postbag__app_new(void)
{
    struct app *a = malloc(sizeof(*a));

    if (a != NULL)
        *a = (struct app){.parts.struct_size = sizeof(a->parts),
            .log = log_to_stderr,
            .log_ctx = a,
            .log_level = POSTBAG_LOG_NOTICE,
            .process = getpid()};
    return a;
}

int postbag__app_read_settings(struct app *a, struct app_settings *s,
    const struct postbag_app_config *config)
{
    struct postbag_config *c = &s->engine;

    if (!adopt(&s->app, sizeof(s->app), config) ||
        !adopt(c, sizeof(*c), s->app.options) ||
        !adopt(&s->mqtt, sizeof(s->mqtt), s->app.mqtt))
        return postbag__app_report(a, POSTBAG_EVERSION,
            "a struct_size is unset, or unknown fields are set");
    if (c->log != NULL) {
        a->log = c->log;
        a->log_ctx = c->log_ctx;
    }
    c->log = a->log;
    c->log_ctx = a->log_ctx;
    if (c->port == NULL)
        c->port = postbag_linux_port();
    if (c->db_path != NULL || c->transport != NULL || c->inbound != NULL ||
        s->mqtt.uri != NULL)
        return postbag__app_report(a, POSTBAG_EINVAL,
            "leave db_path, transport, inbound and uri unset in the options");
    return POSTBAG_OK;
}

int postbag__app_prepare(
    struct app *a, const struct postbag_config *c, const char *device)
{
    if (c->log_attempts)
        a->log_level = POSTBAG_LOG_DEBUG;
    a->parts.device = a->device = strdup(device);
    if (a->device == NULL)
        return postbag__app_report(a, POSTBAG_ENOMEM, "out of memory");
    return POSTBAG_OK;
}

/* Opens the application's own database connection.  The option sector_padding
 * needs SQLite's parameter psow=0, which can be given only in a URI.  So the
 * file is opened by URI. */
static int open_connection(struct app *a, const struct postbag_config *c)
{
    sqlite3_str *text = sqlite3_str_new(NULL);
    int rc = SQLITE_NOMEM;

    sqlite3_str_appendall(text, "file:");
    for (const char *at = c->db_path; *at != '\0'; at++)
        sqlite3_str_appendf(text, "%%%02x", (unsigned char)*at);
    sqlite3_str_appendall(text, c->sector_padding ? "?psow=0" : "");
    char *uri = sqlite3_str_finish(text);
    if (uri != NULL)
        rc = sqlite3_open_v2(uri, &a->parts.db,
            SQLITE_OPEN_READWRITE | SQLITE_OPEN_URI,
            c->single_process ? "unix-excl" : NULL);
    sqlite3_free(uri);
    if (rc == SQLITE_OK)
        rc = sqlite3_busy_timeout(a->parts.db, BUSY_MS);
    if (rc == SQLITE_OK)
        rc = sqlite3_exec(
            a->parts.db, "PRAGMA synchronous=FULL", NULL, NULL, NULL);
    if (rc == SQLITE_OK)
        rc = sqlite3_wal_autocheckpoint(a->parts.db, SETUP_WAL_PAGES);
    if (rc == SQLITE_OK)
        return POSTBAG_OK;
    return postbag__app_report(a,
        rc == SQLITE_NOMEM ? POSTBAG_ENOMEM : POSTBAG_EIO,
        sqlite3_errmsg(a->parts.db));
}

int postbag__app_set_up(struct app *a, const struct app_settings *s)
{
    const struct postbag_config *c = &s->engine;
    struct postbag_fault why = {0};
    int err = open_connection(a, c);

    if (err != POSTBAG_OK)
        return err;
    const struct postbag_writer_config config = {.struct_size = sizeof(config),
        .db = a->parts.db,
        .port = c->port,
        .engine = a->parts.engine};
    err = postbag_writer_open(&a->parts.writer, &config, &why);
    if (err != POSTBAG_OK || s->app.setup == NULL)
        return postbag__app_report(a, err, why.text);
    return postbag__app_report(a, s->app.setup(s->app.setup_ctx, &a->parts),
        "the setup function failed");
}

/* Closes and frees everything.  The engine is closed last, because the last
 * database connection to close decides what happens to the WAL file.  The engine's
 * connection keeps the WAL file, so that its disk blocks stay allocated.  The
 * application's connection would delete the file. */
static void release(struct app *a)
{
    postbag_writer_close(a->parts.writer);
    (void)sqlite3_close_v2(a->parts.db);
    postbag_close(a->parts.engine);
    free(a->remote);
    free(a->device);
    free(a);
}

/* Leaves the checkpoints to the engine, unless the setup function chose otherwise. */
static void hand_over_checkpoints(sqlite3 *db)
{
    sqlite3_stmt *s = NULL;

    if (sqlite3_prepare_v2(db, "PRAGMA wal_autocheckpoint", -1, &s, NULL) ==
            SQLITE_OK &&
        sqlite3_step(s) == SQLITE_ROW &&
        sqlite3_column_int(s, 0) == SETUP_WAL_PAGES)
        (void)sqlite3_wal_autocheckpoint(db, 0);
    (void)sqlite3_finalize(s);
}

int postbag__app_finish(struct postbag_app **out, struct app *a, int err)
{
    if (err == POSTBAG_OK)
        hand_over_checkpoints(a->parts.db);
    if (err == POSTBAG_OK)
        err = postbag__app_report(
            a, postbag_start(a->parts.engine), "the engine cannot start");
    if (err == POSTBAG_OK)
        *out = &a->parts;
    else
        release(a);
    return err;
}

/* ---- opening without a file ---- */

static int open_engine(struct app *a, struct app_settings *s)
{
    struct postbag_config *c = &s->engine;
    struct postbag_fault why = {0};
    int err = postbag_paho_new(&c->transport, &s->mqtt, &why);

    /* Commands get a second transport, which connects only if the setup function
     * adds a consumer.  Only the connection that sends has a last will. */
    if (err == POSTBAG_OK && s->app.setup != NULL && !c->single_connection) {
        struct postbag_paho_config mqtt = s->mqtt;
        char id[NAME_BYTES];

        (void)snprintf(id, sizeof(id), "%s-commands", mqtt.client_id);
        mqtt.client_id = id;
        mqtt.will_topic = mqtt.will_payload = NULL;
        mqtt.will_retain = mqtt.will_delay_s = 0;
        err = postbag_paho_new(&c->inbound, &mqtt, &why);
        if (err != POSTBAG_OK)
            c->transport->ops->destroy(c->transport);
    }
    if (err == POSTBAG_OK)
        err = postbag_open(&a->parts.engine, c, &why);
    return postbag__app_report(a, err, why.text);
}

int postbag_app_open(struct postbag_app **out, const char *db_path,
    const char *uri, const char *device,
    const struct postbag_app_config *config)
{
    struct app_settings s = {0};
    /* The default for the option `source`: "/gateways/" and the device's name.
     * A very long name is cut off to fit this buffer.  That is harmless: the
     * cut text still exceeds the length limit of `source`, so the engine
     * refuses it. */
    char source[NAME_BYTES];

    if (out == NULL)
        return POSTBAG_EINVAL;
    *out = NULL;
    struct app *a = postbag__app_new();
    if (a == NULL)
        return POSTBAG_ENOMEM;
    int err = postbag__app_read_settings(a, &s, config);
    if (err == POSTBAG_OK && (device == NULL || device[0] == '\0'))
        err = postbag__app_report(a, POSTBAG_EINVAL, "the device has no name");
    if (err != POSTBAG_OK)
        return postbag__app_finish(out, a, err);
    (void)snprintf(source, sizeof(source), "/gateways/%s", device);
    if (s.engine.source == NULL)
        s.engine.source = source;
    if (s.mqtt.client_id == NULL)
        s.mqtt.client_id = device;
    s.engine.db_path = db_path;
    s.mqtt.uri = uri;
    err = postbag__app_prepare(a, &s.engine, device);
    if (err == POSTBAG_OK)
        err = open_engine(a, &s);
    if (err == POSTBAG_OK)
        err = postbag__app_set_up(a, &s);
    return postbag__app_finish(out, a, err);
}

/* ---- closing ---- */

static const char *drain_text(int err)
{
    if (err == POSTBAG_EAGAIN)
        return "undelivered messages stay queued for the next run";
    if (err == POSTBAG_EREFUSED)
        return "messages were refused or dropped: see postbag status";
    return postbag_error_text(err);
}

int postbag_app_close(struct postbag_app *app, uint32_t timeout_ms)
{
    struct app *a = (struct app *)app;

    if (a == NULL)
        return POSTBAG_OK;
    if (getpid() != a->process)
        return postbag__app_report(
            a, POSTBAG_ESTATE, "this handle was opened before a fork");
    int was_open = !sqlite3_get_autocommit(app->db) ||
                   sqlite3_txn_state(app->db, NULL) == SQLITE_TXN_WRITE;
    postbag_rollback(app->writer);
    int err = postbag_drain(app->engine, timeout_ms);
    (void)postbag__app_report(a, err, drain_text(err));
    (void)postbag__app_report(a, postbag_stop(app->engine, GRACE_MS),
        "messages in flight will be sent again");
    if (was_open)
        err = postbag__app_report(a, POSTBAG_ESTATE,
            "an open transaction or unfinished statement was not committed");
    release(a);
    return err;
}
