/* SPDX-License-Identifier: MIT */
/* Takes one command through the states that actions.h lists, and decides whether its
 * action may begin. */
#include <assert.h>
#include <string.h>

#include "db/db.h"
#include "inbox/actions/actions.h"
#include "inbox/statements.h"

enum { WARN_AFTER_MS = 5000 };

int postbag__action_claim(
    struct db *db, const struct inbox_row *row, const struct inbox_now *now)
{
    int64_t left_ms = (int64_t)postbag__inbox_command(row, *now).expires_in_ms;

    assert(left_ms > 0);
    return SQL_RUN(db, STATEMENT_CLAIM, SQL_INT(row->arrival),
        SQL_INT(now->mono_ms), SQL_INT(left_ms));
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

/* Decides on a command in a database that the relay has checked. */
static int judge(struct db *db, const struct action *a,
    const struct inbox_row *row, struct inbox_refusal *out)
{
    struct stmt s;
    int found = SQL_SELECT(db, &s, STATEMENT_ACTION_REFUSAL,
        SQL_INT(row->arrival), SQL_INT(a->parts.recover != NULL));

    found = postbag__inbox_refusal_read(&s, found, out);
    if (found < 0)
        return found;
    return found ? ACTION_REFUSE : ACTION_BEGIN;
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
        " AND " INBOX_IS_CLAIMED " AND " ACTION_IS_NAMED("topic", "?1")
        " AND " POSTBAG__INBOX_DAMAGE " IS NULL ORDER BY arrival",
        SQL_TEXT(a->name), SQL_INT(from_ms), SQL_INT(to_ms), SQL_TO(arrival));
    /* clang-format on */
}

int postbag__action_next(struct db *db, struct stmt *s, const struct action *a,
    const struct inbox_now *now, struct inbox_row *row,
    struct inbox_refusal *refusal)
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
        *refusal = (struct inbox_refusal){
            "expired", INBOX_NO_RELAY, INBOX_COMMAND_EXPIRED};
        if (!a->has_warned)
            refusal->reason[0] = '\0';
        return ACTION_REFUSE;
    }
    return standing == ACTION_BEGIN ? judge(db, a, row, refusal) : standing;
}

int postbag__action_peek(struct db *db, struct action *a,
    const struct inbox_now *now, const struct log *log)
{
    const int64_t now_ms = now->mono_ms;
    struct inbox_refusal refusal;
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
    int err = SQL_RUN(db, STATEMENT_COUNT_ATTEMPT, SQL_INT(row->arrival));

    if (err == POSTBAG_OK)
        err = SQL_RUN(db, STATEMENT_MUTE_COPIES, SQL_INT(row->arrival));
    if (err != POSTBAG_OK)
        return err;
    return SQL_RUN(db, STATEMENT_COUNT_RUN, SQL_TEXT(a->name),
        SQL_INT(row->arrival), SQL_BLOB(now->boot, 16), SQL_INT(now->mono_ms));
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
