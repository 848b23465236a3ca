/* SPDX-License-Identifier: MIT */
/* Scenarios of firmware that runs a relay. They open the engine, send a backlog,
 * handle commands and run the engine's threads. */
#include "scenarios.h"

#include <string.h>

#include "fixture.h"
#include "postbag/inbox.h"
#include "postbag/postbag.h"
#include "postbag/stats.h"

enum { LONG_MS = 2500, BACKOFF_MS = 120000 };

/* ---- open and close ----------------------------------------------------- */

static int act_open(struct torture *t)
{
    int err;

    if (t->is_retry)
        fixture_transports(t, 1);
    err = CALL(t, postbag_open, &t->p, &t->config, &t->why);
    EXPECT(t, (err == POSTBAG_OK) == (t->p != NULL),
        "the engine handle contradicts the result %s", postbag_error_name(err));
    EXPECT(t, t->destroyed == (err == POSTBAG_OK ? 0 : 2),
        "%u transports were destroyed after %s", t->destroyed,
        postbag_error_name(err));
    if (err != POSTBAG_OK)
        return err;
    NOTE(t, postbag_close, t->p);
    t->p = NULL;
    EXPECT(t, t->destroyed == 2, "%u transports were destroyed at the end",
        t->destroyed);
    return POSTBAG_OK;
}

static void set_up_open(struct torture *t)
{
    fixture_transports(t, 1);
}

const struct scenario scenario_open = {.name = "open",
    .base = TESTDB_POPULATED,
    .set_up = set_up_open,
    .act = act_open,
    .flags = SCENARIO_EACH};

/* In this scenario, postbag_open has to create the tables. */
const struct scenario scenario_open_bare = {.name = "open_bare",
    .base = TESTDB_BARE,
    .set_up = set_up_open,
    .act = act_open};

/* ---- sending the backlog ------------------------------------------------ */

static void set_up_relay(struct torture *t)
{
    fixture_transports(t, 0);
    fixture_engine(t);
}

/* Runs the relay. Like a firmware's main loop, it keeps calling the engine after an
 * error. At the end it stops the engine, and leaves any unfinished work to the next
 * relay. */
static int act_relay(struct torture *t)
{
    int err = fixture_run_ms(t, LONG_MS);
    struct postbag_stats stats = {.struct_size = sizeof(stats)};
    int drained;
    int stopped;

    EXPECT(t, CALL(t, postbag_stats, t->p, &stats) == POSTBAG_OK, "no stats");
    NOTE(t, postbag_wake, t->p);
    NOTE(t, postbag_link_hint, t->p, 1);
    NOTE(t, postbag_allow_bulk, t->p, 1, 1);
    NOTE(t, postbag_late_s, t->p);
    NOTE(t, postbag_publish_live, t->p,
        &(struct postbag_message){
            .struct_size = sizeof(struct postbag_message), .topic = "live"});
    NOTE(t, postbag_reconnect, t->p);
    NOTE(t, postbag_is_owner, t->p);
    NOTE(t, postbag_problem_add, t->p, POSTBAG_PROBLEM_forwarded, 1);
    if (err == POSTBAG_OK)
        err = fixture_run_ms(t, LONG_MS);
    drained = CALL(t, postbag_drain, t->p, 5);
    EXPECT(t, drained != POSTBAG_EINVAL, "drain refuses its arguments");
    stopped = CALL(t, postbag_stop, t->p, 500);
    return err != POSTBAG_OK ? err : stopped;
}

/* Checks that the count of delivered messages has grown by at most the number of
 * sends. In the prefilled database, that count starts at TESTDB_SETTLED - 2,
 * because one settled message is held and one is dead. */
static void check_relay(struct torture *t, int err)
{
    int64_t acked = fixture_get(t, "SELECT sum(delivered) FROM outbox_cursor"
                                   " WHERE dest = 'main'");

    (void)err;
    EXPECT(t, acked <= (int64_t)t->sent_count + TESTDB_SETTLED - 2,
        "%lld count as delivered, but %zu were sent", (long long)acked,
        t->sent_count);
}

const struct scenario scenario_relay = {.name = "relay",
    .base = TESTDB_POPULATED,
    .set_up = set_up_relay,
    .act = act_relay,
    .check = check_relay,
    .flags = SCENARIO_LOCKS};

/*
 * Adds two messages. Each is larger than every earlier message, so the relay's
 * buffers must grow.
 *
 * If the scenario's `detail` is not NULL, the relay uses MQTT 3.1.1. Such a
 * scenario needs SCENARIO_NO_IDS, because the fake transport cannot identify
 * messages in that version.
 */
