/* SPDX-License-Identifier: MIT */
/* Tests the proof that a command has never arrived.  The transport and the clock are
 * mocks.  No handler replies, so none of the restores changes the stream. */
#include "command_fixture.h"

#include <signal.h>
#include <sys/resource.h>
#include <unistd.h>

#include "engine/postbag.h"
#include "postbag/admin.h"

#define CASE(name) CASE_OF(set_up, tear_down, struct engine_fixture *d, name)
#define WITHDRAWN "{\"command\":\"withdrawn\"}"
#define STORED "{\"command\":\"stored\"}"
#define UNKNOWN(why) "{\"command\":\"unknown\",\"reason\":\"" why "\"}"

/* The member `inbox` of the last health message, and the server's copy of it. */
static char reported[64], mark[64];

static void read_report(void *ctx, const struct fake_sent *s)
{
    char text[2000];

    (void)ctx;
    if (strcmp(s->topic, "health") != 0)
        return;
    (void)snprintf(text, sizeof(text), "%.*s", (int)s->frame->payload_len,
        (const char *)s->frame->payload);
    const char *at = strstr(text, "\"inbox\":\"");
    at = at == NULL ? "" : at + strlen("\"inbox\":\"");
    (void)snprintf(
        reported, sizeof(reported), "%.*s", (int)strcspn(at, "\""), at);
}

static void stop_relay(struct engine_fixture *d)
{
    postbag_close(d->p);
    d->p = NULL;
    d->destroyed = 0;
    d->out = fake_transport_new();
    d->out->destroyed = &d->destroyed;
    d->out->auto_settle = 1;
    d->c.transport = &d->out->base;
}

/* Opens a relay with one consumer of commands.  Without requests, it records no run. */
static void open_as(struct engine_fixture *d, const char *name,
    const char *filter, int has_requests)
{
    if (d->p != NULL)
        stop_relay(d);
    d->c.health_topic = "health";
    d->c.reply_topics = "res";
    d->out->on_send = read_report;
    reported[0] = '\0';
    open_logged(d);
    assert_ok(postbag_on(d->p, name, filter, handle, d));
    if (has_requests)
        assert_ok(postbag_on(d->p, "postbag", "do/+", handle, d));
}

static void start_as(struct engine_fixture *d, const char *name,
    const char *filter, int has_requests)
{
    open_as(d, name, filter, has_requests);
    step_ms(d, 10000);
}

static void start(struct engine_fixture *d)
{
    start_as(d, "a", "cmd/#", 1);
}

static void note_mark(void)
{
    memcpy(mark, reported, sizeof(mark));
}

static void start_and_mark(struct engine_fixture *d)
{
    start(d);
    note_mark();
}

static void await_report(struct engine_fixture *d)
{
    size_t before = fake_count(d->out, "health");

    while (fake_count(d->out, "health") == before)
        step_ms(d, 60000);
}

static void arrive_from(
    struct engine_fixture *d, const char *source, const char *id)
{
    const struct postbag_property properties[] = {
        {"id", id}, {"source", source}};
    const struct postbag_frame f = {.topic = "cmd/a",
        .payload = "{\"order\":7}",
        .payload_len = 11,
        .properties = properties,
        .property_count = source == NULL ? 0 : 2,
        .response_topic = "res"};

    assert_ok(deliver_frame(d, &f));
    work_all(d);
}

static void arrive(struct engine_fixture *d, const char *id)
{
    arrive_from(d, "server", id);
}

static struct postbag_admin *open_admin(struct engine_fixture *d)
{
    const struct postbag_admin_config config = {.struct_size = sizeof(config),
        .db_path = d->t.path,
        .port = &d->sim.port,
        .writable = 1};
    struct postbag_admin *a;

    assert_ok(postbag_admin_open(&a, &config, NULL));
    return a;
}

static const char *request(
    struct engine_fixture *d, const char *topic, const char *json)
{
    static char reply[POSTBAG_ANSWER_SIZE];
    const struct postbag_command command = {.struct_size = sizeof(command),
        .consumer = "postbag",
        .source = "server",
        .topic = topic,
        .payload = json,
        .payload_len = strlen(json)};
    struct postbag_admin *a = open_admin(d);

    assert_ok(postbag_admin_answer(a, NULL, &command, reply));
    postbag_admin_close(a);
    return reply;
}

