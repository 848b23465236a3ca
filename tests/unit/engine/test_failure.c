/* SPDX-License-Identifier: MIT */
/* Tests that a failure's reply denies no work that may have happened.  The transport
 * and the clock are mocks. */
#include "command_fixture.h"

#include "engine/postbag.h"
#include "inbox/inbox_errors.h"
#include "postbag/inbox.h"
#include "query/report_store.h"
#include "schema/meta_keys.h"

#define CASE(name) \
    CASE_OF(set_up_replies, tear_down, struct engine_fixture *d, name)
#define BEGUN "its work had begun"

/* What the next calls do: 'd' is done, 'r' retries, and 'x' rejects. */
static const char *slow_plan, *handler_plan;
static int commands;
static long long read_seq;

static enum postbag_outcome follow(
    const char **plan, const struct postbag_command *cmd)
{
    char step = *(*plan)++;

    assert_int_not_equal(step, '\0');
    return step == 'd'   ? POSTBAG_DONE
           : step == 'r' ? POSTBAG_RETRY
                         : postbag_reject(cmd, "no");
}

static enum postbag_outcome slow(void *ctx, const struct postbag_command *cmd)
{
    (void)ctx;
    return follow(&slow_plan, cmd);
}

static enum postbag_outcome planned(
    void *ctx, const struct postbag_command *cmd, struct postbag_writer *w)
{
    enum postbag_outcome outcome = follow(&handler_plan, cmd);

    (void)ctx;
    return outcome == POSTBAG_DONE ? postbag_reply_text(w, cmd, "ok") : outcome;
}

static enum postbag_outcome knows_nothing(
    void *ctx, const struct postbag_command *cmd, struct postbag_writer *w)
{
    (void)ctx;
    (void)w;
    return postbag_reject(cmd, "unknown command");
}

static enum postbag_outcome knows_nothing_slowly(
    void *ctx, const struct postbag_command *cmd)
{
    return knows_nothing(ctx, cmd, NULL);
}

static int set_up_replies(void **state)
{
    int err = set_up(state);
    struct engine_fixture *d = *state;

    d->c.reply_topics = "res";
    d->c.reply_dead = 1;
    d->c.max_attempts = 2;
    d->c.keep_s = 3600; /* so that delivered replies can be read */
    read_seq = 0;
    return err;
}

static void deliver_last(struct engine_fixture *d)
{
    char id[16];

    (void)snprintf(id, sizeof(id), "%d", commands);
    const struct postbag_property all[] = {
        {"specversion", "1.0"}, {"id", id}, {"source", "postbag-backend"}};
    const struct postbag_frame f = {.topic = "cmd/a",
        .payload = id,
        .payload_len = strlen(id),
        .properties = all,
        .property_count = 3,
        .expiry_s = 60,
        .response_topic = "res"};

    assert_ok(deliver_frame(d, &f));
}

static void arrive(struct engine_fixture *d)
{
    step_ms(d, 2000);
    commands++;
    deliver_last(d);
}

/* Returns the replies since the last call, each as its payload or status:reason. */
static const char *replies(struct engine_fixture *d)
{
    long long after = read_seq;

    postbag_wake(d->p);
    step_ms(d, 5000);
    read_seq = sql_get(d->t.app, "SELECT ifnull(max(seq), 0) FROM outbox");
    return sql_text(d->t.app,
        "SELECT CAST(payload AS TEXT) || ifnull(headers ->> 'status', '')"
        " || ifnull(':' || (headers ->> 'reason'), '')"
        " FROM outbox WHERE seq > %lld",
        after);
}

static void work_through_retries(struct engine_fixture *d)
{
    work_all(d);
    step_ms(d, 5000);
    work_all(d);
}

static void expect_repeat(struct engine_fixture *d, const char *expected)
{
    deliver_last(d);
    assert_string_equal(replies(d), expected);
}

static void expect_twice(struct engine_fixture *d, const char *expected)
{
    assert_string_equal(replies(d), expected);
    expect_repeat(d, expected);
}

static void add_action(struct engine_fixture *d, const char *name,
    postbag_slow_part part, postbag_handler handler)
{
    const struct postbag_consumer_options once = {.struct_size = sizeof(once),
        .max_attempts = 1,
        .has_outside_effect = 1};

    assert_ok(postbag_on_slow(d->p, name, "cmd/a", part, handler, d));
    assert_ok(postbag_on_options(d->p, name, &once));
}

/* ---- one consumer ---- */

