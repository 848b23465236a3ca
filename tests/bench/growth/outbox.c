/* SPDX-License-Identifier: MIT */
/* ctest: prove */
/*
 * Checks that a put, a send and a health check stay cheap as the outbox grows.
 * Each is measured twice, the second time with ten times as many stored messages.
 * The engine and its database are real. The clock and the transport are mocks.
 */
#include <sqlite3.h>

#include "meter.h"
#include "outbox/dest_store.h"
#include "outbox/gauge.h"
#include "outbox/limit_store.h"
#include "postbag/admin.h"
#include "relay.h"
#include "unit.h"

enum { PUTS = 64, SENDS = 512, MESSAGE_BYTES = 66 };
enum stored { PENDING, KEPT, HELD, DEAD };
enum limit { NO_LIMIT, DROP_BY_ROWS, DROP_BY_BYTES };

struct mix {
    const char *name;
    /* SQL expressions for the columns priority, key, coalesce and ttl_ms. They may
     * use i, the message's number, and n, the number of stored messages. */
    const char *values;
    enum stored stored;
    enum limit limit;
    int is_large;   /* a measured put is as large as 20 stored messages */
    int is_refused; /* the put fails, because nothing can be dropped */
    int has_receipts;
    int has_second_dest; /* add a second destination, which has no relay */
};

#define PRIORITY(sql) .values = sql ", NULL, NULL, NULL"
#define EVERYTHING .values = "i % 4, 'k' || i, 'c' || (i % 3), 86400000"

static const struct mix mixes[] = {
    {"bulk", PRIORITY("0")},
    {"urgent", PRIORITY("1")},
    {"bulk behind urgent", PRIORITY("i <= n")},
    {"one key, TTL", .values = "0, 'k', NULL, 86400000"},
    {"a coalesce each", .values = "0, NULL, 'c' || (i % n), NULL"},
    {"one coalesce, a key each", .values = "0, 'k' || (i % n), 'c', NULL"},
    {"everything", EVERYTHING},
    {"kept, everything", EVERYTHING, .stored = KEPT},
    {"kept, urgent", PRIORITY("i <= n"), .stored = KEPT},
    {"held, bulk", PRIORITY("0"), .stored = HELD},
    {"held, everything", EVERYTHING, .stored = HELD},
    {"dead, one coalesce", .values = "0, NULL, iif(i % 2, 'c', NULL), NULL",
        .stored = DEAD},
    {"max_rows, urgent head", PRIORITY("i < n / 2"), .limit = DROP_BY_ROWS},
    {"max_rows, everything", EVERYTHING, .limit = DROP_BY_ROWS},
    {"max_rows, only urgent", PRIORITY("i <= n"), .limit = DROP_BY_ROWS,
        .is_refused = 1},
    {"max_bytes, urgent head", PRIORITY("i < n / 2 OR i % 20 = 0"),
        .limit = DROP_BY_BYTES},
    {"max_bytes, large puts", PRIORITY("0"), .limit = DROP_BY_BYTES,
        .is_large = 1},
    {"receipts, everything", EVERYTHING, .has_receipts = 1},
    {"receipts, kept", PRIORITY("0"), .stored = KEPT, .has_receipts = 1},
    {"two destinations, one behind", EVERYTHING, .stored = KEPT,
        .has_second_dest = 1},
    {"two destinations, max_rows", PRIORITY("i % 4"), .limit = DROP_BY_ROWS,
        .has_second_dest = 1},
};

static const struct mix *mix;
static struct world world;
static struct relay relay;
static struct db db;
static sqlite3_stmt *insert;
static int stored_rows, put_rows;
static const struct postbag_transport_ops *fake_ops;
static struct postbag_transport_ops ops;
static char answer[8192];

static int put(int count, int bytes)
{
    sqlite3_bind_int(insert, 1, put_rows + 1);
    sqlite3_bind_int(insert, 2, put_rows += count);
    sqlite3_bind_int(insert, 3, bytes - 1);
    sqlite3_step(insert);
    return sqlite3_reset(insert);
}

static void prepare_put(void)
{
    char *sql = sqlite3_mprintf(
        "INSERT INTO outbox(topic, payload, created_ms, priority, key,"
        " coalesce, ttl_ms) WITH s(i, n) AS (SELECT ?1, %d UNION ALL"
        " SELECT i + 1, n FROM s WHERE i < ?2)"
        " SELECT 't', zeroblob(?3), %lld, %s FROM s",
        stored_rows, (long long)world.sim.wall_ms, mix->values);

    assert_ok(sqlite3_prepare_v2(world.t.app, sql, -1, &insert, NULL));
    sqlite3_free(sql);
}

