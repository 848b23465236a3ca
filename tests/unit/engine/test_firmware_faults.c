/* SPDX-License-Identifier: MIT */
/* Tests that the engine reports mistakes and failures of the firmware's own code.
 * The transport and the clock are mocks. */
#include "command_fixture.h"

#define CASE(name) \
    CASE_OF(set_up, close_and_tear_down, struct engine_fixture *d, name)

enum { MINUTE_MS = 60000 };

static struct postbag_writer *writer;
static char health[2048];
static int readings;

static int close_and_tear_down(void **state)
{
    postbag_writer_close(writer);
    writer = NULL;
    sqlite3_reset_auto_extension();
    return tear_down(state);
}

static void record(void *ctx, const struct fake_sent *s)
{
    (void)ctx;
    readings += strcmp(s->topic, "t") == 0;
    if (strcmp(s->topic, "h") == 0)
        (void)snprintf(health, sizeof(health), "%.*s", (int)s->payload_len,
            (const char *)s->frame->payload);
}

static void open_firmware(struct engine_fixture *d)
{
    readings = 0;
    d->c.health_topic = "h";
    d->c.reply_topics = "res";
    d->c.reply_dead = 1;
    d->out->on_send = record;
    open_logged(d);
    const struct postbag_writer_config c = {.struct_size = sizeof(c),
        .db = d->t.app,
        .port = &d->sim.port,
        .engine = d->p,
        .reply_topics = "res"};
    assert_ok(postbag_writer_open(&writer, &c, NULL));
}

/* Like step_ms, but the steps may fail. */
static void pass_ms(struct engine_fixture *d, int64_t ms)
{
    for (int64_t next_us; ms > 0; ms -= 2000) {
        int err = postbag_step(d->p, &next_us);

        assert_true(err == POSTBAG_OK || err == POSTBAG_EBUSY);
        d->sim.mono_us += 2000000;
    }
}

static void command(struct engine_fixture *d, const char *id)
{
    const struct postbag_frame f = {.topic = "cmd/a",
        .payload = id,
        .payload_len = strlen(id),
        .properties = &(const struct postbag_property){"id", id},
        .property_count = 1,
        .correlation = id,
        .correlation_len = strlen(id),
        .response_topic = "res"};

    step_ms(d, 2000);
    assert_ok(deliver_frame(d, &f));
    work_all(d);
    step_ms(d, 5000);
}

static int run(struct postbag_writer *w, const char *sql)
{
    return sqlite3_exec(postbag_writer_db(w), sql, NULL, NULL, NULL);
}

static int store(const char *sql)
{
    return postbag_end(writer, postbag_begin(writer) || run(writer, sql) ||
                                   postbag_put_text(writer, "t", "x"));
}

/* ---- locks ---- */

static enum postbag_outcome begin_again(
    void *ctx, const struct postbag_command *cmd, struct postbag_writer *w)
{
    assert_int_equal(postbag_put_text(writer, "t", "x"), POSTBAG_ENOTXN);
    assert_has(postbag_writer_fault(writer)->text, "that it is given");
    assert_int_equal(postbag_begin(w), POSTBAG_ESTATE);
    assert_int_equal(store(""), POSTBAG_EBUSY);
    return handle(ctx, cmd, w);
}

CASE(test_begin_in_a_handler_names_the_mistake)
{
    open_firmware(d);
    assert_ok(postbag_on(d->p, "a", "cmd/#", begin_again, d));
    command(d, "1");
    assert_has(
        postbag_writer_fault(writer)->text, "the writer that it is given");
    assert_string_equal(inbox(d, "state"), "done");
    assert_ok(store(""));
}

static sqlite3_stmt *leave_select_open(struct engine_fixture *d)
{
    sqlite3 *other = tempdb_connect(&d->t);
    sqlite3_stmt *s;

    assert_ok(sqlite3_prepare_v2(
        d->t.app, "SELECT * FROM sqlite_schema", -1, &s, NULL));
    assert_int_equal(sqlite3_step(s), SQLITE_ROW);
    sql_run(other, "PRAGMA user_version = 1");
    assert_ok(sqlite3_close(other));
    return s;
}

CASE(test_begin_names_an_open_select)
{
    open_firmware(d);
    sqlite3_stmt *s = leave_select_open(d);
    assert_int_equal(store(""), POSTBAG_EBUSY);
    assert_ok(sqlite3_finalize(s));
    assert_has(postbag_writer_fault(writer)->text, "SELECT");
    assert_ok(store(""));
}

/* ---- replies to pulled commands ---- */

