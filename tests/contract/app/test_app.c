/* SPDX-License-Identifier: MIT */
/* ctest: quick asan */
/* Tests postbag/app.h against mosquitto. */
#include <sqlite3.h>
#include <stdatomic.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <time.h>
#include <unistd.h>

#include "broker.h"
#include "postbag/app.h"
#include "tempdb.h"
#include "unit.h"

#define CASE(name) CASE_WITH(set_up, tear_down, name)

enum { LONG_MS = 60000 };

static struct tempdb t;
static struct postbag_app *app;
static struct postbag_config options;
static struct postbag_paho_config mqtt;
static struct postbag_app_config config;
static char nowhere[40];
static _Thread_local char last_line[256];
static atomic_int handled;

static void keep_line(void *ctx, const struct postbag_log_line *line)
{
    (void)ctx;
    (void)snprintf(last_line, sizeof(last_line), "%s", line->text);
}

static int set_up(void **state)
{
    (void)state;
    tempdb_make(&t);
    options = (struct postbag_config){
        .struct_size = sizeof(options), .log = keep_line, .run_dir = "none"};
    mqtt = (struct postbag_paho_config){.struct_size = sizeof(mqtt)};
    config = (struct postbag_app_config){
        .struct_size = sizeof(config), .options = &options, .mqtt = &mqtt};
    (void)snprintf(
        nowhere, sizeof(nowhere), "tcp://127.0.0.1:%d", broker_free_port());
    return 0;
}

static int tear_down(void **state)
{
    (void)state;
    tempdb_remove(&t);
    return 0;
}

static int open_at(const char *uri)
{
    return postbag_app_open(&app, t.path, uri, "gw7", &config);
}

static void commit(const char *topic)
{
    assert_ok(postbag_begin(app->writer));
    assert_ok(postbag_put_text(app->writer, topic, "x"));
    assert_ok(postbag_commit(app->writer));
}

static enum postbag_outcome handle(
    void *ctx, const struct postbag_command *cmd, struct postbag_writer *w)
{
    (void)ctx;
    (void)w;
    handled += strcmp(cmd->source, "/gateways/gw7") == 0;
    return POSTBAG_DONE;
}

static int subscribe(void *filter, struct postbag_app *opened)
{
    return postbag_on(opened->engine, "c", filter, handle, NULL);
}

CASE(test_app_sends_and_receives_over_tls)
{
    struct broker *b =
        broker_start_mosquitto(&(struct broker_options){.tls = 1});
    char filter[] = "cmd/#";

    mqtt.ca_file = broker_file(b, "ca.pem");
    config.setup = subscribe;
    config.setup_ctx = filter;
    assert_ok(open_at(broker_uri(b)));
    assert_string_equal(app->device, "gw7");
    /* The broker discards a command that arrives before the subscription.  So
       repeat the command until the handler has run. */
    const time_t end = time(NULL) + LONG_MS / 1000;
    while (handled == 0 && time(NULL) < end) {
        commit("cmd/a");
        assert_ok(postbag_drain(app->engine, LONG_MS));
    }
    assert_true(handled > 0);
    assert_true(broker_wait(b, "as gw7-commands ", 1));
    assert_ok(postbag_app_close(app, LONG_MS));
    broker_stop(b);
}

CASE(test_sqlite_connection_is_set_up_from_the_options)
{
    struct stat wal;
    char path[160];

    options.single_process = options.sector_padding = 1;
    assert_ok(open_at(nowhere));
    assert_int_equal(sql_get(app->db, "PRAGMA synchronous"), 2);
    assert_int_equal(sql_get(app->db, "PRAGMA wal_autocheckpoint"), 0);
    commit("t");
    assert_int_equal(postbag_app_close(app, 20), POSTBAG_EAGAIN);
    assert_has(last_line, "stay queued");
    (void)snprintf(path, sizeof(path), "%s-wal", t.path);
    assert_ok(stat(path, &wal));
    assert_true(wal.st_size > 0);
}

CASE(test_other_users_cannot_read_a_new_database)
{
    const mode_t mask = umask(022);
    struct stat file;

    assert_ok(open_at(nowhere));
    assert_int_equal(umask(mask), 022);
    assert_ok(postbag_app_close(app, 0));
    assert_ok(stat(t.path, &file));
    assert_int_equal(file.st_mode & 0777, 0640);
}

