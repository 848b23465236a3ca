/* SPDX-License-Identifier: MIT */
/*
 * Admin calls on the database as a whole: verify, replay, archive and vacuum.
 * They run on the caller's thread.
 */
#include "admin/admin.h"
#include "admin/archive_store.h"
#include "admin/repair_store.h"
#include "base/abi.h"
#include "base/error.h"
#include "disk/disk.h"
#include "outbox/held_store.h"
#include "query/finding_store.h"
#include "query/status_store.h"
#include "recovery/vacuum.h"
#include "recovery/verify.h"
#include "schema/schema.h"

/* ---- verify ---- */

static int report_dropped(
    struct db *db, const char *dest, const struct postbag_verify *v)
{
    struct stmt s;
    int result = 0;
    int err = SQL_SELECT(db, &s,
        "SELECT ifnull(reason, ''), sum(n), sum(bytes)"
        " FROM outbox_lost WHERE dest = ?1"
        " GROUP BY reason ORDER BY reason",
        SQL_TEXT(dest));

    for (; err == 1; err = postbag__row(&s)) {
        result = v->dropped(v->ctx, dest, postbag__col_string(&s, 0),
            postbag__col_i64(&s, 1), postbag__col_i64(&s, 2));
        if (result != 0)
            break;
    }
    postbag__finish(&s);
    return err < 0 ? postbag__verify_unreadable(db, v, "ledger", dest, err)
                   : result;
}

static int report_ledger(
    struct postbag_admin *a, const char *dest, const struct postbag_verify *v)
{
    struct postbag_status status = {.struct_size = sizeof(status)};
    struct moment now = postbag__moment_now(a->port, a->boot);
    int err = postbag__status_read(&a->db, dest, &now, &status);

    if (err < 0)
        return postbag__verify_unreadable(&a->db, v, "ledger", dest, err);
    if (err == POSTBAG_OK && v->ledger != NULL)
        err = v->ledger(v->ctx, dest, &status);
    if (err == POSTBAG_OK && v->dropped != NULL)
        err = report_dropped(&a->db, dest, v);
    return err;
}

static int report_ledgers(
    struct postbag_admin *a, const struct postbag_verify *v)
{
    struct stmt s;
    int result = 0;
    int err =
        SQL_SELECT(&a->db, &s, "SELECT name FROM outbox_dest ORDER BY name");

    for (; err == 1; err = postbag__row(&s)) {
        result = report_ledger(a, postbag__col_string(&s, 0), v);
        if (result != 0)
            break;
    }
    postbag__finish(&s);
    return err < 0 ? postbag__verify_unreadable(&a->db, v, "ledger", NULL, err)
                   : result;
}

int postbag_admin_verify(
    struct postbag_admin *a, const struct postbag_verify *verify)
{
    struct postbag_verify v;
    int err = postbag__adopt(&v, sizeof(v), verify);

    if (err != POSTBAG_OK)
        return postbag__fail(
            &a->db.fault, err, "verify: struct_size is unset or unsupported");
    err = postbag__pin(&a->db);
    if (err != POSTBAG_OK)
        return postbag__verify_unreadable(&a->db, &v, "file", NULL, err);
    err = postbag__verify(&a->db, &v);
    if (err == POSTBAG_OK)
        err = report_ledgers(a, &v);
    postbag__rollback(&a->db);
    return err;
}

/* ---- replay ---- */

enum { REPLAY_ROWS = 1000, REPLAY_MOST = 10000 };

static int adopt_replay(struct postbag_admin *a, struct postbag_replay *to,
    const struct postbag_replay *from)
{
    int err = postbag__adopt(to, sizeof(*to), from);

    if (err != POSTBAG_OK)
        return postbag__fail(
            &a->db.fault, err, "replay: struct_size is unset or unsupported");
    if (to->max_rows < 0 || to->max_rows > REPLAY_MOST)
        return postbag__fail(&a->db.fault, POSTBAG_EINVAL,
            "replay: at most %d messages at a time", REPLAY_MOST);
    to->dest = postbag__admin_dest(to->dest);
    if (to->max_rows == 0)
        to->max_rows = REPLAY_ROWS;
    return POSTBAG_OK;
}