CASE(test_slow_part_has_begun_unless_its_first_attempt_rejects)
{
    static const char *const cases[][3] = {{"x", "", "rejected:no"},
        {"rx", "", "rejected:" BEGUN "; no"}, {"rr", "", "failed:" BEGUN},
        {"d", "x", "rejected:" BEGUN "; no"}, {"dd", "rr", "failed:" BEGUN}};

    open_logged(d);
    assert_ok(postbag_on_slow(d->p, "a", "cmd/#", slow, planned, d));
    for (size_t i = 0; i < COUNT(cases); i++) {
        slow_plan = cases[i][0];
        handler_plan = cases[i][1];
        arrive(d);
        work_through_retries(d);
        expect_twice(d, cases[i][2]);
    }
}

/* Lets one command expire before its first attempt, and one after it. */
static void expire_two(struct engine_fixture *d, const char *const expected[4])
{
    for (int attempts = 0; attempts < 2; attempts++) {
        slow_plan = handler_plan = "r";
        arrive(d);
        if (attempts > 0)
            work_all(d);
        step_ms(d, 61000);
        work_all(d);
        assert_string_equal(replies(d), expected[2 * attempts]);
        expect_repeat(d, expected[2 * attempts + 1]);
    }
}

CASE(test_slow_part_that_expires_between_attempts_has_begun)
{
    open_logged(d);
    assert_ok(postbag_on_slow(d->p, "a", "cmd/#", slow, planned, d));
    expire_two(d, (const char *const[]){"expired", "expired", "expired:" BEGUN,
                      "expired:" BEGUN});
}

CASE(test_answer_to_the_repeat_of_a_silent_slow_part_says_so_too)
{
    d->c.reply_dead = 0;
    open_logged(d);
    assert_ok(postbag_on_slow(d->p, "a", "cmd/#", slow, planned, d));
    expire_two(d, (const char *const[]){"", "expired", "", "failed:" BEGUN});
}

CASE(test_plain_handler_has_never_begun)
{
    open_with_consumer(d, "cmd/#", planned);
    expire_two(
        d, (const char *const[]){"expired", "expired", "expired", "expired"});
    handler_plan = "rr";
    arrive(d);
    work_through_retries(d);
    expect_twice(d, "failed");
}

CASE(test_silent_plain_handler_has_never_begun)
{
    d->c.reply_dead = 0;
    open_with_consumer(d, "cmd/#", planned);
    expire_two(d, (const char *const[]){"", "expired", "", "failed"});
}

CASE(test_failure_beside_a_silent_success_has_begun)
{
    d->c.reply_dead = 0;
    open_logged(d);
    assert_ok(postbag_on(d->p, "a", "cmd/#", handle, d));
    assert_ok(postbag_on(d->p, "b", "cmd/a", knows_nothing, d));
    arrive(d);
    work_all(d);
    expect_repeat(d, "failed:" BEGUN);
}

/* ---- pullers ---- */

/* Ends the newest command's attempts as `plan` says.  Two are allowed. */
static void put_off(
    struct engine_fixture *d, const char *plan, const char *reason)
{
    struct postbag_writer *w = open_writer(d, NULL);
    int64_t arrival = sql_get(d->t.app, "SELECT max(arrival) FROM inbox");

    for (; *plan != '\0'; plan++) {
        const struct postbag_put_off how = {.struct_size = sizeof(how),
            .for_good = *plan == 'x',
            .max_attempts = 2,
            .reason = reason};

        assert_ok(postbag_inbox_put_off(w, arrival, &how, NULL));
    }
    postbag_writer_close(w);
}

CASE(test_puller_has_begun_unless_its_first_attempt_rejects)
{
    static const char *const cases[][2] = {{"x", "rejected:no"},
        {"rx", "rejected:" BEGUN "; no"}, {"rr", "failed:" BEGUN "; no"}};

    open_with_consumer(d, "cmd/#", NULL);
    for (size_t i = 0; i < COUNT(cases); i++) {
        arrive(d);
        put_off(d, cases[i][0], "no");
        expect_twice(d, cases[i][1]);
    }
    arrive(d);
    put_off(d, "rr", NULL);
    expect_repeat(d, "failed:" BEGUN);
}

/* The first command arrives before any poll, so nothing proves that it was not fetched. */
CASE(test_pulled_command_that_expires_has_begun_unless_provably_unfetched)
{
    static const char *const cases[][3] = {{"", "", "failed:" BEGUN},
        {"", "expired", "expired"}, {"r", "", "failed:" BEGUN}};
    struct postbag_command cmd = {.struct_size = sizeof(cmd)};

    open_with_consumer(d, "cmd/#", NULL);
    for (size_t i = 0; i < COUNT(cases); i++) {
        arrive(d);
        put_off(d, cases[i][0], "no");
        step_ms(d, 61000);
        struct postbag_writer *w = open_writer(d, NULL);
        assert_int_equal(postbag_inbox_next(w, "a", &cmd), POSTBAG_ENOTFOUND);
        postbag_writer_close(w);
        step_ms(d, 2000);
        assert_string_equal(replies(d), cases[i][1]);
        expect_repeat(d, cases[i][2]);
    }
}

