/* SPDX-License-Identifier: MIT */
/* Tests the warnings about a command whose sender gets no reply, or two.  The
 * transport and the clock are mocks. */
#include "command_fixture.h"

#include "postbag/admin.h"
#include "postbag/inbox.h"

#define CASE(name) CASE_OF(set_up, tear_down, struct engine_fixture *d, name)
#define MISSING "a command on cmd/a has ended without a reply"

static enum postbag_outcome reply(
    void *ctx, const struct postbag_command *cmd, struct postbag_writer *w)
{
    (void)ctx;
    return postbag_reply_text(w, cmd, "ok");
}

static enum postbag_outcome reply_at_length(
    void *ctx, const struct postbag_command *cmd, struct postbag_writer *w)
{
    static char text[POSTBAG_RESULT_MAX + 2];

    (void)ctx;
    memset(text, 'x', sizeof(text) - 1);
    return postbag_reply_text(w, cmd, text);
}

static enum postbag_outcome reject(
    void *ctx, const struct postbag_command *cmd, struct postbag_writer *w)
{
    (void)ctx;
    (void)w;
    return postbag_reject(cmd, "no");
}

static enum postbag_outcome download(
    void *ctx, const struct postbag_command *cmd)
{
    (void)ctx;
    (void)cmd;
    return POSTBAG_DONE;
}

/* The fixture's handler `handle` finishes a command without a reply. */
static void open_with(struct engine_fixture *d, postbag_handler handler)
{
    d->c.reply_topics = "res";
    open_logged(d);
    assert_ok(postbag_on(d->p, "a", "cmd/#", handler, d));
}

static void arrive(struct engine_fixture *d, const char *response_topic)
{
    const struct postbag_property id = {"id", "1"};
    const struct postbag_frame f = {.topic = "cmd/a",
        .properties = &id,
        .property_count = 1,
        .response_topic = response_topic};

    step_ms(d, 2000);
    assert_ok(deliver_frame(d, &f));
}

static void serve(struct engine_fixture *d)
{
    arrive(d, "res");
    work_all(d);
}

/* Repeats the command, and returns the number of warnings so far. */
static int repeat(struct engine_fixture *d)
{
    arrive(d, "res");
    return times_logged(MISSING);
}

static void discard(struct engine_fixture *d)
{
    const struct postbag_admin_config c = {.struct_size = sizeof(c),
        .db_path = d->c.db_path,
        .writable = 1,
        .port = &d->sim.port};
    const struct postbag_inbox_choice which = {
        .struct_size = sizeof(which), .arrival = 1};
    struct postbag_admin *a;
    int64_t count;

    assert_ok(postbag_admin_open(&a, &c, NULL));
    assert_ok(postbag_admin_inbox_discard(a, &which, &count));
    assert_int_equal(count, 1);
    postbag_admin_close(a);
}

CASE(test_repeat_of_an_unanswered_command_warns_at_a_limited_rate)
{
    open_with(d, handle);
    serve(d);
    assert_int_equal(times_logged(MISSING), 0);
    assert_int_equal(repeat(d), 1);
    assert_int_equal(repeat(d), 1);
    step_ms(d, 60000);
    assert_int_equal(repeat(d), 2);
    assert_int_equal(sql_get(d->t.app, "SELECT count(*) FROM outbox"), 0);
}

CASE(test_repeat_that_awaits_no_reply_does_not_warn)
{
    open_with(d, handle);
    serve(d);
    arrive(d, NULL);
    arrive(d, "cmd/a");
    assert_int_equal(times_logged(MISSING), 0);
}

CASE(test_stored_reply_does_not_warn)
{
    open_with(d, reply);
    serve(d);
    assert_int_equal(repeat(d), 0);
}

CASE(test_reply_that_was_too_large_to_store_does_not_warn)
{
    d->c.max_payload = 2 * POSTBAG_RESULT_MAX;
    open_with(d, reply_at_length);
    serve(d);
    assert_string_equal(inbox(d, "state, result IS NULL"), "done|1");
    assert_int_equal(repeat(d), 0);
}

CASE(test_reply_that_a_full_disk_has_deleted_gets_only_its_own_warning)
{
    open_with(d, handle);
    serve(d);
    sql_run(d->t.app, "UPDATE inbox SET error = 'reply deleted'");
    assert_int_equal(repeat(d), 0);
    assert_int_equal(times_logged("the stored reply was deleted"), 1);
}

