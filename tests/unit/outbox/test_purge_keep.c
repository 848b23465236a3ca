/* SPDX-License-Identifier: MIT */
/* Tests which rows keep_s and keep_rows retain, even with wrong clocks. */
#include "purge_steps.h"

static void add_ack_of_boot(
    struct temp_db *t, int64_t upto, int64_t at_ms, int boot, int64_t mono_ms)
{
    char sql[200];

    (void)snprintf(sql, sizeof(sql),
        "INSERT INTO outbox_acks VALUES ('main', 0, %lld, %lld,"
        " CAST(replace(hex(zeroblob(8)), '0', char(%d)) AS BLOB), %lld)",
        (long long)upto, (long long)at_ms, boot, (long long)mono_ms);
    temp_db_run(t, sql);
}

/* Records in outbox_acks that the rows up to seq `upto` were delivered at the
 * wall-clock time `at_ms`, during the previous boot. */
static void add_ack(struct temp_db *t, int64_t upto, int64_t at_ms)
{
    add_ack_of_boot(t, upto, at_ms, 1, 500);
}

PLAIN_CASE(test_delivered_rows_are_kept_until_keep_s_has_passed)
{
    struct temp_db t;

    temp_db_open(&t);
    temp_db_put(&t, 600, 0);
    temp_db_settle_all(&t, "main", 300);
    add_ack(&t, 100, now_ms - 3 * hour_ms);
    add_ack(&t, 200, now_ms - 2 * hour_ms);
    add_ack(&t, 300, now_ms - hour_ms / 2);
    assert_int_equal(purge_all(&t, hour_ms), 200);
    assert_int_equal(lowest(&t), 201);
    /* The entries of outbox_acks for the purged rows are gone. Only the entry
     * for rows 201 to 300 is left. */
    assert_int_equal(temp_db_get(&t, "SELECT min(upto) FROM outbox_acks"), 300);
    assert_int_equal(purge_all(&t, 4 * hour_ms), 0);
    temp_db_close(&t);
}

PLAIN_CASE(test_purge_deletes_1000_rows_that_each_have_their_own_delivery_time)
{
    struct temp_db t;

    temp_db_open(&t);
    temp_db_put(&t, 1100, 0);
    temp_db_settle_all(&t, "main", 1000);
    for (int i = 1; i <= 1000; i++)
        add_ack(&t, i, now_ms - 2 * hour_ms + i);
    assert_int_equal(purge_all(&t, hour_ms), 1000);
    assert_int_equal(temp_db_get(&t, "SELECT count(*) FROM outbox_acks"), 0);
    temp_db_close(&t);
}

/* Returns how many of 300 delivered rows are purged when keep_s is one hour.
 * The first three parameters say when the rows were delivered. Boot 2 is the
 * current boot, and boot 1 is an earlier one. */
static int64_t expired(int64_t at_ms, int boot, int64_t mono_ms,
    int64_t now_wall_ms, int64_t now_mono_ms)
{
    struct temp_db t;
    struct moment at = now();
    int64_t deleted;

    at.wall_ms = now_wall_ms;
    at.mono_ms = now_mono_ms;
    temp_db_open(&t);
    temp_db_put(&t, 600, 0);
    temp_db_settle_all(&t, "main", 300);
    add_ack_of_boot(&t, 300, at_ms, boot, mono_ms);
    deleted = purge_by(&t, (struct purge){.keep_ms = hour_ms}, &at);
    temp_db_close(&t);
    return deleted;
}

/* Within one boot the wall clock is ignored, however it jumps. */
PLAIN_CASE(test_keep_s_ignores_the_wall_clock_within_one_boot)
{
    static const int64_t walls[] = {1000, 1, 1800000000000, 4000000000000};

    for (size_t i = 0; i < 4; i++)
        for (size_t k = 0; k < 4; k++) {
            assert_int_equal(
                expired(walls[i], 2, 5000, walls[k], 5000 + hour_ms - 1), 0);
            assert_int_equal(
                expired(walls[i], 2, 5000, walls[k], 5000 + hour_ms), 300);
        }
}

/* For rows that were delivered in an earlier boot, keep_s uses the wall clock.
 * That clock must have been set at the delivery, must be set now, and must not
 * have gone backwards. */
