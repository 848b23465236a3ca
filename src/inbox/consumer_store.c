/* SPDX-License-Identifier: MIT */
/* See consumer_store.h. */
#include "inbox/consumer_store.h"

#include "base/error.h"
#include "base/jsonobject.h"
#include "base/mem.h"
#include "base/utf8.h"
#include "db/db.h"
#include "inbox/fetch_record.h"
#include "schema/on_demand_sql.h"

#define SAVED_NAMES "SELECT j.key AS name" CONSUMER_KINDS

/* Stores the JSON object *j in outbox_meta, and frees *j.  The entry's key is
 * `prefix` followed by the destination's name.  Nothing is written if the entry
 * already has this value.  A missing entry counts as the empty object {}. */
static int save_if_changed(
    struct lease *lease, const char *prefix, struct jsonobject *j)
{
    char *json = postbag__jsonobject_end(j);
    int err = POSTBAG_ENOMEM;

    if (json != NULL)
        err = SQL_FIND(lease->db,
            "SELECT 1 WHERE ?3 <> ifnull("
            "(SELECT value FROM outbox_meta WHERE key = ?1 || ?2), '{}')",
            SQL_TEXT(prefix), SQL_TEXT(lease->dest), SQL_TEXT(json));
    if (err == 1 &&
        (err = postbag__lease_begin(lease, DB_NORMAL)) == POSTBAG_OK)
        err = postbag__lease_end(lease,
            SQL_RUN(lease->db,
                "REPLACE INTO outbox_meta(key, value) VALUES (?1 || ?2, ?3)",
                SQL_TEXT(prefix), SQL_TEXT(lease->dest), SQL_TEXT(json)));
    postbag__free(json);
    return err;
}

static const char *kind_of(const struct consumer *who)
{
    if (who->handler == NULL)
        return "pull";
    return who->slow != NULL ? "exec" : "handler";
}

/* A program that pulls commands by plain SQL reads the table of origins, also while
 * the database has only one destination. */
static int prepare_pulling(struct lease *lease, const struct consumers *c)
{
    int pulls = 0;

    for (size_t i = 0; i < c->count; i++)
        pulls |= c->list[i].handler == NULL;
    if (!pulls)
        return POSTBAG_OK;
    int err = postbag__lease_begin(lease, DB_NORMAL);
    if (err != POSTBAG_OK)
        return err;
    err = postbag__exec(lease->db, CREATE_INBOX_ORIGIN);
    if (err == POSTBAG_OK)
        err = postbag__fetch_record_open(lease, c);
    return postbag__lease_end(lease, err);
}

/* A removed consumer keeps its row, because its dead commands stay too. */
static int save_once(
    struct lease *lease, const struct consumers *c, const struct consumer *who)
{
    struct db *db = lease->db;
    int is_once = consumer_acts_once(c, who);
    int was_once =
        !postbag__has_column(db, "inbox_once", "consumer")
            ? 0
            : SQL_FIND(db, "SELECT 1 FROM main.inbox_once WHERE consumer = ?1",
                  SQL_TEXT(who->name));

    if (was_once < 0 || was_once == is_once)
        return was_once < 0 ? was_once : POSTBAG_OK;
    int err = postbag__lease_begin(lease, DB_NORMAL);
    if (err != POSTBAG_OK)
        return err;
    err = postbag__exec(db, CREATE_INBOX_ONCE);
    if (err == POSTBAG_OK)
        err = SQL_RUN(db,
            is_once ? "INSERT INTO main.inbox_once VALUES (?1)"
                    : "DELETE FROM main.inbox_once WHERE consumer = ?1",
            SQL_TEXT(who->name));
    return postbag__lease_end(lease, err);
}

int postbag__consumers_save(struct lease *lease, const struct consumers *c)
{
    struct jsonobject kinds = {0};
    struct jsonobject priorities = {0};
    int err;

    for (size_t i = 0; i < c->count; i++) {
        const char digit[] = {(char)('0' + c->list[i].reply_priority), '\0'};

        if (digit[0] != '0')
            postbag__jsonobject_add(&priorities, c->list[i].name, digit);
    }
    err = save_if_changed(lease, META_REPLY_PRIORITY, &priorities);
    if (err != POSTBAG_OK)
        return err;
    for (size_t i = 0; i < c->count; i++)
        postbag__jsonobject_add(&kinds, c->list[i].name, kind_of(&c->list[i]));
    err = save_if_changed(lease, META_CONSUMERS, &kinds);
    for (size_t i = 0; i < c->count && err == POSTBAG_OK; i++)
        err = save_once(lease, c, &c->list[i]);
    return err == POSTBAG_OK ? prepare_pulling(lease, c) : err;
}

/* Fails with ENOTFOUND if `name` is not a known consumer.  A name is known if
 * it is saved in outbox_meta or occurs in the inbox.
 *
 * The query returns no row for a known name.  Otherwise it returns a list of
 * known names for the error text.  Its recursive part, `stored`, finds the
 * names in the inbox with one index lookup each instead of a scan. */
int postbag__consumer_check_known(struct db *db, const char *name)
{
    char known[160];
    struct stmt s;
    int err = SQL_SELECT(db, &s,
        "WITH RECURSIVE stored(name) AS (SELECT min(consumer) FROM main.inbox"
        "  UNION ALL SELECT (SELECT min(consumer) FROM main.inbox"
        "   WHERE consumer > name) FROM stored WHERE name NOT NULL)"
        " SELECT (SELECT group_concat(name, ', ') FROM (" SAVED_NAMES
        "  UNION SELECT name FROM stored ORDER BY 1 LIMIT 64))"
        " WHERE NOT EXISTS (SELECT 1 FROM main.inbox WHERE consumer = ?1)"
        " AND NOT EXISTS (" SAVED_NAMES " AND j.key = ?1)",
        SQL_TEXT(name));

    if (err == 1)
        postbag__printable(known, sizeof(known), postbag__col_string(&s, 0));
    postbag__finish(&s);
    if (err != 1)
        return err;
    if (known[0] == '\0')
        return postbag__fail(&db->fault, POSTBAG_ENOTFOUND,
            "unknown consumer: no relay has registered any yet");
    return postbag__fail(
        &db->fault, POSTBAG_ENOTFOUND, "unknown consumer (known: %s)", known);
}
