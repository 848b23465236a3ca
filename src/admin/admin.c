/* SPDX-License-Identifier: MIT */
/* Admin calls that open, query and repair an outbox; see admin.h.  Calls on the
 * whole database are in admin_care.c, and those on destinations in
 * admin_dest.c. */
#include "admin/admin.h"

#include <stdio.h>

#include "admin/repair_store.h"
#include "base/abi.h"
#include "base/error.h"
#include "base/mem.h"
#include "base/moment.h"
#include "base/port_call.h"
#include "base/side_file.h"
#include "base/state_path.h"
#include "db/guard.h"
#include "db/write_turn.h"
#include "disk/disk.h"
#include "inbox/actions/actions.h"
#include "outbox/dest_store.h"
#include "outbox/profile_store.h"
#include "outbox/purge_store.h"
#include "outbox/writer.h"
#include "query/finding_store.h"
#include "query/inspect_store.h"
#include "query/list_store.h"
#include "query/loss_store.h"
#include "query/report_store.h"
#include "query/status_store.h"
#include "schema/schema.h"

enum {
    BUSY_MS = 5000,
    PURGE_ROWS = 256,
    SHORT_PURGE_ROWS = 16,
    WAL_FRAMES = 250
};

const char *postbag__admin_dest(const char *dest)
{
    return dest == NULL ? "main" : dest;
}

int postbag__admin_adopt(struct postbag_admin_config *to,
    const struct postbag_admin_config *from, struct postbag_fault *why)
{
    int err =
        from == NULL ? POSTBAG_EINVAL : postbag__adopt(to, sizeof(*to), from);

    if (err == POSTBAG_EVERSION) {
        (void)postbag__fail(
            why, err, "admin: struct_size is unset or unsupported");
        return POSTBAG_EVERSION;
    }
    if (err != POSTBAG_OK || to->db_path == NULL || to->port == NULL) {
        (void)postbag__fail(
            why, POSTBAG_EINVAL, "admin: db_path and port are required");
        return POSTBAG_EINVAL;
    }
    if (to->busy_ms == 0)
        to->busy_ms = BUSY_MS;
    err = postbag__mount_check(to->port, to->db_path, why);
    return err == POSTBAG_OK ? postbag__guard_claim(to->port, to->db_path,
                                   POSTBAG__TRAITS(to), why)
                             : err;
}

/* ---- open and close ---- */

static int open_db(
    struct postbag_admin *a, const struct postbag_admin_config *c)
{
    int err = postbag__boot_id(c->port, a->boot, &a->db.fault);

    if (err != POSTBAG_OK)
        return err;
    err = postbag__db_open_backed(&a->db, c->port, c->db_path,
        (c->writable ? DB_WRITE : DB_READ) | POSTBAG__TRAITS(c), DB_FULL,
        c->busy_ms);
    if (err == POSTBAG_EIO && !c->writable)
        err = postbag__db_open_copy(&a->db, c->db_path, 0);
    return err == POSTBAG_OK ? postbag__schema_check(&a->db) : err;
}

int postbag_admin_open(struct postbag_admin **out,
    const struct postbag_admin_config *config, struct postbag_fault *why)
{
    struct postbag_admin_config c;
    struct postbag_admin *a;
    int err;

    if (out == NULL)
        return postbag__fail(why, POSTBAG_EINVAL, "admin: out is NULL");
    *out = NULL;
    err = postbag__admin_adopt(&c, config, why);
    if (err != POSTBAG_OK)
        return err;
    a = postbag__alloc(sizeof(*a));
    if (a == NULL)
        return postbag__fail(why, POSTBAG_ENOMEM, "no memory for an admin");
    a->port = c.port;
    a->is_writable = c.writable != 0;
    err = open_db(a, &c);
    if (err != POSTBAG_OK) {
        (void)postbag__pass(why, &a->db.fault);
        postbag_admin_close(a);
        return err;
    }
    *out = a;
    return POSTBAG_OK;
}

