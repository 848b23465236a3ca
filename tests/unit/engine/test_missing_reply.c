/* SPDX-License-Identifier: MIT */
/* Tests what the back end learns of a command that got no reply, and the warning about
 * one that got two.  The transport and the clock are mocks. */
#include "command_fixture.h"

#include "postbag/admin.h"
#include "postbag/inbox.h"

#define CASE(name) CASE_OF(set_up, tear_down, struct engine_fixture *d, name)

static const char *sender;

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
    sender = "postbag-backend";
    d->c.reply_topics = "res";
    d->c.keep_s = 3600; /* so that delivered replies can be read */
    open_logged(d);
    assert_ok(postbag_on(d->p, "a", "cmd/#", handler, d));
}

static void arrive(struct engine_fixture *d, const char *response_topic)
{
    const struct postbag_property all[] = {
        {"specversion", "1.0"}, {"id", "1"}, {"source", sender}};
    const struct postbag_frame f = {.topic = "cmd/a",
        .payload = "{\"id\":7}",
        .payload_len = 8,
        .properties = all,
        .property_count = 3,
        .expiry_s = 60,
        .response_topic = response_topic};

    step_ms(d, 2000);
    assert_ok(deliver_frame(d, &f));
}

static void serve(struct engine_fixture *d)
{
    arrive(d, "res");
    work_all(d);
}

/* Repeats the command, and returns the payload and status of each new reply. */
static const char *repeat(struct engine_fixture *d)
{
    step_ms(d, 5000);
    long long before =
        sql_get(d->t.app, "SELECT ifnull(max(seq), 0) FROM outbox");

    arrive(d, "res");
    return sql_text(d->t.app,
        "SELECT CAST(payload AS TEXT) || ifnull(headers ->> 'status', '')"
        " FROM outbox WHERE seq > %lld AND headers ->> 'causationid' = '1'",
        before);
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

CASE(test_only_the_repeat_of_a_silent_command_is_answered)
{
    open_with(d, handle);
    serve(d);
    assert_int_equal(sql_get(d->t.app, "SELECT count(*) FROM outbox"), 0);
    assert_string_equal(repeat(d), "done");
    assert_string_equal(repeat(d), "done");
    assert_int_equal(d->handled, 1);
}

CASE(test_other_senders_get_no_answer)
{
    open_with(d, handle);
    sender = "scada";
    serve(d);
    assert_string_equal(repeat(d), "");
}

CASE(test_back_end_is_recognized_although_its_source_is_not_stored)
{
    d->c.identity = "id";
    open_with(d, handle);
    serve(d);
    assert_string_equal(repeat(d), "done");
}

/* The back end may have sent a new command with the same payload. */
CASE(test_duplicate_by_an_id_in_the_payload_gets_no_answer)
{
    d->c.identity = "json:$.id";
    open_with(d, handle);
    serve(d);
    arrive(d, "res");
    assert_string_equal(inbox(d, "seen"), "2");
    assert_int_equal(sql_get(d->t.app, "SELECT count(*) FROM outbox"), 0);
}

CASE(test_repeat_that_awaits_no_reply_gets_none)
{
    open_with(d, handle);
    serve(d);
    arrive(d, NULL);
    arrive(d, "cmd/a");
    assert_int_equal(sql_get(d->t.app, "SELECT count(*) FROM outbox"), 0);
    assert_int_equal(stats(d).replies_dropped.count, 0);
}

CASE(test_answer_needs_an_allowed_topic)
{
    open_with(d, handle);
    serve(d);
    arrive(d, "other");
    assert_int_equal(sql_get(d->t.app, "SELECT count(*) FROM outbox"), 0);
    assert_int_equal(times_logged("option reply_topics does not allow"), 1);
}

CASE(test_stored_reply_is_the_only_answer)
{
    open_with(d, reply);
    serve(d);
    assert_string_equal(repeat(d), "ok");
}

CASE(test_reply_that_was_too_large_to_store_is_not_replaced)
{
    d->c.max_payload = 2 * POSTBAG_RESULT_MAX;
    open_with(d, reply_at_length);
    serve(d);
    assert_string_equal(inbox(d, "state, result IS NULL"), "done|1");
    assert_string_equal(repeat(d), "");
}

CASE(test_reply_that_a_full_disk_has_deleted_is_not_replaced)
{
    open_with(d, handle);
    serve(d);
    sql_run(d->t.app, "UPDATE inbox SET error = 'reply deleted'");
    assert_string_equal(repeat(d), "");
    assert_int_equal(times_logged("the stored reply was deleted"), 1);
}

CASE(test_pulled_command_is_answered_only_once_it_is_done)
{
    open_with(d, NULL);
    serve(d);
    assert_string_equal(repeat(d), "");
    struct postbag_writer *w = open_writer(d, "res");
    assert_ok(postbag_end(w, postbag_begin(w) || postbag_inbox_done(w, 1)));
    postbag_writer_close(w);
    assert_string_equal(repeat(d), "done");
}

CASE(test_rejection_without_option_reply_dead_has_failed)
{
    open_with(d, reject);
    serve(d);
    assert_string_equal(repeat(d), "failed");
}

CASE(test_command_that_expired_untried_has_expired)
{
    open_with(d, handle);
    arrive(d, "res");
    step_ms(d, 61000);
    work_all(d);
    assert_string_equal(repeat(d), "expired");
}

CASE(test_reason_that_begins_with_expired_is_no_expiry)
{
    open_with(d, reject);
    serve(d);
    sql_run(d->t.app, "UPDATE inbox SET error = 'expired certificate'");
    assert_string_equal(repeat(d), "failed");
}

CASE(test_expiry_beside_a_consumer_that_has_run_the_command_has_failed)
{
    open_with(d, handle);
    assert_ok(postbag_on_slow(d->p, "b", "cmd/a", download, reply, d));
    arrive(d, "res");
    assert_ok(postbag_work(d->p, &(int){0}));
    step_ms(d, 61000);
    work_all(d);
    assert_string_equal(inbox(d, "state"), "done dead");
    assert_string_equal(repeat(d), "failed");
}

CASE(test_answered_rejection_has_failed_once_it_is_discarded)
{
    d->c.reply_dead = 1;
    open_with(d, reject);
    serve(d);
    assert_string_equal(repeat(d), "rejected");
    discard(d);
    assert_string_equal(repeat(d), "failed");
}

CASE(test_answered_rejection_is_done_after_a_silent_second_run)
{
    d->c.reply_dead = 1;
    open_with(d, reject);
    serve(d);
    sql_run(d->t.app, "UPDATE inbox SET state = 'due', processed_ms = NULL");
    struct postbag_writer *w = open_writer(d, "res");
    assert_ok(postbag_end(w, postbag_begin(w) || postbag_inbox_done(w, 1)));
    postbag_writer_close(w);
    assert_string_equal(repeat(d), "done");
}

CASE(test_reply_that_waits_for_room_is_not_replaced)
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
    assert_string_equal(repeat(d), "");
    assert_int_equal(sql_get(d->t.app, "SELECT count(*) FROM inbox_reply"), 1);
}

