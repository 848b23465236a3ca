/* SPDX-License-Identifier: MIT */
/*
 * See newest.h; docs/database-format.md describes the records of the way out.
 * One of the way in has hashes of consumer and topic as key, and the arrival.
 *
 * A record is useless once no row that old is left.  Each write deletes such
 * records among its next neighbours, which the hash picks at random.
 */
#include "forward/newest.h"

#include "common/hash.h"

#define OUT_PREFIX "retain/"
#define IN_PREFIX "retain-in/"
#define OUT_KEY "printf('" OUT_PREFIX "%016x', ?1)"
#define OUT_END "'" OUT_PREFIX "g'"
#define IN_KEY "printf('" IN_PREFIX "%016x%016x', ?1, ?2)"
#define IN_END "printf('" IN_PREFIX "%016xg', ?1)"
#define UPSERT(key, value) \
    "INSERT INTO outbox_meta VALUES (" key ", " value ")" \
    " ON CONFLICT DO UPDATE SET value = excluded.value"
#define DELETE_AFTER(key, end) \
    "DELETE FROM outbox_meta WHERE key IN (SELECT key FROM outbox_meta" \
    " WHERE key > " key " AND key < " end " ORDER BY key LIMIT 4)"

static int64_t hash_of(const char *text)
{
    return (int64_t)hash_text(HASH_START, text);
}

static int note_out(struct store *s, const struct retained *local,
    int64_t remote, struct carrier by)
{
    int result = store_query(
        s, NULL, UPSERT(OUT_KEY, "?2"), "ii", remote, LANES * by.seq + by.lane);

    if (result >= 0)
        result = store_query(s, NULL,
            DELETE_AFTER(OUT_KEY,
                OUT_END) " AND value / 4 < (SELECT min(seq) FROM outbox)"
                         " AND NOT EXISTS (SELECT 1 FROM outbox_dest d"
                         " CROSS JOIN outbox_held h"
                         " WHERE h.dest = d.name AND h.seq <= value / 4)",
            "i", remote);
    if (result >= 0)
        result = store_query(s, NULL,
            "UPDATE outbox_meta SET value ="
            " (SELECT ifnull(max(arrival), 0) + 1 FROM inbox)"
            " WHERE key = " IN_KEY " AND NOT EXISTS (SELECT 1 FROM inbox"
            " WHERE arrival = value AND state = 'due' AND attempts = 0)",
            "ii", hash_of(local->route->consumer), hash_of(local->topic));
    return result;
}

static int note_in(struct store *s, const struct retained *local,
    int64_t remote, int64_t arrival)
{
    const char *consumer = local->route->consumer;
    int result = store_query(s, NULL, UPSERT(IN_KEY, "?3"), "iii",
        hash_of(consumer), hash_of(local->topic), arrival);

    if (result >= 0)
        result = store_query(s, NULL,
            DELETE_AFTER(
                IN_KEY, IN_END) " AND NOT EXISTS (SELECT 1 FROM inbox WHERE "
                                "consumer = ?3"
                                " AND state IN ('due', 'deferred') AND arrival "
                                "<= value)"
                                " AND NOT EXISTS (SELECT 1 FROM inbox WHERE "
                                "consumer = ?3"
                                " AND state = 'dead' AND arrival <= value)",
            "iit", hash_of(consumer), hash_of(local->topic), consumer);
    if (result >= 0)
        result = store_query(s, NULL,
            "UPDATE outbox_meta SET value = value % 4"
            " + 4 * (SELECT ifnull(max(seq), 0) + 1 FROM outbox)"
            " WHERE key = " OUT_KEY,
            "i", remote);
    return result;
}

int newest_note(struct store *s, const struct retained *local,
    const char *remote_topic, struct carrier by)
{
    int64_t remote = hash_of(remote_topic);
    int result = by.arrival != 0 ? note_in(s, local, remote, by.arrival)
                                 : note_out(s, local, remote, by);

    return result < 0 ? result : POSTBAG_OK;
}

/* A first attempt is in order, unless the row was requeued after the newest. */
int newest_has_overtaken(struct store *s, const struct retained *local,
    int64_t arrival, int is_retry)
{
    return store_query(s, NULL,
        "SELECT 1 FROM outbox_meta AS m WHERE m.key = " IN_KEY
        " AND m.value > ?3 AND (?4 OR NOT EXISTS"
        " (SELECT 1 FROM inbox WHERE arrival = m.value AND state = 'due'"
        " AND topic = ?5))",
        "iiiit", hash_of(local->route->consumer), hash_of(local->topic),
        arrival, (int64_t)is_retry, local->topic);
}

int newest_prune(struct store *s)
{
    int result = retained_prune(s, OUT_PREFIX);

    return result < 0 ? result : retained_prune(s, IN_PREFIX);
}
