/* SPDX-License-Identifier: MIT */
#include "recovery/recreate_rows.h"

#include <string.h>

#include "db/db.h"
#include "schema/fragments.h"
#include "schema/receipt_schema.h"
#include "schema/sql_parts.h"

/* clang-format off */
static const struct step {
    const char *table; /* the step runs if this was recreated; "": always */
    const char *sql;   /* ?1: the destination */
} steps[] = {
    /* The remaining triggers tell the options. */
    {" outbox_meta,", POSTBAG__INSERT_META},
    {" outbox_meta,",
        "REPLACE INTO outbox_meta SELECT column1, ifnull(column4, CAST("
        " substr(sql, instr(sql, column3) + length(column3)) AS INTEGER))"
        " FROM sqlite_schema, (VALUES"
        " ('max_payload', 'outbox_check', 'payload AS BLOB)) > ', NULL),"
        " ('max_rows', 'outbox_limit_rows', 'max_rows (', NULL),"
        " ('max_bytes', 'outbox_limit_bytes', 'max_bytes (', NULL),"
        " ('overflow', 'outbox_limit_*', 'AFTER INSERT', 'drop_oldest'))"
        " WHERE name GLOB column2 AND instr(sql, column3)"},
    {" outbox,", "DELETE FROM outbox_meta WHERE key = 'no_bulk'"},
    {" outbox_dest,",
        "INSERT INTO outbox_dest(name) SELECT dest FROM outbox_cursor"
        " UNION SELECT dest FROM (SELECT dest FROM {marks} UNION SELECT ?1"
        " UNION SELECT dest FROM outbox)"
        " WHERE dest <> '' AND NOT EXISTS (SELECT 1 FROM outbox_cursor)"},
    {" outbox_dest,",
        "UPDATE outbox_dest AS d SET profile = (SELECT"
        " substr(t, 1, instr(t, ':') - 1) FROM (SELECT"
        " substr(sql, instr(sql, ': profile ') + 10) AS t FROM sqlite_schema"
        " WHERE name = 'outbox_profile_' || hex(d.name)))"},

    /* As after a rebuild, a row for no destination marks the end of the log,
       so that new messages are above every cursor. */
    {"",
        "INSERT INTO outbox(seq, topic, payload, dest)"
        " SELECT n, 'postbag/end/' || n, '{\"postbag_end\":' || n || '}', ''"
        " FROM (SELECT max(seq) + 1 AS n FROM (SELECT seq FROM {marks}"
        " UNION ALL SELECT seq FROM outbox_sum UNION ALL SELECT"
        " max(max(acked), max(tried), max(sent_hi) - 2000, sum(settled_rows))"
        " FROM outbox_cursor GROUP BY dest)) WHERE n > {put} + 1"},
    /* A running relay also takes a new stream as the sign to reload. */
    {",", "UPDATE outbox_meta SET value = randomblob(16) WHERE key = 'stream'"},
    {" outbox,",
        "DELETE FROM outbox_meta WHERE key GLOB 'streams/*'"
        " OR key GLOB 'retain/*' OR key GLOB 'forward-retained/*'"},
    {" inbox,", "DELETE FROM outbox_meta WHERE key GLOB 'retain-in/*'"},

    /* A lost cursor starts after the last row that is known to be settled. */
    {" outbox_cursor,",
        "INSERT INTO outbox_cursor(dest, lane, acked, sent_hi)"
        " SELECT name, column1, max(ifnull((SELECT min(seq) - 1 FROM outbox),"
        " 0), (SELECT max(seq) FROM {marks} WHERE dest = name"
        " AND lane IN (column1, -1))), {put}"
        " FROM outbox_dest, (VALUES (0), (1), (2), (3))"},
    {" outbox,",
        "UPDATE outbox_cursor SET acked = max({put} - 1, 0), sent_hi = {put},"
        " tried = 0, deaths = 0"},
    {" outbox_cursor,",
        "UPDATE outbox_cursor AS c SET dropped = {lost}, settled_rows = {put}"
        " - (SELECT count(*) FROM outbox CROSS JOIN outbox_cursor k"
        " ON k.dest = c.dest AND lane = priority AND seq > acked)"
        " WHERE lane = 0"},
    {" outbox_cursor,",
        "UPDATE outbox_cursor AS c SET passed = max(0, settled_rows - dropped"
        " - (SELECT count(*) FROM outbox_held JOIN outbox_cursor USING (dest)"
        " WHERE dest = c.dest AND lane = priority AND seq <= acked))"},
    /* Stored rows wait for their receipts again. */
    {" outbox_receipt,",
        "INSERT INTO outbox_receipt(dest, lane, confirmed)"
        " SELECT dest, lane, first_seq - 1 FROM outbox_cursor JOIN outbox_dest"
        " ON name = dest WHERE dest IN (SELECT dest FROM outbox_owed)"
        " OR 'receipts/' || dest IN (SELECT key FROM outbox_meta)"},

    /* The rest is normally kept up to date by triggers and a unique index. */
    {"",
        "REPLACE INTO outbox_sum SELECT {put}, max(bytes) FROM (SELECT bytes"
        " FROM outbox_sum UNION ALL SELECT sum(settled_bytes) + (SELECT"
        " ifnull(sum({bytes}), 0) FROM outbox o)"
        " FROM outbox_cursor GROUP BY dest)"},
    {"", "DELETE FROM outbox_sum WHERE seq < {put}"},
    {" outbox_lost,",
        "INSERT INTO outbox_lost SELECT dest, 1, {put}, sum(dropped) AS n, 0,"
        " 'discarded', 0, {now} FROM outbox_cursor GROUP BY dest"
        " HAVING n > 0"},
    {"",
        "REPLACE INTO outbox_lost SELECT dest, min(lo), max(hi), sum(n),"
        " sum(bytes), reason, 0, max(at_ms) FROM outbox_lost WHERE NOT exact"
        " GROUP BY dest, reason"},
    {"",
        "DELETE FROM outbox_lost WHERE NOT exact AND (dest, reason, n) NOT IN"
        " (SELECT dest, reason, max(n) FROM outbox_lost WHERE NOT exact"
        " GROUP BY dest, reason)"},
    {"",
        "UPDATE outbox_cursor AS c SET losses = (SELECT count(*)"
        " FROM outbox_lost WHERE dest = c.dest AND exact) WHERE lane = 0"},
    {"",
        "UPDATE outbox_held SET state = 'behind', due_boot = NULL,"
        " due_ms = NULL WHERE state = 'retry' AND key NOT NULL"
        " AND (dest, seq) NOT IN (SELECT dest, min(seq) FROM outbox_held"
        " WHERE state <> 'dead' GROUP BY dest, key, priority)"},
    {"",
        "DELETE FROM inbox_key WHERE arrival NOT IN (SELECT arrival FROM inbox)"
        " AND (consumer, key) NOT IN (SELECT consumer, key FROM inbox"
        " WHERE state = 'deferred')"},
    {" inbox_sum,", "INSERT INTO inbox_sum(only) VALUES (1)"},
    {"",
        "UPDATE inbox_sum SET (open_rows, open_bytes) = (SELECT count(*),"
        " total(length(CAST(payload AS BLOB)))"
        " + total(length(CAST(headers AS BLOB))) FROM inbox"
        " WHERE state NOT IN ('done', 'dead')),"
        " done_rows = (SELECT count(*) FROM inbox WHERE state = 'done')"},
};

