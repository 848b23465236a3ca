/* SPDX-License-Identifier: MIT */
/* Tests how an older database gets the tables that it lacks. */
#include <sqlite3.h>

#include "postbag/admin.h"
#include "relay.h"
#include "unit.h"

#define CASE(name) CASE_OF(bench_set_up, bench_tear_down, struct bench *b, name)

static int64_t count_tables(struct bench *b)
{
    return sql_get(
        b->w.t.app, "SELECT count(*) FROM sqlite_schema WHERE type = 'table'");
}

/* Drops every added table, and returns the number of tables before that. */
static int64_t make_older(struct bench *b)
{
    int64_t all = count_tables(b);

    sql_run(b->w.t.app,
        "DROP TABLE outbox_name; DROP TABLE outbox_retention;"
        "DROP TABLE outbox_detach; DROP TABLE outbox_prefix_rule;"
        "DROP TABLE outbox_discard; DROP TABLE outbox_discarded;"
        "DROP TABLE outbox_overtaken; DROP TABLE outbox_boot;"
        "DROP TABLE outbox_doubt; DROP TABLE inbox_reply;"
        "DROP TABLE inbox_dead_reply; DROP TABLE inbox_origin;"
        "DROP TABLE inbox_fetch; DROP TABLE inbox_run;"
        "DROP TABLE inbox_action; DROP TABLE inbox_once;"
        "DROP TABLE inbox_interruption");
    return all;
}

static struct postbag_admin_config config_of(struct bench *b)
{
    return (struct postbag_admin_config){
        .struct_size = sizeof(struct postbag_admin_config),
        .db_path = b->w.t.path,
        .port = &b->w.sim.port,
        .writable = 1};
}

CASE(test_init_adds_the_missing_tables)
{
    const struct postbag_admin_config c = config_of(b);
    int64_t all = make_older(b);

    assert_ok(postbag_admin_init(&c, 0, NULL));
    assert_int_equal(count_tables(b), all);
}

CASE(test_relay_on_a_full_disk_drains_and_its_next_start_adds_the_tables)
{
    int64_t all = make_older(b);
    int64_t older = count_tables(b);
    struct postbag_room usual = b->w.sim.room;

    relay_put(&b->r, "t", 50);
    sql_run(b->w.t.app, "VACUUM; PRAGMA wal_checkpoint(TRUNCATE)");
    b->w.sim.room.free_bytes = 48 * 1024;
    b->r.out->auto_settle = 1;
    relay_run_ms(bench_up(b), 10000);
    assert_int_equal(b->r.errors, 0);
    relay_close(&b->r);
    assert_int_equal(
        sql_get(b->w.t.app, "SELECT acked FROM outbox_cursor WHERE lane = 0"),
        50);
    assert_int_equal(count_tables(b), older);
    b->w.sim.room = usual;
    relay_init(&b->r, &b->w);
    relay_open(&b->r);
    assert_int_equal(count_tables(b), all);
}

CASE(test_start_takes_no_unchecked_free_page_of_a_large_database)
{
    sql_run(b->w.t.app, "CREATE TABLE large AS SELECT zeroblob(17 << 20)");
    (void)make_older(b);
    int64_t older = count_tables(b);

    relay_open(&b->r);
    assert_int_equal(count_tables(b), older);
}

CASE(test_name_that_the_application_has_taken_keeps_no_other_table_away)
{
    int64_t all = make_older(b);

    sql_run(b->w.t.app,
        "CREATE TABLE theirs(x); CREATE INDEX Outbox_Detach ON theirs(x)");
    relay_open(&b->r);
    assert_int_equal(count_tables(b), all);
}

CASE(test_requeue_works_before_any_relay_has_added_the_tables)
{
    const struct postbag_admin_config c = config_of(b);
    const struct postbag_inbox_choice all = {.struct_size = sizeof(all)};
    struct postbag_admin *a;
    int64_t count = -1;

    (void)make_older(b);
    assert_ok(postbag_admin_open(&a, &c, NULL));
    assert_ok(postbag_admin_inbox_requeue(a, &all, &count));
    postbag_admin_close(a);
    assert_int_equal(count, 0);
}

int main(void)
{
    return run_cases();
}
