/* SPDX-License-Identifier: MIT */
/* Tests the options single_process and sector_padding, and their effect on the
 * files. Postbag applies these options to each connection that it opens. The
 * application's own connection must use them too. */
#include <fcntl.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

#include "db/db.h"
#include "engine_fixture.h"
#include "own_connection.h"
#include "postbag/admin.h"

#define CASE(name) \
    CASE_OF(set_up_empty, tear_down, struct engine_fixture *d, name)

enum { SECTOR = 4096, FRAME = 4096 + 24 };

/* Counts the connections to database files that the current test has opened:
 * all of them, those with single_process, and those with sector_padding. */
static struct {
    int all, single, padded;
} seen;

static int see(sqlite3 *db, char **error, const sqlite3_api_routines *api)
{
    sqlite3_vfs *vfs = NULL;
    int is_powersafe = -1;

    (void)error;
    (void)api;
    if (sqlite3_file_control(db, "main", SQLITE_FCNTL_POWERSAFE_OVERWRITE,
            &is_powersafe) != SQLITE_OK)
        return SQLITE_OK; /* An in-memory database is not counted. */
    assert_ok(sqlite3_file_control(db, "main", SQLITE_FCNTL_VFS_POINTER, &vfs));
    seen.all++;
    seen.single += strcmp(vfs->zName, "unix-excl") == 0;
    seen.padded += !is_powersafe;
    return SQLITE_OK;
}

static int set_up_empty(void **state)
{
    struct engine_fixture *d;

    (void)set_up(state);
    d = *state;
    tempdb_remove(&d->t);
    tempdb_make(&d->t);
    memset(&seen, 0, sizeof(seen));
    return sqlite3_auto_extension((void (*)(void))see);
}

/* Returns the file's size, or -1 if it does not exist. */
static int64_t size_of(const char *path, const char *end)
{
    char name[200];
    struct stat st;

    (void)snprintf(name, sizeof(name), "%s%s", path, end);
    return stat(name, &st) == 0 ? st.st_size : -1;
}

static struct postbag_admin_config tool(
    const struct engine_fixture *d, unsigned writable)
{
    return (struct postbag_admin_config){
        .struct_size = sizeof(struct postbag_admin_config),
        .db_path = d->c.db_path,
        .port = d->c.port,
        .writable = writable,
        .single_process = d->c.single_process,
        .sector_padding = d->c.sector_padding};
}

/* Opens a new connection with the options that d->c has now, and tries to open
 * a writer on it. Returns the result of postbag_writer_open. */
static int try_writer(struct engine_fixture *d, struct postbag_fault *why)
{
    struct postbag_writer_config c = {.struct_size = sizeof(c),
        .port = d->c.port,
        .engine = d->p,
        .allow_no_busy_timeout = 1};
    struct postbag_writer *w;
    int err;

    assert_ok(own_connection(&d->c, &c.db));
    err = postbag_writer_open(&w, &c, why);
    postbag_writer_close(w);
    assert_ok(sqlite3_close(c.db));
    return err;
}

CASE(test_all_engine_connections_use_single_process_and_sector_padding)
{
    d->c.single_process = d->c.sector_padding = 1;
    add_inbound(d);
    open_with_commands(d);
    assert_ok(try_writer(d, NULL));
    assert_ok(own_connection(&d->c, &d->t.app));
    put(d);
    step_ms(d, 2000);
    assert_int_equal(cursor(d), 1);
    assert_true(seen.all >= 6);
    assert_int_equal(seen.single, seen.all);
    assert_int_equal(seen.padded, seen.all);
    assert_int_equal(size_of(d->t.path, "-shm"), -1);
    assert_int_equal(d->sim.calls[SIM_RESERVE_PAGES], 0);
}

CASE(test_admin_connections_use_single_process_and_sector_padding)
{
    char to[160];
    struct postbag_salvage how = {.struct_size = sizeof(how), .to = to};
    struct postbag_admin_config c;
    struct postbag_admin *a;

    d->c.single_process = d->c.sector_padding = 1;
    c = tool(d, 1);
    (void)snprintf(to, sizeof(to), "%s/new.db", d->t.folder);
    assert_ok(postbag_prepare(&c, 1, 1, NULL));
    assert_ok(postbag_admin_vacuum(&c, NULL, NULL, NULL));
    assert_ok(postbag_admin_open(&a, &c, NULL));
    assert_ok(postbag_admin_purge(a, 0, NULL));
    postbag_admin_close(a);
    assert_ok(postbag_admin_salvage(&c, &how, NULL, NULL));
    assert_true(seen.all >= 7);
    assert_int_equal(seen.single, seen.all);
    /* Exactly one connection lacks sector_padding: the one through which the
     * salvage reads the old database. */
    assert_int_equal(seen.padded, seen.all - 1);
    assert_int_equal(size_of(d->t.path, "-shm"), -1);
    assert_int_equal(size_of(to, "-shm"), -1);
}

