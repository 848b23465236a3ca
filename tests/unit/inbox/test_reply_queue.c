/* SPDX-License-Identifier: MIT */
/*
 * If the outbox is full, postbag_reply_or_keep keeps a reply in the table
 * inbox_reply. These tests check how the engine later moves such replies to the
 * outbox.
 */
#include "command_fixture.h"

#define CASE(name) CASE_OF(set_up, close_all, struct engine_fixture *d, name)

static struct postbag_writer *puller;

/*
 * Fills the outbox with bulk messages. The relay sends none of them until the test
 * calls postbag_allow_bulk().
 */
static void fill_outbox(struct engine_fixture *d)
{
    d->c.max_rows = 8;
    d->c.bulk_hours = "never";
    for (int i = 0; i < 8; i++)
        put(d);
    puller = open_writer(d, "#");
}

static int close_all(void **state)
{
    postbag_writer_close(puller);
    return tear_down(state);
}

/*
 * Adds a command with the response topic `topic`, replies with `m`, and marks the
 * command done. Returns the result of postbag_reply_or_keep. The caller must have
 * begun a transaction.
 */
static int answer(const char *topic, const struct postbag_message *m)
{
    struct postbag_command cmd = {.struct_size = sizeof(cmd),
        .consumer = "a",
        .topic = "cmd/a",
        .response_topic = topic};
    int err;

    assert_ok(postbag_inbox_add(puller, &cmd, 0));
    assert_ok(postbag_inbox_next(puller, "a", &cmd));
    err = postbag_reply_or_keep(puller, &cmd, m);
    assert_ok(postbag_inbox_done(puller, cmd.arrival));
    return err;
}

static void keep(const char *topic, size_t bytes)
{
    static const char zeros[2000];
    const struct postbag_message m = {
        .struct_size = sizeof(m), .payload = zeros, .payload_len = bytes};

    assert_ok(postbag_begin(puller));
    assert_ok(answer(topic, &m));
    assert_ok(postbag_commit(puller));
}

static int64_t kept(struct engine_fixture *d)
{
    return sql_get(d->t.app, "SELECT count(*) FROM inbox_reply");
}

/*
 * Lets the relay send the eight bulk messages that fill the outbox. Returns the
 * topics of the replies that it sends after them.
 */
static const char *send_all(struct engine_fixture *d)
{
    postbag_allow_bulk(d->p, 1, 3600);
    step_ms(d, 20000);
    return fake_topics(d->out, 8);
}

CASE(test_engine_without_consumers_sends_waiting_replies_once_they_fit)
{
    fill_outbox(d);
    open_engine(d);
    assert_ok(postbag_queue_kept_replies(d->p));
    keep("re/1", 1);
    keep("re/2", 1);
    step_ms(d, 5000);
    assert_int_equal(kept(d), 2);
    assert_int_equal(postbag_queue_kept_replies(d->p), POSTBAG_ESTATE);
    assert_int_equal(postbag_queue_kept_replies(NULL), POSTBAG_EINVAL);
    assert_string_equal(send_all(d), "re/1 re/2");
}

/*
 * Stores two replies that wait for room in the outbox. Clears their column
 * is_allowed, as if plain SQL had stored them. The engine must therefore check
 * their topics against its option reply_topics before it sends them.
 */
static void keep_unchecked(struct engine_fixture *d)
{
    keep("other/1", 1);
    keep("re/2", 1);
    sql_run(d->t.app, "UPDATE inbox_reply SET is_allowed = 0");
}

CASE(test_waiting_reply_to_a_forbidden_topic_is_dropped_and_logged)
{
    fill_outbox(d);
    d->c.reply_topics = "re/#";
    open_with_consumer(d, "cmd/#", NULL);
    keep_unchecked(d);
    assert_string_equal(send_all(d), "re/2");
    assert_has(lines, "gets no reply on other/1");
    assert_int_equal(kept(d), 0);
}

/*
 * This engine's reply_topics forbids the topics of the two waiting replies. But
 * the replies belong to a consumer in another engine, whose reply_topics may allow
 * them. So this engine must not drop them.
 */
CASE(test_engine_without_consumers_does_not_drop_replies_to_forbidden_topics)
{
    fill_outbox(d);
    open_engine(d);
    assert_ok(postbag_queue_kept_replies(d->p));
    keep_unchecked(d);
    assert_string_equal(send_all(d), "");
    assert_int_equal(kept(d), 2);
}

CASE(test_reply_that_can_never_be_put_does_not_block_later_replies)
{
    const struct postbag_message unknown_dest = {
        .struct_size = sizeof(unknown_dest), .dest = "nowhere"};

    fill_outbox(d);
    d->c.max_payload = 1000;
    open_with_consumer(d, "cmd/#", NULL);
    keep("re/large", 1);
    assert_ok(postbag_begin(puller));
    assert_ok(answer("re/nowhere", &unknown_dest));
    assert_ok(postbag_commit(puller));
    keep("re/good", 1);
    sql_run(d->t.app,
        "UPDATE inbox_reply SET payload = zeroblob(1001) WHERE n = 1");
    assert_string_equal(send_all(d), "re/good");
    assert_int_equal(times_logged("gets no reply on"), 2);
    assert_int_equal(stats(d).replies_dropped.count, 2);
}

