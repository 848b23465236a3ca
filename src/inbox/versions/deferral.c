/* SPDX-License-Identifier: MIT */
/*
 * Keeps the commands of a key in the order of their versions.  If a version is
 * missing, a later command can be *deferred*: it waits for the missing one.  That
 * version may never arrive, so both the waiting time and the number of waiting
 * commands are limited.
 *
 * Table inbox_key holds the last accepted version of each key.  The table never
 * has more rows than the inbox, because triggers (schema/ddl.c) clean it up.
 * They delete a key's row once the command with that version has left the inbox
 * and no command of the key is deferred.
 */
#include "inbox/versions/versions.h"

#include "base/error.h"
#include "base/mem.h"
#include "db/query.h"
#include "inbox/inbox_store.h"
#include "inbox/versions/order.h"

/* ---- the last version of a key ----------------------------------------- */

/* Selects the predecessor of `version`, for consumer ?1 and key ?2.  This is
 * normally the last accepted version.  But versions that an operator has discarded
 * count too, so that they leave no gap.  For example, if 3 was accepted and 4 and 5
 * were discarded, the predecessor of 6 is 5. */
#define SELECT_PREVIOUS(version) \
    "WITH RECURSIVE come(v) AS (SELECT last_version FROM main.inbox_key" \
    "  WHERE consumer = ?1 AND key = ?2" \
    " UNION ALL SELECT v + 1 FROM come WHERE v + 1 < " version \
    "  AND EXISTS (SELECT 1 FROM main.inbox WHERE consumer = ?1 AND key = ?2" \
    "   AND key_version = v + 1 AND " INBOX_IS_DISCARDED "))" \
    " SELECT v FROM come ORDER BY v DESC LIMIT 1"

int postbag__versions_check(
    struct db *db, const struct consumer *who, struct inbox_arrival *a)
{
    int found;

    a->order = POSTBAG_ORDER_NONE;
    if (a->key == NULL || !a->has_key_version || a->dead != NULL)
        return POSTBAG_OK;
    found = SQL_FIND(db, SELECT_PREVIOUS("?3"), SQL_TEXT(a->consumer),
        SQL_TEXT(a->key), SQL_INT(a->key_version),
        SQL_TO(&a->previous_version));
    if (found < 0)
        return found;
    a->has_previous_version = found;
    a->order =
        postbag__order_of(&a->key_version, found ? &a->previous_version : NULL);
    a->dead = postbag__order_refusal(&who->versions, a->order);
    return POSTBAG_OK;
}

/* Stores the key's last accepted version.  An `arrival` of 0 means the row that
 * was inserted last. */
static int record_version(struct db *db, const char *consumer, const char *key,
    int64_t version, int64_t arrival)
{
    return SQL_RUN(db,
        "INSERT INTO main.inbox_key(consumer, key, last_version, arrival)"
        " VALUES (?1, ?2, ?3, coalesce(nullif(?4, 0), last_insert_rowid()))"
        " ON CONFLICT(consumer, key) DO UPDATE SET"
        " last_version = excluded.last_version, arrival = excluded.arrival",
        SQL_TEXT(consumer), SQL_TEXT(key), SQL_INT(version), SQL_INT(arrival));
}

/* ---- releasing deferred rows ------------------------------------------- */

struct deferred_row {
    int64_t arrival, version, previous;
    int has_previous;
    struct inbox_damage damage;
};

#define PREVIOUS_OF_I SELECT_PREVIOUS("i.key_version")

/* Finds the key's lowest version that waits for a missing earlier one.  Returns
 * 1, 0 if there is none, or an error. */
static int find_lowest(struct db *db, const char *consumer, const char *key,
    struct deferred_row *out)
{
    struct stmt s;
    int found = SQL_SELECT(db, &s,
        "SELECT arrival, key_version, (" PREVIOUS_OF_I
        ")," POSTBAG__INBOX_DAMAGE " FROM main.inbox i"
        " WHERE consumer = ?1 AND key = ?2 AND state = 'deferred'"
        " ORDER BY key_version, arrival LIMIT 1",
        SQL_TEXT(consumer), SQL_TEXT(key));

