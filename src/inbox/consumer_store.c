/* SPDX-License-Identifier: MIT */
/* See consumer_store.h. */
#include "inbox/consumer_store.h"

#include "base/error.h"
#include "base/jsonobject.h"
#include "base/mem.h"
#include "base/utf8.h"
#include "db/query.h"

#define KEY "'consumers/' || ?1"
#define SAVED_NAMES \
    "SELECT j.key AS name FROM main.outbox_meta AS m," \
    " json_each(iif(json_valid(m.value), m.value, NULL)) AS j" \
    " WHERE m.key > 'consumers/' AND m.key < 'consumers0'"

/* No row for a known name.  `stored` takes one index lookup for each name. */
static const char unknown_sql[] =
    "WITH RECURSIVE stored(name) AS (SELECT min(consumer) FROM main.inbox"
    "  UNION ALL SELECT (SELECT min(consumer) FROM main.inbox"
    "   WHERE consumer > name) FROM stored WHERE name NOT NULL)"
    " SELECT (SELECT group_concat(name, ', ') FROM (" SAVED_NAMES
    "  UNION SELECT name FROM stored ORDER BY 1 LIMIT 64))"
    " WHERE NOT EXISTS (SELECT 1 FROM main.inbox WHERE consumer = ?1)"
    " AND NOT EXISTS (" SAVED_NAMES " AND j.key = ?1)";

static int save_if_changed(struct lease *lease, const char *json)
{
    int64_t unused;
    int err = POSTBAG__FIND(lease->db, &unused,
        "SELECT 1 FROM outbox_meta WHERE key = " KEY " AND value = ?2",
        SQL_TEXT(lease->dest), SQL_TEXT(json));

    if (err != 0)
        return err < 0 ? err : POSTBAG_OK;
    err = postbag__lease_begin(lease, DB_NORMAL);
    if (err != POSTBAG_OK)
        return err;
    err = POSTBAG__RUN(lease->db,
        "REPLACE INTO outbox_meta(key, value) VALUES (" KEY ", ?2)",
        SQL_TEXT(lease->dest), SQL_TEXT(json));
    return postbag__lease_end(lease, err);
}

static const char *kind_of(const struct consumer *who)
{
    if (who->handler == NULL)
        return "pull";
    return who->has_outside_effect ? "exec" : "handler";
}

int postbag__consumers_save(struct lease *lease, const struct consumers *c)
{
    struct jsonobject j = {0};
    char *json;
    int err;

    for (size_t i = 0; i < c->count; i++)
        postbag__jsonobject_add(&j, c->list[i].name, kind_of(&c->list[i]));
    json = postbag__jsonobject_end(&j);
    err = json == NULL ? POSTBAG_ENOMEM : save_if_changed(lease, json);
    postbag__free(json);
    return err;
}

int postbag__consumer_check_known(struct db *db, const char *name)
{
    char known[160];
    struct stmt s;
    int err = POSTBAG__SELECT(db, &s, unknown_sql, SQL_TEXT(name));

    if (err == 1)
        postbag__printable(known, sizeof(known), postbag__col_string(&s, 0));
    postbag__finalize(&s);
    if (err != 1)
        return err;
    if (known[0] == '\0')
        return postbag__fail(&db->fault, POSTBAG_ENOTFOUND,
            "unknown consumer: no relay has registered any yet");
    return postbag__fail(
        &db->fault, POSTBAG_ENOTFOUND, "unknown consumer (known: %s)", known);
}
