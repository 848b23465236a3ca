/* SPDX-License-Identifier: MIT */
/*
 * Tests the field `name` of a command, postbag_reply_text, and the reason that the
 * sender gets when its command is rejected.
 */
#include "command_fixture.h"
#include "engine/postbag.h"
#include "inbox/inbox_errors.h"
#include "query/report_store.h"

#define CASE(name) \
    CASE_OF(set_up_replies, tear_down, struct engine_fixture *d, name)

/* The text that the handlers use as their reply, or as their reason to reject. */
static const char *text;
static char name[64];

static enum postbag_outcome replies(
    void *ctx, const struct postbag_command *cmd, struct postbag_writer *w)
{
    (void)ctx;
    (void)snprintf(name, sizeof(name), "%s", cmd->name);
    return postbag_reply_text(w, cmd, text);
}

static enum postbag_outcome rejects(
    void *ctx, const struct postbag_command *cmd, struct postbag_writer *w)
{
    (void)ctx;
    (void)w;
    return postbag_reject(cmd, text);
}

static enum postbag_outcome rejects_slowly(
    void *ctx, const struct postbag_command *cmd)
{
    (void)snprintf(name, sizeof(name), "%s", cmd->name);
    return rejects(ctx, cmd, NULL);
}

static enum postbag_outcome fails_in_sql(
    void *ctx, const struct postbag_command *cmd, struct postbag_writer *w)
{
    (void)ctx;
    assert_int_not_equal(sqlite3_exec(postbag_writer_db(w),
                             "DELETE FROM secrets", NULL, NULL, NULL),
        SQLITE_OK);
    if (strcmp(cmd->name, "reject") == 0)
        return POSTBAG_REJECT;
    assert_int_equal(postbag_reject(cmd, "not returned"), POSTBAG_REJECT);
    return POSTBAG_RETRY;
}

static int set_up_replies(void **state)
{
    int err = set_up(state);
    struct engine_fixture *d = *state;

    d->c.reply_topics = "res/#";
    d->c.reply_dead = 1;
    d->c.max_attempts = 1;
    d->c.keep_s = 3600;
    return err;
}

static void ask(
    struct engine_fixture *d, const char *topic, const char *response_topic)
{
    static int count;
    char id[16];

    (void)snprintf(id, sizeof(id), "%d", ++count);
    const struct postbag_property property = {"id", id};
    const struct postbag_frame f = {.topic = topic,
        .response_topic = response_topic,
        .properties = &property,
        .property_count = 1};

    assert_ok(deliver_frame(d, &f));
    work_all(d);
}

static void expect_last_reply(
    struct engine_fixture *d, const char *status, const char *reason)
{
    const char *last = "FROM outbox ORDER BY seq DESC LIMIT 1";

    assert_int_equal(sql_get(d->t.app, "SELECT length(payload) %s", last), 0);
    assert_string_equal(
        sql_text(d->t.app, "SELECT json_extract(headers, '$.status') %s", last),
        status);
    assert_string_equal(
        sql_text(d->t.app,
            "SELECT ifnull(json_extract(headers, '$.reason'), 'none') %s",
            last),
        reason);
}

CASE(test_command_name_is_derived_from_the_end_of_the_topic)
{
    static const char *const cases[][2] = {{"gw/gw1/cmd/dose", "dose"},
        {"gw/gw1/cmd/valve/open", "valve/open"}, {"gw/cmd/cmd/open", "open"},
        {"gw/gw1/cmd/a/cmd/b", "a/cmd/b"}, {"site/7/gw1/cmd/a/b", "a/b"},
        {"a/b/c", "c"}, {"alone", "alone"}, {"gw/gw1/cmd/", ""}};

    text = "";
    open_with_consumer(d, "#", replies);
    for (size_t i = 0; i < sizeof(cases) / sizeof(cases[0]); i++) {
        ask(d, cases[i][0], NULL);
        assert_string_equal(name, cases[i][1]);
    }
}

