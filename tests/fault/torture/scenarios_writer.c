/* SPDX-License-Identifier: MIT */
/* Scenarios of firmware that puts messages in its own transactions. */
#include "scenarios.h"

#include <string.h>

#include "fixture.h"
#include "postbag/stats.h"

/* ---- open and close ----------------------------------------------------- */

static int act_open(struct torture *t)
{
    struct postbag_writer_config c;
    int err;

    fixture_writer_config(t, &c);
    err = CALL(t, postbag_writer_open, &t->w, &c, &t->why);
    EXPECT(t, (err == POSTBAG_OK) == (t->w != NULL),
        "the writer handle contradicts the result %s", postbag_error_name(err));
    if (err != POSTBAG_OK)
        return err;
    EXPECT(t, NOTE(t, postbag_writer_db, t->w) == t->app, "another handle");
    EXPECT(t, NOTE(t, postbag_writer_fault, t->w)->code == POSTBAG_OK,
        "an error is recorded after a successful open");
    NOTE(t, postbag_writer_close, t->w);
    t->w = NULL;
    return POSTBAG_OK;
}

const struct scenario scenario_writer_open = {.name = "writer_open",
    .base = TESTDB_POPULATED,
    .set_up = fixture_app,
    .act = act_open};

/* ---- a state change and its messages ------------------------------------ */

enum { MESSAGES = 3 };

static int put_one(struct torture *t, int i)
{
    static const char *const keys[MESSAGES] = {"k1", "k2", NULL};
    const struct postbag_message m = {.struct_size = sizeof(m),
        .topic = "put",
        .payload = "1234567890",
        .payload_len = 10,
        .id = &t->ids[i],
        .key = keys[i],
        .key_version = i,
        .type = "com.example.reading",
        .content_type = "text/plain",
        .headers = i == 1 ? "{\"traceparent\":\"00-2\"}" : NULL,
        .priority = i == 2 ? 1 : 0,
        .ttl_ms = i == 2 ? 3600000 : 0,
        .is_text = 1};
    struct postbag_id id;
    int err = CALL(t, postbag_put, t->w, &m, &id);

    if (err == POSTBAG_OK)
        EXPECT(t, memcmp(&id, &t->ids[i], sizeof(id)) == 0, "another id");
    return err;
}

static int make_ids(struct torture *t)
{
    int err = POSTBAG_OK;

    for (int i = 0; i < MESSAGES && err == POSTBAG_OK && !t->is_unknown; i++)
        err = CALL(t, postbag_id_new, &t->sim.port, &t->ids[i]);
    return err;
}

/* Returns 1 if a commit that returned EIO has taken effect nevertheless. To find
 * out, it looks for the transaction's first message with postbag_find. Returns 0 if
 * no commit is in doubt. */
static int is_settled(struct torture *t, int *err)
{
    int stored = 0;

    if (!t->is_unknown)
        return 0;
    *err = CALL(t, postbag_find, t->w, &t->ids[0], &stored);
    if (*err == POSTBAG_OK && stored)
        t->is_unknown = 0;
    return *err == POSTBAG_OK && stored;
}

static int put_all(struct torture *t)
{
    int err = fixture_sql(t, "UPDATE state SET n = n + 1");

    for (int i = 0; i < MESSAGES && err == POSTBAG_OK; i++)
        err = put_one(t, i);
    if (err != POSTBAG_OK)
        return err;
    err = CALL(t, postbag_commit, t->w);
    t->is_unknown = err == POSTBAG_EIO;
    return err;
}

static int act_put(struct torture *t)
{
    int err = make_ids(t);

    if (err == POSTBAG_OK)
        err = CALL(t, postbag_begin, t->w);
    if (err != POSTBAG_OK)
        return err;
    if (is_settled(t, &err)) {
        NOTE(t, postbag_rollback, t->w);
        return POSTBAG_OK;
    }
    if (err == POSTBAG_OK)
        err = put_all(t);
    if (err != POSTBAG_OK)
        NOTE(t, postbag_rollback, t->w);
    return err;
}

/* Checks that the state change and its messages are either all stored or all
 * absent. If the commit succeeded, they must be stored. */
