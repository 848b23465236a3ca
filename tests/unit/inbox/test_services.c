/* SPDX-License-Identifier: MIT */
/* Services that do not answer and brokers that do not keep the order, over a
 * mock transport and a simulated clock. */
#include "desk.h"
#include "postbag/stats.h"

#define JOBS "$aws/things/t/jobs/"

static char lines[4000];

static void keep_line(void *ctx, const struct postbag_log_line *line)
{
    size_t len = strlen(lines);

    (void)ctx;
    (void)snprintf(lines + len, sizeof(lines) - len, "%s\n", line->text);
}

static void open_single(struct desk *d, const char *filter)
{
    lines[0] = '\0';
    d->c.log = keep_line;
    d->c.single_connection = 1;
    d->c.inbox_accept_ms = 1;
    d->out->link.session_present = 1;
    open_it(d);
    assert_ok(postbag_on(d->p, "a", filter, NULL, NULL));
    step_ms(d, 2000);
}

static int deliver(struct desk *d, const char *topic, const char *payload)
{
    const struct postbag_frame f = {
        .topic = topic, .payload = payload, .payload_len = strlen(payload)};

    return d->out->up->arrived(d->out->up->ctx, d->out->connect.generation, &f);
}

static size_t polls_after_s(struct desk *d, int64_t seconds)
{
    step_ms(d, seconds * 1000);
    return fake_count(d->out, JOBS "start-next");
}

static void test_start_next_is_repeated_until_it_is_accepted(void **state)
{
    struct desk *d = *state;

    d->c.profile = "aws";
    d->c.reply_topics = "$aws/#";
    open_single(d, JOBS "notify-next");
    assert_ok(deliver(d, JOBS "start-next/accepted", "{}"));
    assert_int_equal(polls_after_s(d, 600), 1);
    assert_ok(deliver(d, JOBS "notify-next", "{}"));
    assert_int_equal(polls_after_s(d, 2), 2);
    assert_ok(deliver(d, JOBS "start-next/rejected", "{}"));
    assert_int_equal(polls_after_s(d, 30), 3);
    assert_non_null(strstr(lines, "has not accepted"));
    assert_int_equal(polls_after_s(d, 55), 3);
    assert_int_equal(polls_after_s(d, 5), 4);
    assert_ok(deliver(d, JOBS "start-next/accepted", "{}"));
    assert_int_equal(polls_after_s(d, 600), 4);
}

static void test_a_filter_for_any_thing_runs_announced_jobs(void **state)
{
    struct desk *d = *state;

    d->c.profile = "aws";
    d->c.reply_topics = "$aws/#";
    open_single(d, "$aws/things/+/jobs/notify-next");
    assert_ok(deliver(d, JOBS "notify-next",
        "{\"execution\":{\"jobId\":\"j\",\"executionNumber\":1}}"));
    assert_int_equal(sql_get(d->t.app, "SELECT count(*) FROM inbox"), 1);
    assert_non_null(strstr(lines, "can be cancelled"));
}

static void test_a_forbidden_rpc_reply_is_logged(void **state)
{
    struct desk *d = *state;

    d->c.reply_topics = "a/#";
    open_single(d, "#");
    assert_ok(deliver(d, "a/rpc/request/1", "{\"id\":1}"));
    assert_null(strstr(lines, "reply_topics"));
    assert_ok(deliver(d, "b/rpc/request/2", "{\"id\":2}"));
    assert_non_null(strstr(lines, "does not allow b/rpc/response/2"));
}

static enum postbag_outcome reply_blindly(
    void *ctx, const struct postbag_command *cmd, struct postbag_writer *w)
{
    const struct postbag_message m = {.struct_size = sizeof(m)};

    *(int *)ctx = postbag_reply(w, cmd, &m, NULL);
    return POSTBAG_DONE;
}

static void test_a_handler_s_forbidden_reply_is_logged(void **state)
{
    struct desk *d = *state;
    int err = POSTBAG_OK;

    d->c.log = keep_line;
    d->c.single_connection = 1;
    lines[0] = '\0';
    open_it(d);
    assert_ok(postbag_on(d->p, "a", "#", reply_blindly, &err));
    step_ms(d, 2000);
    assert_ok(deliver(d, "cmd/a",
        "{\"id\":1,\"specversion\":\"1.0\",\"responsetopic\":\"r\"}"));
    assert_ok(postbag_work(d->p, &d->handled));
    assert_int_equal(err, POSTBAG_EREFUSED);
    assert_non_null(
        strstr(lines, "consumer a gets no reply: option reply_topics"));
}

/* Command 1 is stored but its PUBACK is lost, and command 2 is refused. */
static void refuse_and_reconnect(struct desk *d)
{
    open_single(d, "cmd/#");
    assert_ok(deliver(d, "cmd/a", "{\"id\":1}"));
    sql_run(d->t.app, "BEGIN IMMEDIATE");
    assert_int_equal(deliver(d, "cmd/a", "{\"id\":2}"), POSTBAG_EBUSY);
    sql_run(d->t.app, "COMMIT");
    fake_lose(d->out, POSTBAG_ELINK, 0);
    step_ms(d, 5000);
    assert_ok(deliver(d, "cmd/a", "{\"id\":1}"));
}

static uint32_t overtaken(struct desk *d)
{
    struct postbag_stats s = {.struct_size = sizeof(s)};

    step_ms(d, 1000);
    assert_ok(postbag_stats(d->p, &s));
    return s.commands_overtaken.count;
}

static void test_a_command_before_the_refused_one_is_reported(void **state)
{
    struct desk *d = *state;

    refuse_and_reconnect(d);
    assert_ok(deliver(d, "cmd/a", "{\"id\":3}"));
    assert_non_null(strstr(lines, "before the refused one on cmd/a"));
    assert_ok(deliver(d, "cmd/a", "{\"id\":4}"));
    assert_ok(deliver(d, "cmd/a", "{\"id\":2}"));
    assert_int_equal(overtaken(d), 1);
}

static void test_a_redelivery_in_order_is_not_reported(void **state)
{
    struct desk *d = *state;

    refuse_and_reconnect(d);
    assert_ok(deliver(d, "cmd/a", "{\"id\":2}"));
    assert_ok(deliver(d, "cmd/a", "{\"id\":3}"));
    assert_null(strstr(lines, "before the refused"));
    assert_int_equal(overtaken(d), 0);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, set_up, tear_down)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(test_start_next_is_repeated_until_it_is_accepted),
        TEST(test_a_filter_for_any_thing_runs_announced_jobs),
        TEST(test_a_forbidden_rpc_reply_is_logged),
        TEST(test_a_handler_s_forbidden_reply_is_logged),
        TEST(test_a_command_before_the_refused_one_is_reported),
        TEST(test_a_redelivery_in_order_is_not_reported),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
