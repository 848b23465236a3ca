/* SPDX-License-Identifier: MIT */
/*
 * With the option reply_dead, the transaction that makes a command dead also puts a
 * reply to its sender. The command becomes dead even if that reply cannot be
 * stored.
 */
#include "inbox_script.h"

#include "inbox/inbox_repair.h"
#include "outbox/limit_store.h"
#include "unit.h"

#define CASE(name) CASE_OF(set_up_asked, tear_down, struct inbox_world *w, name)

static int set_up_asked(void **state)
{
    int err = set_up(state);
    struct inbox_world *w = *state;

    w->reply_dead = 1;
    world_restart(w);
    return err;
}

/* Delivers a request that expires after expiry_s seconds, or never if that is 0. */
static void ask(struct inbox_world *w, const char *id,
    const char *response_topic, uint32_t expiry_s)
{
    const struct postbag_property p[] = {{"id", id},
        {"traceparent", "00-aa-bb-01"}, {"tracestate", "v=\"1\""},
        {"correlationid", "order-5"}, {"baggage", "secret"}};
    const struct postbag_frame f = {.topic = "cmd/a",
        .payload = "go",
        .payload_len = 2,
        .response_topic = response_topic,
        .correlation = "c-1",
        .correlation_len = 3,
        .properties = p,
        .property_count = sizeof(p) / sizeof(p[0]),
        .expiry_s = expiry_s};

    assert_ok(postbag__receiver_accept(w->receiver, w->generation, &f));
}

static int64_t outbox_rows(struct inbox_world *w)
{
    return temp_db_get(&w->t, "SELECT count(*) FROM outbox");
}

/*
 * Asserts that the command is dead, and that the outbox holds exactly one message.
 * That message must be an empty reply, with the header `status` and the command's
 * correlation and trace headers.
 */
static void expect_told(struct inbox_world *w, const char *status)
{
    char sql[600];

    (void)snprintf(sql, sizeof(sql),
        "SELECT count(*) FROM outbox WHERE topic = 're/1' AND payload = x''"
        " AND key IS NULL AND NOT retain AND (SELECT json_group_object(key,"
        "  value) FROM (SELECT key, value FROM json_each(headers) ORDER BY key)"
        " ) = json_object('causationid', '1', 'correlation_data', 'c-1',"
        " 'correlationid', 'order-5', 'status', '%s',"
        " 'traceparent', '00-aa-bb-01', 'tracestate', 'v=\"1\"')",
        status);
    assert_int_equal(outbox_rows(w), 1);
    if (temp_db_get(&w->t, sql) != 1)
        fail_msg("the outbox lacks the expected reply with status %s", status);
    assert_int_equal(in_state(w, "dead"), 1);
    assert_int_equal(temp_db_get(&w->t, "SELECT result IS NULL AND reply IS"
                                        " NULL AND payload NOT NULL FROM"
                                        " inbox"),
        1);
}

CASE(test_rejected_command_gets_a_failure_reply)
{
    const struct postbag_port *port = postbag_linux_port();

    /* The handler's own message is rolled back, but the reply is committed. */
    script.put = 1;
    script.outcome = POSTBAG_REJECT;
    ask(w, "1", "re/1", 0);
    assert_int_equal(world_run_one(w), 1);
    expect_told(w, "rejected");
    assert_int_equal(effects(w), 0);
    /* The relay is woken, and knows that the reply is on disk. */
    assert_int_equal(port->wait(port->ctx, w->shared.wake, 0), POSTBAG_WOKEN);
    assert_int_equal(postbag__is_durable(&w->shared, 1), 1);
}

CASE(test_failure_reply_is_sent_only_after_the_last_attempt)
{
    script.outcome = POSTBAG_RETRY;
    ask(w, "1", "re/1", 0);
    for (int i = 0; i < WORLD_MAX_ATTEMPTS; i++) {
        assert_int_equal(outbox_rows(w), 0);
        assert_int_equal(world_run_one(w), 1);
        world_pass_ms(w, 4 * WORLD_RETRY_BASE_MS);
    }
    expect_told(w, "failed");
}

CASE(test_crashing_command_gets_a_failure_reply)
{
    char sql[100];

    ask(w, "1", "re/1", 0);
    (void)snprintf(
        sql, sizeof(sql), "UPDATE inbox SET attempts = %d", WORLD_MAX_ATTEMPTS);
    temp_db_run(&w->t, sql);
    assert_int_equal(world_run_one(w), 1);
    assert_int_equal(script.ran, 0);
    expect_told(w, "failed");
}

CASE(test_expired_command_gets_a_failure_reply)
{
    ask(w, "1", "re/1", 10);
    world_pass_ms(w, 10000);
    assert_int_equal(world_run_one(w), 1);
    expect_told(w, "expired");
}

