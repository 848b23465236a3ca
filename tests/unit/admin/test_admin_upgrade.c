/* SPDX-License-Identifier: MIT */
/* The public calls for upgrades, on tables of this version and a later one. */
#include <sqlite3.h>

#include "failing_sql.h"
#include "relay.h"
#include "schema/schema.h"
#include "sound.h"

#define CASE(name) CASE_OF(bench_set_up, bench_tear_down, struct bench *b, name)

static struct postbag_admin_config config_of(struct bench *b)
{
    return (struct postbag_admin_config){
        .struct_size = sizeof(struct postbag_admin_config),
        .db_path = b->w.t.path,
        .port = &b->w.sim.port,
        .busy_ms = 1};
}

/* Runs postbag_admin_contract while no other connection is open. */
static int contract(struct bench *b)
{
    const struct postbag_admin_config c = config_of(b);
    int err;

    assert_int_equal(sqlite3_close(b->w.t.app), SQLITE_OK);
    err = postbag_admin_contract(&c, NULL);
    b->w.t.app = tempdb_connect(&b->w.t);
    return err;
}

/* Replaces the bench's database by one without an outbox. */
static void start_empty(struct bench *b)
{
    struct tempdb *t = &b->w.t;

    tempdb_remove(t);
    tempdb_make(t);
    t->app = tempdb_connect(t);
    sql_run(t->app, "PRAGMA journal_mode = WAL; CREATE TABLE theirs(x)");
}

static int64_t fingerprint(struct bench *b)
{
    return sql_get(b->w.t.app,
        "SELECT (SELECT sum(length(sql)) FROM sqlite_schema)"
        " + sum(value) FROM outbox_meta WHERE key GLOB 'schema_*'");
}

/* Fails each statement in turn, until the tables are created. */
CASE(test_tables_are_created_all_or_not_at_all)
{
    static const char count[] = "SELECT count(*) FROM sqlite_schema";
    int64_t all = sql_get(b->w.t.app, count) + 1;
    struct postbag_admin_config c;
    int64_t found = 1;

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
    assert_sound(&b->w.t);
}

/* DDL expires the connection's prepared ROLLBACK. */
CASE(test_the_creating_connection_rolls_back_without_memory)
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

CASE(test_contract_checks_and_changes_nothing)
{
    const struct postbag_admin_config c = config_of(b);
    int64_t before = fingerprint(b);

    assert_int_equal(postbag_admin_contract(&c, NULL), POSTBAG_EBUSY);
    assert_ok(contract(b));
    assert_int_equal(fingerprint(b), before);
    assert_int_equal(postbag_admin_contract(NULL, NULL), POSTBAG_EINVAL);
    start_empty(b);
    assert_int_equal(contract(b), POSTBAG_ESCHEMA);
}

CASE(test_contract_leaves_newer_tables_to_their_version)
{
    int64_t before;

    sql_run(b->w.t.app, "REPLACE INTO outbox_meta VALUES ('schema_version', 3),"
                        " ('schema_oldest', 1), ('schema_filled', 1)");
    before = fingerprint(b);
    assert_ok(contract(b));
    assert_int_equal(fingerprint(b), before);
    sql_run(b->w.t.app, "REPLACE INTO outbox_meta VALUES ('schema_oldest', 3)");
    assert_int_equal(contract(b), POSTBAG_ESCHEMA);
}

int main(void)
{
    return run_cases();
}