    if (found == 1) {
        out->arrival = postbag__col_i64(&s, 0);
        out->version = postbag__col_i64(&s, 1);
        out->has_previous = !postbag__col_is_null(&s, 2);
        out->previous = postbag__col_i64(&s, 2);
        postbag__inbox_damage_read(&s, 3, &out->damage);
    }
    postbag__finish(&s);
    return found;
}

/* Ends a deferred command's wait.  The command becomes due, or dead if `dead`
 * gives a reason.  It gets a new arrival number, so that it runs after the lower
 * versions of its key. */
static int release_row(struct db *db, const char *consumer, const char *key,
    const struct deferred_row *row, const char *dead, int64_t wall_ms)
{
    int64_t arrival = 0;
    int err = SQL_RUN(db,
        "UPDATE main.inbox SET state = iif(?2 IS NULL, 'due', 'dead'),"
        " error = ?2, processed_ms = iif(?2 IS NULL, NULL, ?3),"
        " previous_version = ?4, due_boot = NULL, due_ms = NULL,"
        " arrival = (SELECT max(arrival) + 1 FROM main.inbox)"
        " WHERE arrival = ?1 RETURNING arrival",
        SQL_INT(row->arrival), SQL_TEXT(dead), SQL_INT(wall_ms),
        SQL_INT_IF(row->has_previous, row->previous), SQL_TO(&arrival));

    if (err != POSTBAG_OK || dead != NULL)
        return err;
    return record_version(db, consumer, key, row->version, arrival);
}

/* Ends the wait of the key's deferred commands, lowest version first.
 *
 * `gaps` is how many times this function may give up on missing versions.  For
 * example, version 3 is due next, and 5, 6 and 9 are deferred.  If `gaps` is 1,
 * then 5 and 6 are released, and 9 stays deferred.
 *
 * The option version_gap is ignored, so a missing version never makes a command
 * dead here. */
static int release_key(struct db *db, const struct consumer *who,
    const char *key, int64_t wall_ms, int64_t gaps)
{
    struct deferred_row row;
    int err;

    while ((err = find_lowest(db, who->name, key, &row)) == 1) {
        enum postbag_order order = postbag__order_of(
            &row.version, row.has_previous ? &row.previous : NULL);

        if (row.damage.text[0] != '\0')
            err = postbag__inbox_dead_damaged(
                db, row.arrival, &row.damage, wall_ms);
        else if (order != POSTBAG_ORDER_GAP)
            err = release_row(db, who->name, key, &row,
                postbag__order_refusal(&who->versions, order), wall_ms);
        else if (gaps-- > 0)
            err = release_row(db, who->name, key, &row, NULL, wall_ms);
        else
            return POSTBAG_OK;
        if (err != POSTBAG_OK)
            break;
    }
    return err;
}

/* ---- a new row --------------------------------------------------------- */

static int defer(
    struct db *db, const struct consumer *who, const struct inbox_arrival *a)
{
    return SQL_RUN(db,
        "UPDATE main.inbox SET state = 'deferred', due_boot = ?1, due_ms = ?2"
        " WHERE arrival = last_insert_rowid()",
        SQL_BLOB(a->now.boot, 16),
        SQL_INT(a->now.mono_ms + who->versions.defer_ms));
}

/* If lower versions of the new row's key are deferred, defers the new row too, so
 * that it cannot overtake them.  The new row takes its deadline from the highest of
 * those versions.
 *
 * This is called when the option version_gap is `accept`.  Deferred versions can
 * still exist then, left from a time when the option was `defer`. */
static int defer_behind_lower(struct db *db, const struct consumer *who,
    const struct inbox_arrival *a, int64_t *is_deferred)
{
    *is_deferred = 0;
    return SQL_RUN(db,
        "UPDATE main.inbox AS i SET state = 'deferred', due_boot = w.due_boot,"
        " due_ms = w.due_ms FROM (SELECT due_boot, due_ms FROM main.inbox"
        "  WHERE consumer = ?1 AND key = ?2 AND state = 'deferred'"
        "  AND key_version <= ?3 ORDER BY key_version DESC LIMIT 1) AS w"
        " WHERE i.arrival = last_insert_rowid() RETURNING 1",
        SQL_TEXT(who->name), SQL_TEXT(a->key), SQL_INT(a->key_version),
        SQL_TO(is_deferred));
}

