/* SPDX-License-Identifier: MIT */
/* ctest: prove */
/* Tests that a wrong ACL on the broker does no more harm than an outage.  The tests
 * use default options, a mock broker with an ACL, a mock disk, and simulated
 * time. */
#include "acl_broker.h"

/* ---- a wrong ACL for a day ---- */

static void refuse_for_a_day(struct bench *b, const char *values)
{
    int64_t bytes;

    relay_open(&b->r);
    disk.written_bytes = 0;
    run_seconds(b, 600);
    bytes = disk.written_bytes;
    for (int i = 0; i < DAY_MINUTES / 10; i++) {
        put(b, 10, values);
        disk.written_bytes = 0;
        run_seconds(b, 600);
        bytes += disk.written_bytes;
    }
    print_message("%d refusals, %lld of %lld held, %lld KiB written\n",
        broker.refusals, (long long)total(b, "held_rows"), (long long)newest(b),
        (long long)bytes / 1024);
    assert_int_equal(total(b, "dropped + dead_rows"), 0);
    assert_in_range(total(b, "held_rows"), 1, 200);
    assert_in_range(broker.refusals, 1, 5000);
    assert_all_arrive(b);
    assert_int_equal(broker.repeats, 0);
}

LONG_CASE(test_backlog_on_a_half_full_disk_survives_a_day_of_refusals)
{
    fill_half(b, 16, "'no/' || (i % 5), NULL, 0");
    refuse_for_a_day(b, "'no/' || (i % 5), NULL, 0");
}

CASE(test_refused_backlog_with_a_key_is_kept_on_a_half_full_disk)
{
    fill_half(b, 4, "'no/' || (i % 5), 'device', 0");
    refuse_for_a_day(b, "'no/' || (i % 5), 'device', 0");
}

CASE(test_messages_put_during_a_day_of_refusals_are_not_lost)
{
    refuse_for_a_day(b, "'no/a', NULL, 0");
}

CASE(test_one_message_survives_a_day_of_refusals)
{
    put(b, 1, "'no/a', NULL, 1");
    relay_open(&b->r);
    run_seconds(b, DAY_MINUTES * 60);
    assert_all_arrive(b);
}

CASE(test_no_message_is_lost_when_an_allowed_topic_becomes_forbidden)
{
    put(b, 200, "iif(i % 2, 'no/a', 'ok'), NULL, 0");
    relay_open(&b->r);
    run_seconds(b, 600);
    broker.denied = "*";
    put(b, 1, "'ok', NULL, 0");
    run_seconds(b, DAY_MINUTES * 60);
    assert_all_arrive(b);
}

CASE(test_relay_logs_once_that_a_refused_topic_is_accepted_again)
{
    const char *line;

    put(b, 20, "'no/a', NULL, 0");
    relay_open(&b->r);
    run_seconds(b, 600);
    assert_null(strstr(b->r.log, "accepts a refused topic again"));
    assert_all_arrive(b);
    line = strstr(b->r.log, "accepts a refused topic again");
    assert_non_null(line);
    assert_null(strstr(line + 1, "accepts a refused topic again"));
}

/*
 * There are more refused topics here than the relay can remember. Even so, the
 * relay must stop moving rows to outbox_held long before they would fill the disk.
 */
LONG_CASE(test_nothing_is_lost_if_each_message_has_a_different_refused_topic)
{
    fill_half(b, 4, "'no/' || random(), NULL, 0");
    relay_open(&b->r);
    run_seconds(b, 7200);
    assert_int_equal(total(b, "dropped + dead_rows"), 0);
    assert_in_range(total(b, "held_rows"), 1, newest(b) / 5);
    assert_all_arrive(b);
}

/* ---- other topics go on ---- */

CASE(test_allowed_message_overtakes_a_refused_backlog_without_any_drop)
{
    fill_half(b, 4, "'no/a', NULL, 0");
    put(b, 1, "'ok', NULL, 0");
    relay_open(&b->r);
    run_seconds(b, 600);
    assert_int_equal(broker.accepted, 1);
    run_seconds(b, 7200);
    assert_all_arrive(b);
    assert_int_equal(broker.repeats, 1);
}

CASE(test_allowed_topic_is_probed_despite_many_refused_topics)
{
    b->r.options.bulk_rate = 5;
    fill_half(b, 4, "'no/' || (i % 20), NULL, 0");
    put(b, 1, "'ok', NULL, 0");
    relay_open(&b->r);
    run_seconds(b, 900);
    assert_int_equal(broker.accepted, 1);
}

CASE(test_probe_does_not_overtake_a_held_message_with_the_same_key)
{
    put(b, 600, "'no/a', iif(i = 500, 'key', NULL), 0");
    fill_half(b, 4, "'no/a', NULL, 0");
    put(b, 1, "'ok', 'key', 0");
    relay_open(&b->r);
    run_seconds(b, 600);
    assert_int_equal(broker.accepted, 0);
}

CASE(test_probe_does_not_overwrite_a_newer_retained_value_at_the_broker)
{
    fill_half(b, 4, "'no/a', NULL, 0");
    sql_run(b->w.t.app, "INSERT INTO outbox(topic, payload, retain, priority)"
                        " VALUES ('ok', 'old', 1, 0), ('ok', 'new', 1, 1)");
    relay_open(&b->r);
    run_seconds(b, 600);
    assert_int_equal(broker.accepted, 2);
    assert_int_equal(broker.retained, newest(b));
}