/* Acts as a back end that confirms every message in a receipt request. */
static int answer_questions(
    struct postbag_transport *t, const struct postbag_frame *f, uint32_t token)
{
    if (strcmp(f->topic, "r/ask") == 0) {
        const char *question = f->payload;
        const char *ask = strstr(question, "\"ask\"");

        (void)snprintf(answer, sizeof(answer), "%.*s\"have%s",
            (int)(ask - question), question, ask + 4);
    }
    return fake_ops->send(t, f, token);
}

static void deliver_answer(void)
{
    const struct postbag_frame f = {
        .topic = "r/answer", .payload = answer, .payload_len = strlen(answer)};

    if (f.payload_len > 0)
        assert_ok(relay.out->up->arrived(
            relay.out->up->ctx, relay.out->connect.generation, &f));
    answer[0] = '\0';
}

/* Runs the relay and acknowledges its messages until at least `wanted` are sent.
 * Returns how many were sent. */
static int send_some(int wanted)
{
    int sent = 0;

    for (int i = 0; sent < wanted; i++) {
        assert_true(i < 10 * wanted);
        meter_cool();
        relay_run_ms(&relay, 5);
        sent += (int)fake_settle_all(relay.out, 0);
        relay.out->count = 0;
        deliver_answer();
    }
    return sent;
}

static void start_relay(int is_online)
{
    relay_init(&relay, &world);
    relay.options.keep_s =
        mix->stored == KEPT && !mix->has_second_dest ? 86400 : 0;
    relay.options.held_max_rows = relay.options.dead_max_rows = 100000000;
    relay.options.held_max_bytes = relay.options.dead_max_bytes = 1 << 30;
    relay.options.retry_cap_ms = 3600000;
    relay.options.receipt_topic = mix->has_receipts ? "r" : NULL;
    fake_ops = relay.out->base.ops;
    ops = *fake_ops;
    ops.send = answer_questions;
    relay.out->base.ops = &ops;
    relay.out->auto_up = is_online;
    relay_open(&relay);
    relay_run_ms(&relay, 2000);
}

/* Stores the messages as if they had been refused: dead, or held with a retry far
 * in the future. */
static void hold_all(void)
{
    sql_run(world.t.app,
        "INSERT INTO outbox_held(dest, seq, state, attempts, due_boot, due_ms,"
        " id, topic, payload, retain, created_ms, priority, key, coalesce,"
        " ttl_ms) WITH s(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM s LIMIT "
        "%d)"
        " SELECT 'main', i, '%s', 1, CAST(printf('%%.16c', char(%d)) AS BLOB),"
        " %s, randomblob(16), 'h', zeroblob(65), 0, %lld, %s FROM s",
        stored_rows, mix->stored == DEAD ? "dead" : "retry", world.sim.boot,
        mix->stored == DEAD ? "NULL" : "3000000", (long long)world.sim.wall_ms,
        mix->values);
    sql_run(world.t.app,
        "UPDATE outbox_cursor SET acked = %d, sent_hi = %d,"
        " settled_rows = held_rows + dead_rows,"
        " settled_bytes = held_bytes + dead_bytes;"
        "DELETE FROM outbox WHERE seq < %d",
        stored_rows, stored_rows, stored_rows);
}

