/* SPDX-License-Identifier: MIT */
/*
 * The tables that an older database may lack (added_tables.h), and the table outbox_filler
 * and two indexes, which are created when they are first needed.  Like the texts
 * in ddl.c, these must never change.  List a new definition in
 * tests/unit/schema/test_schema_sql.c, which generates docs/schema.sql.
 *
 * outbox_boot has the start of recent boots by the server's clock, and outbox_doubt the
 * rows that were put under an unsynchronized clock.  inbox_action lists the actions and
 * counts their runs, and inbox_once lists the programs and slow parts with one attempt.
 * inbox_interruption counts a program's interrupted runs, and inbox_fetch records which
 * commands were pulled.
 */
#ifndef POSTBAG_SRC_ON_DEMAND_SQL_H
#define POSTBAG_SRC_ON_DEMAND_SQL_H

/* clang-format off */

#define CREATE_OUTBOX_NAME \
    "CREATE TABLE IF NOT EXISTS outbox_name(dest TEXT PRIMARY KEY," \
    " name TEXT NOT NULL, previous TEXT) STRICT, WITHOUT ROWID"

#define CREATE_OUTBOX_RETENTION \
    "CREATE TABLE IF NOT EXISTS outbox_retention(dest TEXT PRIMARY KEY," \
    " keep_s INTEGER, keep_rows INTEGER, session_expiry_s INTEGER," \
    " inbox_keep_s INTEGER, inbox_done_max_rows INTEGER," \
    " inbox_dead_max_rows INTEGER, receipt_inherit INTEGER, epoch INTEGER)" \
    " STRICT, WITHOUT ROWID"

#define CREATE_OUTBOX_DETACH \
    "CREATE TABLE IF NOT EXISTS outbox_detach(dest TEXT PRIMARY KEY," \
    " after_s INTEGER NOT NULL, after_bytes INTEGER NOT NULL)" \
    " STRICT, WITHOUT ROWID"

#define CREATE_OUTBOX_PREFIX_RULE \
    "CREATE TABLE IF NOT EXISTS outbox_prefix_rule(dest TEXT PRIMARY KEY," \
    " epoch INTEGER NOT NULL) STRICT, WITHOUT ROWID"

#define CREATE_OUTBOX_DISCARD \
    "CREATE TABLE IF NOT EXISTS outbox_discard(" \
    " dest TEXT NOT NULL, topic TEXT NOT NULL," \
    " upto INTEGER NOT NULL, stream BLOB NOT NULL," \
    " PRIMARY KEY(dest, topic)" \
    ") STRICT, WITHOUT ROWID"

#define CREATE_OUTBOX_DISCARDED \
    "CREATE TABLE IF NOT EXISTS outbox_discarded(dest TEXT, hi INTEGER," \
    " lo INTEGER, stream BLOB, PRIMARY KEY(dest, hi)) STRICT, WITHOUT ROWID"

#define CREATE_OUTBOX_OVERTAKEN \
    "CREATE TABLE IF NOT EXISTS outbox_overtaken(dest TEXT, topic TEXT," \
    " seq INTEGER NOT NULL, PRIMARY KEY(dest, topic))" \
    " STRICT, WITHOUT ROWID"

#define CREATE_OUTBOX_BOOT \
    "CREATE TABLE IF NOT EXISTS main.outbox_boot(boot BLOB PRIMARY KEY," \
    " start_ms INTEGER NOT NULL, slack_ms INTEGER NOT NULL," \
    " mono_ms INTEGER NOT NULL, until_ms INTEGER) STRICT, WITHOUT ROWID"

#define CREATE_OUTBOX_DOUBT \
    "CREATE TABLE IF NOT EXISTS main.outbox_doubt(dest TEXT, n INTEGER," \
    " after_seq INTEGER NOT NULL, upto_seq INTEGER, state INTEGER NOT NULL," \
    " boot BLOB, from_ms INTEGER, to_ms INTEGER, start_ms INTEGER," \
    " PRIMARY KEY(dest, n)) STRICT, WITHOUT ROWID"

