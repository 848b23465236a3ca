/* SPDX-License-Identifier: MIT */
/* Tests the writer in a process that forks, closes descriptors or loses its
 * file locks. A commit must either persist or fail. The files and the Linux
 * port are real, and the transport is a mock.  The cases run twice, because only a
 * port without claim_locks leaves SQLite with locks that a close can drop. */
#include <fcntl.h>
#include <pthread.h>
#include <sched.h>
#include <sqlite3.h>
#include <stdatomic.h>
#include <sys/wait.h>
#include <unistd.h>

#include "fake_transport.h"
#include "postbag/admin.h"
#include "postbag/inbox.h"
#include "postbag/linux.h"
#include "tempdb.h"
#include "unit.h"

#define CASE(name) CASE_WITH(set_up, tear_down, name)

static const struct postbag_message message = {
    .struct_size = sizeof(message), .topic = "t"};
static struct tempdb t;
static struct postbag *engine;
static struct postbag_writer *w;
static struct postbag_fault why;
static const struct postbag_port *port, *table;
static struct postbag_port without_claims;

static int open_writer(struct postbag_writer **out)
{
    const struct postbag_writer_config c = {
        .struct_size = sizeof(c), .db = t.app, .port = port, .engine = engine};

    return postbag_writer_open(out, &c, &why);
}

static void open_engine(void)
{
    const struct postbag_config c = {.struct_size = sizeof(c),
        .db_path = t.path,
        .port = port,
        .run_dir = "none",
        .transport = &fake_transport_new()->base};

    assert_ok(postbag_open(&engine, &c, &why));
}

static int set_up(void **state)
{
    (void)state;
    port = table;
    engine = NULL;
    w = NULL;
    tempdb_make_outbox(&t);
    sql_run(t.app, "CREATE TABLE state(x)");
    return 0;
}

static int tear_down(void **state)
{
    (void)state;
    postbag_writer_close(w);
    postbag_close(engine);
    tempdb_remove(&t);
    return 0;
}

static int commit_one(void)
{
    int err = postbag_begin(w);

    if (err == POSTBAG_OK)
        err = postbag_put(w, &message, NULL);
    if (err == POSTBAG_OK)
        err = postbag_commit(w);
    postbag_rollback(w);
    return err;
}

static int has_failed(int err, int code, const char *cause)
{
    return err == code && strstr(postbag_writer_fault(w)->text, cause) != NULL;
}

static const char *path_with(const char *suffix)
{
    static char path[160];

    (void)snprintf(path, sizeof(path), "%s%s", t.path, suffix);
    return path;
}

static void drop_locks(const char *suffix)
{
    assert_ok(close(open(path_with(suffix), O_RDONLY)));
}

/* Returns the number of messages, as counted by the sqlite3 shell in another
 * process. */
static int visit(void)
{
    char line[256];
    FILE *out;

    (void)snprintf(
        line, sizeof(line), "sqlite3 %s 'SELECT count(*) FROM outbox'", t.path);
    out = popen(line, "r");
    assert_non_null(fgets(line, sizeof(line), out));
    assert_ok(pclose(out));
    return (int)strtol(line, NULL, 10);
}

static void assert_in_child(int (*holds)(void))
{
    pid_t child = fork();
    int status;

    if (child == 0) {
        (void)alarm(20);
        _exit(!holds());
    }
    assert_int_equal(waitpid(child, &status, 0), child);
    assert_int_equal(status, 0);
}

CASE(test_commits_persist_after_a_stray_close_drops_the_file_locks)
{
    struct postbag_writer *second;

    assert_ok(open_writer(&w));
    assert_ok(open_writer(&second));
    postbag_writer_close(second);
    for (int i = 0; i < 3; i++) {
        drop_locks("");
        drop_locks("-shm");
        assert_int_equal(visit(), i);
        assert_ok(commit_one());
    }
}