/* Sets *out to the bytes that further copies may take.  All waiting copies together
 * get a quarter of the space that would be free without them, so that they crowd out
 * no other message. */
static int find_room(struct postbag_admin *a, const char *dest, int64_t *out)
{
    const struct dest d = {.db = &a->db, .name = dest};
    struct postbag_database disk = {0};
    struct held_copies copies = {0};
    int err = postbag__disk_read(&a->db, a->port, &disk);

    if (err == POSTBAG_OK)
        err = postbag__held_count_copies(&d, &copies);
    int64_t taken = copies.bytes + copies.rows * HELD_ROW_BYTES;
    *out = disk.room_bytes < 0
               ? INT64_MAX
               : (disk.room_bytes - disk.min_free_bytes + taken) / 4 - taken;
    return err;
}

static int replay_batch(struct postbag_admin *a, const struct postbag_replay *w,
    int64_t *room, int64_t *count, int64_t *next)
{
    int err = postbag__begin(&a->db, DB_FULL);

    if (err != POSTBAG_OK)
        return err;
    err = postbag__schema_find_dest(&a->db, w->dest);
    if (err == POSTBAG_OK)
        err = postbag__replay(
            &a->db, w, a->port->wall_ms(a->port->ctx), room, count, next);
    return postbag__db_end(&a->db, err);
}

int postbag_admin_replay(struct postbag_admin *a,
    const struct postbag_replay *which, int64_t *count_out, int64_t *next_out)
{
    struct postbag_replay w;
    int64_t room = 0;
    int64_t total = 0;
    int64_t count = 0;
    int err = postbag__admin_writable(a);

    if (err == POSTBAG_OK)
        err = adopt_replay(a, &w, which);
    if (err == POSTBAG_OK)
        err = find_room(a, w.dest, &room);
    while (err == POSTBAG_OK) {
        int64_t next = 0;

        err = replay_batch(a, &w, &room, &count, &next);
        if (err != POSTBAG_OK)
            break;
        total += count;
        if (count_out != NULL)
            *count_out = total;
        if (next_out != NULL)
            *next_out = next;
        if (total == 0 && next != 0)
            return postbag__fail(&a->db.fault, POSTBAG_EAGAIN,
                "no room for more copies: go on from %lld when the relay has "
                "sent"
                " those that wait, or when more disk space is free",
                (long long)next);
        w.from_seq = next;
        w.max_rows -= count;
        if (next == 0 || count == 0 || w.max_rows == 0)
            break;
        err = postbag__admin_end_batch(a);
    }
    return err;
}

/* ---- archive ---- */

enum { ARCHIVE_ROWS = 256 };

static int read_batch(struct postbag_admin *a, const struct postbag_archive *x,
    struct archive_batch *batch)
{
    int err = postbag__pin(&a->db);

    if (err != POSTBAG_OK)
        return err;
    err = postbag__archive_next(
        &a->db, x->dest, ARCHIVE_ROWS, x->row, x->ctx, batch);
    postbag__rollback(&a->db);
    return err;
}

static int mark_batch(struct postbag_admin *a, const struct postbag_archive *x,
    const struct archive_batch *batch)
{
    int err = x->sync(x->ctx);

    if (err == POSTBAG_OK)
        err = postbag__begin(&a->db, DB_NORMAL);
    if (err != POSTBAG_OK)
        return err;
    err = postbag__archive_mark(&a->db, x->dest, batch->upto);
    return postbag__db_end(&a->db, err);
}

static int archive_all(struct postbag_admin *a, const struct postbag_archive *x,
    int64_t *count, int64_t *gone)
{
    struct archive_batch batch = {.rows = ARCHIVE_ROWS};
    int err = postbag__schema_find_dest(&a->db, x->dest);

    while (err == POSTBAG_OK && batch.rows == ARCHIVE_ROWS) {
        err = read_batch(a, x, &batch);
        if (err == POSTBAG_OK)
            err = mark_batch(a, x, &batch);
        if (err != POSTBAG_OK)
            break;
        *count += batch.rows;
        *gone += batch.gone;
    }
    return err;
}

