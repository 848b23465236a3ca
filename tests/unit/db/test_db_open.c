/* SPDX-License-Identifier: MIT */
/* Tests which files and connections Postbag accepts, and how it configures its own
 * connections. */
#include <limits.h>
#include <sqlite3.h>
#include <stdlib.h>
#include <unistd.h>

#include "db/db.h"
#include "tempdb.h"
#include "unit.h"

#define CASE(name) CASE_WITH(set_up, tear_down, name)

static struct tempdb t;

static int set_up(void **state)
{
    (void)state;
    tempdb_make(&t);
    return 0;
}

static int tear_down(void **state)
{
    (void)state;
    tempdb_remove(&t);
    return 0;
}

static int try_open(enum db_open_mode mode, struct db *db)
{
    int err = postbag__db_open(db, t.path, mode, DB_NORMAL, 0);

    if (err != POSTBAG_OK) {
        assert_null(db->handle);
        assert_int_equal(db->fault.code, err);
    }
    return err;
}

static int open_and_close(enum db_open_mode mode)
{
    struct db db;
    int err = try_open(mode, &db);

    postbag__db_close(&db);
    return err;
}

static int64_t pragma(struct db *db, const char *name)
{
    int64_t value = -1;

    assert_ok(postbag__db_pragma(db, name, &value));
    return value;
}

static void make_file(const char *sql)
{
    assert_int_equal(sqlite3_open(t.path, &t.app), SQLITE_OK);
    sql_run(t.app, "%s", sql);
}

CASE(test_open_creates_a_file_only_if_the_flag_db_create_is_given)
{
    assert_int_equal(open_and_close(DB_READ), POSTBAG_EIO);
    assert_int_equal(open_and_close(DB_WRITE), POSTBAG_EIO);
    assert_int_equal(access(t.path, F_OK), -1);
    assert_ok(open_and_close(DB_CREATE));
    assert_ok(open_and_close(DB_WRITE));
    assert_ok(open_and_close(DB_READ));
}

CASE(test_open_puts_the_database_into_wal_mode)
{
    make_file("CREATE TABLE app(v)");
    assert_ok(open_and_close(DB_CREATE));
    /* This read makes the connection notice the new journal mode. */
    sql_run(t.app, "SELECT * FROM app");
    assert_string_equal(sql_text(t.app, "PRAGMA journal_mode"), "wal");
}

CASE(test_open_keeps_the_journal_mode_of_a_database_of_another_program)
{
    make_file("CREATE TABLE app(v)");
    assert_ok(open_and_close(DB_WRITE));
    sql_run(t.app, "CREATE TABLE outbox(v)");
    assert_ok(open_and_close(DB_CREATE));
    sql_run(t.app, "SELECT * FROM app");
    assert_string_equal(sql_text(t.app, "PRAGMA journal_mode"), "delete");
}

CASE(test_open_does_not_parse_the_path_as_a_uri)
{
    static const char name[] = "file:x%20y.db?mode=memory";
    char *before = getcwd(NULL, 0);
    struct db db;

    assert_int_equal(chdir(t.folder), 0);
    assert_ok(postbag__db_open(&db, name, DB_CREATE, DB_NORMAL, 0));
    postbag__db_close(&db);
    assert_int_equal(access(name, F_OK), 0);
    assert_ok(postbag__db_open(&db, name, DB_WRITE, DB_NORMAL, 0));
    assert_has(postbag__db_path(&db), name);
    postbag__db_close(&db);
    assert_int_equal(chdir(before), 0);
    free(before);
}

CASE(test_database_that_cannot_use_wal_mode_is_refused)
{
    struct db db;

    assert_int_equal(postbag__db_open(&db, ":memory:", DB_CREATE, DB_NORMAL, 0),
        POSTBAG_ESTORAGE);
    assert_has(db.fault.text, "WAL");
    postbag__db_close(&db);
}

CASE(test_database_in_utf16_is_refused)
{
    struct db db;

    make_file("PRAGMA encoding='UTF-16le'; CREATE TABLE app(v)");
    for (int mode = DB_READ; mode <= DB_CREATE; mode++) {
        assert_int_equal(
            try_open((enum db_open_mode)mode, &db), POSTBAG_ESTORAGE);
        assert_has(db.fault.text, "UTF-16le");
        assert_has(db.fault.text, "UTF-8");
    }
}

CASE(test_open_reports_a_text_file_as_corrupt)
{
    static const char text[4096] = "This is no database, but a long text.";
    FILE *f = fopen(t.path, "w");

    assert_non_null(f);
    assert_int_equal(fwrite(text, 1, sizeof(text), f), sizeof(text));
    assert_int_equal(fclose(f), 0);
    assert_int_equal(open_and_close(DB_WRITE), POSTBAG_ECORRUPT);
}

CASE(test_open_sets_pragmas_and_defensive_mode)
{
    struct db db;

    assert_ok(try_open(DB_CREATE, &db));
    assert_int_equal(pragma(&db, "trusted_schema"), 1);
    assert_int_equal(pragma(&db, "wal_autocheckpoint"), 0);
    assert_int_equal(pragma(&db, "mmap_size"), 0);
    assert_int_equal(pragma(&db, "cache_size"), -64);
    assert_int_equal(pragma(&db, "synchronous"), DB_NORMAL);
    assert_int_equal(pragma(&db, "secure_delete"), 2);
    assert_ok(postbag__exec(&db, "PRAGMA writable_schema=ON"));
    assert_int_not_equal(
        postbag__exec(&db, "DELETE FROM sqlite_schema"), POSTBAG_OK);
    assert_string_equal(postbag__db_path(&db), t.path);
    postbag__db_close(&db);
    postbag__db_close(&db); /* A second close is harmless. */
}

