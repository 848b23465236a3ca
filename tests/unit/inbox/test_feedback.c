/* SPDX-License-Identifier: MIT */
/*
 * Tests feedback loops, in which a device receives its own messages as commands.
 * The mock broker sends each published message back to the device.
 */
#include "command_fixture.h"

#define CASE(name) CASE_OF(set_up, tear_down, struct engine_fixture *d, name)

static struct {
    int puts; /* messages put by each run of the handler */
    /* If nonzero, each run of the handler puts a different payload. */
    int is_counting;
    /* The response topic of the messages that the broker sends back. */
    const char *response_topic;
    /* How many of the published messages the broker has sent back. */
    size_t echoed;
} loop;

static enum postbag_outcome publish(
    void *ctx, const struct postbag_command *cmd, struct postbag_writer *w)
{
    struct engine_fixture *d = ctx;
    char text[24];
    struct postbag_message m = {
        .struct_size = sizeof(m), .topic = "cmd/a", .payload = text};

    (void)cmd;
    d->handled++;
    m.payload_len = (size_t)snprintf(
        text, sizeof(text), "%d", loop.is_counting ? d->handled : 0);
    for (int i = 0; i < loop.puts; i++)
        assert_ok(postbag_put(w, &m, NULL));
    return POSTBAG_DONE;
}

static void echo(struct engine_fixture *d)
{
    step_ms(d, 10);
    for (; loop.echoed < d->out->count; loop.echoed++) {
        const struct fake_sent *s = &d->out->sent[loop.echoed];
        const struct postbag_property id = {"id", s->id};
        const struct postbag_frame f = {.topic = s->topic,
            .payload = s->payload,
            .payload_len = s->payload_len,
            .response_topic = loop.response_topic,
            .properties = &id,
            .property_count = s->id[0] != '\0'};

        assert_ok(deliver_frame(d, &f));
    }
}

static void open_loop(struct engine_fixture *d, postbag_handler handler,
    int puts, int is_counting)
{
    memset(&loop, 0, sizeof(loop));
    loop.puts = puts;
    loop.is_counting = is_counting;
    d->c.inbox_loop_limit = 16;
    open_with_consumer(d, "cmd/#", handler);
}

/*
 * Delivers one command, and keeps sending the handler's messages back as new
 * commands. Returns how often the handler ran before the engine ended that loop.
 */
static int run_loop(struct engine_fixture *d)
{
    assert_ok(deliver_as(d, "cmd/a", "1"));
    for (int i = 0; i < 25; i++) {
        work_all(d);
        echo(d);
    }
    assert_int_equal(
        sql_get(d->t.app, "SELECT count(*) FROM inbox WHERE state = 'due'"), 0);
    return d->handled;
}

static int64_t dead_in_a_loop(struct engine_fixture *d)
{
    return sql_get(d->t.app, "SELECT count(*) FROM inbox WHERE state = 'dead'"
                             " AND error LIKE 'feedback loop%%'");
}

/*
 * inbox_loop_limit is 16, and the handler runs 18 times. The first run is for the
 * original command. The next 16 use up the limit. The last run exceeds the limit,
 * so the message that it puts becomes a dead command when it comes back.
 */
CASE(test_feedback_loop_ends_at_inbox_loop_limit)
{
    open_loop(d, publish, 1, 1);
    assert_int_equal(run_loop(d), 1 + 16 + 1);
    assert_int_equal(dead_in_a_loop(d), 1);
    assert_int_equal(stats(d).feedback_loops.count, 1);
    assert_int_equal(times_logged("gets our own output as a command"), 1);
}

CASE(test_feedback_loop_is_ended_sooner_if_its_payload_never_changes)
{
    open_loop(d, publish, 1, 0);
    assert_int_equal(run_loop(d), 1 + 16 / 8 + 1);
    assert_int_equal(dead_in_a_loop(d), 1);
}

CASE(test_feedback_loop_is_ended_even_if_its_commands_have_no_ids)
{
    d->c.envelope = "raw";
    d->c.no_identity = "unprotected";
    open_loop(d, publish, 1, 1);
    assert_int_equal(run_loop(d), 1 + 16 + 1);
    assert_int_equal(dead_in_a_loop(d), 1);
}

/*
 * Each run of the handler puts two messages, so the loop branches. All branches
 * share one limit of 16. If each branch had its own limit, the handler could run
 * 2^16 times.
 */
CASE(test_loop_that_doubles_its_messages_on_each_run_is_ended)
{
    open_loop(d, publish, 2, 1);
    assert_in_range(run_loop(d), 16, 100);
    assert_true(dead_in_a_loop(d) > 1);
}

CASE(test_command_with_the_payload_of_a_sent_message_is_not_taken_for_a_loop)
{
    open_loop(d, publish, 1, 0);
    for (int i = 0; i < 10; i++) {
        const char text[] = {(char)('a' + i), '\0'};
        const struct postbag_property id = {"id", text};
        const struct postbag_frame f = {.topic = "cmd/a",
            .payload = "0",
            .payload_len = 1,
            .properties = &id,
            .property_count = 1};

        assert_ok(deliver_frame(d, &f));
        work_all(d);
    }
    assert_int_equal(d->handled, 10);
    assert_int_equal(times_logged("our own output"), 0);
}

