/* SPDX-License-Identifier: MIT */
/*
 * Which version the tables have, who may use them, and the first step
 * up (migrations.h).  Creation is the migration from nothing to 1.  Our version
 * stands in outbox_meta, because user_version is the application's.
 */
#include <stdio.h>

#include "base/error.h"
#include "schema/migrations.h"
#include "schema/schema.h"

/* The version of a database that is being made of another one. */
#define UNFINISHED "'unfinished'"

int postbag__schema_check_finished(struct db *db)
{
    int64_t n;
    int err = postbag__query_i64(db,
        "SELECT count(*) FROM main.outbox_meta"
        " WHERE key = 'schema_version' AND value = " UNFINISHED,
        &n);

    if (err == POSTBAG_OK && n > 0)
        err = postbag__fail(&db->fault, POSTBAG_ESCHEMA,
            "a salvage that did not end has left this: delete it, and salvage"
            " again");
    return err;
}

/* There is no version that is a number. */
static int miss_version(struct db *db)
{
    int err = postbag__schema_check_finished(db);

    return err == POSTBAG_OK ? postbag__fail(&db->fault, POSTBAG_ECORRUPT,
                                   "outbox_meta has no schema_version")
                             : err;
}

/* 0: no outbox here. */
static int read_version(struct db *db, int64_t *version)
{
    int64_t n;
    int err = postbag__query_i64(db,
        "SELECT count(*) FROM main.sqlite_schema"
        " WHERE type = 'table' AND name = 'outbox_meta'",
        &n);

    *version = 0;
    if (err != POSTBAG_OK || n == 0)
        return err;
    err = postbag__query_i64(db,
        "SELECT ifnull((SELECT value FROM main.outbox_meta"
        "  WHERE key = 'schema_version' AND typeof(value) = 'integer'), 0)",
        version);
    return err == POSTBAG_OK && *version < 1 ? miss_version(db) : err;
}

/* A table of the application that has one of our names. */
static int check_names_free(struct db *db)
{
    int64_t n;
    int err = postbag__query_i64(db,
        "SELECT count(*) FROM main.sqlite_schema WHERE name IN ('outbox',"
        " 'outbox_dest', 'outbox_cursor', 'outbox_held', 'outbox_acks',"
        " 'outbox_late', 'outbox_lost', 'outbox_seen', 'outbox_sum',"
        " 'outbox_status', 'inbox',"
        " 'inbox_key', 'inbox_sum')",
        &n);

    if (err == POSTBAG_OK && n > 0)
        err = postbag__fail(&db->fault, POSTBAG_ESCHEMA,
            "the database has a table named as one of Postbag's"
            " (outbox*, inbox*) that Postbag did not make");
    return err;
}

int postbag__schema_read(struct db *db, struct postbag_schema *out)
{
    struct stmt s;
    int err = postbag__prepare(db, &s,
        "SELECT v.value, ifnull(o.value, v.value), ifnull(f.value, v.value)"
        " FROM main.outbox_meta v"
        " LEFT JOIN main.outbox_meta o ON o.key = 'schema_oldest'"
        "  AND o.value BETWEEN 1 AND v.value"
        " LEFT JOIN main.outbox_meta f ON f.key = 'schema_filled'"
        "  AND f.value BETWEEN 1 AND v.value"
        " WHERE v.key = 'schema_version'");

    if (err == POSTBAG_OK)
        err = postbag__only_row(&s);
    if (err == POSTBAG_OK) {
        out->known = postbag__migration_count();
        out->version = postbag__col_i64(&s, 0);
        out->oldest = postbag__col_i64(&s, 1);
        out->filled = postbag__col_i64(&s, 2);
    }
    postbag__finalize(&s);
    return err;
}

int postbag__schema_note(struct db *db, const char *key, int64_t value)
{
    char sql[100];

    (void)snprintf(sql, sizeof(sql),
        "REPLACE INTO outbox_meta VALUES ('%s', %lld)", key, (long long)value);
    return postbag__exec(db, sql);
}

static int refuse_version(struct db *db, int64_t version)
{
    int known = postbag__migration_count();
    struct postbag_schema found;
    int err;

    if (version == known)
        return POSTBAG_OK;
    if (version < known)
        return postbag__fail(&db->fault, POSTBAG_ESCHEMA,
            "the outbox has schema version %lld, not %d: see postbag migrate",
            (long long)version, known);
    err = postbag__schema_read(db, &found);
    if (err != POSTBAG_OK || found.oldest <= known)
        return err;
    return postbag__fail(&db->fault, POSTBAG_ESCHEMA,
        "the outbox has schema version %lld; this library knows up to %d",
        (long long)version, known);
}

