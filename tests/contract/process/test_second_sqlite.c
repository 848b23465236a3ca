/* SPDX-License-Identifier: MIT */
/* Tests that the engine reports a second copy of SQLite in its process, and nothing
 * else as one.  The port does not claim the locks, so the copy does not respect them.
 * The transport and the clock are mocks. */
#include <fcntl.h>
#include <poll.h>
#include <sys/wait.h>
#include <unistd.h>

#include "command_fixture.h"
#include "second_copy.h"

#define CASE(name) CASE_OF(begin, end, struct engine_fixture *d, name)
#define ERROR_TEXT "second copy of SQLite"

enum { MINUTE_MS = 60000 };

static char health[2048];
static int readings, looks;

static void record(void *ctx, const struct fake_sent *s)
{
    (void)ctx;
    readings += strcmp(s->topic, "t") == 0;
    if (strcmp(s->topic, "h") == 0)
        (void)snprintf(health, sizeof(health), "%.*s", (int)s->payload_len,
            (const char *)s->frame->payload);
}

static int count_looks(void *ctx, struct postbag_guard *g,
    const volatile uint32_t *version, uint32_t expected)
{
    looks += version == NULL && expected != 0;
    return postbag_linux_port()->guard_check(ctx, g, version, expected);
}

static int begin(void **state)
{
    (void)set_up(state);
    struct engine_fixture *d = *state;

    d->port.claim_locks = NULL;
    d->sim.port.guard_new = d->port.guard_new;
    d->sim.port.guard_check = count_looks;
    d->sim.port.guard_free = d->port.guard_free;
    d->c.health_topic = "h";
    d->out->on_send = record;
    health[0] = '\0';
    readings = looks = 0;
    return 0;
}

static int end(void **state)
{
    second_close();
    return tear_down(state);
}

static void run_in_second(const char *sql)
{
    assert_ok(second_exec(sql));
}

static void read_with_second(const struct engine_fixture *d)
{
    second_open(d->t.path);
    run_in_second("SELECT * FROM sqlite_schema");
}

static void close_app(struct engine_fixture *d)
{
    assert_ok(sqlite3_close(d->t.app));
    d->t.app = NULL;
}

static sqlite3 *read_with_vfs(const char *path, const char *vfs)
{
    sqlite3 *db;

    assert_ok(sqlite3_open_v2(path, &db, SQLITE_OPEN_READWRITE, vfs));
    assert_true(sql_get(db, "SELECT count(*) FROM sqlite_schema") > 0);
    return db;
}

/* Like step_ms, but the engine may have stopped for a fault of the storage. */
static void pass_s(struct engine_fixture *d, int seconds)
{
    for (int64_t next_us; seconds > 0; seconds--) {
        d->sim.mono_us += 1000000;
        int err = postbag_step(d->p, &next_us);
        assert_true(err == POSTBAG_OK || err == POSTBAG_ESTORAGE);
    }
}

static void assert_reports(const struct engine_fixture *d, int count)
{
    assert_int_equal(times_logged(ERROR_TEXT), count);
    assert_int_equal(stats(d).second_sqlite.count, count);
}

/* ---- a second copy ---- */

CASE(test_copy_that_came_first_is_reported_at_the_open)
{
    close_app(d);
    read_with_second(d);
    open_logged(d);
    assert_reports(d, 1);
    assert_has(lines, "corrupt");
    assert_has(lines, "link only one SQLite");
    assert_has(lines, "postbag relay");
}

CASE(test_copy_that_comes_later_is_reported_once_and_stops_nothing)
{
    open_logged(d);
    pass_s(d, 30);
    assert_reports(d, 0);
    read_with_second(d);
    pass_s(d, 1);
    assert_reports(d, 1);
    put(d);
    step_ms(d, INT64_C(10) * MINUTE_MS);
    assert_int_equal(readings, 1);
    assert_int_equal(cursor(d), sql_get(d->t.app, "SELECT max(seq) FROM outbox"
                                                  " WHERE topic = 't'"));
    assert_has(health, "\"second_sqlite\":\"CRITICAL\"");
    assert_reports(d, 1);
}

