/* SPDX-License-Identifier: MIT */
#include <sqlite3.h>

#include "outbox/discarded_store.h"
#include "purge_steps.h"

PLAIN_CASE(test_purge_keeps_all_rows_if_none_is_settled)
{
    struct temp_db t;

    temp_db_open(&t);
    temp_db_put(&t, 600, 0);
    assert_int_equal(purge_all(&t, 0), 0);
    assert_int_equal(rows(&t), 600);
    temp_db_close(&t);
}

PLAIN_CASE(test_purge_of_an_empty_log_does_nothing)
{
    struct temp_db t;

    temp_db_open(&t);
    assert_int_equal(purge_all(&t, 0), 0);
    assert_int_equal(temp_db_get(&t, "SELECT count(*) FROM outbox_sum"), 1);
    temp_db_close(&t);
}

PLAIN_CASE(test_purge_deletes_settled_rows_up_to_the_cursor)
{
    struct temp_db t;

    temp_db_open(&t);
    temp_db_put(&t, 600, 0);
    temp_db_settle_all(&t, "main", 300);
    assert_int_equal(purge_all(&t, 0), 300);
    assert_int_equal(lowest(&t), 301);
    temp_db_close(&t);
}

PLAIN_CASE(test_discarded_range_is_remembered_until_its_last_row_is_purged)
{
    struct temp_db t;
    const struct dest d = {.db = &t.db, .name = "main"};

    temp_db_open(&t);
    temp_db_put(&t, 600, 0);
    assert_ok(postbag__discarded_note(&d, 101, 300));
    assert_ok(postbag__discarded_note(&d, 301, 302));
    temp_db_settle_all(&t, "main", 301);
    assert_int_equal(purge_all(&t, 0), 301);
    assert_int_equal(postbag__discarded_contains(&d, 300), 0);
    assert_int_equal(postbag__discarded_contains(&d, 302), 1);
    temp_db_close(&t);
}

PLAIN_CASE(test_purge_keeps_rows_until_their_bytes_are_counted_in_outbox_sum)
{
    struct temp_db t;

    temp_db_open(&t);
    temp_db_put(&t, 500, 0);
    temp_db_settle_all(&t, "main", 500);
    assert_int_equal(purge_all(&t, 0), 256);
    assert_int_equal(lowest(&t), 257);
    temp_db_put(&t, 12, 0);
    assert_int_equal(
        temp_db_get(&t, "SELECT bytes FROM outbox_sum WHERE seq = 512"),
        /* The total includes the purged rows. Each row has 12 bytes (10 of payload,
         * and "t/" in its topic), plus the 1, 2 or 3 digits that end its topic. */
        512 * 12 + 9 + 90 * 2 + 401 * 3 + 9 + 3 * 2);
    temp_db_close(&t);
}

PLAIN_CASE(test_purge_keeps_the_newest_row_until_another_row_is_put)
{
    struct temp_db t;

    temp_db_open(&t);
    temp_db_put(&t, 512, 0);
    temp_db_settle_all(&t, "main", 512);
    assert_int_equal(purge_all(&t, 0), 511);
    assert_int_equal(lowest(&t), 512);
    temp_db_put(&t, 1, 0);
    assert_int_equal(temp_db_get(&t, "SELECT max(seq) FROM outbox"), 513);
    assert_int_equal(purge_all(&t, 0), 1);
    assert_int_equal(lowest(&t), 513);
    temp_db_close(&t);
}

PLAIN_CASE(test_purge_stops_at_the_cursor_of_the_slowest_destination)
{
    struct temp_db t;

    temp_db_open(&t);
    assert_int_equal(postbag__schema_add_dest(&t.db, "cloud"), POSTBAG_OK);
    temp_db_put(&t, 600, 0);
    temp_db_settle_all(&t, "main", 600);
    temp_db_settle_all(&t, "cloud", 100);
    assert_int_equal(purge_all(&t, 0), 100);
    temp_db_settle_all(&t, "cloud", 512);
    assert_int_equal(purge_all(&t, 0), 412);
    assert_int_equal(lowest(&t), 513);
    temp_db_close(&t);
}

/* A damaged database may lack a cursor. The destination then counts as having
 * settled nothing. */
PLAIN_CASE(test_purge_keeps_all_rows_if_a_destination_has_no_cursor)
{
    struct temp_db t;

    temp_db_open(&t);
    assert_int_equal(postbag__schema_add_dest(&t.db, "cloud"), POSTBAG_OK);
    temp_db_put(&t, 600, 0);
    temp_db_settle_all(&t, "main", 600);
    temp_db_run(&t, "DELETE FROM outbox_cursor WHERE dest = 'cloud'");
    assert_int_equal(purge_all(&t, 0), 0);
    assert_int_equal(rows(&t), 600);
    temp_db_close(&t);
}

PLAIN_CASE(test_destination_added_later_does_not_block_purging_older_rows)
{
    struct temp_db t;

    temp_db_open(&t);
    temp_db_put(&t, 600, 0);
    /* This destination starts at row 401, as if added "from now". */
    temp_db_run(&t, "INSERT INTO outbox_dest(name, first_seq)"
                    " VALUES ('cloud', 401)");
    temp_db_settle_all(&t, "main", 600);
    assert_int_equal(purge_all(&t, 0), 400);
    temp_db_close(&t);
}

PLAIN_CASE(test_purge_keeps_all_rows_if_there_is_no_destination)
{
    struct temp_db t;

    temp_db_open(&t);
    temp_db_put(&t, 600, 0);
    temp_db_run(&t, "DELETE FROM outbox_dest");
    assert_int_equal(purge_all(&t, 0), 0);
    temp_db_close(&t);
}

