/* SPDX-License-Identifier: MIT */
/* See prefix_store.h. */
#include "outbox/prefix_store.h"

#include <assert.h>
#include <stdint.h>
#include <stdio.h>
#include <string.h>

#include "base/arena.h"
#include "base/error.h"
#include "base/topicfilter.h"
#include "outbox/wire_form.h"
#include "schema/added_tables.h"
#include "schema/on_demand_sql.h"

/* The destination's name follows in hex, since SQLite ignores case in names. */
#define TRIGGER_PREFIX "outbox_prefixes_"
/* This precedes each prefix in the trigger. */
#define PREFIX_TEST " AND instr(NEW.topic, "

/* Returns the length of the prefix at *at without the spaces around it, and moves
 * *at to its first character.  *next becomes the next prefix, or NULL. */
static size_t take_prefix(const char **at, const char **next)
{
    *at += strspn(*at, " ");
    size_t len = strcspn(*at, ",");

    *next = (*at)[len] == ',' ? *at + len + 1 : NULL;
    while (len > 0 && (*at)[len - 1] == ' ')
        len--;
    return len;
}

int postbag__prefixes_check(const char *prefixes, struct postbag_fault *why)
{
    int is_valid = strpbrk(prefixes, "+#") == NULL;
    const char *next = prefixes[0] == '\0' ? NULL : prefixes;

    for (const char *at = next; at != NULL; at = next)
        is_valid &= take_prefix(&at, &next) > 0;
    return is_valid ? POSTBAG_OK
                    : postbag__fail(why, POSTBAG_EINVAL,
                          "option topic_prefixes must be comma-separated"
                          " beginnings of topics, without + or #");
}

int postbag__prefixes_allow_some(
    const char *prefixes, const char *start, size_t len)
{
    const char *next;

    for (const char *at = prefixes; at != NULL; at = next) {
        size_t own = take_prefix(&at, &next);

        if (strncmp(start, at, own < len ? own : len) == 0)
            return 1;
    }
    return 0;
}

static void add(struct arena *sql, const char *text)
{
    postbag__arena_append(sql, text, strlen(text));
}

/* Appends `before`, and then a user's text as the rest of an SQL literal. */
static void add_literal(
    struct arena *sql, const char *before, const char *text, size_t len)
{
    add(sql, before);
    for (size_t i = 0; i < len; i++) {
        if (text[i] == '\'')
            add(sql, "'");
        postbag__arena_append(sql, text + i, 1);
    }
    add(sql, "'");
}

/* Starts a statement that names the trigger.  Returns its offset in `sql`. */
static ptrdiff_t begin(struct arena *sql, const char *verb, const char *dest)
{
    ptrdiff_t at = postbag__arena_add(sql, verb, strlen(verb));
    char hex[3];

    add(sql, TRIGGER_PREFIX);
    for (; *dest != '\0'; dest++) {
        (void)snprintf(hex, sizeof(hex), "%02X", (unsigned char)*dest);
        add(sql, hex);
    }
    return at;
}

static int has_prefix(const char *prefixes, const char *filter)
{
    return postbag__prefixes_allow_some(prefixes, filter, SIZE_MAX);
}

/* Appends the condition that the new row is no reply on a topic that matches the
 * filter.  Each step of the recursion removes one level from the filter `f` and the
 * topic `t`. */
static void add_no_reply(struct arena *sql, const char *filter, size_t len)
{
    add_literal(sql,
        " AND NOT (instr(ifnull(NEW.headers, ''), '\"causationid\":')"
        " AND EXISTS (WITH RECURSIVE m(f, t) AS (SELECT '",
        filter, len);
    add(sql, " || '/', NEW.topic || '/'");
    if (filter[0] == '+' || filter[0] == '#')
        add(sql, " WHERE NEW.topic NOT GLOB '$*'");
    add(sql,
        " UNION ALL SELECT substr(f, instr(f, '/') + 1),"
        " substr(t, instr(t, '/') + 1) FROM m WHERE t <> '' AND"
        " substr(f, 1, instr(f, '/')) IN ('+/', substr(t, 1, instr(t, '/'))))"
        " SELECT 1 FROM m WHERE f = '#/' OR f || t = ''))");
}

/* Returns the CREATE statement, or NULL without memory.  An allowed put reads no
 * table. */
static const char *make_trigger(struct arena *sql, const char *dest,
    const char *prefixes, const char *reply_topics)
{
    ptrdiff_t start = begin(sql, "CREATE TRIGGER ", dest);
    const char *next;

    add(sql, " BEFORE INSERT ON outbox WHEN");
    add_literal(sql, " (NEW.dest IS NULL OR NEW.dest = '", dest, strlen(dest));
    add(sql, ")");
    for (const char *at = prefixes; at != NULL; at = next) {
        size_t len = take_prefix(&at, &next);

        add_literal(sql, PREFIX_TEST "'", at, len);
        add(sql, ") <> 1");
    }
    add_literal(sql,
        " BEGIN SELECT RAISE(ABORT,"
        " 'postbag: option topic_prefixes: topic must begin with one of ",
        prefixes, strlen(prefixes));
    add_literal(sql,
        ") FROM outbox_prefix_rule AS r JOIN outbox_dest AS d"
        " ON d.name = r.dest AND d.epoch = r.epoch WHERE r.dest = '",
        dest, strlen(dest));
    add(sql, " AND instr(ifnull(NEW.headers, ''), '" FORWARDED "') <> 1");
    for (const char *at = reply_topics; at != NULL; at = next) {
        size_t len = take_prefix(&at, &next);
        const char *filter = postbag__filter_topics(at);

        if (len > 0 && !has_prefix(prefixes, filter))
            add_no_reply(sql, filter, len - (size_t)(filter - at));
    }
    add(sql, "; END");
    return sql->err == POSTBAG_OK ? postbag__arena_at(sql, start) : NULL;
}

