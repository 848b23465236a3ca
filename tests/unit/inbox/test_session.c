/* SPDX-License-Identifier: MIT */
/* The inbound session over a mock transport and a simulated clock. */
#include "desk.h"
#include "postbag/stats.h"

static struct postbag_stats stats(const struct desk *d)
{
    struct postbag_stats s = {.struct_size = sizeof(s)};

    assert_ok(postbag_stats(d->p, &s));
    return s;
}

static int deliver(struct desk *d)
{
    const struct postbag_property id = {"id", "1"};
    const struct postbag_frame f = {
        .topic = "cmd/a", .properties = &id, .property_count = 1};

    return d->in->up->arrived(d->in->up->ctx, d->in->connect.generation, &f);
}

/* What lies behind the table of release 0.1.0 is no function. */
static void test_session_works_with_a_released_transport(void **state)
{
    static struct postbag_transport_ops old;
    const size_t size =
        offsetof(struct postbag_transport_ops, cork) + sizeof(old.cork);
    struct desk *d = *state;

    add_inbound(d);
    memset(&old, 0xff, sizeof(old));
    memcpy(&old, d->in->base.ops, size);
    old.struct_size = size;
    d->in->base.ops = &old;
    open_with_commands(d);
    step_ms(d, 2000);
    assert_int_equal(d->in->subscribes, 1);
    assert_ok(deliver(d));
    step_ms(d, 1000);
    assert_int_equal(stats(d).accepted, 1);
}

static void test_session_is_not_written_again_at_a_reconnect(void **state)
{
    struct desk *d = *state;

    add_inbound(d);
    d->in->link.session_present = 1;
    open_with_commands(d);
    step_ms(d, 2000);
    int64_t version = sql_get(d->t.app, "PRAGMA data_version");
    fake_lose(d->in, POSTBAG_ELINK, 0);
    step_ms(d, 5000);
    assert_int_equal(d->in->subscribes, 2);
    assert_int_equal(sql_get(d->t.app, "PRAGMA data_version"), version);
    assert_int_equal(stats(d).sessions_lost.count, 0);
}

static void test_session_forgets_a_refusal_that_is_not_redelivered(void **state)
{
    struct desk *d = *state;

    add_inbound(d);
    d->c.inbox_accept_ms = 1;
    open_with_commands(d);
    step_ms(d, 2000);
    sql_run(d->t.app, "BEGIN IMMEDIATE");
    assert_int_equal(deliver(d), POSTBAG_EBUSY);
    sql_run(d->t.app, "COMMIT");
    fake_lose(d->in, POSTBAG_ELINK, 0);
    step_ms(d, 30000);
    assert_int_equal(stats(d).commands_blocked.count, 1);
    step_ms(d, 40000);
    assert_int_equal(stats(d).commands_blocked.count, 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST_IN(test_session_works_with_a_released_transport),
        TEST_IN(test_session_is_not_written_again_at_a_reconnect),
        TEST_IN(test_session_forgets_a_refusal_that_is_not_redelivered),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