/* Returns the number of messages that the reply has put. */
static int64_t reply_with(struct engine_fixture *d, const char *reply_topics)
{
    const struct postbag_writer_config c = {.struct_size = sizeof(c),
        .db = d->t.app,
        .port = &d->sim.port,
        .engine = d->p,
        .reply_topics = reply_topics};
    const struct postbag_message empty = {.struct_size = sizeof(empty)};
    struct postbag_command cmd = {.struct_size = sizeof(cmd)};

    postbag_writer_close(writer);
    assert_ok(postbag_writer_open(&writer, &c, NULL));
    assert_ok(postbag_inbox_next(writer, "a", &cmd));
    assert_ok(postbag_begin(writer));
    assert_ok(postbag_reply(writer, &cmd, &empty, NULL));
    int64_t queued = sql_get(d->t.app, "SELECT count(*) FROM outbox");
    postbag_rollback(writer);
    return queued;
}

CASE(test_writer_takes_the_engines_reply_topics_unless_it_has_its_own)
{
    open_firmware(d);
    assert_ok(postbag_on(d->p, "a", "cmd/#", NULL, NULL));
    command(d, "1");
    assert_int_equal(reply_with(d, NULL), 1);
    assert_int_equal(reply_with(d, "other"), 0);
    assert_int_equal(reply_with(d, ""), 0);
}

/* ---- a firmware that cannot store ---- */

static void fail_for_minutes(struct engine_fixture *d, int minutes)
{
    for (int i = 0; i < 2 * minutes; i++) {
        assert_int_equal(store(""), POSTBAG_EBUSY);
        pass_ms(d, MINUTE_MS / 2);
    }
}

CASE(test_minutes_without_the_lock_are_a_problem_until_a_begin_succeeds)
{
    sqlite3 *other = tempdb_connect(&d->t);

    open_firmware(d);
    assert_ok(sqlite3_busy_timeout(d->t.app, 1));
    step_ms(d, MINUTE_MS);
    for (int i = 0; i < 2; i++) {
        sql_run(other, "BEGIN IMMEDIATE");
        fail_for_minutes(d, 1);
        assert_null(strstr(health, "transactions"));
        fail_for_minutes(d, 2);
        assert_has(health, "\"transactions_locked\":\"CRITICAL\"");
        sql_run(other, "COMMIT");
        assert_ok(store(""));
        step_ms(d, 20000);
        assert_null(strstr(health, "problems"));
    }
    assert_ok(sqlite3_close(other));
}

/* The firmware may be another process, or hang inside its only transaction. */
CASE(test_idle_engine_notices_a_lock_that_is_never_released)
{
    open_firmware(d);
    step_ms(d, MINUTE_MS);
    sql_run(d->t.app, "BEGIN IMMEDIATE");
    pass_ms(d, 110000);
    assert_null(strstr(health, "transactions"));
    pass_ms(d, MINUTE_MS);
    assert_has(health, "transactions_locked");
    sql_run(d->t.app, "ROLLBACK");
    step_ms(d, 20000);
    assert_null(strstr(health, "problems"));
}

CASE(test_lock_that_is_always_held_is_no_problem_while_commits_flow)
{
    open_firmware(d);
    step_ms(d, MINUTE_MS);
    for (int i = 0; i < 4; i++) {
        sql_run(d->t.app, "BEGIN IMMEDIATE; PRAGMA user_version = 1");
        pass_ms(d, MINUTE_MS);
        assert_int_equal(stats(d).transactions_locked.count, 0);
        sql_run(d->t.app, "COMMIT");
    }
}

CASE(test_problem_ends_even_if_the_firmware_never_writes_again)
{
    open_firmware(d);
    sqlite3_stmt *s = leave_select_open(d);
    fail_for_minutes(d, 3);
    assert_ok(sqlite3_finalize(s));
    pass_ms(d, INT64_C(30) * MINUTE_MS);
    assert_has(health, "transactions_locked");
    d->sim.mono_us += INT64_C(86400000000);
    step_ms(d, 20000);
    assert_null(strstr(health, "transactions"));
}

#define WRITE_DAMAGED "INSERT INTO reading VALUES (1)"

static void open_damaged(struct engine_fixture *d)
{
    static const char zeros[512];
    sqlite3_file *file;

    sql_run(
        d->t.app, "CREATE TABLE reading(n); PRAGMA wal_checkpoint(TRUNCATE)");
    int64_t at = sql_get(d->t.app,
        "SELECT (rootpage - 1) * page_size FROM sqlite_schema, pragma_page_size"
        " WHERE name = 'reading'");
    assert_ok(sqlite3_file_control(
        d->t.app, "main", SQLITE_FCNTL_FILE_POINTER, &file));
    assert_ok(file->pMethods->xWrite(file, zeros, sizeof(zeros), at));
    assert_ok(sqlite3_db_release_memory(d->t.app));
    open_firmware(d);
}

