/* SPDX-License-Identifier: MIT */
/* Provokes real SQLite failures, and checks the errors that they map to. */
#include <sqlite3.h>

#include "store_world.h"

#define CASE(name) CASE_OF(set_up, tear_down, struct world *w, name)

static int set_up(void **state)
{
    (void)world_open(state);
    return 0;
}

static int tear_down(void **state)
{
    return world_close(state);
}

static void fails(struct world *w, const char *sql, int err, int cause)
{
    if (postbag__exec(&w->db, sql) != err)
        fail_msg(
            "%s: expected error %d, but got: %s", sql, err, w->db.fault.text);
    assert_int_equal(w->db.fault.cause, cause);
}

CASE(test_statement_failures_map_to_postbag_errors)
{
    static const struct {
        const char *sql;
        int err, cause;
    } all[] = {
        {"INSERT INTO outbox_meta VALUES ('stream', 1)", POSTBAG_EINVAL,
            SQLITE_CONSTRAINT_PRIMARYKEY},
        {"INSERT INTO outbox_sum VALUES (1, 'text')", POSTBAG_EINVAL,
            SQLITE_CONSTRAINT_DATATYPE},
        {"INSERT INTO outbox(topic, payload) VALUES ('+', '')", POSTBAG_EINVAL,
            SQLITE_CONSTRAINT_TRIGGER},
        {"INSERT INTO outbox(topic, payload) VALUES ('t', zeroblob(65537))",
            POSTBAG_ETOOBIG, SQLITE_CONSTRAINT_TRIGGER},
        {"SELECT zeroblob(2147483647)", POSTBAG_ETOOBIG, SQLITE_TOOBIG},
        {"SELECT nothing FROM nowhere", POSTBAG_ESCHEMA, SQLITE_ERROR},
        {"this is no SQL", POSTBAG_ESCHEMA, SQLITE_ERROR},
    };

    for (size_t i = 0; i < COUNT(all); i++)
        fails(w, all[i].sql, all[i].err, all[i].cause);
}

CASE(test_first_of_two_bind_errors_is_reported)
{
    /* The second value fails, because there is no ?2. The third value is too
     * big, but that later error must not be the one that is reported. */
    assert_int_equal(SQL_RUN(&w->db, "SELECT ?1", SQL_INT(1), SQL_INT(2),
                         SQL_BLOB("", 3000000000)),
        POSTBAG_EINVAL);
    assert_int_equal(w->db.fault.cause, SQLITE_RANGE);
}

CASE(test_write_lock_held_by_another_connection_gives_ebusy)
{
    sql_run(w->t.app, "BEGIN IMMEDIATE");
    fails(w, "BEGIN IMMEDIATE", POSTBAG_EBUSY, SQLITE_BUSY);
    sql_run(w->t.app, "COMMIT");
}

CASE(test_write_from_an_outdated_snapshot_gives_ebusy)
{
    assert_ok(postbag__pin(&w->db));
    sql_run(w->t.app, "INSERT INTO outbox(topic, payload) VALUES ('t', '')");
    fails(w, "INSERT INTO outbox(topic, payload) VALUES ('t', '')",
        POSTBAG_EBUSY, SQLITE_BUSY_SNAPSHOT);
    postbag__rollback(&w->db);
}

CASE(test_checkpoint_inside_an_open_transaction_gives_ebusy)
{
    int in_wal;
    int done;

    assert_ok(postbag__begin(&w->db, DB_NORMAL));
    assert_ok(postbag__exec(&w->db, "DELETE FROM outbox_lost"));
    assert_int_equal(
        postbag__checkpoint(&w->db, &in_wal, &done), POSTBAG_EBUSY);
    postbag__rollback(&w->db);
}

