/* SPDX-License-Identifier: MIT */
/*
 * The SQL that creates Postbag's tables, indexes and triggers.  The triggers for
 * limits and profiles are in outbox/ instead, and on_demand_sql.h has the tables
 * that a new database lacks.  docs/schema.sql shows the whole schema.
 *
 * Never change these texts, not even by a space.  They are stored in users'
 * databases, and `postbag verify` compares them byte for byte.
 *
 * The schema keeps a put cheap.  Indexes are partial, so a put pays only for the
 * features that it uses.  Byte totals are written only every 256 rows.
 *
 * These changes may look like improvements, but do not work:
 * - Validating a message with CHECK constraints.  INSERT OR IGNORE would skip an
 *   invalid message, and the application's state would commit without it.
 * - Using json_valid in a trigger.  SQLite 3.40 forbids that under
 *   trusted_schema=OFF.
 * - Using NOT IN with three or more values in a trigger.  SQLite would build a
 *   temporary table at each call.
 * - Dropping the index inbox_order.  Finding the next command would take
 *   quadratic time while many commands wait for a retry.  An index on retry
 *   times in its place would cost a page write at each retry.
 */
#include "schema/ddl.h"

#include <stdio.h>

#include "postbag/port.h"
#include "schema/drop_sql.h"
#include "schema/fragments.h"
#include "schema/meta_keys.h"
#include "schema/on_demand_sql.h"

/* clang-format off */

/* ---- the log and its destinations ---- */

static const char outbox_tables[] =
    "CREATE TABLE outbox_meta("
    " key TEXT PRIMARY KEY NOT NULL,"
    " value ANY"
    ") STRICT, WITHOUT ROWID;"

    POSTBAG__INSERT_META ";"

    /*
     * One row per destination.
     * - `epoch` rises when a relay takes the destination over, and when a
     *   detach_after_* option drops the destination's backlog.
     * - `owner` is the relay's id of 16 random bytes, or NULL after a clean
     *   stop.
     * - `boot` and lease_until say when that relay's lease expires.
     * - Log rows below the seq first_seq count as passed.
     * - Log rows up to the seq `archived` have been exported to an archive.
     * - A NULL `profile` means the profile "any".
     */
    "CREATE TABLE outbox_dest("
    " name TEXT PRIMARY KEY NOT NULL,"
    " epoch INTEGER NOT NULL DEFAULT 0,"
    " owner BLOB, boot BLOB, lease_until INTEGER,"
    " first_seq INTEGER NOT NULL DEFAULT 1,"
    " archived INTEGER NOT NULL DEFAULT 0,"
    " profile TEXT,"
    " paused INTEGER NOT NULL DEFAULT 0"
    ") STRICT, WITHOUT ROWID;"

    /*
     * One row per destination and lane.  The counters are in the same row as
     * the cursor, so that settling a batch writes only one page.
     *
     *   acked           all rows of the lane up to this seq are settled
     *   sent_hi         no row above this seq has been sent
     *   tried, deaths   the seq of a row that is suspected of crashing the
     *                   relay, and the number of those crashes
     *   settled_*       totals of the delivered, held, dropped and passed rows
     *   held_*, dead_*  totals of the held and dead rows in outbox_held
     *   replayed        messages that the ledger counts a second time: copies
     *                   queued by a replay, and unconfirmed messages that
     *                   became held, dead or dropped
     *   losses          in lane 0 only: how many of the destination's entries
     *                   in outbox_lost name a range of seqs (`exact` is set)
     */
    "CREATE TABLE outbox_cursor("
    " dest TEXT NOT NULL,"
    " lane INTEGER NOT NULL,"
    " acked INTEGER NOT NULL DEFAULT 0,"
    " sent_hi INTEGER NOT NULL DEFAULT 0,"
    " tried INTEGER NOT NULL DEFAULT 0,"
    " deaths INTEGER NOT NULL DEFAULT 0,"
    " settled_rows INTEGER NOT NULL DEFAULT 0,"
    " settled_bytes INTEGER NOT NULL DEFAULT 0,"
    " delivered INTEGER NOT NULL DEFAULT 0,"
    " dropped INTEGER NOT NULL DEFAULT 0,"
    " passed INTEGER NOT NULL DEFAULT 0,"
    " held_rows INTEGER NOT NULL DEFAULT 0,"
    " held_bytes INTEGER NOT NULL DEFAULT 0,"
    " dead_rows INTEGER NOT NULL DEFAULT 0,"
    " dead_bytes INTEGER NOT NULL DEFAULT 0,"
    " replayed INTEGER NOT NULL DEFAULT 0,"
    " losses INTEGER NOT NULL DEFAULT 0,"
    " PRIMARY KEY(dest, lane)"
    ") STRICT, WITHOUT ROWID;"

    "CREATE TABLE outbox("
    " seq INTEGER PRIMARY KEY,"
    " id BLOB NOT NULL DEFAULT (CAST(randomblob(6) || x'40'"
    "  || randomblob(1) || x'80' || randomblob(7) AS BLOB)),"
    " topic TEXT NOT NULL,"
    " payload ANY NOT NULL,"
    " key TEXT, key_version INTEGER, type TEXT, content_type TEXT,"
    " headers TEXT,"
    " priority INTEGER NOT NULL DEFAULT 0,"
    " retain INTEGER NOT NULL DEFAULT 0,"
    " dest TEXT, ttl_ms INTEGER, coalesce TEXT,"
    " created_ms INTEGER NOT NULL DEFAULT  (" DROP_NOW "),"
    " boot BLOB, mono_ms INTEGER"
    ") STRICT;"

    "CREATE INDEX outbox_urgent ON outbox(priority, seq) WHERE priority > 0;"

    /* Each row has the running total of topic and payload bytes up to its seq. */
    "CREATE TABLE outbox_sum("
    " seq INTEGER PRIMARY KEY, bytes INTEGER NOT NULL"
    ") STRICT;"

    "INSERT INTO outbox_sum VALUES (0, 0);"

    /* Records when a lane's cursor moved to the seq `upto`.  The table is used
     * only if the option keep_s or keep_rows is set. */
    "CREATE TABLE outbox_acks("
    " dest TEXT NOT NULL, lane INTEGER NOT NULL, upto INTEGER NOT NULL,"
    " at_ms INTEGER NOT NULL, boot BLOB, mono_ms INTEGER,"
    " PRIMARY KEY(dest, lane, upto)"
    ") STRICT, WITHOUT ROWID;"

    /* Records the delivery of each row that had been held.  Of the rows that were
     * confirmed late, it has the oldest of each save, with the time of that save. */
    "CREATE TABLE outbox_late("
    " dest TEXT NOT NULL, lane INTEGER NOT NULL, seq INTEGER NOT NULL,"
    " at_ms INTEGER NOT NULL, attempts INTEGER NOT NULL,"
    " PRIMARY KEY(dest, lane, seq)"
    ") STRICT, WITHOUT ROWID";

