/* SPDX-License-Identifier: MIT */
#include "engine/storage_state.h"

#include "db/write_test.h"
#include "outbox/write_failures.h"

enum {
    FILE_CHECK_US = 10 * 1000000,
    /* A developer's first run should find a second SQLite at once. */
    FIRST_MINUTE_CHECK_US = 1000000,
    MINUTE_US = 60 * 1000000,
    WRITE_TEST_US = 4 * 1000000,
    LOCK_TEST_US = 30 * 1000000,
    MAX_COMMIT_PAUSE_US = 600 * 1000000,
    LOG_US = 10 * 1000000,
    /* Corruption does not go away by itself, so it is logged and retried less
     * often than other errors. */
    LOG_DAMAGE_US = 60 * 1000000,
    MAX_DAMAGE_PAUSE_US = 5 * 1000000
};

/* If the database file was replaced, the relay must stop sending.  This connection
 * would not see commits to the new file, and nobody would read its writes to the
 * old file. */
int postbag__storage_check_file(struct storage_state *s, int64_t now_us)
{
    int had_moved = s->has_moved;

    if (now_us < s->file_check_us)
        return 0;
    s->file_check_us = now_us + FILE_CHECK_US;
    s->has_moved = postbag__guard_check(s->ctx->db) != POSTBAG_OK;
    if (s->has_moved == had_moved)
        return 0;
    if (s->has_moved)
        postbag__log(s->ctx->log, POSTBAG_LOG_ERROR, POSTBAG_ESTORAGE,
            "nothing is sent until the relay is restarted: %s",
            s->ctx->db->fault.text);
    else
        postbag__log(s->ctx->log, POSTBAG_LOG_NOTICE, POSTBAG_OK,
            "the database is back in its place");
    return s->has_moved;
}

/* This only reports, because firmware whose second copy just reads often works. */
void postbag__storage_check_sqlite(struct storage_state *s, int64_t now_us)
{
    if (now_us < s->sqlite_check_us)
        return;
    if (s->sqlite_check_us == 0)
        s->opened_us = now_us;
    s->sqlite_check_us =
        now_us +
        (now_us - s->opened_us < MINUTE_US ? FIRST_MINUTE_CHECK_US : MINUTE_US);
    if (!postbag__guard_has_second_sqlite(s->ctx->db))
        return;
    /* The problem stays, because the firmware can open the database again. */
    s->sqlite_check_us = INT64_MAX;
    s->ctx->shared->meter.second_sqlite.count = 1;
    postbag__log(s->ctx->log, POSTBAG_LOG_ERROR, POSTBAG_ESQLITE,
        "a second copy of SQLite in this process has opened the database, and"
        " can corrupt it: " POSTBAG__ONE_SQLITE_TEXT);
}

static int write_error(const struct storage_state *s)
{
    return s->access_error != POSTBAG_OK ? s->access_error : s->commit_error;
}

/* Tests whether commits work, by making one.  Returns 1 if that commit fails.
 *
 * The test runs if the WAL ends with uncommitted frames, which suggests that a
 * commit has failed.  A failed test is repeated until it succeeds.  The pause
 * between tests doubles each time, because even a failed commit can wear the
 * flash. */
static int test_commit(struct storage_state *s, int64_t now_us)
{
    struct db *db = s->ctx->db;
    uint32_t frame = postbag__uncommitted_frame(db);
    int is_retry = s->commit_error != POSTBAG_OK;
    int err;

    if (is_retry ? now_us < s->commit_test_us
                 : frame == 0 || frame == s->harmless_frame)
        return 0;
    err = postbag__test_commit(db, s->ctx->shared, is_retry);
    if (err == POSTBAG_OK) {
        s->commit_error = POSTBAG_OK;
        s->harmless_frame = postbag__uncommitted_frame(db);
    }
    if (err != POSTBAG_EIO && err != POSTBAG_ENOSPC)
        return 0;
    s->commit_error = err;
    s->commit_pause_us =
        is_retry ? earlier(2 * s->commit_pause_us, MAX_COMMIT_PAUSE_US)
                 : WRITE_TEST_US;
    s->commit_test_us = now_us + s->commit_pause_us;
    return 1;
}

/* Tries the write lock while nobody commits, and writes nothing.  A firmware that is
 * locked out would otherwise look like one that has nothing to store. */
static void test_lock(struct storage_state *s, int64_t now_us, int has_changed)
{
    int err = POSTBAG_OK;

    if (!has_changed) {
        if (now_us < s->lock_test_us)
            return;
        err = postbag__begin_now(s->ctx->db);
        if (err == POSTBAG_OK)
            postbag__rollback(s->ctx->db);
    }
    s->lock_test_us =
        now_us + (err == POSTBAG_EBUSY ? WRITE_TEST_US : LOCK_TEST_US);
    postbag__failures_note_begin(s->ctx->shared, &s->locked_since_s, err);
}