void postbag_admin_close(struct postbag_admin *a)
{
    if (a == NULL)
        return;
    postbag_writer_close(a->writer);
    postbag__db_close(&a->db);
    postbag__free(a);
}

const struct postbag_fault *postbag_admin_fault(const struct postbag_admin *a)
{
    return &a->db.fault;
}

/* ---- queries ---- */

int postbag__admin_hand_out(
    struct postbag_admin *a, void *out, const void *full, size_t size)
{
    if (postbag__hand_out(out, full, size) == POSTBAG_OK)
        return POSTBAG_OK;
    return postbag__fail(&a->db.fault, POSTBAG_EVERSION,
        "admin: struct_size is unset or unsupported");
}

static int read_actions(
    struct db *db, const struct moment *now, struct postbag_database *out)
{
    struct action_survey found;
    int err = postbag__actions_survey(db, now, &found);

    out->running_actions = found.running;
    out->longest_action_ms = found.longest_ms;
    (void)snprintf(
        out->longest_action, sizeof(out->longest_action), "%s", found.longest);
    if (found.waiting_ms >= out->oldest_due_age_ms) {
        out->oldest_due_age_ms = found.waiting_ms;
        (void)snprintf(out->oldest_due_consumer,
            sizeof(out->oldest_due_consumer), ACTION_CONSUMER);
    }
    return err;
}

int postbag_admin_database(
    struct postbag_admin *a, struct postbag_database *out)
{
    struct postbag_database full = {0};
    struct moment now;
    int err = postbag__pin(&a->db);

    if (err != POSTBAG_OK)
        return err;
    err = postbag__database_read(&a->db, &full);
    if (err == POSTBAG_OK)
        err = postbag__disk_read(&a->db, a->port, &full);
    now = postbag__moment_now(a->port, a->boot);
    if (err == POSTBAG_OK)
        err = postbag__kept_replies_read(&a->db, &now, &full);
    if (err == POSTBAG_OK)
        err = postbag__oldest_due_read(&a->db, &now, &full);
    if (err == POSTBAG_OK)
        err = read_actions(&a->db, &now, &full);
    if (err == POSTBAG_OK)
        err = postbag__dropped_tables_read(&a->db, &now, &full);
    postbag__rollback(&a->db);
    return err == POSTBAG_OK
               ? postbag__admin_hand_out(a, out, &full, sizeof(full))
               : err;
}

int postbag_admin_status(
    struct postbag_admin *a, const char *dest, struct postbag_status *out)
{
    struct postbag_status full = {0};
    struct moment now;
    int err = postbag__pin(&a->db);

    if (err != POSTBAG_OK)
        return err;
    now = postbag__moment_now(a->port, a->boot);
    err = postbag__status_read(&a->db, postbag__admin_dest(dest), &now, &full);
    if (err == POSTBAG_OK)
        err =
            postbag__held_states_read(&a->db, postbag__admin_dest(dest), &full);
    if (err == POSTBAG_OK)
        err = postbag__refused_read(
            &a->db, postbag__admin_dest(dest), full.held_retry, &full);
    postbag__rollback(&a->db);
    return err == POSTBAG_OK
               ? postbag__admin_hand_out(a, out, &full, sizeof(full))
               : err;
}

int postbag_admin_losses(
    struct postbag_admin *a, const char *dest, struct postbag_stats *out)
{
    const struct moment now = postbag__moment_now(a->port, a->boot);
    struct postbag_problem totals[LOSS_TOTALS];
    struct postbag_stats full = {0};
    int err =
        postbag__losses_read(&a->db, postbag__admin_dest(dest), &now, totals);

    if (err != POSTBAG_OK)
        return err;
    for (int i = 0; i < LOSS_TOTALS; i++)
        *stats_problem(&full, postbag__loss_ids[i]) = totals[i];
    return postbag__admin_hand_out(a, out, &full, sizeof(full));
}

