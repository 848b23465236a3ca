/* SPDX-License-Identifier: MIT */
/*
 * The keys of outbox_meta.  Other releases read them, and stored triggers
 * contain some, so keys and values are part of the database format.
 *
 * Each comment gives the value's format and the file that owns it.  A comment
 * that begins with "+" belongs to a prefix, and first says what follows it in
 * the key.  A macro that ends in _END is the first text after all keys with that
 * prefix, for a range query.  The macros have no SQL quotes.
 *
 * The clients in port/python and port/node also use some keys, which
 * docs/database-format.md lists.
 */
#ifndef POSTBAG_SRC_SCHEMA_META_KEYS_H
#define POSTBAG_SRC_SCHEMA_META_KEYS_H

#include "db/db_meta_keys.h"

/* ---- versions and identity ---- */

/* An integer, or SCHEMA_UNFINISHED during a salvage.  schema/version.c */
#define META_SCHEMA_VERSION "schema_version"
/* The oldest version that may use the tables; by default the schema's own.
 * schema/version.c */
#define META_SCHEMA_OLDEST "schema_oldest"
/* A version number that only a later release writes.  schema/version.c */
#define META_SCHEMA_FILLED "schema_filled"
/* 16 random bytes that identify this log.  maintenance/witness.c */
#define META_STREAM "stream"
/* 16 bytes: a hash of the machine id at the last open.  maintenance/witness.c */
#define META_MACHINE "machine"
/* The inode at the last open; 0 if unknown.  maintenance/witness.c */
#define META_FILE "file"

/* ---- stored options and limits ---- */

/* Bytes.  schema/ddl.c */
#define META_MAX_PAYLOAD "max_payload"
/* Messages; 0 means no limit.  outbox/limit_store.c */
#define META_MAX_ROWS "max_rows"
/* Bytes; 0 means no limit.  outbox/limit_store.c */
#define META_MAX_BYTES "max_bytes"
/* The text "reject" or "drop_oldest".  outbox/limit_store.c */
#define META_OVERFLOW "overflow"
/* Two seqs as text, the higher first and padded to 20 characters.  No bulk row
 * lies between them.  outbox/limit_sql.h */
#define META_NO_BULK "no_bulk"
/* Bytes.  disk/room.c */
#define META_MIN_FREE_BYTES "min_free_bytes"
/* While space is short: bounds on two estimates of the bytes that all rows ever
 * put have used.  An INSERT must stay within one of them.  disk/sql_guard.c */
#define META_ROOM_SMALL "room_small"
#define META_ROOM_LARGE "room_large"

/* ---- sending ---- */

/* + dest.  A blob: the list of a struct sources.  outbox/sources.c */
#define META_SOURCES "sources/"
/* + dest.  A blob: the list of a struct streams.  outbox/streams.c */
#define META_STREAMS "streams/"
/* + dest.  A JSON object: the options that select the messages which need a
 * receipt, and the relay's epoch.  outbox/receipt_options.c */
#define META_RECEIPTS "receipts/"
/* + dest.  A JSON array: the wall clock, boot time and boot mark of the save,
 * then a count and an age in seconds for each row of POSTBAG_LOSS_MAP.
 * query/loss_store.c */
#define META_LOSSES "losses/"
/* The newest seq when a standby last drained.  Rows up to it ignore
 * batch_wait_ms.  sender/batch/wait.c */
#define META_DRAIN "drain"

/* ---- repairs ---- */

/* The number of repairs since the last vacuum.  recovery/recovery.c */
#define META_DAMAGE_FOUND "damage_found"
/* The mode, 1 or 2, that a rebuild suspended and a vacuum restores.
 * recovery/recovery.c */
#define META_AUTO_VACUUM "auto_vacuum"
/* A JSON object: the report on the last dropped tables or salvage, and its time.
 * schema/recreated_sql.h */
#define META_RECREATED "recreated"

/* ---- receiving ---- */

/* + dest, "/" and the server's index from 0.  The filters that the session may
 * hold, each followed by a NUL.  inbox/session.c */
#define META_SESSION "session/"
/* + dest.  A JSON object that maps each consumer to "pull", "handler" or "exec".
 * inbox/consumer_store.c */
#define META_CONSUMERS "consumers/"
#define META_CONSUMERS_END "consumers0"
/* + dest.  A JSON object that maps consumers to their reply_priority, as text.
 * inbox/consumer_store.c */
#define META_REPLY_PRIORITY "reply-priority/"
#define META_REPLY_PRIORITY_END "reply-priority0"
/* Counts requeues and discards, so that workers notice them.
 * inbox/bookmark.c */
#define META_INBOX_REPAIRS "inbox_repairs"
/* + a hash for the topic, in hex.  Text: an arrival number, a hash of the
 * message and a random part.  inbox/retained.c */
#define META_RETAINED "retained:"
#define META_RETAINED_END "retained;"
/* + an arrival number, in hex.  A blob: the hashes of a block of purged
 * commands.  inbox/retained.c */
#define META_PURGED "purged:"
#define META_PURGED_END "purged;"

/* ---- feedback loops; all belong to inbox/loops/loops.c ---- */

/* + the consumer.  Text: its budget in 10 digits, then its filter. */
#define META_LOOP_CONSUMER "consumer:"
#define META_LOOP_CONSUMER_END "consumer;"
/* The last serial number of an echo. */
#define META_ECHO_SERIAL "echo"
/* + a chain's serial number in 12 digits.  The budget that it has spent. */
#define META_ECHO_CHAIN "echo#"
/* + a hash of consumer and topic, and a serial number.  A blob: the message's
 * id, the hash of its payload, the loop flag and the chain. */
#define META_ECHO "echo:"
#define META_ECHO_END "echo;"

/* ---- forwarding ---- */

/* + "local/" and a client id, or "remote/", dest, "/" and a server.  Lines of
 * text: 1 if some filters may lack No Local, else 0, then the filters that the
 * session may hold.  bridge/subscriptions.c */
#define META_FORWARD_FILTERS "forward-filters/"
/* + a client id.  The first of its local filters, for release 0.2.0.
 * bridge/subscriptions.c */
#define META_FORWARD_FIRST_FILTER "forward/"
/* + hashes of broker and topic, in hex.  A struct record as text.
 * bridge/records.c */
#define META_FORWARD_RETAINED "forward-retained/"
/* + dest.  The hashes of the brokers whose records are in use, in hex.
 * bridge/records.c */
#define META_FORWARD_BROKERS "forward-brokers/"
/* + a hash of the topic, in hex.  The seq and priority of its newest message
 * with RETAIN, in one integer.  outbox/retain_sql.h */
#define META_RETAIN_OUT "retain/"
/* + hashes of consumer and topic, in hex.  The arrival number of the newest
 * message with RETAIN on the way in.  bridge/records.c */
#define META_RETAIN_IN "retain-in/"

#endif
