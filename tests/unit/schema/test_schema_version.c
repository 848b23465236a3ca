/* SPDX-License-Identifier: MIT */
/* Tests how this version treats the tables of a later version. */
#include "relay.h"
#include "unit.h"

static void set_newer(struct bench *b, const char *oldest)
{
    sql_run(b->w.t.app,
        "REPLACE INTO outbox_meta VALUES"
        " ('schema_version', 9), ('schema_oldest', %s)",
        oldest);
}

static void test_newer_tables_that_allow_it_are_used_as_they_are(void **state)
{
    struct bench *b = *state;

    set_newer(b, "1");
    b->r.options.max_payload = 100;
    relay_put(&b->r, "a", 1);
    relay_run_ms(bench_up(b), 100);
    assert_int_equal(b->r.out->count, 1);
    assert_int_equal(
        sql_get(b->w.t.app,
            "SELECT value FROM outbox_meta WHERE key = 'schema_version'"),
        9);
}

static void test_newer_tables_that_are_incompatible_are_refused(void **state)
{
    static const char *const oldest[] = {"8", "0", "NULL", "'x'"};
    struct bench *b = *state;
    struct postbag_fault why = {0};

    for (size_t i = 0; i < COUNT(oldest); i++) {
        set_newer(b, oldest[i]);
        assert_int_equal(relay_cannot_open(&b->r, &why), POSTBAG_ESCHEMA);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        BENCH(test_newer_tables_that_allow_it_are_used_as_they_are),
        BENCH(test_newer_tables_that_are_incompatible_are_refused),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