/* Who could use the tables still can, and what was filled still is. */
static int expand(struct db *db, int64_t to)
{
    int err;

    postbag__skip_table_checks(db, 1);
    err = postbag__migration(to)->expand(db);
    postbag__skip_table_checks(db, 0);
    if (err != POSTBAG_OK || to == 1)
        return err;
    err = postbag__exec(db, "INSERT OR IGNORE INTO outbox_meta VALUES"
                            " ('schema_oldest', 1), ('schema_filled', 1)");
    return err == POSTBAG_OK ? postbag__schema_note(db, "schema_version", to)
                             : err;
}

static int migrate(struct db *db)
{
    int64_t version;
    int err = read_version(db, &version);

    if (err == POSTBAG_OK && version == 0)
        err = check_names_free(db);
    while (err == POSTBAG_OK && version < postbag__migration_count())
        err = expand(db, ++version);
    return err == POSTBAG_OK ? refuse_version(db, version) : err;
}

/* When all of it is still in the WAL alone. */
static int grow_ahead(struct db *db)
{
    int64_t page_size;
    int err = postbag__query_i64(db, "PRAGMA main.page_size", &page_size);

    return err == POSTBAG_OK ? postbag__db_grow_ahead(db, db, page_size) : err;
}

/* The end of a transaction. */
static int settle(struct db *db, int err)
{
    if (err == POSTBAG_OK)
        return postbag__commit(db);
    postbag__rollback(db);
    return err;
}

/* In one transaction with the tables: never is there one without it. */
int postbag__schema_begin(struct db *db)
{
    int err = postbag__begin(db, DB_FULL);

    if (err != POSTBAG_OK)
        return err;
    err = migrate(db);
    if (err == POSTBAG_OK)
        err = postbag__exec(db, "UPDATE outbox_meta SET value = " UNFINISHED
                                " WHERE key = 'schema_version'");
    err = settle(db, err);
    return err == POSTBAG_OK ? grow_ahead(db) : err;
}

int postbag__schema_finish(struct db *db)
{
    int err = postbag__begin(db, DB_FULL);

    if (err != POSTBAG_OK)
        return err;
    return settle(db,
        postbag__schema_note(db, "schema_version", postbag__migration_count()));
}

int postbag__schema_ensure(struct db *db, uint32_t max_payload)
{
    int64_t limit = 0;
    int64_t version = 0;
    int err = read_version(db, &version);
    int is_up = version >= postbag__migration_count();

    if (err == POSTBAG_OK && is_up)
        err = refuse_version(db, version);
    /* the usual open writes nothing */
    if (err == POSTBAG_OK && is_up)
        err = postbag__query_i64(db,
            "SELECT value FROM outbox_meta WHERE key = 'max_payload'", &limit);
    if (err != POSTBAG_OK ||
        (is_up && (max_payload == 0 || limit == (int64_t)max_payload)))
        return err;
    err = postbag__begin(db, DB_FULL);
    if (err != POSTBAG_OK)
        return err;
    err = migrate(db);
    if (err == POSTBAG_OK && max_payload != 0)
        err = postbag__schema_set_max_payload(db, max_payload);
    err = settle(db, err);
    return err == POSTBAG_OK && version == 0 ? grow_ahead(db) : err;
}

/* There is no outbox, or a part of one. */
static int miss_outbox(struct db *db)
{
    int64_t n;
    int err = postbag__query_i64(db,
        "SELECT count(*) FROM main.sqlite_schema"
        " WHERE type = 'table'"
        "  AND name IN ('outbox_dest', 'outbox_cursor', 'outbox_held')",
        &n);

    if (err != POSTBAG_OK)
        return err;
    if (n == 3)
        return postbag__fail(
            &db->fault, POSTBAG_ECORRUPT, "table outbox_meta is missing");
    return postbag__fail(&db->fault, POSTBAG_ESCHEMA,
        "no outbox in the connection's main database"
        " (it must be the file of the application's own tables,"
        " not an attached one); postbag init makes it");
}

int postbag__schema_check(struct db *db)
{
    int64_t version;
    int err = read_version(db, &version);

    if (err == POSTBAG_OK && version == 0)
        err = miss_outbox(db);
    return err == POSTBAG_OK ? refuse_version(db, version) : err;
}

int postbag__schema_contract(struct db *db, int64_t from, int64_t to)
{
    int err = postbag__begin(db, DB_FULL);

    if (err != POSTBAG_OK)
        return err;
    while (err == POSTBAG_OK && from < to)
        err = postbag__exec(db, postbag__migration(++from)->contract);
    if (err == POSTBAG_OK)
        err = postbag__schema_note(db, "schema_oldest", to);
    return settle(db, err);
}