static const char outbox_triggers[] =
    /* This trigger has two jobs.
     *
     * It adds a running byte total to outbox_sum at every 256th row and at every
     * large payload.  To get the current total, a reader then adds up only the few
     * small rows after the last entry.
     *
     * It also refuses an insert that explicitly sets seq to -1.  The BEFORE trigger
     * outbox_check cannot detect that case, because it also sees NEW.seq = -1
     * whenever an insert omits seq. */
    "CREATE TRIGGER outbox_total AFTER INSERT ON outbox"
    " WHEN NEW.seq % 256 = 0 OR length(NEW.payload) > 4096"
    "  OR NEW.seq < 1 BEGIN"
    " SELECT RAISE(ABORT, 'postbag: seq is given by the log')"
    "  WHERE NEW.seq < 1;"
    " INSERT INTO outbox_sum SELECT NEW.seq, " POSTBAG__BYTES_PUT("") ";"
    " END;"

    "CREATE TRIGGER outbox_frozen BEFORE UPDATE ON outbox BEGIN"
    " SELECT RAISE(ABORT, 'postbag: a queued message is not changed');"
    " END;"

    "CREATE TRIGGER outbox_newest BEFORE DELETE ON outbox"
    " WHEN OLD.seq = (SELECT max(seq) FROM outbox) BEGIN"
    " SELECT RAISE(ABORT,"
    "  'postbag: the newest row marks the end of the log');"
    " END";

#define STATE POSTBAG__ROW_STATE(POSTBAG__LOST_NAMES_ROW_IN_VIEW)

/*
 * A view with the columns of a conventional outbox table. It has one row for
 * each destination and message.
 */
