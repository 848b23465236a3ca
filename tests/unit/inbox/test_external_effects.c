/* SPDX-License-Identifier: MIT */
/*
 * Tests the patterns of docs/commands.md for effects outside the database, which a
 * rollback cannot undo. Each pattern is interrupted and restarted. A control shows
 * what happens without the pattern.
 */
#include "inbox_world.h"

#include <sqlite3.h>

#include "outbox/writer.h"
#include "postbag/claim.h"

#define CASE(name) CASE_OF(set_up, tear_down, struct inbox_world *w, name)

/* ---- the external system ----------------------------------------------- */

/* A mock provider or device, which records its effects. */
static struct {
    char keys[8][16];
    int effects;
} outside;

static int was_done(const char *key)
{
    for (int i = 0; i < outside.effects; i++)
        if (strcmp(outside.keys[i], key) == 0)
            return 1;
    return 0;
}

/* A call that is not idempotent: it always has an effect. */
static void call(const char *key)
{
    (void)snprintf(
        outside.keys[outside.effects++], sizeof(outside.keys[0]), "%s", key);
}

/* An idempotent call: a repeated key has no effect. */
static void call_with_key(const char *key)
{
    if (!was_done(key))
        call(key);
}

typedef void (*call_fn)(const char *key);

/* The point at which the process crashes. */
enum end { BEFORE_CALL, AFTER_CALL, NEVER, ENDS };

/* ---- a world with one handler ------------------------------------------ */

static int set_up(void **state)
{
    struct inbox_world *w = world_new();

    memset(&outside, 0, sizeof(outside));
    temp_db_run(&w->t, "CREATE TABLE todo(id TEXT PRIMARY KEY)");
    *state = w;
    return 0;
}

static int tear_down(void **state)
{
    world_free(*state);
    return 0;
}

static void open_world(
    struct inbox_world *w, postbag_handler handler, void *ctx)
{
    world_add(w, "valve", "cmd/a", handler, ctx);
    world_open_receiver(w, 100);
    world_open_worker(w, "re/#");
}

/* ---- 1. the command's id as the provider's idempotency key ------------- */

/*
 * Records the call in the table todo. Making the call here would hold the write
 * lock for its duration.
 */
static enum postbag_outcome note(
    void *ctx, const struct postbag_command *cmd, struct postbag_writer *w)
{
    char sql[80];

    (void)ctx;
    (void)snprintf(sql, sizeof(sql), "INSERT INTO todo VALUES ('%.*s')",
        (int)cmd->id_len, (const char *)cmd->id);
    return sqlite3_exec(postbag_writer_db(w), sql, NULL, NULL, NULL) ==
                   SQLITE_OK
               ? POSTBAG_DONE
               : POSTBAG_RETRY;
}

/* Acts as an application thread: makes the call, then deletes its todo row. */
static void work_off(
    struct inbox_world *w, const char *id, call_fn provider, enum end end)
{
    if (end == BEFORE_CALL ||
        sql_get(w->t.db.handle, "SELECT count(*) FROM todo") == 0)
        return;
    provider(id);
    if (end != AFTER_CALL)
        sql_run(w->t.db.handle, "DELETE FROM todo WHERE id = '%s'", id);
}

/*
 * Delivers a command three times, with a crash at `end` the first time. Returns the
 * number of effects.
 */
static int effects_of_noted(
    struct inbox_world *w, const char *id, call_fn provider, enum end end)
{
    outside.effects = 0;
    for (int life = 0; life < 3; life++) {
        world_deliver(w, id, NULL);
        assert_int_equal(world_run_one(w), life == 0);
        work_off(w, id, provider, life == 0 ? end : NEVER);
        world_restart(w);
    }
    return outside.effects;
}

CASE(test_external_effects_happen_once_with_an_idempotency_key)
{
    static const char *const ids[ENDS] = {"0", "1", "2"};

    open_world(w, note, NULL);
    for (enum end end = BEFORE_CALL; end < ENDS; end++)
        assert_int_equal(effects_of_noted(w, ids[end], call_with_key, end), 1);
    /* Control: without an idempotency key, the effect happens twice. */
    assert_int_equal(effects_of_noted(w, "3", call, AFTER_CALL), 2);
}

/* ---- 2. a row for a second destination instead of a call --------------- */

/* The handler acts on each attempt, and asks for a retry after the first. */
struct plan {
    int calls; /* nonzero: call the provider; 0: put a message */
    int tries;
};

static enum postbag_outcome tell(
    void *ctx, const struct postbag_command *cmd, struct postbag_writer *w)
{
    struct plan *p = ctx;
    const struct postbag_message m = {.struct_size = sizeof(m),
        .topic = "valve/open",
        .payload = "",
        .dest = "valves"};

    if (p->calls)
        call("a");
    else
        assert_ok(postbag_put(w, &m, NULL));
    p->tries++;
    return cmd->attempt == 1 ? POSTBAG_RETRY : POSTBAG_DONE;
}

