/* SPDX-License-Identifier: MIT */
/*
 * Tests commands that the application pulls, that is, fetches itself with
 * postbag_inbox_next. The tests cover their order, their transactions and their
 * replies, and a worker that runs handlers at the same time.
 */
#include "pullers.h"

#define CASE(name) CASE_OF(set_up, tear_down, struct pullers *p, name)

/* ---- postbag_inbox_next and postbag_inbox_done ------------------------- */

CASE(test_effect_of_a_command_commits_together_with_its_done_state)
{
    world_deliver(p->world, "1", NULL);
    assert_ok(postbag_begin(p->w[0]));
    expect_next(p, "1");
    insert_effect_and_mark_done(p);
    assert_int_equal(next(p), POSTBAG_ENOTFOUND);
    postbag_rollback(p->w[0]);
    assert_string_equal(effects(p), "");
    serve(p, "1");
    assert_string_equal(effects(p), "1");
    assert_int_equal(next(p), POSTBAG_ENOTFOUND);
    assert_string_equal(
        inbox_columns(p,
            "state, attempts, payload, processed_ms = 1800000000000,"
            " mono_ms"),
        "done|1|NULL|1|60000");
    world_deliver(p->world, "1", NULL);
    assert_int_equal(next(p), POSTBAG_ENOTFOUND);
}

CASE(test_pulled_command_has_the_time_that_is_left_at_each_pull)
{
    struct postbag_command cmd = {.struct_size = sizeof(cmd)};

    world_deliver(p->world, "1", NULL);
    assert_ok(postbag_inbox_next(p->w[0], "p", &cmd));
    assert_int_equal(cmd.expires_in_ms, 0);
    temp_db_run(&p->world->t, "UPDATE inbox SET expires_ms = 5000");
    world_pass_ms(p->world, 2000);
    assert_ok(postbag_inbox_next(p->w[0], "p", &cmd));
    assert_int_equal(cmd.expires_in_ms, 3000);
}

static void deliver_all_parts(struct pullers *p)
{
    const struct postbag_property all[] = {{"id", "1"}, {"source", "/scada"},
        {"partitionkey", "k"}, {"keyversion", "7"}, {"traceparent", "00-1"},
        {"tracestate", "v=1"}, {"correlationid", "order-5"}};
    const struct postbag_frame f = {.topic = "cmd/a",
        .payload = "a\0b",
        .payload_len = 3,
        .content_type = "text/plain",
        .response_topic = "re/1",
        .correlation = "c\0d",
        .correlation_len = 3,
        .properties = all,
        .property_count = COUNT(all)};

    assert_ok(
        postbag__receiver_accept(p->world->receiver, p->world->generation, &f));
}

static void expect_all_parts(const struct postbag_command *c)
{
    assert_string_equal(c->consumer, "p");
    assert_string_equal(c->source, "/scada");
    assert_string_equal(c->id, "1");
    assert_string_equal(c->topic, "cmd/a");
    assert_int_equal(c->payload_len, 3);
    assert_memory_equal(c->payload, "a\0b", 3);
    assert_string_equal(c->content_type, "text/plain");
    assert_string_equal(c->key, "k");
    assert_string_equal(c->response_topic, "re/1");
    assert_int_equal(c->correlation_len, 3);
    assert_memory_equal(c->correlation, "c\0d", 3);
    assert_has(c->headers, "order-5");
    assert_string_equal(c->traceparent, "00-1");
    assert_string_equal(c->tracestate, "v=1");
    assert_string_equal(c->correlation_id, "order-5");
    assert_int_equal(c->key_version, 7);
    assert_int_equal(c->order, POSTBAG_ORDER_FIRST);
    assert_int_equal(c->attempt, 1);
    assert_true(c->received_ms == INT64_C(1800000000000));
}

CASE(test_pulled_command_stays_valid_until_the_next_pull)
{
    char consumer[] = "p";

    deliver_all_parts(p);
    p->cmd.struct_size = sizeof(p->cmd);
    assert_ok(postbag_begin(p->w[0]));
    assert_ok(postbag_inbox_next(p->w[0], consumer, &p->cmd));
    consumer[0] = 'x';
    expect_all_parts(&p->cmd);
    insert_effect_and_mark_done(p);
    assert_ok(postbag_commit(p->w[0]));
    expect_all_parts(&p->cmd);
    world_deliver(p->world, "2", NULL);
    expect_next(p, "2");
    assert_null(p->cmd.key);
    assert_null(p->cmd.response_topic);
}

