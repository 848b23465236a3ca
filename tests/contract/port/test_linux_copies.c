/* SPDX-License-Identifier: MIT */
/* ctest: prove asan threads */
/* Tests that a second copy of SQLite, which opens the database beside busy firmware,
 * leaves the file whole.  Each sync of the firmware takes 20 ms.  The transport is a
 * mock. */
#include <poll.h>
#include <pthread.h>
#include <sys/wait.h>
#include <unistd.h>

#include "fake_transport.h"
#include "postbag/linux.h"
#include "second_copy.h"
#include "tempdb.h"

enum { SYNC_MS = 20, COMMITS = 12, VISITS = 6 };
enum way { POSTBAG_COMMIT, OWN_COMMIT, PLAIN_SQL };

static struct tempdb t;
static struct postbag_writer *w;
static enum way way;

/* This replaces the C library's function for the firmware's SQLite. */
int fdatasync(int fd)
{
    (void)fd;
    return poll(NULL, 0, SYNC_MS);
}

static int wait_briefly(void *arg, int tries)
{
    (void)arg;
    (void)poll(NULL, 0, 1);
    return tries < 20000;
}

static void commit_one(void)
{
    if (way == POSTBAG_COMMIT)
        assert_ok(postbag_begin(w));
    else
        sql_run(t.app, "BEGIN IMMEDIATE");
    sql_run(t.app, "INSERT INTO state VALUES ('firmware', randomblob(900))");
    if (way == PLAIN_SQL)
        sql_run(t.app, "INSERT INTO outbox(topic, payload) VALUES ('t', '')");
    else
        assert_ok(postbag_put_text(w, "t", ""));
    if (way == POSTBAG_COMMIT)
        assert_ok(postbag_commit(w));
    else
        sql_run(t.app, "COMMIT");
}

static void *firmware(void *arg)
{
    for (int i = 0; i < COMMITS; i++) {
        commit_one();
        (void)poll(NULL, 0, 2);
    }
    return arg;
}

static void visit(void)
{
    second_open(t.path);
    assert_ok(second.busy_handler(second.db, wait_briefly, NULL));
    assert_ok(
        second_exec("INSERT INTO state VALUES ('driver', randomblob(900))"));
    second_close();
}

/* In every other run, the firmware's connection is there before Postbag. */
static void run_device(const struct postbag_port *port, int run)
{
    struct postbag *engine;
    pthread_t thread;
    const struct postbag_config c = {.struct_size = sizeof(c),
        .db_path = t.path,
        .port = port,
        .run_dir = "none",
        .transport = &fake_transport_new()->base};

    if (run % 2 == 0)
        t.app = tempdb_connect(&t);
    assert_ok(postbag_open(&engine, &c, NULL));
    if (run % 2 == 1)
        t.app = tempdb_connect(&t);
    assert_ok(sqlite3_busy_handler(t.app, wait_briefly, NULL));
    sql_run(t.app, "PRAGMA synchronous = FULL; CREATE TABLE state(who, what)");
    const struct postbag_writer_config writer = {.struct_size = sizeof(writer),
        .db = t.app,
        .port = port,
        .engine = engine,
        .allow_no_busy_timeout = 1};
    assert_ok(postbag_writer_open(&w, &writer, NULL));
    assert_ok(postbag_start(engine));
    assert_ok(pthread_create(&thread, NULL, firmware, NULL));
    for (int i = 0; i < VISITS; i++) {
        (void)poll(NULL, 0, 1 + (7 * run + 11 * i) % (2 * SYNC_MS));
        visit();
    }
    assert_ok(pthread_join(thread, NULL));
    postbag_writer_close(w);
    assert_ok(sqlite3_close(t.app));
    postbag_close(engine);
}

static void assert_whole(void)
{
    t.app = tempdb_connect(&t);
    assert_string_equal(sql_text(t.app, "PRAGMA integrity_check"), "ok");
    assert_int_equal(
        sql_get(t.app, "SELECT count(*) FROM state"), COMMITS + VISITS);
    assert_int_equal(sql_get(t.app, "SELECT count(*) FROM outbox"), COMMITS);
}

/* Each run is a child, because damage can end a process with SIGBUS. */
static int count_whole(const struct postbag_port *port, int runs)
{
    int whole = 0;

    for (int run = 0; run < runs; run++) {
        int status;

        tempdb_make_tables(&t);
        pid_t child = fork();
        if (child == 0) {
            assert_ok(setenv("CMOCKA_TEST_ABORT", "1", 1));
            (void)alarm(60);
            run_device(port, run);
            assert_whole();
            _exit(0);
        }
        assert_int_equal(waitpid(child, &status, 0), child);
        whole += status == 0;
        tempdb_remove(&t);
    }
    print_message("%d of %d files are whole\n", whole, runs);
    return whole;
}

static void assert_all_whole(enum way how)
{
    int runs = SIZED(2, 30);

    way = how;
    assert_int_equal(count_whole(postbag_linux_port(), runs), runs);
}

PLAIN_CASE(test_file_is_whole_with_postbag_commit)
{
    assert_all_whole(POSTBAG_COMMIT);
}

PLAIN_CASE(test_file_is_whole_with_a_put_and_the_firmwares_own_commit)
{
    assert_all_whole(OWN_COMMIT);
}

PLAIN_CASE(test_file_is_whole_with_plain_sql)
{
    assert_all_whole(PLAIN_SQL);
}

int main(void)
{
    return run_cases();
}
