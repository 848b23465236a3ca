/* SPDX-License-Identifier: MIT */
/* The keys of the table outbox_meta that src/db uses.  See schema/meta_keys.h for
 * the other keys, and for the rules that apply to all keys. */
#ifndef POSTBAG_SRC_DB_DB_META_KEYS_H
#define POSTBAG_SRC_DB_DB_META_KEYS_H

/* Present, with the value 1, if the option sector_padding is on.  See
 * db/padding.c. */
#define META_SECTOR_PADDING "sector_padding"
/* 4096 random bytes.  Rewriting this value after a commit fills the rest of that
 * commit's last disk sector.  See db/padding.h. */
#define META_PADDING "padding"
/* The WAL size that was passed to postbag_prepare. See db/wal.c. */
#define META_WAL_PREPARED_BYTES "wal_prepared_bytes"
/* A dummy counter.  Shrinking the WAL and testing the storage both need a commit
 * that writes something, so they increment this counter.  See db/wal.c. */
#define META_WAL_CUTS "wal_cuts"

/* The smallest write that always changes a page. */
#define DB_TOUCH_SQL \
    "INSERT INTO main.outbox_meta(key, value) VALUES ('" META_WAL_CUTS "', 1)" \
    " ON CONFLICT(key) DO UPDATE SET value = value + 1"

#endif
