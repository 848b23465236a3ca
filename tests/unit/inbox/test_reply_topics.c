/* SPDX-License-Identifier: MIT */
/*
 * Tests how a command gets its id and its reply topic from the consumer's options,
 * or from the built-in rules for a cloud service. Also tests the form of the
 * replies.
 */
#include "inbox_world.h"

#include "base/config.h"
#include "db/query.h"

#define CASE(name) CASE_OF(set_up, tear_down, struct fixture *f, name)

struct fixture {
    struct inbox_world *w;
    int runs, reply_err;
    const char *headers; /* the headers that the handler gives its reply */
};

static enum postbag_outcome handle(
    void *ctx, const struct postbag_command *cmd, struct postbag_writer *w)
{
    struct fixture *f = ctx;
    const struct postbag_message m = {
        .struct_size = sizeof(m), .headers = f->headers};

    f->runs++;
    f->reply_err = postbag_reply(w, cmd, &m, NULL);
    return POSTBAG_DONE;
}

static int set_up(void **state)
{
    struct fixture *f = calloc(1, sizeof(*f));

    f->w = world_new();
    f->w->identity = NULL;
    f->w->again_topics = "res/#,$iothub/methods/res/#,$aws/#";
    *state = f;
    return 0;
}

static int tear_down(void **state)
{
    struct fixture *f = *state;

    world_free(f->w);
    free(f);
    return 0;
}

static int set(struct fixture *f, struct postbag_consumer_options options)
{
    struct consumers *c = &f->w->consumers;

    options.struct_size = sizeof(options);
    return postbag__consumer_set_options(
        &c->list[c->count - 1], &options, NULL);
}
#define SET(f, ...) set(f, (struct postbag_consumer_options){__VA_ARGS__})

static void start(struct fixture *f, const char *profile, const char *filter)
{
    f->w->consumers.profile = postbag_profile_find(profile);
    world_add(f->w, "app", filter, handle, f);
    world_open_receiver(f->w, 100);
    world_open_worker(f->w, f->w->again_topics);
}

static void receive(struct fixture *f, const char *topic, const char *payload)
{
    const struct postbag_frame frame = {.topic = topic,
        .payload = payload,
        .payload_len = strlen(payload),
        .response_topic = "res/sender"};

    assert_int_equal(
        postbag__receiver_accept(f->w->receiver, 1, &frame), POSTBAG_OK);
}

static void deliver(struct fixture *f, const char *topic, const char *payload)
{
    receive(f, topic, payload);
    while (world_run_one(f->w))
        continue;
}

/* Asserts the values of the query's column x, joined with spaces. */
static void expect(struct fixture *f, const char *query, const char *values)
{
    char sql[300];
    struct stmt s;

    (void)snprintf(sql, sizeof(sql),
        "SELECT ifnull(group_concat(x, ' '), '') FROM (%s)", query);
    assert_int_equal(SQL_SELECT(&f->w->t.db, &s, sql), 1);
    assert_string_equal(postbag__col_string(&s, 0), values);
    postbag__finish(&s);
}
#define EVENT(id, more) \
    "{\"specversion\":\"1.0\",\"source\":\"s\",\"id\":\"" id "\"" more "}"
#define IDS "SELECT id AS x FROM inbox ORDER BY arrival"
#define STATES "SELECT state || seen AS x FROM inbox ORDER BY arrival"
#define TOPICS "SELECT topic AS x FROM outbox ORDER BY seq"

CASE(test_each_consumer_has_its_own_rules_for_command_ids_and_reply_topics)
{
    world_add(f->w, "own", "#", handle, f);
    assert_int_equal(SET(f, .identity = "{topic:2}-{query:a b}",
                         .reply_topic = "res/{topic:2}/?n={json:$.n}"),
        POSTBAG_OK);
    start(f, "any", "#");
    deliver(f, "cmd/B\xc3\xbcro/?x&xa%20b=0&a%20b=%41z&a%20b=2",
        EVENT("j", ",\"n\":5"));
    expect(f, IDS, "B\xc3\xbcro-Az j");
    expect(f, "SELECT topic AS x FROM outbox ORDER BY 1",
        "res/B\xc3\xbcro/?n=5 res/sender");
}

CASE(test_id_from_a_query_string_in_the_topic_is_percent_decoded)
{
    start(f, "any", "#");
    assert_int_equal(SET(f, .identity = "query:$.mid"), POSTBAG_OK);
    deliver(f, "c/%24.mid=a%2Fb%26", "");
    deliver(f, "c/?$.mid=100%&x=%4", "");
    deliver(f, "c/$.mid=a=%zz%4", "");
    expect(f, IDS, "a/b& 100% a=%zz%4");
    deliver(f, "c/$.mid=&$.mid=1", "");
    deliver(f, "$.mid=1/x", "");
    deliver(f, "c/x=%26$.mid%3D1", "");
    assert_int_equal(f->runs, 3);
}

