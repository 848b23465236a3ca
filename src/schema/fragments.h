/* SPDX-License-Identifier: MIT */
/*
 * SQL that is part of the stored schema and also of queries, which must agree
 * with it.  The texts are part of the database format: do not change them.
 */
#ifndef POSTBAG_SRC_FRAGMENTS_H
#define POSTBAG_SRC_FRAGMENTS_H

#include "schema/meta_keys.h"

/* The maximum number of exact entries in outbox_lost for one destination. */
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

/* Event attributes that come from a column or from Postbag, as an SQL list.  A
 * header of the same name would duplicate one. */
#define POSTBAG__RESERVED_HEADERS \
    "'specversion','id','source','type','sequence','partitionkey'," \
    "'keyversion','replay','datacontenttype','data','data_base64'"

/* NEW replaces row o by coalescing.  No relay has started to send o: it is
 * above every reservation of its lane, and so above every cursor. */
#define POSTBAG__REPLACED \
    "o.coalesce = NEW.coalesce AND o.seq <> NEW.seq" \
    " AND o.priority = NEW.priority AND o.key IS NEW.key" \
    " AND (NEW.dest IS NULL OR o.dest IS NEW.dest)" \
    " AND o.seq > (SELECT max(sent_hi) FROM outbox_cursor" \
    "  WHERE lane = NEW.priority)"

/* A row with a TTL whose timestamps cannot tell its age: it was put by plain
 * SQL, or before the clock was set (POSTBAG_CLOCK_IS_SET_MS). */
#define POSTBAG__UNSTAMPED \
    "ttl_ms IS NOT NULL AND (mono_ms IS NULL OR created_ms < 1704067200000)"

/* The newest seq, which is also the number of rows ever put. */
#define POSTBAG__LAST_SEQ "(SELECT ifnull(max(seq), 0) FROM outbox)"

/* Total bytes ever put: the newest running total plus the few rows after it.
 * The length of a blob is known without reading it; a text must be read.  `in`
 * is "" or a schema name with its dot. */
#define POSTBAG__BYTES_PUT(in) \
    "((SELECT bytes FROM " in "outbox_sum ORDER BY seq DESC LIMIT 1)" \
    " + (SELECT ifnull(sum(length(CAST(topic AS BLOB))" \
    "  + iif(typeof(payload) = 'blob', length(payload)," \
    "        length(CAST(payload AS BLOB)))), 0) FROM " in "outbox" \
    "  WHERE seq > (SELECT max(seq) FROM " in "outbox_sum)))"

/*
 * The size of the message o: its topic plus its payload. A blob's length is
 * known without reading it, but a text must be read.
 */
#define DROP_BYTES \
    "length(CAST(o.topic AS BLOB)) + iif(typeof(o.payload) = 'blob'," \
    " length(o.payload), length(CAST(o.payload AS BLOB)))"

#define DROP_NOW "CAST((julianday('now') - 2440587.5) * 86400000 AS INTEGER)"

/* Merges an INSERT into outbox_lost with an existing entry: one with the same
 * range and reason, or the summary entry of that reason. */
#define DROP_MERGE \
    " ON CONFLICT DO UPDATE SET lo = min(lo, excluded.lo)," \
    " hi = max(hi, excluded.hi), n = n + excluded.n," \
    " bytes = bytes + excluded.bytes, at_ms = max(at_ms, excluded.at_ms)"

/* The state of an outbox row o for one destination, shared by the view
 * outbox_status and the listings.  d is the destination's row of outbox_dest, c
 * its row of outbox_cursor for o's lane, and h the copy of o in outbox_held, if
 * any. */
#define POSTBAG__ROW_IS_PASSED \
    "(o.seq < d.first_seq OR ifnull(o.dest <> d.name, 0))"
/*
 * True if the range of entry l of outbox_lost includes row o. Summary entries
 * never match. Neither do entries with the reason "limit", whose rows are
 * deleted. The stored view lacks that second rule; see postbag__lost_correct.
 */
#define POSTBAG__LOST_COVERS_ROW \
    "(o.seq BETWEEN l.lo AND l.hi AND l.exact AND l.reason <> 'limit')"
/*
 * Like POSTBAG__LOST_COVERS_ROW, but true only if row o was certainly dropped.
 * It excludes entries that span more rows than they count, which lost_store.h
 * calls covers.
 */
#define POSTBAG__LOST_NAMES_ROW \
    "(" POSTBAG__LOST_COVERS_ROW " AND l.n > l.hi - l.lo)"
#define POSTBAG__LOST_NAMES_ROW_IN_VIEW \
    "(o.seq BETWEEN l.lo AND l.hi AND l.exact" \
    " AND (o.priority = 0 OR l.reason <> 'limit'))"
/*
 * The state of row o. Pass one of the POSTBAG__LOST_* conditions above as
 * names_row.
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

/* Control characters, on which a broker may disconnect, as mosquitto does (MQTT
 * 5, 1.5.4).  The pattern is *[U+01-U+1F U+7F-U+9F]*, in one call because a
 * trigger builds it again at each put. */
#define POSTBAG__CONTROL_PATTERN "char(42, 91, 1, 45, 31, 127, 45, 159, 93, 42)"

/* The trigger that refuses plain SQL while the file system is nearly full. */
#define POSTBAG__ROOM_GUARD "outbox_limit_room"

#endif