static const char status_view[] =
    "CREATE VIEW outbox_status AS"
    " SELECT o.seq, d.name AS dest, o.id, o.topic, o.key, o.priority,"
    "  o.created_ms,"
    "  " STATE " AS state,"
    "  " POSTBAG__ROW_PUBLISHED_AT(STATE) " AS published_at,"
    "  " POSTBAG__ROW_ATTEMPTS " AS attempts,"
    "  h.due_ms AS next_attempt_at, h.error AS last_error,"
    "  h.dead_ms AS dead_lettered_at,"
    "  CASE WHEN o.seq > c.acked THEN d.owner END AS lock_id,"
    "  CASE WHEN o.seq > c.acked THEN d.lease_until END AS locked_until"
    " FROM outbox o JOIN outbox_dest d"
    " JOIN outbox_cursor c ON c.dest = d.name AND c.lane = o.priority"
    " LEFT JOIN outbox_held h ON h.dest = d.name AND h.seq = o.seq"
    " UNION ALL"
    " SELECT h.seq, h.dest, h.id, h.topic, h.key, h.priority, h.created_ms,"
    "  h.state, NULL, h.attempts, h.due_ms, h.error, h.dead_ms, NULL, NULL"
    " FROM outbox_held h"
    " WHERE NOT EXISTS (SELECT 1 FROM outbox o WHERE o.seq = h.seq)";

#define NEW_LABELS \
    "ifnull(NEW.key, '') || ifnull(NEW.type, '')" \
    "    || ifnull(NEW.content_type, '')"

/*
 * The trigger that validates each new message.  It uses RAISE(ABORT), which always
 * fails the statement.  A CHECK constraint would not do: under INSERT OR IGNORE it
 * would drop the message silently, and the caller's state change would still
 * commit.
 *
 * The headers are validated by parsing them with json_each, which refuses invalid
 * JSON.  json_valid is not used, because trusted_schema=OFF forbids it in a
 * trigger.
 *
 * The headers must not contain the escape \u0000.  json_each would hide it, because
 * it cuts a text there.  So the trigger searches the raw JSON for that escape,
 * after removing escaped backslashes.
 *
 * The payload limit is written into the trigger's text (%lu).  Looking it up at
 * every put would cost more than the check itself.
 */
static const char check_trigger[] =
    "CREATE TRIGGER outbox_check BEFORE INSERT ON outbox BEGIN"
    " SELECT CASE"
    "  WHEN NEW.seq <> -1"
    "   THEN RAISE(ABORT, 'postbag: seq is given by the log')"
    "  WHEN ifnull(length(CAST(NEW.topic AS BLOB))"
    "              NOT BETWEEN 1 AND 65535, 1)"
    "   THEN RAISE(ABORT, 'postbag: topic must have 1..65535 bytes')"
    "  WHEN NEW.topic GLOB '*[+#]*' OR instr(NEW.topic, char(0))"
    "   THEN RAISE(ABORT, 'postbag: topic must not contain + # or NUL')"
    "  WHEN NEW.topic GLOB " POSTBAG__CONTROL_PATTERN
    "   THEN RAISE(ABORT, 'postbag: topic has a control character')"
    "  WHEN coalesce(NEW.key, NEW.type, NEW.content_type) IS NOT NULL"
    "   AND (" NEW_LABELS " GLOB " POSTBAG__CONTROL_PATTERN
    "   OR instr(" NEW_LABELS ", char(0)))"
    "   THEN RAISE(ABORT,"
    "    'postbag: key, type or content_type has a control character')"
    "  WHEN typeof(NEW.payload) NOT IN ('text', 'blob')"
    "   THEN RAISE(ABORT, 'postbag: payload must be text or blob')"
    "  WHEN length(CAST(NEW.payload AS BLOB)) > %lu"
    "   THEN RAISE(ABORT, 'postbag: payload is larger than max_payload')"
    "  WHEN typeof(NEW.id) <> 'blob' OR length(NEW.id) <> 16"
    "   THEN RAISE(ABORT, 'postbag: id must be 16 bytes')"
    "  WHEN ifnull(NEW.priority NOT BETWEEN 0 AND 3, 1)"
    "   THEN RAISE(ABORT, 'postbag: priority must be 0..3')"
    "  WHEN NEW.retain IS NULL OR NEW.created_ms IS NULL"
    "   THEN RAISE(ABORT,"
    "    'postbag: retain and created_ms must not be NULL')"
    "  WHEN NEW.ttl_ms <= 0"
    "   THEN RAISE(ABORT, 'postbag: ttl_ms must be positive')"
    "  WHEN NEW.dest IS NOT NULL"
    "   AND NOT EXISTS (SELECT 1 FROM outbox_dest WHERE name = NEW.dest)"
    "   THEN RAISE(ABORT, 'postbag: unknown destination')"
    "  WHEN NEW.headers IS NOT NULL"
    "   AND (ltrim(NEW.headers, char(9, 10, 13, 32)) NOT GLOB '{*'"
    "   OR EXISTS (SELECT 1 FROM json_each(NEW.headers)"
    "              WHERE type IN ('object', 'array')))"
    "   THEN RAISE(ABORT,"
    "    'postbag: headers must be a JSON object of plain values')"
    "  WHEN NEW.headers IS NOT NULL"
    "   AND (instr(replace(NEW.headers, '\\\\', ''), '\\u0000')"
    "   OR EXISTS (SELECT 1 FROM json_each(NEW.headers)"
    "    WHERE key || ifnull(value, '') GLOB " POSTBAG__CONTROL_PATTERN "))"
    "   THEN RAISE(ABORT, 'postbag: a header has a control character')"
    "  WHEN NEW.headers IS NOT NULL"
    "   AND (SELECT count(*) <> count(DISTINCT key)"
    "    FROM json_each(NEW.headers))"
    "   THEN RAISE(ABORT, 'postbag: two headers have the same name')"
    "  WHEN NEW.headers IS NOT NULL"
    "   AND EXISTS (SELECT 1 FROM json_each(NEW.headers)"
    "    WHERE key IN (" POSTBAG__RESERVED_HEADERS "))"
    "   THEN RAISE(ABORT, 'postbag: no header may be named specversion, id,"
    " source, type, sequence, partitionkey, keyversion, replay,"
    " datacontenttype, data or data_base64')"
    "  END;"
    " END";