/* Limits the number of commands that wait for a missing version.  `a` is the
 * command that was just stored.  The deferred commands with its key stop
 * waiting in either of these cases:
 * - The consumer has more deferred commands than the option defer_rows allows.
 * - The inbox is full.  Waiting is useless then, because there is no room to
 *   store the missing version. */
static int enforce_row_limit(
    struct db *db, const struct consumer *who, const struct inbox_arrival *a)
{
    int64_t deferred = 0;
    int err = SQL_GET(db,
        "SELECT iif((SELECT max_rows > 0 AND open_rows >= max_rows"
        "  OR max_bytes > 0 AND open_bytes >= max_bytes FROM main.inbox_sum),"
        "  1000000000, count(*)) FROM main.inbox"
        " WHERE consumer = ?1 AND state = 'deferred'",
        SQL_TEXT(who->name), SQL_TO(&deferred));

    if (err != POSTBAG_OK || deferred <= who->versions.defer_rows)
        return err;
    return release_key(db, who, a->key, a->now.wall_ms, deferred);
}

int postbag__versions_note_stored(
    struct db *db, const struct consumer *who, const struct inbox_arrival *a)
{
    int64_t is_deferred = a->order == POSTBAG_ORDER_GAP;
    int err = POSTBAG_OK;

    if (a->order == POSTBAG_ORDER_NONE)
        return err;
    if (is_deferred)
        err = who->versions.gap == ORDER_DEFER
                  ? defer(db, who, a)
                  : defer_behind_lower(db, who, a, &is_deferred);
    if (err == POSTBAG_OK && is_deferred)
        return enforce_row_limit(db, who, a);
    if (err == POSTBAG_OK)
        err = record_version(db, who->name, a->key, a->key_version, 0);
    return err == POSTBAG_OK ? release_key(db, who, a->key, a->now.wall_ms, 0)
                             : err;
}

/* ---- timeouts ---------------------------------------------------------- */

/* Selects a command whose wait for a missing version has timed out.  Returns 1, 0
 * if there is none, or an error.  Finish `s` in every case. */
static int select_overdue(struct db *db, struct stmt *s,
    const struct consumer *who, const struct inbox_now *now)
{
    /* most_ms is the longest time that a command can have left to wait.  A deadline
     * that is further away is implausible, and counts as passed.
     *
     * Normally most_ms is the option defer_ms.  But the consumer may have stopped
     * deferring, and we do not know which defer_ms it used before.  The longest
     * possible delay is then assumed. */
    int64_t most_ms = who->versions.gap == ORDER_DEFER
                          ? (int64_t)who->versions.defer_ms
                          : POSTBAG__INBOX_DELAY_MS;

    return SQL_SELECT(db, s,
        "SELECT key, arrival," POSTBAG__INBOX_DAMAGE " FROM main.inbox"
        " WHERE consumer = ?1 AND state = 'deferred'"
        " AND (due_boot IS NOT ?2 OR due_ms <= ?3 OR due_ms > ?4) LIMIT 1",
        SQL_TEXT(who->name), SQL_BLOB(now->boot, 16), SQL_INT(now->mono_ms),
        SQL_INT(postbag__moment_furthest(now->mono_ms, most_ms)));
}

int postbag__versions_has_overdue(
    struct db *db, const struct consumer *who, const struct inbox_now *now)
{
    struct stmt s;
    int found = select_overdue(db, &s, who, now);

    postbag__finish(&s);
    return found;
}

int postbag__versions_release_overdue(
    struct db *db, const struct consumer *who, const struct inbox_now *now)
{
    struct inbox_damage damage;
    int64_t arrival = 0;
    char *key = NULL;
    struct stmt s;
    int found = select_overdue(db, &s, who, now);

    if (found == 1) {
        arrival = postbag__col_i64(&s, 1);
        postbag__inbox_damage_read(&s, 2, &damage);
        if (damage.text[0] == '\0')
            key = postbag__copy(postbag__col_text(&s, 0));
    }
    postbag__finish(&s);
    if (found != 1)
        return found;
    if (damage.text[0] != '\0')
        return postbag__inbox_dead_damaged(db, arrival, &damage, now->wall_ms);
    if (key == NULL)
        return postbag__fail(
            &db->fault, POSTBAG_ENOMEM, "no memory for a command's key");
    int err = release_key(db, who, key, now->wall_ms, 1);
    postbag__free(key);
    return err;
}
