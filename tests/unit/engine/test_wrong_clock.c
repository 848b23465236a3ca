/* SPDX-License-Identifier: MIT */
/*
 * A gateway with a wrong clock measures deadlines by the time in its receipts.  The
 * test simulates the server's clock, the gateway's clock and the kernel's opinion of
 * it.
 */
#include <time.h>

#include "engine_fixture.h"
#include "postbag/stats.h"

#define CASE(name) \
    CASE_OF(set_up_gateway, tear_down, struct engine_fixture *d, name)

#define HOUR_MS INT64_C(3600000)
#define DAY_MS (24 * HOUR_MS)
#define SERVER_AT_BOOT_MS INT64_C(1800000000000)

static struct {
    int is_unsynced;
    int64_t server_error_ms;
    char question[256];    /* the last one, of either kind */
    int time_questions;    /* those that list no message */
    int warnings, lines;   /* in the log */
    int commands;          /* how many were sent */
    uint64_t time_left_ms; /* of the last command that ran */
} seen;

static int is_clock_unsynced(void *ctx)
{
    (void)ctx;
    return seen.is_unsynced;
}

static void note_question(void *ctx, const struct postbag_frame *f)
{
    (void)ctx;
    if (strcmp(f->topic, "r/ask") != 0)
        return;
    (void)snprintf(seen.question, sizeof(seen.question), "%.*s",
        (int)f->payload_len, (const char *)f->payload);
    seen.time_questions += strstr(seen.question, "\"ask\":[]") != NULL;
}

static void note_sent(void *ctx, const struct fake_sent *s)
{
    note_question(ctx, s->frame);
}

static void note_line(void *ctx, const struct postbag_log_line *line)
{
    (void)ctx;
    seen.lines++;
    seen.warnings += line->level <= POSTBAG_LOG_WARNING;
}

static enum postbag_outcome note_time_left(
    void *ctx, const struct postbag_command *cmd, struct postbag_writer *w)
{
    seen.time_left_ms = cmd->expires_in_ms;
    return handle(ctx, cmd, w);
}

/* The gateway's clock is an hour behind, and is not synchronized. */
static int set_up_gateway(void **state)
{
    struct engine_fixture *d;

    memset(&seen, 0, sizeof(seen));
    assert_int_equal(set_up(state), 0);
    d = *state;
    d->sim.wall_ms = SERVER_AT_BOOT_MS - HOUR_MS;
    d->sim.port.is_clock_unsynced = is_clock_unsynced;
    seen.is_unsynced = 1;
    d->out->on_value = note_question;
    d->out->on_send = note_sent;
    d->c.receipt_topic = "r";
    d->c.log = note_line;
    d->c.poll_ms = 60000;
    add_inbound(d);
    return 0;
}

static void pass_ms(struct engine_fixture *d, int64_t ms)
{
    step_ms(d, ms);
    d->sim.wall_ms += ms;
    step_ms(d, 0);
}

static void start(struct engine_fixture *d)
{
    open_engine(d);
    assert_ok(postbag_on(d->p, "a", "cmd/#", note_time_left, d));
    pass_ms(d, 100);
}

static int64_t server_ms(const struct engine_fixture *d)
{
    return SERVER_AT_BOOT_MS + d->sim.mono_us / 1000 + seen.server_error_ms;
}

/* Answers the last question.  `more` is a JSON object with further members. */
static void answer_with(struct engine_fixture *d, const char *more)
{
    struct postbag_frame f = {.topic = "r/answer"};

    f.payload = sql_text(d->t.app,
        "SELECT json_patch(json_object('stream', q ->> 'stream', 'nonce',"
        " q ->> 'nonce', 'have', q -> 'ask'), '%s') FROM (SELECT '%s' AS q)",
        more, seen.question);
    f.payload_len = strlen(f.payload);
    assert_ok(
        d->out->up->arrived(d->out->up->ctx, d->out->connect.generation, &f));
    pass_ms(d, 1);
}

