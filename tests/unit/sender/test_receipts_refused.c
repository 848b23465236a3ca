/* SPDX-License-Identifier: MIT */
/* Tests resends on a forbidden topic.  The broker accepts some messages, but they
 * never reach the back end.  By the time the relay resends them, the broker forbids
 * their topic. */
#include "mock_consumer.h"

#define CASE(name) CASE_WITH(set_up, tear_down, name)

/* Runs the relay for `seconds`.  The broker refuses the topic "no" with `reason`,
 * or by ending the connection if `reason` is 0. */
static void forbid_s(struct relay *r, int seconds, int reason)
{
    for (int i = 0; i < 4 * seconds; i++) {
        relay_run_ms(r, 250);
        for (size_t k = 0; k < r->out->count && r->out->is_up; k++) {
            int is_allowed = strcmp(r->out->sent[k].topic, "no") != 0;

            if (r->out->sent[k].is_settled)
                continue;
            if (is_allowed)
                fake_settle(r->out, k, 0);
            else if (reason != 0)
                fake_settle(r->out, k, reason);
            else
                fake_lose(r->out, POSTBAG_ELINK, 0);
        }
        if (consumer.pending_request[0] != '\0' && r->out->is_up)
            consumer_answer(r);
        if (r->out->in_flight == 0)
            r->out->count = 0;
    }
}

static void assert_resends_wait_with_their_topic(struct bench *b, int reason)
{
    struct relay *r;

    consumer.loses = "no";
    consumer.is_unresponsive = 1;
    r = bench_up(b);
    for (int i = 0; i < 30; i++)
        relay_put_key(r, "no", i % 2 ? "a" : "b");
    serve_s(r, 5);
    r->out->auto_settle = 0;
    forbid_s(r, 600, reason);
    relay_put(r, "ok", 20);
    forbid_s(r, 5, reason);
    assert_int_equal(count_of("got"), 20);
    forbid_s(r, 3000, reason);
    assert_int_equal(
        sql_get(b->w.t.app, "SELECT sum(dead_rows) FROM outbox_cursor"), 0);
    assert_in_range(count_of("wire"), 50, 200);
    consumer.loses = NULL;
    consumer.is_unresponsive = 0;
    r->out->auto_settle = 1;
    serve_s(r, 600);
    assert_int_equal(count_of("(SELECT DISTINCT sequence FROM got)"), 50);
}

CASE(test_resends_on_a_forbidden_topic_wait_if_the_broker_refuses_them)
{
    assert_resends_wait_with_their_topic(*state, 0x87);
}

CASE(test_resends_on_a_forbidden_topic_wait_if_the_broker_hangs_up)
{
    assert_resends_wait_with_their_topic(*state, 0);
}

int main(void)
{
    return run_cases();
}