CASE(test_sender_learns_of_an_interrupted_slow_part_even_after_the_expiry)
{
    static const char *const cases[][2] = {
        {"attempts = 2", "failed"}, {"attempts = 1", "expired"}};

    d->c.max_attempts = 2;
    open_logged(d);
    assert_ok(postbag_on_slow(d->p, "a", "cmd/#", rejects_slowly, replies, d));
    step_ms(d, 2000);
    for (size_t i = 0; i < sizeof(cases) / sizeof(cases[0]); i++) {
        const struct postbag_property id = {"id", cases[i][1]};
        const struct postbag_frame f = {.topic = "cmd/a",
            .response_topic = "res/1",
            .properties = &id,
            .property_count = 1};
        char sql[300];

        assert_ok(deliver_frame(d, &f));
        (void)snprintf(sql, sizeof(sql),
            "UPDATE inbox SET %s, error = '" INBOX_CRASHED "', expires_ms = 1,"
            " mono_ms = 1 WHERE state = 'due'",
            cases[i][0]);
        assert_int_equal(sqlite3_exec(d->t.app, sql, NULL, NULL, NULL), 0);
        work_all(d);
        expect_last_reply(d, cases[i][1], "its work had begun; " INBOX_CRASHED);
    }
}

CASE(test_postbag_reply_text_fails_for_a_bad_reply_but_not_for_a_full_outbox)
{
    d->c.max_payload = 4;
    d->c.max_rows = 1;
    open_with_consumer(d, "cmd/#", replies);
    text = "too long";
    ask(d, "cmd/no-reply-wanted", NULL);
    ask(d, "cmd/too-large", "res/1");
    expect_last_reply(d, "failed", "the reply is larger than max_payload");
    text = "pong";
    ask(d, "cmd/forbidden", "elsewhere");
    ask(d, "cmd/full-outbox", "res/1");
    assert_string_equal(inbox(d, "group_concat(state)"), "done,dead,done,done");
    assert_int_equal(
        sql_get(d->t.app, "SELECT count(*) FROM inbox_reply WHERE is_allowed"),
        1);
    step_ms(d, 5000);
    assert_string_equal(
        sql_text(d->t.app, "SELECT payload FROM outbox WHERE seq = 2"), "pong");
}

static enum postbag_outcome puts_and_replies(
    void *ctx, const struct postbag_command *cmd, struct postbag_writer *w)
{
    int err = postbag_put_text(w, "evt", "");
    enum postbag_outcome outcome = replies(ctx, cmd, w);

    return err == POSTBAG_OK ? outcome : POSTBAG_RETRY;
}

CASE(test_own_put_without_room_uses_no_attempt_although_the_reply_was_kept)
{
    d->c.max_rows = 1;
    text = "pong";
    open_with_consumer(d, "cmd/#", puts_and_replies);
    ask(d, "cmd/fills-the-outbox", NULL);
    ask(d, "cmd/waits", "res/1");
    assert_string_equal(
        inbox(d, "group_concat(state || attempts)"), "done1,due0");
}

CASE(test_rejection_reason_reaches_the_sender_as_valid_short_text)
{
    static const char *const cases[][2] = {
        {"litres must be 0.1 to 100", "litres must be 0.1 to 100"},
        {"\"\\'} %s \xc3\xbc", "\"\\'} %s \xc3\xbc"},
        {"a\nb\x1b\xff\xef\xbf\xbf", "a?b?????"}, {"", "none"}, {NULL, "none"}};
    char reason[1000] = {0};
    char cut[POSTBAG_REASON_MAX] = {0};

    open_with_consumer(d, "cmd/#", rejects);
    for (size_t i = 0; i < sizeof(cases) / sizeof(cases[0]); i++) {
        text = cases[i][0];
        ask(d, "cmd/dose", "res/1");
        expect_last_reply(d, "rejected", cases[i][1]);
    }
    assert_string_equal(
        sql_text(d->t.app, "SELECT error FROM inbox WHERE arrival = 1"),
        cases[0][0]);
    /*
     * The reason is too long, and POSTBAG_REASON_MAX falls inside a two-byte UTF-8
     * character. The whole character must be cut off.
     */
    memset(reason, 'x', sizeof(reason) - 1);
    reason[POSTBAG_REASON_MAX - 1] = '\xc3';
    reason[POSTBAG_REASON_MAX] = '\xbc';
    memset(cut, 'x', sizeof(cut) - 1);
    text = reason;
    ask(d, "cmd/dose", "res/1");
    expect_last_reply(d, "rejected", cut);
}

CASE(test_sql_errors_and_retry_reasons_are_not_sent_to_the_sender)
{
    open_with_consumer(d, "cmd/#", fails_in_sql);
    ask(d, "cmd/reject", "res/1");
    expect_last_reply(d, "rejected", "none");
    ask(d, "cmd/retry", "res/1");
    expect_last_reply(d, "failed", "none");
}