CASE(test_commands_of_one_key_are_pulled_in_order)
{
    world_deliver(p->world, "1", "k");
    world_deliver(p->world, "2", "k");
    world_deliver(p->world, "3", NULL);
    expect_next(p, "1");
    assert_ok(postbag_inbox_put_off(p->w[0], p->cmd.arrival, NULL, NULL));
    serve(p, "3");
    assert_int_equal(next(p), POSTBAG_ENOTFOUND);
    world_pass_ms(p->world, 1000);
    serve(p, "1");
    serve(p, "2");
    assert_string_equal(effects(p), "3 1 2");
}

CASE(test_pulling_a_command_leaves_no_transaction_open)
{
    world_deliver(p->world, "1", NULL);
    expect_next(p, "1");
    assert_int_equal(sqlite3_txn_state(p->db[0], NULL), SQLITE_TXN_NONE);
    sql_run(p->db[1], "BEGIN IMMEDIATE; ROLLBACK");
}

/* Both writers fetch the command before either begins a transaction. */
CASE(test_only_one_of_two_writers_can_mark_a_command_done)
{
    int64_t arrival;

    world_deliver(p->world, "1", NULL);
    expect_next(p, "1");
    arrival = p->cmd.arrival;
    assert_ok(postbag_inbox_next(p->w[1], "p", &p->cmd));
    assert_int_equal(p->cmd.arrival, arrival);
    serve(p, "1");
    assert_ok(postbag_begin(p->w[1]));
    insert_effect(p, 1);
    assert_int_equal(postbag_inbox_done(p->w[1], arrival), POSTBAG_ENOTFOUND);
    postbag_rollback(p->w[1]);
    assert_int_equal(
        postbag_inbox_put_off(p->w[1], arrival, NULL, NULL), POSTBAG_ENOTFOUND);
    assert_string_equal(effects(p), "1");
    assert_string_equal(inbox_columns(p, "state, attempts"), "done|1");
}

CASE(test_marking_a_command_done_needs_an_open_transaction)
{
    world_deliver(p->world, "1", NULL);
    expect_next(p, "1");
    assert_int_equal(
        postbag_inbox_done(p->w[0], p->cmd.arrival), POSTBAG_ENOTXN);
    assert_string_equal(inbox_columns(p, "state"), "due");
    assert_ok(postbag_begin(p->w[0]));
    assert_int_equal(postbag_inbox_done(p->w[0], 99), POSTBAG_ENOTFOUND);
    postbag_rollback(p->w[0]);
}

/* ---- replies ----------------------------------------------------------- */

static int reply(struct pullers *p)
{
    const struct postbag_message m = {
        .struct_size = sizeof(m), .payload = "ok", .payload_len = 2};

    return postbag_reply(p->w[0], &p->cmd, &m, NULL);
}

CASE(test_reply_commits_with_the_command_and_is_resent_for_a_duplicate)
{
    deliver_all_parts(p);
    for (int is_good = 0; is_good < 2; is_good++) {
        assert_ok(postbag_begin(p->w[0]));
        expect_next(p, "1");
        assert_ok(reply(p));
        insert_effect_and_mark_done(p);
        if (is_good)
            assert_ok(postbag_commit(p->w[0]));
        postbag_rollback(p->w[0]);
        assert_int_equal(
            sql_get(p->db[0], "SELECT count(*) FROM outbox"), is_good);
    }
    deliver_all_parts(p);
    assert_string_equal(
        sql_text(p->db[0], "SELECT topic, CAST(payload AS TEXT), count(*),"
                           " count(DISTINCT id) FROM outbox"),
        "re/1|ok|2|1");
}

CASE(test_reply_to_a_forbidden_topic_is_not_put)
{
    deliver_all_parts(p);
    assert_ok(postbag_begin(p->w[0]));
    expect_next(p, "1");
    p->cmd.response_topic = "other/1";
    assert_ok(reply(p));
    assert_int_equal(sql_get(p->db[0], "SELECT count(*) FROM outbox"), 0);
    postbag_rollback(p->w[0]);
}

