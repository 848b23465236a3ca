/* SPDX-License-Identifier: MIT */
/*
 * Scenarios with unusual commands. A mock broker delivers a fixed list of commands,
 * and redelivers any that the engine refuses.
 *
 * Whichever call is made to fail, the result must be the same:
 *
 * - A command that should run has one effect and at most one reply.
 * - A command that should not run has no effect.
 */
#include "scenarios.h"

#include <stdio.h>
#include <string.h>

#include "fixture.h"
#include "postbag/inbox.h"
#include "postbag/stats.h"

enum { ROUND_MS = 1500, RECOVERY_MS = 20000, RECOVERY_ROUNDS = 6 };

struct request {
    const char *topic; /* NULL ends the script */
    const char *payload;
    unsigned retain, is_qos0;
};

struct script {
    void (*prepare)(struct torture *t); /* sets options, and opens the engine */
    const struct request *requests;
    /* The topics of the commands that must take effect, sorted and separated by
     * spaces. */
    const char *effects;
    int replies;
};

static struct {
    struct postbag_transport_ops ops;
    size_t next; /* index of the first unacknowledged command */
    unsigned qos;
    /* The id of a sent message that the broker must deliver back as a command, or
     * "". */
    char echo[40];
    void (*deliver)(void *ctx, const struct fake_sent *s);
} broker;

static void (*fixture_log)(void *ctx, const struct postbag_log_line *line);

/* ---- the broker --------------------------------------------------------- */

static unsigned arrived_qos(struct postbag_transport *t)
{
    (void)t;
    return broker.qos;
}

static int update_subscriptions(struct postbag_transport *base,
    struct postbag_subscription *list, size_t count)
{
    for (size_t i = 0; i < count; i++)
        list[i].reason = list[i].unsubscribe ? 0 : 1;
    return base->ops->subscribe(base, &list[0].filter, 1);
}

static void on_send(void *ctx, const struct fake_sent *s)
{
    if (strcmp(s->topic, "cmd/loop") == 0)
        (void)snprintf(broker.echo, sizeof(broker.echo), "%s", s->id);
    broker.deliver(ctx, s);
}

static int arrive(struct torture *t, const struct postbag_frame *f)
{
    struct fake_transport *link = t->out;
    int err;

    if (!link->is_up)
        return POSTBAG_ELINK;
    err = link->up->arrived(link->up->ctx, link->connect.generation, f);
    if (err != POSTBAG_OK)
        /* A real transport ends the connection when `arrived` returns an
         * error. */
        fake_lose(link, POSTBAG_ELINK, 0);
    return err;
}

static int deliver_next(struct torture *t, const struct request *r)
{
    const struct postbag_property unit = {"unit", "V"};
    const struct postbag_frame f = {.topic = r->topic,
        .payload = r->payload,
        .payload_len = strlen(r->payload),
        .properties = &unit,
        .property_count = 1,
        .retain = r->retain};
    int err;

    broker.qos = !r->is_qos0;
    err = arrive(t, &f);
    broker.next += err == POSTBAG_OK;
    return err;
}

static int deliver_echo(struct torture *t)
{
    const struct postbag_property id = {"id", broker.echo};
    const struct postbag_frame f = {
        .topic = "cmd/loop", .properties = &id, .property_count = 1};
    int err;

    broker.qos = 1;
    err = arrive(t, &f);
    if (err == POSTBAG_OK)
        broker.echo[0] = '\0';
    return err;
}

/* ---- the firmware ------------------------------------------------------- */

static enum postbag_outcome handle(
    void *ctx, const struct postbag_command *cmd, struct postbag_writer *w)
{
    struct postbag_message m = {.struct_size = sizeof(m)};
    struct torture *t = ctx;
    char sql[120];
    int err = POSTBAG_OK;

    if (strcmp(cmd->topic, "cmd/bad") == 0)
        return NOTE(t, postbag_reject, cmd, "a bad command");
    (void)snprintf(
        sql, sizeof(sql), "INSERT INTO effect VALUES ('%s')", cmd->topic);
    if (sqlite3_exec(postbag_writer_db(w), sql, NULL, NULL, NULL) != SQLITE_OK)
        return POSTBAG_RETRY;
    t->w = w;
    if (strcmp(cmd->topic, "cmd/loop") == 0) {
        m.topic = cmd->topic;
        err = CALL(t, postbag_put, w, &m, NULL);
    } else if (cmd->response_topic != NULL) {
        err = CALL(t, postbag_reply_or_keep, w, cmd, &m);
    }
    t->w = NULL;
    return err == POSTBAG_OK ? POSTBAG_DONE : POSTBAG_RETRY;
}