/* ---- held messages ---- */

/* Copies of the held and dead messages; outbox/held_state.h explains the states.
 * - `attempts` counts the failures since the last requeue.
 * - `revived` limits automatic requeues to one.  The relay sets it to 1 when it
 *   requeues a dead row by itself.  If the row dies again, it stays dead.
 * - `deaths` counts the relay crashes that the row is suspected of causing.
 * - `replay` is 1 if an operator's replay queued the row.
 * Both `revived` and `replay` are also set when a row is queued again because its
 * receipt is missing. */
static const char held_table[] =
    "CREATE TABLE outbox_held("
    " dest TEXT NOT NULL, seq INTEGER NOT NULL,"
    " state TEXT NOT NULL"
    "  CHECK (state IN ('retry', 'behind', 'suspect', 'dead')),"
    " attempts INTEGER NOT NULL DEFAULT 0,"
    " due_boot BLOB, due_ms INTEGER,"
    " error TEXT, held_ms INTEGER, dead_ms INTEGER, revived INTEGER,"
    " deaths INTEGER NOT NULL DEFAULT 0,"
    " " POSTBAG__COPY_COLUMNS ","
    " replay INTEGER NOT NULL DEFAULT 0,"
    " PRIMARY KEY(dest, seq)"
    ") STRICT;"

    "CREATE INDEX outbox_held_due"
    " ON outbox_held( dest, priority, due_boot, due_ms, seq)"
    " WHERE state = 'retry';"

    /* This index includes `state`, so that the waiting rows of a key can be
     * counted without reading the table. */
    "CREATE INDEX outbox_held_key"
    " ON outbox_held(dest, key, priority, seq, state)"
    " WHERE key IS NOT NULL AND state <> 'dead';"

    "CREATE INDEX outbox_held_dead ON outbox_held(dest, seq)"
    " WHERE state = 'dead';"

    "CREATE INDEX outbox_held_ttl ON outbox_held(dest, seq)"
    " WHERE ttl_ms IS NOT NULL AND state <> 'dead';"

    "CREATE INDEX outbox_held_deaths ON outbox_held(dest, deaths)"
    " WHERE deaths > 0;"

    "CREATE INDEX outbox_held_revive ON outbox_held(dest, due_ms)"
    " WHERE state = 'dead' AND due_ms IS NOT NULL";

/* Triggers keep the held and dead totals in outbox_cursor, so that no reader
 * has to scan. */
#define OLD_BYTES \
    "(length(CAST(OLD.topic AS BLOB)) + length(CAST(OLD.payload AS BLOB)))"
#define HELD_ADD_NEW \
    " UPDATE outbox_cursor SET" \
    "  held_rows = held_rows + (NEW.state <> 'dead')," \
    "  held_bytes = held_bytes + (NEW.state <> 'dead') * " POSTBAG__NEW_BYTES \
    "," \
    "  dead_rows = dead_rows + (NEW.state = 'dead')," \
    "  dead_bytes = dead_bytes + (NEW.state = 'dead') * " POSTBAG__NEW_BYTES \
    " WHERE dest = NEW.dest AND lane = NEW.priority;"
#define HELD_SUBTRACT_OLD \
    " UPDATE outbox_cursor SET" \
    "  held_rows = held_rows - (OLD.state <> 'dead')," \
    "  held_bytes = held_bytes - (OLD.state <> 'dead') * " OLD_BYTES "," \
    "  dead_rows = dead_rows - (OLD.state = 'dead')," \
    "  dead_bytes = dead_bytes - (OLD.state = 'dead') * " OLD_BYTES \
    " WHERE dest = OLD.dest AND lane = OLD.priority;"

