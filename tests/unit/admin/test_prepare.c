/* SPDX-License-Identifier: MIT */
/* postbag_prepare preallocates the files, so that they need not grow later. */
#include <sqlite3.h>
#include <sys/stat.h>

#include "postbag/admin.h"
#include "sim_port.h"
#include "tempdb.h"
#include "unit.h"

/* The size of the empty tables of schema/added_tables.h. */
enum { ADDED_BYTES = 17 * 4096 };

#define CASE(name) CASE_OF(set_up, tear_down, struct fixture *d, name)

enum { DB_BYTES = 1 << 20, WAL_BYTES = 256 * 1024 };

struct fixture {
    struct tempdb t;
    struct sim_port sim;
    struct postbag_fault why;
};

static int set_up(void **state)
{
    static struct fixture d;

    memset(&d, 0, sizeof(d));
    tempdb_make(&d.t);
    sim_port_init(&d.sim);
    *state = &d;
    return 0;
}

static int tear_down(void **state)
{
    struct fixture *d = *state;

    tempdb_remove(&d->t);
    return 0;
}

static int prepare(struct fixture *d, int64_t db_bytes, int64_t wal_bytes)
{
    const struct postbag_admin_config c = {.struct_size = sizeof(c),
        .db_path = d->t.path,
        .port = &d->sim.port,
        .busy_ms = 1};

    return postbag_prepare(&c, db_bytes, wal_bytes, &d->why);
}

static int64_t bytes(struct fixture *d, const char *end)
{
    char path[160];
    struct stat st;

    (void)snprintf(path, sizeof(path), "%s%s", d->t.path, end);
    return stat(path, &st) == 0 ? (int64_t)st.st_size : -1;
}

CASE(test_prepare_preallocates_a_new_database)
{
    int64_t wal;

    assert_ok(prepare(d, DB_BYTES, WAL_BYTES));
    wal = bytes(d, "-wal");
    assert_true(bytes(d, "") >= DB_BYTES);
    assert_true(bytes(d, "") < DB_BYTES + 2 * WAL_BYTES);
    assert_true(wal >= WAL_BYTES && wal < 2 * WAL_BYTES);
    assert_true(bytes(d, "-shm") >= 32768);
    d->t.app = tempdb_connect(&d->t);
    assert_true(4096 * sql_get(d->t.app, "PRAGMA freelist_count") >
                DB_BYTES * 8 / 10 - ADDED_BYTES);
    assert_int_equal(sql_get(d->t.app, "SELECT count(*) FROM sqlite_schema"
                                       " WHERE name = 'outbox_filler'"),
        0);
    assert_string_equal(sql_text(d->t.app, "PRAGMA integrity_check"), "ok");
}

CASE(test_preallocated_files_do_not_grow_later)
{
    int64_t file;
    int64_t wal;

    assert_ok(prepare(d, DB_BYTES, WAL_BYTES));
    file = bytes(d, "");
    wal = bytes(d, "-wal");
    d->t.app = tempdb_connect(&d->t);
    for (int i = 0; i < 150; i++) { /* puts 600 KiB in all */
        sql_run(d->t.app,
            "INSERT INTO outbox(topic, payload) VALUES ('t', zeroblob(4000))");
        if (i % 10 == 9)
            (void)sql_text(d->t.app, "PRAGMA wal_checkpoint");
    }
    assert_int_equal(bytes(d, ""), file);
    assert_int_equal(bytes(d, "-wal"), wal);
}

CASE(test_prepare_keeps_existing_rows)
{
    assert_ok(prepare(d, 0, WAL_BYTES)); /* preallocate only the WAL */
    assert_true(bytes(d, "-wal") >= WAL_BYTES);
    d->t.app = tempdb_connect(&d->t);
    sql_run(d->t.app, "INSERT INTO outbox(topic, payload) VALUES ('t', 'x');"
                      " CREATE TABLE outbox_filler(x)");
    assert_int_equal(prepare(d, DB_BYTES, 0), POSTBAG_EBUSY);
    assert_has(d->why.text, "in use");
    assert_int_equal(sqlite3_close(d->t.app), SQLITE_OK);
    /* A failed postbag_prepare can leave the table outbox_filler behind.  The test
     * created that table above, and this call must remove it. */
    assert_ok(prepare(d, DB_BYTES, 0));
    assert_true(bytes(d, "") >= DB_BYTES);
    d->t.app = tempdb_connect(&d->t);
    assert_string_equal(
        sql_text(d->t.app, "SELECT seq, payload FROM outbox"), "1|x");
}

/* ---- free space ---- */

enum { SMALL = 1 << 18, LARGE = 20 << 20 };

