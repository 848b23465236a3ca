/* SPDX-License-Identifier: MIT */
/* A scenario of firmware with an action.  Whatever fails, the mock hardware moves at most
 * once, and no reply denies a movement or claims one that has not happened. */
#include "scenarios.h"

#include "fixture.h"
#include "postbag/inbox.h"

enum { REGISTERED, MOVEMENTS }; /* the indexes of t->numbers */
enum { BACKOFF_MS = 120000 };

static enum postbag_outcome move(
    void *ctx, const struct postbag_command *cmd, struct postbag_writer *w)
{
    struct torture *t = ctx;

    (void)cmd, (void)w;
    t->numbers[MOVEMENTS]++;
    return POSTBAG_DONE;
}

static enum postbag_outcome ask(
    void *ctx, const struct postbag_command *cmd, struct postbag_writer *w)
{
    return ((struct torture *)ctx)->numbers[MOVEMENTS] == 0 ? move(ctx, cmd, w)
                                                            : POSTBAG_DONE;
}

static enum postbag_outcome reject(
    void *ctx, const struct postbag_command *cmd, struct postbag_writer *w)
{
    (void)ctx, (void)w;
    return postbag_reject(cmd, "unknown");
}

static int subscribe(struct torture *t)
{
    const struct postbag_action action = {
        .struct_size = sizeof(action), .run = move, .recover = ask, .ctx = t};
    int err = POSTBAG_OK;

    while (err == POSTBAG_OK && t->numbers[REGISTERED] < 2) {
        err = t->numbers[REGISTERED] == 0
                  ? CALL(t, postbag_on, t->p, "commands", "cmd/#", reject, t)
                  : CALL(t, postbag_on_action, t->p, "dose", &action);
        t->numbers[REGISTERED] += err == POSTBAG_OK;
    }
    return err;
}

static int deliver(struct torture *t)
{
    const struct postbag_property id = {"id", "dose-1"};
    const struct postbag_frame f = {.topic = "cmd/dose",
        .payload = "",
        .response_topic = "re/2",
        .expiry_s = 3600,
        .properties = &id,
        .property_count = 1};

    if (!t->in->is_up)
        return POSTBAG_ELINK;
    int err = t->in->up->arrived(t->in->up->ctx, t->in->connect.generation, &f);
    if (err != POSTBAG_OK) /* as a real transport does */
        fake_lose(t->in, POSTBAG_ELINK, 0);
    return err;
}

static int act(struct torture *t)
{
    int err = subscribe(t);

    if (err == POSTBAG_OK)
        err = fixture_run_ms(t, t->is_retry ? BACKOFF_MS : 4000);
    if (err == POSTBAG_OK)
        err = deliver(t);
    for (int i = 0, did; i < 6 && err == POSTBAG_OK; i++) {
        err = CALL(t, postbag_work, t->p, &did);
        if (err == POSTBAG_OK && !did)
            err = fixture_run_ms(t, 2500);
    }
    return err;
}

static void set_up(struct torture *t)
{
    fixture_transports(t, 1);
    fixture_engine(t);
}

static void check(struct torture *t, int err)
{
    int64_t moved = t->numbers[MOVEMENTS];
    int64_t done = fixture_get(
        t, "SELECT count(*) FROM inbox WHERE id = 'dose-1' AND state = 'done'");
    int64_t dead = fixture_get(
        t, "SELECT count(*) FROM inbox WHERE id = 'dose-1' AND state = 'dead'");

    EXPECT(t, moved <= 1 && done <= moved && dead == 0,
        "%lld movements, %lld done, %lld dead", (long long)moved,
        (long long)done, (long long)dead);
    if (err == POSTBAG_OK)
        EXPECT(t, done == 1, "the action is not done");
}

const struct scenario scenario_action = {.name = "action",
    .base = TESTDB_POPULATED,
    .set_up = set_up,
    .act = act,
    .check = check,
    .flags = SCENARIO_EACH | SCENARIO_LOCKS};
