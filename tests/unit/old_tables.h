/* SPDX-License-Identifier: MIT */
/* For tests of the next version (support/next_migrations.c): a database as
 * version 1 has left it. */
#ifndef POSTBAG_TESTS_OLD_TABLES_H
#define POSTBAG_TESTS_OLD_TABLES_H

#include "backfill.h"
#include "relay.h"
#include "schema.h"
#include "unit.h"

/* In the place of the bench's; the caller closes db. */
static inline void old_tables(
    struct bench *b, struct db *db, int rows, int bytes)
{
    struct tempdb *t = &b->w.t;

    tempdb_remove(t);
    tempdb_make(t);
    assert_ok(postbag__db_open(db, t->path, DB_CREATE, DB_NORMAL, 0));
    assert_ok(postbag__schema_create(db));
    t->app = tempdb_connect(t);
    sql_run(t->app,
        "INSERT INTO outbox(topic, payload) WITH RECURSIVE n(i) AS"
        " (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < %d)"
        " SELECT 't', randomblob(%d) FROM n; PRAGMA wal_checkpoint(TRUNCATE)",
        rows, bytes);
}

/* One batch.  1: all was filled before; 0, or an error. */
static inline int fill(struct bench *b, struct db *db)
{
    struct shared shared = {.port = &b->w.sim.port};
    int64_t due_us = 0;
    int err = postbag__backfill_step(db, &shared, 0, &due_us);

    return err == POSTBAG_OK ? due_us == INT64_MAX : err;
}

static inline int64_t filled(struct bench *b)
{
    return sql_get(b->w.t.app, "SELECT count(size) FROM outbox");
}

#endif
