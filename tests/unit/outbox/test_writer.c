/* SPDX-License-Identifier: MIT */
/*
 * A put commits or rolls back with the caller's transaction, whether postbag_begin
 * or plain SQL began that transaction. The writer changes no setting of the
 * caller's connection.
 */
#include "outbox/writer.h"

#include <sqlite3.h>
#include <stdlib.h>

#include "outbox/profile_store.h"
#include "postbag/inbox.h"
#include "sim_port.h"
#include "tempdb.h"
#include "unit.h"

#define CASE(name) CASE_OF(set_up, tear_down, struct fixture *d, name)

struct fixture {
    struct tempdb t;
    struct sim_port sim;
    struct postbag_writer *w;
};

static void open_writer(struct fixture *d)
{
    const struct postbag_writer_config c = {
        .struct_size = sizeof(c),
        .db = d->t.app,
        .port = &d->sim.port,
    };
    struct postbag_fault why = {0};

    if (postbag_writer_open(&d->w, &c, &why) != POSTBAG_OK)
        fail_msg("%s", why.text);
}

static int set_up(void **state)
{
    struct fixture *d = calloc(1, sizeof(*d));

    assert_non_null(d);
    tempdb_make_outbox(&d->t);
    sim_port_init(&d->sim);
    open_writer(d);
    sql_run(d->t.app, "CREATE TABLE app(v); INSERT INTO app VALUES (0)");
    *state = d;
    return 0;
}

static int tear_down(void **state)
{
    struct fixture *d = *state;

    postbag_writer_close(d->w);
    tempdb_remove(&d->t);
    free(d);
    return 0;
}

static int put(struct fixture *d, const char *topic)
{
    const struct postbag_message m = {.struct_size = sizeof(m),
        .topic = topic,
        .payload = "payload",
        .payload_len = 7};

    return postbag_put(d->w, &m, NULL);
}

static int64_t rows(struct fixture *d)
{
    return sql_get(d->t.app, "SELECT count(*) FROM outbox");
}

static int64_t app_value(struct fixture *d)
{
    return sql_get(d->t.app, "SELECT v FROM app");
}

/* ---- one transaction ---- */

CASE(test_commit_stores_both_the_application_change_and_the_message)
{
    assert_ok(postbag_begin(d->w));
    sql_run(d->t.app, "UPDATE app SET v = 1");
    assert_ok(put(d, "a"));
    assert_ok(postbag_commit(d->w));
    assert_int_equal(app_value(d), 1);
    assert_int_equal(rows(d), 1);
    assert_true(sqlite3_get_autocommit(d->t.app));
}

CASE(test_rollback_discards_both_the_application_change_and_the_message)
{
    assert_ok(postbag_begin(d->w));
    sql_run(d->t.app, "UPDATE app SET v = 1");
    assert_ok(put(d, "a"));
    postbag_rollback(d->w);
    assert_int_equal(app_value(d), 0);
    assert_int_equal(rows(d), 0);
    /* A rollback without an open transaction is harmless. */
    postbag_rollback(d->w);
}

CASE(test_closing_the_connection_discards_the_uncommitted_change_and_message)
{
    assert_ok(postbag_begin(d->w));
    sql_run(d->t.app, "UPDATE app SET v = 1");
    assert_ok(put(d, "a"));
    postbag_writer_close(d->w);
    assert_int_equal(sqlite3_close(d->t.app), SQLITE_OK);
    d->t.app = tempdb_connect(&d->t);
    open_writer(d);
    assert_int_equal(app_value(d), 0);
    assert_int_equal(rows(d), 0);
}

CASE(test_rollback_to_a_savepoint_undoes_later_puts)
{
    assert_ok(postbag_begin(d->w));
    assert_ok(put(d, "keep"));
    sql_run(d->t.app, "SAVEPOINT s");
    assert_ok(put(d, "drop"));
    sql_run(d->t.app, "ROLLBACK TO s");
    assert_ok(put(d, "after"));
    assert_ok(postbag_commit(d->w));
    assert_string_equal(
        sql_text(d->t.app, "SELECT seq, topic FROM outbox"), "1|keep 2|after");
}

