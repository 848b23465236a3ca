/* SPDX-License-Identifier: MIT */
/*
 * Tests commands that are redelivered in a different form, and commands that arrive
 * after they have expired. The tests set the clock and edit the database as needed.
 */
#include "inbox_world.h"

#include "inbox/inbox_retention.h"
#include "inbox/retained.h"

#define CASE(name) CASE_OF(set_up, tear_down, struct fixture *f, name)

struct fixture {
    struct inbox_world *w;
    int runs;
    char topic[64], response_topic[64];
};

static enum postbag_outcome handle(
    void *ctx, const struct postbag_command *cmd, struct postbag_writer *w)
{
    struct fixture *f = ctx;

    (void)w;
    f->runs++;
    (void)snprintf(f->topic, sizeof(f->topic), "%s", cmd->topic);
    (void)snprintf(f->response_topic, sizeof(f->response_topic), "%s",
        cmd->response_topic == NULL ? "" : cmd->response_topic);
    return POSTBAG_DONE;
}

static int set_up(void **state)
{
    struct fixture *f = calloc(1, sizeof(*f));

    f->w = world_new();
    f->w->again_topics = "rpc/response/+";
    world_add(f->w, "app", "#", handle, f);
    world_restart(f->w);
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

static void deliver(
    struct fixture *f, const char *topic, const char *payload, unsigned retain)
{
    const struct postbag_frame frame = {.topic = topic,
        .payload = payload,
        .payload_len = strlen(payload),
        .retain = retain};

    assert_int_equal(
        postbag__receiver_accept(f->w->receiver, 1, &frame), POSTBAG_OK);
}

static int runs(struct fixture *f)
{
    while (world_run_one(f->w))
        continue;
    return f->runs;
}

static void sql(struct fixture *f, const char *text)
{
    assert_int_equal(postbag__exec(&f->w->t.db, text), POSTBAG_OK);
}

static int64_t number(struct fixture *f, const char *query)
{
    int64_t n = 0;

    assert_int_equal(SQL_GET(&f->w->t.db, query, SQL_TO(&n)), POSTBAG_OK);
    return n;
}

#define EVENT(members) \
    "{\"specversion\":\"1.0\",\"id\":\"a\",\"source\":\"/s\"," members "}"
#define EXPIRED EVENT("\"expirytime\":\"2026-01-01T00:00:00Z\"")

/*
 * The content_hash below is the one that release 0.1.0 stores for the topic
 * rpc/request/1 and the payload EXPIRED.
 */
CASE(test_event_stored_by_release_0_1_0_is_recognized_as_a_duplicate)
{
    sql(f, "INSERT INTO inbox(consumer, source, id, state, topic, received_ms,"
           " content_hash) VALUES ('app', '/s', 'a', 'done', 'rpc/request/1',"
           " 1, x'E54A94334667439B0D916B9E0CCBDEF1"
           "83058A9E5BC539A908811021250482FA')");
    deliver(f, "rpc/request/2", EXPIRED, 0);
    deliver(f, "rpc/request/1", EXPIRED, 0);
    assert_int_equal(number(f, "SELECT count(*) FROM inbox"), 1);
    assert_int_equal(number(f, "SELECT seen FROM inbox"), 3);
}

CASE(test_reply_to_a_repeated_rpc_request_goes_to_the_latest_reply_topic)
{
    deliver(f, "rpc/request/9", "{\"id\":1}", 0);
    deliver(f, "rpc/request/10", "{\"id\":1}", 0);
    assert_int_equal(runs(f), 1);
    assert_string_equal(f->topic, "rpc/request/10");
    assert_string_equal(f->response_topic, "rpc/response/10");
    deliver(f, "hub/open/?$rid=1", "{\"id\":2}", 0);
    deliver(f, "hub/open/?$rid=a7", "{\"id\":2}", 0);
    assert_int_equal(number(f, "SELECT count(*) FROM inbox"), 2);
    deliver(f, "hub/close/?$rid=1", "{\"id\":2}", 0);
    deliver(f, "rpc/request/11", "{\"id\":1,\"x\":1}", 0);
    assert_int_equal(
        number(f, "SELECT count(*) FROM inbox WHERE state = 'dead'"), 2);
}

CASE(test_cloudevent_expirytime_is_ignored_while_the_clock_is_not_set)
{
    f->w->wall_ms = 1000;
    deliver(f, "cmd", EVENT("\"expirytime\":\"1970-01-01T00:00:00Z\""), 0);
    assert_int_equal(runs(f), 1);
}

CASE(test_cloudevent_expirytime_applies_once_the_clock_is_set)
{
    int64_t wall_ms = f->w->wall_ms;

    f->w->wall_ms = 1000;
    deliver(f, "cmd", EXPIRED, 0);
    f->w->wall_ms = wall_ms;
    assert_int_equal(runs(f), 0);
}

CASE(test_expired_command_stays_expired_after_a_reboot_with_an_unset_clock)
{
    deliver(f, "cmd", EXPIRED, 0);
    f->w->wall_ms = 1000;
    f->w->boot++;
    world_restart(f->w);
    assert_int_equal(runs(f), 0);
}

CASE(test_event_attributes_that_mqtt_cannot_carry_are_not_stored)
{
    deliver(f, "cmd",
        EVENT("\"partitionkey\":\"a\\u0000b\",\"responsetopic\":\"re/#\","
              "\"correlationdatahex\":\"6x\",\"traceparent\":\"\\n\","
              "\"subject\":\"\\\\u0000\""),
        0);
    assert_int_equal(number(f, "SELECT coalesce(key, response_topic,"
                               " correlation_data, json_extract(headers,"
                               " '$.traceparent')) IS NULL AND json_extract("
                               "headers, '$.subject') = '\\u0000' FROM inbox"),
        1);
}

CASE(test_retained_command_is_not_rerun_after_the_identity_option_changes)
{
    deliver(f, "cmd", "{\"id\":1,\"n\":2}", 1);
    assert_int_equal(runs(f), 1);
    f->w->identity = "json:$.n";
    world_restart(f->w);
    deliver(f, "cmd", "{\"id\":1,\"n\":2}", 1);
    assert_int_equal(runs(f), 1);
}

CASE(test_number_of_remembered_retained_topics_is_limited)
{
    sql(f, "INSERT INTO outbox_meta WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL"
           " SELECT i + 1 FROM n WHERE i < 4096) SELECT 'retained:' || i, '0'"
           " FROM n");
    deliver(f, "cmd", "{\"id\":1}", 1);
    assert_int_equal(runs(f), 1);
    assert_int_equal(number(f, "SELECT count(*) FROM outbox_meta"
                               " WHERE key LIKE 'retained:%'"),
        RETAINED_TOPICS_MAX);
}

/*
 * Purges old commands, and asserts that exactly one is deleted. A purge spares the
 * commands with the highest arrival numbers. So this function first inserts a dummy
 * row with the number `arrival`, which must be much higher than the others.
 */
static void purge_all_before(struct fixture *f, int64_t arrival)
{
    struct inbox_purge p = {.now = {.wall_ms = f->w->wall_ms + 100000},
        .keep_ms = 1,
        .done_max_rows = 1000,
        .rows = 64};
    struct inbox_sweep sweep = {0};
    char insert[200];
    int64_t deleted;
    int more;

    (void)snprintf(insert, sizeof(insert),
        "INSERT INTO inbox(arrival, consumer, id, state, received_ms)"
        " VALUES (%lld, 'x', random(), 'dead', 1)",
        (long long)arrival);
    sql(f, insert);
    assert_int_equal(
        postbag__inbox_purge(&f->w->t.db, &sweep, &p, &deleted, &more),
        POSTBAG_OK);
    assert_int_equal(deleted, 1);
}

CASE(test_retained_copy_of_a_recently_purged_command_is_not_run_again)
{
    deliver(f, "cmd", "{\"id\":1}", 0);
    assert_int_equal(runs(f), 1);
    purge_all_before(f, 2 * RETAINED_PURGED_MAX);
    deliver(f, "cmd", "{\"id\":1}", 1);
    assert_int_equal(runs(f), 1);
    deliver(f, "cmd", "{\"id\":2}", 1);
    assert_int_equal(runs(f), 2);
    purge_all_before(f, 3 * RETAINED_PURGED_MAX);
    assert_int_equal(number(f, "SELECT count(*) FROM outbox_meta"
                               " WHERE key LIKE 'purged:%'"),
        1);
}

int main(void)
{
    return run_cases();
}