static void answer_at(struct engine_fixture *d, int64_t time_ms)
{
    char more[64];

    (void)snprintf(more, sizeof(more), "{\"pause_ms\":0,\"time_ms\":%lld}",
        (long long)time_ms);
    answer_with(d, more);
}

static void answer(struct engine_fixture *d)
{
    answer_at(d, server_ms(d));
}

/* Makes the gateway ask for the receipt of a message. */
static void await_receipt_question(struct engine_fixture *d)
{
    size_t before = fake_count(d->out, "r/ask");

    put(d);
    postbag_wake(d->p);
    for (int s = 0; s < 600 && fake_count(d->out, "r/ask") == before; s++)
        pass_ms(d, 1000);
    assert_int_equal(fake_count(d->out, "r/ask"), before + 1);
}

/* Delivers a command whose deadline is left_ms away by the server's clock, and
 * returns 1 if it ran.  Its Message Expiry has not counted a stall. */
static int runs(struct engine_fixture *d, int64_t left_ms, uint32_t expiry_s)
{
    int64_t end_ms = server_ms(d) + left_ms;
    time_t end_s = (time_t)(end_ms / 1000);
    char id[16];
    char end[40];
    struct tm parts;
    size_t len = strftime(end, sizeof(end), "%FT%T", gmtime_r(&end_s, &parts));
    const struct postbag_property properties[] = {
        {"id", id}, {"expirytime", end}};
    const struct postbag_frame f = {.topic = "cmd/a",
        .properties = properties,
        .property_count = 2,
        .expiry_s = expiry_s};
    int before = d->handled;
    int did = 0;

    (void)snprintf(
        end + len, sizeof(end) - len, ".%03dZ", (int)(end_ms % 1000));
    (void)snprintf(id, sizeof(id), "%d", ++seen.commands);
    assert_ok(
        d->in->up->arrived(d->in->up->ctx, d->in->connect.generation, &f));
    assert_ok(postbag_work(d->p, &did));
    assert_int_equal(
        sql_get(d->t.app, "SELECT count(*) FROM inbox WHERE state = 'done'"
                          " OR error LIKE 'expired%%' AND attempts = 0"),
        seen.commands);
    return d->handled > before;
}

static void assert_deadlines_hold(struct engine_fixture *d)
{
    assert_false(runs(d, -2000, 10));
    assert_false(runs(d, -2000, 0)); /* as on MQTT 3.1.1 */
    assert_true(runs(d, 1, 10));
}

/* ---- deadlines ---- */

CASE(test_stalled_command_expires_although_the_clock_is_slow)
{
    start(d);
    answer(d);
    assert_deadlines_hold(d);
}

CASE(test_stalled_command_expires_in_1970_whatever_the_kernel_says)
{
    d->sim.wall_ms = 60000;
    seen.is_unsynced = 0;
    start(d);
    answer(d);
    assert_deadlines_hold(d);
}

CASE(test_receipt_for_a_message_also_gives_the_time)
{
    start(d);
    await_receipt_question(d);
    answer(d);
    assert_deadlines_hold(d);
}

CASE(test_handler_learns_the_time_that_really_remains)
{
    start(d);
    answer(d);
    assert_true(runs(d, 18000, 30));
    assert_in_range(seen.time_left_ms, 18000, 19000);
    assert_true(runs(d, 18000, 5));
    assert_in_range(seen.time_left_ms, 4990, 5000);
}

CASE(test_valid_command_runs_although_the_crystal_is_fast)
{
    start(d);
    answer(d);
    pass_ms(d, 3 * HOUR_MS);                    /* the estimate is still sure */
    seen.server_error_ms = -3 * HOUR_MS / 5050; /* 198 ppm */
    assert_true(runs(d, 1, 10));
    assert_false(runs(d, -2000, 10));
}

