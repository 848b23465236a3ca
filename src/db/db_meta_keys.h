/* SPDX-License-Identifier: MIT */
/* The keys of outbox_meta that src/db uses.  schema/meta_keys.h has the rest,
 * and explains the comments. */
#ifndef POSTBAG_SRC_DB_DB_META_KEYS_H
#define POSTBAG_SRC_DB_DB_META_KEYS_H

/* 1; present if commits are padded.  db/padding.c */
#define META_SECTOR_PADDING "sector_padding"
/* 4096 random bytes, the filler of a padded commit.  db/padding.c */
#define META_PADDING "padding"
/* The WAL size given to postbag_prepare.  db/wal.c */
#define META_WAL_PREPARED_BYTES "wal_prepared_bytes"
/* Counts the commits that only cut the WAL or test the storage.  db/wal.c */
#define META_WAL_CUTS "wal_cuts"

#endif
