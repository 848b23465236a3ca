/* SPDX-License-Identifier: MIT */
/*
 * Tests commands that come from cloud services. It covers their command and reply
 * formats, a service that does not answer, and a broker that reorders commands. The
 * tests use a mock transport and a simulated clock.
 */
#include "command_fixture.h"

#define CASE(name) CASE_OF(set_up, tear_down, struct engine_fixture *d, name)

#define JOBS "$aws/things/t/jobs/"

static size_t polls_after_s(struct engine_fixture *d, int64_t seconds)
{
    step_ms(d, seconds * 1000);
    return fake_count(d->out, JOBS "start-next");
}

CASE(test_request_for_the_next_aws_job_is_repeated_until_it_is_accepted)
{
    d->c.profile = "aws";
    d->c.reply_topics = "$aws/#";
    open_with_consumer(d, JOBS "notify-next", NULL);
    assert_ok(deliver(d, JOBS "start-next/accepted", "{}"));
    assert_int_equal(polls_after_s(d, 600), 1);
    assert_ok(deliver(d, JOBS "notify-next", "{}"));
    assert_int_equal(polls_after_s(d, 2), 2);
    assert_ok(deliver(d, JOBS "start-next/rejected", "{}"));
    assert_int_equal(polls_after_s(d, 30), 3);
    assert_non_null(strstr(lines, "has not accepted"));
    assert_int_equal(polls_after_s(d, 55), 3);
    assert_int_equal(polls_after_s(d, 5), 4);
    assert_ok(deliver(d, JOBS "start-next/accepted", "{}"));
    assert_int_equal(polls_after_s(d, 600), 4);
}

CASE(test_aws_job_is_stored_if_the_filter_has_a_wildcard_for_the_thing_name)
{
    d->c.profile = "aws";
    d->c.reply_topics = "$aws/#";
    open_with_consumer(d, "$aws/things/+/jobs/notify-next", NULL);
    assert_ok(deliver(d, JOBS "notify-next",
        "{\"execution\":{\"jobId\":\"j\",\"executionNumber\":1}}"));
    assert_int_equal(sql_get(d->t.app, "SELECT count(*) FROM inbox"), 1);
    assert_non_null(strstr(lines, "can be cancelled"));
}

CASE(test_rpc_request_whose_reply_topic_is_forbidden_is_logged)
{
    d->c.reply_topics = "a/#";
    open_with_consumer(d, "#", NULL);
    assert_ok(deliver_as(d, "a/rpc/request/1", "1"));
    assert_null(strstr(lines, "reply_topics"));
    assert_ok(deliver_as(d, "b/rpc/request/2", "2"));
    assert_non_null(strstr(lines, "does not allow b/rpc/response/2"));
}

/*
 * Stores command 1, and refuses command 2 because the database is locked. Then
 * reconnects and redelivers command 1, as if its PUBACK had been lost.
 */
static void refuse_and_reconnect(struct engine_fixture *d)
{
    open_with_consumer(d, "cmd/#", NULL);
    assert_ok(deliver_as(d, "cmd/a", "1"));
    sql_run(d->t.app, "BEGIN IMMEDIATE");
    assert_int_equal(deliver_as(d, "cmd/a", "2"), POSTBAG_EBUSY);
    sql_run(d->t.app, "COMMIT");
    fake_lose(d->out, POSTBAG_ELINK, 0);
    step_ms(d, 5000);
    assert_ok(deliver_as(d, "cmd/a", "1"));
}

static uint32_t overtaken(struct engine_fixture *d)
{
    struct postbag_stats s = {.struct_size = sizeof(s)};

    step_ms(d, 1000);
    assert_ok(postbag_stats(d->p, &s));
    return s.commands_overtaken.count;
}

CASE(test_command_that_overtakes_a_refused_one_is_reported)
{
    refuse_and_reconnect(d);
    assert_ok(deliver_as(d, "cmd/a", "3"));
    assert_non_null(strstr(lines, "before the refused one on cmd/a"));
    assert_ok(deliver_as(d, "cmd/a", "4"));
    assert_ok(deliver_as(d, "cmd/a", "2"));
    assert_int_equal(overtaken(d), 1);
}

CASE(test_commands_redelivered_in_order_cause_no_warning_about_their_order)
{
    refuse_and_reconnect(d);
    assert_ok(deliver_as(d, "cmd/a", "2"));
    assert_ok(deliver_as(d, "cmd/a", "3"));
    assert_null(strstr(lines, "before the refused"));
    assert_int_equal(overtaken(d), 0);
}

/* ---- replies in the format of a cloud service ---- */

