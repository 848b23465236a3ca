/* SPDX-License-Identifier: MIT */
/* ctest: prove */
/*
 * A relay repairs its database after damage, after a backup was restored, or after
 * rows were deleted.  These tests make each statement of a repair fail in turn.
 * The relay must retry by itself, and reach the same result as without the failure.
 */
#include "damaged_pages.h"
#include "db_invariants.h"
#include "failing_sql.h"

enum { LARGE = 1500, RESULT = 1024, CALLS = 1024, LONG_ENOUGH_MS = 20000 };

struct scenario {
    void (*prepare)(struct bench *b); /* prepares and opens the relay */
    const char *first_sql; /* the repair begins with this statement */
    const char *result;    /* the expected output of describe() */
};

static void open_relay(struct bench *b, int reason)
{
    relay_open(&b->r);
    b->r.out->auto_settle = 1;
    b->r.out->reason = reason;
}

/* Runs a relay for `ms` and closes it.  Its broker answers every message with the
 * MQTT reason code `reason`. */
static void run_earlier_relay(struct bench *b, int reason, int64_t ms)
{
    const char *receipt_topic = b->r.options.receipt_topic;

    open_relay(b, reason);
    relay_run_ms(&b->r, ms);
    relay_close(&b->r);
    relay_init(&b->r, &b->w);
    b->r.options.receipt_topic = receipt_topic;
}

/* ---- scenarios; each leaf page holds two rows of LARGE bytes ---- */

static void damage_log(struct bench *b)
{
    put(b, 8, LARGE, 0);
    (void)zero_leaf(b, "outbox", 1);
    open_relay(b, 0);
}

static void damage_end_of_log(struct bench *b)
{
    put(b, 6, LARGE, 0);
    /* This run of the relay records the newest seq in the database's -witness file,
     * so that the next relay can notice that the last rows are missing. */
    run_earlier_relay(b, 0x97, 1);
    (void)zero_leaf(b, "outbox", -1);
    open_relay(b, 0);
}

static void damage_held(struct bench *b)
{
    put(b, 6, LARGE, 0);
    run_earlier_relay(b, 0x80, 10);
    (void)zero_leaf(b, "outbox_held", 1);
    open_relay(b, 0);
}

/* Damages both tables that store unconfirmed rows: outbox and outbox_owed. A row is
 * in outbox_owed if it was first held and later delivered. */
static void damage_unconfirmed(struct bench *b)
{
    put(b, 6, LARGE, 0);
    run_earlier_relay(b, 0x80, 10);
    put(b, 6, LARGE, 0);
    b->r.options.receipt_topic = "r";
    run_earlier_relay(b, 0, 5000);
    (void)zero_leaf(b, "outbox_owed", 1);
    (void)zero_leaf(b, "outbox", 4);
    open_relay(b, 0);
}

static void delete_rows(struct bench *b)
{
    put(b, 6, 1, 0);
    sql_run(app(b), "DELETE FROM outbox WHERE seq IN (2, 3)");
    open_relay(b, 0);
}

static void copy(sqlite3 *to, sqlite3 *from)
{
    sqlite3_backup *backup = sqlite3_backup_init(to, "main", from, "main");

    assert_non_null(backup);
    assert_int_equal(sqlite3_backup_step(backup, -1), SQLITE_DONE);
    assert_int_equal(sqlite3_backup_finish(backup), SQLITE_OK);
}

static char old_stream[40];

static const char *stream(struct bench *b)
{
    return sql_text(
        app(b), "SELECT hex(value) FROM outbox_meta WHERE key = 'stream'");
}

/* Restores a backup while the relay runs.  The backup has two pending rows.  It was
 * made before the relay stored the option max_rows, so it lacks that limit. */
static void restore_backup(struct bench *b)
{
    sqlite3 *backup = NULL;

    put(b, 2, 1, 0);
    assert_int_equal(sqlite3_open(":memory:", &backup), SQLITE_OK);
    copy(backup, app(b));
    put(b, 3, 1, 0);
    b->r.options.max_rows = 100;
    b->r.options.profile = "aws";
    open_relay(b, 0);
    relay_run_ms(&b->r, 2000);
    copy(app(b), backup);
    assert_int_equal(sqlite3_close(backup), SQLITE_OK);
    b->r.out->count = 0;
}

/* ---- trials ---- */

/* The SQL that marks the start of the repair.  It is set to NULL once that SQL has
 * run. */
static const char *awaited_sql;
static uint64_t seen[CALLS];
static size_t seen_count;

/* Returns 1 if the test may make this statement fail. The repair must have begun,
 * and this caller must be running this SQL for the first time. Repeats are skipped
 * to save time: the search for the end of a damaged log repeats its statements
 * thousands of times. */
