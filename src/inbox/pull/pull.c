/* SPDX-License-Identifier: MIT */
/*
 * Lets an application fetch commands and finish them itself, instead of having a
 * handler called (handling.c).
 *
 * One statement selects a command, and a later one marks it as done.  The write
 * lock need not be held in between, so two processes may fetch the same
 * command.  It still takes effect only once: the UPDATE to done succeeds only
 * if the command is still due, and it commits together with the command's
 * effect.
 */
#include "inbox/pull/pull.h"

#include <stdio.h>
#include <string.h>

#include "base/abi.h"
#include "base/config.h"
#include "base/error.h"
#include "base/lesser.h"
#include "base/mem.h"
#include "base/utf8.h"
#include "db/db.h"
#include "db/rest.h"
#include "inbox/consumer_store.h"
#include "inbox/fetch_record.h"
#include "inbox/inbox_room.h"
#include "inbox/inbox_store.h"
#include "inbox/loops/loops.h"
#include "inbox/pull/fetches.h"
#include "inbox/replies/reply_store.h"
#include "outbox/writer.h"
#include "schema/meta_keys.h"

static struct inbox_now now_of(const struct postbag_writer *w)
{
    return postbag__inbox_now(w->port, w->boot);
}

/* ---- bookmarks --------------------------------------------------------- */

/*
 * A mark remembers where a writer's search for a consumer's next command ended.
 * The next search continues there, instead of reading again all the commands that
 * wait for a retry.
 *
 * A command before the mark can become ready again.  So the search restarts from
 * the beginning:
 * - whenever a retry falls due;
 * - after an operator has requeued or discarded a command;
 * - once a minute, because other processes may fetch the same consumer's commands,
 *   and the application may roll back.
 */
enum { VALID_MS = 60 * 1000, CONSUMERS = 8 };

struct pull_bookmark {
    char consumer[65];
    /* The search starts at this arrival number.  Earlier commands wait for a
       retry, or for an older command of their key. */
    int64_t from;
    int64_t repairs, since_ms, until_ms;
    /* The database's data version when this writer last found or changed a command.
     * Every commit changes the data version.  So if the version is still the same,
     * nothing has been committed since then, and the writer's change to that
     * command could still be rolled back. */
    unsigned version;
};

struct pull_bookmarks {
    struct pull_bookmark marks[CONSUMERS];
};

/* Finds or creates the consumer's mark: its search position in the inbox.  When all
 * marks are in use, a further consumer takes over the last one. */
static struct pull_bookmark *mark_of(
    struct pull_bookmarks *b, const char *consumer)
{
    struct pull_bookmark *m = b->marks;

    for (; strcmp(m->consumer, consumer) != 0; m++)
        if (m->consumer[0] == '\0' || m == &b->marks[CONSUMERS - 1]) {
            (void)snprintf(m->consumer, sizeof(m->consumer), "%s", consumer);
            m->until_ms = 0;
            break;
        }
    return m;
}

/* Checks whether the search may continue at m->from.  Returns 1 if it may, 0 if it
 * must restart from the beginning, or an error.  For a restart, this function
 * resets m->from.
 *
 * The search restarts if any of these is true:
 * - A retry has fallen due.
 * - An operator has requeued or discarded a command.
 * - VALID_MS has passed since the last restart.
 * - The inbox has so few unfinished commands that searching them all is cheap.
 * - A command waits for a missing version.  It could become due at any time, and
 *   the mark would not show that. */
static int check_mark(struct pull_bookmark *m, struct db *db,
    const struct inbox_now *now, int64_t *newest_out)
{
    struct stmt s;
    int result = SQL_SELECT(db, &s,
        "SELECT (SELECT value FROM main.outbox_meta"
        "  WHERE key = '" META_INBOX_REPAIRS "'),"
        " (SELECT max(arrival) FROM main.inbox WHERE consumer = ?1"
        " AND state IN ('due', 'deferred')),"
        " (SELECT min(due_ms) FROM main.inbox WHERE consumer = ?1"
        " AND due_boot = ?2 AND due_ms > ?3 AND state IN ('due', 'deferred'))"
        " FROM main.inbox_sum WHERE open_rows > 64 AND NOT EXISTS"
        " (SELECT 1 FROM main.inbox WHERE consumer = ?1"
        "  AND state = 'deferred')",
        SQL_TEXT(m->consumer), SQL_BLOB(now->boot, 16), SQL_INT(m->since_ms));

    if (result == 1) {
        if (!postbag__col_is_null(&s, 2))
            m->until_ms = lesser(m->until_ms, postbag__col_i64(&s, 2));
        result =
            now->mono_ms < m->until_ms && m->repairs == postbag__col_i64(&s, 0);
        m->repairs = postbag__col_i64(&s, 0);
        *newest_out = postbag__col_i64(&s, 1);
    }
    postbag__finish(&s);
    if (result != 1) {
        m->from = INT64_MIN;
        m->since_ms = now->mono_ms;
        m->until_ms = now->mono_ms + VALID_MS;
    }
    return result;
}