static void check_put(struct torture *t, int err)
{
    int64_t state = fixture_get(t, "SELECT n FROM state");
    int64_t rows =
        fixture_get(t, "SELECT count(*) FROM outbox WHERE topic = 'put'");

    EXPECT(t, rows == state * MESSAGES,
        "half done: the state is %lld, and there are %lld messages",
        (long long)state, (long long)rows);
    if (err == POSTBAG_OK)
        EXPECT(t, state == 1, "committed, and the state is %lld",
            (long long)state);
    else if (!t->is_unknown)
        EXPECT(t, state == 0, "not committed, and the state is %lld",
            (long long)state);
}

const struct scenario scenario_put = {.name = "put",
    .base = TESTDB_POPULATED,
    .set_up = fixture_writer,
    .act = act_put,
    .check = check_put};

/* Opens an engine in the same process as the writer. Both then share a lock, the
 * "gate", which they take before each write transaction. */
static void set_up_beside_engine(struct torture *t)
{
    fixture_transports(t, 0);
    fixture_engine(t);
    fixture_writer(t);
}

const struct scenario scenario_put_beside_engine = {.name = "put_beside_engine",
    .base = TESTDB_POPULATED,
    .set_up = set_up_beside_engine,
    .act = act_put,
    .check = check_put,
    .flags = SCENARIO_LOCKS};

/* ---- rollback ----------------------------------------------------------- */

static int act_roll_back(struct torture *t)
{
    const struct postbag_message m = {
        .struct_size = sizeof(m), .topic = "back", .payload = NULL};
    int err = CALL(t, postbag_begin, t->w);

    if (err == POSTBAG_OK)
        err = fixture_sql(t, "UPDATE state SET n = n + 1");
    if (err == POSTBAG_OK)
        err = CALL(t, postbag_put, t->w, &m, NULL);
    NOTE(t, postbag_rollback, t->w);
    return err;
}

static void check_nothing(struct torture *t, int err)
{
    (void)err;
    EXPECT(t, fixture_get(t, "SELECT n FROM state") == 0,
        "the rollback kept the state change");
    EXPECT(t,
        fixture_get(t, "SELECT count(*) FROM outbox WHERE topic = 'back'") == 0,
        "what was rolled back is there");
}

const struct scenario scenario_roll_back = {.name = "roll_back",
    .base = TESTDB_POPULATED,
    .set_up = fixture_writer,
    .act = act_roll_back,
    .check = check_nothing};

/* ---- the application's own BEGIN and COMMIT ----------------------------- */

static int act_own(struct torture *t)
{
    const struct postbag_message m = {
        .struct_size = sizeof(m), .topic = "put", .payload = NULL};
    int err = fixture_sql(t, "BEGIN IMMEDIATE");

    if (err == POSTBAG_OK)
        err = fixture_sql(t, "UPDATE state SET n = n + 1");
    for (int i = 0; i < MESSAGES && err == POSTBAG_OK; i++)
        err = CALL(t, postbag_put, t->w, &m, &t->ids[i]);
    if (err == POSTBAG_OK)
        err = fixture_sql(t, "COMMIT");
    if (!sqlite3_get_autocommit(t->app))
        NOTE(t, postbag_rollback, t->w);
    return err;
}

static int act_own_once(struct torture *t)
{
    int stored = 0;
    int err;

    if (!t->is_retry)
        return act_own(t);
    err = CALL(t, postbag_find, t->w, &t->ids[MESSAGES - 1], &stored);
    return err != POSTBAG_OK || stored ? err : act_own(t);
}

static void check_own(struct torture *t, int err)
{
    t->is_unknown = 1;
    check_put(t, err);
}

const struct scenario scenario_own_transaction = {.name = "own_transaction",
    .base = TESTDB_POPULATED,
    .set_up = fixture_writer,
    .act = act_own_once,
    .check = check_own};

/* ---- queries ------------------------------------------------------------ */

static int act_ask(struct torture *t)
{
    struct postbag_pressure p = {.struct_size = sizeof(p)};
    int stored = 1;
    int err = CALL(t, postbag_pressure, t->w, &p);

    if (err == POSTBAG_OK)
        EXPECT(t, p.rows == TESTDB_WAITING, "%lld messages wait",
            (long long)p.rows);
    if (err == POSTBAG_OK)
        err = CALL(t, postbag_find, t->w, &t->ids[0], &stored);
    if (err == POSTBAG_OK)
        EXPECT(t, stored == 0, "an id that was never put is found");
    return err;
}

const struct scenario scenario_ask = {.name = "ask",
    .base = TESTDB_POPULATED,
    .set_up = fixture_writer,
    .act = act_ask};