CASE(test_feedback_loop_is_ended_if_the_consumer_pulls_its_commands)
{
    struct postbag_command cmd = {.struct_size = sizeof(cmd)};
    struct postbag_writer *w = open_writer(d, NULL);

    open_loop(d, NULL, 1, 0);
    assert_ok(deliver_as(d, "cmd/a", "1"));
    for (int i = 0; i < 10; i++) {
        assert_ok(postbag_begin(w));
        if (postbag_inbox_next(w, "a", &cmd) == POSTBAG_OK) {
            (void)publish(d, &cmd, w);
            assert_ok(postbag_inbox_done(w, cmd.arrival));
        }
        assert_ok(postbag_commit(w));
        postbag_wake(d->p);
        echo(d);
    }
    postbag_writer_close(w);
    assert_int_equal(d->handled, 1 + 16 / 8 + 1);
    assert_int_equal(dead_in_a_loop(d), 1);
}

CASE(test_own_health_message_is_not_given_to_consumers_with_wildcard_filters)
{
    d->c.health_topic = "gw/health";
    d->c.no_identity = "unprotected";
    open_logged(d);
    assert_ok(postbag_on(d->p, "all", "gw/#", NULL, NULL));
    assert_ok(postbag_on(d->p, "exact", "gw/health", NULL, NULL));
    step_ms(d, 2000);
    assert_ok(deliver(d, "gw/health", "{}"));
    assert_ok(deliver(d, "gw/other", "{}"));
    assert_string_equal(
        inbox(d, "consumer, topic"), "exact|gw/health all|gw/other");
}

CASE(test_own_health_message_that_comes_back_is_logged_once)
{
    d->c.health_topic = "gw/health";
    open_with_consumer(d, "gw/#", NULL);
    assert_ok(deliver(d, "gw/health", "{}"));
    assert_ok(deliver(d, "gw/health", "{}"));
    assert_string_equal(inbox(d, "topic"), "");
    assert_int_equal(times_logged("our own health message comes back"), 1);
}

CASE(test_command_that_is_dead_because_of_a_loop_gets_no_reply)
{
    d->c.reply_dead = 1;
    d->c.reply_topics = "#";
    open_loop(d, publish, 1, 0);
    loop.response_topic = "cmd/a";
    assert_int_equal(run_loop(d), 1 + 16 / 8 + 1);
    assert_int_equal(d->out->count, d->handled);
}

static enum postbag_outcome reply(
    void *ctx, const struct postbag_command *cmd, struct postbag_writer *w)
{
    const struct postbag_message m = {.struct_size = sizeof(m)};

    (void)ctx;
    assert_ok(postbag_reply(w, cmd, &m, NULL));
    return POSTBAG_DONE;
}

CASE(test_duplicate_command_gets_no_reply_on_the_topic_that_it_arrived_on)
{
    struct postbag_frame f = {.topic = "cmd/a",
        .properties = &(const struct postbag_property){"id", "1"},
        .property_count = 1,
        .response_topic = "re/1"};

    d->c.reply_topics = "#";
    open_with_consumer(d, "cmd/#", reply);
    assert_ok(deliver_frame(d, &f));
    work_all(d);
    f.response_topic = "cmd/a";
    assert_ok(deliver_frame(d, &f));
    f.response_topic = "re/2";
    assert_ok(deliver_frame(d, &f));
    step_ms(d, 10);
    assert_string_equal(fake_topics(d->out, 0), "re/1 re/2");
}

static void arrive_with_sequence(
    struct engine_fixture *d, const char *stream, int count)
{
    char sequence[60];
    const struct postbag_property p[] = {{"id", "1"}, {"sequence", sequence}};
    const struct postbag_frame f = {
        .topic = "cmd/a", .properties = p, .property_count = COUNT(p)};

    (void)snprintf(sequence, sizeof(sequence), "%.32s-%020d", stream, 1);
    for (int i = 0; i < count; i++)
        assert_ok(deliver_frame(d, &f));
}

/*
 * The engine cannot end a feedback loop that passes through another program, but it
 * can warn of one. A command that carries the device's own stream id began as a
 * message of this device. The engine logs the warning when many such commands
 * arrive.
 */
CASE(test_engine_warns_of_a_loop_when_many_of_its_own_messages_come_back)
{
    open_with_consumer(d, "cmd/#", NULL);
    arrive_with_sequence(d, "of another device", 256);
    assert_int_equal(times_logged("feedback loop"), 0);
    arrive_with_sequence(d,
        sql_text(d->t.app,
            "SELECT lower(hex(value)) FROM outbox_meta WHERE key = 'stream'"),
        260);
    assert_int_equal(times_logged("feedback loop"), 1);
}

int main(void)
{
    return run_cases();
}
