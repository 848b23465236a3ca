/* SPDX-License-Identifier: MIT */
#include "bridge/store.h"

#include <stdio.h>
#include <string.h>

#include "base/error.h"
#include "base/exit_limit.h"
#include "db/rest.h"
#include "db/write_turn.h"
#include "engine/postbag.h"
#include "outbox/writer.h"
#include "schema/meta_keys.h"

/* How long to wait for SQLite's write lock: WAIT_MS in total, and TRY_MS per try.
 * A timeout costs a reconnect, or loses the message if its QoS is 0.  But the wait
 * can hold up Paho's other connections, so it only just outlasts a card's stall. */
enum { WAIT_MS = DB_STALL_MS, TRY_MS = 150 };

static int open_database(struct store *s, const struct postbag_config *c)
{
    int err =
        s->nap == NULL ? c->port->wake_new(c->port->ctx, &s->nap) : POSTBAG_OK;

    if (err != POSTBAG_OK)
        return store_no_memory(s);
    err = postbag__db_open_backed(&s->db, c->port, c->db_path,
        DB_WRITE | POSTBAG__TRAITS(c), DB_FULL, WAIT_MS);
    postbag__set_lock_wait(&s->db, TRY_MS);
    /* Keep temporary tables in memory.  Checking a message's headers creates small
     * ones, and each would otherwise allocate and free a page cache of 85 KiB. */
    return err == POSTBAG_OK
               ? postbag__exec(&s->db, "PRAGMA temp_store = MEMORY")
               : err;
}

static int open_writer(struct store *s, struct postbag *engine)
{
    const struct postbag_writer_config config = {.struct_size = sizeof(config),
        .db = s->db.handle,
        .port = s->lock.port,
        .engine = engine,
        .begin_timeout_ms = WAIT_MS,
        .allow_no_busy_timeout = 1};

    postbag_writer_close(s->writer);
    s->writer = NULL;
    return postbag_writer_open(&s->writer, &config, &s->db.fault);
}

int store_attach(struct store *s, struct postbag *engine)
{
    const struct postbag_config *c = &engine->config;
    struct store_options *o = &s->options;
    int err = s->db.handle == NULL ? open_database(s, c) : POSTBAG_OK;

    o->is_raw = strcmp(c->envelope, "raw") == 0;
    o->is_max_attempts_set = c->max_attempts != 0;
    o->retries = (struct postbag_put_off){.struct_size = sizeof(o->retries),
        .retry_base_ms = c->retry_base_ms,
        .retry_cap_ms = c->retry_cap_ms,
        .max_attempts = c->max_attempts};
    (void)snprintf(o->dest, sizeof(o->dest), "%s", c->dest);
    (void)snprintf(
        o->health_topic, sizeof(o->health_topic), "%s", c->health_topic);
    (void)snprintf(o->receipt_topic, sizeof(o->receipt_topic), "%s",
        engine->engine.sender.ctx.config->receipt_topic);
    if (err == POSTBAG_OK)
        err = open_writer(s, engine);
    return err == POSTBAG_OK ? store_read_stream(s) : err;
}

void store_close(struct store *s)
{
    postbag_writer_close(s->writer);
    postbag__db_close(&s->db);
    if (s->nap != NULL)
        s->lock.port->wake_free(s->lock.port->ctx, s->nap);
}

int store_read_stream(struct store *s)
{
    struct stmt row;
    int found = SQL_SELECT(&s->db, &row,
        "SELECT lower(hex(value)) FROM outbox_meta WHERE key = ?1",
        SQL_TEXT(META_STREAM));

    if (found == 1 && strlen(postbag__col_string(&row, 0)) == STREAM_DIGITS)
        memcpy(s->stream, postbag__col_string(&row, 0), STREAM_DIGITS);
    return postbag__sql_end(&row, found);
}

/* A failure to reopen the writer is ignored, because store_begin tries again. */
void store_detach(struct store *s)
{
    if (s->db.handle != NULL)
        (void)open_writer(s, NULL);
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

int store_explain(struct store *s, int err)
{
    if (err != POSTBAG_OK)
        s->db.fault = *postbag_writer_fault(s->writer);
    return err;
}

/* Begins a write transaction, and retries while the database is busy.  The retries
 * have a deadline as well as a maximum count, because on a busy machine one try
 * can take longer than TRY_MS. */
int store_begin(struct store *s)
{
    const struct postbag_port *port = s->lock.port;
    int64_t until_us = port->mono_us(port->ctx) + WAIT_MS * INT64_C(1000);
    int err = s->writer == NULL ? open_writer(s, NULL) : POSTBAG_OK;
    int tries = WAIT_MS / TRY_MS;

    if (err == POSTBAG_OK)
        err = postbag__rest(&s->writer->db);
    if (err != POSTBAG_OK)
        return err;
    do
        err = postbag_begin(s->writer);
    while (err == POSTBAG_EBUSY && tries-- > 0 &&
           port->mono_us(port->ctx) < until_us &&
           !postbag__exit_is_past(EXIT_LOCKS_MS));
    return store_explain(s, err);
}

int store_end(struct store *s, int err)
{
    if (err == POSTBAG_OK) {
        /* Time only the commit.  A large group takes long even on a fast disk, where
         * rests would just slow forwarding down. */
        postbag__rest_note_lock(&s->writer->db);
        s->writer->db.rest.is_costly = 1;
        err = store_explain(s, postbag_commit(s->writer));
    }
    if (err != POSTBAG_OK && s->writer != NULL)
        postbag_rollback(s->writer);
    return err;
}

int store_no_memory(struct store *s)
{
    return postbag__fail(&s->db.fault, POSTBAG_ENOMEM, "out of memory");
}
