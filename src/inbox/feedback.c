/* SPDX-License-Identifier: MIT */
/* See feedback.h. */
#include "inbox/feedback.h"

#include <string.h>

#include "base/topicfilter.h"

enum statement {
    REGISTER,
    UNREGISTER,
    IS_OWN,
    COMMAND,
    ECHOES,
    NEXT_SEQ,
    CAUSED,
    NEXT_SERIAL,
    SPEND,
    EXPECT,
    FORGET,
    TRIM
};

#define CONSUMERS "key > 'consumer:' AND key < 'consumer;'"
/* ?1 is the route, ?2 the serial number. */
#define ROUTE_KEY "'echo:' || hex(substr(?1, 1, 8))"
#define ECHO_KEY ROUTE_KEY " || printf('%012d', ?2)"
/* An echo is a blob of fixed fields: the message's id, the hash of its payload,
 * and as digits the loop flag and the chain. */
#define ECHO_ID "lower(hex(substr(value, 1, 16)))"
#define ECHO_PAYLOAD "substr(value, 17, 32)"
#define ECHO_IS_LOOP "CAST(substr(value, 49, 1) AS INTEGER)"
#define ECHO_CHAIN "CAST(substr(value, 50) AS INTEGER)"
#define SERIAL "CAST(substr(key, -12) AS INTEGER)"
/* Of a command: its id attribute in the form of ECHO_ID, or NULL. */
#define COMMAND_ID \
    "CASE WHEN typeof(headers) = 'text' AND json_valid(headers)" \
    " THEN replace(json_extract(headers, '$.id'), '-', '') END"

static const char *const sql[FEEDBACK_STATEMENTS] = {
    /* The value is the budget (10 digits) and the filter. */
    [REGISTER] = "INSERT INTO main.outbox_meta"
                 " VALUES ('consumer:' || ?1, printf('%010d', ?3) || ?2)"
                 " ON CONFLICT(key) DO UPDATE SET value = excluded.value"
                 " WHERE value IS NOT excluded.value",
    [UNREGISTER] = "DELETE FROM main.outbox_meta AS m WHERE " CONSUMERS
                   " AND NOT EXISTS (SELECT 1 FROM main.inbox"
                   "  WHERE consumer = substr(m.key, 10))",
    [IS_OWN] = "SELECT 1 FROM main.outbox_meta WHERE key = 'stream'"
               " AND lower(substr(hex(value), 1, 12)) = substr(?1, 1, 12)",
    [COMMAND] = "SELECT consumer, topic, payload, id, instr(payload,"
                " 'specversion') FROM (SELECT consumer, topic, payload,"
                "  " COMMAND_ID " AS id FROM main.inbox WHERE arrival = ?1"
                "  AND EXISTS (SELECT 1 FROM main.outbox_meta"
                "   WHERE key > 'echo:' AND key < 'echo;'))",
    [ECHOES] = "SELECT " SERIAL ", " ECHO_CHAIN ", " ECHO_IS_LOOP
               ", " ECHO_PAYLOAD " FROM main.outbox_meta"
               " WHERE key > " ROUTE_KEY " AND key < " ROUTE_KEY " || ':'"
               " AND (" ECHO_ID " = ?2 OR " ECHO_PAYLOAD " = ?3)"
               " ORDER BY key LIMIT 1",
    [NEXT_SEQ] = "SELECT ifnull(max(seq), 0) + 1 FROM main.outbox",
    [CAUSED] = "SELECT substr(m.key, 10), substr(m.value, 11),"
               " CAST(substr(m.value, 1, 10) AS INTEGER), o.topic, o.id,"
               " o.payload FROM main.outbox AS o CROSS JOIN main.outbox_meta m"
               " WHERE o.seq >= ?1"
               " AND m.key > 'consumer:' AND m.key < 'consumer;'",
    [NEXT_SERIAL] = "INSERT INTO main.outbox_meta VALUES ('echo', 1)"
                    " ON CONFLICT(key) DO UPDATE SET value = value + 1"
                    " RETURNING value",
    [SPEND] = "INSERT INTO main.outbox_meta"
              " VALUES (printf('echo#%012d', ?1), ?2)"
              " ON CONFLICT(key) DO UPDATE SET value = value + ?2"
              " RETURNING value",
    [EXPECT] = "REPLACE INTO main.outbox_meta VALUES (" ECHO_KEY ","
               " CAST(?3 || ?4 || ?5 || ?6 AS BLOB))",
    [FORGET] = "DELETE FROM main.outbox_meta WHERE key = " ECHO_KEY,
    /* Old echoes, and the chains that no echo belongs to. */
    [TRIM] = "DELETE FROM main.outbox_meta WHERE key > 'echo#'"
             " AND key < 'echo;' AND " SERIAL " <= ?1"
             " AND (key > 'echo:' OR " SERIAL " NOT IN (SELECT " ECHO_CHAIN
             "  FROM main.outbox_meta WHERE key > 'echo:' AND key < 'echo;'))",
};