static void set_up_relay_large(struct torture *t)
{
    fixture_app(t);
    testdb_run(t->app, "INSERT INTO outbox(topic, payload, key) VALUES"
                       " ('large', randomblob(20000), 'k1'),"
                       " ('larger', randomblob(40000), 'k2')");
    set_up_relay(t);
    t->out->link.mqtt_version = t->scenario->detail == NULL ? 5 : 4;
}

const struct scenario scenario_relay_large = {.name = "relay_large",
    .base = TESTDB_POPULATED,
    .set_up = set_up_relay_large,
    .act = act_relay,
    .check = check_relay,
    .flags = SCENARIO_EACH | SCENARIO_LOCKS | SCENARIO_SAME};

const struct scenario scenario_relay_json = {.name = "relay_json",
    .base = TESTDB_POPULATED,
    .set_up = set_up_relay_large,
    .act = act_relay,
    .check = check_relay,
    .flags = SCENARIO_EACH | SCENARIO_LOCKS | SCENARIO_NO_IDS,
    .detail = "3.1.1"};

/* The broker refuses one of the messages. */
static void set_up_relay_refused(struct torture *t)
{
    set_up_relay(t);
    t->out->refuse_topic = "new/1";
    t->out->refuse_reason = 0x87;
}

const struct scenario scenario_relay_refused = {.name = "relay_refused",
    .base = TESTDB_POPULATED,
    .set_up = set_up_relay_refused,
    .act = act_relay,
    .check = check_relay,
    .flags = SCENARIO_LOCKS | SCENARIO_SAME};

/* ---- commands ----------------------------------------------------------- */

static enum postbag_outcome handle(
    void *ctx, const struct postbag_command *cmd, struct postbag_writer *w)
{
    const struct postbag_message m = {
        .struct_size = sizeof(m), .payload = "ok", .payload_len = 2};
    struct torture *t = ctx;
    struct postbag_writer *before = t->w;
    int err;

    t->handled++;
    if (sqlite3_exec(postbag_writer_db(w), "INSERT INTO effect VALUES ('x')",
            NULL, NULL, NULL) != SQLITE_OK) {
        t->numbers[2] = APP_FAILED;
        return POSTBAG_RETRY;
    }
    /* A command with an even arrival number is answered with
     * postbag_reply_text, and the others with postbag_reply. */
    if (cmd->arrival % 2 == 0) {
        enum postbag_outcome outcome =
            NOTE(t, postbag_reply_text, w, cmd, "ok");

        if (outcome != POSTBAG_DONE)
            t->numbers[2] = postbag_writer_fault(w)->code;
        return outcome;
    }
    t->w = w;
    err = CALL(t, postbag_reply, w, cmd, &m, NULL);
    t->w = before;
    if (err != POSTBAG_OK)
        t->numbers[2] = err;
    return err == POSTBAG_OK ? POSTBAG_DONE : POSTBAG_RETRY;
}

static enum postbag_outcome slow(void *ctx, const struct postbag_command *cmd)
{
    (void)ctx;
    (void)cmd;
    return POSTBAG_DONE;
}

/* Registers two consumers and their options, in six calls. numbers[3] counts the
 * calls that have succeeded, so a repeat after a failure resumes at the failed
 * call. */
static int subscribe(struct torture *t)
{
    const struct postbag_version_rules rules = {
        .struct_size = sizeof(rules), .gap = "defer", .repeat = "refuse"};
    const struct postbag_consumer_options options = {
        .struct_size = sizeof(options), .identity = "id,json:$.id"};
    int err = POSTBAG_OK;

    for (; t->numbers[3] < 6 && err == POSTBAG_OK; t->numbers[3]++) {
        if (t->numbers[3] == 0)
            err = CALL(t, postbag_on, t->p, "fast", "cmd/a", handle, t);
        else if (t->numbers[3] == 1)
            err = CALL(
                t, postbag_on_slow, t->p, "slow", "cmd/b", slow, handle, t);
        else if (t->numbers[3] == 2)
            err = CALL(t, postbag_on_versions, t->p, "fast", &rules);
        else if (t->numbers[3] == 3)
            err = CALL(t, postbag_consumer_options_check, &options, NULL);
        else if (t->numbers[3] == 4)
            err = CALL(t, postbag_queue_kept_replies, t->p);
        else
            err = CALL(t, postbag_on_options, t->p, "slow", &options);
        if (err != POSTBAG_OK)
            return err;
    }
    if (NOTE(t, postbag_consumer_count, t->p) != 2)
        torture_fail(t, "the engine does not have its two consumers");
    return err;
}

static void set_up_commands(struct torture *t)
{
    fixture_transports(t, 1);
    fixture_engine(t);
}

/* Delivers a command. If the engine refuses it, this function ends the connection,
 * which would make a real broker deliver the command again. */
