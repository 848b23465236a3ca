/* SPDX-License-Identifier: MIT */
/* See witness.h. */
#include "maintenance/witness.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "base/error.h"
#include "base/hash.h"
#include "base/hex.h"
#include "base/lesser.h"
#include "base/mem.h"
#include "base/sha256.h"
#include "base/side_file.h"
#include "inbox/actions/actions.h"
#include "schema/meta_keys.h"
#include "schema/restored.h"

static const int64_t every_us = INT64_C(600) * 1000 * 1000;

/* ---- the witness file's format ---- */

/* Formats the text of <db>-witness.  That file is written without a sync, so the
 * line "end" lets a reader check that it is complete.  Newer values come after
 * that line, where earlier releases ignore them.  The file is overwritten in place, so
 * the last line has a checksum, which reveals a mix of two texts. */
size_t postbag__witness_format(
    const struct witness_note *n, char out[WITNESS_NOTE_BYTES])
{
    char stream[33];
    char machine[33];
    char progress[32] = "";
    char runs[32] = "";

    if (n->progress != 0 || n->runs != 0)
        (void)snprintf(progress, sizeof(progress), "progress=%016" PRIx64 "\n",
            (uint64_t)n->progress);
    if (n->runs != 0)
        (void)snprintf(
            runs, sizeof(runs), "runs=%016" PRIx64 "\n", (uint64_t)n->runs);
    (void)postbag__hex_encode(stream, n->stream, sizeof(n->stream));
    (void)postbag__hex_encode(machine, n->machine, sizeof(n->machine));
    size_t len = (size_t)snprintf(out, WITNESS_NOTE_BYTES,
        "stream=%s\nmachine=%s\nfile=%016" PRIx64 "\npath=%016" PRIx64
        "\nnewest=%016" PRIx64 "\nend\n%s%s",
        stream, machine, n->file, n->path, (uint64_t)n->newest, progress, runs);
    return len + (size_t)snprintf(out + len, WITNESS_NOTE_BYTES - len,
                     "sum=%016" PRIx64 "\n", hash_bytes(HASH_START, out, len));
}

/* Read `prefix` and then `count` bytes in hex.  Returns 0 on a mismatch. */
static int take_hex(
    const char **at, const char *prefix, uint8_t *out, size_t count)
{
    size_t len = strlen(prefix);

    if (strncmp(*at, prefix, len) != 0 ||
        !postbag__hex_decode(out, *at + len, count))
        return 0;
    *at += len + 2 * count;
    return 1;
}

static int take_number(const char **at, const char *prefix, uint64_t *out)
{
    uint8_t bytes[8] = {0};

    if (!take_hex(at, prefix, bytes, sizeof(bytes)))
        return 0;
    *out = 0;
    for (size_t i = 0; i < sizeof(bytes); i++)
        *out = *out << 8 | bytes[i];
    return 1;
}

/* Earlier releases write no checksum, since they replace the file atomically. */
static int is_torn(const char *text)
{
    const char *at = strstr(text, "\nsum=");
    uint64_t sum = 0;

    if (at == NULL)
        return 0;
    uint64_t expected = hash_bytes(HASH_START, text, (size_t)(at + 1 - text));
    return !take_number(&at, "\nsum=", &sum) || sum != expected;
}

int postbag__witness_parse(const char *text, struct witness_note *out)
{
    uint64_t newest = 0;
    uint64_t progress = 0;
    uint64_t runs = 0;
    int is_whole;

    memset(out, 0, sizeof(*out));
    is_whole = !is_torn(text) && take_hex(&text, "stream=", out->stream, 16) &&
               take_hex(&text, "\nmachine=", out->machine, 16) &&
               take_number(&text, "\nfile=", &out->file) &&
               take_number(&text, "\npath=", &out->path) &&
               take_number(&text, "\nnewest=", &newest) &&
               strncmp(text, "\nend\n", 5) == 0;
    out->newest = (int64_t)newest;
    if (is_whole && take_number(&text, "\nend\nprogress=", &progress))
        out->progress = (int64_t)progress;
    if (is_whole && take_number(&text, "\nruns=", &runs))
        out->runs = (int64_t)runs;
    return is_whole ? POSTBAG_OK : POSTBAG_EINVAL;
}