#define METHOD "$iothub/methods/POST/open/?$rid="

/*
 * A handler that replies with the command's payload in the header `status`. If the
 * payload is "fail", it asks for a retry instead.
 */
static enum postbag_outcome reply_with_status(
    void *ctx, const struct postbag_command *cmd, struct postbag_writer *w)
{
    char headers[40];
    struct postbag_message m = {.struct_size = sizeof(m), .headers = headers};

    (void)ctx;
    (void)snprintf(headers, sizeof(headers), "{\"status\":\"%.*s\"}",
        (int)cmd->payload_len, (const char *)cmd->payload);
    if (strstr(headers, "fail") != NULL)
        return POSTBAG_RETRY;
    if (strstr(headers, "404") != NULL) {
        m.ttl_ms = 5000;
        m.priority = 1;
    }
    assert_ok(postbag_reply(w, cmd, &m, NULL));
    return POSTBAG_DONE;
}

CASE(test_status_of_an_iothub_method_reply_goes_into_the_topic)
{
    d->c.profile = "iothub";
    d->c.reply_topics = "$iothub/#";
    d->c.reply_dead = d->c.max_attempts = 1;
    d->out->link.mqtt_version = 4;
    open_with_consumer(d, "$iothub/methods/POST/open/#", reply_with_status);
    assert_ok(deliver(d, METHOD "1", "404"));
    assert_ok(deliver(d, METHOD "2", "4/4"));
    assert_ok(deliver(d, METHOD "3", "4040"));
    assert_ok(deliver(d, METHOD "4", "fail"));
    work_all(d);
    assert_string_equal(
        sql_text(d->t.app, "SELECT substr(topic, 21), priority, ttl_ms"
                           " FROM outbox ORDER BY seq"),
        "404/?$rid=1|1|5000 200/?$rid=2|3|30000 200/?$rid=3|1|5000"
        " 500/?$rid=4|3|30000");
}

CASE(test_command_is_a_duplicate_if_only_the_request_number_differs)
{
    static const char *const topics[][2] = {{"a/request/1", "a/request/22"},
        {"a/req/1", "a/req/2"}, {"rpc/1", "rpc/2"}, {"a/?$rid=1", "a/?$rid=x"},
        /*
         * In the remaining pairs, the second topic is not just the first with a new
         * request number. So the second command is a different command that reuses
         * an id, and it becomes dead.
         */
        {"a/req/1", "b/req/1"}, {"a/myreq/1", "a/myreq/2"},
        {"a/req/1", "a/req/"}, {"a/req/1", "a/req/1x"}};
    char id[24];

    open_with_consumer(d, "#", NULL);
    for (unsigned i = 0; i < COUNT(topics); i++) {
        (void)snprintf(id, sizeof(id), "%u", i);
        assert_ok(deliver_as(d, topics[i][0], id));
        assert_ok(deliver_as(d, topics[i][1], id));
    }
    assert_string_equal(
        sql_text(d->t.app, "SELECT seen FROM inbox WHERE state = 'due'"
                           " ORDER BY arrival"),
        "2 2 2 2 1 1 1 1");
    assert_int_equal(
        sql_get(d->t.app, "SELECT count(*) FROM inbox WHERE state = 'dead'"),
        4);
}

/* ---- CloudEvents whose attributes are in the JSON payload ---- */

CASE(test_json_members_of_a_cloudevent_act_as_mqtt_properties)
{
    static const char *const members[] = {
        "\"responsetopic\":\"r\",\"correlationdata\":\"ab\"",
        "\"responsetopic\":\"\",\"correlationdatahex\":\"00fF\"",
        "\"responsetopic\":\"r/#\",\"correlationdatahex\":\"abc\"",
        "\"bad\\u0000name\":1,\"correlationdatahex\":\"00zz\""};
    char event[160];

    open_with_consumer(d, "#", NULL);
    for (unsigned i = 0; i < COUNT(members); i++) {
        (void)snprintf(event, sizeof(event),
            "{\"specversion\":\"1.0\",\"source\":\"s\",\"id\":\"%u\",%s}", i,
            members[i]);
        assert_ok(deliver(d, "cmd/a", event));
    }
    assert_string_equal(inbox(d, "state, ifnull(response_topic, '-'),"
                                 " hex(correlation_data)"),
        "due|r|6162 due|-|00FF due|-| due|-|");
}

/* ---- retained commands ---- */

