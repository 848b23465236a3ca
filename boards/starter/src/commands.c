/* SPDX-License-Identifier: MIT */
#include "commands.h"

#include <string.h>

#include "db.h"
#include "settings.h"

/* A handler's transaction can still roll back, so it must not touch hardware.
 * This one stores the wanted state, and main.c moves the valve after the commit. */
static enum postbag_outcome set_valve(struct postbag_writer *w,
    const struct postbag_command *cmd, const char *arguments)
{
    const char *sql =
        "INSERT INTO valve(id, is_open) SELECT 1, json_extract(?1, '$.open')"
        " WHERE json_type(?1, '$.open') IN ('true', 'false')"
        " ON CONFLICT DO UPDATE SET is_open = excluded.is_open";

    if (db_run(w, sql, DB_VALUES(DB_TEXT(arguments)), NULL))
        return POSTBAG_RETRY;
    if (sqlite3_changes(postbag_writer_db(w)) == 0)
        return postbag_reject(cmd, "open must be true or false");
    return postbag_reply_text(w, cmd, "accepted");
}

/* Calls a handler with the command's arguments, if they are JSON. */
static enum postbag_outcome with_json(struct postbag_writer *w,
    const struct postbag_command *cmd,
    enum postbag_outcome (*handle)(
        struct postbag_writer *, const struct postbag_command *, const char *))
{
    const char *arguments = postbag_arguments(w, cmd);

    if (arguments)
        return handle(w, cmd, arguments);
    if (postbag_writer_fault(w)->code == POSTBAG_EINVAL)
        return postbag_reject(cmd, "the arguments are not JSON");
    return POSTBAG_RETRY;
}

enum postbag_outcome commands_handle(
    void *ctx, const struct postbag_command *cmd, struct postbag_writer *w)
{
    (void)ctx;
    /* Add your commands here. */
    if (strcmp(cmd->name, "valve") == 0)
        return with_json(w, cmd, set_valve);
    if (strcmp(cmd->name, "settings") == 0)
        return with_json(w, cmd, settings_handle);
    return postbag_reject(cmd, "unknown command");
}

int commands_get_valve(struct postbag_writer *w, int *is_open)
{
    char *row = NULL;
    int failed = postbag_begin(w) ||
                 db_run(w, "SELECT 1 FROM valve WHERE is_open", NULL, &row);

    *is_open = row != NULL;
    sqlite3_free(row);
    return db_end(w, failed);
}