/* KEEP_KEY_ORDER keeps a key's held rows in order.  Dead rows aside, only the key's
 * oldest held row may be in state 'retry'.  So if the key has an older held row,
 * NEW becomes 'behind'.  If NEW itself is the oldest, the next row of the key
 * becomes 'behind'.
 *
 * The second case occurs because rows can become held out of order.  For example, a
 * row whose PUBACK was not saved is sent again after a crash.  The broker may then
 * refuse it while a later row is already held. */
#define OLDEST_OF_KEY \
    "SELECT min(seq) FROM outbox_held WHERE dest = NEW.dest" \
    "  AND key = NEW.key AND key IS NOT NULL AND priority = NEW.priority" \
    "  AND state <> 'dead'"
#define KEEP_KEY_ORDER \
    " UPDATE outbox_held SET state = 'behind', due_boot = NULL, due_ms = NULL" \
    " WHERE dest = NEW.dest AND +state = 'retry'" \
    "  AND seq IN (NEW.seq, (" OLDEST_OF_KEY " AND seq > NEW.seq))" \
    "  AND seq <> (" OLDEST_OF_KEY ");"

static const char held_triggers[] =
    "CREATE TRIGGER outbox_held_in AFTER INSERT ON outbox_held"
    " BEGIN" HELD_ADD_NEW " END;"

    "CREATE TRIGGER outbox_held_out AFTER DELETE ON outbox_held"
    " BEGIN" HELD_SUBTRACT_OLD " END;"

    "CREATE TRIGGER outbox_held_turn AFTER UPDATE OF state ON outbox_held"
    " WHEN (OLD.state = 'dead') <> (NEW.state = 'dead')"
    " BEGIN" HELD_SUBTRACT_OLD HELD_ADD_NEW " END;"

    "CREATE TRIGGER outbox_held_line AFTER INSERT ON outbox_held"
    " WHEN NEW.state = 'retry' AND NEW.key IS NOT NULL"
    " BEGIN" KEEP_KEY_ORDER " END;"

    "CREATE TRIGGER outbox_held_back AFTER UPDATE OF state ON outbox_held"
    " WHEN OLD.state = 'dead' AND NEW.state = 'retry' AND NEW.key IS NOT NULL"
    " BEGIN" KEEP_KEY_ORDER " END";

/* ---- dropped messages ---- */

/*
 * Selects a destination's oldest exact entry in outbox_lost, if the destination has
 * more than 1000 exact entries.  An entry is "exact" if it names a range of dropped
 * seqs.  The column outbox_cursor.losses counts these entries.  It is in that table
 * because the cursor's page is written anyway when an entry is added.
 */
#define FROM_SURPLUS \
    " FROM outbox_lost WHERE dest = NEW.dest AND exact" \
    " AND (SELECT losses FROM outbox_cursor" \
    " WHERE dest = NEW.dest AND lane = 0) > 1000" \
    " ORDER BY hi, lo, reason LIMIT 1"

_Static_assert(POSTBAG__LOST_MOST == 1000, "as in FROM_SURPLUS");

static const char lost_table[] =
    /* The last declared column must not be part of the primary key, because of a
     * bug in SQLite 3.40.  A WITHOUT ROWID table stores its key columns first.  So
     * if a key column were declared last, other columns would be stored after it.
     * The quick_check of that version would wrongly read those columns as NULL. */
    "CREATE TABLE outbox_lost("
    " dest TEXT NOT NULL, lo INTEGER NOT NULL, hi INTEGER NOT NULL,"
    " n INTEGER NOT NULL, bytes INTEGER NOT NULL, reason TEXT NOT NULL,"
    " exact INTEGER NOT NULL DEFAULT 1, at_ms INTEGER NOT NULL,"
    " PRIMARY KEY(dest, hi, lo, reason, exact)"
    ") STRICT, WITHOUT ROWID;"

    "CREATE UNIQUE INDEX outbox_lost_sum ON outbox_lost(dest, reason)"
    " WHERE NOT exact;"

    /* This trigger counts the entries of outbox_lost that name a range of seqs.
     * If there are too many, it merges the oldest one into the summary entry
     * that has the same `reason`. */
    "CREATE TRIGGER outbox_lost_in AFTER INSERT ON outbox_lost"
    " WHEN NEW.exact BEGIN"
    " UPDATE outbox_cursor SET losses = losses + 1"
    " WHERE dest = NEW.dest AND lane = 0;"
    " INSERT INTO outbox_lost(dest, lo, hi, n, bytes, reason, exact, at_ms)"
    "  SELECT dest, lo, hi, n, bytes, reason, 0, at_ms" FROM_SURPLUS
    DROP_MERGE ";"
    " DELETE FROM outbox_lost WHERE (dest, hi, lo, reason, exact)"
    "  = (SELECT dest, hi, lo, reason, exact" FROM_SURPLUS ");"
    " END;"

    "CREATE TRIGGER outbox_lost_out AFTER DELETE ON outbox_lost"
    " WHEN OLD.exact BEGIN"
    " UPDATE outbox_cursor SET losses = losses - 1"
    " WHERE dest = OLD.dest AND lane = 0;"
    " END";