int postbag_admin_archive(struct postbag_admin *a,
    const struct postbag_archive *archive, int64_t *count_out,
    int64_t *gone_out)
{
    struct postbag_archive x;
    int64_t count = 0;
    int64_t gone = 0;
    int err = postbag__admin_writable(a);

    if (err != POSTBAG_OK)
        return err;
    err = postbag__adopt(&x, sizeof(x), archive);
    if (err == POSTBAG_OK && (x.row == NULL || x.sync == NULL))
        err = POSTBAG_EINVAL;
    if (err != POSTBAG_OK)
        return postbag__fail(&a->db.fault, err,
            "archive: struct_size is unset or unsupported, or a callback is "
            "missing");
    x.dest = postbag__admin_dest(x.dest);
    err = archive_all(a, &x, &count, &gone);
    if (count_out != NULL)
        *count_out = count;
    if (gone_out != NULL)
        *gone_out = gone;
    return err;
}

/* ---- vacuum ---- */

static int file_bytes(struct db *db, int64_t *out)
{
    int64_t pages = 0;
    int64_t page_bytes = 0;
    int64_t wal_bytes = 0;
    int err = postbag__db_pragma(db, "main.page_count", &pages);

    if (err == POSTBAG_OK)
        err = postbag__db_pragma(db, "main.page_size", &page_bytes);
    if (err == POSTBAG_OK)
        err = postbag__wal_bytes(db, &wal_bytes);
    *out = pages * page_bytes + wal_bytes;
    return err;
}

/* Vacuums the database, and measures its files before and after.  VACUUM writes
 * the whole database to the WAL, so the WAL is truncated afterwards. */
static int vacuum(struct db *db, const struct postbag_port *port,
    int64_t *before, int64_t *after)
{
    int err = postbag__schema_check(db);

    if (err == POSTBAG_OK)
        err = file_bytes(db, before);
    if (err == POSTBAG_OK && postbag__resize_spare(port, db, -1) > 0) {
        (void)postbag__resize_spare(port, db, 0);
        err = postbag__wal_truncate(db);
    }
    if (err == POSTBAG_OK)
        err = postbag__vacuum(db);
    /* The failed vacuum has filled the disk with its WAL.  Try to free that
     * space. */
    if (err == POSTBAG_ENOSPC) {
        struct postbag_fault first = db->fault;

        if (postbag__wal_truncate(db) != POSTBAG_OK)
            db->fault = first;
    }
    if (err == POSTBAG_OK)
        err = postbag__exec(db, "PRAGMA main.wal_checkpoint(TRUNCATE)");
    if (err == POSTBAG_OK)
        err = postbag__spare_adjust(db, port, 0);
    return err == POSTBAG_OK ? file_bytes(db, after) : err;
}

int postbag_admin_vacuum(const struct postbag_admin_config *config,
    int64_t *before_out, int64_t *after_out, struct postbag_fault *why)
{
    struct postbag_admin_config c;
    struct db db;
    int64_t before = 0;
    int64_t after = 0;
    int err = postbag__admin_adopt(&c, config, why);

    if (err != POSTBAG_OK)
        return err;
    err = postbag__db_open(
        &db, c.db_path, DB_READ | POSTBAG__TRAITS(&c), DB_FULL, c.busy_ms);
    if (err == POSTBAG_OK)
        err = postbag__vacuum_check(&db);
    postbag__db_close(&db);
    if (err == POSTBAG_OK)
        err = postbag__db_open(
            &db, c.db_path, DB_ALONE | POSTBAG__TRAITS(&c), DB_FULL, c.busy_ms);
    if (err == POSTBAG_OK)
        err = vacuum(&db, c.port, &before, &after);
    if (err == POSTBAG_EBUSY)
        (void)postbag__fail(&db.fault, err,
            "the database is in use: stop the relay and the application first");
    postbag__db_close(&db);
    if (before_out != NULL)
        *before_out = before;
    if (after_out != NULL)
        *after_out = after;
    return err == POSTBAG_OK ? err : postbag__pass(why, &db.fault);
}
