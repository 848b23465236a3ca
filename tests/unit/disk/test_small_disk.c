/* SPDX-License-Identifier: MIT */
/* ctest: full */
/* Tests how the relay's purge, checkpoints and free-space checks work together.
 * The simulated disk has a few MiB, and refuses writes when it is full. */
#include "housekeeper_helpers.h"
#include "limited_disk.h"

#define CASE(name) CASE_OF(set_up, tear_down, struct bench *b, name)

enum { LARGE_BYTES = 500000 };

static int is_over_quota;

static int set_up(void **state)
{
    is_over_quota = 0;
    disk = (struct limited_disk){0};
    return bench_set_up(state);
}

static int tear_down(void **state)
{
    disk.path = NULL;
    return bench_tear_down(state);
}

static struct relay *start_on_disk(struct bench *b, int64_t bytes)
{
    limit_disk(&b->w.sim, b->w.t.path, bytes);
    return start(b);
}

/* ---- growing the database file in advance ---- */

/* The application writes to the WAL until the disk is full, while the relay is
 * idle. The relay's next checkpoint must still succeed. It needs no new space,
 * because the relay has grown the database file in advance. */
CASE(test_checkpoint_finishes_after_the_wal_filled_the_disk)
{
    struct relay *r = start_on_disk(b, 8 * MIB);
    int rc;

    sql_run(b->w.t.app, "CREATE TABLE big(a)");
    relay_run_ms(r, 100);
    do
        rc = sqlite3_exec(b->w.t.app,
            "INSERT INTO big VALUES (zeroblob(100000))", NULL, NULL, NULL);
    while (rc == SQLITE_OK);
    assert_int_equal(rc, SQLITE_FULL);
    assert_true(sql_get(b->w.t.app, "SELECT count(*) FROM big") >= 30);
    relay_run_ms(r, 5000);
    assert_int_equal(disk.refused_database_writes, 0);
    sql_run(b->w.t.app, "INSERT INTO big VALUES (zeroblob(100000))");
    assert_intact(b);
}

/* The relay normally reserves disk space by growing the database file in advance.
 * That cannot work on a copy-on-write file system, where every write needs new
 * blocks. So there the relay grows the file only a little. */
CASE(test_relay_preallocates_little_space_on_a_copy_on_write_file_system)
{
    b->w.sim.is_copy_on_write = 1;
    relay_run_ms(start_on_disk(b, 8 * MIB), 100);
    assert_true(preallocated_bytes(b) <= PREALLOCATED_BYTES * 3 / 2);
}

/* ---- plain SQL ---- */

/* SQL for the columns payload and headers. Each macro puts `bytes` bytes into
 * one of the two columns. */
#define IN_PAYLOAD "zeroblob(bytes), NULL"
#define IN_HEADERS "'', json_object('a', hex(zeroblob(bytes / 2)))"

/* Commits transactions of about 200 kB until one is refused.  Returns the bytes
 * that were stored. */
static int64_t put_burst(struct bench *b, const char *columns, int bytes)
{
    int rows = 1 + 200000 / bytes;
    int64_t total = 0;
    char sql[256];

    (void)snprintf(sql, sizeof(sql),
        "WITH RECURSIVE n(i) AS (SELECT 1 UNION SELECT i + 1 FROM n"
        " WHERE i < %d) INSERT INTO outbox(topic, payload, headers)"
        " SELECT 't', %s FROM n, (SELECT %d AS bytes)",
        rows, columns, bytes);
    while (sqlite3_exec(b->w.t.app, sql, NULL, NULL, NULL) == SQLITE_OK) {
        total += (int64_t)rows * bytes;
        assert_true(total < 8 * MIB);
    }
    return total;
}

/* Simulates an outage. Between the relay's steps, the application INSERTs as many
 * messages as it can with plain SQL. It may also use the disk blocks that are
 * reserved for root. Checks that no write to the database file fails, and that at
 * least `least_mib` MiB are stored. */
static void assert_bursts_leave_room(
    struct bench *b, const char *columns, int bytes, int least_mib)
{
    struct relay *r;
    int64_t total = 0;