PLAIN_CASE(test_each_lane_is_purged_up_to_its_own_cursor)
{
    struct temp_db t;

    temp_db_open(&t);
    for (int i = 0; i < 150; i++)
        for (int lane = 0; lane < 4; lane++)
            temp_db_put(&t, 1, lane);
    temp_db_settle(&t, "main", 0, 100);
    temp_db_settle(&t, "main", 1, 200);
    temp_db_settle(&t, "main", 3, 600);
    (void)purge_all(&t, 0);
    assert_int_equal(LANE(0, "min(seq)"), 101);
    assert_int_equal(LANE(1, "min(seq)"), 202);
    assert_int_equal(LANE(2, "count(*)"), 150);
    /* Lane 3 is settled up to row 600, but is purged only up to row 512. The last
     * running total of bytes in outbox_sum is at row 512, and the later rows are
     * needed to compute the next total. Lane 3's first row after 512 is 516. */
    assert_int_equal(LANE(3, "min(seq)"), 516);
    temp_db_close(&t);
}

PLAIN_CASE(test_purge_step_is_bounded_and_reports_remaining_work)
{
    struct temp_db t;
    struct purge p = {.max_rows = 64};

    temp_db_open(&t);
    temp_db_put(&t, 300, 0);
    temp_db_settle_all(&t, "main", 128);
    step(&t, &p);
    assert_int_equal(p.deleted, 64);
    assert_true(p.more);
    step(&t, &p);
    assert_int_equal(p.deleted, 64);
    assert_true(p.more);
    step(&t, &p);
    assert_int_equal(p.deleted, 0);
    assert_false(p.more);
    temp_db_close(&t);
}

PLAIN_CASE(test_row_limit_of_a_purge_step_is_shared_by_all_lanes)
{
    struct temp_db t;
    struct purge p = {.max_rows = 64};

    temp_db_open(&t);
    temp_db_put(&t, 50, 2);
    temp_db_put(&t, 50, 1);
    temp_db_put(&t, 200, 0);
    temp_db_settle_all(&t, "main", 300);
    step(&t, &p);
    assert_int_equal(p.deleted, 64);
    assert_int_equal(LANE(2, "count(*)"), 0);
    assert_int_equal(LANE(1, "count(*)"), 36);
    assert_int_equal(LANE(0, "count(*)"), 200);
    assert_true(p.more);
    temp_db_close(&t);
}

/* 1000 pending urgent rows are at the start of the log. The purge scans past
 * them once, and later steps resume after them. */
PLAIN_CASE(test_purge_scans_past_old_pending_rows_only_once)
{
    struct temp_db t;
    struct purge p = {.max_rows = 100};
    int steps = 0;

    temp_db_open(&t);
    temp_db_put(&t, 1000, 3);
    temp_db_put(&t, 300, 0);
    temp_db_settle(&t, "main", 0, 1100);
    do {
        step(&t, &p);
        steps++;
    } while (p.more);
    assert_int_equal(LANE(0, "min(seq)"), 1101);
    assert_in_range(steps, 11, 13);
    assert_int_equal(p.from[0], 1100);
    temp_db_settle(&t, "main", 0, 1150);
    step(&t, &p);
    assert_int_equal(p.deleted, 50);
    assert_int_equal(LANE(3, "count(*)"), 1000);
    temp_db_close(&t);
}

PLAIN_CASE(test_purge_keeps_the_held_copy_of_a_purged_row)
{
    struct temp_db t;

    temp_db_open(&t);
    temp_db_put(&t, 300, 0);
    temp_db_run(&t,
        "INSERT INTO outbox_held(dest, seq, state, id, topic, payload,"
        "  priority, retain, created_ms)"
        " SELECT 'main', seq, 'dead', id, topic, payload, priority, retain,"
        "  created_ms FROM outbox WHERE seq = 7");
    temp_db_settle_all(&t, "main", 300);
    assert_int_equal(purge_all(&t, 0), 256);
    assert_int_equal(temp_db_get(&t, "SELECT seq FROM outbox_held"), 7);
    temp_db_close(&t);
}

PLAIN_CASE(test_purge_deletes_obsolete_rows_of_outbox_sum)
{
    struct temp_db t;

    temp_db_open(&t);
    temp_db_put(&t, 2000, 0);
    temp_db_settle_all(&t, "main", 1300);
    (void)purge_all(&t, 0);
    assert_int_equal(temp_db_get(&t, "SELECT min(seq) FROM outbox_sum"), 1280);
    assert_int_equal(temp_db_get(&t, "SELECT max(seq) FROM outbox_sum"), 1792);
    temp_db_close(&t);
}

static int open_nothing(sqlite3_vfs *vfs, const char *name, sqlite3_file *file,
    int flags, int *flags_out)
{
    (void)vfs, (void)name;
    if (flags_out != NULL)
        *flags_out = flags;
    file->pMethods = NULL;
    return SQLITE_CANTOPEN;
}

PLAIN_CASE(test_purge_of_many_pages_opens_no_temporary_file)
{
    sqlite3_vfs *vfs = sqlite3_vfs_find(NULL);
    const sqlite3_vfs before = *vfs;
    struct temp_db t;

    temp_db_open(&t);
    assert_int_equal(
        postbag__exec(&t.db,
            "WITH n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n LIMIT 600)"
            " INSERT INTO outbox(topic, payload)"
            " SELECT 't', zeroblob(iif(i < 256, 300, 1024)) FROM n"),
        POSTBAG_OK);
    temp_db_settle_all(&t, "main", 600);
    vfs->xOpen = open_nothing;
    assert_int_equal(purge_all(&t, 0), 512);
    vfs->xOpen = before.xOpen;
    temp_db_close(&t);
}

int main(void)
{
    return run_cases();
}
