/* SPDX-License-Identifier: MIT */
/*
 * Detects a database that was restored from a backup, copied or cloned.  Such a
 * database may use a seq a second time.  It therefore gets a new stream id, so
 * that no value of the `sequence` attribute names two messages.  The messages
 * and the application's tables are not changed.
 *
 * There are two checks:
 * - The database's stream id and newest seq are compared with those in a
 *   separate file, <db>-witness.  A database that is older than that file
 *   counts as restored.  A power cut must not look like a restore, so the file
 *   is written only after a WAL sync.
 * - The current machine id and file id (inode number) are compared with the
 *   recorded ones.  A new file id at the same path does not count as a copy,
 *   because some file systems renumber inodes at each mount.
 *
 * The commands of such a database are noted as restored (schema/restored.h).  A command
 * can run without putting a message, so the inbox's progress is compared too.  If only
 * that has gone back, no seq is used twice, and the stream id stays.
 *
 * The file's line `runs` counts the attempts of actions, and its last line, `sum`, is a
 * checksum.  A file with a wrong one counts as missing.
 *
 * Runs on the engine's thread.
 */
#ifndef POSTBAG_SRC_WITNESS_H
#define POSTBAG_SRC_WITNESS_H

#include "base/log.h"
#include "db/db.h"
#include "postbag/port.h"

enum { WITNESS_NOTE_BYTES = 256 };

/* The content of the file <db>-witness.  Comparing it with the database reveals a
 * restore or a copy. */
struct witness_note {
    uint8_t stream[16];
    uint8_t machine[16]; /* hash of the machine id; all zeros if unknown */
    /* The database file's id, which survives a rename. 0 if unknown. */
    uint64_t file;
    /* A hash of the database's path.  A new path together with a new file id
     * reveals a copy. */
    uint64_t path;
    /* The newest seq that was known to be on disk.  If the database's newest seq is
     * lower, rows have been lost. */
    int64_t newest;
    /* A number that rises whenever a command ends, or 0 if it is unknown. */
    int64_t progress;
    int64_t runs; /* the attempts that actions have begun */
};

enum witness_verdict {
    WITNESS_SAME,
    WITNESS_NEW,   /* no relay has opened the database before */
    WITNESS_OLDER, /* the database has lost rows, as after a restore */
    /* The database at this path used to have another stream id. */
    WITNESS_OTHER,
    WITNESS_COPY,     /* copied from a file that may still be in use */
    WITNESS_ELSEWHERE /* the database was used on another machine */
};

struct file_witness {
    struct db *db;
    const struct postbag_port *port;
    const struct log *log;
    /* The path of <db>-witness.  It is NULL if the port lacks the necessary file
     * functions, and the check is then off. */
    char *path;
    struct witness_note current;
    int64_t next_us; /* earliest time to rewrite <db>-witness */
    int is_failure_logged;
    /* Set while <db>-witness contradicts the database, so that a power cut would show the
     * same restore again.  A rename reaches the disk sooner than a write in place. */
    int must_replace;
    /* The seq that <db>-witness held at the last check for a restore, or 0 if that
     * file did not match the database.  A lower seq is never written to the file.
     * This guards against a damaged log, which can report a seq that is too low. */
    int64_t noted;
    /* Set if the check at opening found that the database had lost rows.  It is
     * cleared when that loss is reported. */
    int has_lost_rows;
    /* The note's last two values at the last reading, and the newest seq and the data
     * version at the last step. */
    int64_t progress, runs, stepped_newest;
    unsigned stepped_version;
};

/* Checks whether the database was restored or copied, and gives it a new stream
 * id if so.  Call this before anything reads that id.  An unreadable <db>-witness
 * file counts as missing. */
POSTBAG_CHECK int postbag__witness_open(struct file_witness *w, struct db *db,
    const struct postbag_port *port, const struct log *log);
/* Checks again for a restore or a copy, after the database was replaced while the
 * relay ran.  Set is_older if the database has the same stream id as before, but
 * lacks rows that the relay has seen. */
POSTBAG_CHECK int postbag__witness_recheck(
    struct file_witness *w, int is_older);
/* Compares the inbox's progress now, without waiting for a step. */
POSTBAG_CHECK int postbag__witness_check_progress(struct file_witness *w);
/* Returns 1 if the check at opening found that the database had lost rows.  Later
 * calls return 0, so that the loss is reported only once. */
int postbag__witness_take_loss(struct file_witness *w);
void postbag__witness_close(struct file_witness *w);

/* Writes the newest seq to <db>-witness, so that a later restore can be detected.
 * The relay that has the lease calls it.  It costs a WAL sync, so it is
 * rate-limited unless `force` is set.  It also watches the inbox's progress. */
void postbag__witness_step(
    struct file_witness *w, int64_t now_us, int64_t newest, int force);

/* Formats the content of <db>-witness.  Returns the length of the text, which
 * ends with a NUL. */
size_t postbag__witness_format(
    const struct witness_note *n, char out[WITNESS_NOTE_BYTES]);
/* Parses the content of <db>-witness.  Returns EINVAL if the text is malformed,
 * truncated or torn. */
POSTBAG_CHECK int postbag__witness_parse(
    const char *text, struct witness_note *out);
/* Decides whether the database was restored or copied.
 * - `current` describes the database as it is.
 * - `record` has the machine and file ids that are stored in the database, or is
 *   NULL if there are none.
 * - `note` is the content of <db>-witness, or NULL if that file is missing. */
enum witness_verdict postbag__witness_judge(const struct witness_note *current,
    const struct witness_note *record, const struct witness_note *note);

#endif
