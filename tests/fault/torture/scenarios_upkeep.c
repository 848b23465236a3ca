/* SPDX-License-Identifier: MIT */
/*
 * Scenarios for a relay's housekeeping:
 *
 * - Messages expire, are replaced by newer ones, are refused too often, or wait for
 *   a second destination.
 * - Commands arrive with their versions out of order, and are purged after a short
 *   time.
 */
#include "scenarios.h"

#include <stdio.h>
#include <string.h>

#include "fixture.h"
#include "postbag/inbox.h"

/* ---- messages ----------------------------------------------------------- */

enum { NEWER_MS = 1200, UPKEEP_MS = 13000, BACKOFF_MS = 120000 };

/* Some of these messages replace each other, some have expired when the relay
 * first sees them, and some are refused repeatedly. */
static const char tidied[] =
    "INSERT INTO outbox(topic, payload, key, coalesce, ttl_ms, priority) VALUES"
    " ('up/1', 'a', NULL, NULL, 1000, 0), ('up/2', 'b', NULL, 'c', NULL, 0),"
    " ('up/3', 'c', NULL, 'c', NULL, 0), ('up/4', 'd', NULL, NULL, 1000, 1),"
    " ('poison', 'e', NULL, NULL, NULL, 0), ('poison', 'f', 'k4', 'e', NULL,"
    "  0), ('poison', 'g', NULL, NULL, 4000, 0), ('up/5', 'h', 'k', NULL,"
    "  60000, 2)";
static const char newer[] =
    "INSERT INTO outbox(topic, payload, key, coalesce) VALUES"
    " ('up/6', 'i', 'k4', 'e'), ('up/7', 'j', NULL, 'c')";

/* Opens a relay with short retention times and low limits. The second destination
 * has no relay, so it falls behind. The detach_after_* options then drop its
 * backlog. */
static void set_up_upkeep(struct torture *t)
{
    fixture_app(t);
    testdb_run(t->app, tidied);
    fixture_transports(t, 0);
    t->config.health_topic = "health";
    t->config.log_attempts = 1;
    t->config.keep_s = 3;
    t->config.keep_rows = 2;
    t->config.max_attempts = 3;
    t->config.retry_base_ms = 2000;
    t->config.dead_max_rows = 1;
    t->config.dead_requeue_s = 8;
    t->config.detach_after_s = 4;
    t->config.detach_after_bytes = 1;
    t->out->refuse_topic = "poison";
    t->out->refuse_reason = 0x87;
    fixture_engine(t);
    sim_pass_ms(&t->sim, 1500);
}

static int act_upkeep(struct torture *t)
{
    int err;
    int rest;

    /* After a "disk full" error, the purge pauses and keeps reporting that error.
     * So when the scenario is retried after a fault, first let that pause pass. */
    if (t->is_retry)
        sim_pass_ms(&t->sim, BACKOFF_MS);
    err = fixture_run_ms(t, NEWER_MS);
    rest = fixture_sql(t, newer);
    if (rest == POSTBAG_OK)
        rest = fixture_run_ms(t, UPKEEP_MS);
    if (err == POSTBAG_OK)
        err = rest;
    rest = CALL(t, postbag_stop, t->p, 500);
    return err != POSTBAG_OK ? err : rest;
}

/* Every message dropped for "main" must be recorded in outbox_lost. */
static void check_upkeep(struct torture *t, int err)
{
    int64_t lost = fixture_get(t, "SELECT ifnull(sum(n), 0) FROM outbox_lost"
                                  " WHERE dest = 'main'");
    int64_t dropped = fixture_get(t, "SELECT sum(dropped) FROM outbox_cursor"
                                     " WHERE dest = 'main'");

    (void)err;
    EXPECT(t, lost == dropped, "%lld are dropped, %lld recorded",
        (long long)dropped, (long long)lost);
}

const struct scenario scenario_relay_upkeep = {.name = "relay_upkeep",
    .base = TESTDB_POPULATED,
    .set_up = set_up_upkeep,
    .act = act_upkeep,
    .check = check_upkeep,
    .flags = SCENARIO_LOCKS | SCENARIO_LONG};

/* ---- commands ----------------------------------------------------------- */