CASE(test_put_works_in_a_transaction_begun_by_plain_sql)
{
    sql_run(d->t.app, "BEGIN IMMEDIATE");
    assert_ok(put(d, "a"));
    sql_run(d->t.app, "COMMIT; BEGIN");
    assert_ok(put(d, "b"));
    assert_ok(postbag_commit(d->w));
    sql_run(d->t.app, "BEGIN");
    assert_ok(put(d, "c"));
    sql_run(d->t.app, "ROLLBACK");
    assert_string_equal(sql_text(d->t.app, "SELECT topic FROM outbox"), "a b");
}

CASE(test_put_without_a_transaction_is_refused)
{
    assert_int_equal(put(d, "a"), POSTBAG_ENOTXN);
    assert_has(postbag_writer_fault(d->w)->text, "open transaction");
    assert_int_equal(postbag_commit(d->w), POSTBAG_ENOTXN);
    assert_int_equal(rows(d), 0);
}

CASE(test_begin_inside_a_transaction_is_refused)
{
    assert_ok(postbag_begin(d->w));
    assert_ok(put(d, "a"));
    assert_int_equal(postbag_begin(d->w), POSTBAG_ESTATE);
    assert_ok(postbag_commit(d->w));
    assert_int_equal(rows(d), 1);
}

CASE(test_writer_changes_no_setting_of_the_connection)
{
    static const char *const pragmas[] = {"busy_timeout", "synchronous",
        "wal_autocheckpoint", "trusted_schema", "foreign_keys", "cache_size"};
    struct sqlite3 *plain = tempdb_connect(&d->t);

    assert_ok(postbag_begin(d->w));
    assert_ok(put(d, "a"));
    assert_ok(postbag_commit(d->w));
    for (size_t i = 0; i < COUNT(pragmas); i++)
        assert_int_equal(sql_get(d->t.app, "PRAGMA %s", pragmas[i]),
            sql_get(plain, "PRAGMA %s", pragmas[i]));
    /* Each of these SQLite calls returns the previous hook's argument. NULL
     * shows that the writer has installed no hook. */
    assert_null(sqlite3_commit_hook(d->t.app, NULL, NULL));
    assert_null(sqlite3_rollback_hook(d->t.app, NULL, NULL));
    assert_null(sqlite3_update_hook(d->t.app, NULL, NULL));
    (void)sqlite3_close(plain);
}

/* ---- put ---- */

CASE(test_every_field_is_stored)
{
    const struct postbag_message m = {
        .struct_size = sizeof(m),
        .topic = "plant/1",
        .payload = "a\0b",
        .payload_len = 3,
        .key = "0012",
        .key_version = 7,
        .type = "com.example.r",
        .content_type = "text/x",
        .headers = "{\"h\":\"1\"}",
        .dest = "main",
        .coalesce = "temp",
        .ttl_ms = 900,
        .priority = 2,
        .retain = 5,
    };

    assert_ok(postbag_begin(d->w));
    assert_ok(postbag_put(d->w, &m, NULL));
    assert_ok(postbag_commit(d->w));
    assert_string_equal(
        sql_text(d->t.app,
            "SELECT topic, typeof(payload), hex(payload), key, key_version,"
            " type, content_type, headers, dest, coalesce, ttl_ms, priority,"
            " retain, created_ms, hex(boot), mono_ms FROM outbox"),
        "plant/1|blob|610062|0012|7|com.example.r|text/x|{\"h\":\"1\"}|main"
        "|temp|900|2|1|1800000000000|0101010101010101|60000");
}

CASE(test_minimal_message_is_stored_with_null_optional_columns)
{
    const struct postbag_message m = {.struct_size = sizeof(m), .topic = "t"};

    assert_ok(postbag_begin(d->w));
    assert_ok(postbag_put(d->w, &m, NULL));
    assert_ok(postbag_commit(d->w));
    assert_string_equal(
        sql_text(d->t.app,
            "SELECT typeof(payload), length(payload), key, key_version, type,"
            " content_type, headers, dest, coalesce, ttl_ms, priority, retain"
            " FROM outbox"),
        "blob|0|NULL|NULL|NULL|NULL|NULL|NULL|NULL|NULL|0|0");
}