static void assert_damage_is_reported(struct engine_fixture *d)
{
    step_ms(d, 20000);
    assert_has(health, "\"transactions_damaged\":\"CRITICAL\"");
}

CASE(test_damaged_table_is_a_problem_while_other_messages_flow)
{
    open_damaged(d);
    assert_int_equal(store(WRITE_DAMAGED), POSTBAG_ECORRUPT);
    assert_ok(store(""));
    assert_damage_is_reported(d);
    assert_has(health, "\"stalled\":\"\"");
    assert_int_equal(readings, 1);
    pass_ms(d, INT64_C(16) * MINUTE_MS);
    assert_null(strstr(health, "problems"));
}

CASE(test_damage_is_seen_at_a_rollback_and_stays_until_a_commit)
{
    open_damaged(d);
    assert_ok(postbag_begin(writer));
    assert_int_equal(run(writer, WRITE_DAMAGED), SQLITE_CORRUPT);
    postbag_rollback(writer);
    assert_ok(postbag_begin(writer));
    postbag_rollback(writer);
    pass_ms(d, INT64_C(30) * MINUTE_MS);
    assert_damage_is_reported(d);
}

static enum postbag_outcome write_damaged(
    void *ctx, const struct postbag_command *cmd, struct postbag_writer *w)
{
    (void)ctx;
    assert_int_equal(run(w, WRITE_DAMAGED), SQLITE_CORRUPT);
    return postbag_reject(cmd, "cannot store");
}

CASE(test_damage_is_seen_in_a_handler)
{
    open_damaged(d);
    assert_ok(postbag_on(d->p, "a", "cmd/#", write_damaged, d));
    command(d, "1");
    assert_damage_is_reported(d);
}

CASE(test_attaching_a_file_that_is_no_database_is_no_damage)
{
    char *path = sqlite3_mprintf("%s.download", d->t.path);
    char *sql = sqlite3_mprintf("ATTACH %Q AS prices", path);
    FILE *file = fopen(path, "w");

    assert_non_null(file);
    assert_true(fputs("404 Not Found", file) >= 0);
    assert_ok(fclose(file));
    open_firmware(d);
    assert_int_equal(store(sql), POSTBAG_ECORRUPT);
    assert_int_equal(stats(d).transactions_damaged.count, 0);
    assert_ok(remove(path));
    sqlite3_free(sql);
    sqlite3_free(path);
}

/* ---- foreign keys ---- */

static enum postbag_outcome read_foreign_keys(
    void *ctx, const struct postbag_command *cmd, struct postbag_writer *w)
{
    struct engine_fixture *d = ctx;

    (void)cmd;
    d->handled = (int)sql_get(postbag_writer_db(w), "PRAGMA foreign_keys");
    return POSTBAG_DONE;
}

CASE(test_start_warns_once_if_only_the_firmware_enforces_foreign_keys)
{
    open_firmware(d);
    sql_run(d->t.app, "PRAGMA foreign_keys = ON");
    assert_ok(postbag_on(d->p, "a", "cmd/#", read_foreign_keys, d));
    step_ms(d, 1);
    assert_int_equal(times_logged("foreign keys"), 1);
    command(d, "1");
    assert_int_equal(times_logged("sqlite3_auto_extension"), 1);
    assert_int_equal(d->handled, 0);
}

CASE(test_foreign_keys_that_are_switched_on_later_warn_at_the_next_command)
{
    open_firmware(d);
    assert_ok(postbag_on(d->p, "a", "cmd/#", handle, d));
    command(d, "1");
    assert_int_equal(times_logged("foreign keys"), 0);
    sql_run(d->t.app, "PRAGMA foreign_keys = ON");
    command(d, "2");
    assert_int_equal(times_logged("foreign keys"), 1);
}

static int enforce(sqlite3 *db, char **error, const sqlite3_api_routines *api)
{
    (void)api;
    return sqlite3_exec(db, "PRAGMA foreign_keys = ON", NULL, NULL, error);
}

CASE(test_foreign_keys_on_every_connection_need_no_warning)
{
    assert_ok(sqlite3_auto_extension((void (*)(void))enforce));
    sql_run(d->t.app, "PRAGMA foreign_keys = ON");
    open_firmware(d);
    assert_ok(postbag_on(d->p, "a", "cmd/#", read_foreign_keys, d));
    command(d, "1");
    assert_int_equal(d->handled, 1);
    assert_int_equal(times_logged("foreign keys"), 0);
}