CASE(test_payload_values_cannot_add_levels_or_wildcards_to_a_reply_topic)
{
    static const char *const values[] = {"\"a/b\"", "\"+\"", "\"#\"", "\"\"",
        "\"a?b\"", "\"a&b\"", "\"a=b\"", "\"a%2Fb\"", "\"$SYS\"", "\"a\\nb\"",
        "\"a\\u0000b\"", "\"\xff\"", "null", "{}"};
    char payload[400];

    start(f, "any", "#");
    assert_int_equal(SET(f, .no_identity = "hash",
                         .reply_topic = "res/{json:$.v}/{json:$.v}"),
        POSTBAG_OK);
    for (size_t i = 0; i < sizeof(values) / sizeof(values[0]); i++) {
        (void)snprintf(payload, sizeof(payload), "{\"v\":%s}", values[i]);
        deliver(f, "cmd", payload);
        assert_int_equal(f->runs, i + 1);
        assert_int_equal(f->reply_err, POSTBAG_ENOTFOUND);
    }
    /*
     * A value of 255 or 256 digits must give no reply topic. With 255 digits, the
     * whole topic is too long. With 256 digits, the value itself is too long.
     */
    for (int digits = 255; digits <= 256; digits++) {
        (void)snprintf(payload, sizeof(payload), "{\"v\":\"%0*d\"}", digits, 1);
        deliver(f, "cmd", payload);
    }
    deliver(f, "cmd", "{\"v\":\"{topic:1}\"}");
    expect(f, TOPICS, "res/{topic:1}/{topic:1}");
}

CASE(test_reply_topic_from_a_template_must_match_option_reply_topics)
{
    start(f, "any", "#");
    assert_int_equal(SET(f, .reply_topic = "{topic:2}/x"), POSTBAG_OK);
    deliver(f, "cmd/admin", EVENT("1", ""));
    assert_int_equal(f->reply_err, POSTBAG_OK);
    expect(f, TOPICS, "");
}

CASE(test_invalid_consumer_options_are_refused_and_change_nothing)
{
    static const char *const bad[] = {"", "res/+", "res/#", "res/{topic:2",
        "res/}", "res/{}", "res/{topic:0}", "res/{query:}", "res/{json:a}",
        "res/{{topic:1}}", "res/\n"};

    start(f, "any", "#");
    assert_int_equal(SET(f, .reply_topic = "res/kept"), POSTBAG_OK);
    for (size_t i = 0; i < sizeof(bad) / sizeof(bad[0]); i++)
        assert_int_equal(SET(f, .reply_topic = bad[i]), POSTBAG_EINVAL);
    assert_int_equal(SET(f, .identity = "{topic}"), POSTBAG_EINVAL);
    assert_int_equal(SET(f, .no_identity = "maybe"), POSTBAG_EINVAL);
    deliver(f, "cmd", EVENT("1", ""));
    expect(f, TOPICS, "res/kept");
}

CASE(test_iothub_method_reply_has_a_status_and_a_30_second_ttl)
{
    f->w->reply_dead = 1;
    start(f, "iothub", "$iothub/methods/POST/#");
    f->headers = "{\"status\":\"404\"}";
    deliver(f, "$iothub/methods/POST/m/?$rid=1", "{\"id\":1}");
    deliver(f, "$iothub/methods/POST/m/?$rid=2", "{\"id\":1}");
    f->headers = "{\"status\":\"4/#\"}";
    deliver(f, "$iothub/methods/POST/m/?$rid=3", "{\"id\":2}");
    receive(f, "$iothub/methods/POST/m/?$rid=4", "{\"id\":3}");
    f->w->mono_us += INT64_C(300) * 1000000;
    assert_true(world_run_one(f->w));
    assert_int_equal(f->runs, 2);
    expect(f, "SELECT substr(topic, 21) AS x FROM outbox ORDER BY seq",
        "404/?$rid=1 404/?$rid=2 200/?$rid=3 500/?$rid=4");
    expect(f, "SELECT DISTINCT ttl_ms AS x FROM outbox", "30000");
}

#define NEXT "$aws/things/t/jobs/notify-next"
#define JOB(id, time) \
    "{\"timestamp\":" time ",\"execution\":{\"jobId\":\"" id "\"," \
    "\"executionNumber\":1}}"

CASE(test_aws_job_repeated_with_a_new_timestamp_is_a_duplicate)
{
    start(f, "aws", NEXT);
    deliver(f, NEXT, JOB("j", "1"));
    deliver(f, NEXT, JOB("j", "2"));
    deliver(f, NEXT, "{\"timestamp\":3}");
    expect(f, IDS, "j/1");
    expect(f, STATES, "done2");
    expect(f, "SELECT DISTINCT topic || payload AS x FROM outbox",
        "$aws/things/t/jobs/j/update"
        "{\"status\":\"SUCCEEDED\",\"executionNumber\":1}");
}

CASE(test_aws_job_runs_if_it_is_announced_again_after_an_empty_notification)
{
    start(f, "aws", NEXT);
    receive(f, NEXT, JOB("j", "2"));
    receive(f, NEXT, "{\"timestamp\":1}");
    receive(f, NEXT, JOB("j", "2"));
    world_pass_ms(f->w, 1000);
    assert_true(world_run_one(f->w));
    expect(f, STATES, "done2");
}

CASE(test_aws_job_reply_omits_the_execution_number_if_identity_is_configured)
{
    start(f, "aws", NEXT);
    assert_int_equal(
        SET(f, .identity = "{json:$.execution.jobId}-{json:$.timestamp}"),
        POSTBAG_OK);
    deliver(f, NEXT, JOB("j", "7"));
    expect(f, "SELECT payload AS x FROM outbox", "{\"status\":\"SUCCEEDED\"}");
}

/*
 * The profile "aws" has a built-in rule that takes the id from the topic. The
 * option `identity` takes precedence over that rule, so that the rule cannot change
 * the ids that a program already gets from the option.
 */
CASE(test_identity_option_overrides_the_command_id_in_an_aws_topic)
{
    f->w->identity = "json:$.mine";
    start(f, "aws", "$aws/commands/#");
    deliver(f, "$aws/commands/things/t/executions/e1/request", "{\"mine\":7}");
    deliver(f, "$aws/commands/things/t/executions/e2/request", "{}");
    expect(f, IDS, "7 e2");
}

int main(void)
{
    return run_cases();
}
