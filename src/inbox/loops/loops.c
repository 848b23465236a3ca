/* SPDX-License-Identifier: MIT */
#include "inbox/loops/loops.h"

#include <string.h>

#include "base/topicfilter.h"
#include "base/utf8.h"
#include "inbox/identity/identity.h"
#include "schema/meta_keys.h"

enum {
    /* In a feedback loop, a handler's message comes back as a command, whose
     * handler puts another message.  Each such command normally counts as 1
     * towards inbox_loop_limit.  It counts as REPEAT_COST if its handler puts the
     * same message that it received. */
    REPEAT_COST = 8,
    ECHOES_MAX = 16384,
    TRIM_EVERY = 256
};

/* An "echo" is a message that one of our handlers has put, and that is expected to
 * come back as a command.  Echoes are recorded in order to detect feedback loops.
 *
 * ECHO_KEY is the key of an echo's record in outbox_meta.  Bind ?1 to the hash of
 * the consumer and the topic, and ?2 to the echo's serial number. */
#define ROUTE_KEY "'" META_ECHO "' || hex(substr(?1, 1, 8))"
#define ECHO_KEY ROUTE_KEY " || printf('%012d', ?2)"
/* An echo's record is a blob with these fields:
 * - the message's id;
 * - the hash of its payload;
 * - a digit that says whether inbox_loop_limit is exceeded;
 * - the serial number of the first echo in its chain.  In a chain, each echo was
 *   put by the handler of the one before. */
#define ECHO_ID "lower(hex(substr(value, 1, 16)))"
#define ECHO_PAYLOAD "substr(value, 17, 32)"
#define ECHO_IS_LOOP "CAST(substr(value, 49, 1) AS INTEGER)"
#define ECHO_CHAIN "CAST(substr(value, 50) AS INTEGER)"
#define SERIAL "CAST(substr(key, -12) AS INTEGER)"
/* The `id` header of a command as hex digits without dashes, to compare with
 * ECHO_ID.  NULL if there is none. */
#define COMMAND_ID \
    "CASE WHEN typeof(headers) = 'text' AND json_valid(headers)" \
    " THEN replace(json_extract(headers, '$.id'), '-', '') END"

static void hash_route(
    const char *consumer, const char *topic, uint8_t out[SHA256_BYTES])
{
    postbag__sha256_pair(consumer, topic, strlen(topic), out);
}

static void hash_column(struct stmt *s, int col, uint8_t out[SHA256_BYTES])
{
    struct sha256 h;
    size_t len;
    const void *bytes = postbag__col_bytes(s, col, &len);

    postbag__sha256_begin(&h);
    postbag__sha256_field(&h, bytes, len);
    postbag__sha256_end(&h, out);
}

/* ---- a command is received --------------------------------------------- */

/* Stores the consumer's loop limit (`budget`) and topic filter in outbox_meta,
 * where record_echoes reads them.  The entry is the limit as 10 digits, followed by
 * the filter.
 *
 * If the entry is new or has changed, this function also deletes the entries of all
 * consumers that have no rows in the inbox. */
int postbag__loops_register(
    struct db *db, const struct consumer *who, uint32_t budget)
{
    int err = SQL_RUN(db,
        "INSERT INTO main.outbox_meta"
        " VALUES ('" META_LOOP_CONSUMER "' || ?1, printf('%010d', ?3) || ?2)"
        " ON CONFLICT(key) DO UPDATE SET value = excluded.value"
        " WHERE value IS NOT excluded.value",
        SQL_TEXT(who->name), SQL_TEXT(who->filter),
        SQL_INT(budget == 0 ? UINT32_MAX : budget));

    if (err != POSTBAG_OK || postbag__changes(db) == 0)
        return err;
    return SQL_RUN(db, "DELETE FROM main.outbox_meta AS m"
                       " WHERE key > '" META_LOOP_CONSUMER "'"
                       " AND key < '" META_LOOP_CONSUMER_END "'"
                       " AND NOT EXISTS (SELECT 1 FROM main.inbox"
                       "  WHERE consumer = substr(m.key, 10))");
}

/* Does this `sequence` attribute carry our own stream id, so that the message is
 * one of ours?  Returns 1, 0 or an error. */
static int is_own_sequence(struct db *db, const char *sequence)
{
    return SQL_FIND(db,
        "SELECT 1 FROM main.outbox_meta WHERE key = '" META_STREAM "'"
        " AND lower(substr(hex(value), 1, 12)) = substr(?1, 1, 12)",
        SQL_TEXT(sequence));
}

/* Warns if many of our own messages come back as commands.  They may be a
 * feedback loop through another thread or program, but they may also be
 * intended.  The two cases look the same, so the messages are not stopped. */