CASE(test_postbag_on_slow_callback_can_reject_a_command_with_a_reason)
{
    open_logged(d);
    assert_ok(postbag_on_slow(d->p, "a", "cmd/#", rejects_slowly, replies, d));
    step_ms(d, 2000);
    text = "the valve is stuck";
    ask(d, "cmd/open", "res/1");
    assert_string_equal(name, "open");
    expect_last_reply(d, "rejected", text);
    assert_string_equal(inbox(d, "error"), text);
}

CASE(test_rejection_reason_is_sent_once_the_full_outbox_has_room)
{
    d->c.max_rows = 1;
    open_with_consumer(d, "cmd/#", rejects);
    put(d);
    text = "busy";
    ask(d, "cmd/dose", "res/1");
    assert_int_equal(sql_get(d->t.app, "SELECT count(*) FROM inbox_reply"), 1);
    step_ms(d, 10000);
    expect_last_reply(d, "rejected", "busy");
}

static void put_off(struct engine_fixture *d, const char *response_topic,
    struct postbag_put_off how)
{
    struct postbag_writer *w = open_writer(d, NULL);
    struct postbag_command cmd = {.struct_size = sizeof(cmd)};

    how.struct_size = sizeof(how);
    ask(d, "cmd/dose", response_topic);
    assert_ok(postbag_inbox_next(w, "a", &cmd));
    assert_string_equal(cmd.name, "dose");
    assert_ok(postbag_inbox_put_off(w, cmd.arrival, &how, NULL));
    postbag_writer_close(w);
    postbag_wake(d->p);
    step_ms(d, 10000);
}

CASE(test_postbag_inbox_put_off_sends_a_failure_reply_only_if_given_a_reason)
{
    const struct postbag_put_off reject = {
        .why = "private", .for_good = 1, .reason = "too\nmuch"};

    open_with_consumer(d, "cmd/#", NULL);
    put_off(d, "res/1", (struct postbag_put_off){.why = "a", .for_good = 1});
    put_off(d, NULL, reject);
    put_off(d, "elsewhere", reject);
    assert_int_equal(sql_get(d->t.app, "SELECT count(*) FROM outbox"), 0);
    put_off(d, "res/1", reject);
    expect_last_reply(d, "rejected", "too?much");
    put_off(d, "res/1",
        (struct postbag_put_off){.max_attempts = 1, .reason = "stuck"});
    expect_last_reply(d, "failed", "its work had begun; stuck");
    put_off(d, "res/1", (struct postbag_put_off){.reason = "later"});
    assert_int_equal(sql_get(d->t.app, "SELECT count(*) FROM outbox"), 2);
    assert_string_equal(inbox(d, "group_concat(error)"),
        "a,private,private,private,stuck,later");
}

static enum postbag_outcome rejects_as_named(
    void *ctx, const struct postbag_command *cmd, struct postbag_writer *w)
{
    (void)ctx;
    if (strcmp(cmd->name, "plainly") == 0)
        return POSTBAG_REJECT;
    assert_int_equal(postbag_reply_text(w, cmd, "\xff"), POSTBAG_REJECT);
    return strcmp(cmd->name, "by-a-bug") == 0 ? POSTBAG_REJECT
                                              : postbag_reject(cmd, NULL);
}

CASE(test_only_the_handlers_own_rejections_need_no_action)
{
    struct postbag_database counts = {0};

    open_with_consumer(d, "cmd/#", rejects_as_named);
    ask(d, "cmd/by-a-bug", "res/1");
    ask(d, "cmd/plainly", "res/1");
    ask(d, "cmd/after-a-bad-reply", "res/1");
    step_ms(d, 1000);
    assert_ok(postbag__dead_commands_read(&d->p->engine.db, &counts));
    assert_int_equal(counts.inbox_dead, 3);
    assert_int_equal(counts.inbox_answered, 2);
}

/* ---- expired commands ---- */

/* Lets a command expire, after `change` has set its other columns. */
static void expire(
    struct engine_fixture *d, const char *response_topic, const char *change)
{
    static int count;
    char buffer[200];

    (void)snprintf(buffer, sizeof(buffer), "late %d", ++count);
    const struct postbag_property id = {"id", buffer};
    const struct postbag_frame f = {.topic = "cmd/a",
        .response_topic = response_topic,
        .properties = &id,
        .property_count = 1};

    assert_ok(deliver_frame(d, &f));
    (void)snprintf(buffer, sizeof(buffer),
        "UPDATE inbox SET %s, expires_ms = 1, mono_ms = 1 WHERE state = 'due'",
        change);
    assert_int_equal(sqlite3_exec(d->t.app, buffer, NULL, NULL, NULL), 0);
    work_all(d);
}

