/* SPDX-License-Identifier: MIT */
/*
 * Checks each row for values that no writer may store.
 *
 * In the lists below, each entry has a column name and an SQL condition.  The
 * condition is true if the column's value is invalid.  For messages, the
 * invalid values are those that the trigger outbox_check refuses.  Each list is
 * checked in one scan of its table.  Only a row's first invalid column is
 * reported.
 *
 * Wrong types and forbidden NULLs are left to SQLite's integrity check.
 */
#include "recovery/verify_values.h"

#include <stdio.h>
#include <string.h>

#include "db/db_json5.h"
#include "outbox/lost_store.h"
#include "schema/meta_keys.h"

struct never {
    const char *column;
    const char *when;
};

#define NOT_16(column) "length(" column ") <> 16"
/* True if the columns `boot` (a boot id) and `ms` (a time since that boot) are
 * invalid: `boot` is not 16 bytes long, or only one of the two is NULL. */
#define NO_MOMENT(boot, ms) \
    NOT_16(boot) " OR (" boot " IS NULL) <> (" ms " IS NULL)"
#define NO_NUMBER(column, least) \
    "typeof(" column ") NOT IN ('integer', 'null') OR " column " < " least
#define NO_BYTES(column) "typeof(" column ") NOT IN ('text', 'blob')"
#define HAS_CONTROL(column) \
    column " GLOB " POSTBAG__CONTROL_PATTERN " OR instr(" column ", char(0))"

static const struct never dest[] = {
    {"name", "name GLOB '*[^-A-Za-z0-9_.]*'"
             " OR length(name) NOT BETWEEN 1 AND 64"},
    {"epoch", "epoch < 0"},
    {"owner", NOT_16("owner")},
    {"boot",
        NO_MOMENT("boot", "lease_until") " OR owner NOT NULL AND boot IS NULL"},
    {"lease_until", "lease_until < 0"},
    {"first_seq", "first_seq NOT BETWEEN 1 AND 1 + " POSTBAG__LAST_SEQ},
    {"archived", "archived NOT BETWEEN 0 AND " POSTBAG__LAST_SEQ},
    {"paused", "paused NOT IN (0, 1)"},
};

static const struct never cursor[] = {
    /* sent_hi is the highest seq that a relay has reserved for sending.  A relay
     * reserves up to two windows of 1000 seqs in advance, so sent_hi may exceed the
     * newest seq by 2000. */
    {"sent_hi", "sent_hi > 2000 + " POSTBAG__LAST_SEQ},
    {"tried", "tried NOT BETWEEN 0 AND " POSTBAG__LAST_SEQ},
    {"deaths", "deaths < 0"},
};

/* Invalid values of a message, in both outbox and outbox_held. */
static const struct never message[] = {
    {"seq", "seq < 1"},
    {"id", NOT_16("id")},
    {"topic", "length(CAST(topic AS BLOB)) NOT BETWEEN 1 AND 65535"
              " OR topic GLOB '*[+#]*' OR " HAS_CONTROL("topic")},
    {"payload", NO_BYTES("payload")},
    {"key", HAS_CONTROL("key")},
    {"type", HAS_CONTROL("type")},
    {"content_type", HAS_CONTROL("content_type")},
    {"priority", "priority NOT BETWEEN 0 AND 3"},
    {"ttl_ms", "ttl_ms < 1"},
};

/* This finds headers that are JSON but not an object.  Headers that are not
 * JSON at all make the query fail, and that error is reported as a finding
 * too. */
static const struct never headers[] = {
    {"headers", "json_type(postbag_json(headers)) <> 'object'"},
};

static const struct never total[] = {
    {"seq", "seq NOT BETWEEN 0 AND " POSTBAG__LAST_SEQ},
    {"bytes", "bytes < 0"},
};

static const struct never held[] = {
    {"attempts", "attempts < 0"},
    {"due_boot", NO_MOMENT("due_boot", "due_ms")},
    {"due_ms", "due_ms < 0"},
    {"error", "length(CAST(error AS BLOB)) > 200"},
    {"revived", "revived <> 1"},
    {"deaths", "deaths < 0"},
    {"replay", "replay NOT IN (0, 1)"},
};

static const struct never acks[] = {
    {"upto", "upto < 1"},
    {"boot", NO_MOMENT("boot", "mono_ms")},
    {"mono_ms", "mono_ms < 0"},
};

static const struct never late[] = {
    {"seq", "seq < 1"},
    {"attempts", "attempts < 1"},
};

static const struct never lost[] = {
    {"reason", "reason NOT IN (" POSTBAG__LOST_REASONS ")"},
};

static const struct never seen[] = {
    {"n", "n NOT BETWEEN 0 AND 63"},
    {"seq", "seq NOT BETWEEN 1 AND " POSTBAG__LAST_SEQ},
    {"boot", NOT_16("boot")},
    {"mono_ms", "mono_ms < 0"},
};

/* Turns the keys of outbox_meta into the columns of one row. */
#define META \
    "(SELECT max(value) FILTER (WHERE key = '" META_STREAM "') AS stream," \
    " max(value) FILTER (WHERE key = '" META_MACHINE "') AS machine," \
    " max(value) FILTER (WHERE key = '" META_FILE "') AS file," \
    " max(value) FILTER (WHERE key = '" META_MAX_PAYLOAD "') AS max_payload," \
    " max(value) FILTER (WHERE key = '" META_MAX_ROWS "') AS max_rows," \
    " max(value) FILTER (WHERE key = '" META_MAX_BYTES "') AS max_bytes," \
    " max(value) FILTER (WHERE key = '" META_MIN_FREE_BYTES "')" \
    " AS min_free_bytes," \
    " max(value) FILTER (WHERE key = '" META_OVERFLOW "') AS overflow" \
    " FROM outbox_meta)"