CASE(test_refused_rows_are_not_dropped_to_unblock_a_row_with_the_same_key)
{
    fill_half(b, 4, "'no/a', NULL, 0");
    put(b, 2, "iif(i = 1, 'no/a', 'ok'), 'key', 0");
    relay_open(&b->r);
    run_seconds(b, 60);
    put(b, 1, "'ok', NULL, 1");
    run_seconds(b, 7200);
    assert_int_equal(broker.accepted, 1);
    assert_all_arrive(b);
}

/* Starts a relay that holds 200 refused rows and has nothing pending in the log. */
static void hold_many(struct bench *b)
{
    put(b, 201, "iif(i = 201, 'ok', 'no/a'), NULL, 0");
    relay_open(&b->r);
    run_seconds(b, 600);
}

CASE(test_expired_message_of_a_refused_topic_unblocks_its_key)
{
    hold_many(b);
    put(b, 1, "'no/a', NULL, 0");
    sql_run(b->w.t.app, "INSERT INTO outbox(topic, key, payload, ttl_ms)"
                        " VALUES ('no/a', 'key', '', 60000)");
    put(b, 5, "'ok', 'key', 0");
    run_seconds(b, 900);
    assert_int_equal(broker.accepted, 6);
}

CASE(test_no_message_is_lost_if_the_link_drops_while_the_database_is_locked)
{
    hold_many(b);
    put(b, 2, "iif(i = 1, 'no/b', 'ok'), NULL, 0");
    relay_step(&b->r);
    serve(b->r.out);
    relay_step(&b->r);
    sql_run(b->w.t.app, "BEGIN IMMEDIATE");
    fake_lose(b->r.out, POSTBAG_ELINK, 0);
    relay_step(&b->r);
    sql_run(b->w.t.app, "COMMIT");
    for (int i = 0; i < 2; i++) {
        b->w.sim.mono_us += 300000 + i * 700000;
        relay_step(&b->r);
    }
    assert_all_arrive(b);
}

CASE(test_probe_does_not_overtake_an_older_message_with_the_same_key)
{
    fill_half(b, 4, "'no/a', NULL, 0");
    put(b, 2, "iif(i = 1, 'no/a', 'ok'), 'key', 0");
    relay_open(&b->r);
    run_seconds(b, 600);
    assert_int_equal(broker.accepted, 0);
    assert_all_arrive(b);
}

/* The relay that sends has no option `overflow`, so the stored value counts. */
CASE(test_drop_oldest_drops_refused_bulk_so_that_another_topic_can_be_sent)
{
    b->r.options.overflow = "drop_oldest";
    relay_open(&b->r);
    relay_close(&b->r);
    relay_init(&b->r, &b->w);
    put(b, 5, "'no/alarm', NULL, 1");
    fill_half(b, 4, "'no/a', NULL, 0");
    put(b, 50, "'ok', NULL, 0");
    relay_open(&b->r);
    run_seconds(b, 600);
    assert_int_equal(broker.accepted, 50);
    assert_in_range(total(b, "dropped"), 1, newest(b) * 2 / 3);
    assert_string_equal(
        sql_text(b->w.t.app, "SELECT DISTINCT reason FROM outbox_lost"),
        "dead_overflow");
    assert_int_equal(sql_get(b->w.t.app, "SELECT min(lo) FROM outbox_lost"), 6);
    assert_int_equal(sql_get(b->w.t.app, "SELECT max(hi) FROM outbox_lost"),
        5 + total(b, "dropped"));
}

/* Held rows may use only a share of the free disk space. Here the free space
 * shrinks while the relay is stopped, until the held rows exceed that share. The
 * restarted relay must still keep them all. */
CASE(test_held_rows_survive_a_restart_on_a_nearly_full_disk)
{
    put(b, 15001, "iif(i = 15001, 'ok', 'no/a'), NULL, 0");
    relay_open(&b->r);
    run_seconds(b, 600);
    assert_int_equal(total(b, "held_rows"), 15000);
    relay_close(&b->r);
    sql_run(b->w.t.app, "VACUUM; PRAGMA wal_checkpoint(TRUNCATE)");
    limit_disk(&b->w.sim, b->w.t.path,
        4096 * sql_get(b->w.t.app, "PRAGMA page_count") + MIB);
    relay_init(&b->r, &b->w);
    relay_open(&b->r);
    run_seconds(b, 600);
    put(b, 1, "'ok', NULL, 1");
    run_seconds(b, 600);
    assert_int_equal(broker.accepted, 2);
    assert_int_equal(total(b, "dropped"), 0);
}

CASE(test_allowed_message_is_sent_although_refused_ones_exceed_max_rows)
{
    b->r.options.max_rows = 1000;
    relay_open(&b->r);
    for (int i = 0; i < 30; i++) {
        put(b, 100, "'no/a', NULL, 0");
        run_seconds(b, 60);
    }
    put(b, 1, "'ok', NULL, 0");
    run_seconds(b, 60);
    assert_int_equal(broker.accepted, 1);
    assert_all_arrive(b);
}

CASE(test_refused_batches_are_split_and_their_messages_wait)
{
    b->r.options.batch_max = 32;
    put(b, 2000, "iif(i % 2, 'no/a', 'ok'), NULL, 0");
    relay_open(&b->r);
    run_seconds(b, 3600);
    assert_int_equal(total(b, "delivered"), 1000);
    assert_in_range(broker.refusals, 1, 400);
    broker.denied = NULL;
    run_seconds(b, 1200);
    assert_int_equal(total(b, "delivered"), 2000);
}

int main(int argc, char **argv)
{
    if (argc > 1)
        cmocka_set_test_filter(argv[1]);
    install_limited_disk();
    return run_cases();
}
