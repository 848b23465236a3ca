/* SPDX-License-Identifier: MIT */
/* ctest: quick asan threads */
/* Tests the hook that makes a second copy of SQLite respect our locks, and that it
 * harms no healthy program.  The hook stays for good, so each case is a process. */
#include <dirent.h>
#include <fcntl.h>
#include <pthread.h>
#include <signal.h>
#include <stdatomic.h>
#include <sys/prctl.h>
#include <sys/wait.h>
#include <unistd.h>

#include "fake_transport.h"
#include "postbag/admin.h"
#include "postbag/inbox.h"
#include "postbag/linux.h"
#include "postbag/stats.h"
#include "second_copy.h"
#include "tempdb.h"

#define CASE(name) \
    static void body_of_##name(void); \
    PLAIN_CASE(name) \
    { \
        run_in_child(body_of_##name); \
    } \
    static void body_of_##name(void)

/* The bytes that SQLite locks in the database, and in the -shm file. */
enum { SHARED_FIRST = 0x40000002, WRITER = 120, IN_USE = 128 };

static struct tempdb t;
static struct postbag_writer *w;
static const struct postbag_port *port;

static int status_of(pid_t child)
{
    int status;

    assert_int_equal(waitpid(child, &status, 0), child);
    return status;
}

static void run_in_child(void (*body)(void))
{
    port = postbag_linux_port();
    tempdb_make_outbox(&t);
    sql_run(t.app, "CREATE TABLE state(x)");
    assert_ok(sqlite3_close(t.app));
    t.app = NULL;
    pid_t child = fork();
    if (child == 0) {
        assert_ok(setenv("CMOCKA_TEST_ABORT", "1", 1));
        (void)alarm(120);
        body();
        _exit(0);
    }
    int status = status_of(child);
    tempdb_remove(&t);
    assert_int_equal(status, 0);
}

static const char *path_with(const char *suffix)
{
    static char path[160];

    (void)snprintf(path, sizeof(path), "%s%s", t.path, suffix);
    return path;
}

static struct postbag_writer *writer_on(sqlite3 *db)
{
    const struct postbag_writer_config c = {
        .struct_size = sizeof(c), .db = db, .port = port};
    struct postbag_writer *writer;

    assert_ok(postbag_writer_open(&writer, &c, NULL));
    return writer;
}

static void open_app(const char *vfs)
{
    assert_ok(sqlite3_open_v2(t.path, &t.app, SQLITE_OPEN_READWRITE, vfs));
    assert_ok(sqlite3_busy_timeout(t.app, 2000));
}

/* Postbag makes the connection's first read. */
static void open_fresh(void)
{
    open_app(NULL);
    w = writer_on(t.app);
}

/* The connection has POSIX locks when Postbag gets it. */
static void open_used(void)
{
    t.app = tempdb_connect(&t);
    w = writer_on(t.app);
}

static void close_all(void)
{
    postbag_writer_close(w);
    assert_ok(sqlite3_close(t.app));
    w = NULL;
}

static int commit_on(struct postbag_writer *writer)
{
    return postbag_end(
        writer, postbag_begin(writer) || postbag_put_text(writer, "t", ""));
}

static struct postbag_admin_config admin_config(void)
{
    return (struct postbag_admin_config){
        .struct_size = sizeof(struct postbag_admin_config),
        .db_path = t.path,
        .port = port,
        .busy_ms = 1};
}

static int vacuum(void)
{
    const struct postbag_admin_config c = admin_config();

    return postbag_admin_vacuum(&c, NULL, NULL, NULL);
}

enum lock { UNLOCKED, POSIX_LOCK, OFD_LOCK };

/* Returns the lock that another process finds on a byte. */
static int lock_on(const char *suffix, off_t at)
{
    pid_t child = fork();

    if (child == 0) {
        struct flock lock = {.l_type = F_WRLCK, .l_start = at, .l_len = 1};

        assert_ok(fcntl(open(path_with(suffix), O_RDONLY), F_GETLK, &lock));
        if (lock.l_type == F_UNLCK)
            _exit(UNLOCKED);
        _exit(lock.l_pid == -1 ? OFD_LOCK : POSIX_LOCK);
    }
    int status = status_of(child);
    assert_true(WIFEXITED(status));
    return WEXITSTATUS(status);
}

static int descriptors(void)
{
    DIR *folder = opendir("/proc/self/fd");
    int count = 0;

    while (readdir(folder) != NULL)
        count++;
    assert_ok(closedir(folder));
    return count;
}

static int has_wal(void)
{
    return access(path_with("-wal"), F_OK) == 0;
}

static void read_with_second(void)
{
    second_open(t.path);
    assert_ok(second_exec("SELECT * FROM state"));
}

/* ---- a second copy ---- */

static void assert_take_turns(void)
{
    assert_ok(postbag_begin(w));
    assert_int_equal(second_exec("BEGIN IMMEDIATE"), SQLITE_BUSY);
    assert_ok(postbag_commit(w));
    assert_ok(second_exec("BEGIN IMMEDIATE; INSERT INTO state VALUES (1)"));
    assert_ok(sqlite3_busy_timeout(t.app, 0));
    sql_fails(t.app, "locked", "BEGIN IMMEDIATE");
    assert_ok(second_exec("COMMIT"));
    assert_ok(commit_on(w));
}

CASE(test_copy_that_comes_later_takes_turns_and_leaves_our_locks)
{
    open_used();
    read_with_second();
    assert_take_turns();
    assert_ok(postbag_begin(w));
    second_close();
    assert_true(has_wal());
    assert_int_equal(lock_on("-shm", WRITER), OFD_LOCK);
    assert_ok(postbag_commit(w));
}

CASE(test_copy_that_came_first_takes_turns)
{
    read_with_second();
    open_fresh();
    assert_take_turns();
    second_close();
    assert_ok(commit_on(w));
}

CASE(test_copy_keeps_its_locks_if_both_came_before_postbag)
{
    read_with_second();
    open_used();
    assert_take_turns();
    close_all();
    assert_true(has_wal());
    assert_int_equal(lock_on("", SHARED_FIRST), POSIX_LOCK);
    assert_int_equal(lock_on("-shm", IN_USE), POSIX_LOCK);
}

CASE(test_our_close_leaves_the_write_lock_of_the_copy)
{
    open_fresh();
    read_with_second();
    assert_ok(second_exec("BEGIN IMMEDIATE"));
    close_all();
    assert_int_equal(lock_on("-shm", WRITER), POSIX_LOCK);
    assert_int_equal(lock_on("", SHARED_FIRST), POSIX_LOCK);
}

CASE(test_copy_is_found_behind_the_locks_of_another_process)
{
    int ready[2];
    char byte;

    assert_ok(pipe(ready));
    pid_t other = fork();
    if (other == 0) {
        assert_ok(prctl(PR_SET_PDEATHSIG, SIGKILL));
        open_used();
        _exit(write(ready[1], "", 1) == 1 ? pause() : 1);
    }
    assert_int_equal(read(ready[0], &byte, 1), 1);
    open_fresh();
    read_with_second();
    close_all();
    assert_ok(kill(other, SIGKILL));
    (void)status_of(other);
    assert_int_equal(lock_on("", SHARED_FIRST), POSIX_LOCK);
    assert_int_equal(lock_on("-shm", IN_USE), POSIX_LOCK);
}

CASE(test_reopening_beside_a_copy_needs_no_more_descriptors)
{
    int count = 0;

    read_with_second();
    for (int i = 0; i < 8; i++) {
        open_fresh();
        assert_take_turns();
        close_all();
        /* The copy's last close deletes the -shm file. */
        if (i % 2 == 1) {
            second_close();
            read_with_second();
        }
        if (i == 3)
            count = descriptors();
    }
    assert_int_equal(descriptors(), count);
}

CASE(test_vacuum_waits_only_while_the_copy_is_open)
{
    read_with_second();
    assert_int_equal(vacuum(), POSTBAG_EBUSY);
    assert_int_equal(lock_on("", SHARED_FIRST), POSIX_LOCK);
    second_close();
    assert_ok(vacuum());
}

CASE(test_single_process_locks_a_copy_out)
{
    for (int is_used = 1; is_used >= 0; is_used--) {
        open_app("unix-excl");
        if (is_used)
            sql_run(t.app, "SELECT * FROM state");
        w = writer_on(t.app);
        second_open(t.path);
        assert_int_equal(second_exec("SELECT * FROM state"), SQLITE_BUSY);
        second_close();
        assert_ok(commit_on(w));
        close_all();
        assert_int_equal(lock_on("", SHARED_FIRST), UNLOCKED);
    }
}

CASE(test_copy_that_came_first_locks_single_process_out)
{
    struct postbag_admin_config c = admin_config();
    struct postbag_admin *a;

    read_with_second();
    c.single_process = 1;
    assert_int_equal(postbag_admin_open(&a, &c, NULL), POSTBAG_EBUSY);
    assert_int_equal(lock_on("", SHARED_FIRST), POSIX_LOCK);
}

/* ---- the problem second_sqlite ---- */

static int reports_second_copy(void)
{
    struct postbag_stats stats = {.struct_size = sizeof(stats)};
    struct postbag *engine;
    const struct postbag_config c = {.struct_size = sizeof(c),
        .db_path = t.path,
        .port = port,
        .run_dir = "none",
        .transport = &fake_transport_new()->base};

    read_with_second();
    assert_ok(postbag_open(&engine, &c, NULL));
    assert_ok(postbag_stats(engine, &stats));
    postbag_close(engine);
    return stats.second_sqlite.count != 0;
}

CASE(test_copy_that_respects_our_locks_is_no_problem)
{
    assert_false(reports_second_copy());
}

CASE(test_copy_is_reported_if_the_port_claims_no_locks)
{
    static struct postbag_port lacking;

    lacking = *port;
    lacking.claim_locks = NULL;
    port = &lacking;
    assert_true(reports_second_copy());
}

CASE(test_copy_is_reported_if_sqlite_lacks_the_call)
{
    sqlite3_vfs_find("unix")->xSetSystemCall = NULL;
    assert_true(reports_second_copy());
}

static int refuse(sqlite3_vfs *vfs, const char *name, sqlite3_syscall_ptr call)
{
    (void)vfs, (void)name, (void)call;
    return SQLITE_NOTFOUND;
}

CASE(test_locks_are_unchanged_if_sqlite_refuses_the_hook)
{
    sqlite3_vfs_find("unix")->xSetSystemCall = refuse;
    open_fresh();
    assert_ok(postbag_begin(w));
    assert_int_equal(lock_on("-shm", WRITER), POSIX_LOCK);
    assert_ok(postbag_commit(w));
    assert_true(reports_second_copy());
}

/* ---- healthy programs ---- */

static void assert_closes_cleanly(int count)
{
    close_all();
    assert_false(has_wal());
    assert_int_equal(lock_on("", SHARED_FIRST), UNLOCKED);
    assert_int_equal(descriptors(), count);
}

CASE(test_last_close_checkpoints_and_leaves_no_lock_or_descriptor)
{
    int count = descriptors();

    open_used();
    assert_ok(commit_on(w));
    assert_closes_cleanly(count);
    open_fresh();
    assert_closes_cleanly(count);
    assert_ok(vacuum());
    assert_int_equal(descriptors(), count);
}

CASE(test_transactions_from_before_the_claim_release_their_locks)
{
    int count = descriptors();
    sqlite3 *reading = tempdb_connect(&t);
    sqlite3 *writing = tempdb_connect(&t);

    sql_run(writing, "INSERT INTO state VALUES (1)");
    sql_run(reading, "BEGIN; SELECT * FROM state");
    sql_run(writing, "BEGIN IMMEDIATE; INSERT INTO state VALUES (2)");
    open_fresh();
    sql_run(writing, "COMMIT");
    sql_run(reading, "COMMIT");
    for (off_t at = WRITER; at < IN_USE; at++)
        assert_int_equal(lock_on("-shm", at), UNLOCKED);
    assert_ok(commit_on(w));
    assert_ok(sqlite3_close(reading) || sqlite3_close(writing));
    assert_closes_cleanly(count);
}

CASE(test_reading_admin_beside_an_older_connection_leaves_nothing_behind)
{
    const struct postbag_admin_config c = admin_config();
    struct postbag_admin *a;
    int count = descriptors();

    t.app = tempdb_connect(&t);
    assert_ok(postbag_admin_open(&a, &c, NULL));
    postbag_admin_close(a);
    sql_run(t.app, "INSERT INTO state VALUES (1)");
    assert_closes_cleanly(count);
}

CASE(test_rollback_journal_from_before_a_refused_open_still_commits)
{
    const struct postbag_admin_config c = admin_config();

    open_app(NULL);
    sql_run(t.app, "PRAGMA journal_mode = DELETE; BEGIN IMMEDIATE;"
                   "INSERT INTO state VALUES (1)");
    assert_int_equal(postbag_admin_init(&c, 0, NULL), POSTBAG_EBUSY);
    sql_run(t.app, "COMMIT");
    assert_int_equal(lock_on("", SHARED_FIRST - 1), UNLOCKED);
    assert_int_equal(lock_on("", SHARED_FIRST), UNLOCKED);
}

CASE(test_stray_closes_drop_no_lock)
{
    sqlite3 *unlocked;

    open_used();
    assert_ok(postbag_begin(w));
    assert_ok(close(open(path_with(""), O_RDONLY)));
    assert_ok(close(open(path_with("-shm"), O_RDONLY)));
    assert_ok(
        sqlite3_open_v2(t.path, &unlocked, SQLITE_OPEN_READONLY, "unix-none"));
    assert_ok(sqlite3_close(unlocked));
    assert_int_equal(lock_on("", SHARED_FIRST), OFD_LOCK);
    assert_int_equal(lock_on("-shm", WRITER), OFD_LOCK);
    assert_ok(postbag_commit(w));
}

CASE(test_other_databases_keep_their_posix_locks)
{
    sqlite3 *other;

    open_fresh();
    int count = descriptors();
    assert_ok(sqlite3_open(path_with("2"), &other));
    sql_run(other, "PRAGMA journal_mode = WAL; BEGIN; CREATE TABLE x(y)");
    assert_int_equal(lock_on("2", SHARED_FIRST), POSIX_LOCK);
    assert_int_equal(lock_on("2-shm", WRITER), POSIX_LOCK);
    assert_ok(sqlite3_close(other));
    assert_int_equal(descriptors(), count);
}

CASE(test_closed_standard_streams_do_not_become_the_database)
{
    t.app = tempdb_connect(&t);
    assert_ok(close(STDIN_FILENO) || close(STDOUT_FILENO));
    w = writer_on(t.app);
    assert_int_equal(write(STDIN_FILENO, "x", 1), -1);
    assert_int_equal(write(STDOUT_FILENO, "x", 1), -1);
}

static void *come_and_go(void *arg)
{
    for (int i = 0; i < 15; i++) {
        sqlite3 *db;

        assert_ok(sqlite3_open(t.path, &db));
        assert_ok(sqlite3_busy_timeout(db, 60000));
        struct postbag_writer *writer = writer_on(db);
        assert_ok(commit_on(writer));
        postbag_writer_close(writer);
        assert_ok(sqlite3_close(db));
    }
    return arg;
}

CASE(test_threads_open_and_close_connections_at_once)
{
    pthread_t threads[4];
    int count = descriptors();

    for (size_t i = 0; i < COUNT(threads); i++)
        assert_ok(pthread_create(&threads[i], NULL, come_and_go, NULL));
    for (size_t i = 0; i < COUNT(threads); i++)
        assert_ok(pthread_join(threads[i], NULL));
    open_fresh();
    assert_int_equal(sql_get(t.app, "SELECT count(*) FROM outbox"), 60);
    assert_closes_cleanly(count);
}

CASE(test_read_only_connection_that_closes_last_keeps_the_wal)
{
    sqlite3 *reader;

    open_fresh();
    assert_ok(sqlite3_open_v2(t.path, &reader, SQLITE_OPEN_READONLY, NULL));
    assert_int_equal(sql_get(reader, "SELECT count(*) FROM outbox"), 0);
    close_all();
    assert_ok(sqlite3_close(reader));
    assert_true(has_wal());
}

/* ---- a deleted -shm file ---- */

/* Commits one message, deletes the -shm file, and lets another process commit one. */
static void commit_around_deletion(void (*open_all)(void))
{
    int turn[2];
    char byte;

    assert_ok(pipe(turn));
    pid_t other = fork();
    if (other == 0) {
        assert_ok(close(turn[1]));
        assert_int_equal(read(turn[0], &byte, 1), 1);
        open_fresh();
        _exit(commit_on(w));
    }
    open_all();
    assert_ok(commit_on(w));
    assert_ok(unlink(path_with("-shm")));
    assert_int_equal(write(turn[1], "", 1), 1);
    assert_ok(status_of(other));
}

static void assert_messages(int count)
{
    open_fresh();
    assert_int_equal(sql_get(t.app, "SELECT count(*) FROM outbox"), count);
}

CASE(test_close_of_a_writer_keeps_the_commits_of_others)
{
    commit_around_deletion(open_used);
    close_all();
    assert_messages(2);
}

CASE(test_close_without_the_hook_keeps_the_commits_of_others)
{
    sqlite3_vfs_find("unix")->xSetSystemCall = NULL;
    commit_around_deletion(open_used);
    close_all();
    assert_messages(2);
}

CASE(test_plain_connection_keeps_the_commits_of_others)
{
    commit_around_deletion(open_fresh);
    sqlite3 *plain = tempdb_connect(&t);
    close_all();
    assert_int_equal(sqlite3_wal_checkpoint_v2(
                         plain, "main", SQLITE_CHECKPOINT_TRUNCATE, NULL, NULL),
        SQLITE_BUSY);
    assert_ok(sqlite3_close(plain));
    assert_messages(2);
}

CASE(test_close_saves_the_commits_of_a_deleted_wal)
{
    open_fresh();
    assert_ok(commit_on(w));
    assert_ok(unlink(path_with("-shm")) || unlink(path_with("-wal")));
    close_all();
    assert_messages(1);
}

/* ---- fork ---- */

CASE(test_child_keeps_no_lock_of_a_parent_that_was_killed)
{
    int alive[2];
    int ready[2];
    char byte;

    assert_ok(pipe(alive) || pipe(ready));
    pid_t parent = fork();
    if (parent == 0) {
        assert_ok(close(alive[1]));
        open_used();
        assert_ok(postbag_begin(w));
        if (fork() == 0)
            _exit(write(ready[1], "", 1) != 1 || read(alive[0], &byte, 1) != 0);
        (void)raise(SIGKILL);
    }
    assert_int_equal(read(ready[0], &byte, 1), 1);
    (void)status_of(parent);
    assert_int_equal(lock_on("-shm", WRITER), UNLOCKED);
    assert_ok(vacuum());
}

static int idle_alive[2];
static int idle_ready[2];

static void fork_idle_child(void)
{
    char byte;

    if (fork() == 0)
        _exit(close(idle_ready[1]) || read(idle_alive[0], &byte, 1) != 0);
}

/* Runs `start` in a process that is then killed.  Returns once the children that it
 * has left with fork_idle_child are running. */
static void kill_after(void (*start)(void))
{
    char byte;

    assert_ok(pipe(idle_alive) || pipe(idle_ready));
    pid_t parent = fork();
    if (parent == 0) {
        assert_ok(close(idle_alive[1]));
        start();
        (void)raise(SIGKILL);
    }
    assert_ok(close(idle_ready[1]));
    assert_int_equal(read(idle_ready[0], &byte, 1), 0);
    assert_int_equal(WTERMSIG(status_of(parent)), SIGKILL);
}

static enum postbag_outcome run_nothing(
    void *ctx, const struct postbag_command *cmd, struct postbag_writer *writer)
{
    (void)ctx, (void)cmd, (void)writer;
    return POSTBAG_DONE;
}

static void wait_for_lock_on(const char *suffix)
{
    for (int ms = 0;
         access(path_with(suffix), F_OK) != 0 || lock_on(suffix, 0) == UNLOCKED;
         ms++) {
        assert_true(ms < 20000);
        (void)usleep(1000);
    }
}

static void start_firmware(void)
{
    const struct postbag_action action = {
        .struct_size = sizeof(action), .run = run_nothing};
    const struct postbag_config c = {.struct_size = sizeof(c),
        .db_path = t.path,
        .port = port,
        .run_dir = "none",
        .transport = &fake_transport_new()->base,
        .inbound = &fake_transport_new()->base};
    struct postbag *engine;

    assert_ok(postbag_open(&engine, &c, NULL));
    assert_ok(postbag_on(engine, "commands", "cmd/#", run_nothing, NULL));
    assert_ok(postbag_on_action(engine, "dose", &action));
    assert_ok(postbag_start(engine));
    wait_for_lock_on("-relay-main");
    wait_for_lock_on("-housekeeper");
    assert_int_not_equal(lock_on("-actions", SHARED_FIRST), UNLOCKED);
    fork_idle_child();
}

CASE(test_child_keeps_no_lock_file_of_killed_firmware)
{
    kill_after(start_firmware);
    assert_int_equal(lock_on("-relay-main", 0), UNLOCKED);
    assert_int_equal(lock_on("-housekeeper", 0), UNLOCKED);
    assert_int_equal(lock_on("-actions", SHARED_FIRST), UNLOCKED);
}

enum { RACED_LOCKS = 400 };

static void *lock_many(void *is_done)
{
    for (int i = 0; i < RACED_LOCKS; i++) {
        struct postbag_lock *l;
        char path[200];

        (void)snprintf(path, sizeof(path), "%s-%d", t.path, i);
        assert_ok(port->lock_file(port->ctx, path, &l));
    }
    *(atomic_int *)is_done = 1;
    return NULL;
}

static void fork_beside_locking(void)
{
    atomic_int is_done = 0;
    pthread_t thread;

    assert_ok(pthread_create(&thread, NULL, lock_many, &is_done));
    for (int i = 0; i < 50 && !is_done; i++)
        fork_idle_child();
    assert_ok(pthread_join(thread, NULL));
}

CASE(test_child_keeps_no_lock_that_another_thread_was_taking)
{
    atomic_int is_done = 0;

    kill_after(fork_beside_locking);
    (void)lock_many(&is_done);
}

CASE(test_child_keeps_a_file_that_has_got_the_number_of_a_lock)
{
    struct postbag_lock *l;
    int fd = open("/dev/null", O_RDONLY);

    assert_ok(close(fd));
    assert_ok(port->lock_file(port->ctx, path_with("-lock"), &l));
    assert_int_equal(dup2(STDERR_FILENO, fd), fd);
    pid_t child = fork();
    if (child == 0)
        _exit(fcntl(fd, F_GETFD) < 0);
    assert_ok(status_of(child));
}

CASE(test_child_that_frees_an_inherited_lock_leaves_it_to_its_parent)
{
    struct postbag_lock *l;

    assert_ok(port->lock_file(port->ctx, path_with("-lock"), &l));
    pid_t child = fork();
    if (child == 0) {
        port->unlock_file(port->ctx, l);
        _exit(0);
    }
    assert_ok(status_of(child));
    assert_int_equal(lock_on("-lock", 0), OFD_LOCK);
}

CASE(test_child_with_its_own_connection_marks_the_database_as_in_use)
{
    int turn[2];
    char byte;

    open_fresh();
    assert_ok(pipe(turn));
    pid_t child = fork();
    if (child == 0) {
        sql_run(tempdb_connect(&t), "INSERT INTO state VALUES (1)");
        assert_int_equal(write(turn[1], "", 1), 1);
        assert_ok(prctl(PR_SET_PDEATHSIG, SIGKILL));
        (void)pause();
    }
    assert_int_equal(read(turn[0], &byte, 1), 1);
    close_all();
    int has_kept_wal = has_wal();
    assert_ok(kill(child, SIGKILL));
    assert_true(has_kept_wal);
}

CASE(test_programs_that_start_in_a_transaction_leave_its_lock)
{
    open_fresh();
    assert_ok(postbag_begin(w));
    /* NOLINTNEXTLINE(cert-env33-c): the command line is our own */
    assert_ok(system("! ls -l /proc/self/fd | grep gw.db"));
    pid_t child = fork();
    if (child == 0) /* as a destructor would, against the manual */
        _exit(sqlite3_exec(t.app, "ROLLBACK", NULL, NULL, NULL));
    assert_ok(status_of(child));
    assert_int_equal(lock_on("-shm", WRITER), OFD_LOCK);
    assert_ok(postbag_commit(w));
}

CASE(test_daemon_that_opens_again_is_protected)
{
    open_fresh();
    close_all();
    pid_t child = fork();
    if (child == 0) {
        for (int fd = STDERR_FILENO + 1; fd < 64; fd++)
            (void)close(fd);
        open_used();
        read_with_second();
        assert_take_turns();
        _exit(0);
    }
    assert_ok(status_of(child));
}

static void use_sqlite(void)
{
    sqlite3 *db;

    assert_ok(sqlite3_open(path_with("2"), &db));
    sql_run(db, "PRAGMA user_version");
    assert_ok(sqlite3_close(db));
}

CASE(test_fork_handlers_of_the_application_may_use_sqlite)
{
    assert_ok(pthread_atfork(use_sqlite, use_sqlite, NULL));
    open_fresh();
    assert_int_equal(lock_on("", SHARED_FIRST), OFD_LOCK);
}

/* ---- other hooks ---- */

static int (*real_fcntl)(int fd, int command, ...);
static int (*real_close)(int fd);
static atomic_int fcntls, closes;

static int count_fcntl(int fd, int command, ...)
{
    va_list rest;

    va_start(rest, command);
    void *argument = va_arg(rest, void *);
    va_end(rest);
    fcntls++;
    return real_fcntl(fd, command, argument);
}

static int count_close(int fd)
{
    closes++;
    return real_close(fd);
}

CASE(test_hook_that_was_there_first_still_gets_the_calls)
{
    sqlite3_vfs *vfs = sqlite3_vfs_find("unix");

    real_fcntl = (int (*)(int, int, ...))vfs->xGetSystemCall(vfs, "fcntl");
    real_close = (int (*)(int))vfs->xGetSystemCall(vfs, "close");
    assert_ok(
        vfs->xSetSystemCall(vfs, "fcntl", (sqlite3_syscall_ptr)count_fcntl) ||
        vfs->xSetSystemCall(vfs, "close", (sqlite3_syscall_ptr)count_close));
    open_fresh();
    fcntls = closes = 0;
    use_sqlite();
    assert_true(fcntls > 0 && closes > 0);
    read_with_second();
    fcntls = 0;
    assert_take_turns();
    assert_true(fcntls > 0);
}

static void put_in_plugin(void)
{
    void *plugin = dlopen(LOCKS_PLUGIN, RTLD_NOW);
    int (*put)(sqlite3 *);

    assert_non_null(plugin);
    *(void **)&put = dlsym(plugin, "plugin_put");
    assert_ok(put(t.app));
    assert_ok(dlclose(plugin));
}

CASE(test_host_keeps_its_sqlite_after_it_has_unloaded_a_plugin)
{
    int count = descriptors();

    t.app = tempdb_connect(&t);
    for (int i = 0; i < 2; i++) {
        put_in_plugin();
        use_sqlite();
        sql_run(t.app, "BEGIN IMMEDIATE");
        assert_int_equal(lock_on("-shm", WRITER), OFD_LOCK);
        sql_run(t.app, "COMMIT");
    }
    assert_closes_cleanly(count);
}

CASE(test_two_copies_of_postbag_share_one_sqlite)
{
    int count = descriptors();

    for (int i = 0; i < 2; i++) {
        open_used();
        put_in_plugin();
        assert_ok(commit_on(w));
        assert_closes_cleanly(count);
    }
}

int main(void)
{
    return run_cases();
}
