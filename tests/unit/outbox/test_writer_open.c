/* SPDX-License-Identifier: MIT */
/*
 * Tests which connections a writer accepts, and how a writer cooperates with the
 * engine in its process:
 *
 * - The writer and the engine both take the gate, an in-process lock, before they
 *   take SQLite's write lock.
 * - After a commit, the writer wakes the relay and tells it whether the commit was
 *   synced.
 */
#include <sqlite3.h>
#include <stdlib.h>

#include "engine/postbag.h"
#include "fake_transport.h"
#include "outbox/writer.h"
#include "sim_port.h"
#include "tempdb.h"
#include "unit.h"

#define CASE(name) CASE_OF(set_up, tear_down, struct fixture *d, name)

/* These are the writer's own gate, the lobby and the engine's gate. */
enum { GATES_OF_A_WRITER = 3 };

struct fixture {
    struct tempdb t;
    struct sim_port sim;
    struct postbag *engine;
    struct postbag_writer *w;
};

static struct postbag_writer *writer_on(struct fixture *d, struct sqlite3 *db)
{
    const struct postbag_writer_config c = {
        .struct_size = sizeof(c),
        .db = db,
        .port = &d->sim.port,
        .engine = d->engine,
        .begin_timeout_ms = 30,
    };
    struct postbag_writer *w;
    struct postbag_fault why = {0};

    if (postbag_writer_open(&w, &c, &why) != POSTBAG_OK)
        fail_msg("%s", why.text);
    return w;
}

static int set_up(void **state)
{
    struct fixture *d = calloc(1, sizeof(*d));
    struct postbag_config c = {.struct_size = sizeof(c)};

    assert_non_null(d);
    tempdb_make_outbox(&d->t);
    sim_port_init(&d->sim);
    c.db_path = d->t.path;
    c.port = &d->sim.port;
    c.transport = &fake_transport_new()->base;
    c.run_dir = "none";
    assert_ok(postbag_open(&d->engine, &c, NULL));
    d->w = writer_on(d, d->t.app);
    *state = d;
    return 0;
}

static int tear_down(void **state)
{
    struct fixture *d = *state;

    postbag_writer_close(d->w);
    postbag_close(d->engine);
    assert_int_equal(d->sim.open_gates, 0);
    tempdb_remove(&d->t);
    free(d);
    return 0;
}

static void put(struct postbag_writer *w)
{
    const struct postbag_message m = {.struct_size = sizeof(m), .topic = "t"};

    assert_ok(postbag_put(w, &m, NULL));
}

static int64_t rows(struct fixture *d)
{
    return sql_get(d->t.app, "SELECT count(*) FROM outbox");
}

/* ---- opening ---- */

static int try_open(struct fixture *d, struct sqlite3 *db, unsigned allow,
    struct postbag_fault *why)
{
    const struct postbag_writer_config c = {.struct_size = sizeof(c),
        .db = db,
        .port = &d->sim.port,
        .allow_no_busy_timeout = allow};
    struct postbag_writer *w;
    int err = postbag_writer_open(&w, &c, why);

    if (err != POSTBAG_OK)
        assert_null(w);
    postbag_writer_close(w);
    return err;
}

CASE(test_opening_a_writer_requires_a_database_and_a_port)
{
    struct postbag_writer_config c = {.db = d->t.app, .port = &d->sim.port};
    struct postbag_writer *w;

    assert_int_equal(postbag_writer_open(&w, &c, NULL), POSTBAG_EVERSION);
    c.struct_size = sizeof(c);
    assert_int_equal(postbag_writer_open(NULL, &c, NULL), POSTBAG_EINVAL);
    assert_int_equal(postbag_writer_open(&w, NULL, NULL), POSTBAG_EINVAL);
    c.port = NULL;
    assert_int_equal(postbag_writer_open(&w, &c, NULL), POSTBAG_EINVAL);
    c.port = &d->sim.port;
    c.db = NULL;
    assert_int_equal(postbag_writer_open(&w, &c, NULL), POSTBAG_EINVAL);
}

