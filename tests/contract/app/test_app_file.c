/* SPDX-License-Identifier: MIT */
/* ctest: asan */
/* Tests postbag_app_open_file and postbag_app_on against mosquitto.  Another
 * file, test_app_check.py, checks that their error messages match those of
 * `postbag relay --check`. */
#include <fcntl.h>
#include <malloc.h>
#include <pthread.h>
#include <sqlite3.h>
#include <stdatomic.h>
#include <unistd.h>

#include "broker.h"
#include "postbag/app.h"
#include "postbag/inbox.h"
#include "tempdb.h"
#include "unit.h"

#define CASE(name) CASE_WITH(set_up, tear_down, name)

#define SECRET "correct-horse-battery"
#define COMMANDS \
    "[consumer commands]\nfilter = gw/gw7/cmd/#\n" \
    "[consumer updates]\nfilter = gw/gw7/update\n"

enum { LONG_MS = 60000 };

static struct tempdb t;
static struct broker *broker;
static char path[160];
static struct postbag_app *app;
static struct postbag_config options;
static struct postbag_paho_config mqtt;
static struct postbag_app_config config;
static _Thread_local char lines[4096];
static atomic_int handled, asked;
static _Thread_local int watches_free, freed, freed_with_secret;

void __real_free(void *block);
void __wrap_free(void *block);

void __wrap_free(void *block)
{
    if (watches_free && block != NULL) {
        freed++;
        freed_with_secret += memmem(block, malloc_usable_size(block), SECRET,
                                 strlen(SECRET)) != NULL;
    }
    __real_free(block);
}

static void keep_line(void *ctx, const struct postbag_log_line *line)
{
    size_t len = strlen(lines);

    (void)ctx;
    (void)snprintf(lines + len, sizeof(lines) - len, "%s\n", line->text);
}

static int set_up(void **state)
{
    (void)state;
    tempdb_make(&t);
    (void)snprintf(path, sizeof(path), "%s.ini", t.path);
    broker = broker_start_mosquitto(NULL);
    options = (struct postbag_config){
        .struct_size = sizeof(options), .log = keep_line};
    mqtt = (struct postbag_paho_config){.struct_size = sizeof(mqtt)};
    config = (struct postbag_app_config){
        .struct_size = sizeof(config), .options = &options, .mqtt = &mqtt};
    handled = asked = 0;
    return 0;
}

static int tear_down(void **state)
{
    (void)state;
    broker_stop(broker);
    (void)unlink(path);
    tempdb_remove(&t);
    return 0;
}

/* Writes the configuration file.  The text `postbag` goes into the [postbag]
   section, and `rest` ends the file.  If `postbag` is one line, `rest` begins in
   line 7, which matters for the line numbers in error messages. */
static void write_file(const char *postbag, const char *rest)
{
    int fd = open(path, O_WRONLY | O_CREAT | O_TRUNC, 0600);

    assert_true(
        dprintf(fd,
            "[postbag]\ndb = %s\nrun_dir = none\n%s\n[mqtt]\nuri = %s\n%s\n",
            t.path, postbag, broker_uri(broker), rest) > 0);
    assert_ok(close(fd));
}

static int open_with(const char *postbag, const char *rest)
{
    lines[0] = '\0';
    write_file(postbag, rest);
    return postbag_app_open_file(&app, path, &config);
}

/* The device publishes the command to itself, through the broker. */
static void send_command(const char *topic)
{
    assert_ok(postbag_begin(app->writer));
    assert_ok(postbag_put_text(app->writer, topic, "x"));
    assert_ok(postbag_commit(app->writer));
    assert_ok(postbag_drain(app->engine, LONG_MS));
}

static void wait_for(const char *condition)
{
    for (int i = 0; i < LONG_MS / 5 && !sql_get(app->db, "%s", condition); i++)
        (void)usleep(5000);
    assert_true(sql_get(app->db, "%s", condition));
}

static enum postbag_outcome handle(
    void *ctx, const struct postbag_command *cmd, struct postbag_writer *w)
{
    const struct postbag_message reply = {.struct_size = sizeof(reply)};

    (void)ctx;
    if (cmd->response_topic != NULL &&
        postbag_reply(w, cmd, &reply, NULL) != POSTBAG_OK)
        return POSTBAG_REJECT;
    handled++;
    return POSTBAG_DONE;
}

static int with_section(void *name, struct postbag_app *opened)
{
    return postbag_app_on(opened, name, handle, NULL);
}

static int with_own(void *name, struct postbag_app *opened)
{
    return postbag_on(opened->engine, name, "gw/gw7/cmd/valve", handle, NULL);
}

static int with_own_and_pulled(void *name, struct postbag_app *opened)
{
    int err = postbag_app_on(opened, "updates", NULL, NULL);

    return err == POSTBAG_OK ? with_own(name, opened) : err;
}

static void use(int (*setup)(void *, struct postbag_app *), const char *name)
{
    config.setup = setup;
    config.setup_ctx = (void *)(uintptr_t)name;
}

