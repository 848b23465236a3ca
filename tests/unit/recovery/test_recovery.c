/* SPDX-License-Identifier: MIT */
/* Damaged pages under an unattended relay.  A real file; the transport is a
 * mock and the clock is virtual. */
#include <errno.h>
#include <sqlite3.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "relay.h"
#include "sound.h"
#include "unit.h"

enum { PAGE = 4096, ROWS = 600, SOON_MS = 20000 };

static sqlite3 *app(struct bench *b)
{
    return b->w.t.app;
}

static void put(struct bench *b, int rows, int bytes, int priority)
{
    sql_run(app(b),
        "INSERT INTO outbox(topic, payload, priority) WITH RECURSIVE n(i) AS"
        " (VALUES (1) UNION ALL SELECT i + 1 FROM n WHERE i < %d)"
        " SELECT 't', zeroblob(%d), %d FROM n",
        rows, bytes, priority);
}

/* The nth page of a kind, in key order; nth -1: the last. */
static int64_t find(struct bench *b, const char *what, const char *tree,
    const char *kind, int nth)
{
    sql_run(app(b), "PRAGMA wal_checkpoint(TRUNCATE)");
    return sql_get(app(b),
        "SELECT %s FROM dbstat WHERE name = '%s' AND pagetype = '%s'"
        " ORDER BY path %s LIMIT 1 OFFSET %d",
        what, tree, kind, nth < 0 ? "DESC" : "", nth < 0 ? 0 : nth);
}

/* With another page; from 0: with zeros. */
static void overwrite(struct bench *b, int64_t page, int64_t from)
{
    char bytes[PAGE] = {0};
    FILE *file;

    assert_int_equal(sqlite3_close(app(b)), SQLITE_OK);
    file = fopen(b->w.t.path, "r+b");
    assert_non_null(file);
    if (from != 0) {
        assert_int_equal(fseek(file, (long)(from - 1) * PAGE, SEEK_SET), 0);
        assert_int_equal(fread(bytes, PAGE, 1, file), 1);
    }
    assert_int_equal(fseek(file, (long)(page - 1) * PAGE, SEEK_SET), 0);
    assert_int_equal(fwrite(bytes, PAGE, 1, file), 1);
    assert_int_equal(fclose(file), 0);
    b->w.t.app = tempdb_connect(&b->w.t);
}

/* Returns how many rows it had. */
static int64_t zero_leaf(struct bench *b, const char *tree, int nth)
{
    int64_t rows = find(b, "ncell", tree, "leaf", nth);

    overwrite(b, find(b, "pageno", tree, "leaf", nth), 0);
    return rows;
}

static void run(struct bench *b)
{
    relay_open(&b->r);
    b->r.out->auto_settle = 1;
    relay_run_ms(&b->r, SOON_MS);
}

static int64_t lost(struct bench *b)
{
    return sql_get(app(b), "SELECT ifnull(sum(n), 0) FROM outbox_lost"
                           " WHERE reason = 'damaged' AND dest = 'main'");
}

static int64_t schema_length(struct bench *b)
{
    return sql_get(app(b), "SELECT sum(length(name || ifnull(sql, '')))"
                           " FROM sqlite_schema");
}

/* New rows of both kinds are sent and purged, and after a VACUUM nothing is
 * wrong with the file or the counters. */
static void assert_recovered(struct bench *b)
{
    size_t sent = b->r.out->count;

    assert_int_equal(sql_get(app(b), "SELECT value FROM outbox_meta"
                                     " WHERE key = 'damage_found'"),
        1);
    put(b, 300, 10, 0);
    put(b, 300, 10, 1);
    relay_run_ms(&b->r, SOON_MS);
    assert_int_equal(b->r.out->count, sent + 600);
    assert_true(sql_get(app(b), "SELECT count(*) FROM outbox") < 600);
    relay_close(&b->r);
    sql_run(app(b), "VACUUM");
    assert_sound(&b->w.t);
}