int postbag_admin_destinations(struct postbag_admin *a,
    int (*each)(void *ctx, const char *name), void *ctx)
{
    return postbag__dest_each(&a->db, each, ctx);
}

int postbag_admin_live_path(struct postbag_admin *a, const char *run_dir,
    const char *dest, char *out, size_t size)
{
    int err = postbag__state_path(run_dir, postbag__db_path(&a->db),
        postbag__admin_dest(dest), out, size);

    return err == POSTBAG_OK
               ? err
               : postbag__fail(&a->db.fault, err,
                     "the buffer is too small for the live state's path");
}

int postbag_admin_list(struct postbag_admin *a,
    const struct postbag_row_filter *filter,
    int (*each)(void *ctx, const struct postbag_row *row), void *ctx)
{
    struct postbag_row_filter f;
    int err = postbag__adopt(&f, sizeof(f), filter);

    if (err != POSTBAG_OK)
        return postbag__fail(
            &a->db.fault, err, "list: struct_size is unset or unsupported");
    if (f.state < POSTBAG_ROW_ANY || f.state > POSTBAG_ROW_DROPPED)
        return postbag__fail(
            &a->db.fault, POSTBAG_EINVAL, "list: there is no such state");
    f.dest = postbag__admin_dest(f.dest);
    err = postbag__pin(&a->db);
    if (err != POSTBAG_OK)
        return err;
    err = postbag__list_rows(&a->db, &f, each, ctx);
    postbag__rollback(&a->db);
    return err;
}

int postbag_admin_show(struct postbag_admin *a, const char *dest, int64_t seq,
    const struct postbag_id *id,
    int (*each)(void *ctx, const struct postbag_row *row), void *ctx)
{
    int err = postbag__pin(&a->db);

    if (err != POSTBAG_OK)
        return err;
    err = postbag__show_row(
        &a->db, postbag__admin_dest(dest), seq, id, each, ctx);
    postbag__rollback(&a->db);
    /* `each` may return 1 to stop, which is not an error. */
    return err == 1 ? POSTBAG_OK : err;
}

int postbag_admin_inbox_list(struct postbag_admin *a,
    const struct postbag_inbox_filter *filter,
    int (*each)(void *ctx, const struct postbag_inbox_row *row), void *ctx)
{
    struct postbag_inbox_filter f;
    int err = postbag__adopt(&f, sizeof(f), filter);

    if (err != POSTBAG_OK)
        return postbag__fail(
            &a->db.fault, err, "inbox: struct_size is unset or unsupported");
    err = postbag__pin(&a->db);
    if (err != POSTBAG_OK)
        return err;
    err = postbag__list_inbox(&a->db, &f, each, ctx);
    postbag__rollback(&a->db);
    return err;
}

/* ---- repair ---- */

int postbag__admin_writable(struct postbag_admin *a)
{
    if (a->is_writable)
        return postbag__guard_check_process(&a->db);
    return postbag__fail(&a->db.fault, POSTBAG_ESTATE,
        "admin: the database was opened read-only");
}

int postbag_admin_set_profile(
    struct postbag_admin *a, const char *dest, const char *profile)
{
    const struct postbag_profile *p;
    int err = postbag__admin_writable(a);

    if (err == POSTBAG_OK)
        err = postbag__profile_named(
            profile == NULL ? "(none)" : profile, &p, &a->db.fault);
    if (err == POSTBAG_OK)
        err = postbag__profile_set(&a->db, postbag__admin_dest(dest), p);
    return err;
}

/*
 * Checkpoints the WAL if it has at least most_frames frames.  Without a running
 * relay, the WAL would otherwise keep growing.  We hold the write lock during the
 * checkpoint, so that no commit can trigger SQLite's WAL-reset bug.  The checkpoint
 * runs on the connection `second`, because the connection that holds the write lock
 * cannot checkpoint.  EBUSY is ignored, since it means that another checkpoint is
 * running.
 */
