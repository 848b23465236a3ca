/* SPDX-License-Identifier: MIT */
/*
 * Actions: commands of the consumer ACTION_CONSUMER that move hardware at most once.
 *
 * The program's part is in registry.c and turn.c, which share statements.sql with the Python
 * and Node clients.  The relay's part, for programs in any language, is in watch.c.
 *
 * When an action's command has its turn in the consumer's queue, it is *claimed* instead of
 * handled.  No handler or puller of any release takes a claimed row, and it holds up no
 * key.  The row then tells how far the command has come:
 *
 *     attempts  due_ms
 *     0         its deadline   it waits for its action
 *     1         0              `run` may have begun
 *     2 to 4    0              `recover` may have begun
 *
 * Its due_boot is all zeros, so the index inbox_retry has these rows together.  The
 * transaction that ends the command first makes it due again, so that it ends like any
 * other.  Only the action answers its sender (failure.h).
 *
 * The table inbox_action has a row for each action that the database has ever had:
 *
 *     is_registered    The program that last held the lock has this action.
 *     checked_version  The PRAGMA schema_version at which the relay last looked for a restore.
 *     runs             The number of attempts, by which the relay notices a restore.
 *     arrival          The command of the last attempt.
 *     boot, mono_ms    When that attempt began.  A new program clears mono_ms.
 *
 * A program clears checked_version when it starts, and a restore through SQLite changes the
 * database's version.  So an action that begins only while the two are equal never acts on
 * a file that the relay has not checked, nor under a relay that knows no actions.
 */
#ifndef POSTBAG_SRC_INBOX_ACTIONS_H
#define POSTBAG_SRC_INBOX_ACTIONS_H

#include <stdatomic.h>

#include "base/log.h"
#include "db/db.h"
#include "inbox/consumers.h"
#include "inbox/inbox_store.h"

struct lease;

#define ACTION_CONSUMER "commands"
/* A program with actions locks the file of this suffix.  A second copy would take a
 * running action for an interrupted one. */
#define ACTION_LOCK_SUFFIX "-actions"

/* SQL that is true if a command on `topic` has the name `name`, as in postbag_command. */
#define ACTION_REST(topic) "substr(" topic ", instr(" topic ", '/') + 1)"
#define ACTION_CMD(topic) "instr(" ACTION_REST(topic) ", '/cmd/')"
/* clang-format off */
#define ACTION_IS_NAMED(topic, name) \
    "iif(" ACTION_CMD(topic) "," \
    " substr(" ACTION_REST(topic) ", " ACTION_CMD(topic) " + 5) = " name "," \
    " substr('/' || " topic ", -1 - length(" name ")) = '/' || " name \
    " AND NOT instr(" name ", '/'))"
/* SQL that is true if the inbox's row `row` is for an action, or has been. */
#define ACTION_HAS_ROW(row) \
    "(" row ".consumer = '" ACTION_CONSUMER "' AND EXISTS (SELECT 1" \
    " FROM main.inbox_action act WHERE (act.is_registered" \
    "  OR " row ".arrival <= act.arrival)" \
    " AND " ACTION_IS_NAMED(row ".topic", "act.name") "))"
/* clang-format on */

/* Returns 1 if the database has the table inbox_action. */
static inline int has_action_table(struct db *db)
{
    return postbag__has_column(db, "inbox_action", "runs");
}

/* ---- a program's actions (registry.c) ---- */

struct action {
    struct action *next;
    struct actions *all;
    struct postbag_action parts;
    /* The action's worker treats it as a consumer with a slow part and one attempt. */
    struct consumer consumer;
    /* These belong to that worker. */
    struct postbag_wake *wake;
    struct postbag_writer *writer;
    int64_t unchecked_ms; /* since when it waits for the relay, or 0 */
    int has_warned;
    char name[];
};

struct actions {
    struct action *first;
    struct sqlite3 *lock;
    atomic_int is_registered; /* this process has written its names */
};

