/* SPDX-License-Identifier: MIT */
/* See fetch_record.h. */
#include "inbox/fetch_record.h"

#include <stdio.h>

#include "inbox/statements.h"
#include "schema/on_demand_sql.h"

void postbag__fetch_record_path(const struct db *db, char out[FETCH_PATH_BYTES])
{
    (void)snprintf(
        out, FETCH_PATH_BYTES, "%s" FETCH_SUFFIX, postbag__db_path(db));
}

int postbag__fetch_record_token(const struct db *db,
    const struct postbag_port *port, uint8_t out[FETCH_TOKEN_BYTES])
{
    char path[FETCH_PATH_BYTES];
    size_t len = 0;

    if (port->read_file == NULL)
        return POSTBAG_ESTATE;
    postbag__fetch_record_path(db, path);
    int err = port->read_file(port->ctx, path, out, FETCH_TOKEN_BYTES, &len);
    if (err == POSTBAG_OK)
        return len == FETCH_TOKEN_BYTES;
    return err == POSTBAG_ENOTFOUND ? 0 : err;
}

/* A row survives only if no other lease lies between its own and ours.  After a reboot,
 * any command that has waited through it may have been fetched. */
int postbag__fetch_record_open(const struct lease *l, const struct consumers *c)
{
    int err = postbag__exec(l->db, CREATE_INBOX_FETCH);

    if (err == POSTBAG_OK)
        err = SQL_RUN(l->db,
            "DELETE FROM main.inbox_fetch WHERE NOT EXISTS (SELECT 1"
            " FROM main.outbox_dest d WHERE name = dest"
            " AND d.epoch - inbox_fetch.epoch IN (0, dest = ?1))",
            SQL_TEXT(l->dest));
    if (err == POSTBAG_OK)
        err = SQL_RUN(l->db,
            "UPDATE main.inbox_fetch SET epoch = ?2, boot = ?3,"
            " upto = iif(boot = ?3, upto,"
            "  max(upto, (SELECT ifnull(max(arrival), 0) FROM main.inbox)))"
            " WHERE dest = ?1",
            SQL_TEXT(l->dest), SQL_INT(l->epoch),
            SQL_BLOB(l->boot, sizeof(l->boot)));
    for (size_t i = 0; i < c->count && err == POSTBAG_OK; i++)
        if (c->list[i].handler == NULL)
            err = SQL_RUN(l->db,
                "INSERT OR IGNORE INTO main.inbox_fetch(consumer, dest, epoch, "
                "boot)"
                " VALUES (?4, ?1, ?2, ?3)",
                SQL_TEXT(l->dest), SQL_INT(l->epoch),
                SQL_BLOB(l->boot, sizeof(l->boot)), SQL_TEXT(c->list[i].name));
    return err == POSTBAG_OK ? postbag__db_check_room(l->db, l->shared->port, 0)
                             : err;
}

int postbag__fetch_record_judge(struct db *db, const struct postbag_port *port,
    const uint8_t *boot, int64_t arrival)
{
    uint8_t token[FETCH_TOKEN_BYTES] = {0};
    int64_t is_excluded = 0;

    if (!fetch_record_exists(db))
        return FETCH_UNRECORDED;
    int has_token = postbag__fetch_record_token(db, port, token) == 1;
    /* clang-format off */
    int found = SQL_FIND(db,
        "SELECT upto < ?1 AND attempts = 0 AND token = ?2"
        " AND " FETCH_IS_CURRENT("?3") " AND NOT " INBOX_WAS_RESTORED("?1")
        " FROM main.inbox JOIN main.inbox_fetch USING (consumer)"
        " WHERE arrival = ?1 AND upto NOT NULL",
        SQL_INT(arrival), SQL_BLOB(token, sizeof(token)), SQL_BLOB(boot, 16),
        SQL_TO(&is_excluded));
    /* clang-format on */

    if (found != 1)
        return found < 0 ? found : FETCH_UNRECORDED;
    return has_token && is_excluded ? FETCH_EXCLUDED : FETCH_POSSIBLE;
}
