/* SPDX-License-Identifier: MIT */
/* See own_time.h. */
#include "outbox/own_time.h"

#include <string.h>

#include "base/rfc3339.h"
#include "base/topicfilter.h"
#include "outbox/row.h"
#include "outbox/wire_form.h"
#include "schema/meta_keys.h"

/* It stands for every topic, even for one that begins with $. */
static const char all_topics[] = "#";

int postbag__own_time_read(
    struct db *db, const char *headers, int64_t *wall_ms_out)
{
    int found = OWN_TIME_NONE;
    struct stmt s;

    /* Most headers need no parsing.  A backslash can be an escape in a name. */
    if (headers == NULL ||
        (strstr(headers, "time") == NULL && strchr(headers, '\\') == NULL) ||
        postbag__is_forwarded(&(struct row){.headers = headers}))
        return OWN_TIME_NONE;
    int err = SQL_SELECT(db, &s,
        "SELECT CAST(atom AS TEXT) FROM json_each(postbag_json(?1))"
        " WHERE key = 'time' AND atom NOT NULL",
        SQL_TEXT(headers));

    for (; err == 1; err = postbag__row(&s)) {
        int is_good = postbag__iso8601_read_zoned(
            postbag__col_string(&s, 0), wall_ms_out);

        found = is_good && found != OWN_TIME_BAD ? OWN_TIME_GOOD : OWN_TIME_BAD;
    }
    postbag__finish(&s);
    return err < 0 ? err : found;
}

const char *postbag__own_time_free_topics(
    const char *envelope, const char *raw_topics)
{
    if (envelope != NULL && strcmp(envelope, "cloudevents") != 0)
        return all_topics;
    return raw_topics == NULL ? "" : raw_topics;
}

int postbag__own_time_store_free_topics(
    struct db *db, const char *dest, const struct postbag_config *config)
{
    const char *filters =
        postbag__own_time_free_topics(config->envelope, config->raw_topics);

    if (filters[0] == '\0')
        return SQL_RUN(db,
            "DELETE FROM outbox_meta WHERE key = '" META_FREE_TIME "' || ?1",
            SQL_TEXT(dest));
    return SQL_RUN(db,
        "INSERT INTO outbox_meta VALUES ('" META_FREE_TIME "' || ?1, ?2)"
        " ON CONFLICT DO UPDATE SET value = ?2 WHERE value IS NOT ?2",
        SQL_TEXT(dest), SQL_TEXT(filters));
}

int postbag__own_time_is_free(const char *filters, const char *topic)
{
    return strcmp(filters, all_topics) == 0 ||
           postbag__filters_match(filters, topic);
}

int postbag__own_time_is_stored_as_free(
    struct db *db, const char *dest, const char *topic)
{
    struct stmt s;
    int is_free = 1;
    int err = SQL_SELECT(db, &s,
        "SELECT ifnull(value, '') FROM outbox_dest LEFT JOIN outbox_meta"
        " ON key = '" META_FREE_TIME "' || name WHERE name = ifnull(?1, name)",
        SQL_TEXT(dest));

    for (; err == 1; err = postbag__row(&s))
        is_free &= postbag__own_time_is_free(postbag__col_string(&s, 0), topic);
    postbag__finish(&s);
    return err < 0 ? err : is_free;
}