/* ---- coalescing and expiry ---- */

static const char coalescing[] =
    "CREATE INDEX outbox_coalesce ON outbox(coalesce, seq)"
    " WHERE coalesce IS NOT NULL;"

    "CREATE INDEX outbox_held_coalesce ON outbox_held(dest, coalesce, seq)"
    " WHERE coalesce IS NOT NULL;"

    "CREATE TRIGGER outbox_replace AFTER INSERT ON outbox"
    " WHEN NEW.coalesce IS NOT NULL"
    " AND EXISTS (SELECT 1 FROM outbox o WHERE " POSTBAG__REPLACED ")"
    " BEGIN "
    DROP_COUNT(POSTBAG__REPLACED, "NEW.priority")
    DROP_SUM_UP(POSTBAG__REPLACED, "'coalesced'")
    DROP_DELETE(POSTBAG__REPLACED)
    " END";

_Static_assert(
    POSTBAG_CLOCK_IS_SET_MS == 1704067200000, "as in POSTBAG__UNSTAMPED");

static const char expiry[] =
    /* Records when a relay first saw the rows up to `seq`.  This gives an age
     * to a row with a TTL whose own timestamps are unusable
     * (sender/expiry/first_seen.h). */
    "CREATE TABLE outbox_seen("
    " dest TEXT NOT NULL, n INTEGER NOT NULL, seq INTEGER NOT NULL,"
    " boot BLOB NOT NULL, mono_ms INTEGER NOT NULL, wall_ms INTEGER NOT NULL,"
    " PRIMARY KEY(dest, n)"
    ") STRICT, WITHOUT ROWID;"

    "CREATE INDEX outbox_unstamped ON outbox(seq)"
    " WHERE " POSTBAG__UNSTAMPED ";"

    "CREATE INDEX outbox_held_unstamped ON outbox_held(dest, seq)"
    " WHERE " POSTBAG__UNSTAMPED;

/* ---- inbox ---- */

/* Deletes the inbox_key row that holds a key's last accepted version.  The row
 * stays while the inbox still has the command with that version, or any deferred
 * command of the key. */
#define FORGET_KEY \
    " DELETE FROM inbox_key WHERE consumer = old.consumer AND key = old.key" \
    "  AND NOT EXISTS (SELECT 1 FROM inbox i" \
    "   WHERE i.arrival = inbox_key.arrival)" \
    "  AND NOT EXISTS (SELECT 1 FROM inbox i WHERE i.consumer = old.consumer" \
    "   AND i.key = old.key AND i.state = 'deferred');"

