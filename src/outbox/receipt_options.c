/* SPDX-License-Identifier: MIT */
/* Stores the options that decide which messages need a receipt. */
#include "outbox/receipt_options.h"

#include <string.h>

#include "base/error.h"
#include "db/db.h"
#include "schema/meta_keys.h"
#include "schema/receipt_schema.h"

enum { TOPIC, RECEIPT_TOPICS, RAW_TOPICS, SOURCE, TEXTS };
enum { PROFILE = TEXTS, MQTT_VERSION, RECEIPT_S, WINDOW, IS_CURRENT };

#define MEMBER(name) "json_extract(value, '$." name "'), "

static int read_columns(
    struct stmt *s, struct arena *texts, struct receipt_options *out)
{
    const struct postbag_profile *profile =
        postbag_profile_find(postbag__col_string(s, PROFILE));
    ptrdiff_t at[TEXTS];

    postbag__arena_reset(texts);
    for (int i = 0; i < TEXTS; i++) {
        const char *text = postbag__col_string(s, i);

        at[i] = postbag__arena_add(texts, text, strlen(text));
    }
    if (texts->err != POSTBAG_OK)
        return postbag__fail(&s->db->fault, texts->err, "no memory");
    *out = (struct receipt_options){
        .rules = {.raw_topics = postbag__arena_at(texts, at[RAW_TOPICS]),
            .receipt_topics = postbag__arena_at(texts, at[RECEIPT_TOPICS]),
            .source = postbag__arena_at(texts, at[SOURCE]),
            .profile = profile,
            .mqtt_version = (unsigned)postbag__col_i64(s, MQTT_VERSION)},
        .topic = postbag__arena_at(texts, at[TOPIC]),
        .receipt_s = (uint32_t)postbag__col_i64(s, RECEIPT_S),
        .window = (uint32_t)postbag__col_i64(s, WINDOW)};
    if (profile == NULL || out->receipt_s == 0 || out->window == 0)
        return RECEIPT_OPTIONS_NONE;
    return postbag__col_i64(s, IS_CURRENT) ? RECEIPT_OPTIONS_CURRENT
                                           : RECEIPT_OPTIONS_STALE;
}

int postbag__receipt_options_read(struct db *db, const char *dest,
    struct arena *texts, struct receipt_options *out)
{
    struct stmt s;
    int result = postbag__has_receipts(db);

    if (result != 1)
        return result;
    /* clang-format off */
    result = SQL_SELECT(db, &s,
        "SELECT " MEMBER("receipt_topic") MEMBER("receipt_topics")
        MEMBER("raw_topics") MEMBER("source") MEMBER("profile")
        MEMBER("mqtt_version") MEMBER("receipt_s") MEMBER("receipt_window")
        "min(epoch IS json_extract(value, '$.epoch') AND extra_rows = 0)"
        " FROM outbox_meta JOIN outbox_receipt ON dest = ?1"
        " WHERE key = '" META_RECEIPTS "' || ?1 AND json_valid(value)"
        " GROUP BY dest",
        SQL_TEXT(dest));
    /* clang-format on */
    if (result == 1)
        result = read_columns(&s, texts, out);
    postbag__finish(&s);
    return result;
}

int postbag__receipt_options_write(struct db *db, const char *dest,
    const struct receipt_options *o, int is_current)
{
    return SQL_RUN(db,
        "INSERT INTO outbox_meta SELECT '" META_RECEIPTS "' || ?1, json_object("
        " 'receipt_topic', ?2, 'receipt_topics', ?3, 'raw_topics', ?4,"
        " 'source', ?5, 'profile', ?6, 'mqtt_version', ?7, 'receipt_s', ?8,"
        " 'receipt_window', ?9, 'epoch', iif(?10, epoch, NULL),"
        " 'has_sources', 1)"
        " FROM outbox_dest WHERE name = ?1 ON CONFLICT DO UPDATE"
        " SET value = excluded.value WHERE value IS NOT excluded.value",
        SQL_TEXT(dest), SQL_TEXT(o->topic), SQL_TEXT(o->rules.receipt_topics),
        SQL_TEXT(o->rules.raw_topics), SQL_TEXT(o->rules.source),
        SQL_TEXT(o->rules.profile->name), SQL_INT(o->rules.mqtt_version),
        SQL_INT(o->receipt_s), SQL_INT(o->window), SQL_INT(is_current));
}

int postbag__receipt_options_skip_epoch(
    struct db *db, const char *dest, int64_t epoch)
{
    if (!postbag__has_receipts(db))
        return POSTBAG_OK;
    int err = SQL_RUN(db,
        "UPDATE outbox_meta SET value = json_set(value, '$.epoch', ?2)"
        " WHERE key = '" META_RECEIPTS "' || ?1 AND json_valid(value)"
        " AND NOT EXISTS (SELECT 1 FROM outbox_receipt WHERE dest = ?1"
        "  AND epoch IS NOT json_extract(value, '$.epoch'))",
        SQL_TEXT(dest), SQL_INT(epoch));

    if (err != POSTBAG_OK || postbag__changes(db) == 0)
        return err;
    return SQL_RUN(db, "UPDATE outbox_receipt SET epoch = ?2 WHERE dest = ?1",
        SQL_TEXT(dest), SQL_INT(epoch));
}