CASE(test_writer_refuses_a_connection_without_a_busy_timeout)
{
    struct postbag_fault why;

    (void)sqlite3_busy_timeout(d->t.app, 0);
    assert_int_equal(try_open(d, d->t.app, 0, &why), POSTBAG_ESTATE);
    assert_has(why.text, "busy timeout");
    assert_ok(try_open(d, d->t.app, 1, &why));
}

/* Creates an unsuitable database with `sql`, and expects the open to fail. */
static void expect_unfit(struct fixture *d, const char *sql, int err)
{
    struct tempdb other;
    struct postbag_fault why;

    tempdb_make(&other);
    assert_int_equal(sqlite3_open(other.path, &other.app), SQLITE_OK);
    (void)sqlite3_busy_timeout(other.app, 100);
    sql_run(other.app, "%s", sql);
    if (try_open(d, other.app, 0, &why) != err)
        fail_msg("%s: %s", sql, why.text);
    assert_int_equal(why.code, err);
    tempdb_remove(&other);
}

CASE(test_writer_requires_wal_mode_and_utf8_and_the_outbox_tables)
{
    expect_unfit(d, "CREATE TABLE app(v)", POSTBAG_ESTORAGE);
    expect_unfit(d, "PRAGMA encoding='UTF-16le'; PRAGMA journal_mode=WAL",
        POSTBAG_ESTORAGE);
    expect_unfit(d, "PRAGMA journal_mode=WAL", POSTBAG_ESCHEMA);
}

/* The firmware has run `sql` on its connection before Postbag first sees the file.
 * That connection still knows the old journal mode and the old tables. */
static void expect_first_boot(
    struct fixture *d, const char *sql, int with_engine)
{
    struct tempdb old;
    struct postbag_config c = {.struct_size = sizeof(c),
        .db_path = old.path,
        .port = &d->sim.port,
        .transport = &fake_transport_new()->base,
        .run_dir = "none"};
    struct postbag_writer_config app = {
        .struct_size = sizeof(app), .port = &d->sim.port};
    struct postbag *engine;
    struct postbag_writer *w;
    struct postbag_fault why;

    tempdb_make(&old);
    assert_int_equal(sqlite3_open(old.path, &old.app), SQLITE_OK);
    (void)sqlite3_busy_timeout(old.app, 100);
    sql_run(old.app, "%s", sql);
    assert_ok(postbag_open(&engine, &c, NULL));
    app.db = old.app;
    app.engine = with_engine ? engine : NULL;
    if (postbag_writer_open(&w, &app, &why) != POSTBAG_OK)
        fail_msg("%s: %s", sql, why.text);
    assert_ok(postbag_begin(w));
    put(w);
    assert_ok(postbag_commit(w));
    postbag_writer_close(w);
    postbag_close(engine);
    sqlite3 *other = tempdb_connect(&old);
    assert_int_equal(sql_get(other, "SELECT count(*) FROM outbox"), 1);
    (void)sqlite3_close(other);
    tempdb_remove(&old);
}

CASE(test_writer_accepts_a_connection_from_before_the_switch_to_wal)
{
    static const char *const earlier[] = {"CREATE TABLE app(v)",
        "SELECT * FROM sqlite_schema",
        "PRAGMA journal_mode=TRUNCATE; CREATE TABLE app(v)",
        "PRAGMA journal_mode=PERSIST; CREATE TABLE app(v)",
        "PRAGMA journal_mode=MEMORY; CREATE TABLE app(v)",
        "PRAGMA page_size=8192; SELECT * FROM sqlite_schema",
        "PRAGMA journal_mode=WAL; CREATE TABLE app(v)"};

    for (size_t i = 0; i < COUNT(earlier); i++) {
        expect_first_boot(d, earlier[i], 1);
        expect_first_boot(d, earlier[i], 0);
    }
}