    disk.reserved_bytes = 8 * MIB / 20;
    b->r.options.max_payload = LARGE_BYTES;
    r = start_on_disk(b, 8 * MIB);
    for (int i = 0; i < 30; i++) {
        relay_run_ms(r, 100);
        total += put_burst(b, columns, bytes);
    }
    relay_run_ms(r, 2000);
    assert_int_equal(disk.refused_database_writes, 0);
    assert_in_range(total, least_mib * MIB, 8 * MIB);
    assert_intact(b);
}

CASE(test_bursts_of_small_rows_leave_space_for_checkpoints)
{
    assert_bursts_leave_room(b, IN_PAYLOAD, 300, 4);
}

/* Each row is slightly larger than half a page, so only one fits in a page. */
CASE(test_bursts_of_half_page_rows_leave_space_for_checkpoints)
{
    assert_bursts_leave_room(b, IN_PAYLOAD, 2100, 2);
}

CASE(test_bursts_of_large_rows_leave_space_for_checkpoints)
{
    assert_bursts_leave_room(b, IN_PAYLOAD, 60000, 5);
}

CASE(test_bursts_of_rows_with_small_headers_leave_space_for_checkpoints)
{
    assert_bursts_leave_room(b, IN_HEADERS, 300, 4);
}

CASE(test_bursts_of_rows_with_large_headers_leave_space_for_checkpoints)
{
    assert_bursts_leave_room(b, IN_HEADERS, 60000, 5);
}

static struct bench *with_pages_of(struct bench *b, int bytes)
{
    sql_run(b->w.t.app,
        "PRAGMA journal_mode = DELETE; PRAGMA page_size = %d; VACUUM;"
        "PRAGMA journal_mode = WAL",
        bytes);
    assert_int_equal(sql_get(b->w.t.app, "PRAGMA page_size"), bytes);
    return b;
}

CASE(test_bursts_leave_space_for_checkpoints_if_pages_are_small)
{
    assert_bursts_leave_room(with_pages_of(b, 1024), IN_PAYLOAD, 60000, 5);
}

CASE(test_half_page_rows_leave_space_for_checkpoints_if_pages_are_large)
{
    assert_bursts_leave_room(with_pages_of(b, 32768), IN_PAYLOAD, 16500, 1);
}

CASE(test_spare_file_is_deleted_after_the_disk_has_grown_large)
{
    relay_run_ms(start_on_disk(b, 64 * MIB), 100);
    assert_true(disk.spare_bytes > 0);
    b->w.sim.room.size_bytes = 1024 * MIB;
    relay_run_ms(&b->r, 11000);
    assert_int_equal(disk.spare_bytes, 0);
}

CASE(test_plain_inserts_fail_only_while_free_space_is_below_min_free_bytes)
{
    b->r.options.min_free_bytes = 400 * MIB;
    relay_run_ms(start_on_disk(b, 399 * MIB), 100);
    assert_int_equal(plain_put(b), SQLITE_CONSTRAINT);
    b->w.sim.room.size_bytes = 430 * MIB;
    relay_run_ms(&b->r, 5000);
    assert_int_equal(plain_put(b), SQLITE_OK);
}

/* ---- storage that refuses writes ---- */

static const char *stall(struct bench *b)
{
    return postbag__storage_stall_reason(&b->r.e.storage, b->w.sim.mono_us);
}

/* Replaces the WAL's xWrite to simulate a disk quota: writes fail although the disk
 * reports much free space. While `is_over_quota` is set, the short header of a WAL
 * frame can still be written, but the page that follows it cannot. */
static int write_within_quota(
    sqlite3_file *file, const void *buf, int len, sqlite3_int64 at)
{
    return is_over_quota && len > 32 ? SQLITE_FULL
                                     : write_wal(file, buf, len, at);
}

CASE(test_relay_reports_a_full_disk_when_writes_of_another_writer_fail)
{
    relay_run_ms(start_on_disk(b, 1024 * MIB), 20000);
    is_over_quota = 1;
    assert_int_equal(plain_put(b), SQLITE_FULL);
    relay_run_ms(&b->r, 5000);
    assert_string_equal(stall(b), "full");
    is_over_quota = 0;
    relay_run_ms(&b->r, 20000);
    assert_string_equal(stall(b), "");
}