/* ---- comparison ---- */

static int is_other_machine(const uint8_t a[16], const uint8_t b[16])
{
    static const uint8_t unknown[16];

    return memcmp(a, b, 16) != 0 && memcmp(a, unknown, 16) != 0 &&
           memcmp(b, unknown, 16) != 0;
}

static int is_other_file(uint64_t a, uint64_t b)
{
    return a != b && a != 0 && b != 0;
}

/* Decides whether the database was copied, restored or replaced.  `current`
 * describes the database as it is now.  It is compared with `record`, which was
 * stored in the database, and with `note`, which was stored in <db>-witness.
 *
 * These two changes do not count as a copy:
 * - A new file id at the same path, with no rows lost.  This happens if the
 *   database is dumped while no relay runs and then reloaded, or if its file
 *   system has no stable file ids.
 * - A new path with the same file id.  This happens if the file is renamed. */
enum witness_verdict postbag__witness_judge(const struct witness_note *current,
    const struct witness_note *record, const struct witness_note *note)
{
    /* A NULL `record` means that no relay has opened this database yet.  But if
     * <db>-witness shows earlier messages, then the database is a very early backup
     * or has replaced another database. */
    if (record == NULL)
        return note != NULL && note->newest > 0 ? WITNESS_OTHER : WITNESS_NEW;
    if (is_other_machine(current->machine, record->machine))
        return WITNESS_ELSEWHERE;
    if (note == NULL)
        return is_other_file(current->file, record->file) ? WITNESS_COPY
                                                          : WITNESS_SAME;
    if (memcmp(current->stream, note->stream, 16) != 0)
        return WITNESS_OTHER;
    if (current->newest < note->newest)
        return WITNESS_OLDER;
    if (current->path != note->path && is_other_file(current->file, note->file))
        return WITNESS_COPY;
    return record->file == (uint64_t)FILE_OF_A_COPY ? WITNESS_COPY
                                                    : WITNESS_SAME;
}

/* ---- the current state ---- */

static void hash(const void *bytes, size_t len, void *out, size_t size)
{
    uint8_t digest[SHA256_BYTES];

    postbag__sha256_pair("postbag witness", bytes, len, digest);
    memcpy(out, digest, size);
}

static int read_stream(struct file_witness *w)
{
    struct stmt s;
    int found = SQL_SELECT(w->db, &s,
        "SELECT value FROM outbox_meta WHERE key = '" META_STREAM "'");

    if (found == 1)
        (void)postbag__col_copy(&s, 0, w->current.stream, 16);
    return postbag__sql_end(&s, found);
}

static int read_current(struct file_witness *w)
{
    const char *path = postbag__db_path(w->db);
    uint8_t id[16];
    int err;

    hash(path, strlen(path), &w->current.path, sizeof(w->current.path));
    /* The machine id is confidential (machine-id(5)), so only its hash is
       stored. */
    if (w->port->machine_id(w->port->ctx, id) == POSTBAG_OK)
        hash(id, sizeof(id), w->current.machine, sizeof(w->current.machine));
    if (w->port->file_id(w->port->ctx, path, &w->current.file) != POSTBAG_OK)
        w->current.file = 0;
    err = SQL_GET(w->db, "SELECT ifnull((SELECT max(seq) FROM outbox), 0)",
        SQL_TO(&w->current.newest));
    if (err != POSTBAG_ECORRUPT)
        return err;
    /* The log is damaged, so its newest seq is unknown.  Assume that no rows are
     * lost, so that the relay can start and rebuild the log. */
    w->current.newest = INT64_MAX;
    return POSTBAG_OK;
}

/* Reads the inbox's progress and the actions' attempts into *w.  If either has gone back,
 * the commands are noted as restored. */