static void test_leaves_are_skipped_and_named(void **state)
{
    struct bench *b = *state;
    int64_t schema = schema_length(b);
    int64_t second;
    int64_t rows;

    put(b, ROWS, 100, 0);
    second = find(b, "pageno", "outbox", "leaf", 9);
    rows = find(b, "ncell", "outbox", "leaf", 9) + zero_leaf(b, "outbox", 4);
    overwrite(b, second, 0);
    run(b);
    assert_int_equal(b->r.out->count, ROWS - rows);
    assert_int_equal(lost(b), rows);
    assert_int_equal(
        sql_get(app(b), "SELECT count(*) FROM outbox_lost WHERE exact"), 2);
    assert_int_equal(schema_length(b), schema);
    assert_recovered(b);
}

static void test_first_leaf(void **state)
{
    struct bench *b = *state;
    int64_t rows;

    put(b, ROWS, 100, 0);
    rows = zero_leaf(b, "outbox", 0);
    run(b);
    assert_int_equal(b->r.out->count, ROWS - rows);
    assert_int_equal(lost(b), rows);
    assert_recovered(b);
}

/* Until the log is rebuilt, nothing can be put. */
static void test_last_leaf(void **state)
{
    struct bench *b = *state;
    char stream[40];
    int64_t rows;

    put(b, ROWS, 100, 0);
    relay_open(&b->r);
    relay_close(&b->r);
    (void)snprintf(stream, sizeof(stream), "%s",
        sql_text(
            app(b), "SELECT hex(value) FROM outbox_meta WHERE key = 'stream'"));
    rows = zero_leaf(b, "outbox", -1);
    relay_init(&b->r, &b->w);
    run(b);
    assert_int_equal(b->r.out->count, ROWS - rows);
    assert_true(lost(b) > 0);
    assert_string_not_equal(
        stream, sql_text(app(b),
                    "SELECT hex(value) FROM outbox_meta WHERE key = 'stream'"));
    assert_recovered(b);
}

static void test_interior_page(void **state)
{
    struct bench *b = *state;
    int64_t rows;

    put(b, 1300, 2100, 0); /* one row per leaf, three levels */
    rows = find(b, "ncell + 1", "outbox", "internal", 2);
    overwrite(b, find(b, "pageno", "outbox", "internal", 2), 0);
    run(b);
    assert_int_equal(b->r.out->count, 1300 - rows);
    assert_int_equal(lost(b), rows);
    assert_recovered(b);
}

static void test_overflow_page(void **state)
{
    struct bench *b = *state;

    put(b, 50, 100, 0);
    put(b, 1, 20000, 0);
    put(b, 50, 100, 0);
    overwrite(b, find(b, "pageno", "outbox", "overflow", 1), 0);
    run(b);
    assert_int_equal(b->r.out->count, 100);
    assert_string_equal(
        sql_text(app(b), "SELECT lo, hi, reason FROM outbox_lost"),
        "51|51|damaged");
    assert_recovered(b);
}

/* SQLite raises no error for it: a scan jumps ahead. */
static void test_later_leaf_in_the_wrong_place(void **state)
{
    struct bench *b = *state;
    int64_t rows;

    put(b, ROWS, 100, 0);
    rows = find(b, "ncell", "outbox", "leaf", 8);
    overwrite(b, find(b, "pageno", "outbox", "leaf", 8),
        find(b, "pageno", "outbox", "leaf", 15));
    run(b);
    assert_int_equal(b->r.out->count, ROWS - rows);
    assert_int_equal(lost(b), rows);
    assert_recovered(b);
}

static void test_index_page_loses_no_row(void **state)
{
    struct bench *b = *state;

    put(b, 1500, 10, 1);
    (void)zero_leaf(b, "outbox_urgent", 1);
    run(b);
    assert_int_equal(b->r.out->count, 1500);
    assert_int_equal(lost(b), 0);
    assert_recovered(b);
}

static void test_purge_passes_damage_among_delivered_rows(void **state)
{
    struct bench *b = *state;

    put(b, ROWS, 100, 0);
    b->r.options.keep_rows = 10000;
    run(b);
    relay_close(&b->r);
    (void)zero_leaf(b, "outbox", 4);
    relay_init(&b->r, &b->w);
    run(b);
    assert_int_equal(b->r.out->count, 0);
    assert_int_equal(lost(b), 0);
    assert_recovered(b);
}

/* Runs the relay with receipts.  Nobody answers. */
static void run_unconfirmed(struct bench *b)
{
    b->r.options.receipt_topic = "r";
    b->r.options.receipt_window = 1000;
    run(b);
    relay_close(&b->r);
    relay_init(&b->r, &b->w);
}