CASE(test_pulled_command_warns_only_once_it_is_done)
{
    open_with(d, NULL);
    serve(d);
    assert_int_equal(repeat(d), 0);
    struct postbag_writer *w = open_writer(d, "res");
    assert_ok(postbag_end(w, postbag_begin(w) || postbag_inbox_done(w, 1)));
    postbag_writer_close(w);
    assert_int_equal(repeat(d), 1);
}

CASE(test_rejection_warns_without_option_reply_dead)
{
    open_with(d, reject);
    serve(d);
    assert_int_equal(repeat(d), 1);
}

CASE(test_answered_rejection_does_not_warn_even_after_a_discard)
{
    d->c.reply_dead = 1;
    open_with(d, reject);
    serve(d);
    assert_int_equal(repeat(d), 0);
    discard(d);
    assert_int_equal(repeat(d), 0);
}

CASE(test_rejection_whose_reply_waits_for_room_does_not_warn)
{
    const struct postbag_put_off how = {
        .struct_size = sizeof(how), .for_good = 1, .reason = "no"};

    d->c.reply_dead = 1;
    open_with(d, NULL);
    serve(d);
    sql_run(d->t.app, "CREATE TRIGGER full BEFORE INSERT ON outbox BEGIN"
                      " SELECT RAISE(ABORT, 'postbag: outbox is full'); END");
    struct postbag_writer *w = open_writer(d, NULL);
    assert_ok(postbag_inbox_put_off(w, 1, &how, NULL));
    postbag_writer_close(w);
    assert_int_equal(repeat(d), 0);
    assert_int_equal(sql_get(d->t.app, "SELECT count(*) FROM inbox_reply"), 1);
}

CASE(test_command_that_was_discarded_unanswered_warns)
{
    open_with(d, NULL);
    serve(d);
    discard(d);
    assert_int_equal(repeat(d), 1);
}

CASE(test_claim_in_progress_does_not_warn)
{
    open_with(d, NULL);
    serve(d);
    sql_run(d->t.app, "UPDATE inbox SET state = 'claimed'");
    assert_int_equal(repeat(d), 0);
}

CASE(test_silent_consumer_beside_a_slow_command_does_not_warn)
{
    int did;

    open_with(d, handle);
    assert_ok(postbag_on_slow(d->p, "b", "cmd/a", download, reply, d));
    arrive(d, "res");
    assert_ok(postbag_work(d->p, &did));
    assert_string_equal(inbox(d, "state"), "done due");
    assert_int_equal(repeat(d), 0);
    work_all(d);
    assert_int_equal(repeat(d), 0);
}

CASE(test_silent_consumer_after_one_that_has_replied_does_not_warn)
{
    open_with(d, reply);
    assert_ok(postbag_on(d->p, "b", "cmd/a", handle, d));
    serve(d);
    assert_int_equal(repeat(d), 0);
}

CASE(test_consumer_to_which_the_repeat_is_new_may_still_reply)
{
    const struct postbag_consumer_options o = {.struct_size = sizeof(o),
        .identity = "correlation",
        .no_identity = "unprotected"};

    open_with(d, handle);
    assert_ok(postbag_on(d->p, "b", "cmd/a", reply, d));
    assert_ok(postbag_on_options(d->p, "b", &o));
    serve(d);
    assert_int_equal(repeat(d), 0);
}

CASE(test_two_silent_consumers_warn)
{
    open_with(d, handle);
    assert_ok(postbag_on(d->p, "b", "cmd/a", handle, d));
    serve(d);
    assert_int_equal(repeat(d), 1);
}

static int64_t ticking_wall_ms(void *ctx)
{
    static int64_t ms = INT64_C(1800000000000);

    (void)ctx;
    return ms++;
}

CASE(test_two_answers_warn_although_time_passes_between_the_copies)
{
    const struct postbag_consumer_options o = {
        .struct_size = sizeof(o), .identity = "id"};

    d->sim.port.wall_ms = ticking_wall_ms;
    open_with(d, reply);
    assert_ok(postbag_on_options(d->p, "a", &o));
    assert_ok(postbag_on_slow(d->p, "b", "cmd/a", download, reply, d));
    serve(d);
    step_ms(d, 5000);
    assert_int_equal(times_logged("consumers a and b both answered"), 1);
}

int main(void)
{
    return run_cases();
}