/* Under a quota, the grown file would keep the space that the WAL needs to drain. */
CASE(test_file_does_not_grow_for_a_transaction_that_the_wal_cannot_take)
{
    struct db *db = &start_on_disk(b, 1024 * MIB)->e.db;
    int64_t bytes = postbag__db_file_bytes(db);

    assert_ok(postbag__begin(db, DB_NORMAL));
    assert_ok(postbag__exec(db, "CREATE TABLE new(a)"));
    is_over_quota = 1;
    postbag__db_grow_to(db, bytes + 8192);
    assert_int_equal(postbag__db_file_bytes(db), bytes);
    assert_int_equal(postbag__db_end(db, POSTBAG_OK), POSTBAG_ENOSPC);
}

CASE(test_transaction_that_must_not_commit_is_not_flushed_to_grow_the_file)
{
    struct db *db = &start_on_disk(b, 1024 * MIB)->e.db;
    int64_t bytes = postbag__db_file_bytes(db);

    assert_ok(postbag__begin(db, DB_NORMAL));
    assert_ok(postbag__exec(db, "CREATE TABLE new(a)"));
    assert_ok(remove(sqlite3_filename_wal(postbag__db_path(db))));
    postbag__db_grow_to(db, bytes + 8192);
    assert_int_equal(postbag__db_file_bytes(db), bytes);
    assert_int_equal(postbag__db_end(db, POSTBAG_OK), POSTBAG_ESTORAGE);
}

CASE(test_large_rolled_back_transaction_is_not_mistaken_for_a_full_disk)
{
    int64_t commits;

    relay_run_ms(start_on_disk(b, 1024 * MIB), 20000);
    commits = commit_count(b);
    sql_run(b->w.t.app,
        "PRAGMA cache_size = 8; BEGIN;"
        "CREATE TABLE big AS SELECT zeroblob(500000); ROLLBACK");
    relay_idle_ms(&b->r, 600000);
    assert_string_equal(stall(b), "");
    assert_int_equal(commit_count(b), commits + 1);
}

/* ---- the allowance: how much plain SQL may insert while space is short
 * ---- */

CASE(test_clean_stop_removes_the_cap_on_plain_sql_inserts)
{
    relay_run_ms(start_on_disk(b, 8 * MIB), 100);
    disk.path = NULL;
    assert_in_range(put_burst(b, IN_PAYLOAD, 60000), 3 * MIB, 4 * MIB);
    assert_non_null(strstr(sqlite3_errmsg(b->w.t.app), "outbox is full"));
    /* Make disk space free just before the relay stops, so that the relay has no
     * time to notice it. The relay must still remove the cap on INSERTs when it
     * stops. Otherwise the large INSERT below would fail. */
    b->w.sim.room.free_bytes = 32 * MIB;
    relay_close(&b->r);
    sql_run(b->w.t.app,
        "INSERT INTO outbox(topic, payload) SELECT topic, payload FROM outbox");
}

CASE(test_small_inserts_are_still_accepted_after_large_rows)
{
    struct relay *r = start_on_disk(b, 4 * MIB);

    for (int i = 0; i < 30; i++) {
        relay_run_ms(r, 100);
        sql_run(b->w.t.app,
            "BEGIN; WITH RECURSIVE n(i) AS (SELECT 1 UNION SELECT i + 1 FROM n"
            " WHERE i < 600) INSERT INTO outbox(topic, payload)"
            " SELECT 't', 'x' FROM n; ROLLBACK;"
            "INSERT INTO outbox(topic, payload) VALUES ('t', zeroblob(50000))");
    }
}

/* ---- recovering free space ---- */

/* Puts one message in its own transaction. */
static int put_only(struct bench *b, size_t bytes)
{
    static const char payload[LARGE_BYTES];
    const struct postbag_writer_config config = {.struct_size = sizeof(config),
        .db = b->w.t.app,
        .port = &b->w.sim.port};
    const struct postbag_message message = {.struct_size = sizeof(message),
        .topic = "t",
        .payload = payload,
        .payload_len = bytes};
    struct postbag_writer *writer;
    int err;

    assert_ok(postbag_writer_open(&writer, &config, NULL));
    assert_ok(postbag_begin(writer));
    err = postbag_put(writer, &message, NULL);
    assert_ok(postbag_commit(writer));
    postbag_writer_close(writer);
    return err;
}

