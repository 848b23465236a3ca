/* SPDX-License-Identifier: MIT */
/*
 * Internals of the admin API, which tools use.  A handle has one connection, with
 * read transactions for queries and short write transactions for repairs.  A handle
 * never talks to an engine.  Instead, the relay notices the changes in the
 * database.  All calls run on the caller's thread.
 */
#ifndef POSTBAG_SRC_ADMIN_H
#define POSTBAG_SRC_ADMIN_H

#include "base/moment.h"
#include "db/db.h"
#include "postbag/admin.h"

enum put_space {
    PUTS_AMPLE,
    PUTS_FILLING, /* A size limit is a quarter used, or the disk is nearly full. */
    PUTS_MUST_COMMIT /* The puts have used their share of the disk, or are undone. */
};

struct postbag_admin {
    struct db db;
    const struct postbag_port *port;
    uint8_t boot[16];
    int is_writable;
    /* The writer for puts, or NULL before the first put.  It stays open, because
     * compiling its INSERT costs far more than a put. */
    struct postbag_writer *writer;
    /* The WAL's size in frames when it was last compared with the free disk space.
     * bound_wal_for_write repeats that check only after the WAL has grown by some
     * more frames. */
    int64_t checked_frames;
    int64_t begun_bytes; /* the writer's total_bytes at the last begin */
};

/* Copies and validates the configuration.  Refuses a database file that is itself a
 * mount point, as when a container mounts only that file.  Errors, such as EVERSION
 * and EINVAL, are explained in `why`. */
POSTBAG_CHECK int postbag__admin_adopt(struct postbag_admin_config *to,
    const struct postbag_admin_config *from, struct postbag_fault *why);
/* Copies the result `full` to the caller's struct `out`, up to out's struct_size.
 * If struct_size is unset or larger than `size`, returns EVERSION and sets the
 * handle's fault. */
POSTBAG_CHECK int postbag__admin_hand_out(
    struct postbag_admin *a, void *out, const void *full, size_t size);
/* Returns dest, or "main" if it is NULL. */
const char *postbag__admin_dest(const char *dest);
/* Checks that the handle may write.  Returns ESTATE if it was opened
 * read-only. */
POSTBAG_CHECK int postbag__admin_writable(struct postbag_admin *a);
/* Call this between two batches of a long job.  It pauses, so that other writers can
 * take the write lock.  Then it checkpoints the WAL if that has grown too large. */
POSTBAG_CHECK int postbag__admin_end_batch(struct postbag_admin *a);

/* With the next three functions, `put --lines` queues several messages in one
 * transaction.  This one is like postbag_admin_put, but does not commit.  With
 * is_first, it begins the transaction, and leaves none open after an error. */
POSTBAG_CHECK int postbag__admin_put_more(struct postbag_admin *a,
    const struct postbag_message *m, struct postbag_id *id_out, int is_first);
/* Says whether the open transaction has space for further puts. */
enum put_space postbag__admin_space_for_puts(struct postbag_admin *a);
/* Commits the puts that have succeeded.  If a failed put has ended the transaction,
 * returns that put's error. */
POSTBAG_CHECK int postbag__admin_commit_puts(struct postbag_admin *a);

/* postbag_admin_inbox_requeue, which also counts the commands that it leaves out. */
POSTBAG_CHECK int postbag__admin_inbox_requeue(struct postbag_admin *a,
    const struct postbag_inbox_choice *which, int64_t *count_out,
    int64_t *left_out);

#endif