CASE(test_single_process_reader_leaves_the_wal_and_shm_files_unchanged)
{
    struct postbag_admin_config c;
    struct postbag_admin *a;
    int64_t wal;

    d->c.single_process = 1;
    c = tool(d, 0);
    assert_ok(postbag_admin_init(&c, 0, NULL));
    wal = size_of(d->t.path, "-wal");
    assert_true(wal > 0);
    assert_ok(postbag_admin_open(&a, &c, NULL));
    assert_int_equal(postbag_admin_purge(a, 0, NULL), POSTBAG_ESTATE);
    postbag_admin_close(a);
    assert_int_equal(size_of(d->t.path, "-wal"), wal);
    assert_int_equal(size_of(d->t.path, "-shm"), -1);
}

CASE(test_writer_is_refused_if_it_lacks_a_file_option_of_the_engine)
{
    struct postbag_fault why;

    d->c.single_process = d->c.sector_padding = 1;
    open_engine(d);
    d->c.sector_padding = 0;
    assert_int_equal(try_writer(d, &why), POSTBAG_ESTORAGE);
    assert_has(why.text, "psow=0");
    d->c.sector_padding = 1;
    d->c.single_process = 0;
    assert_int_equal(try_writer(d, &why), POSTBAG_ESTORAGE);
    assert_has(why.text, "unix-excl");
}

/* Returns whether another process would be refused a read lock. */
static int is_locked(const char *path)
{
    /* SQLite's shared locks on a database file start at this offset. */
    enum { SHARED_FIRST = 0x40000002 };
    struct flock lock = {
        .l_type = F_RDLCK, .l_start = SHARED_FIRST, .l_len = 1};
    int status;
    pid_t pid = fork();

    if (pid == 0) {
        int rc = fcntl(open(path, O_RDONLY), F_GETLK, &lock);

        _exit(rc != 0 ? 2 : lock.l_type == F_WRLCK);
    }
    assert_int_equal(waitpid(pid, &status, 0), pid);
    assert_true(WIFEXITED(status));
    return WEXITSTATUS(status);
}

CASE(test_single_process_lock_stays_held_when_other_connections_close)
{
    const struct postbag_admin_config usual = tool(d, 0);
    struct postbag_admin *a;
    sqlite3 *plain;

    d->c.single_process = 1;
    open_engine(d);
    assert_ok(try_writer(d, NULL));
    assert_ok(postbag_admin_open(&a, &usual, NULL));
    postbag_admin_close(a);
    plain = tempdb_connect(&d->t);
    sql_run(plain, "CREATE TABLE t(x)");
    assert_ok(sqlite3_close(plain));
    assert_int_equal(is_locked(d->t.path), 1);
    postbag_close(d->p);
    d->p = NULL;
    assert_int_equal(is_locked(d->t.path), 0);
}

CASE(test_opening_a_locked_database_creates_no_file)
{
    struct postbag_admin_config c = tool(d, 0);
    char to[160];
    struct postbag_salvage how = {.struct_size = sizeof(how), .to = to};
    struct postbag_fault why;
    struct postbag_admin *a;

    (void)snprintf(to, sizeof(to), "%s/new.db", d->t.folder);
    c.busy_ms = 2;
    assert_ok(own_connection(&d->c, &d->t.app));
    sql_run(d->t.app, "PRAGMA locking_mode=EXCLUSIVE; PRAGMA journal_mode=WAL;"
                      "CREATE TABLE t(x)");
    assert_int_equal(postbag_admin_open(&a, &c, &why), POSTBAG_EBUSY);
    assert_has(why.text, "single_process");
    assert_int_equal(
        postbag_admin_salvage(&c, &how, NULL, NULL), POSTBAG_EBUSY);
    assert_int_equal(size_of(d->t.path, "-shm"), -1);
    assert_int_equal(size_of(to, ""), -1);
}

