/* SPDX-License-Identifier: MIT */
/* ctest: prove */
/*
 * Tests how the public API behaves when another connection holds a database lock.
 *
 * Each scenario runs many times. The lock is held during its first API call in one
 * run, during its second call in the next run, and so on. In a second variant, the
 * lock is also held during all calls after the chosen one.
 */
#include "fixture.h"

enum lock_kind { LOCK_WRITE, LOCK_READ };

static struct sqlite3 *rival;
static int has_lock;

static int try_run(const char *sql)
{
    return sqlite3_exec(rival, sql, NULL, NULL, NULL) == SQLITE_OK;
}

static void leave(void)
{
    if (rival != NULL)
        testdb_close(rival);
    rival = NULL;
}

/* Takes a database lock by running `sql` on a second connection, `rival`. For
 * speed, `rival` is reused for later locks. But if the scenario needs the database
 * to itself (SCENARIO_EXCLUSIVE), `rival` is closed whenever it holds no lock. */
static void take(const struct torture *t, const char *sql)
{
    if (has_lock || !testdb_exists())
        return;
    if (rival == NULL)
        rival = testdb_connect();
    has_lock = try_run(sql);
    if (!has_lock && (t->scenario->flags & SCENARIO_EXCLUSIVE) != 0)
        leave();
}

static void let_go(const struct torture *t)
{
    if (has_lock)
        (void)try_run("ROLLBACK");
    has_lock = 0;
    if (injector_fault() == NULL ||
        (t->scenario->flags & SCENARIO_EXCLUSIVE) != 0)
        leave();
}

static void before(struct torture *t)
{
    /* Release the lock that was taken for the previous API call. Normally after()
     * has done so, but after() does not run for a call made with the macro NOTE. */
    let_go(t);
    if (injector_check(FAULT_LOCK, LOCK_WRITE))
        take(t, "BEGIN IMMEDIATE");
    if (injector_check(FAULT_LOCK, LOCK_READ))
        take(t, "BEGIN; SELECT count(*) FROM sqlite_schema");
}

static void after(struct torture *t)
{
    let_go(t);
}

int main(int argc, char **argv)
{
    static const struct fault_spec fault_specs[] = {
        {.name = "the write lock",
            .group = FAULT_LOCK,
            .call = LOCK_WRITE,
            .code = 1,
            .expect = POSTBAG_EBUSY},
        {.name = "a read lock",
            .group = FAULT_LOCK,
            .call = LOCK_READ,
            .code = 1,
            .expect = POSTBAG_EBUSY}};

    (void)argc;
    torture_before = before;
    torture_after = after;
    return torture_main(argv + 1, "F18_busy", fault_specs,
        sizeof(fault_specs) / sizeof(fault_specs[0]));
}
