/* SPDX-License-Identifier: MIT */
/* The relay's work for actions.  It is the same whichever program runs them, and goes on
 * while that program is busy or down. */
#include <stdio.h>
#include <string.h>

#include "base/topicfilter.h"
#include "base/utf8.h"
#include "db/db.h"
#include "db/write_turn.h"
#include "inbox/actions/actions.h"
#include "inbox/bookmark.h"
#include "inbox/replies/reply_store.h"
#include "inbox/statements.h"
#include "outbox/lease.h"
#include "schema/on_demand_sql.h"

enum { BATCH_ROWS = 64, LOCKED_US = 20 * 1000, RETRY_US = 2 * 1000 * 1000 };

/* clang-format off */
#define IS_REMOVED \
    "NOT EXISTS (SELECT 1 FROM main.inbox_action WHERE is_registered" \
    " AND " ACTION_IS_NAMED("topic", "name") ")"
/* clang-format on */

/* Ends a claimed command, and leaves its reply to reply_queue.h. */
static int end_command(
    struct db *db, const struct inbox_now *now, int64_t arrival, int has_begun)
{
    int err =
        SQL_RUN(db, "UPDATE main.inbox SET state = 'due' WHERE arrival = ?1",
            SQL_INT(arrival));

    if (err == POSTBAG_OK)
        err = postbag__inbox_dead(db, arrival, now, 0,
            has_begun ? INBOX_ACTION_INTERRUPTED : INBOX_COMMAND_EXPIRED);
    if (err != POSTBAG_OK)
        return err;
    return postbag__kept_add_failure(db, now, arrival,
        has_begun ? "failed" : "expired",
        has_begun ? INBOX_ACTION_INTERRUPTED : "");
}

/* Ends the begun commands of removed actions, of which each has at most one.  Their other
 * commands go back to the consumer's handler. */
static int settle_removed(struct db *db, const struct inbox_now *now)
{
    int64_t arrival = 0;
    int err;

    while ((err = SQL_FIND(db,
                "SELECT arrival FROM main.inbox WHERE " INBOX_IS_CLAIMED
                " AND attempts > 0 AND " IS_REMOVED,
                SQL_TO(&arrival))) == 1)
        if ((err = end_command(db, now, arrival, 1)) != POSTBAG_OK)
            return err;
    if (err == POSTBAG_OK)
        err = SQL_RUN(db, "UPDATE main.inbox SET state = 'due', due_boot = "
                          "NULL, due_ms = NULL"
                          " WHERE " INBOX_IS_CLAIMED " AND " IS_REMOVED);
    return err == POSTBAG_OK && postbag__changes(db) > 0
               ? postbag__bookmarks_reset(db)
               : err;
}

/* Sets *version_out to the database's version.  Returns 1 if a row of inbox_action has
 * another, 0, or an error. */
static int needs_check(struct db *db, int64_t *version_out)
{
    int found = SQL_FIND(db, "SELECT 1 FROM main.inbox_action");

    if (found != 1)
        return found;
    int err = postbag__db_pragma(db, "main.schema_version", version_out);
    if (err != POSTBAG_OK)
        return err;
    return SQL_FIND(db,
        "SELECT 1 FROM main.inbox_action WHERE checked_version IS NOT ?1"
        " AND (is_registered OR checked_version IS NULL)",
        SQL_INT(*version_out));
}

/* Warns of each newly registered action whose commands go to a narrower consumer.  Its
 * topic is known only if the filter has the usual form, as gw/gw1/cmd/# has. */
static int warn_of_hidden(const struct action_watch *w)
{
    const struct consumer *host =
        postbag__consumers_find(w->consumers, ACTION_CONSUMER);
    char topic[512];
    struct stmt s;

    if (host == NULL)
        return POSTBAG_OK;
    const char *prefix = postbag__filter_topics(host->filter);
    int found = SQL_SELECT(w->lease->db, &s,
        "SELECT name FROM main.inbox_action"
        " WHERE is_registered AND checked_version IS NULL");
    for (; found == 1; found = postbag__row(&s)) {
        const char *name = postbag__col_string(&s, 0);

        (void)snprintf(topic, sizeof(topic), "%.*s%s",
            (int)strcspn(prefix, "+#"), prefix, name);
        if (!postbag__filter_matches(host->filter, topic) ||
            !postbag__consumer_yields(w->consumers, host, topic))
            continue;
        postbag__printable(topic, sizeof(topic), name);
        postbag__log(w->lease->log, POSTBAG_LOG_ERROR, POSTBAG_OK,
            "action %s gets no commands, because a consumer with a narrower"
            " filter takes them",
            topic);
    }
    return postbag__sql_end(&s, found);
}

