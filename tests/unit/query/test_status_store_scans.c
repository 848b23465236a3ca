/* SPDX-License-Identifier: MIT */
/* Tests the statistics by lane and by consumer. */
#include "bench_admin.h"
#include "postbag/stats.h"

#define CASE(name) CASE_OF(bench_set_up, bench_tear_down, struct bench *b, name)

CASE(test_backlog_is_reported_for_each_lane)
{
    static const int64_t rows[] = {2, 0, 1, 2};
    static const int64_t bytes[] = {5, 0, 4, 2};
    struct relay *r = bench_up(b);
    struct postbag_admin *a = open_admin(b);
    struct postbag_backlog is = {.struct_size = sizeof(is)};
    static const char put[] =
        "INSERT INTO outbox(topic, payload, priority) VALUES ('t', 'abc', 2),"
        " ('t', '', 3), ('t', '', 3), ('t', 'a', 0), ('t', 'ab', 0)";

    r->out->auto_settle = 1;
    sql_run(b->w.t.app, put);
    relay_run_ms(r, 2000);
    sql_run(b->w.t.app, put);
    assert_ok(postbag_admin_backlog(a, NULL, &is));
    assert_memory_equal(is.rows, rows, sizeof(rows));
    assert_memory_equal(is.bytes, bytes, sizeof(bytes));
    assert_int_equal(is.purge_lag, 5);
    assert_int_equal(postbag_admin_backlog(a, "x", &is), POSTBAG_ENOTFOUND);
    is.struct_size++;
    assert_int_equal(postbag_admin_backlog(a, NULL, &is), POSTBAG_EVERSION);
    postbag_admin_close(a);
}

static int note(void *ctx, const struct postbag_consumer *c)
{
    char *text = ctx;

    (void)snprintf(text + strlen(text), 100, "%s %d%d%d%d%d %d;", c->name,
        (int)c->due, (int)c->deferred, (int)c->done, (int)c->dead,
        (int)c->claimed, (int)c->oldest_due_age_ms);
    return c->name[0] == 'b' ? 7 : 0;
}

CASE(test_consumer_stats_include_the_age_of_the_oldest_due_command)
{
    struct postbag_admin *a = open_admin(b);
    char text[400] = "";

    sql_run(b->w.t.app,
        "INSERT INTO inbox(consumer, id, state, received_ms)"
        " SELECT column1, column3, column2, %lld - column3 FROM (VALUES"
        " ('b', 'dead', 90), ('a', 'done', 80), ('a', 'due', 70),"
        " ('a', 'due', 60), ('b', 'claimed', 50), ('c', 'due', 40))",
        (long long)b->w.sim.wall_ms);
    assert_int_equal(postbag_admin_consumers(a, note, text), 7);
    assert_string_equal(text, "a 20100 70;b 00011 0;");
    postbag_admin_close(a);
}

int main(void)
{
    return run_cases();
}
