/* SPDX-License-Identifier: MIT */
/* Takes one command through the states that actions.h lists, and decides whether its
 * action may begin. */
#include <assert.h>
#include <string.h>

#include "db/db.h"
#include "inbox/actions/actions.h"
#include "schema/restored.h"

/* The limit on calls of `recover`, which may be what ends the process. */
enum { MOST_RECOVERIES = 3, WARN_AFTER_MS = 5000 };

#define NO_RELAY "no relay of release 0.13.0 or later was running"

int postbag__action_claim(
    struct db *db, const struct inbox_row *row, const struct inbox_now *now)
{
    int64_t left_ms = (int64_t)postbag__inbox_command(row, *now).expires_in_ms;

    assert(left_ms > 0);
    return SQL_RUN(db,
        "UPDATE main.inbox SET state = 'claimed', attempts = 0, error = NULL,"
        " due_boot = zeroblob(16), due_ms = ?2 WHERE arrival = ?1",
        SQL_INT(row->arrival), SQL_INT(now->mono_ms + left_ms));
}

/* Returns ACTION_REGISTER, ACTION_WAIT, ACTION_BEGIN or an error. */
static int read_standing(struct db *db, const struct action *a)
{
    int64_t checked = 0;
    int64_t version = 0;
    int found = !has_action_table(db)
                    ? 0
                    : SQL_FIND(db,
                          "SELECT checked_version FROM main.inbox_action"
                          " WHERE name = ?1 AND is_registered",
                          SQL_TEXT(a->name), SQL_TO(&checked));

    if (found != 1)
        return found < 0 ? found : ACTION_REGISTER;
    int err = postbag__db_pragma(db, "main.schema_version", &version);
    if (err != POSTBAG_OK)
        return err;
    return checked == version ? ACTION_BEGIN : ACTION_WAIT;
}

/* Another consumer's failure has a stored reply only if it came before the action was
 * registered.  The sender may have refunded the command on that reply. */
static int was_denied(struct db *db, int64_t arrival)
{
    return SQL_FIND(db,
        "SELECT 1 FROM main.inbox i CROSS JOIN main.inbox_dead_reply r"
        " CROSS JOIN main.inbox o ON o.arrival = r.arrival"
        " WHERE i.arrival = ?1 AND r.arrival BETWEEN ?1 - 32 AND ?1 + 32"
        " AND +o.consumer <> i.consumer AND +o.source = i.source"
        " AND +o.id = i.id",
        SQL_INT(arrival));
}

static int refuse(struct action_refusal *out, const char *status,
    const char *text, int is_harmless)
{
    *out = (struct action_refusal){status, text, text, is_harmless};
    return ACTION_REFUSE;
}

/* Decides on a command in a database that the relay has checked. */
static int judge(struct db *db, const struct action *a,
    const struct inbox_row *row, struct action_refusal *out)
{
    int found = SQL_FIND(
        db, "SELECT 1 WHERE " WAS_RESTORED("?1"), SQL_INT(row->arrival));

    if (found != 0)
        return found < 0 ? found : refuse(out, "failed", INBOX_RESTORED, 0);
    if (row->attempts > 0)
        return a->parts.recover != NULL && row->attempts <= MOST_RECOVERIES
                   ? ACTION_BEGIN
                   : refuse(out, "failed", INBOX_ACTION_INTERRUPTED, 0);
    found = was_denied(db, row->arrival);
    if (found != 1)
        return found < 0 ? found : ACTION_BEGIN;
    return refuse(out, "rejected", "another consumer has already answered", 1);
}

/* Finds the action's oldest claimed command whose due_ms is in a range.  A damaged one is
 * left to the operator.  The subquery reads only an index, so the costly conditions are
 * tested only up to the first match. */
static int find_oldest(struct db *db, const struct action *a, int64_t from_ms,
    int64_t to_ms, int64_t *arrival)
{
    /* clang-format off */
    return SQL_FIND(db,
        "SELECT arrival FROM main.inbox NOT INDEXED WHERE arrival IN"
        " (SELECT arrival FROM main.inbox WHERE consumer = '" ACTION_CONSUMER "'"
        "  AND due_boot = zeroblob(16) AND due_ms BETWEEN ?2 AND ?3)"
        " AND " ACTION_IS_CLAIMED " AND " ACTION_IS_NAMED("topic", "?1")
        " AND " POSTBAG__INBOX_DAMAGE " IS NULL ORDER BY arrival",
        SQL_TEXT(a->name), SQL_INT(from_ms), SQL_INT(to_ms), SQL_TO(arrival));
    /* clang-format on */
}