CASE(test_text_payload_stays_text)
{
    const struct postbag_message m = {.struct_size = sizeof(m),
        .topic = "t",
        .payload = "007",
        .payload_len = 3,
        .is_text = 1};

    assert_ok(postbag_begin(d->w));
    assert_ok(postbag_put(d->w, &m, NULL));
    assert_ok(postbag_commit(d->w));
    assert_string_equal(
        sql_text(d->t.app, "SELECT typeof(payload), payload FROM outbox"),
        "text|007");
}

CASE(test_id_supplied_by_the_caller_is_stored)
{
    struct postbag_id mine, out;
    struct postbag_message m = {
        .struct_size = sizeof(m), .topic = "t", .id = &mine};
    int stored;

    assert_ok(postbag_id_new(&d->sim.port, &mine));
    assert_ok(postbag_begin(d->w));
    assert_ok(postbag_find(d->w, &mine, &stored));
    assert_int_equal(stored, 0);
    assert_ok(postbag_put(d->w, &m, &out));
    assert_memory_equal(&out, &mine, sizeof(mine));
    m.id = NULL;
    assert_ok(postbag_put(d->w, &m, &out));
    assert_memory_not_equal(&out, &mine, sizeof(mine));
    assert_ok(postbag_commit(d->w));
    assert_ok(postbag_find(d->w, &mine, &stored));
    assert_int_equal(stored, 1);
    assert_ok(postbag_find(d->w, &out, &stored));
    assert_int_equal(stored, 1);
}

CASE(test_postbag_find_finds_a_held_message_after_its_log_row_is_purged)
{
    struct postbag_id id;
    const struct postbag_message m = {.struct_size = sizeof(m), .topic = "t"};
    int stored;

    assert_ok(postbag_begin(d->w));
    assert_ok(postbag_put(d->w, &m, &id));
    assert_ok(put(d, "newer"));
    assert_ok(postbag_commit(d->w));
    sql_run(d->t.app,
        "INSERT INTO outbox_held(dest, seq, state, id, topic, payload,"
        " priority, retain, created_ms)"
        " SELECT 'main', seq, 'dead', id, topic, payload, 0, 0, 1"
        " FROM outbox WHERE seq = 1; DELETE FROM outbox WHERE seq = 1");
    assert_ok(postbag_find(d->w, &id, &stored));
    assert_int_equal(stored, 1);
    sql_run(d->t.app, "DELETE FROM outbox_held");
    assert_ok(postbag_find(d->w, &id, &stored));
    assert_int_equal(stored, 0);
}

/* Checks that putting `m` fails with `err` and an error text that contains
 * `part`. The put must queue nothing and leave the transaction open. */
static void expect_refusal(struct fixture *d, const struct postbag_message *m,
    int err, const char *part)
{
    assert_ok(postbag_begin(d->w));
    sql_run(d->t.app, "UPDATE app SET v = 1");
    if (postbag_put(d->w, m, NULL) != err)
        fail_msg("the put did not fail with %s in the case \"%s\"",
            postbag_error_name(err), part);
    assert_int_equal(postbag_writer_fault(d->w)->code, err);
    assert_has(postbag_writer_fault(d->w)->text, part);
    assert_ok(put(d, "fine"));
    assert_ok(postbag_commit(d->w));
    assert_string_equal(
        sql_text(d->t.app, "SELECT DISTINCT topic FROM outbox"), "fine");
    assert_int_equal(app_value(d), 1);
}

