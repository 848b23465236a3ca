/* SPDX-License-Identifier: MIT */
/*
 * A requeued row keeps arrival and id: it is handled in its old place among
 * those of its key, and a redelivery is still a duplicate.  A discarded one
 * stays as a done one does, by its identity, for the same reason.
 */
#include "inbox/inbox_repair.h"

#include "db/query.h"
#include "inbox/bookmark.h"
#include "inbox/inbox_store.h"

/* Named ones need not be dead yet; ?1 to ?4 are CHOICE_ARGS. */
#define CHOSEN(named) \
    " WHERE (?1 = 0 OR arrival = ?1) AND (?2 IS NULL OR consumer = ?2)" \
    " AND (?3 IS NULL OR CAST(id AS BLOB) = ?3)" \
    " AND (state = 'dead' OR ?4 AND " named ")"

#define CHOSEN_DEAD CHOSEN("0")
#define IS_WHOLE \
    " AND payload NOT NULL" \
    " AND " INBOX_IS_UNDAMAGED
#define IS_RETRY "state = 'due' AND due_ms NOT NULL"

static int is_named(const struct postbag_inbox_choice *which)
{
    return which->arrival != 0 || which->id != NULL;
}

#define CHOICE_ARGS(which) \
    SQL_INT((which)->arrival), SQL_TEXT((which)->consumer), \
        SQL_BLOB_IF((which)->id != NULL, (which)->id, (which)->id_len), \
        SQL_INT(is_named(which))

/* After an update with the result `err`. */
static int count_changes(struct db *db, int err, int64_t *count_out)
{
    *count_out = err == POSTBAG_OK ? postbag__changes(db) : 0;
    return *count_out > 0 ? postbag__bookmarks_reset(db) : err;
}

/* What was refused at the door counts from now on as taken: those after it
 * would else be refused for ever.  It has no processed_ms. */
static int take_versions(
    struct db *db, const struct postbag_inbox_choice *which)
{
    return SQL_RUN(db,
        "INSERT INTO main.inbox_key(consumer, key, last_version, arrival)"
        " SELECT consumer, key, max(key_version), arrival"
        " FROM main.inbox" CHOSEN_DEAD
        " AND payload NOT NULL AND processed_ms IS NULL"
        " AND key NOT NULL AND key_version NOT NULL"
        " GROUP BY consumer, key ON CONFLICT(consumer, key)"
        " DO UPDATE SET last_version = excluded.last_version,"
        "  arrival = excluded.arrival"
        " WHERE excluded.last_version > last_version",
        CHOICE_ARGS(which));
}

/* Without its payload (it was too large) a command cannot be handled, nor what
 * is left of a damaged one. */
int postbag__inbox_requeue(
    struct db *db, const struct postbag_inbox_choice *which, int64_t *count_out)
{
    int err = take_versions(db, which);

    if (err != POSTBAG_OK)
        return err;
    err = SQL_RUN(db,
        "UPDATE main.inbox SET attempts = iif(state = 'dead', 0, attempts),"
        " state = 'due', due_boot = NULL, due_ms = NULL,"
        " processed_ms = NULL" CHOSEN(IS_RETRY) IS_WHOLE,
        CHOICE_ARGS(which));
    return count_changes(db, err, count_out);
}

int postbag__inbox_discard(struct db *db,
    const struct postbag_inbox_choice *which, const struct moment *now,
    int64_t *count_out)
{
    int err = SQL_RUN(db,
        "UPDATE main.inbox SET" POSTBAG__INBOX_REPACK POSTBAG__INBOX_SHRINK
        ", error = '" INBOX_DISCARDED "', processed_ms = ?5, boot = ?6,"
        " mono_ms = ?7" CHOSEN("state IN ('due', 'deferred')"),
        CHOICE_ARGS(which), SQL_INT(now->wall_ms),
        SQL_BLOB(now->boot, sizeof(now->boot)), SQL_INT(now->mono_ms));

    return count_changes(db, err, count_out);
}