/* ---- consumers ---- */

CASE(test_inbox_next_returns_the_commands_of_a_consumer_that_has_no_handler)
{
    struct postbag_command cmd = {.struct_size = sizeof(cmd)};

    use(with_section, "valve");
    assert_ok(open_with("reply_topics = res/#\nkeep_rows = 9",
        "client_id = gw7\ninbound_client_id = gw7-in\n" COMMANDS
        "[consumer valve]\nfilter = valve/+\nreply_topic = res/{topic:2}\n"
        "reply_priority = 2"));
    assert_string_equal(app->device, "gw7");
    assert_true(broker_wait(broker, "SUBACK to gw7-in", 1));
    send_command("gw/gw7/update");
    send_command("valve/a");
    wait_for("SELECT count(*) FROM outbox"
             " WHERE topic = 'res/a' AND priority = 2");
    assert_int_equal(handled, 1);
    assert_ok(postbag_inbox_next(app->writer, "updates", &cmd));
    assert_int_equal(
        postbag_app_on(app, "commands", handle, NULL), POSTBAG_ESTATE);
    assert_has(lines, "in the setup function");
    assert_ok(postbag_app_close(app, LONG_MS));
}

static int with_narrower(void *name, struct postbag_app *opened)
{
    const struct postbag_consumer_options other = {
        .struct_size = sizeof(other), .reply_priority = 1};

    assert_ok(with_section(name, opened));
    assert_ok(postbag_on_options(opened->engine, name, &other));
    return postbag_on(
        opened->engine, "valve", "gw/gw7/cmd/valve", handle, NULL);
}

CASE(test_section_still_yields_to_a_consumer_in_code_after_on_options)
{
    use(with_narrower, "commands");
    assert_ok(open_with("",
        "client_id = gw7\n[consumer commands]\nfilter = gw/gw7/cmd/#\n"
        "yield_to_narrower = 1\n"));
    assert_true(broker_wait(broker, "SUBACK to gw7", 1));
    send_command("gw/gw7/cmd/valve");
    send_command("gw/gw7/cmd/other");
    wait_for("SELECT count(*) FROM inbox WHERE topic GLOB '*/other'");
    assert_int_equal(
        sql_get(
            app->db, "SELECT count(*) FROM inbox WHERE consumer = 'commands'"),
        1);
    assert_ok(postbag_app_close(app, LONG_MS));
}

static void assert_one_copy(const char *postbag, const char *name)
{
    struct postbag_command cmd = {.struct_size = sizeof(cmd)};

    use(with_own_and_pulled, name);
    assert_ok(open_with(postbag, "client_id = gw7\n" COMMANDS));
    assert_has(lines, ".ini:8: warning: [consumer commands] is not used");
    assert_true(broker_wait(broker, "SUBACK to gw7", 1));
    send_command("gw/gw7/cmd/valve");
    send_command("gw/gw7/update");
    wait_for("SELECT count(*) FROM inbox WHERE consumer = 'updates'");
    assert_int_equal(sql_get(app->db, "SELECT count(*) FROM inbox"), 2);
    assert_ok(postbag_inbox_next(app->writer, "updates", &cmd));
    for (int i = 0; i < LONG_MS / 5 && handled == 0; i++)
        (void)usleep(5000);
    assert_ok(postbag_app_close(app, LONG_MS));
    assert_int_equal(handled, 1);
}

CASE(test_command_runs_once_if_filters_in_code_and_in_the_file_both_match_it)
{
    assert_one_copy("single_connection = 1", "valve");
}

CASE(test_command_runs_once_if_the_code_and_the_file_define_the_same_consumer)
{
    assert_one_copy("", "commands");
}

CASE(test_handler_registered_in_code_requires_a_client_id_in_the_config_file)
{
    use(with_own, "valve");
    assert_ok(open_with("", "client_id = gw7"));
    assert_true(broker_wait(broker, "SUBACK to gw7-commands", 1));
    assert_ok(postbag_app_close(app, 0));
    assert_int_equal(open_with("", ""), POSTBAG_EINVAL);
    assert_has(lines, "needs client_id");
    assert_int_equal(open_with("single_connection = 1", ""), POSTBAG_EINVAL);
    assert_has(lines, "needs client_id");
}

CASE(test_error_for_an_unknown_consumer_lists_the_configured_ones)
{
    use(with_section, "valve");
    assert_int_equal(
        open_with("", "client_id = gw7\n" COMMANDS), POSTBAG_ENOTFOUND);
    assert_has(lines,
        "no [consumer valve]; the file's consumers: commands, updates\n");
    assert_null(app);
    assert_int_equal(open_with("", "client_id = gw7"), POSTBAG_ENOTFOUND);
    assert_has(lines, "the file's consumers: none\n");
}

/* ---- options ---- */

static int credentials(void *ctx, struct postbag_paho_credentials *out)
{
    (void)ctx;
    out->username = "from-callback";
    asked++;
    return POSTBAG_OK;
}