CASE(test_database_at_max_page_count_gives_enospc)
{
    char sql[64];

    (void)snprintf(sql, sizeof(sql), "PRAGMA max_page_count = %d",
        (int)sql_get(w->t.app, "PRAGMA page_count"));
    assert_ok(postbag__exec(&w->db, sql));
    fails(w, "INSERT INTO outbox(topic, payload) VALUES ('t', zeroblob(60000))",
        POSTBAG_ENOSPC, SQLITE_FULL);
}

CASE(test_write_on_a_read_only_connection_gives_eio)
{
    postbag__db_close(&w->db);
    assert_ok(postbag__db_open(&w->db, w->t.path, DB_READ, DB_NORMAL, 0));
    fails(w, "DELETE FROM outbox_lost", POSTBAG_EIO, SQLITE_READONLY);
}

static int stop(void *ctx)
{
    (void)ctx;
    return 1;
}

CASE(test_interrupted_statement_gives_eagain)
{
    sqlite3_progress_handler(w->db.handle, 10, stop, NULL);
    fails(w,
        "WITH RECURSIVE n(i) AS (VALUES(1) UNION ALL SELECT i + 1 FROM n)"
        " SELECT max(i) FROM n",
        POSTBAG_EAGAIN, SQLITE_INTERRUPT);
}

/* The connection's last error message is from the failed SELECT. It must not
 * appear in the text for a later, different error code. */
CASE(test_error_text_of_an_earlier_call_is_not_reported)
{
    fails(w, "SELECT * FROM nowhere", POSTBAG_ESCHEMA, SQLITE_ERROR);
    assert_int_equal(
        postbag__db_fault(&w->db, SQLITE_IOERR_FSYNC), POSTBAG_EIO);
    assert_int_equal(w->db.fault.cause, SQLITE_IOERR_FSYNC);
    assert_null(strstr(w->db.fault.text, "nowhere"));
}

CASE(test_successful_statement_leaves_the_last_error_unchanged)
{
    fails(w, "SELECT * FROM nowhere", POSTBAG_ESCHEMA, SQLITE_ERROR);
    assert_ok(postbag__exec(&w->db, "SELECT 1"));
    assert_int_equal(w->db.fault.code, POSTBAG_ESCHEMA);
}

/* ---- damaged files ---- */

static void write_at(const struct tempdb *t, long at, const char *bytes)
{
    FILE *f = fopen(t->path, "r+");

    assert_non_null(f);
    assert_int_equal(fseek(f, at, SEEK_SET), 0);
    assert_int_equal(fwrite(bytes, 1, strlen(bytes), f), strlen(bytes));
    assert_int_equal(fclose(f), 0);
}

/* Checkpoints the whole WAL and closes every connection. */
static void close_all(struct world *w)
{
    sql_run(w->t.app, "PRAGMA wal_checkpoint(TRUNCATE)");
    postbag__db_close(&w->db);
    assert_int_equal(sqlite3_close(w->t.app), SQLITE_OK);
    w->t.app = NULL;
}

CASE(test_file_that_is_not_a_database_gives_ecorrupt)
{
    close_all(w);
    write_at(&w->t, 0, "This file holds no tables at all");
    assert_int_equal(
        postbag__db_open(&w->db, w->t.path, DB_WRITE, DB_NORMAL, 0),
        POSTBAG_ECORRUPT);
    assert_int_equal(w->db.fault.cause, SQLITE_NOTADB);
}

CASE(test_overwritten_page_gives_ecorrupt)
{
    long root = (long)sql_get(w->t.app,
        "SELECT rootpage FROM sqlite_schema WHERE name = 'outbox_sum'");
    long page_size = (long)sql_get(w->t.app, "PRAGMA page_size");

    close_all(w);
    write_at(&w->t, (root - 1) * page_size, "rubbish instead of a b-tree");
    assert_ok(postbag__db_open(&w->db, w->t.path, DB_WRITE, DB_NORMAL, 0));
    assert_int_equal(
        postbag__exec(&w->db, "SELECT * FROM outbox_sum"), POSTBAG_ECORRUPT);
}

int main(void)
{
    return run_cases();
}