static int is_new_in_repair(const char *sql, const void *caller)
{
    uint64_t hash = (uintptr_t)caller;

    if (awaited_sql != NULL && strstr(sql, awaited_sql) == NULL)
        return 0;
    awaited_sql = NULL;
    for (; *sql != '\0'; sql++)
        hash = (hash ^ (unsigned char)*sql) * 1099511628211u;
    for (size_t i = 0; i < seen_count; i++)
        if (seen[i] == hash)
            return 0;
    assert_true(seen_count < CALLS);
    seen[seen_count++] = hash;
    return 1;
}

/* Returns whether the message was sent at least once.  It may be sent twice,
 * because damage can keep its PUBACK from being recorded. */
static int was_sent(const struct fake_transport *t, long long seq)
{
    for (size_t i = 0; i < t->count; i++)
        if (t->sent[i].seq == seq)
            return 1;
    return 0;
}

/* Summarizes the sent rows, the recorded losses and repairs, and whether the
 * stream is new. */
static void describe(struct bench *b, char out[RESULT])
{
    int is_new_stream = strcmp(old_stream, stream(b)) != 0;
    size_t len = (size_t)snprintf(out, RESULT, "sent");

    for (long long seq = 1; seq < 20; seq++)
        if (was_sent(b->r.out, seq))
            len += (size_t)snprintf(out + len, RESULT - len, " %lld", seq);
    (void)snprintf(out + len, RESULT - len, "%s%s",
        sql_text(app(b),
            "SELECT ifnull((SELECT group_concat(', ' || n || ' ' || reason, '')"
            " FROM outbox_lost), '') || ifnull((SELECT ', repairs ' || value"
            " FROM outbox_meta WHERE key = 'damage_found'), '')"),
        is_new_stream ? ", new stream" : "");
}

/* Runs the scenario, makes the nth statement of the repair fail, and checks the
 * result.  Returns 0 if the repair has fewer than `nth` statements. */
static int try_once(const struct scenario *s, unsigned nth, int err)
{
    char result[RESULT];
    struct bench *b;

    assert_int_equal(bench_set_up((void **)&b), 0);
    s->prepare(b);
    (void)snprintf(old_stream, sizeof(old_stream), "%s", stream(b));
    failures = 0;
    awaited_sql = s->first_sql;
    seen_count = 0;
    counts = is_new_in_repair;
    fail_at = nth;
    fail_with = err;
    for (int i = 0; i < 100 && awaited_sql != NULL; i++)
        relay_run_ms(&b->r, 100);
    assert_null(awaited_sql);
    fail_at = 0;
    relay_idle_ms(&b->r, LONG_ENOUGH_MS);
    describe(b, result);
    if (strcmp(result, s->result) != 0)
        fail_msg("statement %u, %s: %s\n%s", nth, postbag_error_name(err),
            result, b->r.log);
    assert_ok(b->r.err);
    relay_close(&b->r);
    sql_run(app(b), "VACUUM");
    assert_db_valid(&b->w.t);
    assert_int_equal(bench_tear_down((void **)&b), 0);
    return failures > 0;
}

/* If POSTBAG_PROVE is set, each statement is made to fail with EIO, EBUSY and
 * ENOMEM in turn. Otherwise each statement gets only one of these errors, in
 * rotation. */
static void test_each_statement(void **state)
{
    static const int errors[] = {POSTBAG_EIO, POSTBAG_EBUSY, POSTBAG_ENOMEM};
    size_t passes = getenv("POSTBAG_PROVE") != NULL ? COUNT(errors) : 1;

    for (size_t i = 0; i < passes; i++) {
        unsigned nth = 1;

        while (try_once(*state, nth, errors[(nth + i) % COUNT(errors)]))
            nth++;
        assert_true(nth > 20);
    }
}

#define CHECK "PRAGMA shrink_memory"
#define SCENARIO(prepare, first_sql, result) \
    { \
        .name = "test_" #prepare, .test_func = test_each_statement, \
        .initial_state = &(struct scenario) \
        { \
            prepare, first_sql, result \
        } \
    }

int main(void)
{
    const struct CMUnitTest tests[] = {
        SCENARIO(damage_log, CHECK, "sent 1 2 5 6 7 8, 2 damaged, repairs 1"),
        SCENARIO(damage_end_of_log, CHECK,
            "sent 1 2 3 4, 2 damaged, repairs 1, new stream"),
        SCENARIO(damage_held, CHECK,
            "sent 1 2 5 6, 1 damaged, 1 damaged, repairs 1"),
        SCENARIO(damage_unconfirmed, CHECK, "sent, 4 damaged, repairs 1"),
        SCENARIO(delete_rows, CHECK, "sent 1 4 5 6, 2 discarded"),
        SCENARIO(restore_backup, "", "sent 1 2, new stream"),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
