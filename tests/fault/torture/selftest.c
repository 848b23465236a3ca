/* SPDX-License-Identifier: MIT */
/*
 * Negative controls: scenarios with deliberate bugs, which a trial must detect.
 */
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>

#include "cases.h"
#include "fixture.h"
#include "proof.h"

static const struct postbag_message message = {
    .struct_size = sizeof(message), .topic = "put", .payload = NULL};

static int put(struct torture *t)
{
    int err = CALL(t, postbag_begin, t->w);

    if (err == POSTBAG_OK)
        err = fixture_sql(t, "UPDATE state SET n = n + 1");
    if (err == POSTBAG_OK)
        err = CALL(t, postbag_put, t->w, &message, NULL);
    return err;
}

/* A deliberate bug: the application commits its state even if the put has
 * failed. */
static int ignores_an_error(struct torture *t)
{
    (void)put(t);
    if (sqlite3_get_autocommit(t->app))
        return POSTBAG_OK;
    return CALL(t, postbag_commit, t->w);
}

static int forgets_a_rollback(struct torture *t)
{
    int err = put(t);

    return err == POSTBAG_OK ? CALL(t, postbag_commit, t->w) : err;
}

static int keeps_a_statement(struct torture *t)
{
    sqlite3_stmt *s = NULL;
    int err = put(t);

    if (err == POSTBAG_OK)
        return CALL(t, postbag_commit, t->w);
    postbag_rollback(t->w);
    if (t->is_retry)
        return err;
    if (sqlite3_prepare_v2(t->app, "SELECT n FROM state", -1, &s, NULL) ==
        SQLITE_OK)
        (void)sqlite3_step(s);
    t->numbers[0] = (int64_t)(intptr_t)s;
    return err;
}

static void drop_statement(struct torture *t)
{
    (void)sqlite3_finalize((sqlite3_stmt *)(intptr_t)t->numbers[0]);
}

static void *leaked;

static int leaks(struct torture *t)
{
    int err = put(t);

    if (err == POSTBAG_OK)
        return CALL(t, postbag_commit, t->w);
    postbag_rollback(t->w);
    sqlite3_free(leaked);
    leaked = sqlite3_malloc(100);
    return err;
}

static int returns_what_it_must_not(struct torture *t)
{
    int err = put(t);

    if (err == POSTBAG_OK)
        return CALL(t, postbag_commit, t->w);
    postbag_rollback(t->w);
    return torture_end(t, "postbag_id_parse", err);
}

static void check_both(struct torture *t, int err)
{
    int64_t state = fixture_get(t, "SELECT n FROM state");
    int64_t rows =
        fixture_get(t, "SELECT count(*) FROM outbox WHERE topic = 'put'");

    (void)err;
    EXPECT(t, state == rows, "half done: %lld and %lld", (long long)state,
        (long long)rows);
}

/* A faulty scenario. `noticed` is a part of the failure message that it must
 * cause. */
struct wrong {
    const char *name, *noticed;
    int (*act)(struct torture *t);
    void (*tear_down)(struct torture *t);
};

static const struct wrong wrongs[] = {
    {"ignored_error", "half done", ignores_an_error, NULL},
    {"no_rollback", "a transaction is open", forgets_a_rollback, NULL},
    {"read_lock", "read lock is held", keeps_a_statement, drop_statement},
    {"leak", "not given back", leaks, NULL},
    {"undocumented_error", "does not name", returns_what_it_must_not, NULL}};

static int is_noticed(const struct wrong *w, uint64_t nth)
{
    static const struct fault_spec fault_spec = {.name = "uuid",
        .group = FAULT_PORT,
        .call = SIM_UUID,
        .code = POSTBAG_EIO};
    static struct torture t;
    const struct scenario scenario = {.name = w->name,
        .base = TESTDB_POPULATED,
        .set_up = fixture_writer,
        .act = w->act,
        .check = check_both,
        .tear_down = w->tear_down};
    const struct fault_trigger when = {.nth = nth};
    uint64_t failure_count = torture_trial(&t, &scenario, &fault_spec, &when);

    if (failure_count == 0 && t.wrong[0] != '\0')
        fail_msg("%s: nothing failed, and: %s", w->name, t.wrong);
    if (failure_count > 0 && strstr(t.wrong, w->noticed) == NULL)
        fail_msg("%s: \"%s\" lacks \"%s\"", w->name, t.wrong, w->noticed);
    return failure_count > 0;
}

PLAIN_CASE(test_every_deliberately_faulty_scenario_is_detected)
{
    for (size_t i = 0; i < sizeof(wrongs) / sizeof(wrongs[0]); i++) {
        uint64_t hits = 0;

        while (is_noticed(&wrongs[i], hits + 1))
            hits++;
        assert_true(hits > 0);
        proof_control("F16_port", wrongs[i].name, hits, hits + 1);
        sqlite3_free(leaked);
        leaked = NULL;
    }
}

int main(void)
{
    int failed;

    testdb_set_up();
    failed = run_cases();
    testdb_tear_down();
    return failed;
}