CASE(test_invalid_message_is_refused_without_ending_the_transaction)
{
    static char large[65537];
    const struct {
        int err;
        const char *part;
        struct postbag_message m;
    } all[] = {
        {POSTBAG_EINVAL, "topic", {.topic = NULL}},
        {POSTBAG_EINVAL, "topic", {.topic = "a/+"}},
        {POSTBAG_EINVAL, "topic", {.topic = "a\xff"}},
        {POSTBAG_EINVAL, "key", {.topic = "t", .key = "\xc0\x80"}},
        {POSTBAG_EINVAL, "priority", {.topic = "t", .priority = 4}},
        {POSTBAG_EINVAL, "destination", {.topic = "t", .dest = "moon"}},
        {POSTBAG_EINVAL, "headers", {.topic = "t", .headers = "{\"a\":"}},
        {POSTBAG_EINVAL, "headers", {.topic = "t", .headers = "[1]"}},
        {POSTBAG_EINVAL, "headers", {.topic = "t", .headers = "{\"a\":{}}"}},
        {POSTBAG_EINVAL, "named partitionkey:",
            {.topic = "t", .headers = "{\"a\":\"1\",\"partitionkey\":\"k\"}"}},
        {POSTBAG_EINVAL,
            "named id:", {.topic = "t", .headers = "{\"\\u0069d\":\"1\"}"}},
        {POSTBAG_EINVAL, "named sequenceafter:",
            {.topic = "t", .headers = "{\"sequenceafter\":\"1\"}"}},
        {POSTBAG_EINVAL, "two headers have the same name",
            {.topic = "t", .headers = "{\"a\":\"1\",\"a\":\"2\"}"}},
        {POSTBAG_EINVAL, "a header has a control character",
            {.topic = "t", .headers = "{\"a\":\"\\u0000\"}"}},
        {POSTBAG_ETOOBIG, "max_payload",
            {.topic = "t", .payload = large, .payload_len = sizeof(large)}},
    };

    for (size_t i = 0; i < COUNT(all); i++) {
        struct postbag_message m = all[i].m;

        m.struct_size = sizeof(m);
        expect_refusal(d, &m, all[i].err, all[i].part);
    }
}

/* Sets the broker profile of the destination "main" while the writer is open,
 * as another process may do. */
static void set_profile(struct fixture *d, const char *name)
{
    struct db db;

    assert_ok(postbag__db_open(&db, d->t.path, DB_WRITE, DB_FULL, 0));
    assert_ok(postbag__profile_set(&db, "main", postbag_profile_find(name)));
    postbag__db_close(&db);
}

CASE(test_put_that_violates_the_broker_profile_is_refused_with_a_reason)
{
    static char large[65536 - 1024 - 3 + 1];
    static char long_topic[257 + 1];
    const struct {
        int err;
        const char *profile, *part;
        struct postbag_message m;
    } all[] = {
        {POSTBAG_EINVAL, "aws", "profile aws: topic has more than 7 slashes",
            {.topic = "1/2/3/4/5/6/7/8/9"}},
        {POSTBAG_EINVAL, "aws", "profile aws: topic has more than 256 bytes",
            {.topic = long_topic}},
        {POSTBAG_EINVAL, "iothub", "topic must begin with one of devices/",
            {.topic = "telemetry"}},
        {POSTBAG_ETOOBIG, "thingsboard", "larger than 64512 bytes",
            {.topic = "v1/", .payload = large, .payload_len = sizeof(large)}},
        {POSTBAG_ETOOBIG, "eventgrid", "retained message is larger than 64512",
            {.topic = "t",
                .payload = large,
                .payload_len = sizeof(large),
                .retain = 1,
                .key = "key"}},
    };

    memset(long_topic, 'x', sizeof(long_topic) - 1);
    for (size_t i = 0; i < COUNT(all); i++) {
        struct postbag_message m = all[i].m;

        m.struct_size = sizeof(m);
        set_profile(d, all[i].profile);
        assert_ok(postbag_begin(d->w));
        if (postbag_put(d->w, &m, NULL) != all[i].err)
            fail_msg("wrong result of the put in the case \"%s\"", all[i].part);
        assert_has(postbag_writer_fault(d->w)->text, all[i].part);
        postbag_rollback(d->w);
    }
    set_profile(d, "any");
    assert_ok(postbag_begin(d->w));
    assert_ok(put(d, "1/2/3/4/5/6/7/8/9"));
    assert_ok(postbag_commit(d->w));
}

