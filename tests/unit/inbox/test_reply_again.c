/* SPDX-License-Identifier: MIT */
/*
 * Tests what happens when the broker redelivers a command that is already done. The
 * stored reply is sent again, and the handler does not run again.
 */
#include "inbox_world.h"

#include "outbox/writer.h"
#include "postbag/inbox.h"

#define CASE(name) CASE_OF(set_up, tear_down, struct inbox_world *w, name)

struct answer {
    struct postbag_message m;
    enum postbag_outcome outcome;
    int ran;
    int err;
};

static struct answer reply;

static enum postbag_outcome answer(
    void *ctx, const struct postbag_command *cmd, struct postbag_writer *w)
{
    struct answer *a = ctx;

    a->ran++;
    a->err = postbag_reply(w, cmd, &a->m, NULL);
    /*
     * postbag_reply has stored the reply in the command's row. The strings in `cmd`
     * must still be valid after that update.
     */
    assert_string_equal(cmd->topic, "cmd/a");
    assert_string_equal(cmd->response_topic, "re/1");
    return a->outcome;
}

static int set_up(void **state)
{
    struct inbox_world *w = world_new();

    memset(&reply, 0, sizeof(reply));
    reply.m.struct_size = sizeof(reply.m);
    reply.m.payload = "ok";
    reply.m.payload_len = 2;
    w->again_topics = "re/#";
    world_add(w, "a", "cmd/a", answer, &reply);
    world_open_receiver(w, 100);
    world_open_worker(w, "re/#");
    *state = w;
    return 0;
}

static int tear_down(void **state)
{
    world_free(*state);
    return 0;
}

/* Delivers a command that asks for a reply on `response_topic`. */
static void ask(struct inbox_world *w, const char *id,
    const char *response_topic, const char *correlation)
{
    const struct postbag_property p[] = {{"id", id}, {"traceparent", "00-1"}};
    const struct postbag_frame f = {.topic = "cmd/a",
        .response_topic = response_topic,
        .correlation = correlation,
        .correlation_len = strlen(correlation),
        .properties = p,
        .property_count = 2};

    assert_ok(postbag__receiver_accept(w->receiver, w->generation, &f));
}

/* Delivers command 1 and runs its handler, which replies. */
static void serve(struct inbox_world *w)
{
    ask(w, "1", "re/1", "c-1");
    assert_int_equal(world_run_one(w), 1);
    assert_ok(reply.err);
}

static int64_t outbox_rows(struct inbox_world *w)
{
    return temp_db_get(&w->t, "SELECT count(*) FROM outbox");
}

CASE(test_duplicate_of_a_done_command_gets_the_stored_reply)
{
    serve(w);
    for (int i = 0; i < 3; i++) {
        ask(w, "1", "re/1", "c-1");
        assert_int_equal(world_run_one(w), 0);
    }
    assert_int_equal(reply.ran, 1);
    assert_int_equal(outbox_rows(w), 4);
    assert_int_equal(
        temp_db_get(&w->t,
            "SELECT count(*) FROM (SELECT DISTINCT id, topic, payload, headers"
            " FROM outbox WHERE topic = 're/1' AND payload = x'6f6b')"),
        1);
}

/*
 * The repeated reply is committed with synchronous=FULL. So it must be marked as
 * durable, which saves the relay a sync of the WAL before the send.
 */
CASE(test_repeated_reply_wakes_the_relay_and_is_marked_as_durable)
{
    const struct postbag_port *port = postbag_linux_port();

    serve(w);
    assert_int_equal(port->wait(port->ctx, w->shared.wake, 0), POSTBAG_WOKEN);
    ask(w, "1", "re/1", "c-1");
    assert_int_equal(port->wait(port->ctx, w->shared.wake, 0), POSTBAG_WOKEN);
    assert_int_equal(postbag__is_durable(&w->shared, 2), 1);
}

CASE(test_stored_reply_survives_a_restart)
{
    serve(w);
    w->boot++;
    world_restart(w);
    ask(w, "1", "re/1", "c-1");
    assert_int_equal(world_run_one(w), 0);
    assert_int_equal(outbox_rows(w), 2);
    assert_int_equal(reply.ran, 1);
}