PLAIN_CASE(test_keep_s_uses_the_wall_clock_across_boots_only_if_it_is_plausible)
{
    assert_int_equal(expired(now_ms - hour_ms, 1, 1, now_ms, 0), 300);
    assert_int_equal(expired(now_ms - hour_ms + 1, 1, 1, now_ms, 0), 0);
    /* Nothing is purged in three cases: the wall clock was not set at the delivery,
     * it is not set now, or the delivery time lies in the future. */
    assert_int_equal(expired(20000, 1, 1, now_ms, 0), 0);
    assert_int_equal(expired(now_ms - 9 * hour_ms, 1, 1, 20000, 0), 0);
    assert_int_equal(expired(now_ms + 9 * hour_ms, 1, 1, now_ms, 0), 0);
}

/* If a row was delivered in an earlier boot, the time since its delivery is at
 * least the current uptime. So the row is purged once the uptime reaches
 * keep_s, whatever the wall clock shows. */
PLAIN_CASE(
    test_rows_of_an_earlier_boot_are_purged_when_the_uptime_reaches_keep_s)
{
    assert_int_equal(expired(20000, 1, 1, 20000, hour_ms - 1), 0);
    assert_int_equal(expired(20000, 1, 1, 20000, hour_ms), 300);
    assert_int_equal(expired(now_ms + hour_ms, 1, 1, now_ms, hour_ms), 300);
}

/* Rows 1 to 100 were delivered while the clock was not set, so their age is
 * unknown. Rows 101 to 200 were delivered after them, and are older than keep_s.
 * Rows 1 to 100 must be older still, so all 200 rows are purged. */
PLAIN_CASE(test_rows_of_unknown_age_are_purged_once_later_rows_are_old_enough)
{
    struct temp_db t;

    temp_db_open(&t);
    temp_db_put(&t, 600, 0);
    temp_db_settle_all(&t, "main", 300);
    add_ack(&t, 100, 20000);
    add_ack(&t, 200, now_ms - 2 * hour_ms);
    add_ack(&t, 300, now_ms);
    assert_int_equal(purge_all(&t, hour_ms), 200);
    temp_db_close(&t);
}

PLAIN_CASE(test_keep_rows_applies_to_each_lane_separately)
{
    struct temp_db t;
    struct moment at = now();

    temp_db_open(&t);
    temp_db_put(&t, 400, 0);
    temp_db_put(&t, 200, 1);
    temp_db_put(&t, 400, 0);
    temp_db_settle(&t, "main", 0, 700);
    temp_db_settle(&t, "main", 1, 450);
    (void)purge_by(&t, (struct purge){.keep_rows = 50}, &at);
    assert_int_equal(LANE(0, "min(seq)"), 651);
    assert_int_equal(LANE(1, "min(seq)"), 401);
    temp_db_settle(&t, "main", 1, 600);
    (void)purge_by(&t, (struct purge){.keep_rows = 50}, &at);
    assert_int_equal(LANE(1, "min(seq)"), 551);
    /* keep_rows exceeds the number of stored rows. */
    assert_int_equal(
        purge_by(&t, (struct purge){.keep_rows = 4000000000}, &at), 0);
    temp_db_close(&t);
}

PLAIN_CASE(test_row_is_purged_only_if_both_keep_s_and_keep_rows_allow_it)
{
    struct temp_db t;
    struct moment at = now();

    temp_db_open(&t);
    temp_db_put(&t, 600, 0);
    temp_db_settle_all(&t, "main", 300);
    add_ack(&t, 200, now_ms - 2 * hour_ms);
    add_ack(&t, 300, now_ms);
    assert_int_equal(
        purge_by(&t, (struct purge){.keep_ms = hour_ms, .keep_rows = 150}, &at),
        150);
    assert_int_equal(
        purge_by(&t, (struct purge){.keep_ms = hour_ms, .keep_rows = 10}, &at),
        50);
    temp_db_close(&t);
}

PLAIN_CASE(test_purge_deletes_the_delivery_times_of_purged_rows)
{
    struct temp_db t;

    temp_db_open(&t);
    temp_db_put(&t, 600, 0);
    temp_db_settle_all(&t, "main", 300);
    add_ack(&t, 100, now_ms);
    add_ack(&t, 310, now_ms);
    temp_db_run(&t, "INSERT INTO outbox_late VALUES ('main', 0, 300, 1, 2),"
                    " ('main', 0, 301, 1, 2)");
    assert_int_equal(purge_all(&t, 0), 300);
    assert_int_equal(temp_db_get(&t, "SELECT min(upto) FROM outbox_acks"), 310);
    assert_int_equal(temp_db_get(&t, "SELECT sum(seq) FROM outbox_late"), 301);
    temp_db_close(&t);
}

int main(void)
{
    return run_cases();
}
