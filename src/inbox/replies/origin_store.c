/* SPDX-License-Identifier: MIT */
/* See origin_store.h. */
#include "inbox/replies/origin_store.h"

#include "schema/on_demand_sql.h"

#define HAS_SEVERAL "(SELECT count(*) FROM main.outbox_dest) > 1"

int postbag__origin_matters(struct db *db, const char *dest)
{
    return SQL_FIND(db,
        "SELECT 1 FROM main.outbox_dest WHERE name = ?1 AND " HAS_SEVERAL,
        SQL_TEXT(dest));
}

int postbag__origin_add(
    struct db *db, const struct inbox_arrival *a, int is_repeat)
{
    if (a->origin == NULL || a->response_topic == NULL)
        return POSTBAG_OK;
    int found = postbag__origin_matters(db, a->origin);
    if (found != 1)
        return found;
    /* The purge reads both tables. */
    int err = postbag__exec(db, CREATE_INBOX_ORIGIN ";" CREATE_INBOX_REPLY);
    if (err != POSTBAG_OK)
        return err;
    return SQL_RUN(db,
        "INSERT OR IGNORE INTO main.inbox_origin(arrival, id, dest)"
        " SELECT arrival, CAST(id AS BLOB), ?4 FROM main.inbox i"
        " WHERE consumer = ?1 AND source = ?2 AND id = ?3"
        " AND (NOT ?5 OR state <> 'done' AND EXISTS (SELECT 1"
        "  FROM main.inbox_origin o"
        "  WHERE o.arrival = i.arrival AND o.id = CAST(i.id AS BLOB)))",
        POSTBAG__INBOX_NAME(a), SQL_TEXT(a->origin), SQL_INT(is_repeat));
}

int postbag__origins_select(
    struct db *db, const struct postbag_command *cmd, struct stmt *s)
{
    /* This query also makes SQLite notice a table that the relay has just created. */
    int found = SQL_FIND(db, "SELECT 1 WHERE " HAS_SEVERAL);

    *s = (struct stmt){0};
    if (found != 1 || !postbag__has_column(db, "inbox_origin", "dest"))
        return found < 0 ? found : 0;
    return SQL_SELECT(db, s,
        "SELECT dest FROM main.inbox_origin WHERE arrival = ?1 AND id = ?2"
        " AND EXISTS (SELECT 1 FROM main.outbox_dest WHERE name = dest)",
        SQL_INT(cmd->arrival), SQL_BLOB(cmd->id, cmd->id_len));
}