static int has_table(struct db *db)
{
    return postbag__has_column(db, "outbox_prefix_rule", "epoch");
}

/* Returns 1 if this trigger is stored and in force.  NULL stands for no trigger. */
static int is_set(struct db *db, const char *dest, const char *trigger)
{
    int found = SQL_FIND(db,
        "SELECT 1 WHERE ?2 IS (SELECT sql FROM sqlite_schema"
        " WHERE type = 'trigger' AND name = '" TRIGGER_PREFIX "' || hex(?1))",
        SQL_TEXT(dest), SQL_TEXT(trigger));

    if (found != 1 || trigger == NULL)
        return found;
    if (!has_table(db))
        return 0;
    return SQL_FIND(db,
        "SELECT 1 FROM outbox_prefix_rule AS r JOIN outbox_dest AS d"
        " ON d.name = r.dest AND d.epoch = r.epoch WHERE r.dest = ?1",
        SQL_TEXT(dest));
}

int postbag__prefixes_forget(struct db *db, const char *dest)
{
    struct arena sql = {0};
    ptrdiff_t at = begin(&sql, "DROP TRIGGER IF EXISTS ", dest);
    int err = sql.err == POSTBAG_OK
                  ? postbag__exec(db, postbag__arena_at(&sql, at))
                  : postbag__fail(&db->fault, sql.err, "no memory");

    postbag__arena_free(&sql);
    return err == POSTBAG_OK && has_table(db)
               ? SQL_RUN(db, "DELETE FROM outbox_prefix_rule WHERE dest = ?1",
                     SQL_TEXT(dest))
               : err;
}

static int write_rule(struct db *db, const char *dest, const char *trigger)
{
    int err = postbag__prefixes_forget(db, dest);

    if (err != POSTBAG_OK || trigger == NULL)
        return err;
    err = postbag__exec(db, CREATE_OUTBOX_PREFIX_RULE);
    if (err == POSTBAG_OK)
        err = SQL_RUN(db,
            "REPLACE INTO outbox_prefix_rule"
            " SELECT name, epoch FROM outbox_dest WHERE name = ?1",
            SQL_TEXT(dest));
    return err == POSTBAG_OK ? postbag__exec(db, trigger) : err;
}

static int replace_rule(struct db *db, const struct postbag_port *port,
    const char *dest, const char *trigger)
{
    int64_t version = 0;
    int err = postbag__runs_version(db, &version);

    if (err == POSTBAG_OK)
        err = write_rule(db, dest, trigger);
    return err == POSTBAG_OK ? postbag__runs_keep(db, port, version) : err;
}

int postbag__prefixes_set(struct db *db, const struct postbag_port *port,
    const char *dest, const char *prefixes, const char *reply_topics)
{
    struct arena sql = {0};
    const char *trigger =
        prefixes[0] == '\0' ? NULL
                            : make_trigger(&sql, dest, prefixes, reply_topics);
    int err = sql.err == POSTBAG_OK
                  ? is_set(db, dest, trigger)
                  : postbag__fail(&db->fault, sql.err, "no memory");

    if (err == 0 && (err = postbag__begin(db, DB_FULL)) == POSTBAG_OK)
        err = postbag__db_end(db, replace_rule(db, port, dest, trigger));
    postbag__arena_free(&sql);
    /* A damaged table must not keep the relay from starting and repairing it. */
    return err == 1 || err == POSTBAG_ECORRUPT ? POSTBAG_OK : err;
}

/* Only the trigger has the prefixes, so this looks there for each beginning of the topic. */
int postbag__prefixes_exclude(
    struct db *db, const char *dest, const char *topic)
{
    return SQL_FIND(db,
        "WITH RECURSIVE b(text) AS (SELECT ?2 UNION ALL"
        " SELECT substr(text, 1, length(text) - 1) FROM b WHERE text <> '')"
        " SELECT 1 FROM sqlite_schema WHERE type = 'trigger'"
        " AND name = '" TRIGGER_PREFIX "' || hex(?1) AND NOT EXISTS"
        " (SELECT 1 FROM b WHERE instr(sql, '" PREFIX_TEST
        "' || quote(text) || ')'))",
        SQL_TEXT(dest), SQL_TEXT(topic));
}

/* No destination has a negative epoch. */
int postbag__prefixes_suspend(struct db *db, int is_suspended)
{
    assert(postbag__in_transaction(db));
    if (!has_table(db))
        return POSTBAG_OK;
    return SQL_RUN(db,
        "UPDATE main.outbox_prefix_rule SET epoch = ~epoch"
        " WHERE (epoch >= 0) = ?1",
        SQL_INT(is_suspended != 0));
}

int postbag__prefixes_follow_epoch(
    struct db *db, const char *dest, int64_t epoch)
{
    if (!has_table(db))
        return POSTBAG_OK;
    int err = SQL_RUN(db,
        "UPDATE outbox_prefix_rule SET epoch = ?2"
        " WHERE dest = ?1 AND epoch = ?2 - 1",
        SQL_TEXT(dest), SQL_INT(epoch));

    return err == POSTBAG_ECORRUPT ? POSTBAG_OK : err;
}