CASE(test_foreign_keys_of_pulled_commands_need_no_warning)
{
    sql_run(d->t.app, "PRAGMA foreign_keys = ON");
    open_firmware(d);
    assert_ok(postbag_on(d->p, "a", "cmd/#", NULL, NULL));
    command(d, "1");
    assert_int_equal(times_logged("foreign keys"), 0);
}

/* ---- two answers ---- */

#define BOTH "consumers general and special both answered"

static enum postbag_outcome reply(
    void *ctx, const struct postbag_command *cmd, struct postbag_writer *w)
{
    (void)ctx;
    return postbag_reply_text(w, cmd, "ok");
}

static enum postbag_outcome reject(
    void *ctx, const struct postbag_command *cmd, struct postbag_writer *w)
{
    (void)ctx;
    (void)w;
    return postbag_reject(cmd, "unknown command");
}

static enum postbag_outcome download(
    void *ctx, const struct postbag_command *cmd)
{
    (void)ctx;
    (void)cmd;
    return POSTBAG_DONE;
}

static void open_overlapping(struct engine_fixture *d, postbag_handler general)
{
    open_firmware(d);
    assert_ok(postbag_on(d->p, "general", "cmd/#", general, d));
    assert_ok(postbag_on_slow(d->p, "special", "cmd/a", download, reply, d));
}

CASE(test_rejection_and_reply_to_one_command_warn_once)
{
    open_firmware(d);
    assert_ok(postbag_on(d->p, "general", "cmd/#", reject, d));
    assert_ok(postbag_on(d->p, "special", "cmd/a", reply, d));
    command(d, "1");
    assert_int_equal(times_logged(BOTH), 1);
    command(d, "2");
    assert_int_equal(times_logged("both answered"), 1);
    assert_int_equal(sql_get(d->t.app, "SELECT count(*) FROM inbox"), 4);
}

CASE(test_withheld_rejection_beside_a_slow_part_causes_no_warning)
{
    open_overlapping(d, reject);
    command(d, "1");
    assert_int_equal(times_logged("both answered"), 0);
}

CASE(test_two_replies_warn_although_the_consumers_identify_commands_differently)
{
    const struct postbag_consumer_options o = {
        .struct_size = sizeof(o), .identity = "json:$.n"};

    open_overlapping(d, reply);
    assert_ok(postbag_on_options(d->p, "special", &o));
    command(d, "{\"n\":7}");
    assert_int_equal(
        sql_get(d->t.app, "SELECT count(DISTINCT id) FROM inbox"), 2);
    assert_int_equal(times_logged(BOTH), 1);
}

CASE(test_options_that_drop_an_earlier_option_warn)
{
    const struct postbag_consumer_options only[] = {
        {.struct_size = sizeof(only[0]), .identity = "id"},
        {.struct_size = sizeof(only[0]), .no_identity = "dead"},
        {.struct_size = sizeof(only[0]), .reply_topic = "res"},
        {.struct_size = sizeof(only[0]), .reply_priority = 1},
        {.struct_size = sizeof(only[0]), .max_attempts = 2}};
    const struct postbag_consumer_options none = {.struct_size = sizeof(none)};

    open_overlapping(d, reply);
    for (size_t i = 0; i < COUNT(only); i++) {
        struct postbag_consumer_options more = only[i];

        more.has_outside_effect = 1;
        assert_ok(postbag_on_options(d->p, "special", &only[i]));
        assert_ok(postbag_on_options(d->p, "special", &more));
        assert_int_equal(times_logged("drops earlier options"), i);
        assert_ok(postbag_on_options(d->p, "special", &none));
        assert_int_equal(times_logged("max_attempts in the call"), i + 1);
    }
}

CASE(test_late_answer_by_plain_sql_warns)
{
    open_overlapping(d, NULL);
    command(d, "1");
    command(d, "2");
    assert_int_equal(times_logged("both answered"), 0);
    sql_run(d->t.app, "UPDATE inbox SET state = 'done', reply = '{}',"
                      " processed_ms = received_ms + 9000 WHERE arrival = 1");
    step_ms(d, MINUTE_MS);
    assert_int_equal(times_logged(BOTH), 1);
}

CASE(test_consumer_that_only_listens_causes_no_warning)
{
    open_overlapping(d, handle);
    command(d, "1");
    command(d, "2");
    assert_int_equal(d->handled, 2);
    assert_int_equal(times_logged("both answered"), 0);
}

int main(void)
{
    return run_cases();
}