CASE(test_prepare_allocates_nothing_if_space_is_short)
{
    d->sim.room.free_bytes = 5 << 20;
    assert_int_equal(prepare(d, 11 << 19, WAL_BYTES), POSTBAG_ENOSPC);
    assert_has(
        d->why.text, "nothing was preallocated: 6 MiB are needed, 5 MiB are");
    assert_int_equal(prepare(d, DB_BYTES, 5 << 20), POSTBAG_ENOSPC);
    assert_int_equal(prepare(d, INT64_MAX, 0), POSTBAG_ENOSPC);
    assert_true(bytes(d, "") < SMALL + ADDED_BYTES &&
                bytes(d, "-wal") < SMALL + ADDED_BYTES);
    assert_ok(prepare(d, 4 << 20, WAL_BYTES));
}

CASE(test_second_prepare_needs_no_additional_disk_space)
{
    int64_t file;

    assert_ok(prepare(d, DB_BYTES, WAL_BYTES));
    file = bytes(d, "");
    d->sim.room.free_bytes = SMALL;
    assert_ok(prepare(d, DB_BYTES, WAL_BYTES));
    assert_int_equal(bytes(d, ""), file);
}

static int shrinking_room(void *ctx, const char *path, struct postbag_room *out)
{
    static int looks;

    (void)ctx;
    (void)path;
    *out = (struct postbag_room){.free_bytes = looks++ < 2 ? LARGE : SMALL};
    return POSTBAG_OK;
}

CASE(test_prepare_releases_space_if_the_disk_fills_meanwhile)
{
    d->sim.port.room = shrinking_room;
    assert_int_equal(prepare(d, LARGE / 2, 0), POSTBAG_ENOSPC);
    assert_has(d->why.text,
        "is full: 14 MiB were needed; the preallocated space is"
        " given back");
    assert_true(bytes(d, "") < SMALL && bytes(d, "-wal") < SMALL);
}

/* SQLite runs this extension on each new connection.  It limits the database to 8
 * MiB. */
static int limit_file(sqlite3 *db, char **why, const void *api)
{
    (void)why;
    (void)api;
    return sqlite3_exec(db, "PRAGMA max_page_count = 2048", NULL, NULL, NULL);
}

CASE(test_failed_prepare_gives_space_back_even_if_free_space_is_unknown)
{
    int err;

    d->sim.port.room = NULL;
    assert_int_equal(
        sqlite3_auto_extension((void (*)(void))limit_file), SQLITE_OK);
    err = prepare(d, LARGE, 0);
    sqlite3_reset_auto_extension();
    assert_int_equal(err, POSTBAG_ENOSPC);
    assert_has(d->why.text, "the preallocated space is given back");
    assert_true(bytes(d, "") < SMALL && bytes(d, "-wal") < SMALL);
}

/* After a failure, postbag_prepare normally vacuums to give the space back.  A
 * repaired database may still contain rows that the repair could not read.  A
 * vacuum would destroy them, so it must be skipped. */
CASE(test_prepare_does_not_vacuum_after_a_repair)
{
    sqlite3 *db;
    int err;

    assert_ok(prepare(d, 0, 0));
    db = tempdb_connect(&d->t);
    sql_run(db, "INSERT INTO outbox_meta VALUES ('damage_found', 1)");
    assert_int_equal(sqlite3_close(db), SQLITE_OK);
    d->sim.port.room = NULL;
    assert_int_equal(
        sqlite3_auto_extension((void (*)(void))limit_file), SQLITE_OK);
    err = prepare(d, LARGE, 0);
    sqlite3_reset_auto_extension();
    assert_int_equal(err, POSTBAG_ENOSPC);
    assert_has(d->why.text, "then run postbag vacuum");
}

CASE(test_postbag_prepare_reports_invalid_arguments_and_storage_errors)
{
    struct postbag_admin_config c = {.struct_size = sizeof(c)};

    assert_int_equal(prepare(d, -1, 0), POSTBAG_EINVAL);
    assert_int_equal(prepare(d, 0, -1), POSTBAG_EINVAL);
    assert_int_equal(postbag_prepare(&c, 0, 0, NULL), POSTBAG_EINVAL);
    d->sim.fails[SIM_STORAGE_CHECK] = POSTBAG_ESTORAGE;
    assert_int_equal(prepare(d, 0, 0), POSTBAG_ESTORAGE);
    d->sim.fails[SIM_STORAGE_CHECK] = POSTBAG_OK;
    d->sim.fails[SIM_RESERVE_PAGES] = POSTBAG_ENOSPC;
    assert_int_equal(prepare(d, 0, 0), POSTBAG_ENOSPC);
}

int main(void)
{
    return run_cases();
}