static const char *withdraw(struct engine_fixture *d, const char *id)
{
    char json[600];

    (void)snprintf(json, sizeof(json),
        "{\"id\":\"%s\",\"topic\":\"cmd/a\",\"mark\":\"%s\"}", id, mark);
    return request(d, "do/withdraw", json);
}

/* Asserts the reply for the command "x", and that it has written nothing. */
static void assert_refused(struct engine_fixture *d, const char *reply)
{
    int64_t before = sql_get(d->t.app, "PRAGMA data_version");

    assert_string_equal(withdraw(d, "x"), reply);
    assert_int_equal(sql_get(d->t.app, "PRAGMA data_version"), before);
}

static void shell(struct engine_fixture *d, const char *script)
{
    char line[600];

    (void)snprintf(line, sizeof(line), "set -e; cd %s; db=%s; %s", d->t.folder,
        d->t.path, script);
    assert_int_equal(system(line), 0);
}

/* Runs the script while no connection is open. */
static void offline(struct engine_fixture *d, const char *script)
{
    stop_relay(d);
    sql_run(d->t.app, "PRAGMA wal_checkpoint(TRUNCATE)");
    assert_ok(sqlite3_close(d->t.app));
    shell(d, script);
    d->t.app = tempdb_connect(&d->t);
}

#define PUT_BACK "rm -f $db-wal $db-shm; cp copy $db"

static int64_t schema_version(struct engine_fixture *d)
{
    return sql_get(d->t.app, "PRAGMA schema_version");
}

static int refuse_once_owner(void *lease)
{
    return ((const struct lease *)lease)->is_owner;
}

/* ---- withdrawn ---- */

CASE(test_late_copy_of_a_withdrawn_command_is_answered_and_does_not_run)
{
    start_and_mark(d);
    arrive(d, "other");
    assert_string_equal(withdraw(d, "x"), WITHDRAWN);
    assert_string_equal(withdraw(d, "x"), WITHDRAWN);
    arrive(d, "x");
    assert_int_equal(d->handled, 1);
    assert_string_equal(
        sql_text(d->t.app,
            "SELECT topic, json_extract(headers, '$.status'),"
            " json_extract(headers, '$.causationid') FROM outbox"),
        "res|expired|x");
    assert_string_equal(inbox(d, "consumer, id, state, ifnull(error, '')"),
        "a|other|done| postbag|x|done|withdrawn");
    arrive_from(d, "another sender", "x");
    assert_int_equal(d->handled, 2);
    step_ms(d, 5000);
    assert_int_equal(times_logged("answered"), 0);
}

CASE(test_rows_that_release_0_11_0_has_stored_for_consumers_are_no_arrival)
{
    start_and_mark(d);
    assert_string_equal(withdraw(d, "x"), WITHDRAWN);
    sql_run(d->t.app,
        "INSERT INTO inbox(consumer, source, id, topic, state, error, "
        "content_hash,"
        " received_ms, processed_ms, boot, mono_ms) SELECT 'a', source, id, "
        "topic,"
        " state, error, content_hash, received_ms, processed_ms, boot, mono_ms"
        " FROM inbox");
    assert_string_equal(withdraw(d, "x"), WITHDRAWN);
    assert_string_equal(withdraw(d, "y"), WITHDRAWN);
    arrive(d, "x");
    assert_int_equal(d->handled, 0);
}

CASE(test_withdrawal_holds_for_a_later_consumer_with_another_identity)
{
    start_and_mark(d);
    assert_string_equal(withdraw(d, "x"), WITHDRAWN);
    d->c.identity = "json:$.order";
    start_as(d, "renamed", "cmd/+", 0);
    arrive(d, "x");
    assert_int_equal(d->handled, 0);
}

CASE(test_withdrawal_holds_for_a_structured_copy)
{
    start_and_mark(d);
    assert_string_equal(withdraw(d, "x"), WITHDRAWN);
    start_as(d, "renamed", "cmd/+", 1);
    assert_ok(deliver(d, "cmd/a",
        "{\"specversion\":\"1.0\",\"id\":\"x\",\"source\":\"server\","
        "\"type\":\"t\",\"data\":1}"));
    work_all(d);
    assert_int_equal(d->handled, 0);
}