CASE(test_failure_by_plain_sql_has_begun_unless_it_says_otherwise)
{
    static const char *const cases[][3] = {{"0", "{}", "failed"},
        {"1", "{}", "failed:" BEGUN}, {"2", "{\"no_effect\":true}", "failed"}};
    char sql[500];

    open_with_consumer(d, "cmd/#", NULL);
    arrive(d);
    put_off(d, "x", "this creates the table");
    (void)replies(d);
    for (size_t i = 0; i < COUNT(cases); i++) {
        arrive(d);
        (void)snprintf(sql, sizeof(sql),
            "INSERT INTO inbox_reply(total, arrival, consumer, id,"
            " response_topic, status, kept_ms, reply, payload)"
            " SELECT 0, arrival, consumer, id, 'res', 'failed', received_ms,"
            " '%s', '' FROM inbox WHERE state = 'due';"
            "UPDATE inbox SET state = 'dead', processed_ms = received_ms,"
            " attempts = %s, error = 'e' WHERE state = 'due'",
            cases[i][1], cases[i][0]);
        assert_int_equal(sqlite3_exec(d->t.app, sql, NULL, NULL, NULL), 0);
        expect_twice(d, cases[i][2]);
    }
}

/* ---- an action beside a consumer for all commands ---- */

/* The general consumer has the identity that `postbag setup` gives it. */
static void open_beside(
    struct engine_fixture *d, postbag_handler general, postbag_handler own)
{
    const struct postbag_consumer_options o = {
        .struct_size = sizeof(o), .identity = "id"};

    open_logged(d);
    assert_ok(postbag_on(d->p, "commands", "cmd/#", general, d));
    assert_ok(postbag_on_options(d->p, "commands", &o));
    add_action(d, "action", slow, own);
    handler_plan = "d";
}

CASE(test_only_the_action_answers)
{
    static const char *const cases[][2] = {
        {"d", "ok"}, {"r", "failed:" BEGUN}, {"x", "rejected:no"}};

    open_beside(d, knows_nothing, planned);
    for (size_t i = 0; i < COUNT(cases); i++) {
        slow_plan = cases[i][0];
        arrive(d);
        assert_ok(postbag_work(d->p, &(int){0}));
        assert_string_equal(
            sql_text(
                d->t.app, "SELECT consumer FROM inbox WHERE state = 'due'"),
            "action");
        expect_twice(d, "");
        work_all(d);
        expect_twice(d, cases[i][1]);
    }
    assert_int_equal(times_logged("both answered"), 0);
}

CASE(test_withheld_rejection_needs_no_operator)
{
    struct postbag_database counts = {0};

    open_beside(d, knows_nothing, planned);
    slow_plan = "d";
    arrive(d);
    work_all(d);
    expect_twice(d, "ok");
    assert_ok(postbag__dead_commands_read(&d->p->engine.db, &counts));
    assert_int_equal(counts.inbox_dead, 1);
    assert_int_equal(counts.inbox_answered, 1);
}

CASE(test_puller_neither_rejects_nor_expires_the_action)
{
    open_beside(d, NULL, planned);
    slow_plan = "dd";
    handler_plan = "dd";
    arrive(d);
    sql_run(d->t.app, "UPDATE inbox SET state = 'dead', error = 'expired'"
                      " WHERE consumer = 'commands'");
    expect_repeat(d, "");
    work_all(d);
    expect_twice(d, "ok");

    arrive(d);
    struct postbag_writer *w = open_writer(d, NULL);
    struct postbag_command cmd = {.struct_size = sizeof(cmd)};
    const struct postbag_put_off how = {
        .struct_size = sizeof(how), .for_good = 1, .reason = "unknown"};
    assert_ok(postbag_inbox_next(w, "commands", &cmd));
    assert_ok(postbag_inbox_put_off(w, cmd.arrival, &how, NULL));
    postbag_writer_close(w);
    expect_twice(d, "");
    work_all(d);
    expect_twice(d, "ok");
}

CASE(test_silent_action_is_done_despite_the_rejection)
{
    open_beside(d, knows_nothing, handle);
    slow_plan = "d";
    arrive(d);
    work_all(d);
    assert_string_equal(replies(d), "");
    expect_repeat(d, "done");
}