static int check_progress(struct file_witness *w)
{
    int64_t progress = 0;
    int64_t runs = 0;
    int found = SQL_FIND(w->db, SELECT_INBOX_PROGRESS, SQL_TO(&progress));

    if (found == 1 && has_action_table(w->db))
        found = SQL_FIND(
            w->db, "SELECT sum(runs) FROM inbox_action", SQL_TO(&runs));
    /* A damaged inbox must not keep the relay from sending. */
    if (found != 1)
        return found == POSTBAG_ECORRUPT ? POSTBAG_OK : found;
    int has_gone_back = progress < w->progress || runs < w->runs;
    int err = has_gone_back ? postbag__restored_note(w->db) : POSTBAG_OK;

    w->must_replace |= has_gone_back;
    if (err == POSTBAG_OK) {
        w->progress = progress;
        w->runs = runs;
    }
    return err;
}

int postbag__witness_check_progress(struct file_witness *w)
{
    return w->db == NULL ? POSTBAG_OK : check_progress(w);
}

/* ---- what the database and the witness file have recorded ---- */

/* Reads the machine id and file id that are stored in the database.  Returns 1 if
 * they were found, 0 if not, or an error. */
static int read_record(struct file_witness *w, struct witness_note *out)
{
    struct stmt s;
    int found = SQL_SELECT(w->db, &s,
        "SELECT m.value, f.value FROM outbox_meta m JOIN outbox_meta f"
        " WHERE m.key = '" META_MACHINE "' AND f.key = '" META_FILE "'"
        "  AND m.value IS NOT NULL");

    memset(out, 0, sizeof(*out));
    if (found == 1) {
        (void)postbag__col_copy(&s, 0, out->machine, 16);
        out->file = (uint64_t)postbag__col_i64(&s, 1);
    }
    postbag__finish(&s);
    return found;
}

/* Reads <db>-witness.  Returns 1 if that file exists and is valid, else 0. */
static int read_note(struct file_witness *w, struct witness_note *out)
{
    char text[WITNESS_NOTE_BYTES + 1];
    size_t len = 0;
    struct postbag_fault why = {.code = POSTBAG_ECORRUPT};
    int err = postbag__side_read(
        w->port, w->path, text, sizeof(text) - 1, &len, &why);

    if (err == POSTBAG_OK) {
        text[len] = '\0';
        if (postbag__witness_parse(text, out) == POSTBAG_OK)
            return 1;
        postbag__log(w->log, POSTBAG_LOG_NOTICE, POSTBAG_OK,
            "%s is incomplete, as is usual after a power cut: writing it again",
            w->path);
    } else if (err != POSTBAG_ENOTFOUND) {
        postbag__log(w->log, POSTBAG_LOG_WARNING, err,
            "%s cannot be read (%s): a copy of the database would not be seen",
            w->path, postbag__side_reason(&why));
    }
    return 0;
}

/* ---- starting a new stream ---- */

static int has_lost_rows(enum witness_verdict verdict)
{
    return verdict == WITNESS_OLDER || verdict == WITNESS_OTHER;
}

static void log_new_stream(
    const struct file_witness *w, enum witness_verdict verdict)
{
    static const char *const what[] = {
        [WITNESS_OLDER] = "is older than what its relay last saw",
        [WITNESS_OTHER] = "has replaced another database",
        [WITNESS_COPY] = "is a copy of another file",
        [WITNESS_ELSEWHERE] = "comes from another machine",
    };

    postbag__log(w->log, POSTBAG_LOG_WARNING, POSTBAG_OK,
        "the database %s: its messages are a new stream from now on (attribute"
        " sequence) and may be sent again%s",
        what[verdict],
        has_lost_rows(verdict)
            ? "; later rows are gone, and unsent ones among them are lost"
            : "");
}

/* Stores the current machine and file ids in the database, and a new stream id if
 * is_new_stream is set.  Call it in a DB_FULL transaction, because a new stream
 * id must be durable before any message is sent with it. */