static const struct never meta[] = {
    {"stream", "typeof(stream) NOT IN ('blob', 'null') OR " NOT_16("stream")},
    {"machine",
        "typeof(machine) NOT IN ('blob', 'null') OR " NOT_16("machine")},
    {"file", "typeof(file) NOT IN ('integer', 'null')"},
    {"max_payload", NO_NUMBER("max_payload", "1")},
    {"max_rows", NO_NUMBER("max_rows", "0")},
    {"max_bytes", NO_NUMBER("max_bytes", "0")},
    {"min_free_bytes", NO_NUMBER("min_free_bytes", "0")},
    {"overflow", "overflow NOT IN ('reject', 'drop_oldest')"},
};

static const struct never inbox[] = {
    {"arrival", "arrival < 1"},
    {"id", NO_BYTES("id")},
    {"content_hash", "ifnull(length(content_hash), 0) <> 32"},
    {"seen", "seen < 1"},
    {"payload",
        "payload NOT NULL AND (state = 'done' OR " NO_BYTES("payload") ")"},
    {"content_type", "content_type NOT NULL AND state = 'done'"},
    {"response_topic", "response_topic NOT NULL AND state = 'done'"},
    {"correlation_data", "correlation_data NOT NULL AND state = 'done'"},
    {"headers", "headers NOT NULL AND state = 'done'"},
    {"expires_ms", "expires_ms < 1"},
    {"result",
        "result NOT NULL AND (state <> 'done' OR " NO_BYTES("result") ")"},
    {"reply", "reply NOT NULL AND (result IS NULL OR NOT json_valid(reply))"},
    {"attempts", "attempts < 0"},
    {"due_boot", NO_MOMENT("due_boot", "due_ms")},
    {"due_ms", "due_ms < 0"},
    {"boot", NO_MOMENT("boot", "mono_ms")},
    {"mono_ms", "mono_ms < 0"},
};

static const struct never inbox_sum[] = {
    {"forgotten", "forgotten < 0"},
    {"max_rows", "max_rows < 0"},
    {"max_bytes", "max_bytes < 0"},
};

/* ---- the tables ---- */

struct table {
    const char *check;
    const char *dest; /* SQL expression: the row's destination */
    const char *row;  /* SQL expression: the row's label in a finding */
    const char *from;
    const struct never *nevers;
    size_t count;
};

#define LIST(nevers) nevers, sizeof(nevers) / sizeof((nevers)[0])

static const struct table tables[] = {
    {"dest", "name", "''", "outbox_dest", LIST(dest)},
    {"cursor", "dest", "'lane ' || lane || ': '", "outbox_cursor",
        LIST(cursor)},
    {"log", "dest", "'row ' || seq || ': '", "outbox", LIST(message)},
    {"log", "dest", "'row ' || seq || ': '", "outbox", LIST(headers)},
    {"total", "NULL", "'row ' || seq || ': '", "outbox_sum", LIST(total)},
    {"held", "dest", "'row ' || seq || ': '", "outbox_held", LIST(held)},
    {"held", "dest", "'row ' || seq || ': '", "outbox_held", LIST(message)},
    {"held", "dest", "'row ' || seq || ': '", "outbox_held", LIST(headers)},
    {"acks", "dest", "'row ' || upto || ': '", "outbox_acks", LIST(acks)},
    {"late", "dest", "'row ' || seq || ': '", "outbox_late", LIST(late)},
    {"lost", "dest", "'rows to ' || hi || ': '", "outbox_lost", LIST(lost)},
    {"seen", "dest", "'mark ' || n || ': '", "outbox_seen", LIST(seen)},
    {"meta", "NULL", "''", META, LIST(meta)},
    {"inbox", "NULL", "'command ' || arrival || ': '", "inbox", LIST(inbox)},
    {"inbox", "NULL", "'command ' || arrival || ': '", "inbox", LIST(headers)},
    {"inbox", "NULL", "'total: '", "inbox_sum", LIST(inbox_sum)},
};

/* Large enough for every table's query.  A truncated query would fail to run. */
enum { SQL_SIZE = 4096 };

static void write_query(char sql[SQL_SIZE], const struct table *t)
{
    (void)snprintf(sql, SQL_SIZE,
        "SELECT %s, ifnull(%s, '') || why FROM (SELECT *, CASE", t->dest,
        t->row);
    for (const struct never *n = t->nevers; n < t->nevers + t->count; n++)
        (void)snprintf(sql + strlen(sql), SQL_SIZE - strlen(sql),
            " WHEN %s THEN '%s cannot be ' || substr(quote(%s), 1, 60)",
            n->when, n->column, n->column);
    (void)snprintf(sql + strlen(sql), SQL_SIZE - strlen(sql),
        " END AS why FROM %s) WHERE why NOT NULL", t->from);
}

void postbag__verify_no_message(char sql[VERIFY_NO_MESSAGE])
{
    size_t used =
        (size_t)snprintf(sql, VERIFY_NO_MESSAGE, "(%s)", headers[0].when);

    for (size_t i = 0; i < sizeof(message) / sizeof(message[0]); i++)
        used += (size_t)snprintf(
            sql + used, VERIFY_NO_MESSAGE - used, " OR (%s)", message[i].when);
}

int postbag__verify_values(struct db *db, const struct postbag_verify *v)
{
    char sql[SQL_SIZE];
    int err = postbag__json5_register(db);

    for (size_t i = 0; err == 0 && i < sizeof(tables) / sizeof(*tables); i++) {
        const struct verify_rule rule = {tables[i].check, sql};

        write_query(sql, &tables[i]);
        err = postbag__verify_run(db, v, &rule);
    }
    return err;
}