/* Before Postbag's first start, the database has no -shm file. */
CASE(test_copy_is_reported_at_the_first_boot)
{
    tempdb_remove(&d->t);
    tempdb_make(&d->t);
    second_open(d->t.path);
    run_in_second("CREATE TABLE reading(n)");
    open_logged(d);
    run_in_second("SELECT * FROM reading");
    pass_s(d, 1);
    assert_reports(d, 1);
}

CASE(test_copy_that_comes_after_hours_is_reported_within_a_minute)
{
    open_logged(d);
    step_ms(d, INT64_C(120) * MINUTE_MS);
    read_with_second(d);
    pass_s(d, 60);
    assert_reports(d, 1);
}

CASE(test_copy_that_came_first_is_reported_with_single_process)
{
    close_app(d);
    read_with_second(d);
    d->c.single_process = 1;
    open_logged(d);
    assert_reports(d, 1);
}

CASE(test_copy_that_comes_later_is_reported_with_single_process)
{
    close_app(d);
    d->c.single_process = 1;
    open_logged(d);
    pass_s(d, 5);
    read_with_second(d);
    pass_s(d, 1);
    assert_reports(d, 1);
}

CASE(test_writer_on_the_second_copy_is_refused_with_a_remedy)
{
    struct postbag_writer *w;
    struct postbag_fault why;

    read_with_second(d);
    const struct postbag_writer_config c = {
        .struct_size = sizeof(c), .db = second.db, .port = &d->port};
    assert_int_equal(postbag_writer_open(&w, &c, &why), POSTBAG_ESQLITE);
    assert_has(why.text, "link only one SQLite");
}

CASE(test_check_reports_the_copy)
{
    char command[512];
    char output[1024] = "";
    int status = 0;

    d->c.port = &d->port;
    d->c.run_dir = d->t.folder;
    open_logged(d);
    assert_ok(postbag_start(d->p));
    read_with_second(d);
    (void)snprintf(command, sizeof(command), "'%s' check '%s' --run-dir '%s'",
        POSTBAG_COMMAND, d->t.path, d->t.folder);
    for (int ms = 0; ms < HANG_MS && !strstr(output, ERROR_TEXT); ms += 200) {
        (void)poll(NULL, 0, 200);
        /* NOLINTNEXTLINE(cert-env33-c): the command line is our own */
        FILE *check = popen(command, "r");
        assert_non_null(check);
        output[fread(output, 1, sizeof(output) - 1, check)] = '\0';
        status = pclose(check);
    }
    assert_has(output, ERROR_TEXT);
    assert_int_equal(WEXITSTATUS(status), 2);
}

/* ---- the cost ---- */

CASE(test_looks_become_rare_and_are_not_made_in_the_firmwares_calls)
{
    open_logged(d);
    pass_s(d, 60);
    assert_in_range(looks, 55, 62);
    looks = 0;
    pass_s(d, 600);
    assert_in_range(looks, 9, 11);
    looks = 0;
    d->sim.mono_us += INT64_C(3600000000);
    struct postbag_writer *w = open_writer(d, NULL);
    assert_ok(postbag_end(w, postbag_begin(w) || postbag_put_text(w, "t", "")));
    postbag_writer_close(w);
    assert_int_equal(looks, 0);
}

CASE(test_idle_engine_does_not_wake_up_to_look)
{
    int64_t next_us;

    open_logged(d);
    step_ms(d, 20000);
    d->sim.mono_us += 5000000;
    assert_ok(postbag_step(d->p, &next_us));
    assert_true(next_us > d->sim.mono_us + 1000000);
}

/* ---- no false alarm ---- */

static void assert_quiet(struct engine_fixture *d)
{
    looks = 0;
    pass_s(d, 12);
    assert_true(looks > 0);
    assert_reports(d, 0);
}

