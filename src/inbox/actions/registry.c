/* SPDX-License-Identifier: MIT */
/* Keeps the list of a program's actions, and stores their names for the relay. */
#include <assert.h>
#include <string.h>

#include "base/error.h"
#include "base/mem.h"
#include "db/db.h"
#include "db/file_lock.h"
#include "inbox/actions/actions.h"
#include "inbox/statements.h"
#include "outbox/writer.h"
#include "postbag/transport.h"
#include "schema/on_demand_sql.h"

enum { LOCK_WAIT_MS = 1000 };

/* The slow part of an action's worker.  It lends the worker's idle writer. */
static enum postbag_outcome move(void *ctx, const struct postbag_command *cmd)
{
    const struct action *a = ctx;
    const postbag_handler part =
        cmd->attempt == 1 ? a->parts.run : a->parts.recover;

    a->writer->is_for_handlers = 0;
    enum postbag_outcome is = part(a->parts.ctx, cmd, a->writer);
    (void)postbag__reset_all(&a->writer->db);
    postbag_rollback(a->writer);
    a->writer->is_for_handlers = 1;
    return is;
}

/* The handler of an action's worker.  A success always gets a reply, because the server
 * may have stopped asking by now. */
static enum postbag_outcome record(
    void *ctx, const struct postbag_command *cmd, struct postbag_writer *w)
{
    const struct action *a = ctx;
    const struct postbag_message done = {
        .struct_size = sizeof(done), .headers = "{\"status\":\"done\"}"};
    enum postbag_outcome is = a->parts.record == NULL
                                  ? POSTBAG_DONE
                                  : a->parts.record(a->parts.ctx, cmd, w);

    if (is != POSTBAG_DONE || cmd->response_topic == NULL)
        return is;
    /* A reply that is too large to store leaves an error in its place. */
    int err = SQL_FIND(&w->db,
        "SELECT 1 FROM main.inbox WHERE arrival = ?1 AND reply IS NULL"
        " AND error IS NULL",
        SQL_INT(cmd->arrival));
    if (err == 1)
        err = postbag_reply_or_keep(w, cmd, &done);
    return err == POSTBAG_OK ? POSTBAG_DONE : POSTBAG_RETRY;
}

static struct action *find(const struct actions *all, const char *name)
{
    struct action *a = all == NULL ? NULL : all->first;

    while (a != NULL && strcmp(a->name, name) != 0)
        a = a->next;
    return a;
}

static int check(const struct actions *all, const char *name,
    const struct postbag_action *parts, struct postbag_fault *why)
{
    size_t len = strlen(name);

    if (len == 0 || !postbag_is_mqtt_text(name, len) ||
        strpbrk(name, "+#") != NULL)
        return postbag__fail(why, POSTBAG_EINVAL,
            "action: the name must be text, not empty, and without + and #");
    if (parts->run == NULL)
        return postbag__fail(
            why, POSTBAG_EINVAL, "action %s has no function `run`", name);
    if (find(all, name) != NULL)
        return postbag__fail(
            why, POSTBAG_EINVAL, "action %s is registered already", name);
    return POSTBAG_OK;
}

static int open_list(
    struct actions **out, struct db *db, const struct postbag_port *port)
{
    struct actions *all = postbag__alloc(sizeof(*all));

    if (all == NULL)
        return postbag__fail(
            &db->fault, POSTBAG_ENOMEM, "no memory for an action");
    int err = postbag__file_lock_take(
        &all->lock, db, port, ACTION_LOCK_SUFFIX, LOCK_WAIT_MS);
    if (err == POSTBAG_OK)
        *out = all;
    else
        postbag__free(all);
    return err != POSTBAG_EBUSY
               ? err
               : postbag__fail(&db->fault, err,
                     "a program with actions is already running");
}

int postbag__actions_add(struct actions **all, struct db *db,
    const struct postbag_port *port, const char *name,
    const struct postbag_action *parts)
{
    int err = check(*all, name, parts, &db->fault);

    if (err != POSTBAG_OK)
        return err;
    size_t size = strlen(name) + 1;
    struct action *a = postbag__alloc(sizeof(*a) + size);
    if (a == NULL)
        return postbag__fail(
            &db->fault, POSTBAG_ENOMEM, "no memory for an action");
    if (*all == NULL && (err = open_list(all, db, port)) != POSTBAG_OK) {
        postbag__free(a);
        return err;
    }
    assert(*all != NULL);
    memcpy(a->name, name, size);
    a->parts = *parts;
    a->consumer = (struct consumer){.name = ACTION_CONSUMER,
        .handler = record,
        .ctx = a,
        .slow = move,
        .max_attempts = 1,
        .has_outside_effect = 1,
        .action = a};
    a->all = *all;
    a->next = (*all)->first;
    (*all)->first = a;
    return POSTBAG_OK;
}

struct action *postbag__actions_find(
    const struct actions *all, const struct postbag_command *cmd)
{
    return all == NULL || strcmp(cmd->consumer, ACTION_CONSUMER) != 0
               ? NULL
               : find(all, cmd->name);
}

void postbag__actions_free(struct actions *all)
{
    if (all == NULL)
        return;
    while (all->first != NULL) {
        struct action *a = all->first;

        all->first = a->next;
        postbag__free(a);
    }
    postbag__file_lock_release(all->lock);
    postbag__free(all);
}

/* Set is_new unless this process has registered before, and may be running actions. */
static int clear_names(struct db *db, int is_new)
{
    return SQL_RUN(db,
        "UPDATE main.inbox_action SET is_registered = 0,"
        " checked_version = NULL, mono_ms = iif(?1, NULL, mono_ms)",
        SQL_INT(is_new));
}

int postbag__actions_register(struct actions *all, struct db *db)
{
    int err = postbag__exec(db, CREATE_INBOX_ACTION);

    if (err == POSTBAG_OK)
        err = clear_names(db, !all->is_registered);
    for (struct action *a = all->first; a && err == POSTBAG_OK; a = a->next)
        err = SQL_RUN(db, STATEMENT_REGISTER, SQL_TEXT(a->name));
    err = postbag__db_end(db, err);
    if (err == POSTBAG_OK)
        all->is_registered = 1;
    return err;
}

static int unregister(struct db *db, const struct postbag_port *port)
{
    struct sqlite3 *lock = NULL;
    int found = has_action_table(db)
                    ? SQL_FIND(db,
                          "SELECT 1 FROM main.inbox_action WHERE is_registered")
                    : 0;

    if (found != 1)
        return found;
    int err = postbag__file_lock_take(&lock, db, port, ACTION_LOCK_SUFFIX, 0);
    if (err != POSTBAG_OK)
        return err == POSTBAG_EBUSY ? POSTBAG_OK : err;
    err = postbag__begin(db, DB_NORMAL);
    if (err == POSTBAG_OK)
        err = postbag__db_end(db, clear_names(db, 1));
    postbag__file_lock_release(lock);
    return err;
}

int postbag__actions_store(
    struct actions *all, struct db *db, const struct postbag_port *port)
{
    if (all == NULL)
        return unregister(db, port);
    int err = postbag__begin(db, DB_NORMAL);
    return err == POSTBAG_OK ? postbag__actions_register(all, db) : err;
}
