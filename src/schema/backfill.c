/* SPDX-License-Identifier: MIT */
/* See backfill.h. */
#include "schema/backfill.h"

#include "db/write_turn.h"
#include "schema/migrations.h"
#include "schema/schema.h"

enum { PAUSE_US = 10 * 1000, TROUBLE_US = 5 * 1000000 };

/* The version whose rows are to be filled next; 0: none that we know. */
static int find_next(struct db *db, int64_t *out)
{
    struct postbag_schema found;
    int err = postbag__schema_read(db, &found);

    *out = 0;
    if (err == POSTBAG_OK && found.filled > 0 && found.filled < found.known)
        *out = found.filled + 1;
    return err;
}

/* *at moves on; 0: there was no row left. */
static int fill_rows(struct db *db, const char *sql, int64_t *at)
{
    struct stmt s;
    int64_t bytes = 0;
    int rows = 0;
    int err = postbag__prepare(db, &s, sql);

    while (
        err == POSTBAG_OK && rows++ < BACKFILL_ROWS && bytes < BACKFILL_BYTES) {
        postbag__bind_i64(&s, 1, *at);
        *at = 0;
        err = postbag__row(&s);
        if (err != 1)
            break;
        *at = postbag__col_i64(&s, 0);
        bytes += postbag__col_i64(&s, 1);
        err = postbag__run(&s);
    }
    postbag__finish(&s);
    return err;
}

/* Under the write lock: another engine may have got on since the last look. */
static int fill_batch(struct db *db)
{
    int64_t version;
    int64_t at = 0;
    int err = find_next(db, &version);

    if (version == 0)
        return err;
    err = SQL_GET(db,
        "SELECT max(value) FROM outbox_meta WHERE key = 'schema_fill_at'",
        SQL_TO(&at));
    if (err == POSTBAG_OK)
        err = fill_rows(db, postbag__migration(version)->fill, &at);
    if (err == POSTBAG_OK)
        err = postbag__schema_note(db, "schema_fill_at", at);
    if (err == POSTBAG_OK && at == 0)
        err = postbag__schema_note(db, "schema_filled", version);
    return err;
}

static int commit_batch(struct db *db, struct shared *shared)
{
    int err = postbag__turn_begin(db, shared, DB_NORMAL, 0);

    return err == POSTBAG_OK ? postbag__turn_end(db, shared, fill_batch(db))
                             : err;
}

int postbag__backfill_step(
    struct db *db, struct shared *shared, int64_t now_us, int64_t *due_us)
{
    int64_t version = 0;
    int err = POSTBAG_OK;

    if (now_us < *due_us)
        return POSTBAG_OK;
    if (postbag__migration_count() > 1)
        err = find_next(db, &version);
    if (err == POSTBAG_OK && version == 0) {
        *due_us = INT64_MAX;
        return POSTBAG_OK;
    }
    if (err == POSTBAG_OK)
        err = commit_batch(db, shared);
    /* from its end: on slow storage, too, the others get their pause */
    *due_us =
        shared->port->mono_us(shared->port->ctx) +
        (err == POSTBAG_OK || err == POSTBAG_EBUSY ? PAUSE_US : TROUBLE_US);
    return err;
}
