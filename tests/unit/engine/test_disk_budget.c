/* SPDX-License-Identifier: MIT */
/* ctest: prove */
/* Tests which data is deleted or refused when a small disk fills up, and which
 * data keeps its space. */
#include "device.h"

#define CASE(name) CASE_WITH(NULL, remove_device, name)

#define BULK_SQL(bytes) \
    "INSERT INTO outbox(topic, payload) VALUES ('data', zeroblob(" #bytes "))"

static void start_on(int mib)
{
    make_device(mib, 0);
    start_relay();
}

static void stop_cleanly(void)
{
    assert_ok(postbag_stop(dev.engine, 0));
    stop_relay();
}

static int64_t has_guard(void)
{
    return query(
        "SELECT count(*) FROM sqlite_schema WHERE name = 'outbox_limit_room'");
}

static int repeat(const char *sql)
{
    return sql_repeat(dev.t.app, INT32_MAX, sql);
}

/* Puts bulk messages until three in a row are refused. Returns the bytes
 * stored. */
static int64_t fill(size_t bytes)
{
    int64_t total = 0;

    for (int refusals = 0; refusals < 3;) {
        refusals = put_bulk(bytes) == POSTBAG_OK ? 0 : refusals + 1;
        total += refusals == 0 ? (int64_t)bytes : 0;
        run_ms(refusals == 0 ? 10 : 2000);
    }
    return total;
}

static void assert_reserve(void)
{
    for (int i = 0; i < 50; i++) {
        assert_ok(put_alarm());
        sql_run(dev.t.app, "INSERT INTO outbox(topic, payload, priority) "
                           "VALUES ('alarm', zeroblob(200), 1)");
        assert_ok(send_command("cmd", 200));
        work();
        run_ms(1000);
    }
    assert_int_equal(query("SELECT n FROM effects"), dev.commands);
}

/* Puts more data than fits while the relay is offline.  Most messages expire, and
 * must be dropped to make room.  Every hundredth has no TTL, and must arrive. */
static void assert_expired_rows_yield(size_t bytes)
{
    go_offline();
    start_relay();
    for (int i = 0; i < 1500; i++) {
        assert_ok(put((struct postbag_message){.topic = "data",
            .payload_len = bytes,
            .ttl_ms = i % 100 == 0 ? 0 : 1000}));
        run_ms(100);
    }
    assert_recovers();
    assert_int_equal(lost("ttl"), 1485);
}

/* Lets the WAL fill the disk while no relay runs, and checks that a new relay
 * recovers. The new relay gets a changed option, which forces it to write to the
 * full disk at its start. */
static void assert_full_wal_recovers(
    int mib, int autocheckpoint, const char *sql)
{
    start_on(mib);
    sql_run(dev.t.app, "PRAGMA wal_autocheckpoint = %d", autocheckpoint);
    stop_relay();
    assert_true(repeat(sql) > 30);
    assert_int_equal(sqlite3_errcode(dev.t.app), SQLITE_FULL);
    dev.options.max_rows = 10000;
    start_relay();
    assert_recovers();
    assert_int_equal(lost("*"), 0);
}

static void fill_own_table(int seconds)
{
    sql_run(
        dev.t.app, "PRAGMA wal_autocheckpoint = 0; PRAGMA secure_delete = 1");
    for (int i = 0; i < 10 * seconds; i++) {
        (void)repeat("INSERT INTO own VALUES (randomblob(10000))");
        run_ms(100);
    }
    assert_int_equal(put_bulk(100), POSTBAG_EFULL);
}

static void empty_own_table(void)
{
    for (int i = 0; i < 800; i++) {
        (void)try_sql(
            "DELETE FROM own WHERE rowid IN (SELECT rowid FROM own LIMIT 4)");
        run_ms(200);
    }
    assert_int_equal(query("SELECT count(*) FROM own"), 0);
    assert_recovers();
}

