/* SPDX-License-Identifier: MIT */
/* Tests the triggers and indexes of outbox_held. */
#include "schema/ddl.h"

#include "held_fixture.h"

#define CASE(name) CASE_OF(set_up, tear_down, struct held_fixture *s, name)

static const char *counted(struct held_fixture *s)
{
    return sql_text(s->t.app,
        "SELECT held_rows, held_bytes, dead_rows, dead_bytes FROM outbox_cursor"
        " WHERE lane < 2 ORDER BY lane");
}

/* Triggers on outbox_held update the counts of held and dead rows in
 * outbox_cursor. So the counts stay correct whichever program changes the
 * rows. */
CASE(test_held_rows_and_bytes_are_counted_by_lane)
{
    sql_run(s->t.app, "INSERT INTO outbox(topic, payload, priority)"
                      " VALUES ('\u00e9', '\u00e9\u00e9', 1)");
    hold(s, 1, "retry", 500);
    hold(s, 7, "behind", 0);
    hold(s, 7, "behind", 0);
    assert_string_equal(counted(s), "1|3|0|0 1|6|0|0");
    sql_run(s->t.app, "UPDATE outbox_held SET state = 'dead' WHERE seq = 7");
    assert_string_equal(counted(s), "1|3|0|0 0|0|1|6");
    sql_run(s->t.app, "UPDATE outbox_held SET state = 'suspect' WHERE seq = 1");
    sql_run(s->t.app, "UPDATE outbox_held SET state = 'retry' WHERE seq = 7");
    assert_string_equal(counted(s), "1|3|0|0 1|6|0|0");
    sql_run(s->t.app, "DELETE FROM outbox_held");
    assert_string_equal(counted(s), "0|0|0|0 0|0|0|0");
}

/* Rows 1, 2 and 6 share a key. In whatever order they are held, only row 1 may
 * be retried, and the other two are behind it. Row 3 has another key, row 4 is
 * in another lane, and row 5 has no key. */
CASE(test_only_the_oldest_held_row_of_a_key_is_due_for_a_retry)
{
    static const int64_t orders[][3] = {
        {1, 2, 6}, {1, 6, 2}, {2, 1, 6}, {2, 6, 1}, {6, 1, 2}, {6, 2, 1}};

    for (size_t i = 0; i < COUNT(orders); i++) {
        sql_run(s->t.app, "DELETE FROM outbox_held");
        for (int64_t seq = 3; seq <= 5; seq++)
            hold(s, seq, "retry", 500);
        for (size_t k = 0; k < COUNT(orders[i]); k++)
            hold(s, orders[i][k], "retry", 500);
        assert_string_equal(
            sql_text(s->t.app,
                "SELECT seq, state, due_ms FROM outbox_held ORDER BY seq"),
            "1|retry|500 2|behind|NULL 3|retry|500 4|retry|500 5|retry|500"
            " 6|behind|NULL");
    }
}

CASE(test_dead_row_does_not_block_its_key)
{
    hold(s, 1, "dead", 0);
    hold(s, 6, "retry", 500);
    hold(s, 2, "dead", 0);
    assert_string_equal(states(s), "1|dead|1 2|dead|1 6|retry|1");
}

/* These queries use an index, so they stay fast with many held rows. */
CASE(test_queries_for_held_rows_use_indexes)
{
    static const struct {
        const char *sql, *plan;
    } all[] = {
        {"SELECT min(due_ms) FROM outbox_held WHERE dest = 'main'"
         " AND state = 'retry' AND priority = 0 AND due_boot = x'00'",
            "outbox_held_due (dest=? AND priority=? AND due_boot=?)"},
        {"SELECT count(*) FROM outbox_held WHERE dest = 'main' AND key = 'k'"
         " AND key IS NOT NULL AND priority = 0 AND state <> 'dead'",
            "COVERING INDEX outbox_held_key (dest=? AND key=? AND priority=?)"},
        {"SELECT seq FROM outbox_held WHERE dest = 'main' AND state = 'dead'"
         " ORDER BY seq",
            "outbox_held_dead (dest=?)"},
    };

    for (size_t i = 0; i < COUNT(all); i++)
        assert_has(sql_text(s->t.app, "EXPLAIN QUERY PLAN %s", all[i].sql),
            all[i].plan);
}

/* EXPLAIN QUERY PLAN does not cover the statements inside a trigger. So the
 * test extracts the UPDATE from the trigger's SQL, and explains that. */
CASE(test_trigger_that_orders_held_rows_by_key_uses_an_index)
{
    char update[1000];

    (void)snprintf(update, sizeof(update), "%s",
        sql_text(s->t.app,
            "SELECT replace(replace(replace(replace(replace("
            "substr(sql, instr(sql, 'UPDATE outbox_held')), 'NEW.dest', '?1'),"
            " 'NEW.key', '?2'), 'NEW.priority', '?3'), 'NEW.seq', '?4'), '; "
            "END',"
            " '')"
            " FROM sqlite_schema WHERE name = 'outbox_held_line'"));
    assert_has(sql_text(s->t.app, "EXPLAIN QUERY PLAN %s", update),
        "autoindex_outbox_held_1 (dest=? AND seq=?)");
}

CASE(test_creating_the_schema_a_second_time_fails)
{
    assert_int_not_equal(postbag__schema_create(&s->db), POSTBAG_OK);
}

int main(void)
{
    return run_cases();
}