CASE(test_mark_outlasts_restarts_replies_and_other_withdrawals)
{
    start_and_mark(d);
    for (int i = 0; i < 3; i++) {
        arrive(d, (const char[]){(char)('0' + i), '\0'});
        start(d);
    }
    assert_string_equal(withdraw(d, "x"), WITHDRAWN);
    arrive(d, "x");
    assert_string_equal(withdraw(d, "y"), WITHDRAWN);
}

/* A kill, or a request that waits in the inbox, can follow that commit at once. */
CASE(test_run_is_stored_in_the_commit_that_takes_the_lease)
{
    start_and_mark(d);
    arrive(d, "other");
    open_as(d, "a", "cmd/#", 1);
    struct sqlite3 *own = d->p->engine.db.handle;
    (void)sqlite3_commit_hook(own, refuse_once_owner, &d->p->engine.lease);
    assert_true(postbag_step(d->p, &(int64_t){0}) <= POSTBAG_OK);
    (void)sqlite3_commit_hook(own, NULL, NULL);
    assert_true(d->p->engine.lease.is_owner);
    assert_string_equal(withdraw(d, "x"), WITHDRAWN);
}

CASE(test_mark_outlasts_a_retained_message_that_overtakes_another)
{
    start_and_mark(d);
    stop_relay(d);
    sql_run(d->t.app, "INSERT INTO outbox(topic, payload, retain, priority)"
                      " VALUES ('t', 'old', 1, 0), ('t', 'new', 1, 2)");
    start(d);
    assert_int_equal(fake_count(d->out, "t"), 2);
    assert_string_equal(withdraw(d, "x"), WITHDRAWN);
}

/* Leaves the database as a release would that has runs, but fewer tables. */
static void mark_in_older_database(struct engine_fixture *d, const char *sql)
{
    start_and_mark(d);
    stop_relay(d);
    sql_run(d->t.app,
        "DROP TABLE outbox_detach; DROP TABLE outbox_discard;"
        "DROP TABLE outbox_discarded; DROP TABLE inbox_once;"
        "DROP TABLE inbox_interruption; DROP TABLE inbox_fetch;"
        "DROP TABLE outbox_doubt; %s;"
        "UPDATE inbox_run SET schema_version ="
        " (SELECT schema_version FROM pragma_schema_version);"
        "PRAGMA wal_checkpoint(TRUNCATE)",
        sql);
}

/* Runs a relay that cannot grow the file.  Returns the result of a checkpoint after it. */
static int run_at_quota(struct engine_fixture *d)
{
    struct rlimit usual;
    int64_t bytes = sql_get(d->t.app, "PRAGMA page_count") *
                    sql_get(d->t.app, "PRAGMA page_size");

    assert_ok(truncate(d->t.path, (off_t)bytes));
    assert_ok(getrlimit(RLIMIT_FSIZE, &usual));
    assert_true(signal(SIGXFSZ, SIG_IGN) != SIG_ERR);
    assert_ok(setrlimit(
        RLIMIT_FSIZE, &(struct rlimit){(rlim_t)bytes, usual.rlim_max}));
    start(d);
    stop_relay(d);
    int checkpointed = sqlite3_wal_checkpoint(d->t.app, "main");
    assert_ok(setrlimit(RLIMIT_FSIZE, &usual));
    return checkpointed;
}

static int64_t has_added_tables(struct engine_fixture *d)
{
    return sql_get(d->t.app,
        "SELECT count(*) FROM sqlite_schema WHERE name = 'outbox_detach'");
}

CASE(test_mark_outlasts_the_tables_that_an_upgrade_adds)
{
    mark_in_older_database(d, "");
    start(d);
    assert_true(has_added_tables(d));
    assert_string_equal(withdraw(d, "x"), WITHDRAWN);
}

static int is_unsynced(void *ctx)
{
    (void)ctx;
    return 1;
}

CASE(test_run_takes_no_unchecked_free_page_and_outlasts_the_first_doubt)
{
    d->c.receipt_topic = "receipts";
    mark_in_older_database(d,
        "CREATE TABLE large AS SELECT zeroblob(17 << 20);"
        "CREATE TABLE gone AS SELECT zeroblob(50000); DROP TABLE gone");
    d->sim.port.is_clock_unsynced = is_unsynced;
    start(d);
    sql_run(d->t.app, "INSERT INTO outbox(topic, payload) VALUES ('t', '')");
    step_ms(d, 10000);
    assert_false(has_added_tables(d));
    assert_true(sql_get(d->t.app, "SELECT count(*) FROM outbox_doubt") > 0);
    assert_string_equal(withdraw(d, "x"), WITHDRAWN);
}