static int write_record(struct file_witness *w, int is_new_stream)
{
    int err = SQL_RUN(w->db,
        "INSERT INTO outbox_meta(key, value) VALUES ('" META_MACHINE "', ?1),"
        " ('" META_FILE "', ?2)"
        " ON CONFLICT(key) DO UPDATE SET value = excluded.value",
        SQL_BLOB(w->current.machine, sizeof(w->current.machine)),
        SQL_INT((int64_t)w->current.file));

    if (err != POSTBAG_OK || !is_new_stream)
        return err;
    w->must_replace = 1;
    return postbag__exec(w->db, "UPDATE outbox_meta SET value = randomblob(16)"
                                " WHERE key = '" META_STREAM "'");
}

/* Sets *verdict to whether the database was restored or copied.  Returns 1 if the
 * ids that are stored in the database must be updated, 0 if not, or an error. */
static int judge_database(struct file_witness *w,
    const struct witness_note *note, enum witness_verdict *verdict)
{
    struct witness_note record;
    int is_known = read_record(w, &record);
    int err = is_known < 0 ? is_known : read_stream(w);

    if (err != POSTBAG_OK)
        return err;
    *verdict =
        postbag__witness_judge(&w->current, is_known ? &record : NULL, note);
    return *verdict != WITNESS_SAME || record.file != w->current.file ||
           memcmp(record.machine, w->current.machine, 16) != 0;
}

/* Updates the machine, file and stream ids in the database.  It first repeats the
 * comparison under the write lock, since another relay may be starting and have
 * done this already. */
static int update_record(struct file_witness *w,
    const struct witness_note *note, enum witness_verdict *verdict)
{
    int err = postbag__begin(w->db, DB_FULL);

    if (err != POSTBAG_OK)
        return err;
    int is_stale = judge_database(w, note, verdict);
    err = is_stale == 1 ? write_record(w, *verdict != WITNESS_SAME) : is_stale;
    err = postbag__db_end(w->db, err);
    return err == POSTBAG_OK ? read_stream(w) : err;
}

static int compare(struct file_witness *w)
{
    struct witness_note file;
    /* Read <db>-witness first and the database second.  Other relays write them in
     * the opposite order.  So a concurrent write cannot make <db>-witness seem
     * newer than the database, which would look like a restore. */
    const struct witness_note *note = read_note(w, &file) ? &file : NULL;
    enum witness_verdict verdict = WITNESS_SAME;
    int err = read_current(w);

    if (err == POSTBAG_OK) {
        int is_stale = judge_database(w, note, &verdict);

        /* The update erases the evidence, so the commands must be noted first. */
        if (verdict > WITNESS_NEW)
            err = postbag__restored_note(w->db);
        if (err == POSTBAG_OK)
            err = is_stale == 1 ? update_record(w, note, &verdict) : is_stale;
    }
    w->progress = note != NULL ? note->progress : 0;
    w->runs = note != NULL ? note->runs : 0;
    if (err == POSTBAG_OK)
        err = check_progress(w);
    if (verdict > WITNESS_NEW)
        log_new_stream(w, verdict);
    w->has_lost_rows = has_lost_rows(verdict);
    w->noted = note != NULL && verdict == WITNESS_SAME ? note->newest : 0;
    /* Make the next step rewrite <db>-witness.  A step normally writes only if the
     * newest seq has risen, but after a restore that seq may have fallen. */
    w->current.newest = -1;
    return err;
}

int postbag__witness_open(struct file_witness *w, struct db *db,
    const struct postbag_port *port, const struct log *log)
{
    const char *path = postbag__db_path(db);
    size_t size = strlen(path) + sizeof("-witness");

    memset(w, 0, sizeof(*w));
    w->db = db;
    w->port = port;
    w->log = log;
    if (port->machine_id == NULL || port->file_id == NULL ||
        port->read_file == NULL)
        return POSTBAG_OK;
    w->path = postbag__alloc(size);
    if (w->path == NULL)
        return postbag__fail(&db->fault, POSTBAG_ENOMEM, "no memory");
    (void)snprintf(w->path, size, "%s-witness", path);
    return compare(w);
}