CASE(test_action_that_a_crash_has_interrupted_has_begun)
{
    open_beside(d, knows_nothing, planned);
    arrive(d);
    sql_run(d->t.app, "UPDATE inbox SET attempts = 1, error = '" INBOX_CRASHED
                      "' WHERE consumer = 'action'");
    work_all(d);
    expect_twice(d, "failed:" BEGUN "; " INBOX_CRASHED);
}

CASE(test_of_two_programs_only_the_last_one_can_deny_the_command)
{
    static const char *const cases[][3] = {{"d", "ok", "ok"},
        {"r", "failed:" BEGUN, "failed:" BEGUN},
        {"x", NULL, "rejected:unknown command rejected:no"}};

    open_logged(d);
    add_action(d, "commands", knows_nothing_slowly, planned);
    add_action(d, "action", slow, planned);
    handler_plan = "d";
    for (size_t i = 0; i < COUNT(cases); i++) {
        slow_plan = cases[i][0];
        arrive(d);
        work_all(d);
        const char *first = replies(d);
        if (cases[i][1] != NULL)
            assert_string_equal(first, cases[i][1]);
        else
            assert_true(strcmp(first, "rejected:no") == 0 ||
                        strcmp(first, "rejected:unknown command") == 0);
        expect_repeat(d, cases[i][2]);
    }
}

CASE(test_command_of_the_same_millisecond_is_no_copy)
{
    open_logged(d);
    add_action(d, "commands", knows_nothing_slowly, planned);
    add_action(d, "action", slow, planned);
    slow_plan = "dx";
    handler_plan = "d";
    arrive(d);
    commands++;
    deliver_last(d);
    work_all(d);
    (void)replies(d);
    expect_repeat(d, "rejected:unknown command rejected:no");
}

/* ---- consumers that change between a command and its repeat ---- */

/* Starts the engine anew, with the general consumer and the action of this name. */
static void restart(struct engine_fixture *d, const char *action)
{
    postbag_close(d->p);
    d->out = fake_transport_new();
    d->out->auto_settle = 1;
    d->c.transport = &d->out->base;
    d->sim.wall_ms += 1000;
    open_logged(d);
    assert_ok(postbag_on(d->p, "commands", "cmd/#", knows_nothing, d));
    if (action != NULL)
        add_action(d, action, slow, planned);
    step_ms(d, 2000);
    slow_plan = ""; /* No action may run. */
}

CASE(test_removed_action_that_may_have_run_is_not_denied)
{
    open_beside(d, knows_nothing, planned);
    arrive(d);
    sql_run(d->t.app, "UPDATE inbox SET attempts = 1, error = '" INBOX_CRASHED
                      "' WHERE consumer = 'action'");
    restart(d, NULL);
    work_all(d);
    expect_twice(d, "");
    sql_run(d->t.app, "UPDATE inbox SET state = 'done', error = 'discarded'"
                      " WHERE consumer = 'action'");
    expect_repeat(d, "failed:" BEGUN);
}

CASE(test_renamed_action_does_not_run_again)
{
    open_beside(d, knows_nothing, planned);
    slow_plan = "d";
    arrive(d);
    work_all(d);
    expect_twice(d, "ok");
    restart(d, "renamed");
    expect_repeat(d, "ok");
    assert_string_equal(inbox(d, "consumer"), "commands action");
}

CASE(test_added_action_does_not_run_a_rejected_command)
{
    open_logged(d);
    restart(d, NULL);
    arrive(d);
    work_all(d);
    expect_twice(d, "rejected:unknown command");
    restart(d, "action");
    expect_repeat(d, "rejected:unknown command");
    assert_string_equal(inbox(d, "consumer"), "commands");
}

CASE(test_renamed_action_takes_a_command_that_nobody_has_tried)
{
    open_beside(d, NULL, planned);
    arrive(d);
    restart(d, "renamed");
    deliver_last(d);
    slow_plan = "d";
    work_all(d);
    expect_twice(d, "ok");
}

CASE(test_added_action_answers_for_a_command_that_nobody_had_tried)
{
    open_logged(d);
    restart(d, NULL);
    arrive(d);
    restart(d, "action");
    deliver_last(d);
    slow_plan = handler_plan = "d";
    work_all(d);
    expect_twice(d, "ok");
}

CASE(test_action_gets_a_command_that_another_relay_has_ended)
{
    open_logged(d);
    restart(d, NULL);
    arrive(d);
    work_all(d);
    sql_run(d->t.app,
        "INSERT INTO outbox_meta(key, value) VALUES"
        " ('" META_CONSUMERS "other', '{\"commands\":\"pull\"}')");
    restart(d, "action");
    deliver_last(d);
    assert_string_equal(inbox(d, "consumer"), "commands action");
}

int main(void)
{
    return run_cases();
}