static void fill(void)
{
    struct limits limits = {.drop_oldest = 1};

    if (mix->has_second_dest)
        assert_ok(postbag__dest_add(&db, "cloud", POSTBAG_FROM_OLDEST));
    /* Use the limit max_rows while filling the outbox, even in a test of max_bytes.
     * With max_bytes set, the filling would take most of the test's time. */
    if (mix->limit != NO_LIMIT)
        limits.max_rows = (uint32_t)stored_rows / 7 * 8;
    assert_ok(postbag__limits_set(&db, &limits));
    assert_ok(put(stored_rows, MESSAGE_BYTES));
    if (mix->limit == DROP_BY_BYTES) {
        limits.max_bytes = limits.max_rows * MESSAGE_BYTES;
        limits.max_rows = 0;
        assert_ok(postbag__limits_set(&db, &limits));
    }
    if (mix->stored == HELD || mix->stored == DEAD)
        hold_all();
    if (mix->stored == KEPT) {
        start_relay(1);
        send_some(stored_rows);
        /* Let all receipts arrive. Otherwise the measured status call would also
         * read up to receipt_window unconfirmed rows. */
        for (int s = 0; mix->has_receipts && s < 120; s++) {
            relay_run_ms(&relay, 1000);
            fake_settle_all(relay.out, 0);
            deliver_answer();
        }
        relay_run_ms(&relay, 2000);
        relay_close(&relay);
        /* Record an acknowledgement per message, as if each was sent alone. */
        sql_run(world.t.app,
            "INSERT OR IGNORE INTO outbox_acks SELECT a.dest, priority, seq,"
            " at_ms, a.boot, a.mono_ms"
            " FROM (SELECT * FROM outbox_acks LIMIT 1) a, outbox");
    }
}

static void measure_puts(const char *operation)
{
    int count = mix->is_large ? 4 : PUTS;

    meter_start();
    for (int i = 0; i < count; i++) {
        meter_cool();
        assert_int_equal(put(1, MESSAGE_BYTES * (mix->is_large ? 20 : 1)),
            mix->is_refused ? SQLITE_CONSTRAINT : SQLITE_OK);
        if (relay.is_open)
            relay_run_ms(&relay, 1100);
    }
    meter_flat(operation, count);
}

static void measure_checks(void)
{
    const struct postbag_admin_config config = {.struct_size = sizeof(config),
        .db_path = world.t.path,
        .port = &world.sim.port};
    struct postbag_database database = {.struct_size = sizeof(database)};
    struct postbag_status status = {.struct_size = sizeof(status)};
    struct postbag_backlog backlog = {.struct_size = sizeof(backlog)};
    struct postbag_pressure pressure = {.struct_size = sizeof(pressure)};
    struct postbag_admin *admin;
    struct gauge gauge = {0};

    assert_ok(postbag_admin_open(&admin, &config, NULL));
    assert_ok(postbag__gauge_init(&gauge, &db, &world.sim.port));
    meter_start();
    assert_ok(postbag__gauge_read(&gauge, &pressure));
    meter_flat("pressure", 1);
    meter_start();
    assert_ok(postbag_admin_database(admin, &database));
    assert_ok(postbag_admin_status(admin, NULL, &status));
    if (mix->stored == HELD)
        meter_once("status", world.t.app);
    else
        meter_flat("status", 1);
    meter_start();
    assert_ok(postbag_admin_backlog(admin, NULL, &backlog));
    if (backlog.rows[1] > PUTS)
        meter_once("lanes", world.t.app);
    else
        meter_flat("lanes", 1);
    postbag_admin_close(admin);
}

static void run(const void *one, int rows)
{
    mix = one;
    /* A second destination without a relay prevents all purging. Most of a send's
     * cost then comes from reading the next rows of the log in advance. Double the
     * number of rows in that case, so that even the measurement with the smaller
     * outbox has enough rows to read. */
    stored_rows =
        mix->has_second_dest && mix->stored == PENDING ? 2 * rows : rows;
    put_rows = 0;
    world_make(&world);
    assert_ok(postbag__db_open(&db, world.t.path, DB_WRITE, DB_NORMAL, 0));
    prepare_put();
    fill();
    measure_puts("put");
    measure_checks();
    start_relay(0);
    measure_puts("put, relay offline");
    relay_close(&relay);
    if (mix->stored != PENDING)
        assert_ok(put(4 * SENDS, MESSAGE_BYTES));
    start_relay(1);
    /* The first purge after the relay starts scans all pending urgent rows, and
     * later purges do not. Send some messages now, to keep that scan out of the
     * measurement. */
    send_some(SENDS / 2);
    relay_run_ms(&relay, 2000);
    meter_start();
    meter_flat("send", send_some(SENDS));
    relay_close(&relay);
    sqlite3_finalize(insert);
    postbag__db_close(&db);
    world_remove(&world);
}

PLAIN_CASE(test_sqlite_work_stays_bounded_with_ten_times_the_messages)
{
    int missed = 0;

    for (size_t i = 0; i < COUNT(mixes); i++)
        missed += meter_compare(mixes[i].name, run, &mixes[i]);
    assert_int_equal(missed, 0);
}

int main(void)
{
    return run_cases();
}
