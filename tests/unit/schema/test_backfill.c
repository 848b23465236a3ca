/* SPDX-License-Identifier: MIT */
/* Old rows are filled by an engine of the next version. */
#include "failing_sql.h"
#include "old_tables.h"

static void test_backfill_pauses_and_goes_on_after_a_kill(void **state)
{
    struct bench *b = *state;
    struct relay *r = &b->r;
    struct db db;

    old_tables(b, &db, 1000, 1);
    postbag__db_close(&db);
    for (int64_t life = 1; life <= 2; life++) {
        relay_open(r);
        relay_step(r);
        relay_step(r);
        assert_int_equal(filled(b), life * BACKFILL_ROWS);
        relay_kill(r);
        relay_init(r, &b->w);
    }
    relay_open(r);
    relay_run_ms(r, 200);
    assert_int_equal(filled(b), 1000);
    assert_true(r->e.backfill_us == INT64_MAX);
}

static void test_backfill_that_fails_leaves_no_row_out(void **state)
{
    struct bench *b = *state;
    struct db db;
    int err = POSTBAG_EIO;

    old_tables(b, &db, 3, 1);
    assert_ok(postbag__schema_ensure(&db, 0));
    for (unsigned n = 1; err != POSTBAG_OK; n++) {
        assert_int_equal(filled(b), 0);
        fail_with = n % 2 ? POSTBAG_EIO : POSTBAG_EBUSY;
        fail_at = n;
        err = fill(b, &db);
        assert_int_equal(err, fail_at == 0 ? fail_with : POSTBAG_OK);
        assert_false(postbag__in_transaction(&db));
    }
    fail_at = 0;
    assert_int_equal(filled(b), 3);
    assert_int_equal(fill(b, &db), 1);
    postbag__db_close(&db);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        BENCH(test_backfill_pauses_and_goes_on_after_a_kill),
        BENCH(test_backfill_that_fails_leaves_no_row_out),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