static void purge(void)
{
    const struct postbag_admin_config config = admin_config();
    struct postbag_admin *admin;

    assert_ok(postbag_admin_open(&admin, &config, NULL));
    assert_ok(postbag_admin_purge(admin, 0, NULL));
    postbag_admin_close(admin);
}

static int64_t file_after_a_drain(void)
{
    go_offline();
    start_relay();
    for (int i = 0; i < 200; i++) {
        assert_ok(put_bulk(50000));
        run_ms(10);
    }
    assert_recovers();
    return disk_file_bytes("");
}

CASE(test_alarms_and_commands_work_with_a_full_backlog)
{
    start_on(8);
    sql_run(dev.t.app, "UPDATE outbox_dest SET paused = 1");
    fill(8000);
    assert_false(try_sql(BULK_SQL(0)));
    assert_reserve();
    sql_run(dev.t.app, "UPDATE outbox_dest SET paused = 0");
    assert_recovers();
    assert_int_equal(lost("*"), 0);
}

CASE(test_plain_sql_puts_leave_space_for_alarms_and_commands)
{
    start_on(8);
    sql_run(dev.t.app, "UPDATE outbox_dest SET paused = 1");
    for (int i = 0; i < 40; i++) {
        (void)repeat(BULK_SQL(8000));
        run_ms(100);
    }
    assert_reserve();
}

CASE(test_full_disk_refuses_a_plain_insert_even_if_it_sets_the_boot_column)
{
    start_on(8);
    go_offline();
    fill(30000);
    sql_fails(dev.t.app, "outbox is full",
        "INSERT INTO outbox(topic, payload, boot, mono_ms) VALUES ('data', '', "
        "x'010203040506070800', 1)");
}

CASE(test_dead_commands_are_dropped_to_free_space)
{
    start_on(8);
    for (int i = 0; i < 600; i++) {
        assert_ok(deliver("cmd", 0, 30000));
        run_ms(20);
    }
    assert_reserve();
    go_offline();
    assert_in_range(fill(30000), 4 * MIB, 8 * MIB);
    assert_in_range(
        query("SELECT count(*) FROM inbox WHERE state = 'dead'"), 20, 40);
    assert_int_equal(query("SELECT count(*) FROM inbox WHERE state = 'dead' OR "
                           "error GLOB 'dropped:*'"),
        600);
}

CASE(test_delivered_messages_are_deleted_before_dead_ones_on_a_full_disk)
{
    make_device(8, 0);
    dev.options.keep_s = DAY_S;
    start_relay();
    dev.out->refuse_topic = "bad";
    dev.out->refuse_reason = 0x99;
    for (int i = 0; i < 600; i++) {
        assert_ok(put((struct postbag_message){
            .topic = i < 100 ? "bad" : "data", .payload_len = 30000}));
        run_ms(100);
    }
    assert_int_equal(lost("*"), 0);
    go_offline();
    assert_in_range(fill(30000), 4 * MIB, 8 * MIB);
    assert_in_range(lost("dead_overflow"), 60, 85);
}

CASE(test_backlog_behind_a_refused_message_is_not_lost_on_a_full_disk)
{
    struct postbag_message m = {
        .topic = "bad", .key = "k", .payload_len = 3000};

    start_on(8);
    go_offline();
    for (; put(m) == POSTBAG_OK; m.topic = "data")
        run_ms(10);
    dev.is_offline = 0;
    dev.denied = "bad";
    run_ms(300 * 1000);
    /* Only a few messages are copied to outbox_held.  The rest stay in the log,
     * where they need no extra space. */
    assert_in_range(query("SELECT count(*) FROM outbox_held"), 1, 200);
    assert_recovers();
    assert_int_equal(lost("*"), 0);
}

CASE(test_full_disk_deletes_stored_replies_but_keeps_the_command_ids)
{
    start_on(8);
    dev.reply_bytes = 50000;
    for (int i = 0; i < 400; i++) {
        assert_ok(send_command("cmd", 100));
        work();
        run_ms(1000);
    }
    assert_ok(deliver("cmd", 1, 100));
    assert_non_null(strstr(dev.log, "the stored reply was deleted"));
    assert_recovers();
    assert_int_equal(dev.replies, dev.commands);
}