int postbag__storage_test_writes(struct storage_state *s, int64_t now_us,
    const char *lock_path, int has_changed)
{
    const struct engine_context *ctx = s->ctx;
    int was_failing = write_error(s) != POSTBAG_OK;
    int has_failed = 0;

    test_lock(s, now_us, has_changed);
    /* has_changed means that some commit has succeeded.  So if our last test of
     * committing failed, repeat the test soon, because the fault may be gone.  Keep
     * s->commit_error until then: the successful commit may have had no fsync, so
     * it does not prove that the disk works. */
    if (has_changed)
        s->commit_test_us = 0;
    if (now_us < s->write_test_us)
        return 0;
    s->write_test_us = now_us + WRITE_TEST_US;
    s->access_error = postbag__test_access(ctx->db, ctx->port, lock_path);
    if (s->access_error == POSTBAG_OK)
        has_failed = test_commit(s, now_us);
    if (write_error(s) != POSTBAG_OK && !was_failing)
        postbag__log_fault(
            ctx->log, POSTBAG_LOG_ERROR, "puts fail", &ctx->db->fault);
    else if (write_error(s) == POSTBAG_OK && was_failing)
        postbag__log(ctx->log, POSTBAG_LOG_NOTICE, POSTBAG_OK,
            "the database can be written again");
    return has_failed;
}

void postbag__storage_note_writes(
    struct storage_state *s, int64_t now_us, int err, int has_written)
{
    enum write_stall_change change =
        postbag__write_stall_note(&s->stall, now_us, err, has_written);

    if (change == WRITE_STALL_BEGAN)
        postbag__log(s->ctx->log, POSTBAG_LOG_WARNING, err,
            "the cursor cannot be saved (%s): sending stops until it can",
            err == POSTBAG_EBUSY ? "another writer keeps the database locked"
                                 : postbag_error_text(err));
    if (change == WRITE_STALL_OVER)
        postbag__log(s->ctx->log, POSTBAG_LOG_NOTICE, POSTBAG_OK,
            "the cursor is saved again, after %lld s",
            (long long)((now_us - s->stall.since_us) / 1000000));
}

/* A repeated error is rate-limited: a full disk must not fill the log too. */
static void log_error(
    struct storage_state *s, int64_t now_us, const char *what, int err)
{
    const struct postbag_fault *fault = &s->ctx->db->fault;
    const char *text =
        fault->code == err ? fault->text : postbag_error_text(err);

    if (err != s->last_error)
        s->error_limit.next_us = 0;
    s->last_error = err;
    if (!postbag__log_allow(&s->error_limit, now_us,
            err == POSTBAG_ECORRUPT ? LOG_DAMAGE_US : LOG_US))
        return;
    if (err == POSTBAG_ECORRUPT)
        postbag__log(s->ctx->log, POSTBAG_LOG_ERROR, err,
            "%s: %s: run postbag doctor", what, text);
    else if (err == POSTBAG_ESCHEMA)
        postbag__log(s->ctx->log, POSTBAG_LOG_ERROR, err,
            "%s: %s: if tables were dropped, run postbag init", what, text);
    else if (fault->code == err)
        postbag__log_fault(s->ctx->log, POSTBAG_LOG_ERROR, what, fault);
    else
        postbag__log(s->ctx->log, POSTBAG_LOG_ERROR, err, "%s: %s", what, text);
}

int postbag__storage_note_error(
    struct storage_state *s, int64_t now_us, const char *what, int err)
{
    int is_first = s->damage_us == 0;

    log_error(s, now_us, what, err);
    if (err == POSTBAG_ESTORAGE && !s->has_moved)
        s->file_check_us = 0;
    if (err != POSTBAG_ECORRUPT)
        return 0;
    s->damage_us = now_us;
    return is_first;
}

void postbag__storage_note_rebuild(struct storage_state *s)
{
    s->damage_us = 0;
}

/* Returns 1 if corruption was seen in the last LOG_DAMAGE_US.  Older corruption
 * counts as gone.  That is safe because failed reads are retried, so corruption
 * that still exists would have been seen again. */
int postbag__storage_is_damaged(const struct storage_state *s, int64_t now_us)
{
    return s->damage_us != 0 && now_us - s->damage_us < LOG_DAMAGE_US;
}

const char *postbag__storage_stall_reason(
    const struct storage_state *s, int64_t now_us)
{
    if (s->has_moved)
        return "replaced";
    if (postbag__storage_is_damaged(s, now_us))
        return "corrupt";
    if (write_error(s) != POSTBAG_OK)
        return write_error(s) == POSTBAG_ENOSPC ? "full" : "failing";
    return postbag__write_stall_name(&s->stall);
}

int64_t postbag__storage_damage_backoff(
    struct storage_state *s, int64_t now_us, int64_t next_us, int has_sent)
{
    if (has_sent || s->damage_pause_us == 0)
        s->damage_pause_us = STORAGE_RETRY_US;
    if (has_sent)
        return next_us;
    s->damage_pause_us = earlier(2 * s->damage_pause_us, MAX_DAMAGE_PAUSE_US);
    return now_us + s->damage_pause_us;
}
