/* SPDX-License-Identifier: MIT */
/*
 * Tests the patterns in docs/commands.md that make an effect outside the database
 * happen once. A rollback cannot undo such an effect.
 *
 * Each test interrupts an application that follows one pattern, and lets it try
 * again. For comparison, the test then shows that the effect is repeated or lost
 * without the pattern.
 */
#include "inbox_world.h"

#include <sqlite3.h>

#include "outbox/writer.h"
#include "postbag/inbox.h"

#define CASE(name) CASE_OF(set_up, tear_down, struct inbox_world *w, name)

/* ---- the external system ----------------------------------------------- */

/*
 * A mock of an external service or device. It records the key of each call that
 * took effect.
 */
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

/* Calls the external system. Every call has an effect, even with a repeated key. */
static void call(const char *key)
{
    (void)snprintf(
        outside.keys[outside.effects++], sizeof(outside.keys[0]), "%s", key);
}

/* Calls the external system idempotently: a repeated key has no effect. */
static void call_with_key(const char *key)
{
    if (!was_done(key))
        call(key);
}

typedef void (*call_fn)(const char *key);

/* The point at which the process crashes. */
enum end { BEFORE_CALL, AFTER_CALL, NEVER, ENDS };

/* ---- the fixture ------------------------------------------------------- */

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

/* ---- 1. the external call uses the command's id as idempotency key ----- */

/*
 * A handler that only stores the command's id in the table `todo`, so that the
 * external call is made later. If the handler made the call itself, it would hold
 * the write lock until the call returned.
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

/*
 * Acts as the application's thread: makes the external call that the table `todo`
 * lists, and then deletes that row. Stops at `end` to simulate a crash.
 */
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
 * Delivers the same command three times, with a restart after each. The first time,
 * the application crashes at `end`. Returns the number of external effects.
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
    /* For comparison: without an idempotency key, the effect happens twice. */
    assert_int_equal(effects_of_noted(w, "3", call, AFTER_CALL), 2);
}

/* ---- 2. the handler puts a message instead of making the call ---------- */

/*
 * The state of the handler `notify_valve`. On every attempt, that handler either
 * calls the external system or puts a message. Its first attempt returns
 * POSTBAG_RETRY.
 */
struct plan {
    /*
     * If nonzero, the handler calls the external system. If 0, it puts a message.
     */
    int calls;
    int tries;
};

static enum postbag_outcome notify_valve(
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

CASE(test_retried_handler_queues_its_message_to_an_external_system_only_once)
{
    struct plan p = {0};

    assert_ok(postbag__schema_add_dest(&w->t.db, "valves"));
    open_world(w, notify_valve, &p);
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
    /* For comparison: if the handler itself calls the external system, the retry
     * repeats that call. */
    p.calls = 1;
    world_deliver(w, "2", NULL);
    assert_int_equal(world_run_one(w), 1);
    world_pass_ms(w, 10 * WORLD_RETRY_BASE_MS);
    assert_int_equal(world_run_one(w), 1);
    assert_int_equal(outside.effects, 2);
}

/* ---- 3. claim the request, make the call, then finish the claim -------- */

/*
 * What the application does with a request that it finds claimed but not finished.
 */
enum belief { WAITS, DOES_IT_AGAIN, TAKES_IT_FOR_DONE };

static void finish(struct postbag_writer *writer, int64_t arrival)
{
    assert_ok(postbag_begin(writer));
    assert_ok(postbag_inbox_finish(writer, arrival, "opened", 6));
    assert_ok(postbag_commit(writer));
}

/*
 * Claims a request, makes the external call, and finishes the claim. Stops at `end`
 * to simulate a crash. Returns the status of the claim.
 */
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
 * Finishes the requests that a crash left claimed, as an application does at
 * startup before it serves any request. It asks the external system whether each
 * effect has happened, and makes the call if not.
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

/*
 * Serves a request with a crash at `end`, and then serves it again. Returns the
 * number of external effects.
 */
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

CASE(test_effect_happens_once_if_the_external_system_is_asked_after_a_crash)
{
    static const char *const ids[ENDS] = {"0", "1", "2"};

    for (enum end end = BEFORE_CALL; end < ENDS; end++)
        assert_int_equal(effects_of_claimed(w, ids[end], end, WAITS), 1);
    /*
     * For comparison: if the application guesses instead of asking the external
     * system, the effect is repeated or lost.
     */
    assert_int_equal(effects_of_claimed(w, "3", AFTER_CALL, DOES_IT_AGAIN), 2);
    assert_int_equal(
        effects_of_claimed(w, "4", BEFORE_CALL, TAKES_IT_FOR_DONE), 0);
}

int main(void)
{
    return run_cases();
}