void postbag__loops_note_received(struct echo_counter *counter, struct db *db,
    const struct inbox_config *config, const struct postbag_frame *f)
{
    enum { MANY = 256, PERIOD_S = 600 };
    const char *sequence = postbag__frame_property(f, "sequence");
    char topic[128];
    int64_t now_us;

    if (sequence == NULL || is_own_sequence(db, sequence) != 1)
        return;
    now_us = config->port->mono_us(config->port->ctx);
    if (now_us >= counter->end_us) {
        counter->end_us = now_us + (int64_t)PERIOD_S * 1000000;
        counter->count = 0;
    }
    if (++counter->count != MANY)
        return;
    postbag__printable(topic, sizeof(topic), f->topic);
    postbag__log(&config->log, POSTBAG_LOG_WARNING, POSTBAG_OK,
        "%d of our own messages came back as commands within %d s, the last"
        " on %s: unless that is intended, it is a feedback loop",
        MANY, PERIOD_S, topic);
}

/* ---- finding a command's origin ---------------------------------------- */

/* Finds out whether one of our own handlers put this command, by searching the
 * recorded echoes.  `command` has five columns: consumer, topic, payload, id, and
 * whether the payload contains "specversion". */
static int find_echo(struct db *db, struct stmt *command, struct echo *out)
{
    /* The search normally compares ids.  In two cases the id may not find the echo,
     * so the search also compares payloads:
     * - The command has no id.
     * - The payload is a CloudEvent.  If it was sent with the raw envelope, the
     *   command may have taken its id from inside the payload.  That id can differ
     *   from the one that we recorded when the message was put. */
    int may_match_payload =
        postbag__col_is_null(command, 3) || postbag__col_i64(command, 4);
    uint8_t payload[SHA256_BYTES];
    struct stmt s;

    hash_route(postbag__col_string(command, 0), postbag__col_string(command, 1),
        out->route);
    hash_column(command, 2, payload);
    int found = SQL_SELECT(db, &s,
        "SELECT " SERIAL ", " ECHO_CHAIN ", " ECHO_IS_LOOP ", " ECHO_PAYLOAD
        " FROM main.outbox_meta"
        " WHERE key > " ROUTE_KEY " AND key < " ROUTE_KEY " || ':'"
        " AND (" ECHO_ID " = ?2 OR " ECHO_PAYLOAD " = ?3)"
        " ORDER BY key LIMIT 1",
        SQL_BLOB(out->route, SHA256_BYTES), SQL_COLUMNS(command, 3, 1),
        SQL_BLOB_IF(may_match_payload, payload, SHA256_BYTES));
    if (found == 1) {
        out->serial = postbag__col_i64(&s, 0);
        out->chain = postbag__col_i64(&s, 1);
        out->is_over_budget = postbag__col_i64(&s, 2) != 0;
        (void)postbag__col_copy(&s, 3, out->payload, SHA256_BYTES);
    }
    return postbag__sql_end(&s, found);
}

/* Looks up the echo that was recorded for the command `arrival`, if there is one.
 * Usually the database has no echoes at all.  The EXISTS clause detects that case,
 * so that the command is not hashed in vain. */
int postbag__loops_trace(struct db *db, int64_t arrival, struct echo *out)
{
    struct stmt command;
    int err = SQL_SELECT(db, &command,
        "SELECT consumer, topic, payload, id, instr(payload,"
        " 'specversion') FROM (SELECT consumer, topic, payload,"
        "  " COMMAND_ID " AS id FROM main.inbox WHERE arrival = ?1"
        "  AND EXISTS (SELECT 1 FROM main.outbox_meta"
        "   WHERE key > '" META_ECHO "' AND key < '" META_ECHO_END "'))",
        SQL_INT(arrival));

    memset(out, 0, sizeof(*out));
    if (err == 1)
        err = find_echo(db, &command, out);
    postbag__finish(&command);
    return err;
}

/* ---- recording the messages that a command causes ---------------------- */

int postbag__loops_next_seq(struct db *db, int64_t *out)
{
    return SQL_GET(
        db, "SELECT ifnull(max(seq), 0) + 1 FROM main.outbox", SQL_TO(out));
}

/* Gets the serial number for a new echo (see loops.h for the terms).  Once in
 * every TRIM_EVERY calls, it also deletes old records from outbox_meta:
 * - old echoes;
 * - the counts that spend_budget keeps, for old chains that have no echo left. */
static int next_serial(struct db *db, int64_t *out)
{
    int err = SQL_RUN(db,
        "INSERT INTO main.outbox_meta VALUES ('" META_ECHO_SERIAL "', 1)"
        " ON CONFLICT(key) DO UPDATE SET value = value + 1"
        " RETURNING value",
        SQL_TO(out));

    if (err != POSTBAG_OK || *out % TRIM_EVERY != 0)
        return err;
    return SQL_RUN(db,
        "DELETE FROM main.outbox_meta WHERE key > '" META_ECHO_CHAIN "'"
        " AND key < '" META_ECHO_END "' AND " SERIAL " <= ?1"
        " AND (key > '" META_ECHO "' OR " SERIAL " NOT IN (SELECT " ECHO_CHAIN
        "  FROM main.outbox_meta"
        " WHERE key > '" META_ECHO "' AND key < '" META_ECHO_END "'))",
        SQL_INT(*out - ECHOES_MAX));
}