CASE(test_plain_sql_commit_survives_lost_file_locks_while_an_engine_is_open)
{
    open_engine();
    drop_locks("");
    assert_int_equal(visit(), 0);
    sql_run(t.app, "INSERT INTO outbox(topic, payload) VALUES ('t', '')");
    assert_int_equal(visit(), 1);
}

CASE(test_closing_a_writer_leaves_the_file_locks_of_sqlite_unchanged)
{
    assert_ok(open_writer(&w));
    postbag_writer_close(w);
    w = NULL;
    assert_int_equal(visit(), 0);
    assert_ok(access(path_with("-wal"), F_OK));
    assert_string_equal(
        sql_text(t.app, "PRAGMA journal_mode=DELETE"), "delete");
}

/*
 * A guard is a port object that protects a connection's file locks. Each guard
 * locks one of 510 bytes of the database file.
 *
 * The test creates and frees 510 more guards, so that one of them uses the same
 * byte as the writer's guard. Freeing that guard releases the writer's locks too.
 * The writer's next commit must take them again.
 */
CASE(test_writer_retakes_file_locks_that_another_handle_released)
{
    struct flock in_use = {
        .l_type = F_WRLCK, .l_whence = SEEK_SET, .l_start = 128, .l_len = 1};
    int shm;

    assert_ok(open_writer(&w));
    assert_ok(commit_one());
    for (int i = 0; i < 510; i++) {
        struct postbag_guard *other;

        assert_ok(port->guard_new(port->ctx, t.path, &other));
        port->guard_free(port->ctx, other);
    }
    assert_ok(commit_one());
    shm = open(path_with("-shm"), O_RDONLY);
    assert_ok(fcntl(shm, F_GETLK, &in_use));
    assert_int_equal(in_use.l_type, F_RDLCK);
    assert_ok(close(shm));
}

CASE(test_writer_refuses_to_open_on_a_connection_whose_wal_was_deleted)
{
    drop_locks("");
    assert_int_equal(visit(), 0);
    assert_int_equal(open_writer(&w), POSTBAG_ESTORAGE);
    assert_has(why.text, "locks");
}

CASE(test_commit_fails_on_a_deleted_wal_even_with_a_port_that_has_no_guard)
{
    static struct postbag_port unguarded;

    unguarded = *port;
    unguarded.guard_new = NULL;
    unguarded.guard_check = NULL;
    unguarded.guard_free = NULL;
    port = &unguarded;
    assert_ok(open_writer(&w));
    assert_ok(commit_one());
    drop_locks("");
    assert_int_equal(visit(), 1);
    assert_true(has_failed(commit_one(), POSTBAG_ESTORAGE, "locks"));
}

CASE(test_lost_write_lock_is_taken_again_and_the_commit_succeeds)
{
    assert_ok(open_writer(&w));
    assert_ok(commit_one());
    assert_ok(postbag_begin(w));
    drop_locks("-shm");
    assert_ok(postbag_put(w, &message, NULL));
    drop_locks("-shm");
    assert_ok(postbag_commit(w));
    assert_int_equal(visit(), 2);
}

CASE(test_commit_fails_if_another_process_wrote_while_the_lock_was_lost)
{
    char line[256];

    port = &without_claims;
    (void)snprintf(line, sizeof(line),
        "sqlite3 %s 'INSERT INTO state VALUES (1)'", t.path);
    assert_ok(open_writer(&w));
    for (int i = 1; i <= 2; i++) {
        assert_ok(postbag_begin(w));
        drop_locks("-shm");
        assert_ok(system(line));
        assert_true(has_failed(
            i == 1 ? postbag_commit(w) : postbag_put(w, &message, NULL),
            POSTBAG_EBUSY, "write lock"));
        assert_ok(commit_one());
        assert_int_equal(visit(), i);
        assert_int_equal(sql_get(t.app, "SELECT count(*) FROM state"), i);
    }
}