/* Rewrites a table of 200 kB in 60 commits. */
static int migrate(void *wal, struct postbag_app *opened)
{
    char path[160];

    sql_run(opened->db, "CREATE TABLE t(n PRIMARY KEY, x)");
    for (int i = 0; i < 60; i++)
        sql_run(opened->db, "REPLACE INTO t VALUES (1, randomblob(200000))");
    (void)snprintf(path, sizeof(path), "%s-wal", t.path);
    return stat(path, wal);
}

CASE(test_commits_in_the_setup_function_keep_the_wal_small)
{
    struct stat wal;

    config.setup = migrate;
    config.setup_ctx = &wal;
    assert_ok(open_at(nowhere));
    assert_int_equal(sql_get(app->db, "PRAGMA wal_autocheckpoint"), 0);
    assert_ok(postbag_app_close(app, 0));
    assert_in_range(wal.st_size, 1, 2 << 20);
}

static int choose_checkpoints(void *ctx, struct postbag_app *opened)
{
    (void)ctx;
    return sqlite3_wal_autocheckpoint(opened->db, 1000);
}

CASE(test_checkpoints_that_the_setup_function_chose_stay_on)
{
    config.setup = choose_checkpoints;
    assert_ok(open_at(nowhere));
    assert_int_equal(sql_get(app->db, "PRAGMA wal_autocheckpoint"), 1000);
    assert_ok(postbag_app_close(app, 0));
}

CASE(test_app_close_reports_an_uncommitted_transaction)
{
    assert_ok(open_at(nowhere));
    assert_ok(postbag_begin(app->writer));
    assert_ok(postbag_put_text(app->writer, "t", "x"));
    assert_int_equal(postbag_app_close(app, LONG_MS), POSTBAG_ESTATE);
    assert_has(last_line, "not committed");
}

CASE(test_app_close_reports_an_unfinished_write_statement)
{
    sqlite3_stmt *s;

    assert_ok(open_at(nowhere));
    sql_run(app->db, "CREATE TABLE t(x)");
    assert_ok(sqlite3_prepare_v2(
        app->db, "INSERT INTO t VALUES (1) RETURNING x", -1, &s, NULL));
    assert_int_equal(sqlite3_step(s), SQLITE_ROW);
    assert_int_equal(postbag_app_close(app, 0), POSTBAG_ESTATE);
    assert_ok(sqlite3_finalize(s));
}

/* A forked child lacks Paho's threads, so it could never connect.  That is why
   postbag_app_open must fail in the child. */
CASE(test_forked_child_cannot_create_a_transport_or_close_the_app)
{
    pid_t child;
    int status;

    options.start_jitter_ms = 86400000;
    assert_ok(open_at(nowhere));
    mqtt.uri = nowhere;
    child = fork();
    if (child == 0) {
        (void)alarm(20);
        _exit(postbag_paho_new(&options.transport, &mqtt, NULL) !=
                  POSTBAG_ESTATE ||
              postbag_app_close(app, 0) != POSTBAG_ESTATE);
    }
    assert_int_equal(waitpid(child, &status, 0), child);
    assert_int_equal(status, 0);
    assert_ok(postbag_app_close(app, 0));
}

static void assert_refused(int err, const char *cause)
{
    assert_int_equal(err, POSTBAG_EINVAL);
    assert_has(last_line, cause);
    assert_null(app);
    assert_ok(postbag_app_close(app, 0));
}

CASE(test_app_open_logs_the_cause_of_its_failure)
{
    char filter[] = "#/a";

    assert_refused(open_at("ftp://127.0.0.1"), "uri");
    assert_refused(open_at(NULL), "uri");
    assert_refused(
        postbag_app_open(&app, NULL, nowhere, "gw7", &config), "db_path");
    assert_refused(
        postbag_app_open(&app, t.path, nowhere, NULL, &config), "device");
    config.setup = subscribe;
    config.setup_ctx = filter;
    assert_refused(open_at(nowhere), "setup");
    options.window = 100000;
    assert_refused(open_at(nowhere), "window");
    options.struct_size = 0;
    assert_int_equal(open_at(nowhere), POSTBAG_EVERSION);
}

int main(void)
{
    (void)unsetenv("http_proxy");
    (void)unsetenv("https_proxy");
    return run_cases();
}