static int arrive(struct torture *t, const char *topic, const char *id)
{
    const struct postbag_property p[] = {{"id", id}, {"partitionkey", "k"},
        {"keyversion", id}, {"correlationid", "c"}};
    const struct postbag_frame f = {.topic = topic,
        .payload = "go",
        .payload_len = 2,
        .response_topic = "re/2",
        .correlation = "c",
        .correlation_len = 1,
        .properties = p,
        .property_count = 4};

    int err;

    if (!t->in->is_up)
        return POSTBAG_ELINK;
    err = t->in->up->arrived(t->in->up->ctx, t->in->connect.generation, &f);
    if (err != POSTBAG_OK)
        /* A real transport ends the connection when `arrived` returns an
         * error. */
        fake_lose(t->in, POSTBAG_ELINK, 0);
    return err;
}

static int work_all(struct torture *t)
{
    int did = 1;
    int err = POSTBAG_OK;

    for (int i = 0; i < 10 && did && err == POSTBAG_OK; i++)
        err = CALL(t, postbag_work, t->p, &did);
    return err;
}

static int deliver(struct torture *t, const char *topic, const char *id)
{
    int err = arrive(t, topic, id);

    /* Record the acknowledged command for check_commands, which expects it to be
     * stored and handled once. The id selects the element of `numbers`, and the
     * topic selects the bit. */
    if (err == POSTBAG_OK)
        t->numbers[*id == '1' ? 0 : 1] |= topic[4] == 'a' ? 1 : 2;
    return err;
}

static int act_commands(struct torture *t)
{
    static const char *const ids[] = {"1", "2", "1"};
    int err = subscribe(t);
    int first = err;

    if (err == POSTBAG_OK && t->is_retry)
        err = fixture_run_ms(t, BACKOFF_MS);
    if (err != POSTBAG_OK)
        return err;
    for (int i = 0; i < 3; i++) {
        err = fixture_run_ms(t, 4000);
        if (err == POSTBAG_OK)
            err = deliver(t, "cmd/a", ids[i]);
        if (err == POSTBAG_OK)
            err = deliver(t, "cmd/b", ids[i]);
        if (first == POSTBAG_OK)
            first = err;
        err = work_all(t);
        if (first == POSTBAG_OK)
            first = err;
    }
    if (first == POSTBAG_OK)
        first = (int)t->numbers[2]; /* an error inside a handler */
    t->numbers[2] = POSTBAG_OK;
    return first;
}

static int bits(int64_t n)
{
    return (int)(n & 1) + (int)(n >> 1 & 1);
}

static void check_commands(struct torture *t, int err)
{
    int64_t effects = fixture_get(t, "SELECT count(*) FROM effect");
    int64_t done = fixture_get(t, "SELECT count(*) FROM inbox WHERE state ="
                                  " 'done' AND consumer IN ('fast', 'slow')");
    int64_t rows = fixture_get(t, "SELECT count(*) FROM inbox WHERE"
                                  " consumer IN ('fast', 'slow')");
    int64_t replies =
        fixture_get(t, "SELECT count(DISTINCT id) FROM outbox WHERE topic ="
                       " 're/2'");
    int accepted = bits(t->numbers[0]) + bits(t->numbers[1]);

    EXPECT(t, effects == done && replies == done,
        "half done: %lld effects, %lld done, %lld replies", (long long)effects,
        (long long)done, (long long)replies);
    EXPECT(t, rows >= accepted, "%d acknowledged, %lld stored", accepted,
        (long long)rows);
    if (err == POSTBAG_OK)
        EXPECT(t, done == 4 && accepted == 4, "%lld of 4 commands are done",
            (long long)done);
}

const struct scenario scenario_commands = {.name = "commands",
    .base = TESTDB_POPULATED,
    .set_up = set_up_commands,
    .act = act_commands,
    .check = check_commands,
    .flags = SCENARIO_EACH | SCENARIO_LOCKS};

/* ---- threads ------------------------------------------------------------ */

static int act_threads(struct torture *t)
{
    int err = subscribe(t);
    int stopped;

    if (err != POSTBAG_OK)
        return err;
    err = CALL(t, postbag_start, t->p);
    if (err != POSTBAG_OK)
        return err;
    stopped = CALL(t, postbag_stop, t->p, 0);
    EXPECT(t, stopped == POSTBAG_OK || stopped == POSTBAG_EAGAIN, "stop: %s",
        postbag_error_name(stopped));
    return POSTBAG_OK;
}

const struct scenario scenario_threads = {.name = "threads",
    .base = TESTDB_POPULATED,
    .set_up = set_up_commands,
    .act = act_threads,
    .flags = SCENARIO_LOCKS | SCENARIO_EACH};