static const char inbox_tables[] =
    "CREATE TABLE inbox("
    " arrival INTEGER PRIMARY KEY,"
    " consumer TEXT NOT NULL, source TEXT NOT NULL DEFAULT '',"
    " id ANY NOT NULL, content_hash BLOB, seen INTEGER NOT NULL DEFAULT 1,"
    " state TEXT NOT NULL DEFAULT 'due'"
    "  CHECK (state IN ('due', 'deferred', 'done', 'dead', 'claimed')),"
    " topic TEXT, payload ANY, content_type TEXT, key TEXT,"
    " key_version INTEGER, response_topic TEXT, correlation_data BLOB,"
    " headers TEXT, expires_ms INTEGER,"
    " attempts INTEGER NOT NULL DEFAULT 0, due_boot BLOB, due_ms INTEGER,"
    " error TEXT, result ANY, received_ms INTEGER NOT NULL,"
    " boot BLOB, mono_ms INTEGER, processed_ms INTEGER, reply TEXT,"
    " previous_version INTEGER,"
    " UNIQUE(consumer, source, id)"
    ") STRICT;"

    "CREATE INDEX inbox_due ON inbox(consumer, arrival)"
    " WHERE state IN ('due', 'deferred');"

    /* This index finds an older due or deferred command of the same key. */
    "CREATE INDEX inbox_order ON inbox(consumer, key, arrival)"
    " WHERE state IN ('due', 'deferred') AND key IS NOT NULL;"

    "CREATE INDEX inbox_dead ON inbox(arrival) WHERE state = 'dead';"

    "CREATE INDEX inbox_deferred ON inbox(consumer, key, key_version)"
    " WHERE state = 'deferred';"

    "CREATE INDEX inbox_discarded ON inbox(consumer, key, key_version)"
    " WHERE state = 'done' AND error = 'discarded';"

    /* For each command key, this table stores the last accepted version, and the
     * arrival number of the command that had that version. */
    "CREATE TABLE inbox_key("
    " consumer TEXT NOT NULL, key TEXT NOT NULL,"
    " last_version INTEGER NOT NULL, arrival INTEGER NOT NULL,"
    " PRIMARY KEY(consumer, key)"
    ") STRICT, WITHOUT ROWID;"

    "CREATE TRIGGER inbox_forget_key AFTER DELETE ON inbox"
    " WHEN old.key IS NOT NULL"
    " BEGIN" FORGET_KEY " END;"

    "CREATE TRIGGER inbox_forget_waiting AFTER UPDATE OF state ON inbox"
    " WHEN old.state = 'deferred'"
    " BEGIN" FORGET_KEY " END";

/*
 * These SQL fragments keep the totals in inbox_sum up to date.  A command counts
 * as "open" if it is due, deferred or claimed.  The SQL tests for "neither done
 * nor dead" instead, because SQLite would build a temporary table at each call
 * for an IN list of three values.
 */
#define INBOX_ADD_NEW \
    " UPDATE inbox_sum SET" \
    "  open_rows = open_rows +(NEW.state NOT IN ('done', 'dead'))," \
    " open_bytes = open_bytes +iif((NEW.state NOT IN ('done', 'dead'))," \
    " ifnull(length(CAST(NEW.payload AS BLOB)), 0)" \
    " + ifnull(length(CAST(NEW.headers AS BLOB)), 0), 0)," \
    " done_rows = done_rows +(NEW.state = 'done');"
#define INBOX_SUBTRACT_OLD \
    " UPDATE inbox_sum SET" \
    "  open_rows = open_rows -(OLD.state NOT IN ('done', 'dead'))," \
    " open_bytes = open_bytes -iif((OLD.state NOT IN ('done', 'dead'))," \
    " ifnull(length(CAST(OLD.payload AS BLOB)), 0)" \
    " + ifnull(length(CAST(OLD.headers AS BLOB)), 0), 0)," \
    " done_rows = done_rows -(OLD.state = 'done');"

/* inbox_sum has a single row, with the inbox's limits and with totals that
 * would otherwise need a scan. */
static const char inbox_totals[] =
    "CREATE TABLE inbox_sum("
    " only INTEGER PRIMARY KEY CHECK (only = 1),"
    " open_rows INTEGER NOT NULL DEFAULT 0,"
    " open_bytes INTEGER NOT NULL DEFAULT 0,"
    " done_rows INTEGER NOT NULL DEFAULT 0,"
    " forgotten INTEGER NOT NULL DEFAULT 0,"
    " max_rows INTEGER NOT NULL DEFAULT 100000,"
    " max_bytes INTEGER NOT NULL DEFAULT 67108864"
    ") STRICT;"

    "INSERT INTO inbox_sum(only) VALUES (1);"

    /* This trigger enforces max_rows only for rows in the state 'claimed',
     * because an application can insert those with plain SQL.  For commands that
     * arrive by MQTT, the receiving code checks the limits itself, once per
     * batch. */
    "CREATE TRIGGER inbox_count_new AFTER INSERT ON inbox"
    " WHEN NEW.state <> 'dead' BEGIN" INBOX_ADD_NEW
    " SELECT RAISE(ABORT, 'postbag: inbox is full: as many commands and"
    " claims as inbox_max_rows allows are not done') FROM inbox_sum"
    "  WHERE NEW.state = 'claimed' AND max_rows > 0 AND open_rows > max_rows;"
    " END;"

    "CREATE TRIGGER inbox_count_change"
    " AFTER UPDATE OF state, payload, headers ON inbox"
    " BEGIN" INBOX_SUBTRACT_OLD INBOX_ADD_NEW " END;"

    "CREATE TRIGGER inbox_count_gone AFTER DELETE ON inbox"
    " WHEN OLD.state <> 'dead'"
    " BEGIN" INBOX_SUBTRACT_OLD " END";

/* ---- optional indexes ---- */

