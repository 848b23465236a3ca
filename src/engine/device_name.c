/* SPDX-License-Identifier: MIT */
/* See device_name.h. */
#include "engine/device_name.h"

#include <assert.h>
#include <stdio.h>
#include <string.h>

#include "base/abi.h"
#include "base/utf8.h"
#include "db/wal.h"

/* Compares the device's current name, `name`, with the name stored in the database.
 * Returns 1 if they are equal, 0 if not, or an error.  Sets n->previous to the name
 * that the device had before `name`, if one is stored. */
static int load(struct device_name *n, struct lease *lease, const char *name)
{
    struct stmt row = {0};
    int result = SQL_FIND(
        lease->db, "SELECT 1 FROM sqlite_schema WHERE name = 'outbox_name'");

    if (result == 1)
        result = SQL_SELECT(lease->db, &row,
            "SELECT name = ?2, iif(name = ?2, previous, name) FROM outbox_name"
            " WHERE dest = ?1",
            SQL_TEXT(lease->dest), SQL_TEXT(name));
    if (result == 1) {
        result = postbag__col_i64(&row, 0) != 0;
        postbag__printable(
            n->previous, sizeof(n->previous), postbag__col_string(&row, 1));
    }
    postbag__finish(&row);
    return result;
}

static int store(const struct engine_context *ctx, const char *name)
{
    /* The start has tried to add the table, and the next start tries again. */
    if (!postbag__has_column(ctx->db, "outbox_name", "previous"))
        return POSTBAG_OK;
    int err = postbag__db_check_room(ctx->db, ctx->port, 0);

    if (err == POSTBAG_OK)
        err = postbag__lease_begin(ctx->lease, DB_NORMAL);
    if (err != POSTBAG_OK)
        return err;
    err = SQL_RUN(ctx->db,
        "INSERT INTO outbox_name VALUES (?1, ?2, NULL) ON CONFLICT(dest)"
        " DO UPDATE SET previous = name, name = ?2",
        SQL_TEXT(ctx->lease->dest), SQL_TEXT(name));
    return postbag__lease_end(ctx->lease, err);
}

static void describe(
    struct device_name *n, const char *name, const char *certified)
{
    int is_uncertified = certified[0] != '\0' && strcmp(certified, name) != 0;
    int has_changed = n->previous[0] != '\0';

    n->mismatch[0] = '\0';
    if (is_uncertified && has_changed && strcmp(certified, n->previous) != 0)
        (void)snprintf(n->mismatch, sizeof(n->mismatch),
            "the device's name \"%.48s\" differs from its certificate's name "
            "\"%.48s\" and its earlier name \"%.48s\"",
            name, certified, n->previous);
    else if (is_uncertified || has_changed)
        (void)snprintf(n->mismatch, sizeof(n->mismatch),
            "the device's name \"%.64s\" differs from its %s name \"%.64s\", "
            "which may be why the broker refuses it",
            name, is_uncertified ? "certificate's" : "earlier",
            is_uncertified ? certified : n->previous);
}

void postbag__device_name_step(struct device_name *n,
    const struct engine_context *ctx, const struct link *link)
{
    const struct postbag_transport_ops *ops = link->transport->ops;
    const char *certified = "";

    assert(ctx->lease->is_owner && !postbag__in_transaction(ctx->db));
    if ((n->is_stored && n->generation == link->generation) ||
        !POSTBAG__TRANSPORT_HAS(ops, names))
        return;
    const char *name = ops->names(link->transport, &certified);
    if (name == NULL)
        return;
    if (!n->is_stored)
        n->is_stored =
            load(n, ctx->lease, name) != 0 || store(ctx, name) != POSTBAG_EBUSY;
    n->generation = link->generation;
    describe(n, name, certified);
}

const char *postbag__device_name_report(
    struct device_name *n, const struct log *log, int is_refused)
{
    int is_suspect = is_refused && n->mismatch[0] != '\0';

    if (is_suspect && !n->is_logged)
        postbag__log(log, POSTBAG_LOG_WARNING, POSTBAG_OK, "%s", n->mismatch);
    n->is_logged |= is_suspect;
    return is_suspect ? n->mismatch : "";
}
