/* SPDX-License-Identifier: MIT */
/* Only a valid traceparent gets into the log line of an attempt. */
#include "sender/delivery_log.h"

#include "relay.h"
#include "unit.h"

#define CASE(name) CASE_WITH(bench_set_up, bench_tear_down, name)

#define TRACE "5c1e0d7a90b34f628e41d3a7c2b96f05"
#define SPAN "09d4a1f37be25c68"

struct line {
    int code;
    char id[64], parent[128];
};

static void parse_line(void *ctx, const struct postbag_log_line *line)
{
    struct line *out = ctx;

    out->code = line->code;
    assert_int_equal(
        sscanf(strstr(line->text, " id="), " id=%63s", out->id), 1);
    (void)snprintf(out->parent, sizeof(out->parent), "%s",
        strstr(line->text, " traceparent=") + strlen(" traceparent="));
}

static const struct line *log_attempt(struct relay *r, int64_t seq)
{
    static struct line line;
    const struct log log = {.write = parse_line, .ctx = &line};
    struct sender_context ctx = r->sender->ctx;
    struct postbag_config config = *ctx.config;
    struct delivery_log d = {.ctx = &ctx};
    const struct slot slot = {.seq = seq};
    const struct settled result = {.err = POSTBAG_OK};

    config.log_attempts = 1;
    ctx.config = &config;
    ctx.log = &log;
    memset(&line, 0, sizeof(line));
    postbag__delivery_log_attempt(&d, &slot, &result, 0);
    return &line;
}

static const char *parent_of(struct bench *b, const char *header)
{
    const struct line *line;

    sql_run(b->w.t.app,
        "INSERT INTO outbox(topic, payload, headers)"
        " VALUES ('t', '', json_object('traceparent', '%s'))",
        header);
    line =
        log_attempt(&b->r, sql_get(b->w.t.app, "SELECT max(seq) FROM outbox"));
    assert_ok(line->code);
    assert_int_equal(strlen(line->id), 36);
    return line->parent;
}

CASE(test_traceparent_is_logged_only_if_it_is_valid)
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

CASE(test_attempt_of_a_deleted_row_is_logged_without_an_id)
{
    const struct line *line = log_attempt(bench_up(*state), 7);

    assert_int_equal(line->code, POSTBAG_ENOTFOUND);
    assert_string_equal(line->id, "-");
}

int main(void)
{
    return run_cases();
}