/* An attached outbox is in a different file from the application's tables. SQLite
 * would not commit changes to both files atomically. */
CASE(test_writer_refuses_an_outbox_in_an_attached_database)
{
    struct tempdb other;
    struct postbag_fault why;

    tempdb_make(&other);
    other.app = tempdb_connect(&other);
    sql_run(other.app, "ATTACH '%s' AS far", d->t.path);
    assert_int_equal(sql_get(other.app, "SELECT count(*) FROM outbox"), 0);
    assert_int_equal(try_open(d, other.app, 0, &why), POSTBAG_ESCHEMA);
    assert_has(why.text, "attached");
    tempdb_remove(&other);
}

CASE(test_writer_refuses_a_database_without_an_outbox_table)
{
    struct postbag_fault why;

    sql_run(d->t.app, "DROP TABLE outbox");
    assert_int_equal(try_open(d, d->t.app, 0, &why), POSTBAG_ESCHEMA);
    assert_has(why.text, "no such table");
}

static int mock_mounted_alone(void *ctx, const char *path)
{
    (void)ctx;
    (void)path;
    return POSTBAG_ESTATE;
}

CASE(test_writer_refuses_a_database_file_that_is_mounted_without_its_folder)
{
    struct postbag_fault why;

    d->sim.port.storage_check = mock_mounted_alone;
    assert_int_equal(try_open(d, d->t.app, 0, &why), POSTBAG_ESTORAGE);
    assert_has(why.text, "mount the folder");
}

CASE(test_opening_a_writer_fails_if_the_boot_id_cannot_be_read)
{
    struct postbag_fault why;

    d->sim.fails[SIM_BOOT_ID] = POSTBAG_EIO;
    assert_int_equal(try_open(d, d->t.app, 0, &why), POSTBAG_EIO);
}

/* ---- the gate, an in-process lock taken before SQLite's write lock ---- */

CASE(test_writer_holds_the_in_process_lock_from_begin_to_commit)
{
    assert_ok(postbag_begin(d->w));
    assert_int_equal(d->sim.open_gates, GATES_OF_A_WRITER);
    put(d->w);
    assert_ok(postbag_commit(d->w));
    assert_int_equal(d->sim.open_gates, 0);
    assert_ok(postbag_begin(d->w));
    postbag_rollback(d->w);
    assert_int_equal(d->sim.open_gates, 0);
}

CASE(test_begin_fails_while_another_writer_holds_the_in_process_lock)
{
    struct sqlite3 *db = tempdb_connect(&d->t);
    struct postbag_writer *other = writer_on(d, db);

    assert_ok(postbag_begin(other));
    assert_int_equal(postbag_begin(d->w), POSTBAG_EBUSY);
    assert_has(
        postbag_writer_fault(d->w)->text, "this thread has the write lock");
    assert_true(sqlite3_get_autocommit(d->t.app));
    assert_ok(postbag_commit(other));
    assert_ok(postbag_begin(d->w));
    postbag_rollback(d->w);
    postbag_writer_close(other);
    (void)sqlite3_close(db);
}

CASE(test_in_process_lock_is_released_if_begin_finds_the_database_locked)
{
    struct sqlite3 *foreign = tempdb_connect(&d->t);

    (void)sqlite3_busy_timeout(d->t.app, 1);
    sql_run(foreign, "BEGIN IMMEDIATE");
    assert_int_equal(postbag_begin(d->w), POSTBAG_EBUSY);
    assert_int_equal(d->sim.open_gates, 0);
    sql_run(foreign, "ROLLBACK");
    assert_ok(postbag_begin(d->w));
    put(d->w);
    assert_ok(postbag_commit(d->w));
    (void)sqlite3_close(foreign);
}