static void assert_lost_and_sound(struct bench *b, int64_t rows)
{
    assert_int_equal(lost(b), rows);
    sql_run(app(b), "VACUUM");
    assert_sound(&b->w.t);
}

static void test_lost_unconfirmed_rows_are_counted(void **state)
{
    struct bench *b = *state;
    int64_t rows;

    put(b, ROWS, 100, 0);
    run_unconfirmed(b);
    sql_run(app(b), "UPDATE outbox_receipt SET confirmed = 10 WHERE lane = 0");
    rows = zero_leaf(b, "outbox", 0) - 10;
    rows += zero_leaf(b, "outbox", 4);
    run_unconfirmed(b);
    assert_lost_and_sound(b, rows);
}

static void hold_rows(struct bench *b, int rows)
{
    put(b, rows, 200, 0);
    relay_open(&b->r);
    b->r.out->auto_settle = 1;
    b->r.out->reason = 0x80;
    relay_run_ms(&b->r, 10);
    relay_close(&b->r);
    assert_int_equal(sql_get(app(b), "SELECT count(*) FROM outbox_held"), rows);
    relay_init(&b->r, &b->w);
}

static void owe_rows(struct bench *b, int rows)
{
    hold_rows(b, rows);
    run_unconfirmed(b);
    assert_int_equal(sql_get(app(b), "SELECT count(*) FROM outbox_owed"), rows);
}

static void test_owed_leaf(void **state)
{
    struct bench *b = *state;
    int64_t rows;

    owe_rows(b, 60);
    rows = zero_leaf(b, "outbox_owed", 2);
    run_unconfirmed(b);
    assert_lost_and_sound(b, rows);
    assert_int_equal(
        sql_get(app(b), "SELECT count(*) FROM outbox_owed"), 60 - rows);
}

static void test_owed_index_loses_no_row(void **state)
{
    struct bench *b = *state;

    owe_rows(b, 60);
    (void)zero_leaf(b, "sqlite_autoindex_outbox_owed_1", 0);
    run_unconfirmed(b);
    assert_lost_and_sound(b, 0);
    assert_int_equal(sql_get(app(b), "SELECT count(*) FROM outbox_owed"), 60);
}

static void test_held_leaf(void **state)
{
    struct bench *b = *state;
    int64_t rows;

    hold_rows(b, 60);
    rows = zero_leaf(b, "outbox_held", 2);
    run(b);
    assert_int_equal(b->r.out->count, 60 - rows);
    assert_int_equal(lost(b), rows);
    assert_recovered(b);
}

static void test_held_index_loses_no_row(void **state)
{
    struct bench *b = *state;

    hold_rows(b, 60);
    (void)zero_leaf(b, "sqlite_autoindex_outbox_held_1", 0);
    run(b);
    assert_int_equal(b->r.out->count, 60);
    assert_int_equal(lost(b), 0);
    assert_recovered(b);
}

static void test_auto_vacuum(void **state)
{
    struct bench *b = *state;
    int64_t rows;

    sql_run(app(b), "PRAGMA auto_vacuum = FULL; VACUUM");
    put(b, ROWS, 100, 0);
    rows = zero_leaf(b, "outbox", 10);
    run(b);
    assert_int_equal(b->r.out->count, ROWS - rows);
    assert_recovered(b);
}

static void test_rebuild_waits_for_room(void **state)
{
    struct bench *b = *state;
    int64_t rows;

    put(b, ROWS, 1000, 0);
    rows = zero_leaf(b, "outbox", 4);
    b->w.sim.room.free_bytes = 500000;
    run(b);
    assert_has(b->r.log, "rebuilding the damaged log needs");
    assert_int_equal(lost(b), 0);
    b->w.sim.room.free_bytes = 5000000;
    relay_run_ms(&b->r, 60000);
    assert_int_equal(b->r.out->count, ROWS - rows);
    assert_recovered(b);
}