#define CREATE_OUTBOX_HELD_RETAINED \
    "CREATE INDEX IF NOT EXISTS outbox_held_retained" \
    " ON outbox_held(dest, topic, seq) WHERE retain"

#define CREATE_OUTBOX_FILLER "CREATE TABLE IF NOT EXISTS outbox_filler(x)"

/* The clients and boards/host/examples/replies.sql have the same text. */
#define CREATE_INBOX_REPLY \
    "CREATE TABLE IF NOT EXISTS main.inbox_reply(n INTEGER PRIMARY KEY,\n" \
    " total INTEGER NOT NULL, arrival INTEGER NOT NULL," \
    " consumer TEXT NOT NULL,\n" \
    " id ANY NOT NULL, response_topic TEXT NOT NULL, correlation_data BLOB,\n" \
    " headers TEXT, status TEXT, is_allowed INTEGER NOT NULL DEFAULT 0,\n" \
    " kept_ms INTEGER NOT NULL, boot BLOB, mono_ms INTEGER," \
    " reply TEXT NOT NULL,\n" \
    " payload ANY NOT NULL) STRICT"

#define CREATE_INBOX_DEAD_REPLY \
    "CREATE TABLE IF NOT EXISTS main.inbox_dead_reply(" \
    "arrival INTEGER PRIMARY KEY," \
    " dead_ms INTEGER NOT NULL, reply_id BLOB NOT NULL," \
    " status TEXT NOT NULL, reason TEXT) STRICT"

/* The statement `reply` in boards/host/examples/commands.sql reads this table. */
#define CREATE_INBOX_ORIGIN \
    "CREATE TABLE IF NOT EXISTS main.inbox_origin(arrival INTEGER," \
    " id BLOB, dest TEXT, PRIMARY KEY(arrival, id, dest))" \
    " STRICT, WITHOUT ROWID"

#define CREATE_INBOX_RUN \
    "CREATE TABLE IF NOT EXISTS main.inbox_run(dest TEXT NOT NULL," \
    " epoch INTEGER NOT NULL, schema_version INTEGER NOT NULL," \
    " arrival INTEGER NOT NULL, consumer TEXT NOT NULL, filter TEXT NOT NULL," \
    " keeps_ids INTEGER NOT NULL) STRICT"

/* The clients have the same text. */
#define CREATE_INBOX_ACTION \
    "CREATE TABLE IF NOT EXISTS main.inbox_action(name TEXT PRIMARY KEY,\n" \
    " is_registered INTEGER NOT NULL, checked_version INTEGER,\n" \
    " runs INTEGER NOT NULL DEFAULT 0, arrival INTEGER, boot BLOB,\n" \
    " mono_ms INTEGER) STRICT, WITHOUT ROWID"

#define CREATE_INBOX_ONCE \
    "CREATE TABLE IF NOT EXISTS main.inbox_once(consumer TEXT PRIMARY KEY)" \
    " STRICT, WITHOUT ROWID"

#define CREATE_INBOX_INTERRUPTION \
    "CREATE TABLE IF NOT EXISTS main.inbox_interruption(" \
    "arrival INTEGER PRIMARY KEY, attempts INTEGER NOT NULL," \
    " runs INTEGER NOT NULL) STRICT"

#define CREATE_INBOX_FETCH \
    "CREATE TABLE IF NOT EXISTS main.inbox_fetch(consumer TEXT PRIMARY KEY," \
    " dest TEXT NOT NULL, epoch INTEGER NOT NULL, boot BLOB NOT NULL," \
    " token BLOB, upto INTEGER) STRICT, WITHOUT ROWID"

#define CREATE_INBOX_CONTENT \
    "CREATE INDEX inbox_content ON inbox(substr(content_hash, 1, 4))"

/* clang-format on */

#endif