/* Puts one message, then runs the relay for 100 ms. */
static int put(struct bench *b, size_t bytes)
{
    int err = put_only(b, bytes);

    relay_run_ms(&b->r, 100);
    if (b->r.out->in_flight == 0)
        /* Clear the mock transport's list of sent messages. */
        b->r.out->count = 0;
    return err;
}

CASE(test_small_disk_never_refuses_a_put_while_messages_are_being_delivered)
{
    start_on_disk(b, 4 * MIB)->out->auto_settle = 1;
    for (int i = 0; i < 3 * 4 * MIB / 60000; i++)
        assert_ok(put(b, 60000));
    assert_int_equal(b->r.errors, 0);
}

/* Simulates three outages, in which messages of `bytes` bytes are put until the
 * disk is full. Each backlog must reach about a third of the disk, and puts
 * must work again once it is delivered. */
static void assert_outages_end(struct bench *b, size_t bytes)
{
    struct relay *r = start_on_disk(b, 3 * MIB);

    for (int outage = 0; outage < 3; outage++) {
        size_t backlog_bytes = 0;
        int err;

        r->out->auto_settle = 0;
        while ((err = put(b, bytes)) == POSTBAG_OK)
            backlog_bytes += bytes;
        assert_int_equal(err, POSTBAG_EFULL);
        assert_in_range(backlog_bytes, MIB - bytes, 3 * MIB);
        r->out->auto_settle = 1;
        (void)fake_settle_all(r->out, 0);
        relay_run_ms(r, 10000);
        assert_false(refuses_all_sql(b));
    }
    assert_ok(put(b, bytes));
    assert_int_equal(disk.refused_database_writes, 0);
    assert_intact(b);
}

CASE(test_puts_resume_after_an_outage_filled_the_disk)
{
    assert_outages_end(b, 60000);
}

CASE(test_puts_resume_after_a_copy_on_write_disk_was_full)
{
    b->w.sim.is_copy_on_write = 1;
    assert_outages_end(b, 60000);
}

/* Bursts fill the WAL faster than the relay can checkpoint it. The link is
 * dead, so no acknowledgement causes a commit that would restart the WAL.
 * Puts must work again within `ms`, and the restarts must then stop. */
static void assert_bursts_end(struct bench *b, int64_t disk_bytes, int ms)
{
    b->w.sim.is_copy_on_write = 1;
    struct relay *r = start_on_disk(b, disk_bytes);

    r->out->auto_settle = 0;
    relay_run_ms(r, 1000);
    for (int burst = 0; burst < 4; burst++) {
        int err;

        assert_ok(put_only(b, 100));
        while ((err = put_only(b, 100)) == POSTBAG_OK)
            continue;
        assert_int_equal(err, POSTBAG_EFULL);
        relay_run_ms(r, ms);
    }
    int64_t commits = commit_count(b);

    relay_run_ms(r, 10000);
    /* The relay may save its cursor once, when the PUBACKs time out. */
    assert_in_range(commit_count(b) - commits, 0, 1);
    assert_ok(put_only(b, 60000));
}

CASE(test_puts_resume_offline_after_a_burst_on_a_copy_on_write_disk)
{
    assert_bursts_end(b, 3 * MIB, 200);
}

CASE(test_puts_resume_offline_after_a_burst_into_a_prepared_wal)
{
    (void)prepare(b, 0);
    assert_bursts_end(b, 10 * MIB, 6000);
}

CASE(test_puts_resume_after_a_full_disk_even_if_option_keep_s_is_set)
{
    b->r.options.keep_s = 86400;
    assert_outages_end(b, 60000);
}

/* The option keep_s keeps delivered rows, but the relay must purge them early when
 * puts lack space. Here min_free_bytes is tiny, so puts are refused while the free
 * space is still above it. The relay must purge early in that case too. */
CASE(test_delivered_rows_are_purged_early_even_if_min_free_bytes_is_tiny)
{
    b->r.options.keep_s = 86400;
    b->r.options.min_free_bytes = 1;
    assert_outages_end(b, 60000);
}

