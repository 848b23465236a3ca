/* SPDX-License-Identifier: MIT */
/*
 * Detects a database that was restored from a backup, copied or cloned.
 *
 * Such a database is consistent in itself, so it is compared with the file
 * <db>-witness and with the machine and file ids recorded in it.  On a mismatch
 * it gets a new stream id, so that no value of the `sequence` attribute names
 * two messages.  Nothing else changes.  Engine thread.
 *
 * The inode alone would not do, since some file systems renumber inodes at each
 * mount.  The witness is written after a WAL sync, so it is never ahead of the
 * database.
 */
#ifndef POSTBAG_SRC_WITNESS_H
#define POSTBAG_SRC_WITNESS_H

#include "base/log.h"
#include "db/db.h"
#include "postbag/port.h"

enum { WITNESS_NOTE_BYTES = 256 };

/* The content of the witness file. */
struct witness_note {
    uint8_t stream[16];
    uint8_t machine[16]; /* zeros: unknown */
    uint64_t file;       /* id that survives a rename; 0: unknown */
    uint64_t path;       /* hash of the path */
    int64_t newest;      /* a seq that was durable */
};

enum witness_verdict {
    WITNESS_SAME,
    WITNESS_NEW,      /* no relay has opened it before */
    WITNESS_OLDER,    /* it has lost rows */
    WITNESS_OTHER,    /* the file at this path had another stream id */
    WITNESS_COPY,     /* copied from a file that may still be in use */
    WITNESS_ELSEWHERE /* it was used on another machine */
};

struct file_witness {
    struct db *db;
    const struct postbag_port *port;
    const struct log *log;
    char *path; /* NULL: off, the port lacks the functions */
    struct witness_note current;
    int64_t next_us; /* earliest next write */
    int is_failure_logged;
    int64_t noted;     /* the newest seq in the file, when it last matched */
    int has_lost_rows; /* found at opening, and not reported yet */
};

/* Compare, and assign a new stream id if needed.  Call before anything reads
 * that id.  An unreadable witness file counts as missing. */
POSTBAG_CHECK int postbag__witness_open(struct file_witness *w, struct db *db,
    const struct postbag_port *port, const struct log *log);
/* The same for a database that was changed under the relay.  is_older: it has
 * the same stream id, but has lost rows that the relay saw. */
POSTBAG_CHECK int postbag__witness_recheck(
    struct file_witness *w, int is_older);
/* Returns 1, once, if the database had lost rows when it was opened. */
int postbag__witness_take_loss(struct file_witness *w);
void postbag__witness_close(struct file_witness *w);

/* Record the newest seq; called by the lease owner.  It costs a WAL sync, so it
 * is rate-limited unless force is set. */
void postbag__witness_step(
    struct file_witness *w, int64_t now_us, int64_t newest, int force);

/* Returns the length of the text, which ends with a NUL. */
size_t postbag__witness_format(
    const struct witness_note *n, char out[WITNESS_NOTE_BYTES]);
/* EINVAL: the text is malformed or truncated. */
POSTBAG_CHECK int postbag__witness_parse(
    const char *text, struct witness_note *out);
/* record: the machine and file ids stored in the database.  note: the witness
 * file.  Either is NULL if it is missing. */
enum witness_verdict postbag__witness_judge(const struct witness_note *current,
    const struct witness_note *record, const struct witness_note *note);

#endif
