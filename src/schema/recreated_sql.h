/* SPDX-License-Identifier: MIT */
/* The SQL that saves and reads a report in outbox_meta.  The report says that
 * Postbag's tables were dropped and recreated, or that a salvage lost messages.
 * The code in recovery/ writes the report, and query/finding_store.c reads it. */
#ifndef POSTBAG_SRC_SCHEMA_RECREATED_SQL_H
#define POSTBAG_SRC_SCHEMA_RECREATED_SQL_H

#include "schema/meta_keys.h"

/* Saves the report of a loss.  ?1 is its text, ?2 the wall clock, ?3 the boot
 * id and ?4 the time since boot. */
#define RECREATED_SAVE \
    "REPLACE INTO outbox_meta VALUES ('" META_RECREATED "'," \
    " json_object('text', ?1, 'at_ms', ?2, 'boot', hex(?3), 'mono_ms', ?4))"

/* Selects the report's text if the report is less than a day old.  The age of a
 * report from another boot is computed from the wall clock.  So such a report is
 * ignored while that clock is not set.
 *
 * ?1 is the boot id, ?2 the time since boot, and ?3 the wall clock.  ?4 is the
 * earliest time at which the wall clock counts as set. */
#define RECREATED_SELECT_RECENT \
    "SELECT json_extract(value, '$.text') FROM outbox_meta" \
    " WHERE key = '" META_RECREATED "' AND json_valid(value) AND abs(CASE" \
    " WHEN json_extract(value, '$.boot') = hex(?1)" \
    " THEN json_extract(value, '$.mono_ms') - ?2" \
    " WHEN ?3 >= ?4 THEN json_extract(value, '$.at_ms') - ?3" \
    " END) < 86400000"

#endif