CASE(test_in_process_lock_is_released_after_plain_sql_ends_a_transaction)
{
    assert_ok(postbag_begin(d->w));
    sql_run(d->t.app, "ROLLBACK");
    assert_int_equal(postbag_commit(d->w), POSTBAG_ENOTXN);
    assert_int_equal(d->sim.open_gates, 0);
    assert_ok(postbag_begin(d->w));
    sql_run(d->t.app, "COMMIT");
    assert_ok(postbag_begin(d->w));
    assert_int_equal(d->sim.open_gates, GATES_OF_A_WRITER);
    postbag_writer_close(d->w);
    assert_int_equal(d->sim.open_gates, 0);
    sql_run(d->t.app, "ROLLBACK");
    d->w = writer_on(d, d->t.app);
}

/* ---- notifying the relay ---- */

CASE(test_commit_wakes_the_relay_if_something_was_put)
{
    assert_ok(postbag_begin(d->w));
    assert_ok(postbag_commit(d->w));
    assert_ok(postbag_begin(d->w));
    put(d->w);
    postbag_rollback(d->w);
    assert_int_equal(d->sim.calls[SIM_WAKE], 0);
    assert_ok(postbag_begin(d->w));
    put(d->w);
    assert_int_equal(d->sim.calls[SIM_WAKE], 0);
    assert_ok(postbag_commit(d->w));
    assert_int_equal(d->sim.calls[SIM_WAKE], 1);
    assert_int_equal(rows(d), 1);
}

CASE(test_commit_is_durable_only_with_synchronous_full)
{
    struct shared *shared = postbag__engine_shared(d->engine);

    assert_ok(postbag_begin(d->w));
    put(d->w);
    assert_ok(postbag_commit(d->w));
    assert_int_equal(postbag__is_durable(shared, 1), 0);
    sql_run(d->t.app, "PRAGMA synchronous=FULL");
    assert_ok(postbag_begin(d->w));
    put(d->w);
    assert_int_equal(postbag__is_durable(shared, 1), 0);
    assert_ok(postbag_commit(d->w));
    assert_int_equal(postbag__is_durable(shared, 2), 1);
    assert_int_equal(postbag__is_durable(shared, 3), 0);
}

static int commit_is_durable(struct fixture *d)
{
    assert_ok(postbag_begin(d->w));
    put(d->w);
    assert_ok(postbag_commit(d->w));
    return postbag__is_durable(postbag__engine_shared(d->engine), rows(d));
}

CASE(test_writer_notices_changes_of_pragma_synchronous)
{
    for (int i = 0; i < 40; i++)
        assert_false(commit_is_durable(d));
    sql_run(d->t.app, "PRAGMA synchronous=FULL");
    d->sim.mono_us += 10 * 1000;
    for (int i = 0; i < 40; i++)
        assert_true(commit_is_durable(d));
    sql_run(d->t.app, "PRAGMA synchronous=NORMAL");
    assert_false(commit_is_durable(d));
}

static int veto(void *ctx)
{
    (void)ctx;
    return 1;
}

/* A failed commit must not mark its message's seq as synced to disk. The next
 * message gets the same seq, so it would wrongly count as synced too. */
CASE(test_failed_commit_is_not_durable_and_wakes_no_relay)
{
    struct shared *shared = postbag__engine_shared(d->engine);

    sql_run(d->t.app, "PRAGMA synchronous=FULL");
    (void)sqlite3_commit_hook(d->t.app, veto, NULL);
    assert_ok(postbag_begin(d->w));
    put(d->w);
    assert_int_equal(postbag_commit(d->w), POSTBAG_EINVAL);
    assert_true(sqlite3_get_autocommit(d->t.app));
    assert_int_equal(d->sim.open_gates, 0);
    assert_int_equal(postbag__is_durable(shared, 1), 0);
    assert_int_equal(d->sim.calls[SIM_WAKE], 0);
    (void)sqlite3_commit_hook(d->t.app, NULL, NULL);
    assert_int_equal(rows(d), 0);
}

int main(void)
{
    return run_cases();
}
