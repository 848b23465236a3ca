/* SPDX-License-Identifier: MIT */
/* ctest: quick slow_asan */
/* An unattended relay recovers from damaged pages.  The file is real, the
 * transport is a mock, and the clock is virtual. */
#include <errno.h>
#include <sqlite3.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "damaged_pages.h"
#include "db/page_check.h"
#include "db_invariants.h"
#include "postbag/admin.h"
#include "relay.h"
#include "unit.h"

#define CASE(name) CASE_OF(bench_set_up, bench_tear_down, struct bench *b, name)

enum { ROWS = 600, SOON_MS = 20000 };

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

/* Checks that new bulk and urgent rows are sent and purged, and that the file
 * and the counters are sound after a VACUUM. */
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
    assert_db_valid(&b->w.t);
}

CASE(test_rows_on_damaged_leaf_pages_are_skipped_and_recorded_as_lost)
{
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

/* A rebuild of a damaged table changes the schema, so SQLite must recompile the
 * relay's prepared ROLLBACK statement. That needs memory. So the statement must
 * be recompiled in advance, or a rollback would fail when memory has run
 * out. */
CASE(test_transaction_can_roll_back_without_free_memory_after_a_rebuild)
{
    struct db *db;

    put(b, ROWS, 100, 0);
    assert_true(zero_leaf(b, "outbox", 4) > 0);
    relay_open(&b->r);
    b->r.out->auto_settle = 1;
    for (int ms = 0; ms < SOON_MS && lost(b) == 0; ms++)
        relay_run_ms(&b->r, 1);
    assert_true(lost(b) > 0);
    db = &b->r.e.db;
    assert_ok(postbag__begin(db, DB_NORMAL));
    (void)sqlite3_hard_heap_limit64(1);
    postbag__rollback(db);
    (void)sqlite3_hard_heap_limit64(0);
    assert_false(postbag__in_transaction(db));
}

CASE(test_damaged_first_leaf_loses_only_its_rows)
{
    int64_t rows;

    put(b, ROWS, 100, 0);
    rows = zero_leaf(b, "outbox", 0);
    run(b);
    assert_int_equal(b->r.out->count, ROWS - rows);
    assert_int_equal(lost(b), rows);
    assert_recovered(b);
}

/* The rows on the last leaf page are lost, so the highest seq ever used is unknown.
 * A new message may therefore get the seq of a lost one. Within a stream each seq
 * names one message, so the relay must start a new stream. */
CASE(test_relay_starts_a_new_stream_if_the_last_leaf_page_is_damaged)
{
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

CASE(test_damaged_interior_page_loses_only_its_subtree)
{
    int64_t rows;

    /* Each row fills a leaf page. With 1300 leaves the b-tree has three levels, so
     * there are interior pages below the root to damage. */
    put(b, 1300, 2100, 0);
    rows = find(b, "ncell + 1", "outbox", "internal", 2);
    overwrite(b, find(b, "pageno", "outbox", "internal", 2), 0);
    run(b);
    assert_int_equal(b->r.out->count, 1300 - rows);
    assert_int_equal(lost(b), rows);
    assert_recovered(b);
}

CASE(test_damaged_overflow_page_loses_one_row)
{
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

/* One leaf page of the log is overwritten with a later one.  SQLite raises no error
 * for this damage: a scan just jumps ahead. */
CASE(test_only_the_rows_of_an_overwritten_page_are_lost)
{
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

/* The last leaf page of the log is overwritten with an early one.  New puts then
 * get seqs that other rows already have. */
CASE(test_relay_recovers_if_an_early_page_overwrites_the_last_page)
{
    put(b, ROWS, 1500, 0);
    overwrite(b, find(b, "pageno", "outbox", "leaf", -1),
        find(b, "pageno", "outbox", "leaf", 2));
    put(b, 3, 10, 0);
    run(b);
    assert_true(lost(b) > 0);
    assert_true(b->r.out->count >= ROWS - 2);
    assert_recovered(b);
}

CASE(test_damaged_index_page_loses_no_row)
{
    put(b, 1500, 10, 1);
    (void)zero_leaf(b, "outbox_urgent", 1);
    run(b);
    assert_int_equal(b->r.out->count, 1500);
    assert_int_equal(lost(b), 0);
    assert_recovered(b);
}

CASE(test_purge_continues_past_damage_among_delivered_rows)
{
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

/* Runs the relay with receipts on, but no receipt arrives. */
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
    assert_db_valid(&b->w.t);
}

CASE(test_unconfirmed_rows_on_damaged_pages_are_counted_as_lost)
{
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

CASE(test_damaged_page_of_unconfirmed_rows_loses_only_those_rows)
{
    int64_t rows;

    owe_rows(b, 60);
    rows = zero_leaf(b, "outbox_owed", 2);
    run_unconfirmed(b);
    assert_lost_and_sound(b, rows);
    assert_int_equal(
        sql_get(app(b), "SELECT count(*) FROM outbox_owed"), 60 - rows);
}

CASE(test_damaged_index_of_unconfirmed_rows_loses_no_row)
{
    owe_rows(b, 60);
    (void)zero_leaf(b, "sqlite_autoindex_outbox_owed_1", 0);
    run_unconfirmed(b);
    assert_lost_and_sound(b, 0);
    assert_int_equal(sql_get(app(b), "SELECT count(*) FROM outbox_owed"), 60);
}

CASE(test_damaged_page_of_held_rows_loses_only_those_rows)
{
    int64_t rows;

    hold_rows(b, 60);
    rows = zero_leaf(b, "outbox_held", 2);
    run(b);
    assert_int_equal(b->r.out->count, 60 - rows);
    assert_int_equal(lost(b), rows);
    assert_recovered(b);
}

CASE(test_damaged_index_of_held_rows_loses_no_row)
{
    hold_rows(b, 60);
    (void)zero_leaf(b, "sqlite_autoindex_outbox_held_1", 0);
    run(b);
    assert_int_equal(b->r.out->count, 60);
    assert_int_equal(lost(b), 0);
    assert_recovered(b);
}

CASE(test_rebuild_waits_for_free_disk_space)
{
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

/* The seqs start at 256 million. The search for the first readable row would be too
 * slow if it tried every seq from 1. */
CASE(test_damaged_first_page_is_repaired_in_a_log_with_high_seqs)
{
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

CASE(test_rows_lost_to_damage_are_recorded_for_every_destination)
{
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

/* ---- the application's indexes, views and triggers on Postbag's tables ---- */

static void add_objects(struct bench *b, const char *table)
{
    static const char *const objects[] = {
        "CREATE INDEX partial ON @(topic) WHERE @.priority = 0",
        "CREATE INDEX qualified ON @(seq) WHERE main.\"@\".seq % 2",
        "CREATE INDEX expression ON @(lower(topic) || ')', seq + 1)",
        "create  unique  index spaced on @(seq, id)",
        "CREATE UNIQUE INDEX \"odd (name\" ON [@](id DESC)",
        "CREATE INDEX `it's` /* ( */ ON -- (\n @(topic COLLATE NOCASE DESC)",
        "CREATE VIEW mine AS SELECT seq FROM @",
        "CREATE TABLE seen(seq)",
        ("CREATE TRIGGER noted AFTER INSERT ON @"
         " BEGIN INSERT INTO seen VALUES (new.seq); END"),
    };

    for (size_t i = 0; i < COUNT(objects); i++) {
        char sql[200] = "";

        for (const char *c = objects[i]; *c != '\0'; c++)
            (void)strncat(sql, *c == '@' ? table : c, *c == '@' ? 20 : 1);
        sql_run(app(b), "%s", sql);
    }
}

/* Adds the application's indexes, view and trigger to the table, and damages a leaf
 * page.  Checks that these objects survive when the relay rebuilds the table.
 * Leaves the relay open. */
static void rebuild_beside_objects(struct bench *b, const char *table)
{
    int64_t schema;
    int64_t rows;

    add_objects(b, table);
    schema = schema_length(b);
    rows = zero_leaf(b, table, 2);
    run(b);
    assert_int_equal(lost(b), rows);
    assert_int_equal(schema_length(b), schema);
    assert_string_equal(
        sql_text(app(b), "PRAGMA integrity_check(%s)", table), "ok");
    assert_int_equal(sql_get(app(b), "SELECT count(*) FROM mine"),
        sql_get(app(b), "SELECT count(*) FROM %s", table));
    assert_int_equal(sql_get(app(b), "SELECT count(*) FROM seen"), 0);
}

CASE(test_rebuild_of_the_log_keeps_application_indexes)
{
    put(b, ROWS, 100, 0);
    rebuild_beside_objects(b, "outbox");
    assert_recovered(b);
    assert_int_equal(sql_get(app(b), "SELECT count(*) FROM seen"), 600);
}

CASE(test_rebuild_of_held_rows_keeps_application_indexes)
{
    hold_rows(b, 60);
    rebuild_beside_objects(b, "outbox_held");
    assert_recovered(b);
}

CASE(test_rebuild_of_unconfirmed_rows_keeps_application_indexes)
{
    owe_rows(b, 60);
    b->r.options.receipt_topic = "r";
    rebuild_beside_objects(b, "outbox_owed");
}

/* If the log's last rows are lost, the rebuild inserts a placeholder row at the
 * end.  That row must not violate the application's unique indexes. */
CASE(test_repair_of_the_last_page_does_not_violate_a_unique_index)
{
    sql_run(app(b), "CREATE UNIQUE INDEX topics ON outbox(topic);"
                    "CREATE UNIQUE INDEX payloads ON outbox(payload);"
                    "INSERT INTO outbox(topic, payload) VALUES ('end', x'')");
    for (int i = 0; i < 100; i++)
        sql_run(app(b),
            "INSERT INTO outbox(topic, payload) VALUES (%d, randomblob(200))",
            i);
    (void)zero_leaf(b, "outbox", -1);
    run(b);
    assert_true(lost(b) > 0);
    assert_string_equal(
        sql_text(app(b), "PRAGMA integrity_check(outbox)"), "ok");
}

static int compare_lengths(
    void *ctx, int len_a, const void *a, int len_b, const void *b)
{
    (void)ctx;
    (void)a;
    (void)b;
    return len_a - len_b;
}

/* The relay lacks the collation of the application's index, so it cannot rebuild
 * that index.  The repair waits until the application drops the index. */
CASE(test_rebuild_waits_until_an_index_with_an_unknown_collation_is_dropped)
{
    int64_t rows;

    put(b, ROWS, 100, 0);
    assert_int_equal(sqlite3_create_collation(
                         app(b), "length", SQLITE_UTF8, NULL, compare_lengths),
        SQLITE_OK);
    sql_run(app(b), "CREATE INDEX mine ON outbox(topic COLLATE length)");
    rows = zero_leaf(b, "outbox", 4);
    run(b);
    assert_has(b->r.log, "no such collation sequence: length");
    assert_int_equal(lost(b), 0);
    sql_run(app(b), "DROP INDEX mine");
    relay_run_ms(&b->r, 60000);
    assert_int_equal(b->r.out->count, ROWS - rows);
    assert_recovered(b);
}

/* ---- auto-vacuum and free pages ---- */

static void add_table(struct bench *b, const char *name)
{
    sql_run(app(b),
        "CREATE TABLE %s AS WITH RECURSIVE n(i) AS (VALUES (1) UNION ALL"
        " SELECT i + 1 FROM n WHERE i < 200)"
        " SELECT i, printf('%%.900c%%d', 'x', i) AS text FROM n",
        name);
}

static void assert_table_is_whole(struct bench *b, const char *name)
{
    assert_int_equal(sql_get(app(b),
                         "SELECT count(*) FROM %s WHERE rowid = i"
                         " AND text = printf('%%.900c%%d', 'x', i)",
                         name),
        200);
}

/* Damages the log in a database with auto-vacuum, and checks the rebuild.  Then
 * frees pages near the start of the file.  Auto-vacuum fills the gap with later
 * pages, and that must not spread the damage to another table. */
static void rebuild_with_auto_vacuum(struct bench *b, int mode, int leaf)
{
    const struct postbag_admin_config config = {.struct_size = sizeof(config),
        .db_path = b->w.t.path,
        .port = &b->w.sim.port};
    int64_t rows;

    sql_run(app(b), "PRAGMA auto_vacuum = %d; VACUUM", mode);
    sql_run(app(b), "CREATE TABLE early AS SELECT zeroblob(%d)", leaf * 100000);
    put(b, ROWS, 100, 0);
    add_table(b, "kept");
    rows = zero_leaf(b, "outbox", leaf);
    /* Besides checking the table, this read makes the application's connection load
     * the file's auto-vacuum mode. */
    assert_table_is_whole(b, "kept");
    run(b);
    assert_int_equal(b->r.out->count, ROWS - rows);
    sql_run(app(b), "DROP TABLE early; PRAGMA incremental_vacuum");
    for (int i = 0; i < 30; i++)
        sql_run(app(b), "CREATE TABLE later%d(x)", i);
    assert_table_is_whole(b, "kept");
    sql_run(app(b), "DELETE FROM kept; PRAGMA incremental_vacuum");
    relay_close(&b->r);

    assert_int_equal(sqlite3_close(app(b)), SQLITE_OK);
    assert_ok(postbag_admin_vacuum(&config, NULL, NULL, NULL));
    b->w.t.app = tempdb_connect(&b->w.t);
    assert_int_equal(sql_get(app(b), "PRAGMA auto_vacuum"), mode);
    assert_db_valid(&b->w.t);
}

CASE(test_rebuild_works_with_full_auto_vacuum)
{
    rebuild_with_auto_vacuum(b, 1, 10);
}

CASE(test_rebuild_works_with_incremental_auto_vacuum)
{
    rebuild_with_auto_vacuum(b, 2, 10);
}

/* With auto-vacuum, a new root page goes right after the existing root pages, and
 * SQLite moves the page that is there.  Here that page is the damaged one. */
CASE(test_rebuild_works_if_auto_vacuum_would_move_the_damaged_page)
{
    rebuild_with_auto_vacuum(b, 1, 0);
}

/* Returns the big-endian 32-bit number at offset `at` of the file. If `value` is
 * not negative, it also writes `value` there. */
static int64_t access_number(struct bench *b, int64_t at, int64_t value)
{
    FILE *file = fopen(b->w.t.path, "r+b");
    int64_t was = 0;

    assert_non_null(file);
    assert_int_equal(fseek(file, (long)at, SEEK_SET), 0);
    for (int i = 0; i < 4; i++)
        was = was << 8 | fgetc(file);
    assert_int_equal(fseek(file, (long)at, SEEK_SET), 0);
    for (int shift = 24; shift >= 0 && value >= 0; shift -= 8)
        assert_int_not_equal(fputc((int)(value >> shift & 255), file), EOF);
    assert_int_equal(fclose(file), 0);
    return was;
}

/* Creates a file that has free pages, and damages a leaf page of its log. Returns
 * the number of rows on that page. */
static int64_t damage_beside_free_pages(struct bench *b)
{
    put(b, ROWS, 100, 0);
    add_table(b, "kept");
    add_table(b, "gone");
    sql_run(app(b), "DROP TABLE gone");
    return zero_leaf(b, "outbox", 4);
}

/* Runs the page check with hides_views, the mode that works even for encrypted
 * files. It removes the views from the schema for the check, because SQLite's
 * quick_check would otherwise skip the freelist. Asserts that the check finds
 * the freelist damaged if is_damaged is set, and intact otherwise. */
static void assert_check_without_views(struct bench *b, int is_damaged)
{
    struct page_check check = {.hides_views = 1};
    struct db db;

    assert_ok(postbag__db_open(&db, b->w.t.path, DB_READ, DB_NORMAL, 0));
    assert_ok(postbag__check_pages(&db, &check));
    assert_int_equal(check.is_freelist_damaged, is_damaged);
    assert_ok(postbag__exec(&db, "SELECT 1 FROM outbox_status LIMIT 0"));
    postbag__db_close(&db);
}

/* Damages the log and the freelist, and checks the rebuild.  The freelist is
 * damaged by overwriting the number at offset `at` of its first page.  If is_live
 * is set, the new number is that of a page in use.  Otherwise it is 2^30. */
static void rebuild_with_bad_freelist(struct bench *b, int at, int is_live)
{
    int64_t rows = damage_beside_free_pages(b);
    int64_t value = is_live ? find(b, "pageno", "kept", "leaf", 7) : 1 << 30;

    assert_int_equal(sqlite3_close(app(b)), SQLITE_OK);
    (void)access_number(b, (access_number(b, 32, -1) - 1) * PAGE + at, value);
    b->w.t.app = tempdb_connect(&b->w.t);
    assert_check_without_views(b, 1);
    run(b);
    assert_int_equal(b->r.out->count, ROWS - rows);
    add_table(b, "later");
    assert_table_is_whole(b, "kept");
    assert_recovered(b);
}

CASE(test_rebuild_works_if_the_freelist_names_a_page_in_use)
{
    rebuild_with_bad_freelist(b, 8, 1);
}

CASE(test_rebuild_works_if_the_freelist_has_an_impossible_count)
{
    rebuild_with_bad_freelist(b, 4, 0);
}

/* The rebuild must reuse the file's free pages, because they may be the only free
 * space on the disk, for example after postbag_prepare. */
CASE(test_rebuild_reuses_the_pages_of_an_intact_freelist)
{
    int64_t rows = damage_beside_free_pages(b);
    int64_t pages = sql_get(app(b), "PRAGMA page_count");

    assert_check_without_views(b, 0);
    run(b);
    assert_int_equal(b->r.out->count, ROWS - rows);
    assert_int_equal(sql_get(app(b), "PRAGMA page_count"), pages);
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

/* Makes reads of one leaf page fail for over two minutes.  Checks that all rows are
 * sent afterwards, except for the `damaged` rows that are really lost. */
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

CASE(test_relay_reads_a_page_again_after_a_read_error_and_loses_no_row)
{
    put(b, ROWS, 100, 0);
    failing_at = (find(b, "pageno", "outbox", "leaf", 4) - 1) * PAGE;
    run_with_read_errors(b, 0);
    assert_db_valid(&b->w.t);
}

CASE(test_temporary_read_error_during_a_rebuild_loses_no_intact_row)
{
    put(b, ROWS, 100, 0);
    failing_at = (find(b, "pageno", "outbox", "leaf", 12) - 1) * PAGE;
    run_with_read_errors(b, zero_leaf(b, "outbox", 4));
    assert_recovered(b);
}

CASE(test_rebuild_runs_if_the_free_space_is_unknown)
{
    int64_t rows;

    put(b, 100, 100, 0);
    rows = zero_leaf(b, "outbox", 1);
    b->w.sim.port.room = NULL;
    run(b);
    assert_int_equal(b->r.out->count, 100 - rows);
    assert_int_equal(lost(b), rows);
}

/* The damaged page contained delivered urgent rows and pending bulk rows.  Only the
 * bulk rows count as lost.  The range of seqs in outbox_lost covers both kinds, so
 * it is not marked as exact. */
CASE(test_delivered_urgent_rows_do_not_count_as_lost)
{
    int64_t bulk;

    for (int i = 0; i < 50; i++) {
        put(b, 1, 100, 0);
        put(b, 1, 100, 1);
    }
    b->r.options.bulk_hours = "never";
    run(b);
    relay_close(&b->r);
    relay_init(&b->r, &b->w);
    bulk = (zero_leaf(b, "outbox", 0) + 1) / 2;
    run(b);
    assert_int_equal(b->r.out->count, 50 - bulk);
    assert_int_equal(lost(b), bulk);
    assert_int_equal(
        sql_get(app(b), "SELECT count(*) FROM outbox_lost WHERE exact"), 0);
}

int main(void)
{
    return run_cases();
}