/* Selects the consumer's next command that may run, starting where the last
 * search ended.  Returns 1, 0 if there is none, or an error. */
static int select_next(struct postbag_writer *w, struct stmt *s,
    const char *consumer, const struct inbox_now *now, struct inbox_row *row)
{
    struct pull_bookmark *m;
    int64_t newest = 0;
    int is_valid;
    int found;

    if (w->bookmarks == NULL)
        w->bookmarks = postbag__alloc(sizeof(*w->bookmarks));
    if (w->bookmarks == NULL)
        return postbag__inbox_next(&w->db, s, consumer, INT64_MIN, now, row);
    m = mark_of(w->bookmarks, consumer);
    is_valid = check_mark(m, &w->db, now, &newest);
    if (is_valid < 0)
        return is_valid;
    found = postbag__inbox_next(
        &w->db, s, consumer, lesser(m->from, newest), now, row);
    if (found < 0)
        return found;
    /* The search skips commands that are marked as done.  If such a change is not
     * yet committed, a rollback can make the command due again.  So advance m->from
     * only if all our changes to commands are committed.
     *
     * We know that they are committed in two cases:
     * - No transaction is open.
     * - The data version differs from m->version, which means that there has been
     *   a commit since our last change. */
    if (is_valid && (!postbag__in_transaction(&w->db) ||
                        m->version != postbag__db_data_version(&w->db)))
        m->from = found ? row->arrival : newest;
    if (found)
        m->version = postbag__db_data_version(&w->db);
    return found;
}

/* Moves each mark back to the command `arrival`, if the mark is past it.  Call this
 * in the transaction that changes that command.  The change may unblock later
 * commands of the same key, which earlier searches have skipped. */
static void rewind_marks(struct postbag_writer *w, int64_t arrival)
{
    for (int i = 0; w->bookmarks != NULL && i < CONSUMERS; i++) {
        struct pull_bookmark *m = &w->bookmarks->marks[i];

        m->from = lesser(m->from, arrival);
        m->version = postbag__db_data_version(&w->db);
    }
}

/* ---- next -------------------------------------------------------------- */

/* Begin a transaction of our own, unless the caller has one open. */
static int begin_own(struct postbag_writer *w, int *is_own)
{
    *is_own = !postbag__in_transaction(&w->db);
    int err = *is_own ? postbag__rest(&w->db) : POSTBAG_OK;

    return *is_own && err == POSTBAG_OK ? postbag_begin(w) : err;
}

static int end_own(struct postbag_writer *w, int is_own, int err)
{
    if (!is_own)
        return err;
    /* Updating a row writes a copy of it, so check that the disk has space for
       that. */
    if (err == POSTBAG_OK)
        err = postbag__db_check_room(&w->db, w->port, 0);
    if (err == POSTBAG_OK)
        return postbag_commit(w);
    postbag_rollback(w);
    return err;
}

/* The sender may refund on "expired", so that reply needs a proof. */
static int reply_to_expired(struct postbag_writer *w, int64_t arrival)
{
    int verdict =
        postbag__fetch_record_judge(&w->db, w->port, w->boot, arrival);

    if (verdict != FETCH_EXCLUDED)
        return verdict < 0 ? verdict : POSTBAG_OK;
    return postbag__kept_add_dead(w, arrival, "expired", "");
}

