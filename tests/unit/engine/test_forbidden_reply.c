/* SPDX-License-Identifier: MIT */
/* Tests that a forbidden response topic costs a command only its reply, however
 * that reply is written.  The transport and the clock are mocks. */
#include "command_fixture.h"

#include "postbag/inbox.h"

#define CASE(name) CASE_OF(set_up, tear_down, struct engine_fixture *d, name)

static const struct postbag_message empty = {.struct_size = sizeof(empty)};

static void work(struct postbag_writer *w)
{
    sql_run(postbag_writer_db(w), "INSERT INTO work VALUES (1)");
}

static enum postbag_outcome with_text(
    void *ctx, const struct postbag_command *cmd, struct postbag_writer *w)
{
    (void)ctx;
    work(w);
    return postbag_reply_text(w, cmd, "ok");
}

static enum postbag_outcome with_reply(
    void *ctx, const struct postbag_command *cmd, struct postbag_writer *w)
{
    (void)ctx;
    work(w);
    return postbag_reply(w, cmd, &empty, NULL) ? POSTBAG_RETRY : POSTBAG_DONE;
}

static enum postbag_outcome with_keep(
    void *ctx, const struct postbag_command *cmd, struct postbag_writer *w)
{
    (void)ctx;
    work(w);
    return postbag_reply_or_keep(w, cmd, &empty) ? POSTBAG_RETRY : POSTBAG_DONE;
}

static enum postbag_outcome reject(
    void *ctx, const struct postbag_command *cmd, struct postbag_writer *w)
{
    (void)ctx;
    (void)w;
    return postbag_reject(cmd, "no");
}

static enum postbag_outcome slow(void *ctx, const struct postbag_command *cmd)
{
    (void)cmd;
    ((struct engine_fixture *)ctx)->handled++;
    return POSTBAG_DONE;
}

static void start(struct engine_fixture *d, postbag_handler handler)
{
    sql_run(d->t.app, "CREATE TABLE work(n)");
    d->c.reply_topics = "res/#";
    d->c.reply_dead = 1;
    open_logged(d);
    assert_ok(postbag_on(d->p, "a", "cmd/#", handler, d));
}

static void serve(struct engine_fixture *d, const char *response_topic)
{
    const struct postbag_property id = {"id", "1"};
    const struct postbag_frame f = {.topic = "cmd/a",
        .properties = &id,
        .property_count = 1,
        .response_topic = response_topic};

    step_ms(d, 2000);
    assert_ok(deliver_frame(d, &f));
    work_all(d);
}

/* Pulls the command as another process does, with a writer that has no engine. */
static void pull(struct engine_fixture *d, const char *reply_topics)
{
    struct postbag_writer *w = open_writer(d, reply_topics);
    struct postbag_command cmd = {.struct_size = sizeof(cmd)};

    assert_ok(postbag_inbox_next(w, "a", &cmd));
    assert_ok(postbag_begin(w));
    work(w);
    assert_ok(postbag_reply(w, &cmd, &empty, NULL));
    assert_ok(postbag_end(w, postbag_inbox_done(w, cmd.arrival)));
    postbag_writer_close(w);
}

static void expect_dropped(struct engine_fixture *d, int count)
{
    step_ms(d, 5000);
    assert_string_equal(fake_topics(d->out, 0), "");
    assert_int_equal(stats(d).replies_dropped.count, count);
    assert_int_equal(times_logged("option reply_topics does not allow"), count);
}

static void expect_only_the_reply_lost(struct engine_fixture *d)
{
    expect_dropped(d, 1);
    assert_string_equal(inbox(d, "state, attempts"), "done|1");
    assert_int_equal(sql_get(d->t.app, "SELECT count(*) FROM work"), 1);
    assert_int_equal(sql_get(d->t.app, "SELECT count(*) FROM inbox_reply"), 0);
}

CASE(test_work_commits_after_postbag_reply_text)
{
    start(d, with_text);
    serve(d, "other");
    expect_only_the_reply_lost(d);
    assert_has(lines, "command 1 of consumer a gets no reply on other: ");
}

CASE(test_work_commits_after_postbag_reply)
{
    start(d, with_reply);
    serve(d, "other");
    expect_only_the_reply_lost(d);
}

CASE(test_work_commits_after_postbag_reply_or_keep)
{
    start(d, with_keep);
    serve(d, "res/+");
    expect_only_the_reply_lost(d);
}

CASE(test_slow_part_runs_once_and_its_result_commits)
{
    sql_run(d->t.app, "CREATE TABLE work(n)");
    open_logged(d);
    assert_ok(postbag_on_slow(d->p, "a", "cmd/#", slow, with_text, d));
    serve(d, "other");
    expect_only_the_reply_lost(d);
    assert_int_equal(d->handled, 1);
}

CASE(test_relay_judges_the_reply_of_a_writer_in_another_process)
{
    start(d, NULL);
    serve(d, "other");
    pull(d, NULL);
    expect_only_the_reply_lost(d);
}

CASE(test_relay_sends_an_allowed_reply_of_a_writer_in_another_process)
{
    start(d, NULL);
    serve(d, "res/1");
    pull(d, NULL);
    step_ms(d, 5000);
    assert_string_equal(fake_topics(d->out, 0), "res/1");
    assert_int_equal(stats(d).replies_dropped.count, 0);
}

CASE(test_relay_drops_what_only_the_writer_forbids)
{
    start(d, NULL);
    serve(d, "res/1");
    pull(d, "res/2");
    expect_only_the_reply_lost(d);
}

CASE(test_repeat_with_an_allowed_topic_gets_the_dropped_reply)
{
    start(d, with_text);
    serve(d, "other");
    serve(d, "other");
    expect_dropped(d, 2);
    serve(d, "res/1");
    step_ms(d, 5000);
    assert_string_equal(fake_topics(d->out, 0), "res/1");
    assert_int_equal(sql_get(d->t.app, "SELECT count(*) FROM work"), 1);
}

CASE(test_forbidden_reply_to_a_dead_command_is_counted)
{
    start(d, reject);
    serve(d, "other");
    expect_dropped(d, 1);
    assert_string_equal(inbox(d, "state"), "dead");
}

int main(void)
{
    return run_cases();
}
