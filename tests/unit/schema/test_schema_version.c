/* SPDX-License-Identifier: MIT */
/* Tests how Postbag treats a database whose schema is newer than its own. */
#include "relay.h"
#include "unit.h"

#define CASE(name) CASE_OF(bench_set_up, bench_tear_down, struct bench *b, name)

static void set_newer(struct bench *b, const char *oldest)
{
    sql_run(b->w.t.app,
        "REPLACE INTO outbox_meta VALUES"
        " ('schema_version', 9), ('schema_oldest', %s)",
        oldest);
}

CASE(test_newer_schema_marked_as_compatible_is_used_unchanged)
{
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

CASE(test_newer_schema_not_marked_as_compatible_is_refused)
{
    static const char *const oldest[] = {"8", "0", "NULL", "'x'"};
    struct postbag_fault why = {0};

    for (size_t i = 0; i < COUNT(oldest); i++) {
        set_newer(b, oldest[i]);
        assert_int_equal(relay_cannot_open(&b->r, &why), POSTBAG_ESCHEMA);
    }
}

int main(void)
{
    return run_cases();
}