CASE(test_unsent_replies_leave_space_for_an_alarm)
{
    start_on(8);
    dev.reply_bytes = 50000;
    for (int i = 0; i < 400; i++) {
        assert_ok(send_command(i % 2 ? "cmd" : "pull", 100));
        run_ms(10);
    }
    go_offline();
    for (int i = 0; i < 20; i++) {
        work();
        pull_commands();
        run_ms(5000);
    }
    assert_ok(put_alarm());
    drain();
    assert_recovers();
    assert_int_equal(dev.replies, dev.commands);
}

CASE(test_commands_that_nobody_pulls_leave_disk_space_for_the_outbox)
{
    start_on(8);
    while (send_command("pull", 20000) == POSTBAG_OK)
        run_ms(10);
    assert_in_range(dev.commands * 20000, 3 * MIB, 6 * MIB);
    go_offline();
    assert_in_range(fill(8000), MIB, 4 * MIB);
    assert_recovers();
}

CASE(test_handled_commands_take_little_space_in_the_database)
{
    start_on(64);
    for (int i = 0; i < 300; i++)
        assert_ok(send_command("cmd", 2100));
    work();
    assert_in_range(
        query("SELECT sum(pgsize) FROM dbstat WHERE name = 'inbox'"), 1,
        300 * 600);
}

CASE(test_forwarded_messages_leave_room_for_commands)
{
    make_device(64, 0);
    dev.options.inbox_max_rows = 80;
    start_relay();
    assert_ok(postbag_begin(dev.writer));
    for (int i = 0; i < 80; i++) {
        const struct postbag_command c = {
            .struct_size = sizeof(c), .consumer = "forward/a", .topic = "t"};

        assert_int_equal(postbag_inbox_add(dev.writer, &c, 0),
            i < 70 ? POSTBAG_OK : POSTBAG_EFULL);
    }
    assert_ok(postbag_commit(dev.writer));
    assert_ok(send_command("cmd", 100));
}

CASE(test_expired_rows_are_dropped_at_max_bytes)
{
    make_device(1000, 0);
    dev.options.max_bytes = 100 * KIB;
    assert_expired_rows_yield(200);
}

CASE(test_expired_rows_are_dropped_on_a_full_disk)
{
    make_device(8, 0);
    assert_expired_rows_yield(12000);
}

CASE(test_drop_oldest_applies_when_the_disk_is_full)
{
    make_device(8, 0);
    dev.options.max_bytes = 7 * MIB;
    dev.options.overflow = "drop_oldest";
    go_offline();
    start_relay();
    assert_non_null(strstr(dev.log, "max_bytes (7340032) may not fit"));
    assert_ok(put_alarm());
    for (int i = 0; i < 2500; i++) {
        assert_ok(put_bulk(2100));
        run_ms(10);
    }
    assert_in_range(lost("limit"), 700, 1200);
    assert_recovers();
    assert_true(dev.has[1] && !dev.has[2] && dev.has[2501]);
}

CASE(test_backlog_is_kept_if_other_files_fill_the_disk)
{
    make_device(64, 0);
    dev.options.overflow = "drop_oldest";
    dev.options.min_free_bytes = 20 * MIB;
    go_offline();
    start_relay();
    for (int i = 0; i < 200; i++) {
        assert_ok(put_bulk(50000));
        run_ms(10);
    }
    dev.sim.room.size_bytes -= free_bytes() - MIB;
    run_ms(60000);
    assert_int_equal(lost("*"), 0);
}

/* In this test, the writer's automatic checkpoints are off. Earlier releases
 * required that setting. */
CASE(test_relay_recovers_after_the_wal_of_small_puts_fills_the_disk)
{
    assert_full_wal_recovers(32, 0, BULK_SQL(65));
}