CASE(test_writer_without_reply_topics_leaves_its_reply_to_the_relay)
{
    struct postbag_writer_config c = {.struct_size = sizeof(c),
        .db = p->db[0],
        .port = &p->world->port,
        .reply_topics = "a#"};
    struct postbag_writer *w;
    struct postbag_fault why;

    assert_int_equal(postbag_writer_open(&w, &c, &why), POSTBAG_EINVAL);
    assert_has(why.text, "reply_topics");
    c.reply_topics = NULL;
    postbag_writer_close(p->w[0]);
    assert_ok(postbag_writer_open(&p->w[0], &c, &why));
    deliver_all_parts(p);
    expect_next(p, "1");
    assert_int_equal(reply(p), POSTBAG_ENOTXN);
    assert_ok(postbag_begin(p->w[0]));
    assert_ok(reply(p));
    assert_ok(
        postbag_end(p->w[0], postbag_inbox_done(p->w[0], p->cmd.arrival)));
    assert_int_equal(sql_get(p->db[0], "SELECT count(*) FROM outbox"), 0);
    assert_string_equal(
        sql_text(
            p->db[0], "SELECT response_topic, is_allowed FROM inbox_reply"),
        "re/1|0");
}

/* ---- pulling alongside the worker -------------------------------------- */

CASE(test_worker_skips_the_commands_of_consumers_without_a_handler)
{
    world_deliver(p->world, "1", NULL);
    assert_int_equal(world_run_one(p->world), 0);
    assert_ok(world_deliver_on(p->world, "cmd/b", "2", NULL, "go"));
    assert_int_equal(world_run_one(p->world), 1);
    assert_int_equal(p->handled, 1);
    serve(p, "1");
}

static void deliver_version(
    struct pullers *p, const char *id, const char *version)
{
    const struct postbag_property all[] = {
        {"id", id}, {"partitionkey", "k"}, {"keyversion", version}};
    const struct postbag_frame f = {
        .topic = "cmd/a", .properties = all, .property_count = 3};

    assert_ok(
        postbag__receiver_accept(p->world->receiver, p->world->generation, &f));
}

CASE(test_deferred_command_can_be_pulled_once_defer_ms_has_passed)
{
    p->world->consumers.list[0].versions = (struct order_rules){
        .gap = ORDER_DEFER, .defer_ms = 1000, .defer_rows = 10};
    deliver_version(p, "1", "1");
    deliver_version(p, "3", "3");
    serve(p, "1");
    assert_int_equal(world_run_one(p->world), 0);
    assert_int_equal(next(p), POSTBAG_ENOTFOUND);
    world_pass_ms(p->world, 1000);
    assert_int_equal(world_run_one(p->world), 0);
    serve(p, "3");
    assert_int_equal(p->cmd.order, POSTBAG_ORDER_GAP);
}

/* ---- invalid calls ----------------------------------------------------- */

CASE(test_null_arguments_and_unknown_struct_sizes_are_refused)
{
    const struct postbag_put_off how = {0};
    struct {
        struct postbag_command c;
        int newer;
    } out = {.c = {.struct_size = sizeof(out)}, .newer = 1};

    world_deliver(p->world, "1", NULL);
    assert_int_equal(
        postbag_inbox_next(p->w[0], "p", &out.c), POSTBAG_EVERSION);
    assert_int_equal(postbag_inbox_next(NULL, "p", &p->cmd), POSTBAG_EINVAL);
    assert_int_equal(
        postbag_inbox_next(p->w[0], NULL, &p->cmd), POSTBAG_EINVAL);
    assert_int_equal(postbag_inbox_next(p->w[0], "p", NULL), POSTBAG_EINVAL);
    assert_int_equal(postbag_inbox_done(NULL, 1), POSTBAG_EINVAL);
    assert_int_equal(
        postbag_inbox_put_off(p->w[0], 1, &how, NULL), POSTBAG_EVERSION);
    assert_int_equal(
        postbag_inbox_put_off(NULL, 1, NULL, NULL), POSTBAG_EINVAL);
}

/*
 * A program built with an older header passes a smaller `struct postbag_command`.
 * The library must not write beyond its struct_size.
 */
CASE(test_pull_does_not_write_beyond_an_older_and_smaller_struct)
{
    world_deliver(p->world, "1", NULL);
    memset(&p->cmd, 0, sizeof(p->cmd));
    p->cmd.struct_size = offsetof(struct postbag_command, traceparent);
    p->cmd.key_version = 99;
    assert_ok(postbag_inbox_next(p->w[0], "p", &p->cmd));
    assert_string_equal(p->cmd.id, "1");
    assert_int_equal(p->cmd.key_version, 99);
}

int main(void)
{
    return run_cases();
}