CASE(test_diagnostic_read_is_no_second_copy)
{
    char path[200];

    open_logged(d);
    (void)snprintf(path, sizeof(path), "%s-shm", d->t.path);
    int reading = open(path, O_RDONLY | O_CLOEXEC);
    int writing = open(path, O_RDWR);
    assert_true(reading >= 0 && writing >= 0);
    assert_quiet(d);
    assert_ok(close(reading));
    assert_ok(close(writing));
}

CASE(test_forked_child_and_its_sqlite_are_no_second_copy)
{
    int ready[2];
    char byte;

    open_logged(d);
    assert_ok(pipe(ready));
    pid_t child = fork();
    if (child == 0) {
        (void)alarm(HANG_MS / 1000);
        read_with_second(d);
        _exit(write(ready[1], "", 1) == 1 ? pause() : 1);
    }
    assert_ok(close(ready[1]));
    assert_int_equal(read(ready[0], &byte, 1), 1);
    assert_quiet(d);
    assert_ok(kill(child, SIGKILL));
    assert_int_equal(waitpid(child, NULL, 0), child);
    assert_ok(close(ready[0]));
}

CASE(test_second_vfs_and_symbolic_link_are_no_second_copy)
{
    static sqlite3_vfs vfs;
    char link[200];

    open_logged(d);
    vfs = *sqlite3_vfs_find(NULL);
    vfs.zName = "second";
    assert_ok(sqlite3_vfs_register(&vfs, 0));
    (void)snprintf(link, sizeof(link), "%s/link.db", d->t.folder);
    assert_ok(symlink(d->t.path, link));
    sqlite3 *one = read_with_vfs(d->t.path, "second");
    sqlite3 *other = read_with_vfs(link, NULL);
    assert_quiet(d);
    assert_ok(sqlite3_close(one));
    assert_ok(sqlite3_close(other));
    assert_ok(sqlite3_vfs_unregister(&vfs));
}

/* SQLite defers closing a descriptor while another connection holds a lock. */
CASE(test_deferred_closes_are_no_second_copy)
{
    open_logged(d);
    sqlite3 *one = read_with_vfs(d->t.path, NULL);
    sqlite3 *other = read_with_vfs(d->t.path, NULL);
    assert_ok(sqlite3_close(one));
    assert_ok(sqlite3_close(other));
    assert_quiet(d);
}

CASE(test_unix_excl_is_no_second_copy)
{
    close_app(d);
    d->c.single_process = 1;
    open_logged(d);
    d->t.app = read_with_vfs(d->t.path, "unix-excl");
    assert_quiet(d);
}

/* The firmware's connection has opened the -shm file, and the engine shares it. */
CASE(test_unix_excl_after_a_plain_connection_is_no_second_copy)
{
    put(d);
    d->c.single_process = 1;
    open_logged(d);
    assert_quiet(d);
}

CASE(test_copy_on_another_database_is_harmless)
{
    char path[200];

    open_logged(d);
    (void)snprintf(path, sizeof(path), "%s2", d->t.path);
    second_open(path);
    run_in_second("PRAGMA journal_mode = WAL; CREATE TABLE reading(n)");
    assert_quiet(d);
}

static void replace_database(struct engine_fixture *d)
{
    char path[200];

    (void)snprintf(path, sizeof(path), "%s/new.db", d->t.folder);
    sql_run(d->t.app, "VACUUM INTO '%s'", path);
    assert_ok(rename(path, d->t.path));
}

/* SQLite takes the new file for another database, and opens the -shm file again. */
CASE(test_replaced_database_keeps_its_own_message)
{
    open_logged(d);
    step_ms(d, 2000);
    replace_database(d);
    sqlite3 *db = read_with_vfs(d->t.path, NULL);
    assert_quiet(d);
    assert_has(lines, "moved, deleted or replaced");
    assert_ok(sqlite3_close(db));
}

CASE(test_connection_from_before_a_replacement_is_no_second_copy)
{
    replace_database(d);
    open_logged(d);
    assert_quiet(d);
}

int main(void)
{
    return run_cases();
}