static int bound_wal(
    struct postbag_admin *a, struct db *second, int64_t most_frames)
{
    int64_t in_wal = 0;
    int err = postbag__wal_frames(&a->db, &in_wal);

    if (err != POSTBAG_OK || in_wal < most_frames)
        return err;
    err = postbag__begin(&a->db, DB_NORMAL);
    if (err != POSTBAG_OK)
        return err;
    err = postbag__checkpoint(second, NULL, NULL);
    postbag__rollback(&a->db);
    if (err == POSTBAG_EBUSY)
        return POSTBAG_OK;
    return postbag__db_pass(&a->db, second, err);
}

static int open_second(struct postbag_admin *a, struct db *second)
{
    int err = postbag__db_open(second, postbag__db_path(&a->db),
        DB_WRITE | a->db.traits, DB_NORMAL, a->db.busy_ms);

    return postbag__db_pass(&a->db, second, err);
}

/*
 * Checkpoints before a write if the WAL has grown to an eighth of the free disk
 * space.  It also does so at 1000 frames, which is SQLite's default limit.  The
 * client libraries use the same rule.  A failed checkpoint is ignored, because the
 * write may still fit.  But if the write lock is busy, this returns EBUSY.
 */
static int bound_wal_for_write(struct postbag_admin *a)
{
    enum { STEP_FRAMES = 16, MAX_FRAMES = 1000 };
    struct postbag_database d = {0};
    struct db second;
    int64_t frames = 0;
    int err = postbag__wal_frames(&a->db, &frames);

    if (frames < a->checked_frames)
        a->checked_frames = 0;
    if (err != POSTBAG_OK || frames < a->checked_frames + STEP_FRAMES)
        return err;
    a->checked_frames = frames;
    err = postbag__disk_read(&a->db, a->port, &d);
    if (err != POSTBAG_OK)
        return err;
    if (frames < MAX_FRAMES &&
        (d.disk_free_bytes < 0 ||
            frames * d.page_bytes < d.disk_free_bytes / 8))
        return POSTBAG_OK;
    if (open_second(a, &second) == POSTBAG_OK)
        err = bound_wal(a, &second, frames);
    postbag__db_close(&second);
    return err == POSTBAG_EBUSY ? err : POSTBAG_OK;
}

/* Puts the message, unless a row with its id is already stored.  For a stored row,
 * this only syncs the WAL.  That row may not be on disk yet, because the sync of the
 * earlier put may have failed. */
static int put_once(struct postbag_writer *w, const struct postbag_message *m,
    struct postbag_id *id_out)
{
    struct postbag_message mine;
    int is_stored = 0;
    int err =
        m == NULL ? POSTBAG_EINVAL : postbag__adopt(&mine, sizeof(mine), m);

    if (err == POSTBAG_OK && mine.id != NULL) {
        err = postbag_find(w, mine.id, &is_stored);
        if (err != POSTBAG_OK)
            return err;
    }
    if (!is_stored)
        /* If `m` is invalid, postbag_put reports the error. */
        return postbag_put(w, m, id_out);
    if (id_out != NULL)
        *id_out = *mine.id;
    return postbag__sync_wal(&w->db);
}

static int begin_puts(struct postbag_admin *a)
{
    int err = postbag__admin_writable(a);

    if (err == POSTBAG_OK && a->writer == NULL)
        err = postbag__writer_open(
            &a->writer, a->db.handle, a->port, NULL, &a->db.fault);
    if (err == POSTBAG_OK)
        err = bound_wal_for_write(a);
    return err == POSTBAG_OK ? postbag__begin(&a->db, DB_FULL) : err;
}