/*
 * The duplicate has another response topic than the original, as when the requester
 * has restarted. The repeated reply must go to the new topic.
 */
CASE(test_repeated_reply_goes_to_the_response_topic_of_the_duplicate)
{
    serve(w);
    ask(w, "1", "re/2", "c-2");
    assert_int_equal(
        temp_db_get(&w->t,
            "SELECT topic = 're/2' AND headers ->> 'correlation_data' = 'c-2'"
            " AND headers ->> 'causationid' = '1'"
            " AND headers ->> 'traceparent' = '00-1'"
            " FROM outbox ORDER BY seq DESC LIMIT 1"),
        1);
}

CASE(test_repeated_reply_has_all_fields_of_the_original)
{
    reply.m.payload = "{\"open\":1}";
    reply.m.payload_len = 10;
    reply.m.is_text = 1;
    reply.m.type = "com.example.opened";
    reply.m.content_type = "application/json";
    reply.m.headers = "{\"subject\":\"valve\"}";
    reply.m.key = "valve-1";
    reply.m.key_version = 7;
    reply.m.dest = "main";
    reply.m.ttl_ms = 60000;
    reply.m.priority = 2;
    reply.m.retain = 1;
    serve(w);
    ask(w, "1", "re/1", "c-1");
    assert_int_equal(outbox_rows(w), 2);
    assert_int_equal(
        temp_db_get(&w->t,
            "SELECT count(*) FROM (SELECT DISTINCT id, topic, typeof(payload),"
            " payload, type, content_type, headers, key, key_version, dest,"
            " ttl_ms, priority, retain, coalesce FROM outbox"
            " WHERE type NOT NULL AND content_type NOT NULL AND key NOT NULL"
            "  AND key_version = 7 AND dest = 'main' AND ttl_ms = 60000"
            "  AND priority = 2 AND retain = 1 AND typeof(payload) = 'text'"
            "  AND headers ->> 'subject' = 'valve')"),
        1);
}

CASE(test_stored_reply_keeps_its_coalesce_value)
{
    reply.m.coalesce = "answer";
    serve(w);
    assert_int_equal(
        temp_db_get(&w->t, "SELECT reply ->> 'coalesce' = 'answer' FROM inbox"),
        1);
}

CASE(test_only_the_last_of_several_replies_is_stored)
{
    const struct postbag_message first = {
        .struct_size = sizeof(first), .payload = "wait", .payload_len = 4};
    const struct postbag_message last = {.struct_size = sizeof(last)};
    const struct postbag_command cmd = {
        .struct_size = sizeof(cmd), .response_topic = "re/1", .arrival = 1};
    struct postbag_writer *writer;

    ask(w, "1", "re/1", "c-1");
    assert_ok(
        postbag__writer_open(&writer, w->t.db.handle, &w->port, NULL, NULL));
    writer->reply_topics = "re/#";
    temp_db_run(&w->t, "BEGIN IMMEDIATE");
    assert_ok(postbag_reply(writer, &cmd, &first, NULL));
    assert_ok(postbag_reply(writer, &cmd, &last, NULL));
    temp_db_run(&w->t, "COMMIT");
    postbag_writer_close(writer);
    assert_int_equal(temp_db_get(&w->t, "SELECT result = x'' FROM inbox"), 1);
}

CASE(test_reply_is_not_repeated_if_it_was_too_long_to_store)
{
    static const char longest[POSTBAG_RESULT_MAX + 1];

    assert_ok(postbag__schema_ensure(&w->t.db, 2 * POSTBAG_RESULT_MAX));
    reply.m.payload = longest;
    reply.m.payload_len = sizeof(longest);
    serve(w);
    assert_int_equal(outbox_rows(w), 1);
    ask(w, "1", "re/1", "c-1");
    assert_int_equal(outbox_rows(w), 1);
    assert_int_equal(temp_db_get(&w->t,
                         "SELECT result IS NULL AND reply IS NULL FROM inbox"),
        1);
}