int postbag__witness_take_loss(struct file_witness *w)
{
    int has_lost = w->has_lost_rows;

    w->has_lost_rows = 0;
    return has_lost;
}

void postbag__witness_close(struct file_witness *w)
{
    postbag__free(w->path);
    w->path = NULL;
}

/* ---- writing the witness file ---- */

static int write_note(struct file_witness *w, const char **reason_out)
{
    struct postbag_fault why = {0};
    char text[WITNESS_NOTE_BYTES];
    size_t len = postbag__witness_format(&w->current, text);
    int err = postbag__sync_wal(w->db);

    /* The WAL must be synced before <db>-witness is written.  Otherwise a power cut
     * could leave the database older than <db>-witness, which would look like a
     * restore. */
    *reason_out = w->db->fault.text;
    if (err != POSTBAG_OK)
        return err;
    err = (w->must_replace ? postbag__side_replace : postbag__side_overwrite)(
        w->port, postbag__db_path(w->db), w->path, text, len, &why);
    w->must_replace &= err != POSTBAG_OK;
    *reason_out = postbag__side_reason(&why);
    return err;
}

/* Checks the progress after a commit.  A step with new messages is spared that query,
 * since their loss would reveal a restore too.  After a failure, the next step tries
 * again. */
static void watch_progress(struct file_witness *w, int64_t newest, int force)
{
    unsigned version = postbag__db_data_version(w->db);
    int is_due = version != w->stepped_version && newest <= w->stepped_newest;

    w->stepped_newest = newest;
    if ((is_due || force) && check_progress(w) == POSTBAG_OK)
        w->stepped_version = version;
}

void postbag__witness_step(
    struct file_witness *w, int64_t now_us, int64_t newest, int force)
{
    const char *reason;
    int err;

    /* Never lower the recorded seq.  The caller's value can be too low if the log
       is damaged. */
    if (newest < w->noted)
        newest = w->noted;
    if (w->path == NULL)
        return;
    watch_progress(w, newest, force);
    int has_news =
        newest > w->current.newest || w->progress != w->current.progress;

    /* An action's attempt is noted at once, since a missed restore would repeat it. */
    if (w->runs == w->current.runs &&
        (!has_news || (now_us < w->next_us && !force)))
        return;
    w->current.newest = greater(newest, w->current.newest);
    w->current.progress = w->progress;
    w->current.runs = w->runs;
    w->next_us = now_us + every_us;
    err = write_note(w, &reason);
    if (err != POSTBAG_OK && !w->is_failure_logged)
        postbag__log(w->log, POSTBAG_LOG_WARNING, err,
            "%s cannot be written (%s): a copy of the database would not be"
            " seen",
            w->path, reason);
    w->is_failure_logged = err != POSTBAG_OK;
}

int postbag__witness_recheck(struct file_witness *w, int is_older)
{
    int err = w->path == NULL ? POSTBAG_OK : read_current(w);
    int64_t newest = w->current.newest;

    if (err == POSTBAG_OK && is_older) {
        w->noted = 0;
        err = postbag__restored_note(w->db);
        if (err == POSTBAG_OK)
            err = postbag__begin(w->db, DB_FULL);
        if (err == POSTBAG_OK)
            err = postbag__db_end(w->db, write_record(w, 1));
        if (err == POSTBAG_OK)
            log_new_stream(w, WITNESS_OLDER);
    }
    if (err != POSTBAG_OK || w->path == NULL)
        return err;
    err = is_older ? read_stream(w) : compare(w);
    /* The caller already knows of any lost rows, so do not report them again. */
    w->has_lost_rows = 0;
    /* Write <db>-witness now, so that other relays accept the new stream id. */
    w->current.newest = -1;
    if (err == POSTBAG_OK)
        postbag__witness_step(w, w->port->mono_us(w->port->ctx),
            newest == INT64_MAX ? 0 : newest, 1);
    return err;
}