int postbag__admin_put_more(struct postbag_admin *a,
    const struct postbag_message *m, struct postbag_id *id_out, int is_first)
{
    int err = is_first ? begin_puts(a) : POSTBAG_OK;

    if (err != POSTBAG_OK)
        return err;
    if (is_first)
        a->begun_bytes = a->writer->total_bytes;
    err = put_once(a->writer, m, id_out);
    if (err == POSTBAG_OK)
        return err;
    (void)postbag__pass(&a->db.fault, postbag_writer_fault(a->writer));
    return is_first ? postbag__db_end(&a->db, err) : err;
}

enum put_space postbag__admin_space_for_puts(struct postbag_admin *a)
{
    enum { OVERHEAD = 32 * 1024 }; /* bytes for other columns and indexes */
    enum { QUARTER_PER_MILLE = 250 };
    struct room *r = &a->writer->gauge.room;
    int64_t room = lesser(r->disk_free_bytes, r->bytes - r->bulk_floor);

    /* A put's check of the free space does not see the uncommitted messages.  So on a
     * short disk, they may take only an eighth of the room. */
    if (postbag__room_is_short(r) &&
        a->writer->total_bytes - a->begun_bytes + OVERHEAD > room / 8)
        return PUTS_MUST_COMMIT;
    if (!postbag__is_filling_up(r, QUARTER_PER_MILLE))
        return PUTS_AMPLE;
    if (postbag__in_transaction(&a->db))
        return PUTS_FILLING;
    /* The measurement has failed and ended the transaction, which the commit reports. */
    (void)postbag__pass(&a->db.fault, postbag_writer_fault(a->writer));
    return PUTS_MUST_COMMIT;
}

int postbag__admin_commit_puts(struct postbag_admin *a)
{
    return postbag__db_end(&a->db,
        postbag__in_transaction(&a->db) ? POSTBAG_OK : a->db.fault.code);
}

int postbag_admin_put(struct postbag_admin *a, const struct postbag_message *m,
    struct postbag_id *id_out)
{
    int err = postbag__admin_put_more(a, m, id_out, 1);

    return err == POSTBAG_OK ? postbag__commit(&a->db) : err;
}

int postbag__admin_end_batch(struct postbag_admin *a)
{
    enum { PAUSE_US = 10 * 1000 };
    const struct postbag_port *port = a->port;
    struct postbag_wake *timer;

    if (port->wake_new != NULL &&
        port->wake_new(port->ctx, &timer) == POSTBAG_OK) {
        (void)port->wait(port->ctx, timer, port->mono_us(port->ctx) + PAUSE_US);
        port->wake_free(port->ctx, timer);
    }
    return bound_wal_for_write(a);
}

/* Dead letters are requeued in batches.  They can fill most of the disk, so the WAL
 * for a single large transaction might not fit. */
int postbag_admin_requeue(struct postbag_admin *a, const char *dest,
    int64_t seq, const struct postbag_id *id, int64_t *count_out)
{
    const char *name = postbag__admin_dest(dest);
    int takes_all = seq == 0 && id == NULL;
    int64_t after = 0;
    int64_t count = 0;
    int err = postbag__admin_writable(a);

    while (err == POSTBAG_OK) {
        int more;

        err = postbag__begin(&a->db, DB_FULL);
        if (err != POSTBAG_OK)
            return err;
        more = postbag__schema_find_dest(&a->db, name);
        if (more == POSTBAG_OK && takes_all)
            more = postbag__requeue_dead(&a->db, name, &after, &count);
        else if (more == POSTBAG_OK)
            more = postbag__requeue(&a->db, name, seq, id, &count);
        if (more == POSTBAG_OK && count == 0 && !takes_all)
            more = postbag__fail(&a->db.fault, POSTBAG_ENOTFOUND,
                "there is no such message that is dead or waiting for a retry");
        err = postbag__db_end(&a->db, more < 0 ? more : POSTBAG_OK);
        if (err != POSTBAG_OK)
            return err;
        if (count_out != NULL)
            *count_out = count;
        if (more != 1)
            break;
        err = postbag__admin_end_batch(a);
    }
    return err;
}