CASE(test_app_with_a_config_file_may_set_callbacks_but_no_options_in_code)
{
    mqtt.credentials = credentials;
    assert_ok(open_with("", ""));
    assert_string_equal(app->device, "");
    send_command("t");
    assert_true(asked > 0);
    assert_ok(postbag_app_close(app, LONG_MS));
    mqtt.username = "u";
    assert_int_equal(open_with("", ""), POSTBAG_EINVAL);
    assert_has(lines, "sets username: move it to [mqtt]");
    options.window = 16;
    assert_int_equal(open_with("", ""), POSTBAG_EINVAL);
    assert_has(lines, "sets window: move it to [postbag]");
}

CASE(test_sqlite_connection_uses_the_options_in_the_file)
{
    char shm[160];
    int is_powersafe = -1;

    assert_ok(open_with("single_process = yes\nsector_padding = yes", ""));
    send_command("t");
    (void)snprintf(shm, sizeof(shm), "%s-shm", t.path);
    assert_int_equal(access(shm, F_OK), -1);
    assert_ok(sqlite3_file_control(
        app->db, "main", SQLITE_FCNTL_POWERSAFE_OVERWRITE, &is_powersafe));
    assert_int_equal(is_powersafe, 0);
    assert_ok(postbag_app_close(app, LONG_MS));
}

static int leave_folder(void *ctx, struct postbag_app *opened)
{
    (void)ctx;
    (void)opened;
    return chdir("/") == 0 ? POSTBAG_OK : POSTBAG_EIO;
}

CASE(test_relative_db_survives_a_chdir_in_the_setup_function)
{
    assert_ok(chdir(t.folder));
    (void)snprintf(t.path, sizeof(t.path), "relative.db");
    use(leave_folder, NULL);
    assert_ok(open_with("", "client_id = gw7\n[consumer postbag]\n"
                            "filter = gw/gw7/postbag/do/+"));
    assert_ok(postbag_app_close(app, 0));
}

CASE(test_missing_configuration_file_is_reported)
{
    assert_int_equal(
        postbag_app_open_file(&app, path, &config), POSTBAG_ENOTFOUND);
    assert_has(lines, ".ini: No such file");
    assert_int_equal(
        postbag_app_open_file(&app, NULL, &config), POSTBAG_EINVAL);
    assert_null(app);
}

/* ---- reading the file inside an application's process ---- */

CASE(test_http_proxy_variable_stays_set_when_the_app_is_opened_from_a_file)
{
    assert_ok(setenv("http_proxy", "http://127.0.0.1:1", 1));
    assert_ok(setenv("no_proxy", "127.0.0.1", 1));
    assert_ok(setenv("PAHO_C_CLIENT_USE_HTTP_PROXY", "TRUE", 1));
    int err = open_with("", "");
    int is_set = getenv("http_proxy") != NULL;
    assert_ok(unsetenv("http_proxy"));
    assert_true(is_set);
    assert_int_equal(err, POSTBAG_EINVAL);
    assert_has(lines, ".ini:6: uri: the environment has http_proxy");
}

CASE(test_no_secret_stays_in_freed_memory)
{
    assert_ok(setenv("PASSWORD", SECRET, 1));
    watches_free = 1;
    assert_ok(open_with("", "username = u\npassword = " SECRET));
    assert_ok(postbag_app_close(app, 0));
    assert_int_equal(open_with("[variables]\np = env:PASSWORD",
                         "username = u\npassword = ${p}\nmistake"),
        POSTBAG_EINVAL);
    watches_free = 0;
    assert_true(freed > 0);
    assert_int_equal(freed_with_secret, 0);
}

/* Opens the configuration file 100 times. The test has put an error into the file's
   last line, 1009. Returns NULL if every open reported that line, and otherwise
   returns `failure`. */
static void *read_often(void *failure)
{
    struct postbag_app *own;

    for (int i = 0; i < 100; i++) {
        lines[0] = '\0';
        if (postbag_app_open_file(&own, path, &config) != POSTBAG_EINVAL ||
            strstr(lines, ".ini:1009: [forward] works only") == NULL)
            return failure;
    }
    return NULL;
}

CASE(test_two_threads_can_read_a_configuration_file_concurrently)
{
    static char rest[20000] = "client_id = ${v}\n";
    pthread_t other;
    void *result;

    for (int i = 0; i < 1000; i++)
        strcat(rest, i % 2 ? "; a comment\n" : "[mqtt]\n");
    write_file("[variables]\nv = hostname", strcat(rest, "[forward a]"));
    assert_ok(pthread_create(&other, NULL, read_often, path));
    const void *own = read_often(path);
    assert_ok(pthread_join(other, &result));
    assert_null(own);
    assert_null(result);
}

int main(void)
{
    (void)unsetenv("http_proxy");
    (void)unsetenv("https_proxy");
    return run_cases();
}