/* Counts one more step of a possible feedback loop.  In this step, the handler of
 * the command `cause` has put the message `effect`.  Sets *spent to the loop's new
 * count, which the caller compares with the loop limit. */
static int spend_budget(struct db *db, const struct echo *cause,
    const struct echo *effect, int64_t *spent)
{
    int is_repeat = memcmp(cause->route, effect->route, SHA256_BYTES) == 0 &&
                    memcmp(cause->payload, effect->payload, SHA256_BYTES) == 0;

    return SQL_RUN(db,
        "INSERT INTO main.outbox_meta"
        " VALUES (printf('" META_ECHO_CHAIN "%012d', ?1), ?2)"
        " ON CONFLICT(key) DO UPDATE SET value = value + ?2"
        " RETURNING value",
        SQL_INT(cause->chain), SQL_INT(is_repeat ? REPEAT_COST : 1),
        SQL_TO(spent));
}

/* The columns of the query in record_echoes.  Each result row pairs a consumer with
 * a message. */
enum { CONSUMER, FILTER, BUDGET, TOPIC, MESSAGE_ID, PAYLOAD };

/* Records an echo: a message that a handler has put, and that is expected to come
 * back as a command.  `pair` holds the message and the consumer that will receive
 * it.  `cause` is the command that the handler was handling.
 *
 * If `cause` came back in the same way, we may be in a feedback loop.  The
 * function then counts `cause` towards inbox_loop_limit, and sets *spent to the
 * loop's count so far.
 *
 * A handler may put many messages, but its command must be counted only once.  So
 * set *spent to 0 before the first call for a `cause`, and pass the same variable
 * in the further calls. */
static int record_echo(
    struct db *db, struct stmt *pair, const struct echo *cause, int64_t *spent)
{
    struct echo e = {0};
    int err = next_serial(db, &e.serial);

    hash_route(postbag__col_string(pair, CONSUMER),
        postbag__col_string(pair, TOPIC), e.route);
    hash_column(pair, PAYLOAD, e.payload);
    if (err == POSTBAG_OK && cause->serial != 0 && *spent == 0)
        err = spend_budget(db, cause, &e, spent);
    if (err != POSTBAG_OK)
        return err;
    return SQL_RUN(db,
        "REPLACE INTO main.outbox_meta VALUES (" ECHO_KEY ","
        " CAST(?3 || ?4 || ?5 || ?6 AS BLOB))",
        SQL_BLOB(e.route, SHA256_BYTES), SQL_INT(e.serial),
        SQL_COLUMNS(pair, MESSAGE_ID, 1), SQL_BLOB(e.payload, SHA256_BYTES),
        SQL_INT(*spent > postbag__col_i64(pair, BUDGET)),
        SQL_INT(cause->serial != 0 ? cause->chain : e.serial));
}

/* Records an echo for each message that will come back as a command.  Only messages
 * with a seq of at least first_seq are examined.  A message gets one echo for each
 * consumer whose filter matches its topic. */
static int record_echoes(
    struct db *db, const struct echo *cause, int64_t first_seq)
{
    int64_t spent = 0;
    struct stmt pair;
    int err = SQL_SELECT(db, &pair,
        "SELECT substr(m.key, 10), substr(m.value, 11),"
        " CAST(substr(m.value, 1, 10) AS INTEGER), o.topic, o.id,"
        " o.payload FROM main.outbox AS o CROSS JOIN main.outbox_meta m"
        " WHERE o.seq >= ?1"
        " AND m.key > '" META_LOOP_CONSUMER "'"
        " AND m.key < '" META_LOOP_CONSUMER_END "'",
        SQL_INT(first_seq));

    for (; err == 1; err = postbag__row(&pair)) {
        const char *filter = postbag__col_string(&pair, FILTER);

        if (!postbag__filter_is_valid(filter) ||
            !postbag__filter_matches(filter, postbag__col_string(&pair, TOPIC)))
            continue;
        err = record_echo(db, &pair, cause, &spent);
        if (err != POSTBAG_OK)
            break;
    }
    postbag__finish(&pair);
    return err;
}

int postbag__loops_note_finished(
    struct db *db, const struct echo *cause, int64_t first_seq)
{
    int err = first_seq == 0 ? POSTBAG_OK : record_echoes(db, cause, first_seq);

    if (err != POSTBAG_OK || cause->serial == 0)
        return err;
    return SQL_RUN(db, "DELETE FROM main.outbox_meta WHERE key = " ECHO_KEY,
        SQL_BLOB(cause->route, SHA256_BYTES), SQL_INT(cause->serial));
}