CASE(test_put_accepts_older_and_newer_sizes_of_the_message_struct)
{
    struct {
        struct postbag_message m;
        int added;
    } newer = {.m = {.struct_size = sizeof(newer), .topic = "t"}};
    const struct postbag_message old = {
        .struct_size = offsetof(struct postbag_message, key),
        .topic = "old",
        .key = "not looked at"};
    const struct postbag_message unset = {.topic = "t"};

    assert_ok(postbag_begin(d->w));
    assert_int_equal(postbag_put(d->w, NULL, NULL), POSTBAG_EINVAL);
    assert_int_equal(postbag_put(d->w, &unset, NULL), POSTBAG_EVERSION);
    assert_ok(postbag_put(d->w, &old, NULL));
    assert_ok(postbag_put(d->w, &newer.m, NULL));
    newer.added = 1;
    assert_int_equal(postbag_put(d->w, &newer.m, NULL), POSTBAG_EVERSION);
    assert_ok(postbag_commit(d->w));
    assert_string_equal(
        sql_text(d->t.app, "SELECT topic, key FROM outbox"), "old|NULL t|NULL");
}

CASE(test_put_queues_nothing_if_id_generation_fails)
{
    d->sim.fails[SIM_UUID] = POSTBAG_EIO;
    assert_ok(postbag_begin(d->w));
    assert_int_equal(put(d, "t"), POSTBAG_EIO);
    d->sim.fails[SIM_UUID] = 0;
    assert_ok(put(d, "t"));
    assert_ok(postbag_commit(d->w));
    assert_int_equal(rows(d), 1);
}

CASE(test_put_reports_a_full_database_and_works_once_there_is_space)
{
    static char large[60000];
    const struct postbag_message m = {.struct_size = sizeof(m),
        .topic = "t",
        .payload = large,
        .payload_len = sizeof(large)};
    int64_t pages = sql_get(d->t.app, "PRAGMA page_count");

    (void)sql_get(d->t.app, "PRAGMA max_page_count = %d", (int)pages + 2);
    assert_ok(postbag_begin(d->w));
    assert_int_equal(postbag_put(d->w, &m, NULL), POSTBAG_ENOSPC);
    postbag_rollback(d->w);
    (void)sql_get(d->t.app, "PRAGMA max_page_count = %d", (int)pages + 99);
    assert_ok(postbag_begin(d->w));
    assert_ok(postbag_put(d->w, &m, NULL));
    assert_ok(postbag_commit(d->w));
    assert_int_equal(rows(d), 1);
}

/* ---- postbag_end ---- */

static int store(struct fixture *d, const char *sql, const char *topic)
{
    return postbag_end(d->w,
        postbag_begin(d->w) || sqlite3_exec(d->t.app, sql, NULL, NULL, NULL) ||
            postbag_put_text(d->w, topic, "text"));
}

static void assert_ended(struct fixture *d, int err, int code, const char *text)
{
    const struct postbag_fault *why = postbag_writer_fault(d->w);

    assert_int_equal(err, code);
    assert_int_equal(why->code, code);
    if (strstr(why->text, text) == NULL)
        fail_msg("'%s' lacks '%s'", why->text, text);
    assert_true(sqlite3_get_autocommit(d->t.app));
}

CASE(test_postbag_end_reports_each_failure_and_the_writer_stays_usable)
{
    static const char add[] = "UPDATE app SET v = v + 1";

    for (int i = 1; i <= 2; i++) {
        assert_ended(d, store(d, add, "a/#"), POSTBAG_EINVAL, "topic");
        assert_ended(d, store(d, add, "a/#"), POSTBAG_EINVAL, "topic");
        assert_ended(d, store(d, "UPDATE app SET v = 9; DELETE FROM no", "a"),
            POSTBAG_EINVAL, "no such table: no");
        assert_ended(d, postbag_end(d->w, postbag_begin(d->w) || rows(d) < 9),
            POSTBAG_EINVAL, "the application reported");
        sql_run(d->t.app, "BEGIN IMMEDIATE");
        assert_ended(d,
            postbag_end(d->w, sqlite3_exec(d->t.app, "no", NULL, NULL, NULL)),
            POSTBAG_EINVAL, "syntax error");
        assert_int_equal(put(d, "a"), POSTBAG_ENOTXN);
        assert_ended(d, store(d, "no", "a"), POSTBAG_EINVAL, "syntax error");
        assert_ok(store(d, add, "a"));
        assert_int_equal(app_value(d), i);
        assert_int_equal(rows(d), i);
    }
}