CASE(test_reply_is_not_stored_if_the_handler_asks_for_a_retry)
{
    reply.outcome = POSTBAG_RETRY;
    serve(w);
    ask(w, "1", "re/1", "c-1");
    assert_int_equal(outbox_rows(w), 0);
    assert_int_equal(
        temp_db_get(&w->t, "SELECT count(*) FROM inbox WHERE result NOT NULL"),
        0);
}

/*
 * A duplicate of a command that has not run yet gets no reply of its own. The
 * handler will send the only reply.
 */
CASE(test_duplicate_gets_no_reply_before_the_command_is_done)
{
    ask(w, "1", "re/1", "c-1");
    ask(w, "1", "re/1", "c-1");
    assert_int_equal(outbox_rows(w), 0);
    assert_int_equal(world_run_one(w), 1);
    assert_int_equal(outbox_rows(w), 1);
}

CASE(test_duplicate_without_an_allowed_response_topic_gets_no_reply)
{
    serve(w);
    ask(w, "1", "elsewhere", "c-1");
    ask(w, "1", NULL, "c-1");
    assert_int_equal(outbox_rows(w), 1);
    assert_int_equal(temp_db_get(&w->t, "SELECT seen FROM inbox"), 3);
    assert_int_equal(w->shared.meter.replies_dropped.count, 1);
}

CASE(test_repeated_reply_that_cannot_be_put_is_counted_as_dropped)
{
    serve(w);
    temp_db_run(&w->t, "CREATE TRIGGER broken BEFORE INSERT ON outbox BEGIN"
                       " SELECT RAISE(ABORT, 'broken'); END");
    ask(w, "1", "re/1", "c-1");
    assert_int_equal(outbox_rows(w), 1);
    assert_int_equal(w->shared.meter.replies_dropped.count, 1);
}

CASE(test_reply_is_not_repeated_if_reply_topics_is_empty)
{
    serve(w);
    w->again_topics = "";
    world_restart(w);
    ask(w, "1", "re/1", "c-1");
    assert_int_equal(outbox_rows(w), 1);
}

/*
 * A duplicate is acknowledged even if the outbox has no space for its reply.
 * Otherwise the broker would redeliver it for ever.
 */
CASE(test_duplicate_is_accepted_even_if_the_outbox_has_no_room_for_its_reply)
{
    serve(w);
    temp_db_run(&w->t, "CREATE TRIGGER full BEFORE INSERT ON outbox BEGIN"
                       " SELECT RAISE(ABORT, 'postbag: outbox is full'); END");
    ask(w, "1", "re/1", "c-1");
    assert_int_equal(outbox_rows(w), 1);
    assert_int_equal(temp_db_get(&w->t, "SELECT seen FROM inbox"), 2);
    assert_int_equal(temp_db_get(&w->t, "SELECT count(*) FROM inbox_reply"), 1);
}

/*
 * The test's trigger rolls back the whole transaction when the receiver puts the
 * repeated reply. The receiver must then stop and return an error.
 *
 * If it went on, it would store the command for the second consumer, "b". That
 * write would be outside any transaction, and so would commit by itself.
 */
CASE(test_duplicate_is_not_acknowledged_if_its_reply_causes_a_rollback)
{
    const struct postbag_property p[] = {{"id", "1"}};
    const struct postbag_frame f = {.topic = "cmd/a",
        .response_topic = "re/1",
        .correlation = "c-1",
        .correlation_len = 3,
        .properties = p,
        .property_count = 1};

    serve(w);
    temp_db_run(&w->t, "CREATE TRIGGER gone BEFORE INSERT ON outbox BEGIN"
                       " SELECT RAISE(ROLLBACK, 'gone'); END");
    world_add(w, "b", "cmd/+", answer, &reply);
    assert_true(postbag__receiver_accept(w->receiver, 1, &f) < 0);
    assert_int_equal(temp_db_get(&w->t, "SELECT sum(seen) FROM inbox"), 1);
}

int main(void)
{
    return run_cases();
}
