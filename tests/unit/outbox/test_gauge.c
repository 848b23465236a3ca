/* SPDX-License-Identifier: MIT */
/* Tests the gauge that reports the age of the oldest pending message. The outbox's
 * fill levels are tested in test_writer_limits.c and test_room.c. */
#include "outbox/gauge.h"

#include <sqlite3.h>

#include "schema/schema.h"
#include "store_world.h"

#define CASE(name) CASE_OF(set_up, tear_down, struct world *w, name)

static struct gauge gauge;

static int set_up(void **state)
{
    struct world *w = world_open(state);

    memset(&gauge, 0, sizeof(gauge));
    assert_ok(postbag__gauge_init(&gauge, &w->db, &w->sim.port));
    return 0;
}

static int tear_down(void **state)
{
    return world_close(state);
}

static int64_t oldest_s(struct world *w)
{
    struct postbag_pressure p;

    assert_ok(postbag__gauge_read(&gauge, &p));
    assert_int_equal(p.free_bytes, w->sim.room.free_bytes);
    return p.oldest_age_ms / 1000;
}

/* Puts a row that was created `age_s` seconds ago by the wall clock. */
static void put(struct world *w, int age_s, int priority, const char *dest)
{
    sql_run(w->t.app,
        "INSERT INTO outbox(topic, payload, priority, dest, created_ms)"
        " VALUES ('t', '', %d, nullif('%s', ''), %lld)",
        priority, dest, (long long)(w->sim.wall_ms - age_s * 1000));
}

static void settle(struct world *w, const char *dest, int lane, int upto)
{
    sql_run(w->t.app,
        "UPDATE outbox_cursor SET acked = %d WHERE dest = '%s' AND lane = %d",
        upto, dest, lane);
}

CASE(test_gauge_reports_the_age_of_the_oldest_pending_row_of_all_lanes)
{
    assert_int_equal(oldest_s(w), 0);
    put(w, 90, 0, ""); /* seq 1 */
    put(w, 80, 3, ""); /* seq 2 */
    put(w, 70, 0, ""); /* seq 3 */
    put(w, 60, 1, ""); /* seq 4 */
    assert_int_equal(oldest_s(w), 90);
    settle(w, "main", 0, 1);
    assert_int_equal(oldest_s(w), 80);
    settle(w, "main", 3, 2);
    assert_int_equal(oldest_s(w), 70);
    settle(w, "main", 0, 3);
    assert_int_equal(oldest_s(w), 60);
    settle(w, "main", 1, 4);
    assert_int_equal(oldest_s(w), 0);
}

CASE(test_gauge_reports_the_oldest_row_of_the_slowest_destination)
{
    assert_ok(postbag__schema_add_dest(&w->db, "cloud"));
    put(w, 90, 0, "main"); /* seq 1 */
    put(w, 80, 0, "");     /* seq 2 */
    put(w, 70, 0, "cloud");
    settle(w, "main", 0, 3);
    /* Row 1 is not for "cloud", so row 2 is the oldest pending row. */
    assert_int_equal(oldest_s(w), 80);
    settle(w, "cloud", 0, 2);
    assert_int_equal(oldest_s(w), 70);
}

CASE(test_row_age_is_measured_by_the_time_since_boot)
{
    long long mono_ms = (long long)(w->sim.mono_us / 1000);

    sql_run(w->t.app,
        "INSERT INTO outbox(topic, payload, created_ms, boot, mono_ms)"
        " VALUES ('t', '', 5, x'01010101010101010101010101010101', %lld)",
        mono_ms - 30000);
    assert_int_equal(oldest_s(w), 30);
    sim_pass_ms(&w->sim, 10000);
    w->sim.wall_ms = 0; /* The wall clock jumps, but the age does not. */
    assert_int_equal(oldest_s(w), 40);
}

/* To find a lane's oldest pending row, the gauge scans the log from the lane's
 * cursor. It gives up after 1000 rows of other lanes, so that it never scans the
 * whole backlog. */
CASE(test_gauge_scans_at_most_1000_rows_per_lane)
{
    sql_run(w->t.app, "INSERT INTO outbox(topic, payload, priority)"
                      " WITH RECURSIVE n(i) AS (VALUES (1) UNION ALL"
                      "  SELECT i + 1 FROM n WHERE i < 1000)"
                      " SELECT 't', '', 2 FROM n");
    settle(w, "main", 2, 1000);
    put(w, 50, 0, "");
    assert_int_equal(oldest_s(w), 0);
    settle(w, "main", 0, 1);
    assert_int_equal(oldest_s(w), 50);
}

int main(void)
{
    return run_cases();
}