CASE(test_error_for_a_failed_shm_mapping_suggests_single_process)
{
    struct db db = {0};

    assert_int_equal(postbag__db_fault(&db, SQLITE_IOERR_SHMMAP), POSTBAG_EIO);
    assert_has(db.fault.text, "single_process");
}

CASE(test_open_reports_that_the_unix_excl_vfs_is_missing)
{
    sqlite3_vfs *vfs = sqlite3_vfs_find("unix-excl");
    struct postbag_fault why;
    int err;

    d->c.single_process = 1;
    assert_ok(sqlite3_vfs_unregister(vfs));
    err = postbag_open(&d->p, &d->c, &why);
    assert_ok(sqlite3_vfs_register(vfs, 0));
    assert_int_equal(err, POSTBAG_ESQLITE);
    assert_has(why.text, "no VFS unix-excl");
}

CASE(test_path_is_not_parsed_as_a_uri_with_sector_padding)
{
    char path[160];

    (void)snprintf(path, sizeof(path), "/%s/a?psow=1#%%41 .db", d->t.folder);
    d->c.db_path = path;
    d->c.sector_padding = 1;
    open_engine(d);
    assert_true(size_of(path, "") > 0);
    assert_int_equal(seen.padded, seen.all);
}

/* Returns whether a power cut during the next write to the WAL could damage the
 * last commit. It could if that write touches a sector that contains part of the
 * commit. Padding does not count as part of the commit. It can be recognized
 * because it repeats the commit's last frame. */
static int is_last_commit_exposed(const struct engine_fixture *d)
{
    unsigned char last[8];
    unsigned char before[8];
    int64_t end = size_of(d->t.path, "-wal");
    int64_t needed = end;
    char name[200];
    FILE *wal;

    (void)snprintf(name, sizeof(name), "%s-wal", d->t.path);
    wal = fopen(name, "rb");
    assert_non_null(wal);
    assert_ok(fseek(wal, -FRAME, SEEK_END));
    assert_int_equal(fread(last, sizeof(last), 1, wal), 1);
    assert_ok(fseek(wal, -2L * FRAME, SEEK_END));
    assert_int_equal(fread(before, sizeof(before), 1, wal), 1);
    assert_ok(fclose(wal));
    if (memcmp(last, before, sizeof(last)) == 0)
        needed -= FRAME;
    return (needed - 1) / SECTOR == end / SECTOR;
}

CASE(test_sector_padding_protects_the_last_commit_from_the_next_write)
{
    d->c.sector_padding = 1;
    open_engine(d);
    assert_false(is_last_commit_exposed(d));
}

CASE(test_next_write_shares_a_sector_with_the_last_commit_without_padding)
{
    open_engine(d);
    assert_true(is_last_commit_exposed(d));
    assert_int_equal(seen.single + seen.padded, 0);
    assert_true(size_of(d->t.path, "-shm") > 0);
}

static void store_padding(struct engine_fixture *d)
{
    struct postbag_admin_config c = tool(d, 1);

    c.sector_padding = 1;
    assert_ok(postbag_admin_init(&c, 0, NULL));
}

CASE(test_connection_uses_the_sector_padding_stored_in_the_database)
{
    struct db db;

    store_padding(d);
    assert_ok(postbag__db_open(&db, d->t.path, DB_WRITE, DB_FULL, 0));
    assert_ok(postbag__exec(
        &db, "PRAGMA wal_checkpoint(TRUNCATE); CREATE TABLE state(n)"));
    assert_false(is_last_commit_exposed(d));
    postbag__db_close(&db);
}

CASE(test_writer_pads_its_commits_if_the_database_asks_for_sector_padding)
{
    struct postbag_writer_config c = {.struct_size = sizeof(c),
        .port = d->c.port,
        .allow_no_busy_timeout = 1};
    struct postbag_writer *w;

    store_padding(d);
    assert_ok(own_connection(&d->c, &c.db));
    assert_ok(postbag_writer_open(&w, &c, NULL));
    for (int i = 0; i < 2; i++) {
        sql_run(c.db, "PRAGMA wal_checkpoint(TRUNCATE)");
        assert_ok(postbag_begin(w));
        /* This writes only one WAL frame. So only padding can make the WAL as large
         * as is asserted below. */
        sql_run(c.db, "PRAGMA user_version = 1");
        assert_ok(postbag_commit(w));
        assert_true(size_of(d->t.path, "-wal") > FRAME + SECTOR);
    }
    postbag_writer_close(w);
    assert_ok(sqlite3_close(c.db));
}

int main(void)
{
    return run_cases();
}