static enum postbag_outcome handle(
    void *ctx, const struct postbag_command *cmd, struct postbag_writer *w)
{
    struct torture *t = ctx;

    (void)cmd;
    t->handled++;
    if (sqlite3_exec(postbag_writer_db(w), "INSERT INTO effect VALUES ('x')",
            NULL, NULL, NULL) != SQLITE_OK)
        return POSTBAG_RETRY;
    return POSTBAG_DONE;
}

static void set_up_versions(struct torture *t)
{
    const struct postbag_version_rules rules = {
        .struct_size = sizeof(rules), .gap = "defer", .repeat = "refuse"};
    int err;

    fixture_transports(t, 1);
    t->config.inbox_keep_s = 60;
    t->config.version_defer_ms = 2000;
    fixture_engine(t);
    err = CALL(t, postbag_on, t->p, "fast", "cmd/a", handle, t);
    if (err == POSTBAG_OK)
        err = CALL(t, postbag_on_versions, t->p, "fast", &rules);
    EXPECT(t, err == POSTBAG_OK, "on: %s", postbag_error_name(err));
}

/* Delivers a command with this key and version. If the engine refuses it, the
 * connection ends, and the command is delivered again later. */
static int arrive(struct torture *t, const char *key, const char *version)
{
    char id[16];
    const struct postbag_property p[] = {
        {"id", id}, {"partitionkey", key}, {"keyversion", version}};
    const struct postbag_frame f = {.topic = "cmd/a",
        .payload = "go",
        .payload_len = 2,
        .properties = p,
        .property_count = 3};
    int err;

    if (!t->in->is_up)
        return POSTBAG_ELINK;
    (void)snprintf(id, sizeof(id), "%s%s", key, version);
    err = t->in->up->arrived(t->in->up->ctx, t->in->connect.generation, &f);
    if (err != POSTBAG_OK)
        /* A real transport ends the connection when `arrived` returns an
         * error. */
        fake_lose(t->in, POSTBAG_ELINK, 0);
    return err;
}

static int run_and_work(struct torture *t, int64_t ms)
{
    int err = fixture_run_ms(t, ms);
    int did = 1;

    for (int i = 0; i < 10 && did && err == POSTBAG_OK; i++)
        err = CALL(t, postbag_work, t->p, &did);
    return err;
}

/* Delivers commands with versions. For key a, version 2 arrives after version 3.
 * For key b, version 2 never arrives. t->numbers[0] counts the acknowledged
 * commands, so that a retry continues with the next one. */
static int act_versions(struct torture *t)
{
    static const char *const all[][2] = {
        {"a", "1"}, {"a", "3"}, {"a", "2"}, {"b", "1"}, {"b", "3"}};
    int first = run_and_work(t, t->is_retry ? BACKOFF_MS : 4000);
    int err = POSTBAG_OK;

    while (t->numbers[0] < 5 && err == POSTBAG_OK) {
        err = arrive(t, all[t->numbers[0]][0], all[t->numbers[0]][1]);
        t->numbers[0] += err == POSTBAG_OK;
    }
    if (first == POSTBAG_OK)
        first = err;
    for (int i = 0; i < 4; i++) {
        err = run_and_work(t, 3000);
        if (first == POSTBAG_OK)
            first = err;
    }
    return first;
}

/* Every acknowledged command is stored, and each done command has one
 * effect. */
static void check_versions(struct torture *t, int err)
{
    int64_t effects = fixture_get(t, "SELECT count(*) FROM effect");
    int64_t rows =
        fixture_get(t, "SELECT count(*) FROM inbox WHERE consumer = 'fast'");
    int64_t done = fixture_get(t, "SELECT count(*) FROM inbox WHERE"
                                  " consumer = 'fast' AND state = 'done'");

    EXPECT(t, rows >= t->numbers[0], "%lld acknowledged, %lld stored",
        (long long)t->numbers[0], (long long)rows);
    EXPECT(t, effects == done, "%lld effects, %lld done", (long long)effects,
        (long long)done);
    if (err == POSTBAG_OK)
        EXPECT(t, done == 5, "%lld of 5 commands are done", (long long)done);
}

const struct scenario scenario_versions = {.name = "versions",
    .base = TESTDB_POPULATED,
    .set_up = set_up_versions,
    .act = act_versions,
    .check = check_versions,
    .flags = SCENARIO_LOCKS | SCENARIO_LONG};
