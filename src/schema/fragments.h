/* SPDX-License-Identifier: MIT */
/*
 * SQL fragments that are used both in the stored schema and in queries, so that the
 * two agree.  The texts are part of the database format: do not change them.
 */
#ifndef POSTBAG_SRC_FRAGMENTS_H
#define POSTBAG_SRC_FRAGMENTS_H

#include "schema/meta_keys.h"

/* The maximum number of `exact` entries in outbox_lost for one destination.  An
 * exact entry lists a range of dropped seqs. */
enum { POSTBAG__LOST_MOST = 1000 };

/* The rows of a new outbox_meta. */
#define POSTBAG__INSERT_META \
    "INSERT INTO outbox_meta VALUES" \
    " ('" META_SCHEMA_VERSION "', 1), ('" META_STREAM "', randomblob(16))," \
    " ('" META_MACHINE "', NULL), ('" META_FILE "', NULL)," \
    " ('" META_MAX_PAYLOAD "', 65536), ('" META_MAX_ROWS "', 0)," \
    " ('" META_MAX_BYTES "', 0)," \
    " ('" META_OVERFLOW "', 'reject'), ('" META_MIN_FREE_BYTES "', 262144)"

/* The columns of a table that keeps copies of messages. */
#define POSTBAG__COPY_COLUMNS \
    "id BLOB NOT NULL, topic TEXT NOT NULL, payload ANY NOT NULL," \
    " key TEXT, key_version INTEGER, type TEXT, content_type TEXT," \
    " headers TEXT, priority INTEGER NOT NULL, retain INTEGER NOT NULL," \
    " ttl_ms INTEGER, coalesce TEXT, created_ms INTEGER NOT NULL," \
    " boot BLOB, mono_ms INTEGER"

/* In a trigger: the size of the message NEW. */
#define POSTBAG__NEW_BYTES \
    "(length(CAST(NEW.topic AS BLOB)) + length(CAST(NEW.payload AS BLOB)))"

/* The CloudEvents attributes that Postbag sets itself, as an SQL list.  A
 * message's headers must not use these names, or the attribute would appear
 * twice. */
#define POSTBAG__RESERVED_HEADERS \
    "'specversion','id','source','type','sequence','partitionkey'," \
    "'keyversion','replay','datacontenttype','data','data_base64'"
/* This name is reserved too.  But the trigger outbox_check lets it pass, so the relay
 * sends such a header with the prefix x. */
#define SEQUENCE_AFTER "sequenceafter"

/* True if the inserted row NEW replaces the log row `o` by coalescing.  A row that
 * a relay has reserved for sending is never replaced.  The comparison with sent_hi
 * excludes such rows. */
#define POSTBAG__REPLACED \
    "o.coalesce = NEW.coalesce AND o.seq <> NEW.seq" \
    " AND o.priority = NEW.priority AND o.key IS NEW.key" \
    " AND (NEW.dest IS NULL OR o.dest IS NEW.dest)" \
    " AND o.seq > (SELECT max(sent_hi) FROM outbox_cursor" \
    "  WHERE lane = NEW.priority)"

/* SQL condition: the row has a TTL, but its age cannot be computed from its
 * timestamps.  That happens if it was put by plain SQL, or before the clock was
 * set.  The number is POSTBAG_CLOCK_IS_SET_MS. */
#define POSTBAG__UNSTAMPED \
    "ttl_ms IS NOT NULL AND (mono_ms IS NULL OR created_ms < 1704067200000)"

/* The newest seq, which is also the number of rows ever put. */
#define POSTBAG__LAST_SEQ "(SELECT ifnull(max(seq), 0) FROM outbox)"

/* The total bytes ever put: the newest running total in outbox_sum, plus the
 * few rows after it.  Blobs are not cast, so that SQLite gets their length
 * without reading them.  `in` is "" or a schema name with its dot. */
#define POSTBAG__BYTES_PUT(in) \
    "((SELECT bytes FROM " in "outbox_sum ORDER BY seq DESC LIMIT 1)" \
    " + (SELECT ifnull(sum(length(CAST(topic AS BLOB))" \
    "  + iif(typeof(payload) = 'blob', length(payload)," \
    "        length(CAST(payload AS BLOB)))), 0) FROM " in "outbox" \
    "  WHERE seq > (SELECT max(seq) FROM " in "outbox_sum)))"

/*
 * The size of the message `o`: its topic plus its payload.  A blob is not cast,
 * so that SQLite gets its length without reading it.
 */
#define DROP_BYTES \
    "length(CAST(o.topic AS BLOB)) + iif(typeof(o.payload) = 'blob'," \
    " length(o.payload), length(CAST(o.payload AS BLOB)))"

#define DROP_NOW "CAST((julianday('now') - 2440587.5) * 86400000 AS INTEGER)"

/* The ON CONFLICT clause for an INSERT into outbox_lost.  It merges the new entry
 * into an existing entry of the same reason: either the one with the same range, or
 * the summary entry, which holds only totals. */
