/* SPDX-License-Identifier: MIT */
/*
 * The keys of outbox_meta. Other releases read them, and stored triggers
 * contain some, so keys and values are part of the database format.
 *
 * Each comment gives the value's format and the file that owns it. If a macro
 * is a prefix, its comment first says which suffix completes the key. A macro
 * that ends in _END is the first text after all keys with that prefix, for a
 * range query. The macros have no SQL quotes.
 *
 * The clients in port/python and port/node also use some keys, which
 * docs/database-format.md lists.
 */
#ifndef POSTBAG_SRC_SCHEMA_META_KEYS_H
#define POSTBAG_SRC_SCHEMA_META_KEYS_H

#include "db/db_meta_keys.h"

/* ---- versions and identity ---- */

/*
 * The schema version, or SCHEMA_UNFINISHED during a salvage. See
 * schema/version.c.
 */
#define META_SCHEMA_VERSION "schema_version"
/*
 * The oldest version that may use the tables. It defaults to the schema's own
 * version. See schema/version.c.
 */
#define META_SCHEMA_OLDEST "schema_oldest"
/*
 * The version that a backfill has reached. Only a later release writes it. See
 * schema/version.c.
 */
#define META_SCHEMA_FILLED "schema_filled"
/* 16 random bytes that identify this log. See maintenance/witness.c. */
#define META_STREAM "stream"
/* A 16-byte hash of the machine id at the last open. See maintenance/witness.c. */
#define META_MACHINE "machine"
/* The file's inode at the last open, or 0 if unknown. See maintenance/witness.c. */
#define META_FILE "file"

/* ---- stored options and limits ---- */

/* The payload limit in bytes. See schema/ddl.c. */
#define META_MAX_PAYLOAD "max_payload"
/* The backlog limit in messages; 0 means no limit. See outbox/limit_store.c. */
#define META_MAX_ROWS "max_rows"
/* The backlog limit in bytes; 0 means no limit. See outbox/limit_store.c. */
#define META_MAX_BYTES "max_bytes"
/* The text "reject" or "drop_oldest". See outbox/limit_store.c. */
#define META_OVERFLOW "overflow"
/*
 * Two seqs between which no bulk row lies. They are stored as text, with the
 * higher one first and padded to 20 characters. See outbox/limit_sql.h.
 */
#define META_NO_BULK "no_bulk"
/* The disk space in bytes that puts must leave free. See disk/room.c. */
#define META_MIN_FREE_BYTES "min_free_bytes"
/*
 * These limit plain SQL while disk space is short. There are two estimates of
 * the space used by all rows ever put, one suited to small rows and one to
 * large rows. Each key holds the limit for one estimate, and an INSERT must
 * stay within at least one of them. See disk/sql_guard.c.
 */
#define META_ROOM_SMALL "room_small"
#define META_ROOM_LARGE "room_large"

/* ---- sending ---- */

/*
 * The suffix is the destination. The value is a blob with the list in a struct
 * sources. See outbox/sources.c.
 */
#define META_SOURCES "sources/"
/*
 * The suffix is the destination. The value is a blob with the list in a struct
 * streams. See outbox/streams.c.
 */
#define META_STREAMS "streams/"
/*
 * The suffix is the destination. The value is a JSON object with the relay's
 * epoch and the options that select which messages need a receipt. See
 * outbox/receipt_options.c.
 */
#define META_RECEIPTS "receipts/"
/*
 * The suffix is the destination. The value is a JSON array. It starts with the
 * time of the save: the wall clock, the time since boot and the start of the
 * boot id. A count and an age in seconds follow for each row of
 * POSTBAG_LOSS_MAP. See query/loss_store.c.
 */
#define META_LOSSES "losses/"
/*
 * The newest seq at the time when a standby relay last asked for a drain. Rows
 * up to it ignore batch_wait_ms. See sender/batch/wait.c.
 */
#define META_DRAIN "drain"

/* ---- repairs ---- */

/* The number of repairs since the last vacuum. See recovery/recovery.c. */
#define META_DAMAGE_FOUND "damage_found"
/*
 * The auto-vacuum mode, 1 or 2, that a rebuild suspended and a vacuum restores.
 * See recovery/recovery.c.
 */