CASE(test_commit_fails_after_the_exclusive_lock_was_lost)
{
    port = &without_claims;
    assert_ok(sqlite3_close(t.app));
    assert_ok(
        sqlite3_open_v2(t.path, &t.app, SQLITE_OPEN_READWRITE, "unix-excl"));
    assert_ok(sqlite3_busy_timeout(t.app, 100));
    assert_ok(open_writer(&w));
    assert_ok(commit_one());
    drop_locks("");
    assert_true(has_failed(commit_one(), POSTBAG_ESTORAGE, "locks"));
}

CASE(test_writer_commits_in_sqlite_exclusive_locking_mode)
{
    sql_run(t.app, "PRAGMA locking_mode=EXCLUSIVE");
    assert_ok(open_writer(&w));
    assert_ok(commit_one());
    assert_ok(commit_one());
}

CASE(test_commit_fails_after_the_database_or_its_wal_or_shm_file_was_deleted)
{
    static const char *const suffixes[] = {"", "-wal", "-shm"};

    for (size_t i = 0; i < COUNT(suffixes); i++) {
        assert_ok(open_writer(&w));
        assert_ok(commit_one());
        assert_ok(postbag_begin(w));
        sql_run(t.app, "INSERT INTO state VALUES (1)");
        assert_ok(unlink(path_with(suffixes[i])));
        assert_true(has_failed(postbag_commit(w), POSTBAG_ESTORAGE, "deleted"));
        assert_has(postbag_writer_fault(w)->text, suffixes[i]);
        /* The caller may commit with plain SQL instead of postbag_commit. So
         * postbag_put must report the deleted file too. */
        sql_run(t.app, "BEGIN IMMEDIATE");
        assert_int_equal(postbag_put(w, &message, NULL), POSTBAG_ESTORAGE);
        assert_ok(tear_down(state) || set_up(state));
    }
}

CASE(test_other_processes_cannot_delete_the_wal_while_an_admin_handle_is_open)
{
    const struct postbag_admin_config c = {.struct_size = sizeof(c),
        .db_path = t.path,
        .port = port,
        .writable = 1};
    struct postbag_admin *a;

    assert_ok(postbag_admin_open(&a, &c, &why));
    drop_locks("");
    assert_int_equal(visit(), 0);
    assert_ok(access(path_with("-wal"), F_OK));
    postbag_admin_close(a);
}

static int reuses_descriptors(void)
{
    int other = open(path_with(".log"), O_RDWR | O_CREAT, 0600);

    t.app = tempdb_connect(&t);
    if (open_writer(&w) != POSTBAG_OK || commit_one() != POSTBAG_OK)
        return 0;
    for (int fd = other + 1; fd < other + 20; fd++)
        (void)dup2(other, fd);
    return has_failed(commit_one(), POSTBAG_ESTORAGE, "descriptor") &&
           lseek(other, 0, SEEK_END) == 0;
}

CASE(test_commit_fails_after_descriptors_were_closed)
{
    assert_ok(sqlite3_close(t.app));
    t.app = NULL;
    assert_in_child(reuses_descriptors);
    assert_int_equal(visit(), 1);
}

static int refuses_everything(void)
{
    struct postbag_writer *second;
    int64_t next_us;
    int did;
    int holds =
        has_failed(commit_one(), POSTBAG_ESTATE, "fork") &&
        has_failed(postbag_put(w, &message, NULL), POSTBAG_ESTATE, "fork") &&
        has_failed(postbag_commit(w), POSTBAG_ESTATE, "fork") &&
        open_writer(&second) == POSTBAG_ESTATE &&
        strstr(why.text, "fork") != NULL &&
        postbag_start(engine) == POSTBAG_ESTATE &&
        postbag_step(engine, &next_us) == POSTBAG_ESTATE &&
        postbag_work(engine, &did) == POSTBAG_ESTATE &&
        postbag_stop(engine, 1000) == POSTBAG_ESTATE;

    postbag_writer_close(w);
    postbag_close(engine);
    return holds;
}