#define DROP_MERGE \
    " ON CONFLICT DO UPDATE SET lo = min(lo, excluded.lo)," \
    " hi = max(hi, excluded.hi), n = n + excluded.n," \
    " bytes = bytes + excluded.bytes, at_ms = max(at_ms, excluded.at_ms)"

/* The following fragments compute the state of a log row `o` for one
 * destination.  The view outbox_status and the listings share them.  `d` is the
 * destination's row of outbox_dest, and `c` is its row of outbox_cursor for the
 * lane of `o`.  `h` is the copy of `o` in outbox_held, if there is one. */
#define POSTBAG__ROW_IS_PASSED \
    "(o.seq < d.first_seq OR ifnull(o.dest <> d.name, 0))"
/*
 * True if the seq range of the outbox_lost entry `l` includes the log row `o`.  Two
 * kinds of entry never match:
 * - Entries that are not `exact`.  They hold only totals.
 * - Entries with the reason "limit".  Rows dropped for that reason are deleted at
 *   once, so a row that is still stored cannot be one of them.
 */
#define POSTBAG__LOST_COVERS_ROW \
    "(o.seq BETWEEN l.lo AND l.hi AND l.exact AND l.reason <> 'limit')"
/*
 * True if an entry of outbox_lost proves that the row `o` was dropped for the
 * destination ?1.  The entry's range must include `o`.  Its count l.n must also show
 * that every row in the range was dropped.
 *
 * No other entry lies within such a range.  So the search can end at the first entry
 * that begins after `o`, and does not read the whole table for each row.
 */
#define POSTBAG__ROW_IS_LOST POSTBAG__ROW_IS_LOST_FOR("?1")
#define POSTBAG__ROW_IS_LOST_FOR(dest) \
    "((SELECT l.lo <= o.seq FROM outbox_lost l WHERE l.dest = " dest \
    " AND l.hi >= o.seq AND l.exact AND (l.lo > o.seq" \
    " OR l.reason <> 'limit' AND l.n > l.hi - l.lo) ORDER BY l.hi) IS 1)"
/* True if the outbox_lost entry `l` lists the row `o` as dropped.  The view
 * outbox_status uses this test.  Unlike in the two macros above, an entry with the
 * reason "limit" can match, but only if `o` is a bulk row.
 *
 * This test relies on postbag__lost_correct to remove wrong "limit" entries.  A
 * trigger from earlier releases can write such an entry, whose range includes rows
 * that were not dropped.  Until the entry is removed, those rows match too. */
#define POSTBAG__LOST_NAMES_ROW_IN_VIEW \
    "(o.seq BETWEEN l.lo AND l.hi AND l.exact" \
    " AND (o.priority = 0 OR l.reason <> 'limit'))"
/*
 * The name of the state of the log row `o`, such as 'pending'.  names_row is
 * the condition for "the outbox_lost entry `l` records `o` as dropped"; pass
 * one of the POSTBAG__LOST_* macros above.
 */
#define POSTBAG__ROW_STATE(names_row) \
    "CASE WHEN h.seq IS NOT NULL THEN h.state" \
    " WHEN " POSTBAG__ROW_IS_PASSED " THEN 'passed'" \
    " WHEN o.seq > c.acked" \
    "  THEN iif(o.seq <= c.sent_hi, 'sending', 'pending')" \
    " WHEN EXISTS (SELECT 1 FROM outbox_lost l WHERE l.dest = d.name" \
    "  AND " names_row ") THEN 'dropped'" \
    " ELSE 'published' END"
#define POSTBAG__OF_ROW_LATE \
    " FROM outbox_late k WHERE k.dest = d.name AND k.lane = o.priority" \
    " AND k.seq = o.seq)"
#define POSTBAG__ROW_PUBLISHED_AT(state) \
    "CASE " state " WHEN 'published' THEN ifnull(" \
    "(SELECT k.at_ms" POSTBAG__OF_ROW_LATE \
    ", (SELECT a.at_ms FROM outbox_acks a WHERE a.dest = d.name" \
    "   AND a.lane = o.priority AND a.upto >= o.seq" \
    "   ORDER BY a.upto LIMIT 1)) END"
#define POSTBAG__ROW_ATTEMPTS \
    "coalesce(h.attempts, (SELECT k.attempts" POSTBAG__OF_ROW_LATE \
    ", o.seq <= c.sent_hi AND NOT " POSTBAG__ROW_IS_PASSED ")"

/* A GLOB pattern that finds control characters, U+01 to U+1F and U+7F to U+9F,
 * anywhere in a text.  A broker may disconnect if it gets one (MQTT 5, 1.5.4), as
 * mosquitto does.  A trigger evaluates the pattern at each put, so for speed it is
 * built by a single char() call. */
#define POSTBAG__CONTROL_PATTERN "char(42, 91, 1, 45, 31, 127, 45, 159, 93, 42)"

/* The name of the trigger that refuses puts by plain SQL while the file system
 * is nearly full. */
#define POSTBAG__ROOM_GUARD "outbox_limit_room"

#endif