enum { TRIM_EVERY = 256 };

void postbag__feedback_close(struct feedback *f)
{
    for (size_t i = 0; i < FEEDBACK_STATEMENTS; i++)
        postbag__finish(&f->stmts[i]);
}

/* Most programs never need most of the statements. */
static int use(struct feedback *f, enum statement which, struct stmt **out)
{
    *out = &f->stmts[which];
    if ((*out)->handle != NULL)
        return POSTBAG_OK;
    return postbag__prepare(f->db, *out, sql[which]);
}

/* Run a statement whose result is one number. */
static int get(struct stmt *s, int64_t *out)
{
    int err = postbag__only_row(s);

    if (err != POSTBAG_OK)
        return err;
    *out = postbag__col_i64(s, 0);
    return postbag__run(s);
}

int postbag__feedback_register(
    struct feedback *f, const struct consumer *who, uint32_t budget)
{
    struct stmt *s;
    int err = use(f, REGISTER, &s);

    if (err != POSTBAG_OK)
        return err;
    postbag__bind_text(s, 1, who->name);
    postbag__bind_text(s, 2, who->filter);
    postbag__bind_i64(s, 3, budget == 0 ? UINT32_MAX : budget);
    err = postbag__run(s);
    if (err != POSTBAG_OK || postbag__changes(f->db) == 0)
        return err;
    err = use(f, UNREGISTER, &s);
    return err == POSTBAG_OK ? postbag__run(s) : err;
}