CASE(test_discarded_command_has_failed)
{
    open_with(d, NULL);
    serve(d);
    discard(d);
    assert_string_equal(repeat(d), "failed");
}

CASE(test_pruned_command_is_new)
{
    open_with(d, handle);
    serve(d);
    sql_run(d->t.app, "DELETE FROM inbox");
    assert_string_equal(repeat(d), "");
}

CASE(test_claim_in_progress_gets_no_answer)
{
    open_with(d, NULL);
    serve(d);
    sql_run(d->t.app, "UPDATE inbox SET state = 'claimed'");
    assert_string_equal(repeat(d), "");
}

CASE(test_slow_consumers_reply_wins)
{
    open_with(d, handle);
    assert_ok(postbag_on_slow(d->p, "b", "cmd/a", download, reply, d));
    arrive(d, "res");
    assert_ok(postbag_work(d->p, &(int){0}));
    assert_string_equal(inbox(d, "state"), "done due");
    assert_string_equal(repeat(d), "");
    work_all(d);
    assert_string_equal(repeat(d), "ok");
}

CASE(test_consumer_that_this_relay_does_not_know_may_still_reply)
{
    open_with(d, handle);
    serve(d);
    sql_run(d->t.app,
        "INSERT INTO inbox(consumer, source, id, topic, payload, received_ms)"
        " SELECT 'other', source, id, topic, '', received_ms FROM inbox");
    assert_string_equal(repeat(d), "");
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
    assert_string_equal(repeat(d), "");
}

CASE(test_two_silent_consumers_give_one_answer)
{
    open_with(d, handle);
    assert_ok(postbag_on(d->p, "b", "cmd/a", handle, d));
    serve(d);
    assert_string_equal(repeat(d), "done");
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