static int64_t needing_action(struct engine_fixture *d)
{
    struct postbag_database counts = {0};

    step_ms(d, 1000);
    assert_ok(postbag__dead_commands_read(&d->p->engine.db, &counts));
    assert_int_equal(counts.inbox_expired, counts.inbox_dead);
    return counts.inbox_dead - counts.inbox_answered;
}

static void open_for_expiry(struct engine_fixture *d)
{
    text = "";
    d->c.max_attempts = 5;
    open_logged(d);
    assert_ok(postbag_on(d->p, "other", "other/#", replies, d));
    assert_ok(postbag_on(d->p, "a", "cmd/#", replies, d));
    step_ms(d, 2000);
}

static void ask_often(struct engine_fixture *d, const char *topic, int count)
{
    while (count-- > 0)
        ask(d, topic, NULL);
}

CASE(test_expired_command_needs_action_if_it_was_tried_or_got_no_reply)
{
    static const char *const cases[][2] = {{"res/1", "attempts = 0"},
        {NULL, "attempts = 0"}, {"forbidden", "attempts = 0"},
        {"res/1", "attempts = 1"}, {"res/1", "error = '" INBOX_CRASHED "'"}};

    open_for_expiry(d);
    for (size_t i = 0; i < COUNT(cases); i++) {
        expire(d, cases[i][0], cases[i][1]);
        assert_int_equal(needing_action(d), i);
        ask_often(d, "cmd/a", 4);
    }
}

CASE(test_expiries_need_action_while_three_are_among_a_consumers_last_ten)
{
    open_for_expiry(d);
    for (int i = 0; i < 3; i++) {
        assert_int_equal(needing_action(d), 0);
        expire(d, "res/1", "attempts = 0");
        ask_often(d, "other/a", 10);
    }
    ask_often(d, "cmd/a", 7);
    assert_int_equal(
        sqlite3_exec(d->t.app,
            "INSERT INTO inbox(consumer, id, state, error, received_ms)"
            " VALUES ('a', 'unseen', 'done', 'withdrawn', 1)",
            NULL, NULL, NULL),
        0);
    assert_int_equal(needing_action(d), 3);
    ask_often(d, "cmd/a", 1);
    assert_int_equal(needing_action(d), 0);
}

CASE(test_old_expiries_do_not_add_up_once_the_commands_between_are_deleted)
{
    open_for_expiry(d);
    expire(d, "res/1", "attempts = 0");
    assert_int_equal(
        sqlite3_exec(d->t.app,
            "INSERT INTO inbox(arrival, consumer, id, state, received_ms)"
            " VALUES (1001, 'a', 'later', 'done', 1)",
            NULL, NULL, NULL),
        0);
    expire(d, "res/1", "attempts = 0");
    expire(d, "res/1", "attempts = 0");
    assert_int_equal(needing_action(d), 0);
}

CASE(test_rejection_stays_within_the_buffer_of_a_hand_made_command)
{
    char bytes[POSTBAG_REASON_MAX + 2];
    const struct postbag_command cmd = {
        .struct_size = sizeof(cmd), .reason = bytes};

    (void)d;
    memset(bytes, 'x', sizeof(bytes));
    assert_int_equal(postbag_reject(&cmd, "no"), POSTBAG_REJECT);
    assert_string_equal(bytes, "no");
    assert_int_equal(bytes[POSTBAG_REASON_MAX + 1], 'x');
}

/* ---- larger than max_payload ---- */

#define OVERSIZED "payload is larger than max_payload"

static enum postbag_outcome retries_a_large_reply(
    void *ctx, const struct postbag_command *cmd, struct postbag_writer *w)
{
    const struct postbag_message m = {
        .struct_size = sizeof(m), .payload = "too long", .payload_len = 8};

    (void)ctx;
    assert_int_equal(postbag_reply(w, cmd, &m, NULL), POSTBAG_ETOOBIG);
    return POSTBAG_RETRY;
}

CASE(test_sender_learns_that_postbag_reply_has_refused_the_size)
{
    d->c.max_payload = 4;
    open_with_consumer(d, "cmd/#", retries_a_large_reply);
    ask(d, "cmd/list", "res/1");
    expect_last_reply(d, "failed",
        "the reply or another message is too large; see max_payload");
}