static int dead_letter(struct postbag_writer *w, const struct inbox_row *row,
    const struct echo *echo)
{
    struct inbox_now at = now_of(w);
    int is_loop = echo->is_over_budget;
    int is_own;
    int err = begin_own(w, &is_own);

    if (err != POSTBAG_OK)
        return err;
    if (row->damage.text[0] != '\0')
        err = postbag__inbox_dead_damaged(
            &w->db, row->arrival, &row->damage, at.wall_ms);
    else
        err = postbag__inbox_dead(&w->db, row->arrival, &at, 0,
            is_loop ? POSTBAG__FEEDBACK_LOOP : INBOX_COMMAND_EXPIRED);
    if (err == POSTBAG_OK && row->damage.text[0] == '\0' && !is_loop)
        err = reply_to_expired(w, row->arrival);
    if (err == POSTBAG_OK)
        err = postbag__loops_note_finished(&w->db, echo, 0);
    err = end_own(w, is_own, err);
    if (err == POSTBAG_OK && row->damage.text[0] == '\0')
        postbag__inbox_count_stale(w->shared, is_loop);
    /* ENOTFOUND: another process has finished the command meanwhile. */
    return err == POSTBAG_ENOTFOUND ? POSTBAG_OK : err;
}

/* Copies the selected row to *out, and records the fetch.  Returns OK or an error.  Returns
 * 1 if the command has expired or ended before the record, and must not be handed out. */
static int take(struct postbag_writer *w, struct stmt *s,
    const struct inbox_row *row, struct postbag_command *out)
{
    *out = postbag__inbox_command(row, now_of(w));
    int result = postbag__command_copy(&w->pulled, out);

    if (result != POSTBAG_OK)
        return postbag__fail(&w->db.fault, result, "no memory for a command");
    result = postbag__inbox_check_reply_room(&w->gauge.room);
    postbag__finish(s);
    if (result == POSTBAG_OK)
        result = postbag__fetches_add(w, out->consumer, out->arrival);
    if (result < 0)
        return result;
    struct inbox_now at = now_of(w);

    if (postbag__inbox_is_expired(row, &at))
        return 1;
    if (result == 0)
        return POSTBAG_OK;
    result = SQL_FIND(&w->db,
        "SELECT 1 FROM main.inbox WHERE arrival = ?1 AND state = 'due'",
        SQL_INT(out->arrival));
    return result < 0 ? result : result == 0;
}

/* Finds the next command to handle.  On the way, it dead-letters each command
 * that is damaged, expired or part of a feedback loop.  The caller must always
 * finish `s`. */
static int find(struct postbag_writer *w, struct stmt *s, const char *consumer,
    struct postbag_command *out)
{
    struct inbox_row row;
    struct echo echo;
    int err;

    for (;;) {
        struct inbox_now at = now_of(w);
        int found = select_next(w, s, consumer, &at, &row);

        if (found == 0)
            break;
        err = found < 0 ? found
                        : postbag__loops_trace(&w->db, row.arrival, &echo);
        if (err != POSTBAG_OK)
            return err;
        if (row.damage.text[0] == '\0' && !echo.is_over_budget &&
            !postbag__inbox_is_expired(&row, &at)) {
            err = take(w, s, &row, out);
            if (err != 1)
                return err;
            continue;
        }
        postbag__finish(s);
        err = dead_letter(w, &row, &echo);
        if (err != POSTBAG_OK)
            return err;
    }
    err = postbag__consumer_check_known(&w->db, consumer);
    if (err != POSTBAG_OK)
        return err;
    return postbag__fail(
        &w->db.fault, POSTBAG_ENOTFOUND, "no command of the consumer is due");
}

int postbag_inbox_next(
    struct postbag_writer *w, const char *consumer, struct postbag_command *out)
{
    struct postbag_command found;
    struct stmt selected = {0};
    int err;

    if (w == NULL || consumer == NULL || out == NULL)
        return POSTBAG_EINVAL;
    err = postbag__adopt(&found, sizeof(found), out);
    if (err != POSTBAG_OK)
        return postbag__fail(
            &w->db.fault, err, "next: unsupported struct_size");
    err = postbag__fetches_start(w, consumer);
    if (err == POSTBAG_OK)
        err = find(w, &selected, consumer, &found);
    postbag__finish(&selected);
    /* To detect feedback loops, we must know which messages are put while this
     * command is handled.  w->first_put holds the seq of the first one.
     * - In a transaction, we hold the write lock, so nobody else can add messages.
     *   All messages from the next seq on are ours, even those inserted by plain
     *   SQL.
     * - Outside a transaction, the next seq may go to another writer.  So
     *   w->first_put stays 0 until this writer puts a message. */
    w->first_put = 0;
    if (err == POSTBAG_OK && postbag__in_transaction(&w->db))
        err = postbag__loops_next_seq(&w->db, &w->first_put);
    if (err == POSTBAG_OK)
        postbag__hand_back(out, &found, sizeof(found));
    return err;
}