/* Adds an action to *all, which is NULL at first.  The first one takes the lock.  Returns
 * OK, EINVAL, EBUSY, EIO or ENOMEM, with the cause in db->fault. */
POSTBAG_CHECK int postbag__actions_add(struct actions **all, struct db *db,
    const struct postbag_port *port, const char *name,
    const struct postbag_action *parts);
/* Returns NULL unless the command belongs to an action.  `all` may be NULL. */
struct action *postbag__actions_find(
    const struct actions *all, const struct postbag_command *cmd);
/* Accepts NULL. */
void postbag__actions_free(struct actions *all);

/* Writes the program's names, and ends the caller's transaction. */
POSTBAG_CHECK int postbag__actions_register(struct actions *all, struct db *db);
/* Call this at the start of a program that handles ACTION_CONSUMER.  It registers in a
 * transaction of its own.  If `all` is NULL, it unregisters the actions of an earlier
 * program, unless that one still runs. */
int postbag__actions_store(
    struct actions *all, struct db *db, const struct postbag_port *port);

/* ---- one command (turn.c); these write in the caller's transaction ---- */

/* Call this in place of the handler, for a due command that has a deadline ahead. */
POSTBAG_CHECK int postbag__action_claim(
    struct db *db, const struct inbox_row *row, const struct inbox_now *now);

enum action_step {
    ACTION_IDLE,
    ACTION_REGISTER, /* the program must write its names */
    ACTION_WAIT,     /* the relay has not checked the database */
    ACTION_BEGIN,
    ACTION_REFUSE /* the command ends without a call of `run` or `recover` */
};

/* Selects the action's next command, and returns its enum action_step, or an error.  It
 * writes nothing.  *row borrows its strings from `s`; finish `s` in every case. */
POSTBAG_CHECK int postbag__action_next(struct db *db, struct stmt *s,
    const struct action *a, const struct inbox_now *now, struct inbox_row *row,
    struct inbox_refusal *refusal);
/* Like postbag__action_next, outside a transaction.  It logs one warning if the step has
 * been ACTION_WAIT for some seconds. */
POSTBAG_CHECK int postbag__action_peek(struct db *db, struct action *a,
    const struct inbox_now *now, const struct log *log);
POSTBAG_CHECK int postbag__action_count(struct db *db, const struct action *a,
    const struct inbox_row *row, const struct inbox_now *now);
/* Makes the command due again, so that it can end. */
POSTBAG_CHECK int postbag__action_release(
    struct db *db, const struct inbox_row *row);

/* ---- the relay's part (watch.c), on the engine's thread ---- */

/* The caller sets all fields but the last, which it zeroes. */
struct action_watch {
    struct lease *lease;
    const struct consumers *consumers;
    /* Notes the commands as restored, if the database has gone back in time. */
    int (*check_restore)(void *arg);
    void *arg;

    int64_t next_us;
};

/* Checks the database for the actions' program, ends the commands of removed actions, and
 * expires waiting ones.  Only the lease's owner calls it.  Returns 1 if it has committed,
 * 0, or an error. */
POSTBAG_CHECK int postbag__action_watch_step(
    struct action_watch *w, int64_t now_us, int did_change);

/* ---- reports (survey.c) ---- */

struct action_survey {
    int64_t running;
    int64_t longest_ms; /* the time for which `longest` has run */
    char longest[72];
    /* The age of the oldest claimed command that is not running, or -1. */
    int64_t waiting_ms;
};

POSTBAG_CHECK int postbag__actions_survey(
    struct db *db, const struct moment *now, struct action_survey *out);
/* Returns 1 if the row `arrival` is for an action or has been, 0, or an error. */
POSTBAG_CHECK int postbag__action_has_row(struct db *db, int64_t arrival);
/* Returns 1 if an action is running the command `arrival`, 0, or an error. */
POSTBAG_CHECK int postbag__action_is_running(struct db *db, int64_t arrival);

#endif