CASE(test_failure_reply_needs_option_reply_dead_and_an_allowed_response_topic)
{
    script.outcome = POSTBAG_REJECT;
    ask(w, "1", NULL, 0);
    assert_int_equal(world_run_one(w), 1);
    ask(w, "2", "elsewhere", 0);
    assert_int_equal(world_run_one(w), 1);
    w->reply_dead = 0;
    world_restart(w);
    ask(w, "3", "re/1", 0);
    assert_int_equal(world_run_one(w), 1);
    assert_int_equal(in_state(w, "dead"), 3);
    assert_int_equal(outbox_rows(w), 0);
}

/* ---- after the command is dead ------------------------------------------ */

CASE(test_failure_reply_is_repeated_for_a_duplicate)
{
    script.outcome = POSTBAG_REJECT;
    w->again_topics = "re/#";
    world_restart(w);
    ask(w, "1", "re/1", 0);
    assert_int_equal(world_run_one(w), 1);
    temp_db_run(&w->t, "UPDATE inbox_dead_reply SET reason = 'no \"valve\"'");
    ask(w, "1", "re/1", 0);
    assert_int_equal(world_run_one(w), 0);
    assert_int_equal(script.ran, 1);
    assert_int_equal(outbox_rows(w), 2);
    assert_int_equal(
        temp_db_get(&w->t,
            "SELECT count(*) FROM outbox a, outbox b WHERE a.seq < b.seq"
            " AND a.id = b.id AND a.topic = b.topic AND b.headers ->> 'status' "
            "= 'rejected'"
            " AND b.headers ->> 'reason' = 'no \"valve\"'"
            " AND b.headers ->> 'correlation_data' = 'c-1'"),
        1);
}

/* An older release may have requeued the command, and let it die again. */
CASE(test_failure_reply_of_an_earlier_death_is_not_repeated)
{
    script.outcome = POSTBAG_REJECT;
    w->again_topics = "re/#";
    world_restart(w);
    ask(w, "1", "re/1", 0);
    assert_int_equal(world_run_one(w), 1);
    temp_db_run(&w->t, "UPDATE inbox SET processed_ms = processed_ms + 1");
    ask(w, "1", "re/1", 0);
    expect_told(w, "rejected");
}

static enum postbag_outcome answer(
    void *ctx, const struct postbag_command *cmd, struct postbag_writer *w)
{
    const struct postbag_message m = {
        .struct_size = sizeof(m), .payload = "ok", .payload_len = 2};

    (void)ctx;
    assert_ok(postbag_reply(w, cmd, &m, NULL));
    return POSTBAG_DONE;
}

CASE(test_requeued_command_sends_its_reply_after_the_failure_reply)
{
    const struct postbag_inbox_choice all = {
        .struct_size = sizeof(all), .consumer = "a"};
    int64_t count;

    script.outcome = POSTBAG_REJECT;
    ask(w, "1", "re/1", 0);
    assert_int_equal(world_run_one(w), 1);
    expect_told(w, "rejected");
    assert_ok(postbag__inbox_requeue(&w->t.db, &all, &count));
    w->consumers.list[0].handler = answer;
    assert_int_equal(world_run_one(w), 1);
    assert_int_equal(in_state(w, "done"), 1);
    assert_int_equal(
        temp_db_get(&w->t, "SELECT count(*) FROM outbox WHERE topic = 're/1'"
                           " AND payload = x'6f6b'"
                           " AND headers ->> 'status' IS NULL"),
        1);
}

/* ---- replies that cannot be put ----------------------------------------- */

CASE(test_failure_reply_waits_in_the_inbox_if_the_outbox_is_full)
{
    const struct limits limits = {.max_rows = 1};

    temp_db_run(&w->t, "INSERT INTO outbox(topic, payload) VALUES ('t', '')");
    assert_ok(postbag__limits_set(&w->t.db, &limits));
    script.outcome = POSTBAG_REJECT;
    ask(w, "1", "re/1", 0);
    assert_int_equal(world_run_one(w), 1);
    assert_int_equal(in_state(w, "dead"), 1);
    assert_int_equal(outbox_rows(w), 1);
    assert_int_equal(temp_db_get(&w->t, "SELECT count(*) FROM inbox_reply"), 1);
}

/*
 * The test's trigger rolls back the whole transaction when the reply is put. That
 * also undoes the change of the command's state to `dead`. The worker then marks
 * the command dead again, this time without a reply.
 */
CASE(test_command_is_dead_even_if_its_failure_reply_causes_a_rollback)
{
    temp_db_run(&w->t, "CREATE TRIGGER gone BEFORE INSERT ON outbox BEGIN"
                       " SELECT RAISE(ROLLBACK, 'gone'); END");
    script.outcome = POSTBAG_REJECT;
    ask(w, "1", "re/1", 0);
    assert_int_equal(world_run_one(w), 1);
    assert_int_equal(in_state(w, "dead"), 1);
    expect_error(w, "rejected");
    assert_int_equal(temp_db_get(&w->t, "SELECT attempts FROM inbox"), 1);
    assert_int_equal(outbox_rows(w), 0);
    assert_int_equal(w->shared.meter.replies_dropped.count, 1);
    assert_int_equal(world_run_one(w), 0);
}

int main(void)
{
    return run_cases();
}
