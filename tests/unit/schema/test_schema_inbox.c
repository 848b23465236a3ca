/* SPDX-License-Identifier: MIT */
/* Tests the constraints that the inbox's tables enforce for every writer. */
#include "schema/schema.h"

#include <sqlite3.h>

#include "tempdb.h"
#include "unit.h"

#define CASE(name) CASE_OF(set_up, tear_down, struct tempdb *t, name)

#define COMMAND \
    "INSERT INTO inbox(consumer, source, id, state, received_ms) VALUES "

static int set_up(void **state)
{
    static struct tempdb t;

    tempdb_make_outbox(&t);
    *state = &t;
    return 0;
}

static int tear_down(void **state)
{
    tempdb_remove(*state);
    return 0;
}

/* The UNIQUE constraint detects duplicates, without a SELECT beforehand. */
CASE(test_command_id_is_unique_per_consumer_and_source)
{
    sql_run(t->app, COMMAND "('a', 's', 'x', 'due', 1)");
    sql_fails(t->app, "UNIQUE constraint failed",
        COMMAND "('a', 's', 'x', 'due', 2)");
    sql_run(t->app, COMMAND "('b', 's', 'x', 'due', 3)");
    sql_run(t->app, COMMAND "('a', 'r', 'x', 'due', 4)");
    assert_int_equal(sql_get(t->app, "SELECT count(*) FROM inbox"), 3);
}

CASE(test_text_id_and_blob_id_with_the_same_bytes_are_distinct)
{
    sql_run(t->app, COMMAND "('a', 's', 'x', 'due', 1)");
    sql_run(t->app, COMMAND "('a', 's', x'78', 'due', 2)");
    assert_int_equal(sql_get(t->app, "SELECT count(*) FROM inbox"), 2);
}

CASE(test_inbox_accepts_only_its_five_states)
{
    sql_run(t->app,
        COMMAND "('a', '', 1, 'due', 1), ('a', '', 2, 'deferred', 1),"
                " ('a', '', 3, 'done', 1), ('a', '', 4, 'dead', 1),"
                " ('a', '', 6, 'claimed', 1)");
    sql_fails(
        t->app, "CHECK constraint failed", COMMAND "('a', '', 5, 'sent', 1)");
}

int main(void)
{
    return run_cases();
}