/* `version` was read before the check for a restore, so a later restore shows. */
static int note_checked(
    struct db *db, const struct inbox_now *now, int64_t version)
{
    int err = postbag__exec(db, CREATE_INBOX_DEAD_REPLY);

    if (err == POSTBAG_OK)
        err = settle_removed(db, now);
    if (err != POSTBAG_OK)
        return err;
    return SQL_RUN(db, "UPDATE main.inbox_action SET checked_version = ?1",
        SQL_INT(version));
}

/* Finds the waiting command with the earliest deadline.  A deadline from an earlier boot
 * means nothing, but that command is expired anyway. */
static int find_earliest(struct db *db, int64_t *arrival, int64_t *due_ms)
{
    return SQL_FIND(db,
        "SELECT arrival, due_ms FROM main.inbox WHERE " INBOX_IS_CLAIMED
        " AND attempts = 0 ORDER BY due_ms",
        SQL_TO(arrival), SQL_TO(due_ms));
}

static int expire(struct db *db, const struct inbox_now *now, int *count)
{
    int64_t arrival = 0;
    int64_t due_ms = 0;

    for (; *count < BATCH_ROWS; ++*count) {
        int found = find_earliest(db, &arrival, &due_ms);

        if (found != 1 || due_ms > now->mono_ms)
            return found < 0 ? found : POSTBAG_OK;
        int err = end_command(db, now, arrival, 0);
        if (err != POSTBAG_OK)
            return err;
    }
    return POSTBAG_OK;
}

/* The commit needs no sync.  A power cut ends the boot, and with it every deadline. */
static int write_changes(struct action_watch *w, int is_check, int64_t version)
{
    struct lease *l = w->lease;
    int expired = 0;
    int err = w->check_restore(w->arg);

    if (err == POSTBAG_OK)
        err = postbag__lease_begin(l, DB_NORMAL);
    if (err != POSTBAG_OK)
        return err;
    struct inbox_now now = postbag__inbox_now(l->shared->port, l->boot);
    if (is_check)
        err = warn_of_hidden(w);
    if (is_check && err == POSTBAG_OK)
        err = note_checked(l->db, &now, version);
    if (err == POSTBAG_OK)
        err = expire(l->db, &now, &expired);
    err = postbag__lease_end(l, err);
    for (int i = 0; i < expired && err == POSTBAG_OK; i++)
        postbag__inbox_count_stale(l->shared, 0);
    return err;
}

static int step(struct action_watch *w, int64_t now_us)
{
    struct db *db = w->lease->db;
    int64_t version = 0;
    int64_t arrival = 0;
    int64_t due_ms = INT64_MAX / 1000;
    int is_check = needs_check(db, &version);

    if (is_check < 0)
        return is_check;
    /* Without a version, the table is empty, and no command is claimed. */
    int err = version == 0 ? 0 : find_earliest(db, &arrival, &due_ms);
    if (err < 0)
        return err;
    if (!is_check && due_ms > now_us / 1000) {
        w->next_us =
            err == 1 && due_ms < INT64_MAX / 1000 ? due_ms * 1000 : INT64_MAX;
        return 0;
    }
    w->next_us = now_us;
    postbag__set_lock_wait(db, TURN_POLL_MS);
    err = write_changes(w, is_check, version);
    postbag__set_lock_wait(db, 0);
    return err == POSTBAG_OK ? 1 : err;
}

int postbag__action_watch_step(
    struct action_watch *w, int64_t now_us, int did_change)
{
    if (!did_change && now_us < w->next_us)
        return 0;
    w->next_us = INT64_MAX;
    int result = has_action_table(w->lease->db) ? step(w, now_us) : 0;
    if (result < 0)
        w->next_us = now_us + (result == POSTBAG_EBUSY ? LOCKED_US : RETRY_US);
    return result;
}
