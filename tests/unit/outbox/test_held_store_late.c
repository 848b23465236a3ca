/* SPDX-License-Identifier: MIT */
/* Tests the table outbox_late, which records when a held row was finally
 * delivered. Queries of the row's status report that time. It is recorded only
 * if the row is still in the log, and only if outbox_acks keeps delivery times
 * (with keep_s or keep_rows). */
#include "outbox/held_store.h"

#include <stdlib.h>

#include "tempdb.h"
#include "unit.h"

#define CASE(name) CASE_OF(set_up, tear_down, struct fixture *s, name)

struct fixture {
    struct tempdb t;
    struct db db;
    struct dest h;
};

/* Puts rows 1 to 3 into lane 1. The cursor passed rows 1 and 2 at 50 ms. */
static int set_up(void **state)
{
    struct fixture *s = calloc(1, sizeof(*s));

    assert_non_null(s);
    tempdb_make_outbox(&s->t);
    sql_run(s->t.app, "INSERT INTO outbox(topic, payload, priority)"
                      " VALUES ('1', 'p1', 1), ('2', 'p2', 1), ('3', 'p3', 1);"
                      "UPDATE outbox_cursor SET acked = 2, sent_hi = 3"
                      " WHERE lane = 1;"
                      "INSERT INTO outbox_acks VALUES"
                      " ('main', 1, 2, 50, NULL, NULL)");
    assert_ok(postbag__db_open(&s->db, s->t.path, DB_WRITE, DB_NORMAL, 0));
    s->h = (struct dest){.db = &s->db, .name = "main"};
    *state = s;
    return 0;
}

static int tear_down(void **state)
{
    struct fixture *s = *state;

    postbag__db_close(&s->db);
    tempdb_remove(&s->t);
    free(s);
    return 0;
}

static void hold(struct fixture *s, int64_t seq)
{
    const struct hold hold = {.state = "retry", .attempts = 3, .error = "no"};

    assert_ok(postbag__held_hold(&s->h, seq, &hold, 60));
}

static const char *late(struct fixture *s)
{
    return sql_text(s->t.app, "SELECT * FROM outbox_late");
}

CASE(test_delivery_of_a_held_row_is_recorded_with_time_and_attempts)
{
    hold(s, 1);
    assert_ok(postbag__held_remove(&s->h, 1, NULL, 70));
    assert_string_equal(late(s), "main|1|1|70|4");
    assert_string_equal(sql_text(s->t.app, "SELECT seq, published_at, attempts"
                                           " FROM outbox_status ORDER BY seq"),
        "1|70|4 2|50|1 3|NULL|1");
}

CASE(test_dead_and_dropped_rows_are_not_recorded_as_delivered_late)
{
    hold(s, 1);
    hold(s, 2);
    assert_ok(postbag__held_dead_letter(&s->h, 1, "no", 70, NULL));
    assert_ok(postbag__held_remove(&s->h, 2, "ttl", 70));
    assert_string_equal(late(s), "");
}

/* Without keep_s, the table outbox_acks keeps no delivery times. Row 3 simulates
 * this, because outbox_acks has no time for it. Then outbox_late must record no
 * time for the row either. */
CASE(test_late_delivery_is_recorded_only_if_delivery_times_are_kept)
{
    hold(s, 3);
    assert_ok(postbag__held_remove(&s->h, 3, NULL, 70));
    assert_string_equal(late(s), "");
}

CASE(test_late_delivery_of_a_purged_row_is_not_recorded)
{
    hold(s, 1);
    sql_run(s->t.app, "DELETE FROM outbox WHERE seq = 1");
    assert_ok(postbag__held_remove(&s->h, 1, NULL, 70));
    assert_string_equal(late(s), "");
}

CASE(test_replay_does_not_change_the_recorded_time_of_the_first_delivery)
{
    hold(s, 1);
    assert_ok(postbag__held_remove(&s->h, 1, NULL, 70));
    hold(s, 1);
    hold(s, 2);
    sql_run(s->t.app, "UPDATE outbox_held SET replay = 1");
    assert_ok(postbag__held_remove(&s->h, 1, NULL, 90));
    assert_ok(postbag__held_remove(&s->h, 2, NULL, 90));
    assert_string_equal(late(s), "main|1|1|70|4");
}

int main(void)
{
    return run_cases();
}