CASE(test_calls_in_a_forked_child_fail_and_do_not_harm_the_parent)
{
    open_engine();
    assert_ok(open_writer(&w));
    assert_in_child(refuses_everything);
    assert_ok(postbag_start(engine));
    assert_in_child(refuses_everything);
    assert_ok(postbag_begin(w));
    assert_ok(postbag_put(w, &message, NULL));
    assert_in_child(refuses_everything);
    assert_ok(postbag_commit(w));
    assert_int_equal(visit(), 1);
}

CASE(test_adding_a_message_or_command_leaves_last_insert_rowid_unchanged)
{
    const struct postbag_command command = {
        .struct_size = sizeof(command), .consumer = "c", .topic = "t"};

    assert_ok(open_writer(&w));
    assert_ok(postbag_begin(w));
    sql_run(t.app, "INSERT INTO state(rowid) VALUES (500)");
    assert_ok(postbag_put(w, &message, NULL));
    assert_int_equal(sqlite3_last_insert_rowid(t.app), 500);
    assert_ok(postbag_inbox_add(w, &command, 0));
    assert_ok(postbag_commit(w));
    assert_int_equal(sqlite3_last_insert_rowid(t.app), 500);
}

CASE(test_in_memory_database_accepts_puts_only_without_an_engine)
{
    struct postbag_writer *second;
    sqlite3_backup *copy;
    sqlite3 *memory;

    assert_ok(sqlite3_open(":memory:", &memory));
    copy = sqlite3_backup_init(memory, "main", t.app, "main");
    assert_int_equal(sqlite3_backup_step(copy, -1), SQLITE_DONE);
    assert_ok(sqlite3_backup_finish(copy) || sqlite3_close(t.app));
    t.app = memory;
    assert_ok(open_writer(&w));
    for (int i = 0; i < 300; i++)
        assert_ok(commit_one());
    assert_int_equal(sql_get(memory, "SELECT count(*) FROM outbox"), 300);
    /* An engine opens its database from a file, so it cannot see messages in an
     * in-memory database. Opening a writer with an engine must therefore fail on
     * such a database. */
    open_engine();
    assert_int_equal(open_writer(&second), POSTBAG_ESTORAGE);
    assert_has(why.text, "memory");
}

/* A thread that opens the database file, as another connection would. It stores the
 * descriptor in *fd with relaxed ordering. A stronger ordering would synchronize
 * the threads, and so hide a data race from ThreadSanitizer. */
static void *open_database(void *fd)
{
    atomic_store_explicit((atomic_int *)fd, open(t.path, O_RDWR | O_CLOEXEC),
        memory_order_relaxed);
    return NULL;
}

CASE(test_descriptor_opened_by_another_thread_causes_no_data_race)
{
    int lowest;
    atomic_int fd = 0;
    pthread_t thread;

    assert_ok(sqlite3_close(t.app));
    lowest = open("/dev/null", O_RDONLY);
    t.app = tempdb_connect(&t);
    assert_ok(close(lowest));
    assert_ok(pthread_create(&thread, NULL, open_database, &fd));
    while (atomic_load_explicit(&fd, memory_order_relaxed) == 0)
        (void)sched_yield();
    assert_ok(open_writer(&w));
    assert_ok(commit_one());
    assert_ok(pthread_join(thread, NULL));
    /* The test is valid only if the writer came across the other thread's
     * descriptor. The writer searches the descriptors from the lowest number up, so
     * check that the other thread got the low number that was left free for it. */
    assert_int_equal(fd, lowest);
    assert_ok(close(fd));
}

int main(void)
{
    without_claims = *postbag_linux_port();
    without_claims.claim_locks = NULL;
    table = &without_claims;
    int failures = run_cases();
    table = postbag_linux_port();
    return failures + run_cases();
}