/* An upgrade rewrites the trigger, as a changed option does. */
CASE(test_mark_outlasts_a_new_trigger_for_topic_prefixes)
{
    d->c.topic_prefixes = "res,health";
    start_and_mark(d);
    d->c.topic_prefixes = "res,health,t";
    start(d);
    assert_string_equal(withdraw(d, "x"), WITHDRAWN);
}

CASE(test_new_trigger_revives_no_mark_of_a_copied_database)
{
    start_and_mark(d);
    stop_relay(d);
    sql_run(d->t.app, "VACUUM");
    d->c.topic_prefixes = "res,health";
    start(d);
    assert_string_equal(withdraw(d, "x"), UNKNOWN("changed"));
}

CASE(test_new_trigger_needs_no_room_for_the_runs)
{
    d->c.topic_prefixes = "res,health,t";
    mark_in_older_database(
        d, "CREATE TABLE large AS SELECT zeroblob(500000); VACUUM");
    d->c.topic_prefixes = "res,health";
    assert_int_equal(run_at_quota(d), SQLITE_OK);
    assert_true(reported[0] != '\0');
}

CASE(test_run_needs_no_room_for_the_added_tables)
{
    mark_in_older_database(
        d, "CREATE TABLE large AS SELECT zeroblob(500000); VACUUM");
    assert_int_equal(run_at_quota(d), SQLITE_OK);
    assert_false(has_added_tables(d));
    assert_non_null(strchr(reported, '-'));
}

CASE(test_mark_outlasts_a_resend)
{
    d->c.receipt_topic = "receipts";
    d->c.keep_s = 3600;
    start_and_mark(d);
    arrive(d, "other");
    assert_non_null(strstr(request(d, "do/resend", "{}"), "messages"));
    start(d);
    assert_string_equal(withdraw(d, "x"), WITHDRAWN);
}

/* ---- stored ---- */

CASE(test_command_is_stored_in_any_state_and_for_a_removed_consumer)
{
    start_and_mark(d);
    arrive(d, "x");
    start_as(d, "renamed", "cmd/#", 1);
    assert_refused(d, STORED);
    sql_run(d->t.app, "UPDATE inbox SET state = 'dead', error = 'withdrawn'");
    assert_refused(d, STORED);
}

/* ---- the parts of the mark ---- */

CASE(test_new_stream_ends_the_mark)
{
    start_and_mark(d);
    stop_relay(d);
    sql_run(d->t.app,
        "UPDATE outbox_meta SET value = randomblob(16) WHERE key = 'stream'");
    start(d);
    assert_refused(d, UNKNOWN("changed"));
    note_mark();
    assert_string_equal(withdraw(d, "x"), WITHDRAWN);
}

CASE(test_restore_beside_the_running_relay_ends_the_mark)
{
    start_and_mark(d);
    shell(d, "sqlite3 $db \"VACUUM INTO 'copy'\"");
    arrive(d, "x");
    shell(d, "sqlite3 $db '.restore copy'");
    assert_refused(d, UNKNOWN("changed"));
}

/* The copy's schema_version is one higher, and so is that of the migrated file. */
CASE(test_copy_from_before_a_migration_does_not_fit_the_later_mark)
{
    start(d);
    shell(d, "sqlite3 $db \"VACUUM INTO 'copy'\"");
    sql_run(d->t.app, "CREATE TABLE added(x)");
    int64_t migrated = schema_version(d);
    await_report(d);
    note_mark();
    arrive(d, "x");
    offline(d, PUT_BACK);
    assert_int_equal(schema_version(d), migrated);
    assert_refused(d, UNKNOWN("changed"));
    start(d);
    assert_refused(d, UNKNOWN("changed"));
}

/* A restore through SQLite adds one to the schema_version of its target. */
CASE(test_restore_over_an_older_copy_does_not_fit)
{
    start(d);
    shell(d, "sqlite3 $db \"VACUUM INTO 'copy'\"");
    sql_run(d->t.app, "CREATE TABLE added(x); CREATE TABLE another(x)");
    start_and_mark(d);
    shell(d, "sqlite3 $db \"VACUUM INTO 'newer'\"");
    arrive(d, "x");
    offline(d, PUT_BACK);
    for (int i = 0; i < 5; i++) {
        shell(d, "sqlite3 $db '.restore newer'");
        assert_refused(d, UNKNOWN("changed"));
    }
}