CASE(test_relay_recovers_after_the_wal_of_large_puts_fills_the_disk)
{
    assert_full_wal_recovers(8, 0, BULK_SQL(60000));
}

CASE(test_relay_recovers_if_the_wal_fills_the_disk_with_autocheckpoints_on)
{
    assert_full_wal_recovers(24, 1000, BULK_SQL(60000));
}

/* The WAL fills the disk while the relay is stopped. To recover, the next relay
 * needs space for a checkpoint, which the spare file reserves. The relay must
 * recover even if the spare file is smaller than the WAL. */
CASE(test_relay_recovers_after_it_stopped_on_a_nearly_full_disk)
{
    static const struct {
        int mib, backlog_kib;
    } cases[] = {{3, 0}, {3, 900}, {3, 1500}, {8, 5500}};

    for (size_t i = 0; i < sizeof(cases) / sizeof(cases[0]); i++) {
        if (i > 0)
            remove_device(state);
        start_on(cases[i].mib);
        go_offline();
        for (int kib = 0; kib < cases[i].backlog_kib; kib += 50) {
            assert_ok(put_bulk((size_t)50 * KIB));
            run_ms(100);
        }
        stop_cleanly();
        /* This checkpoint truncates the database file, and so releases the file's
         * preallocated space. The puts below then make the WAL grow into that space
         * too. */
        sql_run(dev.t.app, "INSERT INTO own VALUES (1); PRAGMA wal_checkpoint");
        assert_true(repeat(BULK_SQL(60000)) >= 2);
        start_relay();
        assert_recovers();
        assert_int_equal(lost("*"), 0);
    }
}

/* The spare file reserves disk space for checkpoints. With a large max_payload, the
 * relay keeps that file small even on an empty disk. A small spare file must not
 * stop puts from using half of the disk after the relay has stopped. */
CASE(test_puts_can_use_half_of_the_disk_while_the_relay_is_stopped)
{
    make_device(14, 0);
    dev.options.max_payload = 2 * MIB;
    start_relay();
    stop_cleanly();
    assert_true(repeat(BULK_SQL(60000)) * 60000 > 7 * MIB);
    start_relay();
    assert_recovers();
    assert_int_equal(lost("*"), 0);
}

CASE(test_clean_stop_removes_the_disk_limit_trigger_if_space_is_reserved)
{
    start_on(16);
    assert_true(has_guard());
    stop_cleanly();
    assert_false(has_guard());
}

CASE(test_puts_can_use_most_of_the_disk_if_no_relay_has_run)
{
    make_device(8, 0);
    sql_run(dev.t.app, "PRAGMA wal_autocheckpoint = 100");
    assert_in_range(fill(30000), 5 * MIB, 8 * MIB);
    assert_ok(put_alarm());
    start_relay();
    assert_recovers();
}

CASE(test_application_can_empty_its_own_table_after_filling_the_disk)
{
    start_on(16);
    fill_own_table(10);
    empty_own_table();
}

/* For twelve hours, the application keeps filling the disk with its own table.
 * After a purge, there must still be enough space to empty that table. */
CASE(test_purge_recovers_a_disk_that_was_full_for_hours)
{
    start_on(8);
    for (int i = 0; i < 12; i++) {
        fill_own_table(3);
        sim_pass_ms(&dev.sim, 3600 * 1000);
    }
    purge();
    empty_own_table();
}

CASE(test_database_file_shrinks_after_the_backlog_is_sent)
{
    make_device(64, 1);
    assert_in_range(file_after_a_drain(), 1, MIB);
}

CASE(test_preallocated_database_does_not_shrink_after_the_backlog_is_sent)
{
    make_device(64, 1);
    sql_run(dev.t.app,
        "INSERT INTO outbox_meta VALUES ('wal_prepared_bytes', 4194304)");
    assert_in_range(file_after_a_drain(), 9 * MIB, 64 * MIB);
}

int main(int argc, char **argv)
{
    if (argc > 1)
        cmocka_set_test_filter(argv[1]);
    install_limited_disk();
    return run_cases();
}