static void send_payload(struct engine_fixture *d, const char *id,
    const char *payload, struct postbag_frame f)
{
    const struct postbag_property p[] = {
        {"id", id}, {"partitionkey", "k"}, {"keyversion", "1"}};

    f.topic = "cmd/a";
    f.payload = payload;
    f.payload_len = strlen(payload);
    f.properties = p;
    f.property_count = id == NULL ? 0 : 3;
    assert_ok(deliver_frame(d, &f));
}

static const struct postbag_frame request = {.response_topic = "res/1"};

static void expect_counts(
    struct engine_fixture *d, int dead, int answered, int sent)
{
    struct postbag_database counts = {0};

    step_ms(d, 1000);
    assert_ok(postbag__dead_commands_read(&d->p->engine.db, &counts));
    assert_int_equal(counts.inbox_dead, dead);
    assert_int_equal(counts.inbox_answered, answered);
    assert_int_equal(sql_get(d->t.app, "SELECT count(*) FROM outbox"), sent);
}

CASE(test_oversized_command_and_its_repeat_get_the_same_answer)
{
    d->c.max_payload = 4;
    open_with_consumer(d, "cmd/#", NULL);
    for (int sent = 1; sent <= 2; sent++) {
        send_payload(d, "1", "too long", request);
        expect_counts(d, 1, 1, sent);
        expect_last_reply(d, "rejected", OVERSIZED);
    }
    assert_int_equal(
        sql_get(d->t.app, "SELECT count(DISTINCT id) FROM outbox"), 1);
}

CASE(test_oversized_structured_event_is_answered_and_not_stored)
{
    d->c.max_payload = 4;
    d->c.identity = "id";
    open_with_consumer(d, "cmd/#", NULL);
    send_payload(d, NULL,
        "{\"specversion\":\"1.0\",\"id\":\"1\",\"source\":\"s\","
        "\"responsetopic\":\"res/1\",\"extra\":\"bulk\",\"data\":\"bulk\"}",
        (struct postbag_frame){0});
    expect_counts(d, 1, 1, 1);
    expect_last_reply(d, "rejected", OVERSIZED);
    assert_null(strstr(inbox(d, "headers"), "bulk"));
}

/* Sends an event with 1 MB of `item` between its attributes. */
static void send_large_event(struct engine_fixture *d, const char *item)
{
    enum { BYTES = 1000000 };
    static char json[BYTES + 200];
    char *end = stpcpy(json, "{\"id\":\"1\", \"data\":[");

    while (end < json + BYTES)
        end = stpcpy(end, item);
    (void)stpcpy(end, "{\"id\":\"\\\"]},\\\\\"}],\n\"specversion\":\"1.0\","
                      "\"responsetopic\":\"res/1\"}");
    send_payload(d, NULL, json, (struct postbag_frame){0});
}

CASE(test_oversized_event_is_answered_without_parsing_its_data)
{
    d->c.identity = "id";
    open_with_consumer(d, "cmd/#", NULL);
    int64_t before = sqlite3_memory_used();
    (void)sqlite3_memory_highwater(1);
    send_large_event(d, "1,");
    assert_in_range(sqlite3_memory_highwater(0) - before, 0, 1000000);
    expect_counts(d, 1, 1, 1);
    expect_last_reply(d, "rejected", OVERSIZED);

    /* The data still tells a repeat from a conflict. */
    send_large_event(d, "1,");
    expect_counts(d, 1, 1, 2);
    send_large_event(d, "2,");
    expect_counts(d, 2, 1, 2);
}

CASE(test_other_commands_that_are_dead_on_arrival_get_no_answer)
{
    d->c.max_payload = 4;
    d->c.version_repeat = "refuse";
    open_with_consumer(d, "cmd/#", NULL);
    send_payload(d, "conflict", "ok", request);
    send_payload(d, "conflict", "too long", request);
    send_payload(d, "same version", "ok", request);
    send_payload(d, NULL, "has no id", request);
    send_payload(d, "retained", "too long",
        (struct postbag_frame){.response_topic = "res/1", .retain = 1});
    send_payload(d, "forbidden", "too long",
        (struct postbag_frame){.response_topic = "elsewhere"});
    expect_counts(d, 5, 0, 0);
}

CASE(test_oversized_command_gets_no_answer_without_reply_dead)
{
    d->c.max_payload = 4;
    d->c.reply_dead = 0;
    open_with_consumer(d, "cmd/#", NULL);
    send_payload(d, "1", "too long", request);
    expect_counts(d, 1, 0, 0);
}

int main(void)
{
    return run_cases();
}