int postbag_admin_discard(struct postbag_admin *a, const char *dest,
    int64_t seq, const struct postbag_id *id)
{
    int err = postbag__admin_writable(a);

    if (err == POSTBAG_OK)
        err = postbag__begin(&a->db, DB_FULL);
    if (err != POSTBAG_OK)
        return err;
    err = postbag__schema_find_dest(&a->db, postbag__admin_dest(dest));
    if (err == POSTBAG_OK)
        err = postbag__discard(&a->db, postbag__admin_dest(dest), seq, id,
            a->port->wall_ms(a->port->ctx));
    return postbag__db_end(&a->db, err);
}

static int purge_step(struct postbag_admin *a, struct purge *p)
{
    struct moment now;
    int err = postbag__begin(&a->db, DB_NORMAL);

    if (err != POSTBAG_OK)
        return err;
    now = postbag__moment_now(a->port, a->boot);
    err = postbag__purge(&a->db, p, &now);
    return postbag__db_end(&a->db, err);
}

/*
 * Truncates the WAL, unless it was preallocated.  A TRUNCATE checkpoint takes
 * the write lock first, so it cannot trigger SQLite's WAL-reset bug.  EBUSY is
 * ignored: it can occur while a relay runs, and the relay then truncates the
 * WAL itself.
 */
static int empty_wal(struct postbag_admin *a, struct db *second)
{
    int64_t prepared = 0;
    int err = postbag__wal_prepared(&a->db, &prepared);

    if (err != POSTBAG_OK || prepared != 0)
        return err;
    postbag__set_lock_wait(second, 0);
    err = postbag__wal_truncate(second);
    return err == POSTBAG_EBUSY ? POSTBAG_OK
                                : postbag__db_pass(&a->db, second, err);
}

/* Purges up to `left` settled rows, in batches.  If disk space is short:
 * - It checkpoints more often.
 * - It truncates the WAL at the end. */
static int purge_all(
    struct postbag_admin *a, struct db *second, int64_t left, int64_t *count)
{
    struct postbag_database d = {0};
    struct purge p = {.takes_newest = 1, .more = 1};
    int err = postbag__disk_read(&a->db, a->port, &d);
    int is_short = d.disk_free_bytes >= 0 &&
                   d.disk_free_bytes < d.min_free_bytes + ROOM_AMPLE_BYTES;
    int64_t rows = is_short ? SHORT_PURGE_ROWS : PURGE_ROWS;

    if (err == POSTBAG_OK && is_short)
        err = postbag__spare_adjust(&a->db, a->port, 1);
    if (err == POSTBAG_OK && is_short)
        err = bound_wal(a, second, 1);
    while (err == POSTBAG_OK && p.more && left > 0) {
        p.max_rows = (uint32_t)(left < rows ? left : rows);
        err = purge_step(a, &p);
        if (err != POSTBAG_OK)
            break;
        *count += p.deleted;
        left -= p.deleted;
        err = bound_wal(a, second, is_short ? SHORT_PURGE_ROWS : WAL_FRAMES);
    }
    if (err != POSTBAG_OK || !is_short)
        return err;
    err = empty_wal(a, second);
    return err == POSTBAG_OK ? postbag__spare_adjust(&a->db, a->port, 0) : err;
}

int postbag_admin_purge(
    struct postbag_admin *a, int64_t max_rows, int64_t *count_out)
{
    struct db second;
    int64_t count = 0;
    int err = postbag__admin_writable(a);

    if (err != POSTBAG_OK)
        return err;
    err = open_second(a, &second);
    if (err == POSTBAG_OK)
        err =
            purge_all(a, &second, max_rows > 0 ? max_rows : INT64_MAX, &count);
    postbag__db_close(&second);
    if (count_out != NULL)
        *count_out = count;
    return err;
}
