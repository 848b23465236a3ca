/* SPDX-License-Identifier: MIT */
/* The first and the last step of an update, by the next version. */
#include <sqlite3.h>

#include "failing_sql.h"
#include "old_tables.h"
#include "sound.h"

static struct postbag_admin_config config_of(struct bench *b)
{
    return (struct postbag_admin_config){
        .struct_size = sizeof(struct postbag_admin_config),
        .db_path = b->w.t.path,
        .port = &b->w.sim.port,
        .busy_ms = 1};
}

/* With nobody else there. */
static int contract(struct bench *b)
{
    const struct postbag_admin_config c = config_of(b);
    int err;

    assert_int_equal(sqlite3_close(b->w.t.app), SQLITE_OK);
    err = postbag_admin_contract(&c, NULL);
    b->w.t.app = tempdb_connect(&b->w.t);
    return err;
}

static int expand(struct bench *b)
{
    const struct postbag_admin_config c = config_of(b);

    return postbag_admin_init(&c, 0, NULL);
}

/* Each of its statements fails in turn, then none. */
static void all_or_nothing(struct bench *b, int (*step)(struct bench *b))
{
    static const char sum[] =
        "SELECT (SELECT sum(length(sql)) FROM sqlite_schema)"
        " + sum(value) FROM outbox_meta WHERE key GLOB 'schema_*'";
    int64_t before = sql_get(b->w.t.app, sum);

    fail_with = POSTBAG_EIO;
    for (unsigned n = 1; n < 200; n++) {
        fail_at = n;
        if (step(b) == POSTBAG_OK)
            break;
        assert_int_equal(sql_get(b->w.t.app, sum), before);
    }
    fail_at = 0;
    assert_int_not_equal(sql_get(b->w.t.app, sum), before);
    assert_sound(&b->w.t);
}

static void test_upgrade_takes_its_steps_whole_and_in_order(void **state)
{
    struct bench *b = *state;
    const struct postbag_admin_config c = config_of(b);
    struct db db;

    old_tables(b, &db, 3, 1);
    postbag__db_close(&db);
    assert_int_equal(contract(b), POSTBAG_ESCHEMA);
    all_or_nothing(b, expand);
    assert_int_equal(contract(b), POSTBAG_ESTATE);
    relay_run_ms(bench_up(b), 100);
    relay_close(&b->r);
    assert_int_equal(filled(b), 3);
    assert_int_equal(postbag_admin_contract(&c, NULL), POSTBAG_EBUSY);
    all_or_nothing(b, contract);
    assert_ok(contract(b));
    assert_int_equal(postbag_admin_contract(NULL, NULL), POSTBAG_EINVAL);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        BENCH(test_upgrade_takes_its_steps_whole_and_in_order),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
