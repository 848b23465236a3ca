/* SPDX-License-Identifier: MIT */
/*
 * Turns the rules of a broker profile into a trigger.  The limits are literals in
 * the trigger's SQL, because looking them up for every put would cost more than the
 * check itself.  Each destination has its own trigger, so a row is checked only
 * against the rules of the destinations that it goes to.
 */
#include "outbox/profile_store.h"

#include <stdarg.h>
#include <stdio.h>
#include <string.h>

#include "base/error.h"

/* ---- the trigger ---- */

/* A buffer in which SQL is built.  It is large enough for a trigger with all of a
 * profile's rules.  If the SQL were cut off, it would fail to compile. */
struct sql {
    char text[3072];
    size_t len;
};

#if defined(__GNUC__)
__attribute__((format(printf, 2, 3)))
#endif
static void
add(struct sql *s, const char *format, ...)
{
    size_t room = sizeof(s->text) - s->len;
    va_list args;
    int len;

    va_start(args, format);
    len = vsnprintf(s->text + s->len, room, format, args);
    va_end(args);
    if (len > 0)
        s->len += (size_t)len < room ? (size_t)len : room - 1;
}

/* A trigger's name is this prefix, followed by the destination's name in hex.  Hex
 * is needed because SQLite ignores case in trigger names.  The destinations "a" and
 * "A" would otherwise get the same trigger name. */
#define TRIGGER_PREFIX "outbox_profile_"

static void add_name(struct sql *s, const char *dest)
{
    add(s, TRIGGER_PREFIX);
    for (; *dest != '\0'; dest++)
        add(s, "%02X", (unsigned)(unsigned char)*dest);
}

/* Appends a WHEN clause for each of the profile's rules on topics.  SQLite's RAISE
 * accepts only a literal, so each error text is formatted here. */
static void add_topic_rules(struct sql *s, const struct postbag_profile *p)
{
    const char *at = p->topic_prefixes;

    if (p->max_topic != 0)
        add(s,
            "  WHEN length(CAST(part AS BLOB)) > %lu THEN RAISE(ABORT,"
            " 'postbag: profile %s: topic has more than %lu bytes')",
            (unsigned long)p->max_topic, p->name, (unsigned long)p->max_topic);
    if (p->max_slashes != 0)
        add(s,
            "  WHEN length(part) - length(replace(part, '/', '')) > %lu"
            " THEN RAISE(ABORT,"
            " 'postbag: profile %s: topic has more than %lu slashes')",
            (unsigned long)p->max_slashes, p->name,
            (unsigned long)p->max_slashes);
    if (p->topic_prefixes == NULL)
        return;
    add(s, "  WHEN 1");
    for (size_t len; (len = strcspn(at, ",")) > 0; at += len + (at[len] == ','))
        add(s, " AND substr(NEW.topic, 1, %zu) <> '%.*s'", len, (int)len, at);
    add(s,
        " THEN RAISE(ABORT,"
        " 'postbag: profile %s: topic must begin with one of %s')",
        p->name, p->topic_prefixes);
}

static void add_size_rule(struct sql *s, const struct postbag_profile *p,
    const char *what, uint32_t limit, const char *condition)
{
    if (limit != 0)
        add(s,
            "  WHEN bytes > %lu%s THEN RAISE(ABORT, 'postbag: profile %s:"
            " %s is larger than %lu bytes, a packet of %lu less the envelope')",
            (unsigned long)limit - POSTBAG__ENVELOPE_BYTES, condition, p->name,
            what, (unsigned long)limit - POSTBAG__ENVELOPE_BYTES,
            (unsigned long)limit);
}

/* Appends the SQL for the column `part`, which is the part of the topic that
 * the profile's limits apply to.  If the topic starts with the prefix
 * p->uncounted, that prefix and the next level are left out.  counted() in
 * profile.c computes the same part in C. */
static void add_part(struct sql *s, const struct postbag_profile *p)
{
    if (p->uncounted == NULL)
        add(s, "NEW.topic AS part");
    else
        add(s,
            "iif(substr(NEW.topic, 1, %zu) = '%s',"
            " substr(NEW.topic,"
            "  %zu + instr(substr(NEW.topic, %zu), '/')), NEW.topic) AS part",
            strlen(p->uncounted), p->uncounted, strlen(p->uncounted) + 1,
            strlen(p->uncounted) + 1);
}

/* Returns an SQL expression for the payload's size as it is sent.  Without MQTT 5,
 * the message is wrapped in JSON, where a binary payload is encoded as base64. */
static const char *payload_bytes(const struct postbag_profile *p)
{
    return p->no_mqtt5 ? "iif(typeof(NEW.payload) = 'blob',"
                         " (length(NEW.payload) + 2) / 3 * 4,"
                         " length(CAST(NEW.payload AS BLOB)))"
                       : "length(CAST(NEW.payload AS BLOB))";
}