/* The search for the first readable row must not try every seq from 1. */
static void test_first_leaf_of_an_old_log(void **state)
{
    struct bench *b = *state;
    int64_t rows;

    sql_run(app(b),
        "DROP TRIGGER outbox_check;"
        "INSERT INTO outbox(seq, topic, payload) VALUES (256000001, 't', '');"
        "UPDATE outbox_sum SET seq = 256000000;"
        "UPDATE outbox_cursor SET acked = 256000000, sent_hi = 256000000;"
        "UPDATE outbox_cursor SET settled_rows = acked, delivered = acked"
        " WHERE lane = 0");
    put(b, ROWS - 1, 100, 0);
    rows = zero_leaf(b, "outbox", 0);
    run(b);
    assert_int_equal(b->r.out->count, ROWS - rows);
    assert_int_equal(lost(b), rows);
}

static void test_every_destination_records_the_loss(void **state)
{
    struct bench *b = *state;
    struct relay *other = calloc(1, sizeof(*other));
    int64_t rows;

    assert_non_null(other);
    relay_init(other, &b->w);
    other->options.dest = "other";
    other->options.dest_from = "oldest";
    relay_open(other);
    relay_close(other);
    put(b, ROWS, 100, 0);
    rows = zero_leaf(b, "outbox", 4);
    relay_init(other, &b->w);
    other->options.dest = "other";
    relay_open(other);
    other->out->auto_settle = 1;
    relay_run_ms(other, 1000);
    run(b);
    relay_run_ms(other, SOON_MS);
    assert_int_equal(other->out->count, ROWS - rows);
    assert_int_equal(
        sql_get(app(b), "SELECT n FROM outbox_lost WHERE dest = 'other'"),
        rows);
    relay_close(other);
    free(other);
    assert_int_equal(lost(b), rows);
}

/* ---- a read error, which SQLite reports as corruption ---- */

static int64_t failing_at = -1;
static unsigned failures;

static ssize_t failing_pread(int fd, void *to, size_t size, int64_t at)
{
    if (at != failing_at || size != PAGE)
        return pread(fd, to, size, (off_t)at);
    failures++;
    errno = EIO;
    return -1;
}

/* Reads of one leaf fail for two minutes; `damaged` rows are really lost. */
static void run_with_read_errors(struct bench *b, int64_t damaged)
{
    sqlite3_vfs *vfs = sqlite3_vfs_find("unix");
    const char *call =
        vfs->xGetSystemCall(vfs, "pread64") ? "pread64" : "pread";

    failures = 0;
    assert_int_equal(
        vfs->xSetSystemCall(vfs, call, (sqlite3_syscall_ptr)failing_pread),
        SQLITE_OK);
    run(b);
    relay_run_ms(&b->r, 120000);
    assert_int_equal(vfs->xSetSystemCall(vfs, call, NULL), SQLITE_OK);
    assert_true(failures > 0);
    assert_true(b->r.out->count < ROWS);
    relay_run_ms(&b->r, 300000);
    assert_int_equal(b->r.out->count, ROWS - damaged);
    assert_int_equal(lost(b), damaged);
}

static void test_read_error_is_retried(void **state)
{
    struct bench *b = *state;

    put(b, ROWS, 100, 0);
    failing_at = (find(b, "pageno", "outbox", "leaf", 4) - 1) * PAGE;
    run_with_read_errors(b, 0);
    assert_sound(&b->w.t);
}

static void test_read_error_beside_damage_loses_no_more(void **state)
{
    struct bench *b = *state;

    put(b, ROWS, 100, 0);
    failing_at = (find(b, "pageno", "outbox", "leaf", 12) - 1) * PAGE;
    run_with_read_errors(b, zero_leaf(b, "outbox", 4));
    assert_recovered(b);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        BENCH(test_leaves_are_skipped_and_named),
        BENCH(test_first_leaf),
        BENCH(test_last_leaf),
        BENCH(test_interior_page),
        BENCH(test_overflow_page),
        BENCH(test_later_leaf_in_the_wrong_place),
        BENCH(test_index_page_loses_no_row),
        BENCH(test_purge_passes_damage_among_delivered_rows),
        BENCH(test_lost_unconfirmed_rows_are_counted),
        BENCH(test_owed_leaf),
        BENCH(test_owed_index_loses_no_row),
        BENCH(test_held_leaf),
        BENCH(test_held_index_loses_no_row),
        BENCH(test_auto_vacuum),
        BENCH(test_rebuild_waits_for_room),
        BENCH(test_first_leaf_of_an_old_log),
        BENCH(test_every_destination_records_the_loss),
        BENCH(test_read_error_is_retried),
        BENCH(test_read_error_beside_damage_loses_no_more),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
