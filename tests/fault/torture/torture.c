/* SPDX-License-Identifier: MIT */
/* See torture.h. This file runs one trial and checks its result. */
#include "torture.h"

#include <dirent.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>

#include "contract.h"
#include "ending.h"
#include "fixture.h"

enum { CALLED = 128, PRINTS = 4096 };

void (*torture_before)(struct torture *t);
void (*torture_after)(struct torture *t);
static unsigned char called[CALLED];

void torture_fail(struct torture *t, const char *format, ...)
{
    va_list args;

    if (t->wrong[0] != '\0')
        return;
    va_start(args, format);
    (void)vsnprintf(t->wrong, sizeof(t->wrong), format, args);
    va_end(args);
}

int torture_was_called(const char *function)
{
    int i = contract_find(function);

    return i >= 0 && called[i];
}

/* ---- around each call --------------------------------------------------- */

void torture_begin(struct torture *t, const char *function)
{
    int i = contract_find(function);

    if (i < 0)
        torture_fail(t, "%s is in no header", function);
    else if (!t->in_final_check)
        called[i] = 1;
    t->why = (struct postbag_fault){0};
    t->log_errors = 0;
    if (torture_before != NULL)
        torture_before(t);
}

static int is_one_of(const char *function, const char *const *list)
{
    for (; *list != NULL; list++)
        if (strcmp(*list, function) == 0)
            return 1;
    return 0;
}

/* Returns the postbag_fault in which this public function describes its error, or
 * NULL if it has none. */
static const struct postbag_fault *fault_of(
    const struct torture *t, const char *function)
{
    static const char *const by_why[] = {"postbag_open", "postbag_writer_open",
        "postbag_admin_open", "postbag_admin_init", "postbag_admin_vacuum",
        "postbag_admin_salvage", "postbag_prepare", "postbag_admin_init_sql",
        "postbag_paho_new", NULL};
    static const char *const by_writer[] = {"postbag_begin", "postbag_put",
        "postbag_commit", "postbag_find", "postbag_reply", "postbag_pressure",
        "postbag_inbox_claim", "postbag_inbox_finish", "postbag_inbox_next",
        "postbag_inbox_done", "postbag_inbox_put_off", "postbag_inbox_add",
        "postbag_reply_or_keep", "postbag_end", NULL};

    if (is_one_of(function, by_why))
        return &t->why;
    if (is_one_of(function, by_writer))
        return postbag_writer_fault(t->w);
    if (strncmp(function, "postbag_admin_", 14) == 0)
        return postbag_admin_fault(t->a);
    return NULL;
}

static void judge_fault(struct torture *t, const char *function, int err)
{
    const struct postbag_fault *fault = fault_of(t, function);

    if (fault == NULL)
        return;
    EXPECT(t, fault->code == err, "%s returned %s, its fault says %s: %s",
        function, postbag_error_name(err), postbag_error_name(fault->code),
        fault->text);
    EXPECT(t,
        fault->text[0] != '\0' && strcmp(fault->text, "not an error") != 0 &&
            strcmp(fault->text, "unknown error") != 0,
        "%s returned %s, and its fault names nothing: \"%s\"", function,
        postbag_error_name(err), fault->text);
}

/* These codes are ordinary results, not failures. */
static int is_an_answer(int err)
{
    return err == POSTBAG_ENOTFOUND || err == POSTBAG_EAGAIN;
}

/*
 * Returns 1 if the function returned EIO and reported that a commit's outcome is
 * unknown.
 *
 * The tests accept this error in place of ENOSPC or ENOMEM. If SQLite runs out of
 * space or memory while it updates the WAL index, the commit fails but may still
 * take effect later.
 */
static int is_unknown_commit(
    const struct torture *t, const char *function, int err)
{
    const struct postbag_fault *fault = fault_of(t, function);

    if (err != POSTBAG_EIO)
        return 0;
    return fault == NULL ? t->has_logged_unknown_commit
                         : strstr(fault->text, UNKNOWN_COMMIT) != NULL;
}

int torture_end(struct torture *t, const char *function, int err)
{
    const struct fault_spec *fault_spec = injector_fault();

    if (torture_after != NULL)
        torture_after(t);
    if (err == POSTBAG_OK)
        return err;
    EXPECT(t, contract_allows(function, err), "%s returned %s, %s", function,
        postbag_error_name(err), "which its comment does not name");
    if (is_an_answer(err))
        return err;
    judge_fault(t, function, err);
    if (fault_spec == NULL)
        return err;
    EXPECT(t, injector_failure_count() > 0,
        "%s returned %s, and nothing had failed", function,
        postbag_error_name(err));
    EXPECT(t,
        fault_spec->expect == 0 || err == fault_spec->expect ||
            is_unknown_commit(t, function, err),
        "%s returned %s instead of %s", function, postbag_error_name(err),
        postbag_error_name(fault_spec->expect));
    return err;
}