CASE(test_delayed_receipt_does_not_weaken_the_deadlines)
{
    int64_t written_ms;

    start(d);
    answer(d);
    await_receipt_question(d);
    written_ms = server_ms(d);
    pass_ms(d, 60000);
    answer_at(d, written_ms);
    assert_deadlines_hold(d);
}

CASE(test_next_receipt_shows_that_the_server_has_stepped_back)
{
    seen.server_error_ms = HOUR_MS;
    start(d);
    answer(d);
    seen.server_error_ms = 0;
    assert_false(runs(d, 10000, 10));
    await_receipt_question(d);
    answer(d);
    assert_deadlines_hold(d);
}

CASE(test_stray_or_invalid_time_expires_nothing)
{
    static const char *const answers[] = {
        "{\"nonce\":\"0123456789abcdef\",\"time_ms\":4000000000000}",
        "{\"time_ms\":\"4000000000000\"}", "{\"time_ms\":4e12}",
        "{\"time_ms\":9223372036854775807}", "{\"time_ms\":-1}",
        "{\"time_ms\":0}"};

    start(d);
    answer(d);
    answer_at(d, INT64_C(4000000000000)); /* its question is answered */
    assert_deadlines_hold(d);
    for (size_t i = 0; i < sizeof(answers) / sizeof(*answers); i++) {
        int asked = seen.time_questions;

        sim_pass_ms(&d->sim, DAY_MS);
        pass_ms(d, 1);
        assert_int_equal(seen.time_questions, asked + 1);
        answer_with(d, answers[i]);
        assert_true(runs(d, HOUR_MS / 10, 10)); /* beyond the days' slack */
        assert_false(runs(d, -HOUR_MS / 10, 10));
    }
}

CASE(test_synchronized_clock_is_believed_and_asks_nothing)
{
    seen.is_unsynced = 0;
    d->sim.wall_ms = server_ms(d);
    start(d);
    await_receipt_question(d);
    answer_at(d, server_ms(d) + HOUR_MS);
    assert_true(runs(d, 10000, 10));
    assert_int_equal(seen.time_left_ms, 10000);
    pass_ms(d, 3 * HOUR_MS);
    assert_int_equal(seen.time_questions, 0);
}

/* ---- the question for the time ---- */

CASE(test_idle_gateway_asks_at_its_start_and_after_an_hour_without_a_receipt)
{
    start(d);
    assert_int_equal(seen.time_questions, 1);
    answer(d);
    pass_ms(d, HOUR_MS / 2);
    await_receipt_question(d);
    answer(d);
    pass_ms(d, HOUR_MS - 1000);
    assert_int_equal(seen.time_questions, 1);
    pass_ms(d, 7000);
    assert_int_equal(seen.time_questions, 2);
}

CASE(test_lost_question_is_repeated_soon_and_then_hourly)
{
    start(d);
    pass_ms(d, 21000);
    assert_int_equal(seen.time_questions, 2);
    pass_ms(d, 10 * HOUR_MS);
    assert_in_range(seen.time_questions, 13, 15);
    answer(d); /* is too slow, and causes a new question */
    answer(d);
    assert_deadlines_hold(d);
}

CASE(test_back_end_without_the_time_is_asked_daily_and_changes_nothing)
{
    start(d);
    answer_with(d, "{}");
    assert_true(runs(d, -2000, 10));
    assert_int_equal(seen.time_left_ms, 10000);
    pass_ms(d, DAY_MS - 1000);
    assert_int_equal(seen.time_questions, 1);
    pass_ms(d, 7000);
    answer(d);
    assert_deadlines_hold(d);
}

CASE(test_gateway_without_commands_asks_only_to_stay_sure)
{
    open_engine(d);
    pass_ms(d, 100);
    answer(d);
    pass_ms(d, 3 * HOUR_MS);
    assert_int_equal(seen.time_questions, 1);
    pass_ms(d, HOUR_MS / 3);
    assert_true(seen.time_questions > 1);
}