CASE(test_restore_over_an_older_copy_that_has_had_a_run_does_not_fit)
{
    for (int changes = 1; changes <= 3; changes++) {
        start(d);
        shell(d, "rm -f copy newer; sqlite3 $db \"VACUUM INTO 'copy'\"");
        for (int i = 0; i < changes; i++)
            sql_run(d->t.app, "CREATE TABLE added_%d_%d(x)", changes, i);
        start_and_mark(d);
        shell(d, "sqlite3 $db \"VACUUM INTO 'newer'\"");
        arrive(d, "x");
        offline(d, PUT_BACK);
        start(d);
        shell(d, "sqlite3 $db '.restore newer'");
        assert_refused(d, UNKNOWN("changed"));
    }
}

CASE(test_migration_begins_a_new_run_with_the_next_report)
{
    start_and_mark(d);
    sql_run(d->t.app, "CREATE TABLE added(x)");
    assert_refused(d, UNKNOWN("changed"));
    await_report(d);
    assert_refused(d, UNKNOWN("changed"));
    note_mark();
    assert_string_equal(withdraw(d, "x"), WITHDRAWN);
}

CASE(test_migration_causes_a_report)
{
    d->c.health_interval_s = 3600;
    start_and_mark(d);
    sql_run(d->t.app, "CREATE TABLE added(x)");
    step_ms(d, 10000);
    assert_int_equal(fake_count(d->out, "health"), 2);
    note_mark();
    assert_string_equal(withdraw(d, "x"), WITHDRAWN);
}

CASE(test_image_from_before_the_run_does_not_fit)
{
    start(d);
    offline(d, "cp $db copy");
    start_and_mark(d);
    arrive(d, "x");
    offline(d, PUT_BACK);
    start(d);
    assert_refused(d, UNKNOWN("changed"));
}

CASE(test_sql_dump_does_not_fit_even_with_the_same_schema_version)
{
    start_and_mark(d);
    int64_t version = schema_version(d);
    shell(d, "sqlite3 $db .dump | sqlite3 copy");
    arrive(d, "x");
    offline(d, PUT_BACK);
    sql_run(d->t.app, "PRAGMA schema_version = %lld", (long long)version);
    assert_refused(d, UNKNOWN("changed"));
}

CASE(test_deleted_row_after_the_mark_ends_it_and_an_earlier_one_does_not)
{
    start(d);
    arrive(d, "old");
    await_report(d);
    note_mark();
    arrive(d, "x");
    arrive(d, "newest");
    sql_run(d->t.app, "DELETE FROM inbox WHERE id = 'old'");
    assert_string_equal(withdraw(d, "y"), WITHDRAWN);
    sql_run(d->t.app, "DELETE FROM inbox WHERE id = 'x'");
    assert_refused(d, UNKNOWN("pruned"));
}

/* The command takes the number of a row whose unsynced commit was lost. */
CASE(test_run_that_began_below_the_mark_ends_it)
{
    start(d);
    arrive(d, "unsynced");
    await_report(d);
    note_mark();
    sql_run(d->t.app, "DELETE FROM inbox");
    start(d);
    arrive(d, "x");
    arrive(d, "newest");
    sql_run(d->t.app, "DELETE FROM inbox WHERE id = 'x'");
    assert_refused(d, UNKNOWN("pruned"));
}

/* ---- the command under another id ---- */

CASE(test_command_that_lost_its_properties_leaves_a_doubt)
{
    d->c.no_identity = "unprotected";
    start_and_mark(d);
    arrive_from(d, NULL, NULL);
    assert_int_equal(d->handled, 1);
    assert_refused(d, UNKNOWN("identity"));
}

CASE(test_consumer_with_another_identity_in_any_run_leaves_a_doubt)
{
    start_and_mark(d);
    d->c.identity = "id,json:$.order";
    start(d);
    d->c.identity = "id";
    start(d);
    assert_refused(d, UNKNOWN("identity"));
    note_mark();
    assert_string_equal(withdraw(d, "x"), WITHDRAWN);
}

CASE(test_default_of_release_0_11_0_as_the_identity_leaves_no_doubt)
{
    start_and_mark(d);
    d->c.identity = "cloudevents,id,correlation,json:$.id";
    start(d);
    d->c.identity = "cloudevents,id";
    start(d);
    assert_string_equal(withdraw(d, "x"), WITHDRAWN);
}

