/* SPDX-License-Identifier: MIT */
/*
 * Updates.  The tables get to a new version in three steps:
 *
 *   expand    postbag_open or postbag_admin_init adds what is new
 *   backfill  engines of the new version fill it in old rows, a few at a time
 *   contract  postbag_admin_contract takes away what only older versions need
 *
 * Before the last one, which is never taken unasked, programs of the older
 * version go on, and a device may fall back to them.  After it they get
 * ESCHEMA; so do writers and admins of the new version before the first step.
 */
#ifndef POSTBAG_UPGRADE_H
#define POSTBAG_UPGRADE_H

#include "postbag/admin.h"

#ifdef __cplusplus
extern "C" {
#endif

/* Versions of the tables; all four are the same where no update is going on. */
struct postbag_schema {
    size_t struct_size;
    int64_t known;   /* POSTBAG_SCHEMA_VERSION of the library that runs */
    int64_t version; /* the tables are expanded up to this one, */
    int64_t filled;  /* backfilled up to this one, */
    int64_t oldest;  /* and of use to libraries from this one on */
};

/**
 * How far an update is.
 * @param out  struct_size is yours to set; the rest is filled
 * @return POSTBAG_OK, EVERSION, ENOTFOUND (the version is gone since the open);
 *         EBUSY, EIO, ENOSPC, ENOMEM, ECORRUPT
 * Thread: the admin's.  Blocks: on SQLite.
 */
POSTBAG_API POSTBAG_CHECK int postbag_admin_schema(
    struct postbag_admin *a, struct postbag_schema *out);

/**
 * End an update, in one transaction: from then on older libraries refuse the
 * database, and there is no way back.  Nobody else may have it open, since who
 * does may be of an older version: call it before the firmware opens it.
 * Nothing is written where it was done before.
 * @param config  writable is not looked at
 * @param why     may be NULL; filled on failure
 * @return POSTBAG_OK, EINVAL, EVERSION, ESTATE (the backfill has not ended),
 *         EBUSY (somebody has the database open), ESCHEMA (no outbox, one that
 *         is not expanded, or one that this library may not use); ESTORAGE,
 *         ESQLITE, EIO, ENOSPC, ENOMEM, ECORRUPT
 * Thread: any.  Blocks: on SQLite, with an fsync.
 */
POSTBAG_API POSTBAG_CHECK int postbag_admin_contract(
    const struct postbag_admin_config *config, struct postbag_fault *why);

#ifdef __cplusplus
}
#endif

#endif