CASE(test_gateway_without_receipts_does_not_ask)
{
    d->c.receipt_topic = NULL;
    start(d);
    pass_ms(d, 2 * HOUR_MS);
    assert_int_equal(d->out->values + d->out->count, 0);
}

/* The answers have `pause_ms`, which the gateway stores from a real receipt. */
CASE(test_only_the_first_answer_is_stored)
{
    int64_t version;
    int lines;

    start(d);
    answer(d);
    pass_ms(d, 10000);
    version = sql_get(d->t.app, "PRAGMA data_version");
    lines = seen.lines;
    for (int i = 0; i < 3; i++) {
        pass_ms(d, HOUR_MS - 60000);
        while (seen.time_questions == i + 1)
            pass_ms(d, 1000);
        answer(d);
    }
    assert_int_equal(seen.time_questions, 4);
    assert_int_equal(sql_get(d->t.app, "PRAGMA data_version"), version);
    assert_int_equal(seen.lines, lines);
    assert_ok(postbag_stop(d->p, 0));
    assert_int_equal(
        sql_get(d->t.app,
            "SELECT count(*) FROM outbox_meta WHERE key LIKE 'paced%%'"),
        0);
}

/* After a sleep the connection is dead, so nothing is acknowledged or answered. */
CASE(test_question_opens_no_connection_and_delays_no_drain)
{
    int64_t before_us;

    d->out->auto_settle = 0;
    start(d);
    before_us = d->sim.mono_us;
    assert_ok(postbag_drain(d->p, 30000));
    assert_int_equal(d->sim.mono_us, before_us);
    sim_pass_ms(&d->sim, 2 * HOUR_MS);
    pass_ms(d, HOUR_MS);
    assert_true(seen.time_questions > 1);
    assert_int_equal(d->out->connects, 1);
    assert_int_equal(d->out->disconnects + d->out->aborts, 0);
}

CASE(test_question_waits_until_the_firmware_reports_a_network)
{
    d->c.reconnect_cap_ms = HOUR_MS;
    start(d);
    answer(d);
    pass_ms(d, HOUR_MS - 60000);
    postbag_link_hint(d->p, 0);
    pass_ms(d, HOUR_MS / 4); /* the old connection still seems to be up */
    fake_lose(d->out, POSTBAG_ELINK, 0);
    pass_ms(d, HOUR_MS / 4);
    assert_int_equal(d->out->connects, 1);
    assert_int_equal(seen.time_questions, 1);
    postbag_link_hint(d->p, 1);
    pass_ms(d, 5000);
    assert_int_equal(d->out->connects, 2);
    assert_int_equal(seen.time_questions, 2);
}

/* The back end is absent, so the broker would report that nobody subscribes.  Then
 * the transport fails, and then two workers answer. */
CASE(test_question_raises_no_warning)
{
    struct postbag_stats stats = {.struct_size = sizeof(stats)};
    int warnings;

    d->out->reason = 0x10;
    start(d);
    warnings = seen.warnings;
    pass_ms(d, 3 * HOUR_MS);
    d->out->qos0_err = POSTBAG_EINVAL;
    pass_ms(d, 2 * HOUR_MS);
    d->out->qos0_err = POSTBAG_OK;
    pass_ms(d, 2 * HOUR_MS);
    assert_true(seen.time_questions > 3);
    assert_ok(postbag_stats(d->p, &stats));
    assert_int_equal(stats.receipts_unanswered.count, 0);
    assert_int_equal(stats.no_subscribers.count, 0);
    answer(d);
    answer(d);
    assert_ok(postbag_stats(d->p, &stats));
    assert_int_equal(stats.receipts_ignored.count, 0);
    assert_int_equal(seen.warnings, warnings);
}

int main(void)
{
    return run_cases();
}