CASE(test_run_without_a_consumer_for_the_topic_leaves_a_doubt)
{
    start_and_mark(d);
    start_as(d, "a", "cmd/b", 1);
    start(d);
    assert_refused(d, UNKNOWN("identity"));
}

CASE(test_unrecorded_run_leaves_a_doubt_only_with_a_row_on_the_topic)
{
    start_and_mark(d);
    d->c.identity = "json:$.order";
    start_as(d, "a", "cmd/#", 0);
    assert_string_equal(reported, "");
    d->c.identity = NULL;
    start(d);
    assert_string_equal(withdraw(d, "y"), WITHDRAWN);
    d->c.identity = "json:$.order";
    start_as(d, "a", "cmd/#", 0);
    arrive(d, "x");
    d->c.identity = NULL;
    start(d);
    assert_refused(d, UNKNOWN("identity"));
}

/* ---- a second relay ---- */

/* Runs the relay of a second destination in place of the first.  It stores the command
 * "x" on `topic`, and takes the id from the payload. */
static void run_second(
    struct engine_fixture *d, const char *consumer, const char *topic)
{
    const struct postbag_property properties[] = {
        {"id", "x"}, {"source", "server"}};

    d->c.dest = "second";
    d->c.identity = "json:$.order";
    start_as(d, consumer, topic, 0);
    assert_ok(deliver_frame(d, &(struct postbag_frame){.topic = topic,
                                   .payload = "{\"order\":7}",
                                   .payload_len = 11,
                                   .properties = properties,
                                   .property_count = 2}));
    assert_string_equal(inbox(d, "id"), "7");
    d->c.dest = d->c.identity = NULL;
    start(d);
}

static void start_with_second_destination(struct engine_fixture *d)
{
    start(d);
    struct postbag_admin *a = open_admin(d);
    assert_ok(postbag_admin_dest_add(a, "second", 0));
    postbag_admin_close(a);
    start_and_mark(d);
}

CASE(test_command_that_another_relay_stored_under_another_id_leaves_a_doubt)
{
    start_with_second_destination(d);
    run_second(d, "a", "cmd/a");
    assert_refused(d, UNKNOWN("identity"));
}

CASE(test_command_that_another_relay_got_on_another_topic_leaves_a_doubt)
{
    start_with_second_destination(d);
    run_second(d, "b", "site/cmd/a");
    assert_refused(d, UNKNOWN("identity"));
}

CASE(test_doubt_outlasts_the_other_relays_consumer_and_destination)
{
    start_with_second_destination(d);
    run_second(d, "b", "cmd/a");
    d->c.dest = "second";
    start_as(d, "renamed", "other", 0);
    d->c.dest = NULL;
    start(d);
    assert_refused(d, UNKNOWN("identity"));
    struct postbag_admin *a = open_admin(d);
    assert_ok(postbag_admin_dest_remove(a, "second"));
    postbag_admin_close(a);
    assert_refused(d, UNKNOWN("identity"));
}

CASE(test_destination_without_consumers_leaves_no_doubt)
{
    start_with_second_destination(d);
    arrive(d, "other");
    assert_string_equal(withdraw(d, "x"), WITHDRAWN);
}

CASE(test_other_relay_leaves_no_doubt_about_later_commands_and_obeys)
{
    start_with_second_destination(d);
    run_second(d, "b", "cmd/a");
    note_mark();
    assert_string_equal(withdraw(d, "y"), WITHDRAWN);
    d->c.dest = "second";
    d->c.identity = "json:$.order";
    start_as(d, "c", "cmd/#", 0);
    arrive(d, "y");
    assert_int_equal(d->handled, 0);
}

/* ---- the cost ---- */

CASE(test_idle_relay_stores_one_run_for_each_start_and_keeps_few)
{
    start(d);
    sql_run(d->t.app, "UPDATE outbox_dest SET epoch = epoch + 1000");
    start(d);
    int64_t before = sql_get(d->t.app, "PRAGMA data_version");
    for (int i = 0; i < 5; i++)
        await_report(d);
    assert_int_equal(sql_get(d->t.app, "PRAGMA data_version"), before);
    assert_string_equal(
        sql_text(d->t.app, "SELECT consumer FROM inbox_run ORDER BY 1"),
        "a postbag");
}

