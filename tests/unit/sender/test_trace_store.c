/* SPDX-License-Identifier: MIT */
/* Only a traceparent that is one gets into a log. */
#include "sender/trace_store.h"

#include "relay.h"
#include "unit.h"

#define TRACE "5c1e0d7a90b34f628e41d3a7c2b96f05"
#define SPAN "09d4a1f37be25c68"

static const char *parent_of(struct bench *b, const char *header)
{
    static struct trace t;

    sql_run(b->w.t.app,
        "INSERT INTO outbox(topic, payload, headers)"
        " VALUES ('t', '', json_object('traceparent', '%s'))",
        header);
    assert_ok(postbag__trace_read(&b->r.e.db, "main",
        sql_get(b->w.t.app, "SELECT max(seq) FROM outbox"), &t));
    assert_int_equal(strlen(t.id), 36);
    return t.parent;
}

static void test_trace_parent_is_valid_or_none(void **state)
{
    static const char right[] = "00-" TRACE "-" SPAN "-01";
    static const char *const wrong[] = {"", "00-", ("00-" TRACE),
        ("ff-" TRACE "-" SPAN "-01"), ("00-" TRACE "-0000000000000000-01"),
        ("00-" TRACE "-09D4A1F37BE25C68-01"),
        ("00-" TRACE "-" SPAN "-01 outcome=delivered")};

    (void)bench_up(*state);
    assert_string_equal(parent_of(*state, right), right);
    for (size_t i = 0; i < COUNT(wrong); i++)
        assert_string_equal(parent_of(*state, wrong[i]), "-");
}

static void test_trace_of_a_row_that_is_gone_is_empty(void **state)
{
    struct relay *r = bench_up(*state);
    struct trace t;

    assert_int_equal(
        postbag__trace_read(&r->e.db, "main", 7, &t), POSTBAG_ENOTFOUND);
    assert_string_equal(t.id, "-");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        BENCH(test_trace_parent_is_valid_or_none),
        BENCH(test_trace_of_a_row_that_is_gone_is_empty),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