CASE(test_delivered_rows_are_purged_early_to_make_space_for_large_messages)
{
    b->r.options.keep_rows = 1000;
    b->r.options.max_payload = LARGE_BYTES;
    start_on_disk(b, 4 * MIB)->out->auto_settle = 1;
    for (int i = 0; i < 3 * 4 * MIB / LARGE_BYTES; i++) {
        assert_ok(put(b, LARGE_BYTES));
        relay_run_ms(&b->r, 6000);
    }
}

/* Returns how many pages the relay has read from its files since the last call. */
static int pages_read(struct bench *b)
{
    int pages = 0;
    int peak = 0;

    assert_ok(sqlite3_db_status(
        b->r.e.db.handle, SQLITE_DBSTATUS_CACHE_MISS, &pages, &peak, 1));
    return pages;
}

CASE(test_idle_relay_does_not_keep_reading_its_kept_messages)
{
    b->r.options.keep_s = 86400;
    start_on_disk(b, 32 * MIB)->out->auto_settle = 1;
    for (int i = 0; i < 80; i++) {
        assert_ok(put(b, 60000));
        relay_run_ms(&b->r, 100);
    }
    relay_run_ms(&b->r, 20000);
    assert_true(pages_read(b) > 0);
    relay_run_ms(&b->r, 60000);
    assert_in_range(pages_read(b), 0, 100);
    assert_int_equal(sql_get(b->w.t.app, "SELECT count(*) FROM outbox"), 80);
}

CASE(test_large_puts_resume_after_an_outage_filled_the_disk)
{
    b->r.options.max_payload = LARGE_BYTES;
    assert_outages_end(b, LARGE_BYTES);
}

CASE(test_large_puts_resume_after_a_copy_on_write_disk_was_full)
{
    b->w.sim.is_copy_on_write = 1;
    b->r.options.max_payload = LARGE_BYTES;
    assert_outages_end(b, LARGE_BYTES);
}

/* A backlog of smaller messages grows the database file, which may stay that large.
 * The WAL can use only the rest of the disk. That rest must still be large enough
 * for the largest message. */
CASE(test_largest_message_still_fits_after_smaller_ones_have_filled_the_disk)
{
    struct relay *r;

    b->r.options.max_payload = LARGE_BYTES;
    b->r.options.min_free_bytes = 1;
    r = start_on_disk(b, 3 * MIB);
    for (int i = 0; i < 30; i++) {
        relay_run_ms(r, 100);
        (void)put(b, 100000);
    }
    r->out->auto_settle = 1;
    (void)fake_settle_all(r->out, 0);
    relay_run_ms(r, 10000);
    assert_ok(put(b, LARGE_BYTES));
}

CASE(test_long_ack_delay_ms_does_not_keep_disk_space_from_being_freed)
{
    b->r.options.ack_delay_ms = 60000;
    b->r.options.max_payload = LARGE_BYTES;
    start_on_disk(b, 4 * MIB)->out->auto_settle = 1;
    for (int i = 0; i < 3 * 4 * MIB / LARGE_BYTES; i++)
        assert_ok(put(b, LARGE_BYTES));
}

/* ---- space for the relay's own writes ---- */

static struct relay *fill_with_large_messages(struct bench *b)
{
    struct relay *r;

    b->r.options.max_payload = LARGE_BYTES;
    r = start_on_disk(b, 4 * MIB);
    for (int i = 0; i < 10; i++)
        (void)put(b, LARGE_BYTES);
    for (int i = 0; i < 30; i++)
        (void)put(b, 30000);
    assert_int_equal(put(b, 30000), POSTBAG_EFULL);
    return r;
}

/* Simulates another program that takes all the free space. */
static void fill_the_rest(struct bench *b)
{
    b->w.sim.room.size_bytes -= free_bytes();
}

/* When the broker refuses a message, the relay copies it to outbox_held. That copy
 * must fit even when the disk is so full that puts fail. */
CASE(test_refused_message_can_be_held_while_the_disk_is_too_full_for_puts)
{
    struct relay *r = fill_with_large_messages(b);

    (void)fake_settle_all(r->out, 0x87);
    r->out->auto_settle = 1;
    relay_run_ms(r, 60000);
    assert_int_equal(
        sql_get(b->w.t.app,
            "SELECT count(*) FROM outbox_status WHERE state <> 'published'"),
        0);
    assert_ok(put(b, LARGE_BYTES));
}

