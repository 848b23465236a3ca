/* SPDX-License-Identifier: MIT */
/* See position.h. */
#include "inbox/withdrawal/position.h"

#include <stdio.h>
#include <string.h>

#include "db/db.h"
#include "inbox/actions/actions.h"
#include "inbox/identity/identity.h"
#include "schema/on_demand_sql.h"

enum { KEPT_RUNS = 256, SPACING = 16, RETRY_US = 1000 * 1000 };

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

/* Creates the tables that these consumers may need, since they would end the run if they
 * appeared later. */
static int add_tables(struct db *db, const struct consumers *c)
{
    int err = postbag__exec(db,
        CREATE_INBOX_RUN ";" CREATE_INBOX_REPLY ";" CREATE_INBOX_DEAD_REPLY
                         ";" CREATE_OUTBOX_OVERTAKEN ";" CREATE_OUTBOX_BOOT
                         ";" CREATE_OUTBOX_DOUBT ";" CREATE_INBOX_ORIGIN);

    for (size_t i = 0; i < c->count && err == POSTBAG_OK; i++) {
        const struct consumer *who = &c->list[i];

        if (strcmp(who->name, ACTION_CONSUMER) == 0)
            err = postbag__exec(db, CREATE_INBOX_ACTION);
        if (err == POSTBAG_OK && consumer_acts_once(c, who))
            err = postbag__exec(db, CREATE_INBOX_ONCE);
        if (err == POSTBAG_OK && who->handler == NULL)
            err = postbag__exec(db, CREATE_INBOX_FETCH);
        if (err == POSTBAG_OK && who->was_stopped != NULL)
            err = postbag__exec(db, CREATE_INBOX_INTERRUPTION);
    }
    return err;
}

/* Deletes the runs that no longer count.  The others count on, although this transaction
 * may add tables, as after an upgrade.
 *
 * A restore through SQLite adds one to its target's schema_version, and the sum must
 * not be that of a run in the backup.  So a new version for runs is a multiple of SPACING,
 * and at least that much higher.  Each round adds three. */
static int prepare_table(struct db *db, const struct consumers *c)
{
    int64_t before = 0;
    int64_t first = 0;
    int err = SQL_GET(db, "SELECT " POSITION_SCHEMA, SQL_TO(&before));

    if (err == POSTBAG_OK)
        err = add_tables(db, c);
    if (err == POSTBAG_OK)
        err = SQL_GET(db, "SELECT " POSITION_SCHEMA, SQL_TO(&first));
    if (err == POSTBAG_OK && first == before)
        err = SQL_FIND(db,
            "SELECT 1 FROM main.inbox_run WHERE schema_version = ?1",
            SQL_INT(before));
    if (err != 0)
        return err < 0 ? err : POSTBAG_OK;
    err = SQL_RUN(db, "DELETE FROM main.inbox_run WHERE schema_version <> ?1",
        SQL_INT(before));
    for (int64_t v = first; err == 0 && (v < first + SPACING || v % SPACING);
         v += 3)
        err =
            postbag__exec(db, "CREATE TABLE main.inbox_step(x);"
                              "CREATE INDEX main.inbox_step_x ON inbox_step(x);"
                              "DROP TABLE main.inbox_step");
    if (err != POSTBAG_OK)
        return err;
    return SQL_RUN(
        db, "UPDATE main.inbox_run SET schema_version = " POSITION_SCHEMA);
}

static int read_size(struct db *db, int64_t *bytes_out)
{
    return SQL_GET(db,
        "SELECT page_count * page_size FROM pragma_page_count, "
        "pragma_page_size",
        SQL_TO(bytes_out));
}

/* New pages could fit into the WAL and then block its checkpoint.  The free space does
 * not show a quota, so the file is grown for them now. */
static int check_growth(const struct lease *l, int64_t before_bytes)
{
    int64_t bytes = 0;
    int err = postbag__db_check_room(l->db, l->shared->port, 0);

    if (err == POSTBAG_OK)
        err = read_size(l->db, &bytes);
    if (err != POSTBAG_OK || bytes == before_bytes)
        return err;
    postbag__db_grow_to(l->db, bytes);
    return postbag__db_file_bytes(l->db) < bytes ? POSTBAG_ENOSPC : POSTBAG_OK;
}

static int add_rows(struct inbox_run *r, int64_t epoch)
{
    const struct lease *l = r->lease;
    int64_t bytes = 0;
    int err = read_size(l->db, &bytes);

    if (err == POSTBAG_OK)
        err = prepare_table(l->db, r->consumers);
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
        err = check_growth(l, bytes);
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