int postbag__action_next(struct db *db, struct stmt *s, const struct action *a,
    const struct inbox_now *now, struct inbox_row *row,
    struct action_refusal *refusal)
{
    int64_t arrival = 0;

    *s = (struct stmt){0};
    if (!a->all->is_registered)
        return ACTION_REGISTER;
    /* A command that has begun comes first. */
    int found = find_oldest(db, a, INT64_MIN, 0, &arrival);
    if (found == 0)
        found = find_oldest(db, a, 1, INT64_MAX, &arrival);
    if (found == 1)
        found = postbag__inbox_claimed(db, s, ACTION_CONSUMER, arrival, row);
    if (found != 1)
        return found < 0 ? found : ACTION_IDLE;

    int standing = read_standing(db, a);
    if (standing < 0)
        return standing;
    if (row->attempts == 0 &&
        (postbag__inbox_is_expired(row, now) ||
            memcmp(row->received.boot, now->boot, 16) != 0)) {
        *refusal = (struct action_refusal){
            "expired", INBOX_COMMAND_EXPIRED, a->has_warned ? NO_RELAY : "", 1};
        return ACTION_REFUSE;
    }
    return standing == ACTION_BEGIN ? judge(db, a, row, refusal) : standing;
}

int postbag__action_peek(struct db *db, struct action *a,
    const struct inbox_now *now, const struct log *log)
{
    const int64_t now_ms = now->mono_ms;
    struct action_refusal refusal;
    struct inbox_row row;
    struct stmt s;
    int step = postbag__action_next(db, &s, a, now, &row, &refusal);

    postbag__finish(&s);
    if (step == ACTION_BEGIN) {
        a->unchecked_ms = 0;
        a->has_warned = 0;
    } else if (step != ACTION_WAIT) {
        a->unchecked_ms = 0;
    } else if (a->unchecked_ms == 0) {
        a->unchecked_ms = now_ms;
    } else if (!a->has_warned && now_ms - a->unchecked_ms >= WARN_AFTER_MS) {
        a->has_warned = 1;
        postbag__log(log, POSTBAG_LOG_WARNING, POSTBAG_OK,
            "action %s waits for a relay of release 0.13.0 or later to check"
            " the database",
            a->name);
    }
    return step;
}

int postbag__action_count(struct db *db, const struct action *a,
    const struct inbox_row *row, const struct inbox_now *now)
{
    int err = SQL_RUN(db,
        "UPDATE main.inbox SET attempts = attempts + 1, due_ms = 0"
        " WHERE arrival = ?1",
        SQL_INT(row->arrival));

    /* Other consumers must not answer for the action, even after a fallback. */
    if (err == POSTBAG_OK)
        err = SQL_RUN(db,
            "UPDATE main.inbox SET response_topic = NULL"
            " WHERE arrival BETWEEN ?1 - 32 AND ?1 + 32 AND +state = 'due'"
            " AND (+source, +id) = (SELECT source, id FROM main.inbox"
            "  WHERE arrival = ?1)",
            SQL_INT(row->arrival));
    if (err != POSTBAG_OK)
        return err;
    return SQL_RUN(db,
        "UPDATE main.inbox_action SET runs = runs + 1, arrival = ?2, boot = ?3,"
        " mono_ms = ?4 WHERE name = ?1",
        SQL_TEXT(a->name), SQL_INT(row->arrival), SQL_BLOB(now->boot, 16),
        SQL_INT(now->mono_ms));
}

/* A restore may have undone the claim and the count while the action ran. */
int postbag__action_release(struct db *db, const struct inbox_row *row)
{
    return SQL_RUN(db,
        "UPDATE main.inbox SET state = 'due', due_boot = NULL, due_ms = NULL,"
        " attempts = max(attempts, ?3) WHERE arrival = ?1"
        " AND received_ms = ?2 AND state IN ('claimed', 'due')",
        SQL_INT(row->arrival), SQL_INT(row->received.wall_ms),
        SQL_INT(row->is_counted));
}