#define META_AUTO_VACUUM "auto_vacuum"
/*
 * A JSON object with the report on the last dropped tables or salvage, and its
 * time. See schema/recreated_sql.h.
 */
#define META_RECREATED "recreated"

/* ---- receiving ---- */

/*
 * The suffix is the destination, "/" and the server's index from 0. The value
 * lists the filters that the session may hold, each followed by a NUL. See
 * inbox/session.c.
 */
#define META_SESSION "session/"
/*
 * The suffix is the destination. The value is a JSON object that maps each
 * consumer to "pull", "handler" or "exec". See inbox/consumer_store.c.
 */
#define META_CONSUMERS "consumers/"
#define META_CONSUMERS_END "consumers0"
/*
 * The suffix is the destination. The value is a JSON object that maps consumers
 * to their reply_priority, as text. See inbox/consumer_store.c.
 */
#define META_REPLY_PRIORITY "reply-priority/"
#define META_REPLY_PRIORITY_END "reply-priority0"
/*
 * Counts requeues and discards, so that workers notice them. See
 * inbox/bookmark.c.
 */
#define META_INBOX_REPAIRS "inbox_repairs"
/*
 * The suffix is a hash for the topic, in hex. The value is a text with an
 * arrival number, a hash of the message and a random part. See
 * inbox/retained.c.
 */
#define META_RETAINED "retained:"
#define META_RETAINED_END "retained;"
/*
 * The suffix is an arrival number, in hex. The value is a blob with the hashes
 * of a block of purged commands. See inbox/retained.c.
 */
#define META_PURGED "purged:"
#define META_PURGED_END "purged;"

/* ---- feedback loops; all belong to inbox/loops/loops.c ---- */

/*
 * The suffix is the consumer. The value is a text: the consumer's loop budget
 * in 10 digits, followed by its filter.
 */
#define META_LOOP_CONSUMER "consumer:"
#define META_LOOP_CONSUMER_END "consumer;"
/*
 * The last serial number given to an echo. An echo is a message that a handler
 * has put and that is expected back as a command.
 */
#define META_ECHO_SERIAL "echo"
/*
 * The suffix is a chain's serial number in 12 digits. The value is the part of
 * its budget that the chain has used.
 */
#define META_ECHO_CHAIN "echo#"
/*
 * The suffix is a hash of consumer and topic, followed by a serial number. The
 * value is a blob with the echo's message id, the hash of its payload, its loop
 * flag and its chain.
 */
#define META_ECHO "echo:"
#define META_ECHO_END "echo;"

/* ---- forwarding ---- */

/*
 * The suffix is either "local/" and a client id, or "remote/", the destination,
 * "/" and a server. The value is lines of text. The first is 1 if some filters
 * may lack No Local, and otherwise 0. The others are the filters that the
 * session may hold. See bridge/subscriptions.c.
 */
#define META_FORWARD_FILTERS "forward-filters/"
/*
 * The suffix is a client id. The value is its first local filter, which release
 * 0.2.0 reads. See bridge/subscriptions.c.
 */
#define META_FORWARD_FIRST_FILTER "forward/"
/*
 * The suffix is the hashes of broker and topic, in hex. The value is a struct
 * record as text. See bridge/records.c.
 */
#define META_FORWARD_RETAINED "forward-retained/"
/*
 * The suffix is the destination. The value lists, in hex, the hashes of the
 * brokers whose records are in use. See bridge/records.c.
 */
#define META_FORWARD_BROKERS "forward-brokers/"
/*
 * The suffix is a hash of the topic, in hex. The value is one integer that
 * combines the seq and priority of the topic's newest message with RETAIN. See
 * outbox/retain_sql.h.
 */
#define META_RETAIN_OUT "retain/"
/*
 * The suffix is the hashes of consumer and topic, in hex. The value is the
 * arrival number of the newest inbound message with RETAIN. See
 * bridge/records.c.
 */
#define META_RETAIN_IN "retain-in/"

#endif
