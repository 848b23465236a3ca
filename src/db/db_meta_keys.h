/* SPDX-License-Identifier: MIT */
/* The keys of outbox_meta that src/db uses.  schema/meta_keys.h has the rest,
 * and explains the comments. */
#ifndef POSTBAG_SRC_DB_DB_META_KEYS_H
#define POSTBAG_SRC_DB_DB_META_KEYS_H

/* Present, with the value 1, if commits are padded. See db/padding.c. */
#define META_SECTOR_PADDING "sector_padding"
/* 4096 random bytes, the filler of a padded commit. See db/padding.c. */
#define META_PADDING "padding"
/* The WAL size that was passed to postbag_prepare. See db/wal.c. */
#define META_WAL_PREPARED_BYTES "wal_prepared_bytes"
/* Counts the commits that only shrink the WAL or test the storage. See db/wal.c. */
#define META_WAL_CUTS "wal_cuts"

#endif