/* A log callback that counts the lost replies in t->numbers[0]. It recognises them
 * by the log line which says that the reply to a dead command could not be put. */
static void keep_line(void *ctx, const struct postbag_log_line *line)
{
    struct torture *t = ctx;

    t->numbers[0] += strstr(line->text, "the reply to a dead command") != NULL;
    fixture_log(ctx, line);
}

static void open_for(struct torture *t, const char *filter)
{
    fixture_engine(t);
    EXPECT(t, CALL(t, postbag_on, t->p, "c", filter, handle, t) == POSTBAG_OK,
        "cannot subscribe");
}

static void set_up(struct torture *t)
{
    const struct script *s = t->scenario->detail;

    memset(&broker, 0, sizeof(broker));
    fixture_transports(t, 0);
    broker.deliver = t->out->on_send;
    broker.ops = *t->out->base.ops;
    broker.ops.arrived_qos = arrived_qos;
    broker.ops.update_subscriptions = update_subscriptions;
    t->out->base.ops = &broker.ops;
    t->out->on_send = on_send;
    t->out->link.session_present = 1;
    fixture_log = t->config.log;
    t->config.log = keep_line;
    t->config.single_connection = 1;
    t->config.reply_topics = "re/#,+/rpc/#,$aws/#";
    t->config.reconnect_cap_ms = 2000;
    t->config.retry_cap_ms = 2000;
    s->prepare(t);
}

static void keep_first(int *first, int err)
{
    if (*first == POSTBAG_OK)
        *first = err;
}

/* Alternates between running the handlers and the relay, and delivering the next
 * command. Stops when no command is left or a call has failed. */
static int act(struct torture *t)
{
    const struct script *s = t->scenario->detail;
    int first = POSTBAG_OK;

    if (t->is_retry)
        first = fixture_run_ms(t, RECOVERY_MS);
    while (first == POSTBAG_OK) {
        int err = POSTBAG_OK;
        int did = 1;

        for (int i = 0; i < 10 && did && err == POSTBAG_OK; i++)
            err = CALL(t, postbag_work, t->p, &did);
        keep_first(&first, err);
        keep_first(&first, fixture_run_ms(t, ROUND_MS));
        if (s->requests[broker.next].topic != NULL)
            err = deliver_next(t, &s->requests[broker.next]);
        else if (broker.echo[0] != '\0')
            err = deliver_echo(t);
        else
            break;
        keep_first(&first, err);
    }
    return first;
}

/* ---- the result --------------------------------------------------------- */

static void check(struct torture *t, int err)
{
    int64_t effects = fixture_get(t, "SELECT count(*) FROM effect");
    int64_t done =
        fixture_get(t, "SELECT count(*) FROM inbox WHERE state = 'done'");

    (void)err;
    EXPECT(t, effects == done, "%lld effects, %lld done", (long long)effects,
        (long long)done);
}

static int has_lost_qos0(struct torture *t)
{
    struct postbag_stats stats = {.struct_size = sizeof(stats)};

    return CALL(t, postbag_stats, t->p, &stats) == POSTBAG_OK &&
           stats.qos0_lost.count > 0;
}

/* Checks that the engine recovers without a restart. It runs on without faults, and
 * must then have produced the expected effects and replies. */
static void tear_down(struct torture *t)
{
    const struct script *s = t->scenario->detail;
    int is_dead = fixture_get(t, "SELECT count(*) FROM outbox_held") > 0;
    char sql[300];
    int64_t replies;

    t->is_retry = 1;
    for (int i = 0; i < RECOVERY_ROUNDS; i++)
        EXPECT(t, act(t) == POSTBAG_OK, "it does not recover: %s", t->log);
    (void)snprintf(sql, sizeof(sql),
        "SELECT group_concat(what, ' ') IS '%s'"
        " FROM (SELECT what FROM effect ORDER BY what)",
        s->effects);
    EXPECT(t, fixture_get(t, sql) == 1 || has_lost_qos0(t) || is_dead,
        "the %lld effects are not: %s",
        (long long)fixture_get(t, "SELECT count(*) FROM effect"), s->effects);
    replies = fixture_get(t, "SELECT count(DISTINCT id) FROM outbox WHERE topic"
                             " GLOB 're/*' OR topic GLOB '*/response/*'"
                             " OR topic GLOB '*/update'");
    EXPECT(t, replies <= s->replies && replies + t->numbers[0] >= s->replies,
        "%lld replies instead of %d", (long long)replies, s->replies);
}