/* Runs this SQL every 20 s, and returns the number of reports in that time. */
static size_t reports_during(
    struct engine_fixture *d, const char *sql, int intervals)
{
    size_t before = fake_count(d->out, "health");

    for (int i = 0; i < 60 * intervals; i++) {
        sql_run(d->t.app, "%s", sql);
        step_ms(d, 20000);
    }
    return fake_count(d->out, "health") - before;
}

CASE(test_endless_migrations_soon_cause_no_further_reports)
{
    const char *change = "CREATE TABLE brief(x); DROP TABLE brief";

    d->c.health_interval_s = 1200;
    sql_run(d->t.app, "CREATE TABLE added(x)");
    start(d);
    assert_int_equal(reports_during(d, "INSERT INTO added VALUES (1)", 1), 1);
    assert_in_range(reports_during(d, change, 2), 3, 12);
    assert_int_equal(reports_during(d, change, 2), 2);
    assert_int_equal(reports_during(d, "SELECT 1", 4), 4);
    size_t before = fake_count(d->out, "health");
    for (size_t i = 1; i <= 2; i++) {
        sql_run(d->t.app, "%s", change);
        step_ms(d, 20000);
        assert_int_equal(fake_count(d->out, "health"), before + i);
    }
}

CASE(test_migration_is_reported_only_when_a_sleeping_link_is_back)
{
    d->c.health_interval_s = 3600;
    start(d);
    postbag_link_hint(d->p, 0);
    step_ms(d, 60000);
    size_t reports = fake_count(d->out, "health");
    sql_run(d->t.app, "CREATE TABLE added(x)");
    int64_t version = schema_version(d);
    step_ms(d, 1800000);
    assert_int_equal(fake_count(d->out, "health"), reports);
    assert_int_equal(schema_version(d), version);
    postbag_link_hint(d->p, 1);
    step_ms(d, 10000);
    assert_int_equal(fake_count(d->out, "health"), reports + 1);
}

CASE(test_relay_without_requests_stores_no_run)
{
    start_as(d, "a", "cmd/#", 0);
    assert_int_equal(sql_get(d->t.app, "SELECT count(*) FROM inbox_run"), 0);
    assert_refused(d, UNKNOWN("changed"));
}

CASE(test_relay_that_cannot_store_its_run_reports_only_the_stream)
{
    start_and_mark(d);
    sql_run(d->t.app, "DROP TABLE inbox_run; CREATE TABLE inbox_run(other)");
    start(d);
    assert_int_equal(strlen(reported), 6);
    assert_memory_equal(reported, mark, 6);
    arrive(d, "x");
    assert_int_equal(d->handled, 1);
    note_mark();
    assert_string_equal(withdraw(d, "y"), UNKNOWN("changed"));
}

/* The free space does not show a quota.  The run's pages would fit into the WAL. */
CASE(test_relay_stores_no_run_for_which_the_file_cannot_grow)
{
    start_as(d, "a", "cmd/#", 0);
    sql_run(d->t.app, "CREATE TABLE large AS SELECT zeroblob(500000);"
                      "DROP TABLE inbox_run");
    offline(d, "sqlite3 $db VACUUM");
    assert_int_equal(run_at_quota(d), SQLITE_OK);
    assert_int_equal(strlen(reported), 6);
}

CASE(test_bad_arguments_are_refused)
{
    static const char *const bad[] = {"{}", "{\"id\":\"x\"}",
        "{\"id\":\"\",\"topic\":\"cmd/a\",\"mark\":\"m\"}",
        "{\"id\":1,\"topic\":\"cmd/a\",\"mark\":\"m\"}",
        "{\"id\":\"x\",\"id\":\"y\",\"mark\":\"m\"}",
        "{\"id\":\"x\",\"topic\":\"cmd/a\",\"mark\":\"m\",\"more\":\"\"}"};
    char id[257] = "";

    start_and_mark(d);
    for (size_t i = 0; i < sizeof(bad) / sizeof(*bad); i++)
        assert_non_null(strstr(
            request(d, "do/withdraw", bad[i]), "{\"error\":\"withdraw "));
    memset(id, 'x', sizeof(id) - 1);
    assert_non_null(strstr(withdraw(d, id), "{\"error\":\"withdraw "));
    assert_string_equal(inbox(d, "id"), "");
}

int main(void)
{
    return run_cases();
}