CASE(test_external_effects_happen_once_via_a_second_destination)
{
    struct plan p = {0};

    assert_ok(postbag__schema_add_dest(&w->t.db, "valves"));
    open_world(w, tell, &p);
    for (int life = 0; life < 3; life++) {
        world_deliver(w, "1", NULL);
        (void)world_run_one(w);
        world_pass_ms(w, 10 * WORLD_RETRY_BASE_MS);
        world_restart(w);
    }
    assert_int_equal(p.tries, 2);
    assert_int_equal(
        temp_db_get(&w->t, "SELECT count(*) FROM outbox WHERE dest = 'valves'"),
        1);
    /* Control: a direct call in the handler is repeated by the retry. */
    p.calls = 1;
    world_deliver(w, "2", NULL);
    assert_int_equal(world_run_one(w), 1);
    world_pass_ms(w, 10 * WORLD_RETRY_BASE_MS);
    assert_int_equal(world_run_one(w), 1);
    assert_int_equal(outside.effects, 2);
}

/* ---- 3. claimed, then finished, and reconciled ------------------------- */

/* How the application treats a request that is in progress. */
enum belief { WAITS, DOES_IT_AGAIN, TAKES_IT_FOR_DONE };

static void finish(struct postbag_writer *writer, int64_t arrival)
{
    assert_ok(postbag_begin(writer));
    assert_ok(postbag_inbox_finish(writer, arrival, "opened", 6));
    assert_ok(postbag_commit(writer));
}

/* Serves a request up to `end`, and returns the claim's status. */
static int serve(struct postbag_writer *writer, const char *id, enum end end,
    enum belief belief)
{
    const struct postbag_request r = {.struct_size = sizeof(r),
        .consumer = "http",
        .id = id,
        .id_len = strlen(id)};
    struct postbag_claim c = {.struct_size = sizeof(c)};
    int is_mine;

    assert_ok(postbag_begin(writer));
    assert_ok(postbag_inbox_claim(writer, &r, &c));
    assert_ok(postbag_commit(writer));
    is_mine = c.is == POSTBAG_CLAIM_NEW ||
              (c.is == POSTBAG_CLAIM_IN_PROGRESS && belief == DOES_IT_AGAIN);
    if (is_mine && end != BEFORE_CALL) {
        call(id);
        if (end != AFTER_CALL)
            finish(writer, c.arrival);
    }
    return c.is;
}

/*
 * Finishes the open claims at startup, before any request is served. Only the
 * external system knows whether their effect happened.
 */
static void reconcile(struct inbox_world *w, struct postbag_writer *writer)
{
#define LEFT " FROM inbox WHERE consumer = 'http' AND state = 'claimed'"
    while (temp_db_get(&w->t, "SELECT count(*)" LEFT) > 0) {
        int64_t arrival = temp_db_get(&w->t, "SELECT min(arrival)" LEFT);
        const char *id =
            sql_text(w->t.db.handle, "SELECT id" LEFT " ORDER BY arrival");

        if (!was_done(id))
            call(id);
        finish(writer, arrival);
    }
}

/* Crashes at `end`, repeats the request, and returns the number of effects. */
static int effects_of_claimed(
    struct inbox_world *w, const char *id, enum end end, enum belief belief)
{
    struct postbag_writer *writer;

    outside.effects = 0;
    assert_ok(
        postbag__writer_open(&writer, w->t.db.handle, &w->port, NULL, NULL));
    (void)serve(writer, id, end, belief);
    if (belief == WAITS)
        reconcile(w, writer);
    assert_int_equal(serve(writer, id, NEVER, belief),
        belief == WAITS ? POSTBAG_CLAIM_DONE : POSTBAG_CLAIM_IN_PROGRESS);
    postbag_writer_close(writer);
    return outside.effects;
}

CASE(test_external_effects_reconciled_after_a_crash)
{
    static const char *const ids[ENDS] = {"0", "1", "2"};

    for (enum end end = BEFORE_CALL; end < ENDS; end++)
        assert_int_equal(effects_of_claimed(w, ids[end], end, WAITS), 1);
    /* Control: without reconciliation, the effect is repeated or lost. */
    assert_int_equal(effects_of_claimed(w, "3", AFTER_CALL, DOES_IT_AGAIN), 2);
    assert_int_equal(
        effects_of_claimed(w, "4", BEFORE_CALL, TAKES_IT_FOR_DONE), 0);
}

int main(void)
{
    return run_cases();
}