/* ---- done -------------------------------------------------------------- */

int postbag_inbox_done(struct postbag_writer *w, int64_t arrival)
{
    struct inbox_now at;
    struct echo echo;
    int err;

    if (w == NULL)
        return POSTBAG_EINVAL;
    err = postbag__writer_check_transaction(w, "postbag_inbox_done");
    if (err != POSTBAG_OK)
        return err;
    at = now_of(w);
    err = postbag__loops_trace(&w->db, arrival, &echo);
    if (err == POSTBAG_OK)
        err = postbag__inbox_done(&w->db, arrival, &at, 1);
    if (err == POSTBAG_OK)
        err = postbag__loops_note_finished(&w->db, &echo, w->first_put);
    w->first_put = 0;
    rewind_marks(w, arrival);
    return err;
}

/* ---- put off ----------------------------------------------------------- */

static int take_options(
    struct postbag_put_off *how, struct postbag_fault *fault)
{
    int err = postbag__config_u32("retry_base_ms", &how->retry_base_ms, fault);

    if (err == POSTBAG_OK)
        err = postbag__config_u32("retry_cap_ms", &how->retry_cap_ms, fault);
    if (err == POSTBAG_OK)
        err = postbag__config_u32("max_attempts", &how->max_attempts, fault);
    how->max_attempts = max_attempts_of(how->max_attempts);
    return err;
}

/* Records a failed attempt.  The command gets a retry time, or becomes dead.
 * Call this in a transaction. */
static int put_off(struct postbag_writer *w, int64_t arrival,
    const struct postbag_put_off *how, int *is_dead)
{
    struct inbox_now at = now_of(w);
    int64_t attempts = 0;
    char why[200];
    char reason[POSTBAG_REASON_MAX + 1];
    int found = SQL_FIND(&w->db,
        "SELECT min(max(attempts, 0), 2147483646) FROM main.inbox"
        " WHERE arrival = ?1 AND state = 'due'",
        SQL_INT(arrival), SQL_TO(&attempts));

    if (found != 1)
        return postbag__sql_require(&w->db, found, "the command is not due");
    attempts++;
    rewind_marks(w, arrival);
    *is_dead = how->for_good || attempts >= how->max_attempts;
    const char *error = how->why != NULL ? how->why : how->reason;
    postbag__printable(why, sizeof(why),
        error != NULL ? error : "the application put the command off");
    if (!*is_dead)
        return postbag__inbox_retry(&w->db, arrival, &at,
            postbag__inbox_backoff_ms(
                w->port, attempts, how->retry_base_ms, how->retry_cap_ms),
            1, why);
    int err = postbag__inbox_dead(&w->db, arrival, &at, 1, why);
    if (err != POSTBAG_OK || how->reason == NULL)
        return err;
    postbag__printable(reason, sizeof(reason), how->reason);
    return postbag__kept_add_dead(
        w, arrival, how->for_good ? "rejected" : "failed", reason);
}

int postbag_inbox_put_off(struct postbag_writer *w, int64_t arrival,
    const struct postbag_put_off *how, int *is_dead_out)
{
    const struct postbag_put_off defaults = {.struct_size = sizeof(defaults)};
    struct postbag_put_off mine;
    int is_dead = 0;
    int err;

    if (w == NULL)
        return POSTBAG_EINVAL;
    err = postbag__adopt(&mine, sizeof(mine), how == NULL ? &defaults : how);
    if (err != POSTBAG_OK)
        return postbag__fail(
            &w->db.fault, err, "put off: unsupported struct_size");
    err = take_options(&mine, &w->db.fault);
    if (err == POSTBAG_OK)
        err = postbag_begin(w);
    /* postbag_begin fails and sets w->is_nested if a transaction is already open.
     * Normally the caller's postbag_end clears that flag.  This function does not
     * call postbag_end after a failed begin, so it must clear the flag itself. */
    if (err == POSTBAG_ESTATE)
        w->is_nested = 0;
    if (err == POSTBAG_OK)
        err = end_own(w, 1, put_off(w, arrival, &mine, &is_dead));
    if (err == POSTBAG_OK && is_dead_out != NULL)
        *is_dead_out = is_dead;
    return err;
}