CASE(test_postbag_end_returns_the_error_of_a_failed_begin)
{
    sqlite3 *other = tempdb_connect(&d->t);

    sqlite3_busy_timeout(d->t.app, 1);
    sql_run(other, "BEGIN IMMEDIATE");
    assert_ended(d, store(d, "", "a"), POSTBAG_EBUSY, "locked");
    assert_int_equal(postbag_begin(d->w), POSTBAG_EBUSY);
    assert_ended(d, postbag_end(d->w, 0), POSTBAG_EBUSY, "locked");
    assert_int_equal(sqlite3_close(other), SQLITE_OK);

    assert_ok(store(d, "", "a"));
    assert_ended(d, postbag_end(d->w, 0), POSTBAG_ENOTXN, "no transaction");
    assert_int_equal(rows(d), 1);
}

CASE(test_postbag_end_does_not_end_a_transaction_that_other_code_began)
{
    sql_run(d->t.app, "BEGIN; UPDATE app SET v = 1");
    assert_int_equal(store(d, "", "a"), POSTBAG_ESTATE);
    assert_non_null(strstr(postbag_writer_fault(d->w)->text, "already"));
    sql_run(d->t.app, "UPDATE app SET v = v + 1; COMMIT");
    assert_int_equal(app_value(d), 2);

    assert_ok(postbag_begin(d->w));
    assert_ok(put(d, "outer"));
    assert_int_equal(store(d, "", "a"), POSTBAG_ESTATE);
    assert_ok(postbag_end(d->w, 0));
    assert_int_equal(rows(d), 1);
}

CASE(test_postbag_end_ends_the_transaction_even_after_a_nested_begin_failed)
{
    assert_ok(postbag_begin(d->w));
    assert_ok(put(d, "outer"));
    assert_ended(d, postbag_end(d->w, store(d, "", "a")), POSTBAG_EINVAL,
        "the application reported");
    assert_int_equal(rows(d), 0);

    /* A helper function may call postbag_begin inside its caller's transaction, and
     * gets POSTBAG_ESTATE. The helper may then put a message and return without
     * postbag_end. The caller's postbag_end must still end the transaction. */
    for (int failed = 1; failed >= 0; failed--) {
        assert_ok(postbag_begin(d->w));
        assert_int_equal(postbag_begin(d->w), POSTBAG_ESTATE);
        assert_ok(put(d, "joined"));
        assert_int_equal(postbag_end(d->w, failed) != POSTBAG_OK, failed);
        assert_true(sqlite3_get_autocommit(d->t.app));
        assert_int_equal(rows(d), !failed);
    }
}

CASE(test_postbag_end_reports_a_failed_commit)
{
    sql_run(d->t.app, "PRAGMA foreign_keys = ON; CREATE TABLE a(k PRIMARY KEY);"
                      "CREATE TABLE b(k REFERENCES a DEFERRABLE INITIALLY"
                      " DEFERRED)");
    assert_ended(d, store(d, "INSERT INTO b VALUES (1)", "a"), POSTBAG_EINVAL,
        "FOREIGN KEY");
    assert_int_equal(rows(d), 0);
}

CASE(test_earlier_enotfound_does_not_hide_an_sql_error_from_postbag_end)
{
    struct postbag_command cmd = {.struct_size = sizeof(cmd)};

    assert_ok(postbag_begin(d->w));
    assert_int_equal(postbag_inbox_next(d->w, "c", &cmd), POSTBAG_ENOTFOUND);
    assert_ended(d,
        postbag_end(d->w, sqlite3_exec(d->t.app, "no", NULL, NULL, NULL)),
        POSTBAG_EINVAL, "syntax error");
    assert_ok(postbag_begin(d->w));
    assert_ended(d, postbag_end(d->w, postbag_inbox_next(d->w, "c", &cmd)),
        POSTBAG_ENOTFOUND, "unknown consumer");
}

CASE(test_last_error_stays_readable_after_a_successful_transaction)
{
    assert_int_equal(store(d, "", "#"), POSTBAG_EINVAL);
    assert_ok(store(d, "", "a"));
    assert_ended(d, POSTBAG_EINVAL, POSTBAG_EINVAL, "topic");
}

int main(void)
{
    return run_cases();
}
