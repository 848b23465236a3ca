/* SPDX-License-Identifier: MIT */
/*
 * SQL that is part of the stored schema and also of queries, which must agree
 * with it.  The texts are part of the database format: do not change them.
 */
#ifndef POSTBAG_SRC_FRAGMENTS_H
#define POSTBAG_SRC_FRAGMENTS_H

/* The most entries of outbox_lost per destination that name exact ranges. */
enum { POSTBAG__LOST_MOST = 1000 };

/*
 * Attributes of an event that a column holds, or that are ours: a header of
 * the same name would be a second one.  A list for SQL.
 */
#define POSTBAG__RESERVED_HEADERS \
    "'specversion','id','source','type','sequence','partitionkey'," \
    "'keyversion','replay','datacontenttype','data','data_base64'"

/*
 * NEW replaces o, and no relay has begun with o: it is above every reservation
 * of its lane, and so above every cursor, too.
 */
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

#endif
