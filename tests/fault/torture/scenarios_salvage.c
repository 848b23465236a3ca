/* SPDX-License-Identifier: MIT */
/*
 * A torture scenario that salvages a database into a new one. The salvage must
 * report all data that it leaves out. If it runs out of memory, it must not treat
 * that as damage to the database.
 */
#include "scenarios.h"

#include "fixture.h"
#include "postbag/admin.h"

enum { APPLICATION_ID = 7, MAX_ROWS = 1000 };

static void set_up_salvage(struct torture *t)
{
    fixture_admin(t);
    fixture_app(t);
    testdb_remove_other();
    testdb_run(t->app, "PRAGMA application_id = 7;"
                       "UPDATE outbox_meta SET value = 1000 WHERE key ="
                       " 'max_rows'");
    fixture_close(t);
}

static int act_salvage(struct torture *t)
{
    const struct postbag_salvage how = {
        .struct_size = sizeof(how), .to = testdb_other_path()};
    struct postbag_salvaged done = {.struct_size = sizeof(done)};
    struct postbag_admin_config c;
    int err;

    testdb_remove_other();
    fixture_admin_config(t, &c);
    err = CALL(t, postbag_admin_salvage, &c, &how, &done, &t->why);
    t->numbers[0] = done.messages;
    t->numbers[1] = done.damaged + done.holes + done.left_out;
    t->numbers[2] = done.without_wal;
    return err;
}

static void expect_whole(struct torture *t, struct sqlite3 *db)
{
    int64_t application = testdb_get(db, "PRAGMA application_id");
    int64_t rows =
        testdb_get(db, "SELECT value FROM outbox_meta WHERE key = 'max_rows'");

    EXPECT(t, t->numbers[1] == 0 && t->numbers[0] == TESTDB_WAITING,
        "%lld messages, and %lld things are lost", (long long)t->numbers[0],
        (long long)t->numbers[1]);
    EXPECT(t, application == APPLICATION_ID, "application_id is %lld",
        (long long)application);
    EXPECT(t, rows == MAX_ROWS, "the limit is %lld", (long long)rows);
}

/* Returns 1 if the salvage may leave out data. That is allowed only while an I/O
 * error is being injected. */
static int may_lose(const struct torture *t)
{
    return t->is_disk && !t->is_retry;
}

static void check_salvage(struct torture *t, int err)
{
    struct sqlite3 *db;

    if (err != POSTBAG_OK)
        return;
    db = testdb_connect_to(testdb_other_path());
    EXPECT(t,
        testdb_get(db, "SELECT count(*) FROM pragma_integrity_check WHERE"
                       " integrity_check <> 'ok'") == 0,
        "the new database is not sound");
    if (!may_lose(t))
        expect_whole(t, db);
    else
        EXPECT(t,
            t->numbers[0] == TESTDB_WAITING || t->numbers[1] > 0 ||
                t->numbers[2],
            "%lld messages, and nothing is said to be lost",
            (long long)t->numbers[0]);
    testdb_close(db);
}

static void tear_down_salvage(struct torture *t)
{
    (void)t;
    testdb_remove_other();
}

const struct scenario scenario_salvage = {.name = "salvage",
    .base = TESTDB_POPULATED,
    .set_up = set_up_salvage,
    .act = act_salvage,
    .check = check_salvage,
    .tear_down = tear_down_salvage};