CASE(test_empty_message_that_clears_a_retained_command_is_not_stored)
{
    const struct postbag_frame f = {.topic = "cmd/state",
        .payload = "on",
        .payload_len = 2,
        .properties = &(const struct postbag_property){"id", "1"},
        .property_count = 1,
        .retain = 1};

    open_with_consumer(d, "#", NULL);
    assert_ok(deliver_frame(d, &f));
    assert_ok(deliver(d, "cmd/state", ""));
    assert_ok(deliver(d, "cmd/other", ""));
    assert_string_equal(
        inbox(d, "topic, state"), "cmd/state|due cmd/other|dead");
}

/* ---- options of a consumer ---- */

CASE(test_each_consumer_follows_its_own_options)
{
    static const char *const names[] = {"plain", "hash", "reply", "last"};
    const struct postbag_consumer_options hash = {
        .struct_size = sizeof(hash), .no_identity = "hash"};
    const struct postbag_consumer_options reply = {
        .struct_size = sizeof(reply), .reply_topic = "re/{topic:2}"};

    open_logged(d);
    for (size_t i = 0; i < COUNT(names); i++)
        assert_ok(postbag_on(d->p, names[i], "cmd/#", NULL, NULL));
    assert_ok(postbag_on_options(d->p, "hash", &hash));
    assert_ok(postbag_on_options(d->p, "reply", &reply));
    assert_int_equal(postbag_on_options(d->p, "x", &hash), POSTBAG_ENOTFOUND);
    assert_int_equal(postbag_on_options(d->p, NULL, &hash), POSTBAG_EINVAL);
    assert_int_equal(postbag_on_options(d->p, "last", NULL), POSTBAG_EINVAL);
    assert_int_equal(postbag_on_options(NULL, "last", &hash), POSTBAG_EINVAL);
    step_ms(d, 2000);
    assert_int_equal(postbag_on_options(d->p, "last", &hash), POSTBAG_ESTATE);
    assert_ok(deliver(d, "cmd/a", "no id"));
    assert_string_equal(
        inbox(d, "consumer, state, ifnull(response_topic, '-')"),
        "plain|dead|- hash|due|- reply|dead|re/a last|dead|-");
}

/*
 * A server's RPC call times out before the gateway has handled it. The server then
 * repeats the call with a new request number. The reply must go to the newer
 * request.
 */
CASE(test_repeated_rpc_call_is_answered_on_its_newest_response_topic)
{
    struct postbag_frame f = {.topic = "a/request/1",
        .payload = "{\"id\":1}",
        .payload_len = 8,
        .response_topic = "re/1",
        .correlation = "one",
        .correlation_len = 3};

    d->c.identity = "json:$.id";
    open_with_consumer(d, "#", NULL);
    assert_ok(deliver_frame(d, &f));
    f.topic = "a/request/2";
    f.response_topic = "re/2";
    f.correlation = "two";
    assert_ok(deliver_frame(d, &f));
    assert_string_equal(
        inbox(d, "seen, response_topic, correlation_data"), "2|re/2|two");
}

CASE(test_cloudevent_id_is_found_in_the_payload_without_a_json_path)
{
    d->c.identity = "id";
    open_with_consumer(d, "#", NULL);
    assert_ok(deliver(
        d, "cmd/a", "{\"specversion\":\"1.0\",\"source\":\"s\",\"id\":\"7\"}"));
    assert_string_equal(inbox(d, "state, source, id"), "due|s|7");
}

CASE(test_next_aws_job_is_requested_only_once_for_two_consumers)
{
    d->c.profile = "aws";
    d->c.reply_topics = "$aws/#";
    open_logged(d);
    assert_ok(postbag_on(d->p, "a", JOBS "notify-next", NULL, NULL));
    assert_ok(postbag_on(d->p, "b", JOBS "notify-next", NULL, NULL));
    assert_int_equal(polls_after_s(d, 2), 1);
    assert_ok(deliver(d, JOBS "start-next/accepted",
        "{\"execution\":{\"jobId\":\"j\",\"executionNumber\":1}}"));
    assert_ok(deliver(d, "$aws/things/other/jobs/start-next/accepted",
        "{\"execution\":{\"jobId\":\"k\",\"executionNumber\":1}}"));
    assert_string_equal(inbox(d, "consumer, id"), "a|j/1 b|j/1");
}

CASE(test_request_for_the_next_aws_job_is_repeated_after_a_rejection)
{
    d->c.profile = "aws";
    d->c.reply_topics = "$aws/#";
    open_with_consumer(d, JOBS "notify-next", NULL);
    assert_ok(deliver(d, JOBS "start-next/accepted", "{}"));
    assert_ok(deliver(d, JOBS "start-next/rejected", "{}"));
    assert_int_equal(polls_after_s(d, 30), 2);
}

int main(void)
{
    return run_cases();
}