/* The sequence numbers that other tables mention.  `lane` was settled up to
 * there; -1: all lanes; NULL: unknown. */
static const char marks[] =
    "(SELECT dest, lane, seq FROM outbox_late"
    " UNION ALL SELECT dest, lane, upto FROM outbox_acks"
    " UNION ALL SELECT name, -1, max(first_seq - 1, archived) FROM outbox_dest"
    " UNION ALL SELECT dest, iif(replay OR seq NOT IN (SELECT seq FROM outbox),"
    " priority, NULL), seq FROM outbox_held"
    " UNION ALL SELECT dest, NULL, hi FROM outbox_lost"
    " UNION ALL SELECT dest, NULL, seq FROM outbox_seen{receipts})";
static const char receipt_marks[] =
    " UNION ALL SELECT dest, lane, confirmed FROM outbox_receipt"
    " UNION ALL SELECT dest, NULL, seq FROM outbox_owed";
/* clang-format on */

int postbag__recreate_rows(struct db *db, const char *tables, const char *dest)
{
    const struct sql_part parts[] = {
        {"{marks}", marks},
        {"{receipts}", postbag__has_receipts(db) ? receipt_marks : ""},
        {"{lost}", "(SELECT total(n) FROM outbox_lost WHERE dest = c.dest)"},
        {0},
    };
    const size_t count = sizeof(steps) / sizeof(steps[0]);
    int err = POSTBAG_OK;

    postbag__db_run_triggers(db, 0);
    for (size_t i = 0; i < count && err == POSTBAG_OK; i++) {
        const char *sql = steps[i].sql;

        if (strstr(tables, steps[i].table) == NULL)
            continue;
        err = strstr(sql, "?1") != NULL
                  ? SQL_RUN(db, SQL_WITH(parts, sql), SQL_TEXT(dest))
                  : postbag__exec(db, SQL_WITH(parts, sql));
    }
    postbag__db_run_triggers(db, 1);
    return err == POSTBAG_OK ? postbag__rollback_prepare(db) : err;
}