static void hash_route(
    const char *consumer, const char *topic, uint8_t out[SHA256_BYTES])
{
    struct sha256 h;

    postbag__sha256_begin(&h);
    postbag__sha256_field(&h, consumer, strlen(consumer));
    postbag__sha256_field(&h, topic, strlen(topic));
    postbag__sha256_end(&h, out);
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

/* ---- a command comes back ---------------------------------------------- */

int postbag__feedback_is_own(struct feedback *f, const char *sequence)
{
    struct stmt *s;
    int err = use(f, IS_OWN, &s);

    if (err != POSTBAG_OK)
        return err;
    postbag__bind_text(s, 1, sequence);
    return postbag__has_row(s);
}

static int find_echo(struct feedback *f, struct stmt *command, struct echo *out)
{
    uint8_t payload[SHA256_BYTES];
    struct stmt *s;
    int err = use(f, ECHOES, &s);

    if (err != POSTBAG_OK)
        return err;
    hash_route(postbag__col_string(command, 0), postbag__col_string(command, 1),
        out->route);
    hash_column(command, 2, payload);
    postbag__bind_blob(s, 1, out->route, SHA256_BYTES);
    postbag__bind_column(s, 2, command, 3);
    /* The raw envelope sends no id, but its payload may be an event with one.
     * Otherwise a command with another id is not ours. */
    if (postbag__col_is_null(command, 3) || postbag__col_i64(command, 4))
        postbag__bind_blob(s, 3, payload, SHA256_BYTES);
    else
        postbag__bind_null(s, 3);
    err = postbag__row(s);
    if (err == 1) {
        size_t len;
        const void *hash = postbag__col_bytes(s, 3, &len);

        out->serial = postbag__col_i64(s, 0);
        out->chain = postbag__col_i64(s, 1);
        out->is_loop = postbag__col_i64(s, 2) != 0;
        if (len == SHA256_BYTES)
            memcpy(out->payload, hash, len);
        err = POSTBAG_OK;
    }
    postbag__reset(s);
    return err;
}

int postbag__feedback_trace(
    struct feedback *f, int64_t arrival, struct echo *out)
{
    struct stmt *command;
    int err = use(f, COMMAND, &command);

    memset(out, 0, sizeof(*out));
    if (err != POSTBAG_OK)
        return err;
    postbag__bind_i64(command, 1, arrival);
    err = postbag__row(command);
    if (err == 1)
        err = find_echo(f, command, out);
    postbag__reset(command);
    return err;
}

/* ---- a command causes messages ----------------------------------------- */

int postbag__feedback_next_seq(struct feedback *f, int64_t *out)
{
    struct stmt *s;
    int err = use(f, NEXT_SEQ, &s);

    return err == POSTBAG_OK ? get(s, out) : err;
}

static int next_serial(struct feedback *f, int64_t *out)
{
    struct stmt *s;
    int err = use(f, NEXT_SERIAL, &s);

    if (err == POSTBAG_OK)
        err = get(s, out);
    if (err != POSTBAG_OK || *out % TRIM_EVERY != 0)
        return err;
    err = use(f, TRIM, &s);
    if (err != POSTBAG_OK)
        return err;
    postbag__bind_i64(s, 1, *out - FEEDBACK_ECHOES_MAX);
    return postbag__run(s);
}

/* *spent: all that the chain has used by now. */
static int spend(struct feedback *f, const struct echo *cause,
    const struct echo *effect, int64_t *spent)
{
    int is_repeat = memcmp(cause->route, effect->route, SHA256_BYTES) == 0 &&
                    memcmp(cause->payload, effect->payload, SHA256_BYTES) == 0;
    struct stmt *s;
    int err = use(f, SPEND, &s);

    if (err != POSTBAG_OK)
        return err;
    postbag__bind_i64(s, 1, cause->chain);
    postbag__bind_i64(s, 2, is_repeat ? FEEDBACK_REPEAT_COST : 1);
    return get(s, spent);
}

/* For the row of CAUSED.  A command is charged once, however much it puts. */
static int expect(struct feedback *f, struct stmt *caused,
    const struct echo *cause, int64_t *spent)
{
    struct echo e;
    struct stmt *s;
    int err = next_serial(f, &e.serial);

    hash_route(postbag__col_string(caused, 0), postbag__col_string(caused, 3),
        e.route);
    hash_column(caused, 5, e.payload);
    if (err == POSTBAG_OK && cause->serial != 0 && *spent == 0)
        err = spend(f, cause, &e, spent);
    if (err == POSTBAG_OK)
        err = use(f, EXPECT, &s);
    if (err != POSTBAG_OK)
        return err;
    postbag__bind_blob(s, 1, e.route, SHA256_BYTES);
    postbag__bind_i64(s, 2, e.serial);
    postbag__bind_column(s, 3, caused, 4);
    postbag__bind_blob(s, 4, e.payload, SHA256_BYTES);
    postbag__bind_i64(s, 5, *spent > postbag__col_i64(caused, 2));
    postbag__bind_i64(s, 6, cause->serial != 0 ? cause->chain : e.serial);
    return postbag__run(s);
}

static int expect_all(
    struct feedback *f, const struct echo *cause, int64_t first_seq)
{
    int64_t spent = 0;
    struct stmt *caused;
    int err = use(f, CAUSED, &caused);

    if (err != POSTBAG_OK)
        return err;
    postbag__bind_i64(caused, 1, first_seq);
    while ((err = postbag__row(caused)) == 1) {
        const char *filter = postbag__col_string(caused, 1);

        if (!postbag__filter_is_valid(filter) ||
            !postbag__filter_matches(filter, postbag__col_string(caused, 3)))
            continue;
        err = expect(f, caused, cause, &spent);
        if (err != POSTBAG_OK)
            break;
    }
    postbag__reset(caused);
    return err;
}

int postbag__feedback_note(
    struct feedback *f, const struct echo *cause, int64_t first_seq)
{
    struct stmt *s;
    int err = first_seq == 0 ? POSTBAG_OK : expect_all(f, cause, first_seq);

    if (err != POSTBAG_OK || cause->serial == 0)
        return err;
    err = use(f, FORGET, &s);
    if (err != POSTBAG_OK)
        return err;
    postbag__bind_blob(s, 1, cause->route, SHA256_BYTES);
    postbag__bind_i64(s, 2, cause->serial);
    return postbag__run(s);
}