CASE(test_invalid_reply_is_refused_even_if_the_outbox_is_full)
{
    static const char zeros[1001];
    struct postbag_message m = {.struct_size = sizeof(m)};

    fill_outbox(d);
    d->c.max_payload = 1000;
    open_with_consumer(d, "cmd/#", NULL);
    keep("re/good", 1000);
    assert_ok(postbag_begin(puller));
    m.priority = 4;
    assert_int_equal(answer("re/priority", &m), POSTBAG_EINVAL);
    m.priority = 0;
    m.payload = zeros;
    m.payload_len = sizeof(zeros);
    assert_int_equal(answer("re/large", &m), POSTBAG_ETOOBIG);
    assert_ok(postbag_commit(puller));
    assert_int_equal(kept(d), 1);
}

CASE(test_postbag_reply_or_keep_fails_outside_a_transaction)
{
    const struct postbag_message m = {.struct_size = sizeof(m)};
    const struct postbag_command cmd = {
        .struct_size = sizeof(cmd), .response_topic = "re/2"};

    fill_outbox(d);
    open_with_consumer(d, "cmd/#", NULL);
    keep("re/1", 1);
    assert_int_equal(postbag_reply_or_keep(puller, &cmd, &m), POSTBAG_ENOTXN);
    assert_int_equal(postbag_reply_or_keep(puller, NULL, &m), POSTBAG_EINVAL);
    assert_int_equal(postbag_reply_or_keep(puller, &cmd, NULL), POSTBAG_EINVAL);
    assert_int_equal(kept(d), 1);
}

/*
 * A reply to a cloud service (here an RPC response) is urgent by default. But it
 * gets its priority only when it moves to the outbox, so it waits with priority 0.
 * Even so, it must overtake an older bulk reply that is also waiting.
 */
CASE(test_reply_to_a_cloud_service_overtakes_waiting_bulk_replies)
{
    fill_outbox(d);
    /* Raise the limit, so that an urgent message fits but bulk does not. */
    d->c.max_rows = 9;
    open_with_consumer(d, "cmd/#", NULL);
    keep("re/1", 1);
    keep("v1/devices/me/rpc/response/7", 0);
    step_ms(d, 6000);
    assert_string_equal(fake_topics(d->out, 0), "v1/devices/me/rpc/response/7");
    assert_int_equal(kept(d), 1);
}

CASE(test_many_replies_that_wait_for_room_are_sent_in_order)
{
    const struct postbag_message m = {.struct_size = sizeof(m)};
    char topic[24];

    fill_outbox(d);
    open_with_consumer(d, "cmd/#", NULL);
    assert_ok(postbag_begin(puller));
    for (int i = 0; i < 70; i++) {
        (void)snprintf(topic, sizeof(topic), "re/%d", i);
        assert_ok(answer(topic, &m));
    }
    assert_ok(postbag_commit(puller));
    step_ms(d, 6000);
    (void)send_all(d);
    assert_int_equal(d->out->count, 8 + 70);
    for (int i = 0; i < 70; i++)
        assert_int_equal(strtol(d->out->sent[8 + i].topic + 3, NULL, 10), i);
}

CASE(test_replies_to_duplicate_commands_cannot_fill_the_inbox)
{
    static const char zeros[300];
    const struct postbag_message m = {
        .struct_size = sizeof(m), .payload = zeros, .payload_len = 300};
    struct postbag_command cmd = {.struct_size = sizeof(cmd)};
    const struct postbag_frame f = {.topic = "cmd/a",
        .properties = &(const struct postbag_property){"id", "1"},
        .property_count = 1,
        .response_topic = "re/1"};

    fill_outbox(d);
    d->c.reply_topics = "re/#";
    d->c.inbox_max_rows = 4000000000u;
    d->c.inbox_max_bytes = 2000;
    open_with_consumer(d, "cmd/#", NULL);
    assert_ok(deliver_frame(d, &f));
    assert_ok(postbag_begin(puller));
    assert_ok(postbag_inbox_next(puller, "a", &cmd));
    assert_ok(postbag_reply_or_keep(puller, &cmd, &m));
    assert_ok(postbag_inbox_done(puller, cmd.arrival));
    assert_ok(postbag_commit(puller));
    for (int i = 0; i < 10; i++)
        assert_ok(deliver_frame(d, &f));
    assert_int_equal(kept(d), 4);
    assert_ok(deliver_as(d, "cmd/a", "2"));
}

int main(void)
{
    return run_cases();
}
