/* SPDX-License-Identifier: MIT */
#include "inbox/inbox_yield.h"

#include "db/db.h"
#include "db/write_turn.h"
#include "inbox/inbox_room.h"
#include "inbox/inbox_store.h"

enum { LOG_US = 600 * 1000 * 1000 };

/* Frees the space that a done command's stored result takes. */
static int delete_result(const struct inbox_retention *with, int64_t arrival)
{
    struct db *db = with->db;
    int err = postbag__turn_begin(db, with->shared, DB_NORMAL, TURN_POLL_MS);

    if (err != POSTBAG_OK)
        return err;
    /* If the result is a reply, delete the reply and keep the row. */
    err = SQL_RUN(db,
        "UPDATE main.inbox SET" POSTBAG__INBOX_REPACK
        " result = NULL, reply = NULL, error = '" INBOX_REPLY_DELETED "'"
        " WHERE arrival = ?1 AND reply NOT NULL",
        SQL_INT(arrival));
    /* If the row is a claim (postbag_inbox_claim), delete the whole row.  If only
     * its result were deleted, a repeated request would get the answer "done" with
     * an empty result.
     *
     * Never delete the inbox's newest row, because SQLite would then reuse its
     * arrival number. */
    if (err == POSTBAG_OK)
        err = SQL_RUN(db,
            "DELETE FROM main.inbox WHERE arrival = ?1 AND reply IS NULL"
            " AND topic IS NULL"
            " AND ?1 < (SELECT max(arrival) FROM main.inbox)",
            SQL_INT(arrival));
    return postbag__turn_end(db, with->shared, err);
}

int postbag__yield_result(
    struct inbox_yield *y, const struct inbox_retention *with)
{
    int err = postbag__retention_read(with->retention);
    const struct inbox_purge p = {
        .now = postbag__moment_now(with->shared->port, with->boot),
        .keep_ms = with->retention->all[KEEP_INBOX_S] * 1000,
        .rows = SWEEP_ROWS};
    struct sweep *s = &y->results;
    int64_t first = 0;

    if (err != POSTBAG_OK || p.now.mono_ms * 1000 < s->next_us)
        return err;
    int found = SQL_FIND(with->db,
        "SELECT arrival FROM main.inbox WHERE arrival > ?1 ORDER BY 1",
        SQL_INT(s->after), SQL_TO(&first));
    if (found == 0)
        sweep_restart(s, 0, p.now.mono_ms * 1000);
    if (found != 1)
        return found;
    /* Search a limited range of rows for a stored result.  If one is found, `last`
     * becomes its arrival number.  Otherwise `last` is the end of the range.  The
     * next call continues after `last`. */
    int64_t last = first - 1 + p.rows;
    found = postbag__inbox_find_result(with->db, &p, first - 1, &last);
    err = found == 1 ? delete_result(with, last) : found;
    if (err != POSTBAG_OK)
        return err;
    s->after = last;
    s->skipped += last - first;
    return 1;
}

/* Finds out which old dead commands must be discarded, so that the remaining ones
 * take at most `share` bytes.  Sets y->dead_upto to the arrival number of the
 * newest command to discard.
 *
 * The search reads many rows, so it runs only when the set of dead commands has
 * changed.  The sum of their arrival numbers reveals such a change. */
static int find_excess(struct inbox_yield *y, struct db *db, int64_t share)
{
    int64_t mark = 0;
    int err = SQL_GET(db,
        "SELECT total(arrival) FROM main.inbox WHERE state = 'dead'",
        SQL_TO(&mark));

    if (err != POSTBAG_OK || mark == y->dead_mark)
        return err;
    err = SQL_FIND(db,
        "SELECT arrival FROM (SELECT arrival,"
        " sum(?2 + ifnull(length(payload), 0) + ifnull(length(headers), 0))"
        " OVER (ORDER BY arrival DESC ROWS UNBOUNDED PRECEDING) AS bytes"
        " FROM main.inbox WHERE state = 'dead') WHERE bytes > ?1",
        SQL_INT(share), SQL_INT(INBOX_ROW_BYTES), SQL_TO(&y->dead_upto));
    if (err < 0)
        return err;
    y->dead_mark = mark;
    return POSTBAG_OK;
}

int postbag__yield_dead_commands(struct inbox_yield *y,
    const struct inbox_retention *with, int64_t share, int most)
{
    const struct moment now =
        postbag__moment_now(with->shared->port, with->boot);
    struct db *db = with->db;
    int err = y->dead_upto == 0 ? find_excess(y, db, share) : POSTBAG_OK;

    if (err == POSTBAG_OK && y->dead_upto != 0)
        err = postbag__turn_begin(db, with->shared, DB_NORMAL, TURN_POLL_MS);
    if (err != POSTBAG_OK || y->dead_upto == 0)
        return err;
    err = postbag__inbox_discard_dead(db, &now, y->dead_upto, most);
    if (err == POSTBAG_OK && postbag__changes(db) == 0)
        y->dead_upto = 0;
    err = postbag__turn_end(db, with->shared, err);
    if (err != POSTBAG_OK)
        return err;
    if (postbag__log_allow(&y->log_limit, now.mono_ms * 1000, LOG_US))
        postbag__log(with->log, POSTBAG_LOG_WARNING, POSTBAG_ENOSPC,
            "the disk is full: the oldest dead commands are discarded");
    return 1;
}
