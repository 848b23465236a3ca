/* SPDX-License-Identifier: MIT */
/* The SQL that adds and removes the tables and triggers for receipts, which
 * receipt_schema.h describes.  The texts are part of the database format. */
#include "schema/receipt_schema.h"

#include "schema/fragments.h"

/* clang-format off */
static const char add[] =
    "CREATE TABLE outbox_receipt("
    " dest TEXT NOT NULL,"
    " lane INTEGER NOT NULL,"
    " confirmed INTEGER NOT NULL,"
    " epoch INTEGER NOT NULL DEFAULT 0,"
    " purge_upto INTEGER NOT NULL DEFAULT 0,"
    " extra_rows INTEGER NOT NULL DEFAULT 0,"
    " extra_bytes INTEGER NOT NULL DEFAULT 0,"
    " paused INTEGER NOT NULL DEFAULT 0,"
    " PRIMARY KEY(dest, lane)"
    ") STRICT, WITHOUT ROWID;"

    "CREATE TABLE outbox_owed("
    " dest TEXT NOT NULL, seq INTEGER NOT NULL, attempts INTEGER NOT NULL,"
    " " POSTBAG__COPY_COLUMNS ","
    " PRIMARY KEY(dest, seq)"
    ") STRICT;"

    /* This trigger silently skips the DELETE of an unconfirmed row, and records the
     * highest skipped seq in the column purge_upto.  postbag__receipt_save deletes
     * the skipped rows once they are confirmed.  Our own purge spares such rows. */
    "CREATE TRIGGER outbox_receipt_keep BEFORE DELETE ON outbox BEGIN"
    " UPDATE outbox_receipt SET purge_upto = max(purge_upto, OLD.seq)"
    " WHERE lane = OLD.priority AND confirmed < OLD.seq AND OLD.seq <="
    " (SELECT acked FROM outbox_cursor"
    " WHERE dest = outbox_receipt.dest AND lane = OLD.priority);"
    " SELECT RAISE(IGNORE) FROM outbox_receipt JOIN outbox_cursor"
    " USING (dest, lane) WHERE lane = OLD.priority AND confirmed < OLD.seq"
    " AND OLD.seq <= acked; END;"

    "CREATE TRIGGER outbox_receipt_owe AFTER DELETE ON outbox_held"
    " WHEN OLD.state <> 'dead' BEGIN"
    " REPLACE INTO outbox_owed SELECT dest, OLD.seq, OLD.attempts + 1,"
    " OLD.id, OLD.topic, OLD.payload, OLD.key, OLD.key_version, OLD.type,"
    " OLD.content_type, OLD.headers, OLD.priority, OLD.retain, OLD.ttl_ms,"
    " OLD.coalesce, OLD.created_ms, OLD.boot, OLD.mono_ms"
    " FROM outbox_receipt WHERE dest = OLD.dest AND lane = 0;"
    " END;"

    /*
     * The next two triggers keep a relay that does not use receipts from filling
     * the disk.  The rows that such a relay settles stay unconfirmed, so they are
     * not purged, and no size limit counts them.  The first trigger counts those
     * rows.  The second pauses the destination when they reach max_rows or
     * max_bytes.
     *
     * The first trigger recognizes such a relay by its epoch.  Every relay raises
     * the epoch in outbox_dest when it takes the lease.  Only a relay that uses
     * receipts also stores that epoch in outbox_receipt.  So the trigger counts
     * rows only while the two epochs differ.
     */
    "CREATE TRIGGER outbox_receipt_extra AFTER UPDATE OF acked ON outbox_cursor"
    " BEGIN UPDATE outbox_receipt SET"
    " extra_rows = extra_rows + NEW.settled_rows - OLD.settled_rows,"
    " extra_bytes = extra_bytes + NEW.settled_bytes - OLD.settled_bytes"
    " WHERE dest = NEW.dest AND lane = NEW.lane"
    " AND epoch <> (SELECT epoch FROM outbox_dest WHERE name = NEW.dest); END;"

    "CREATE TRIGGER outbox_receipt_pause AFTER UPDATE OF extra_rows"
    " ON outbox_receipt WHEN NEW.extra_rows > OLD.extra_rows"
    " AND NOT (SELECT paused FROM outbox_dest WHERE name = NEW.dest)"
    " AND EXISTS (SELECT 1 FROM outbox_meta"
    " WHERE key IN ('" META_MAX_ROWS "', '" META_MAX_BYTES "')"
    " AND value BETWEEN 1 AND"
    " (SELECT sum(iif(key = '" META_MAX_ROWS "', extra_rows, extra_bytes))"
    " FROM outbox_receipt WHERE dest = NEW.dest)) BEGIN"
    " UPDATE outbox_receipt SET paused = 1 WHERE dest = NEW.dest;"
    " UPDATE outbox_dest SET paused = 1 WHERE name = NEW.dest; END;"

    "CREATE TRIGGER outbox_receipt_gone AFTER DELETE ON outbox_dest BEGIN"
    " DELETE FROM outbox_receipt WHERE dest = OLD.name;"
    " DELETE FROM outbox_owed WHERE dest = OLD.name; END;"

    "INSERT OR IGNORE INTO outbox_meta VALUES ('" META_SCHEMA_OLDEST "', 1);"
    "UPDATE outbox_meta SET value = 2"
    " WHERE key = '" META_SCHEMA_VERSION "' AND value = 1";
/* clang-format on */

static const char drop[] =
    "DROP TRIGGER IF EXISTS outbox_receipt_keep;"
    "DROP TRIGGER IF EXISTS outbox_receipt_extra;"
    "DROP TRIGGER outbox_receipt_owe; DROP TRIGGER outbox_receipt_gone;"
    "DROP TABLE outbox_receipt; DROP TABLE outbox_owed;"
    "UPDATE outbox_meta SET value = 1"
    " WHERE key = '" META_SCHEMA_VERSION "' AND value = 2;"
    "DELETE FROM outbox_meta"
    " WHERE key = '" META_SCHEMA_OLDEST "' AND NOT EXISTS"
    " (SELECT 1 FROM outbox_meta WHERE key = '" META_SCHEMA_FILLED "')";

/* Returns 1 if the receipt tables exist.  It looks for one of our columns, not just
 * for the table, since an application may have its own table named
 * outbox_receipt. */
int postbag__has_receipts(struct db *db)
{
    return postbag__has_column(db, "outbox_receipt", "purge_upto");
}

int postbag__receipt_schema_add(struct db *db)
{
    return postbag__exec(db, add);
}

int postbag__receipt_schema_remove(struct db *db)
{
    return postbag__exec(db, drop);
}
