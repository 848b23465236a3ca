/* SPDX-License-Identifier: MIT */
/* The report on the last dropped tables or salvage, in outbox_meta.  recovery/
 * writes it, and query/finding_store.c reads it. */
#ifndef POSTBAG_SRC_SCHEMA_RECREATED_SQL_H
#define POSTBAG_SRC_SCHEMA_RECREATED_SQL_H

#include "schema/meta_keys.h"

/* ?1 is the report, ?2 the wall clock, ?3 the boot id and ?4 the boot time. */
#define RECREATED_SAVE \
    "REPLACE INTO outbox_meta VALUES ('" META_RECREATED "'," \
    " json_object('text', ?1, 'at_ms', ?2, 'boot', hex(?3), 'mono_ms', ?4))"

/* The report, if it is less than a day old.  ?1 is the boot id, ?2 the boot
 * time and ?3 the wall clock, which counts as set from ?4 on. */
#define RECREATED_SELECT_RECENT \
    "SELECT json_extract(value, '$.text') FROM outbox_meta" \
    " WHERE key = '" META_RECREATED "' AND json_valid(value) AND abs(CASE" \
    " WHEN json_extract(value, '$.boot') = hex(?1)" \
    " THEN json_extract(value, '$.mono_ms') - ?2" \
    " WHEN ?3 >= ?4 THEN json_extract(value, '$.at_ms') - ?3" \
    " END) < 86400000"

#endif