/* Builds in `s` the CREATE TRIGGER statement that enforces the profile.  Leaves `s`
 * empty if the profile has no rule that a put can break. */
static void write_trigger(
    struct sql *s, const char *dest, const struct postbag_profile *p)
{
    struct sql name = {.len = 0};
    struct sql rules = {.len = 0};
    struct sql part = {.len = 0};

    *s = (struct sql){.len = 0};
    add_topic_rules(&rules, p);
    add_size_rule(&rules, p, "message", p->max_packet, "");
    add_size_rule(
        &rules, p, "retained message", p->max_retained, " AND NEW.retain <> 0");
    if (rules.len == 0)
        return;
    add_name(&name, dest);
    add_part(&part, p);
    add(s,
        "CREATE TRIGGER %s BEFORE INSERT ON outbox"
        " WHEN NEW.dest IS NULL OR NEW.dest = '%s' BEGIN"
        " SELECT CASE%s  END"
        " FROM (SELECT %s,"
        " length(CAST(NEW.topic AS BLOB)) + %s"
        " + ifnull(length(CAST(NEW.key AS BLOB)), 0)"
        " + ifnull(length(CAST(NEW.type AS BLOB)), 0)"
        " + ifnull(length(CAST(NEW.content_type AS BLOB)), 0)"
        " + ifnull(length(CAST(NEW.headers AS BLOB)), 0) AS bytes);"
        " END",
        name.text, dest, rules.text, part.text, payload_bytes(p));
}

/* ---- finding a profile ---- */

int postbag__profile_named(const char *name, const struct postbag_profile **out,
    struct postbag_fault *why)
{
    *out = postbag_profile_find(name);
    if (*out != NULL)
        return POSTBAG_OK;
    return postbag__fail(why, POSTBAG_EINVAL,
        "there is no profile %s; there are " POSTBAG_PROFILES, name);
}

int postbag__profile_read(
    struct db *db, const char *dest, const struct postbag_profile **out)
{
    struct stmt s;
    int err = SQL_SELECT(db, &s,
        "SELECT ifnull(profile, 'any') FROM outbox_dest WHERE name = ?1",
        SQL_TEXT(dest));

    if (err == 0)
        err = postbag__fail(&db->fault, POSTBAG_ENOTFOUND,
            "there is no destination of that name");
    else if (err == 1)
        err =
            postbag__profile_named(postbag__col_string(&s, 0), out, &db->fault);
    postbag__finish(&s);
    return err;
}

/* ---- setting a profile ---- */

/* Returns 1 if the database already has this profile name and exactly this trigger.
 * Comparing the name is not enough, because another version of the library may have
 * written the trigger, with other limits for the same profile. */
static int is_set(struct db *db, const char *dest, const char *name,
    const struct sql *trigger)
{
    int64_t is_same = 0;
    int found = SQL_FIND(db,
        "SELECT profile IS ?2 AND ifnull((SELECT sql FROM sqlite_schema"
        "  WHERE type = 'trigger'"
        "   AND name = '" TRIGGER_PREFIX "' || hex(?1)), '')"
        " = ?3 FROM outbox_dest WHERE name = ?1",
        SQL_TEXT(dest), SQL_TEXT(name), SQL_TEXT(trigger->text),
        SQL_TO(&is_same));

    if (found == 0)
        return postbag__fail(&db->fault, POSTBAG_ENOTFOUND,
            "there is no destination of that name");
    return found == 1 ? is_same != 0 : found;
}

int postbag__profile_forget(struct db *db, const char *dest)
{
    struct sql drop = {.len = 0};

    add(&drop, "DROP TRIGGER IF EXISTS ");
    add_name(&drop, dest);
    return postbag__exec(db, drop.text);
}

int postbag__profile_set(
    struct db *db, const char *dest, const struct postbag_profile *p)
{
    struct sql trigger;
    int err;

    if (strlen(dest) > 64 || strpbrk(dest, "'\"") != NULL)
        return postbag__fail(&db->fault, POSTBAG_EINVAL,
            "a destination with a profile needs a name of at most 64 bytes, "
            "without quotes");
    write_trigger(&trigger, dest, p);
    err = is_set(db, dest, p->name, &trigger);
    if (err != 0)
        return err < 0 ? err : POSTBAG_OK;
    err = postbag__begin(db, DB_FULL);
    if (err != POSTBAG_OK)
        return err;
    err = SQL_RUN(db, "UPDATE outbox_dest SET profile = ?2 WHERE name = ?1",
        SQL_TEXT(dest), SQL_TEXT(p->name));
    if (err == POSTBAG_OK)
        err = postbag__profile_forget(db, dest);
    if (err == POSTBAG_OK && trigger.text[0] != '\0')
        err = postbag__exec(db, trigger.text);
    return postbag__db_end(db, err);
}