#define SCENARIO(name_, flags_, ...) \
    static const struct script name_ = {__VA_ARGS__}; \
    const struct scenario scenario_##name_ = {.name = #name_, \
        .base = TESTDB_BARE, \
        .set_up = set_up, \
        .act = act, \
        .check = check, \
        .tear_down = tear_down, \
        .flags = SCENARIO_LOCKS | SCENARIO_LONG | (flags_), \
        .detail = &name_}

#define EVENT(id, more) \
    "{\"specversion\":\"1.0\",\"source\":\"s\",\"id\":\"" id "\"" more "}"
#define ASKING(id) EVENT(id, ",\"responsetopic\":\"re/" id "\"")

/* ---- events, RPC, retained commands and QoS 0 --------------------------- */

static void prepare_forms(struct torture *t)
{
    open_for(t, "cmd/#");
}

static const struct request form_requests[] = {
    {.topic = "cmd/event",
        .payload = EVENT("1", ",\"responsetopic\":\"re/1\","
                              "\"correlationdatahex\":\"00ff\"")},
    {.topic = "cmd/rpc/request/7", .payload = EVENT("2", "")},
    {.topic = "cmd/state", .payload = EVENT("3", ""), .retain = 1},
    {.topic = "cmd/state", .payload = EVENT("3", ""), .retain = 1},
    {.topic = "cmd/state", .payload = ""},
    {.topic = "cmd/qos0", .payload = EVENT("4", ""), .is_qos0 = 1},
    {.topic = "cmd/event", .payload = EVENT("1", ",\"other\":1")}, {0}};

SCENARIO(command_forms, 0, .prepare = prepare_forms, .requests = form_requests,
    .effects = "cmd/event cmd/qos0 cmd/rpc/request/7 cmd/state", .replies = 2);

/* ---- replies that a full outbox cannot take ----------------------------- */

/* Nearly fills the outbox, and stops the sending of bulk messages for 8 s. So the
 * replies to commands find the outbox full. */
static void prepare_full(struct torture *t)
{
    t->config.max_rows = 8;
    t->config.reply_dead = 1;
    open_for(t, "cmd/#");
    postbag_allow_bulk(t->p, 0, 8);
    fixture_app(t);
    for (int i = 0; i < 7; i++)
        testdb_run(
            t->app, "INSERT INTO outbox(topic, payload) VALUES ('t', '')");
}

static const struct request full_requests[] = {
    {.topic = "cmd/a", .payload = ASKING("a")},
    {.topic = "cmd/bad", .payload = ASKING("bad")},
    {.topic = "cmd/a", .payload = ASKING("a")},
    {.topic = "cmd/b", .payload = ASKING("b")},
    {.topic = "cmd/c", .payload = ASKING("c")},
    {.topic = "cmd/d", .payload = ASKING("d")}, {0}};

SCENARIO(kept_replies, 0, .prepare = prepare_full, .requests = full_requests,
    .effects = "cmd/a cmd/b cmd/c cmd/d", .replies = 5);

/* ---- a handler that receives its own output ----------------------------- */

static void prepare_loop(struct torture *t)
{
    t->config.inbox_loop_limit = 8;
    open_for(t, "cmd/#");
}

static const struct request loop_requests[] = {
    {.topic = "cmd/loop", .payload = EVENT("1", "")}, {0}};

/* Each message that the handler puts comes back as a command, which forms a loop.
 * The first run starts the loop with a count of 0. Each later run puts the same
 * message that it received, and such a repeat adds 8 to the count (REPEAT_COST in
 * loops.c). The third run brings the count to 16, above inbox_loop_limit, so its
 * message becomes a dead command. The handler thus runs three times. */
SCENARIO(feedback_loop, 0, .prepare = prepare_loop, .requests = loop_requests,
    .effects = "cmd/loop cmd/loop cmd/loop");

/* ---- AWS jobs ----------------------------------------------------------- */

#define JOBS "$aws/things/t/jobs/"
#define JOB "{\"execution\":{\"jobId\":\"j\",\"executionNumber\":1}}"

static void prepare_jobs(struct torture *t)
{
    t->config.profile = "aws";
    open_for(t, JOBS "notify-next");
}

static const struct request job_requests[] = {
    {.topic = JOBS "start-next/accepted", .payload = "{}"},
    {.topic = JOBS "notify-next", .payload = JOB},
    {.topic = JOBS "start-next/accepted", .payload = JOB},
    {.topic = JOBS "j/update/rejected", .payload = ""}, {0}};

SCENARIO(jobs, SCENARIO_NO_IDS, .prepare = prepare_jobs,
    .requests = job_requests, .effects = JOBS "notify-next", .replies = 1);
