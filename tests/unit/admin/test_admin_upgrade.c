/* SPDX-License-Identifier: MIT */
/* Tests the creation of the tables. */
#include <sqlite3.h>

#include "db_invariants.h"
#include "failing_sql.h"
#include "relay.h"
#include "schema/schema.h"

#define CASE(name) CASE_OF(bench_set_up, bench_tear_down, struct bench *b, name)

static struct postbag_admin_config config_of(struct bench *b)
{
    return (struct postbag_admin_config){
        .struct_size = sizeof(struct postbag_admin_config),
        .db_path = b->w.t.path,
        .port = &b->w.sim.port,
        .busy_ms = 1};
}

/* Replaces the test's database with one that has no outbox. */
static void start_empty(struct bench *b)
{
    struct tempdb *t = &b->w.t;

    tempdb_remove(t);
    tempdb_make(t);
    t->app = tempdb_connect(t);
    sql_run(t->app, "PRAGMA journal_mode = WAL; CREATE TABLE theirs(x)");
}

/* Makes each statement of postbag_admin_init fail in turn, until a run creates the
 * tables. */
CASE(test_init_creates_all_tables_or_none)
{
    static const char count[] = "SELECT count(*) FROM sqlite_schema";
    struct postbag_admin_config c;
    int64_t found = 1;

    start_empty(b);
    c = config_of(b);
    assert_ok(postbag_admin_init(&c, 0, NULL));
    int64_t all = sql_get(b->w.t.app, count);

    assert_true(all > 1);
    start_empty(b);
    c = config_of(b);
    fail_with = POSTBAG_EIO;
    for (unsigned n = 1; n < 200 && found == 1; n++) {
        fail_at = n;
        int err = postbag_admin_init(&c, 0, NULL);

        found = sql_get(b->w.t.app, count);
        assert_true(found == all || (found == 1 && err != POSTBAG_OK));
    }
    fail_at = 0;
    assert_int_equal(found, all);
    assert_db_valid(&b->w.t);
}

/* A rollback must work even if no memory is left, so each connection keeps a
 * prepared ROLLBACK statement. Creating the tables invalidates that statement.
 * Postbag must prepare it again before a rollback is needed, because preparing it
 * takes memory. */
CASE(test_rollback_on_a_new_database_works_when_memory_has_run_out)
{
    struct db db;

    start_empty(b);
    assert_ok(postbag__db_open(&db, b->w.t.path, DB_CREATE, DB_NORMAL, 0));
    assert_ok(postbag__schema_ensure(&db, 0));
    assert_ok(postbag__begin(&db, DB_NORMAL));
    (void)sqlite3_hard_heap_limit64(1);
    postbag__rollback(&db);
    (void)sqlite3_hard_heap_limit64(0);
    assert_false(postbag__in_transaction(&db));
    postbag__db_close(&db);
}

int main(void)
{
    return run_cases();
}