CASE(test_relay_does_not_try_to_hold_a_refused_message_on_a_full_disk)
{
    struct relay *r = fill_with_large_messages(b);

    fill_the_rest(b);
    (void)fake_settle_all(r->out, 0x87);
    relay_run_ms(r, 100);
    assert_int_equal(disk.refused_wal_writes, 0);
}

/* Turns on full auto-vacuum. A DELETE then moves as many pages as it frees, so
 * a purge needs much space in the WAL. */
static void use_full_auto_vacuum(struct bench *b)
{
    sql_run(b->w.t.app, "PRAGMA auto_vacuum = FULL; VACUUM;"
                        "PRAGMA wal_checkpoint(TRUNCATE)");
}

CASE(test_puts_resume_after_the_disk_was_full_if_auto_vacuum_is_on)
{
    struct relay *r;

    use_full_auto_vacuum(b);
    r = fill_with_large_messages(b);
    r->out->auto_settle = 1;
    (void)fake_settle_all(r->out, 0);
    relay_run_ms(r, 60000);
    assert_ok(put(b, LARGE_BYTES));
}

CASE(test_purge_is_retried_only_rarely_while_the_disk_stays_full)
{
    struct relay *r;

    use_full_auto_vacuum(b);
    r = fill_with_large_messages(b);
    fill_the_rest(b);
    /* The relay will release some reserved space. Shrink the disk further, so that
     * it stays full even then. */
    b->w.sim.room.size_bytes -= 512 * 1024;
    r->out->auto_settle = 1;
    (void)fake_settle_all(r->out, 0);
    relay_run_ms(r, 600000);
    assert_in_range(disk.refused_wal_writes, 1, 30);
}

/* ---- a WAL that was full for a moment ---- */

/* Makes the relay's purge of 1000 settled rows fail for `ms` milliseconds. The
 * purge fails because the WAL has filled the disk, and an open reader keeps SQLite
 * from reusing the WAL. The reader is closed at the end. */
static void fail_purge_for_ms(struct bench *b, int64_t ms)
{
    struct relay *r;
    sqlite3 *reader;

    b->r.options.keep_s = 60;
    limit_disk(&b->w.sim, b->w.t.path, 3 * MIB);
    /* The relay reserves disk space in a spare file. Keep it from shrinking that
     * file, which would free space and let the WAL grow again. */
    b->w.sim.port.resize_spare = NULL;
    r = start(b);
    r->out->auto_settle = 1;
    relay_put(r, "t", 1000);
    relay_run_ms(r, 5000);
    assert_int_equal(
        sql_get(b->w.t.app, "SELECT sum(settled_rows) FROM outbox_cursor"),
        1000);
    reader = open_reader(b);
    sql_run(b->w.t.app, "CREATE TABLE big(a)");
    for (int i = 0; i < 3 * MIB / PAGE_BYTES && disk.refused_wal_writes == 0;
         i++)
        (void)sqlite3_exec(
            b->w.t.app, "INSERT INTO big VALUES (1)", NULL, NULL, NULL);
    /* Let more than keep_s pass, so that the rows are due for the purge. */
    b->w.sim.mono_us += 70 * 1000 * 1000;
    relay_step(r);
    for (int i = 0; i < 5 && r->next_us <= b->w.sim.mono_us; i++)
        relay_tick(r);
    /* The relay waits before it retries the purge. */
    assert_true(r->next_us > b->w.sim.mono_us);
    relay_idle_ms(r, ms);
    assert_int_equal(log_rows(b), 1000);
    assert_int_equal(sqlite3_close(reader), SQLITE_OK);
}

CASE(test_purge_resumes_soon_after_the_wal_has_space_again)
{
    fail_purge_for_ms(b, 10);
    relay_run_ms(&b->r, 200);
    assert_int_equal(log_rows(b), 1);
}

CASE(test_purge_uses_large_transactions_again_once_the_wal_has_space)
{
    int64_t commits;

    fail_purge_for_ms(b, 5000);
    commits = commit_count(b);
    relay_run_ms(&b->r, 20000);
    assert_int_equal(log_rows(b), 1);
    assert_in_range(commit_count(b) - commits, 1, 50);
}

int main(void)
{
    install_limited_disk();
    hooked_wal.hooks.xWrite = write_within_quota;
    return run_cases();
}