static void same(sqlite3_context *ctx, int argc, sqlite3_value **argv)
{
    (void)argc;
    sqlite3_result_value(ctx, argv[0]);
}

static int add_same(sqlite3 *app, char **error, const void *api)
{
    (void)error;
    (void)api;
    return sqlite3_create_function(app, "same", 1,
        SQLITE_UTF8 | SQLITE_DETERMINISTIC, NULL, same, NULL, NULL);
}

CASE(test_open_accepts_a_schema_that_uses_application_functions)
{
    static const char schema[] =
        "CREATE TABLE t(d CHECK (json_valid(d)), e AS (same(d)));"
        "CREATE VIRTUAL TABLE words USING fts4(d);"
        "CREATE TRIGGER g AFTER INSERT ON t BEGIN"
        " INSERT INTO words VALUES (same(new.d)); END";
    sqlite3 *app;
    struct db db;

    assert_ok(sqlite3_auto_extension((void (*)(void))add_same));
    assert_ok(sqlite3_open(t.path, &app));
    assert_ok(sqlite3_exec(app, schema, NULL, NULL, NULL));
    assert_ok(sqlite3_close(app));
    assert_ok(try_open(DB_CREATE, &db));
    assert_ok(postbag__exec(&db, "INSERT INTO t VALUES ('1')"));
    postbag__db_close(&db);
    assert_ok(postbag__db_open_damaged(&db, t.path, 0, 0));
    assert_ok(postbag__exec(&db, "SELECT * FROM t"));
    postbag__db_close(&db);
    sqlite3_reset_auto_extension();
}

CASE(test_db_path_resolves_a_symbolic_link)
{
    char link[sizeof(t.folder) + 8];
    char real[PATH_MAX];
    struct db db;

    (void)snprintf(link, sizeof(link), "%s/link", t.folder);
    assert_ok(open_and_close(DB_CREATE));
    assert_int_equal(symlink(t.path, link), 0);
    assert_ok(postbag__db_open(&db, link, DB_WRITE, DB_NORMAL, 0));
    assert_non_null(realpath(t.path, real));
    assert_string_equal(postbag__db_path(&db), real);
    postbag__db_close(&db);
}

CASE(test_open_sets_synchronous_to_full_on_request)
{
    struct db db;

    assert_ok(postbag__db_open(&db, t.path, DB_CREATE, DB_FULL, 0));
    assert_int_equal(pragma(&db, "synchronous"), DB_FULL);
    postbag__db_close(&db);
}

/* The WAL file is not deleted at the close, because allocating it again at each
 * open would wear the flash. */
CASE(test_close_does_not_delete_the_wal_file)
{
    char wal[200];
    struct db db;

    (void)snprintf(wal, sizeof(wal), "%s-wal", t.path);
    assert_ok(try_open(DB_CREATE, &db));
    assert_ok(postbag__exec(&db, "CREATE TABLE x(a)"));
    postbag__db_close(&db);
    assert_int_equal(access(wal, F_OK), 0);
}

CASE(test_begin_gives_up_on_a_locked_database_after_the_busy_timeout)
{
    struct db db;

    make_file("PRAGMA journal_mode=WAL; CREATE TABLE x(a)");
    assert_ok(postbag__db_open(&db, t.path, DB_WRITE, DB_NORMAL, 10));
    sql_run(t.app, "BEGIN IMMEDIATE");
    assert_int_equal(postbag__begin(&db, DB_NORMAL), POSTBAG_EBUSY);
    sql_run(t.app, "ROLLBACK");
    assert_ok(postbag__begin(&db, DB_NORMAL));
    postbag__rollback(&db);
    postbag__db_close(&db);
}

CASE(test_borrowed_connection_must_use_wal_mode_and_utf8)
{
    static const struct {
        const char *sql, *part;
        int err;
    } all[] = {
        {"CREATE TABLE x(a)", "not in WAL mode", POSTBAG_ESTORAGE},
        {"PRAGMA encoding='UTF-16be'; PRAGMA journal_mode=WAL", "UTF-16be",
            POSTBAG_ESTORAGE},
        {"PRAGMA journal_mode=WAL", "", POSTBAG_OK},
    };

    for (size_t i = 0; i < COUNT(all); i++) {
        struct tempdb other;
        struct db db;

        tempdb_make(&other);
        assert_int_equal(sqlite3_open(other.path, &other.app), SQLITE_OK);
        sql_run(other.app, "%s", all[i].sql);
        assert_int_equal(postbag__db_borrow(&db, other.app, NULL), all[i].err);
        assert_has(db.fault.text, all[i].part);
        postbag__db_close(&db); /* a borrowed connection stays open */
        sql_run(other.app, "SELECT 1");
        tempdb_remove(&other);
    }
}

CASE(test_checkpoint_safety_depends_on_the_sqlite_version)
{
    static const struct {
        int version, is_sound;
    } all[] = {
        {3037000, 0},
        {3040001, 0},
        {3044005, 0},
        {3044006, 1},
        {3044099, 1},
        {3045000, 0},
        {3050006, 0},
        {3050007, 1},
        {3051000, 0},
        {3051002, 0},
        {3051003, 1},
        {3052000, 0},
        {3052001, 1},
        {3053000, 1},
    };

    for (size_t i = 0; i < COUNT(all); i++)
        assert_int_equal(
            postbag__db_checkpoint_is_sound(all[i].version), all[i].is_sound);
}

CASE(test_reported_sqlite_version_is_that_of_the_loaded_library)
{
    assert_ok(postbag__db_library_check(NULL));
    assert_int_equal(
        postbag__db_library_version(), sqlite3_libversion_number());
}

int main(void)
{
    return run_cases();
}