static const char optional_indexes[] =
    "CREATE INDEX IF NOT EXISTS outbox_alike"
    " ON outbox(coalesce, key, priority, seq) WHERE coalesce IS NOT NULL;"

    "CREATE INDEX IF NOT EXISTS outbox_held_alike"
    " ON outbox_held(dest, coalesce, key, priority, seq)"
    " WHERE coalesce IS NOT NULL AND state <> 'dead';"

    "CREATE INDEX IF NOT EXISTS inbox_retry"
    " ON inbox(consumer, due_boot, due_ms) WHERE due_ms IS NOT NULL";

/* clang-format on */

/* ---- creating them ---- */

static int write_check_trigger(struct db *db, uint32_t max_payload)
{
    char sql[sizeof(check_trigger) + 16];
    int err;

    (void)snprintf(sql, sizeof(sql), check_trigger, (unsigned long)max_payload);
    err = postbag__exec(db, "DROP TRIGGER IF EXISTS outbox_check");
    return err == POSTBAG_OK ? postbag__exec(db, sql) : err;
}

int postbag__schema_create(struct db *db)
{
    static const char *const outbox[] = {outbox_tables, held_table,
        held_triggers, outbox_triggers, lost_table, coalescing, expiry};
    static const char *const rest[] = {inbox_tables, inbox_totals, status_view};
    int err = POSTBAG__EXEC_ALL(db, outbox);

    if (err == POSTBAG_OK)
        err = write_check_trigger(db, POSTBAG__MAX_PAYLOAD_DEFAULT);
    if (err == POSTBAG_OK)
        err = POSTBAG__EXEC_ALL(db, rest);
    return err == POSTBAG_OK ? postbag__schema_add_dest(db, "main") : err;
}

int postbag__schema_add_indexes(struct db *db)
{
    return postbag__exec(db, optional_indexes);
}

int postbag__has_discards(struct db *db)
{
    return postbag__has_column(db, "outbox_discard", "upto");
}

int postbag__schema_add_discards(struct db *db)
{
    return postbag__exec(db, CREATE_OUTBOX_DISCARD);
}

int postbag__schema_set_max_payload(struct db *db, uint32_t max_payload)
{
    int64_t now;
    int err = SQL_GET(db,
        "SELECT value FROM outbox_meta WHERE key = '" META_MAX_PAYLOAD "'",
        SQL_TO(&now));

    if (err != POSTBAG_OK || now == (int64_t)max_payload)
        return err;
    err = SQL_RUN(db,
        "UPDATE outbox_meta SET value = ?1 WHERE key = '" META_MAX_PAYLOAD "'",
        SQL_INT(max_payload));
    return err == POSTBAG_OK ? write_check_trigger(db, max_payload) : err;
}

int postbag__schema_add_dest(struct db *db, const char *dest)
{
    int err = SQL_RUN(db,
        "INSERT INTO outbox_dest(name, first_seq)"
        " VALUES (?1, ifnull((SELECT min(seq) FROM outbox), 1))"
        " ON CONFLICT(name) DO NOTHING",
        SQL_TEXT(dest));

    if (err != POSTBAG_OK || postbag__changes(db) == 0)
        return err;
    /* Rows that were purged before the destination was added must count as settled
     * for it.  They are counted as passed, in lane 0.
     *
     * Their number, `gone`, is the newest seq minus the number of stored rows.
     * Counting only the seqs below the oldest stored row would miss some, because
     * an urgent row may be purged before an older row. */
    return SQL_RUN(db,
        "INSERT INTO outbox_cursor(dest, lane, acked, sent_hi, settled_rows,"
        "  settled_bytes, passed)"
        " WITH stored AS (SELECT ifnull(max(seq), 0) - count(*) AS gone,"
        "  (SELECT bytes FROM outbox_sum ORDER BY seq DESC LIMIT 1)"
        "  - ifnull(sum(length(CAST(topic AS BLOB))"
        "     + length(CAST(payload AS BLOB))) FILTER (WHERE seq <= "
        "      (SELECT max(seq) FROM outbox_sum)), 0) AS gone_bytes"
        "  FROM outbox)"
        " SELECT d.name, l.lane, d.first_seq - 1, d.first_seq - 1,"
        "  iif(l.lane = 0, gone, 0), iif(l.lane = 0, gone_bytes, 0),"
        "  iif(l.lane = 0, gone, 0) FROM stored"
        " JOIN outbox_dest d JOIN (SELECT column1 AS lane FROM"
        "  (VALUES (0), (1), (2), (3))) l WHERE d.name = ?1",
        SQL_TEXT(dest));
}
