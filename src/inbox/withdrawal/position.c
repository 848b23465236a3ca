/* SPDX-License-Identifier: MIT */
/* See position.h. */
#include "inbox/withdrawal/position.h"

#include <stdio.h>
#include <string.h>

#include "db/db.h"
#include "db/growth.h"
#include "inbox/identity/identity.h"
#include "schema/added_tables.h"

enum { KEPT_RUNS = 256, RETRY_US = 1000 * 1000 };

static int answers_requests(const struct consumers *c)
{
    for (size_t i = 0; i < c->count; i++)
        if (strcmp(c->list[i].name, REQUEST_CONSUMER) == 0)
            return 1;
    return 0;
}

/* Returns 1 if this value of the option `identity` takes a CloudEvent's own id in
 * both of its forms.  Any other list might first find an id in the payload. */
static int keeps_ids(const char *identity)
{
    return identity == NULL || strcmp(identity, "id") == 0 ||
           strcmp(identity, "cloudevents") == 0 ||
           strcmp(identity, "cloudevents,id") == 0 ||
           strcmp(identity, IDENTITY_FORMER) == 0;
}

/* A table that appeared later would end the run, so the first run adds them all.  Later runs
 * leave that to the start, which checks the freelist and the room.  Each run begins at a
 * schema_version that is fit for runs. */
static int prepare_table(struct db *db)
{
    int64_t version = 0;
    int err = postbag__has_column(db, "inbox_run", "epoch")
                  ? POSTBAG_OK
                  : postbag__tables_add(db);

    if (err == POSTBAG_OK)
        err = SQL_GET(db, "SELECT " POSITION_SCHEMA, SQL_TO(&version));
    if (err == POSTBAG_OK)
        err = SQL_FIND(db,
            "SELECT 1 FROM main.inbox_run WHERE schema_version = ?1",
            SQL_INT(version));
    if (err != 0)
        return err < 0 ? err : POSTBAG_OK;
    return postbag__runs_carry_over(db, version);
}

static int add_rows(struct inbox_run *r, int64_t epoch)
{
    const struct lease *l = r->lease;
    int64_t bytes = 0;
    int err = postbag__growth_read(l->db, &bytes);

    if (err == POSTBAG_OK)
        err = prepare_table(l->db);
    if (err == POSTBAG_OK)
        err = SQL_RUN(l->db,
            "DELETE FROM main.inbox_run"
            " WHERE dest = ?1 AND epoch NOT BETWEEN ?2 - ?3 AND ?2 - 1",
            SQL_TEXT(l->dest), SQL_INT(epoch), SQL_INT(KEPT_RUNS));
    for (size_t i = 0; i < r->consumers->count && err == POSTBAG_OK; i++) {
        const struct consumer *who = &r->consumers->list[i];

        /* The random rowid always has ten hex digits. */
        err = SQL_RUN(l->db,
            "INSERT INTO main.inbox_run(rowid, dest, epoch, schema_version,"
            " arrival, consumer, filter, keeps_ids)"
            " VALUES (random() & 0xffffffffff | 0x1000000000, ?1, ?2,"
            " " POSITION_SCHEMA ", " POSITION_ARRIVAL ", ?3, ?4, ?5)",
            SQL_TEXT(l->dest), SQL_INT(epoch), SQL_TEXT(who->name),
            SQL_TEXT(who->filter),
            SQL_INT(keeps_ids(who->identity ? who->identity : r->identity)));
    }
    if (err == POSTBAG_OK)
        err = postbag__growth_check(l->db, l->shared->port, bytes);
    r->number = err == POSTBAG_OK ? postbag__last_rowid(l->db) : 0;
    return err;
}

int postbag__run_add(struct inbox_run *r, int64_t epoch)
{
    struct db *db = r->lease->db;

    /* If the lease's commit has failed with the run, it is now tried without. */
    if (r->epoch == epoch || !answers_requests(r->consumers))
        return POSTBAG_OK;
    r->epoch = epoch;
    r->retry_us = INT64_MAX;
    int err = postbag__exec(db, "SAVEPOINT run");
    if (err == POSTBAG_OK && add_rows(r, epoch) != POSTBAG_OK)
        err = postbag__exec(db, "ROLLBACK TO run");
    return err;
}

/* The commit is synced, because the server will rely on the run. */
static void begin_run(struct inbox_run *r, int64_t now_us)
{
    int err = postbag__lease_begin(r->lease, DB_FULL);

    if (err == POSTBAG_OK)
        err = postbag__lease_end(r->lease, add_rows(r, r->lease->epoch));
    if (err != POSTBAG_OK)
        r->number = 0;
    r->retry_us = err == POSTBAG_EBUSY ? now_us + RETRY_US : INT64_MAX;
}

void postbag__run_step(struct inbox_run *r, int64_t now_us)
{
    if (now_us >= r->retry_us)
        begin_run(r, now_us);
}

int64_t postbag__run_deadline(const struct inbox_run *r)
{
    return r->retry_us;
}

/* Returns 1 if the run counts.  Otherwise `out` stays as it is. */
static int read_position(struct inbox_run *r, char out[POSITION_SIZE])
{
    struct stmt s;

    if (!postbag__has_column(r->lease->db, "inbox_run", "epoch"))
        return 0;
    int found = SQL_SELECT(r->lease->db, &s,
        "SELECT " POSITION_STREAM " || " POSITION_RUN " || " POSITION_ARRIVAL
        ", schema_version FROM main.inbox_run WHERE rowid = ?1 AND epoch = ?2"
        " AND schema_version = " POSITION_SCHEMA,
        SQL_INT(r->number), SQL_INT(r->lease->epoch));
    if (found == 1) {
        (void)snprintf(out, POSITION_SIZE, "%s", postbag__col_string(&s, 0));
        r->reported_schema = postbag__col_i64(&s, 1);
    }
    postbag__finish(&s);
    return found;
}

void postbag__position_make(
    struct inbox_run *r, int64_t now_us, char out[POSITION_SIZE])
{
    struct stmt s;

    out[0] = '\0';
    r->reported_schema = 0;
    if (!answers_requests(r->consumers))
        return;
    if (SQL_SELECT(r->lease->db, &s, "SELECT " POSITION_STREAM) == 1)
        (void)snprintf(out, POSITION_SIZE, "%s", postbag__col_string(&s, 0));
    postbag__finish(&s);
    if (read_position(r, out) != 0)
        return;
    begin_run(r, now_us);
    (void)read_position(r, out);
}

int postbag__position_is_outdated(const struct inbox_run *r)
{
    int64_t schema = 0;

    return r->reported_schema != 0 &&
           SQL_GET(r->lease->db, "PRAGMA main.schema_version",
               SQL_TO(&schema)) == POSTBAG_OK &&
           schema != r->reported_schema;
}