/* ---- one trial ---------------------------------------------------------- */

static int open_files(void)
{
    DIR *dir = opendir("/proc/self/fd");
    int count = 0;

    while (dir != NULL && readdir(dir) != NULL)
        count++;
    if (dir != NULL)
        (void)closedir(dir);
    return count;
}

static void judge_locks(struct torture *t)
{
    sqlite3 *check_db = fixture_check_db(t);
    int busy = 0;
    int may_lock =
        check_db == NULL || (t->scenario->flags & SCENARIO_LOCKS) != 0;

    if (!may_lock && t->app != NULL)
        EXPECT(t, sqlite3_get_autocommit(t->app),
            "a transaction is open on the application's connection");
    EXPECT(t, t->sim.open_gates == 0, "%d gates are held", t->sim.open_gates);
    if (may_lock)
        return;
    if (sqlite3_exec(check_db, "BEGIN IMMEDIATE; ROLLBACK", NULL, NULL, NULL) !=
        SQLITE_OK) {
        torture_fail(t, "the write lock is held: %s", sqlite3_errmsg(check_db));
        return;
    }
    /* Detect a leftover reader. Write a frame to the WAL, and run a checkpoint. An
     * open reader would keep the checkpoint from copying that frame. */
    testdb_run(check_db, "PRAGMA user_version = 1");
    busy = (int)testdb_get(check_db, "PRAGMA wal_checkpoint(TRUNCATE)");
    EXPECT(t, busy == 0, "a read lock is held: a statement was not reset");
}

static void judge(struct torture *t, int err)
{
    judge_locks(t);
    if (t->scenario->check != NULL)
        t->scenario->check(t, err);
    if ((t->scenario->flags & SCENARIO_EXCLUSIVE) != 0)
        fixture_close_check_db(t);
}

static void act_again(struct torture *t)
{
    int err;

    t->is_retry = 1;
    err = t->scenario->act(t);
    EXPECT(t, err == POSTBAG_OK, "again, with nothing that fails: %s (%s)",
        postbag_error_name(err), t->log);
    judge(t, err);
}

static int acts(struct torture *t, const struct fault_spec *fault_spec,
    const struct fault_trigger *when, uint64_t *failure_count)
{
    int err;

    if (fault_spec == NULL)
        injector_record();
    else
        injector_arm(fault_spec, when);
    err = t->scenario->act(t);
    *failure_count = injector_disarm();
    if (torture_after != NULL)
        torture_after(t);
    if (*failure_count == 0)
        EXPECT(t, err == POSTBAG_OK, "nothing failed, but the act: %s (%s)",
            postbag_error_name(err), t->log);
    return err;
}

/* Returns 1 if no earlier trial of this scenario ended in the current state. The
 * state consists of the database contents and the sent messages. The final check
 * depends only on that state, so the caller runs it only for a new state. */
static int is_new(struct torture *t)
{
    static const struct scenario *of;
    static uint64_t seen[PRINTS];
    static size_t count;
    uint64_t hash = fixture_hash(t);

    for (size_t i = 0; i < t->sent_count; i++)
        hash = hash * 31 + (uint64_t)t->sent[i].seq;
    if (of != t->scenario)
        count = 0;
    of = t->scenario;
    for (size_t i = 0; i < count; i++)
        if (seen[i] == hash)
            return 0;
    if (count < PRINTS)
        seen[count++] = hash;
    return 1;
}

uint64_t torture_trial(struct torture *t, const struct scenario *scenario,
    const struct fault_spec *fault_spec, const struct fault_trigger *when)
{
    int64_t memory;
    uint64_t failure_count;
    int files, err;

    testdb_reset(scenario->base);
    memory = sqlite3_memory_used();
    files = open_files();
    fixture_set_up(t, scenario);
    t->is_disk =
        fault_spec != NULL && (fault_spec->group == FAULT_DISK ||
                                  fault_spec->group == FAULT_STATEMENT);
    scenario->set_up(t);
    err = acts(t, fault_spec, when, &failure_count);
    judge(t, err);
    if (err != POSTBAG_OK)
        act_again(t);
    if (scenario->tear_down != NULL)
        scenario->tear_down(t);
    fixture_tear_down(t);
    if (t->wrong[0] == '\0' &&
        (scenario->flags & SCENARIO_NO_FINAL_CHECK) == 0 && is_new(t))
        final_check(t);
    EXPECT(t, sqlite3_memory_used() == memory,
        "%lld bytes of SQLite's memory are not given back",
        (long long)(sqlite3_memory_used() - memory));
    EXPECT(t, open_files() == files, "%d files are left open",
        open_files() - files);
    return failure_count;
}
