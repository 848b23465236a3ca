/* SPDX-License-Identifier: MIT */
/*
 * The admin call that salvages a damaged database into a new one.  It runs on
 * the caller's thread.
 */
#include <stdio.h>

#include "admin/admin.h"
#include "base/abi.h"
#include "base/error.h"
#include "base/side_file.h"
#include "recovery/salvage.h"
#include "schema/meta_keys.h"
#include "schema/receipt_schema.h"
#include "schema/schema.h"

/* Fails if the schema has a definition that only a newer SQLite can parse.  Without
 * this check, the salvage would treat that definition as damaged and omit it. */
static int refuse_newer_syntax(struct db *db)
{
    int err = postbag__exec(db, "PRAGMA writable_schema=RESET;"
                                "SELECT 1 FROM sqlite_schema LIMIT 0");

    return err == POSTBAG_ESQLITE || err == POSTBAG_ENOMEM
               ? err
               : postbag__exec(db, "PRAGMA writable_schema=ON");
}

/* Begins a read transaction, so that the salvage sees one snapshot.  Then checks
 * that the database has an outbox.  Finding one of Postbag's main tables is
 * enough for that, because the others may be unreadable. */
static int begin_to_read(struct db *db)
{
    int64_t n = 0;
    int err = refuse_newer_syntax(db);

    if (err == POSTBAG_OK)
        err = postbag__exec(db, "BEGIN");
    if (err == POSTBAG_OK)
        err = SQL_GET(db,
            "SELECT EXISTS (SELECT 1 FROM main.sqlite_schema"
            " WHERE type = 'table' AND name IN ('outbox', 'outbox_meta',"
            " 'outbox_dest', 'outbox_cursor', 'outbox_held'))",
            SQL_TO(&n));
    if (err == POSTBAG_OK && n == 0)
        err = postbag__fail(
            &db->fault, POSTBAG_ESCHEMA, "the database has no outbox");
    if (err == POSTBAG_OK &&
        postbag__schema_check_finished(db) == POSTBAG_ESCHEMA)
        err = POSTBAG_ESCHEMA;
    return err;
}

static int read_as_copy(struct db *db, const char *path)
{
    int err;

    postbag__db_close(db);
    err = postbag__db_open_copy(db, path, 1);
    return err == POSTBAG_OK ? begin_to_read(db) : err;
}

/* Refuses to salvage an outbox of another schema version, because the new
 * database's tables could not hold that version's columns.  The version number may
 * itself be damaged: it may be unreadable, or be one that no upgrade can have
 * written.  In that case the salvage is allowed. */
static int refuse_other_version(struct db *db)
{
    struct postbag_schema found;

    if (postbag__schema_read(db, &found) != POSTBAG_OK || found.version < 1 ||
        found.version == found.known ||
        (found.version == POSTBAG__SCHEMA_RECEIPTS &&
            postbag__has_receipts(db)))
        return POSTBAG_OK;
    if (found.version > found.known &&
        SQL_GET(db, "SELECT 1 FROM outbox_meta WHERE key = '" META_SCHEMA_OLDEST
                    "'") != POSTBAG_OK)
        return POSTBAG_OK;
    return postbag__fail(&db->fault, POSTBAG_ESCHEMA,
        "the outbox has schema version %lld: salvage it with that version",
        (long long)found.version);
}

static int open_from(
    struct db *db, const struct postbag_admin_config *c, unsigned *without_wal)
{
    const char *path = c->db_path;
    int err = POSTBAG_OK;

    for (int is_frozen = 0; is_frozen <= 1; is_frozen++) {
        *without_wal = (unsigned)is_frozen;
        err = postbag__db_open_damaged(db, path, POSTBAG__TRAITS(c), is_frozen);
        if (err == POSTBAG_OK)
            err = begin_to_read(db);
        if (err == POSTBAG_EIO && !is_frozen)
            err = read_as_copy(db, path);
        /* Try again only if the error may mean damage.  The second try opens the
         * database without its WAL, and so loses the newest commits. */
        if (err == POSTBAG_OK || err == POSTBAG_ENOMEM ||
            err == POSTBAG_EBUSY || err == POSTBAG_ESQLITE)
            break;
        if (is_frozen == 0)
            postbag__db_close(db);
    }
    return err == POSTBAG_OK ? refuse_other_version(db) : err;
}

static int check_new(
    const struct postbag_port *port, const char *to, struct postbag_fault *why)
{
    uint64_t id;

    if (to == NULL)
        return postbag__fail(why, POSTBAG_EINVAL, "salvage: to is required");
    if (POSTBAG__PORT_HAS(port, file_id) &&
        port->file_id(port->ctx, to, &id) == POSTBAG_OK)
        return postbag__fail(
            why, POSTBAG_EINVAL, "salvage: there is a file at %s", to);
    return postbag__storage_check(port, to, why);
}

/* Copies the page size and the auto-vacuum mode, which cannot change once the file
 * is in WAL mode.  The repair of a damaged table switches auto-vacuum off, and
 * saves the original mode in outbox_meta.  If `from` has such a saved mode, that is
 * the one to copy. */
static int copy_page_format(struct db *to, struct db *from)
{
    char sql[96];
    int64_t size = 0;
    int64_t mode = 0;
    int err = SQL_GET(from,
        "SELECT value FROM outbox_meta WHERE key = '" META_AUTO_VACUUM "'",
        SQL_TO(&mode));

    if (err != POSTBAG_OK && err != POSTBAG_ENOMEM)
        err = postbag__db_pragma(from, "auto_vacuum", &mode);
    if (err == POSTBAG_OK)
        err = postbag__db_pragma(from, "page_size", &size);
    if (err != POSTBAG_OK)
        return err;
    (void)snprintf(sql, sizeof(sql),
        "PRAGMA page_size=%d;PRAGMA auto_vacuum=%d;PRAGMA user_version=0",
        (int)size, (int)mode);
    return postbag__exec(to, sql);
}

static int open_to(struct salvage *s, const struct postbag_admin_config *c)
{
    struct db *db = s->to;
    const char *path = s->how->to;
    int64_t n = 0;
    int err = postbag__db_open_backed(db, c->port, path,
        DB_SCRATCH | POSTBAG__TRAITS(c), DB_FULL, c->busy_ms);

    if (err == POSTBAG_OK)
        err = SQL_GET(db, "SELECT count(*) FROM sqlite_schema", SQL_TO(&n));
    if (err == POSTBAG_OK && n > 0)
        err = postbag__fail(&db->fault, POSTBAG_EINVAL,
            "salvage: there is a database at %s", path);
    if (err == POSTBAG_OK)
        err = copy_page_format(db, s->from);
    if (err != POSTBAG_OK)
        return err;
    postbag__db_close(db);
    return postbag__db_open_backed(
        db, c->port, path, DB_CREATE | POSTBAG__TRAITS(c), DB_FULL, c->busy_ms);
}

static int count(struct db *db, struct postbag_salvaged *out)
{
    return SQL_GET(db,
        "SELECT count(*), (SELECT count(*) FROM outbox_held),"
        " (SELECT count(*) FROM inbox) FROM outbox WHERE EXISTS (SELECT 1"
        " FROM outbox_cursor c WHERE c.lane = priority AND c.acked < seq"
        " AND (outbox.dest IS NULL OR outbox.dest = c.dest)"
        " AND NOT EXISTS (SELECT 1 FROM outbox_held h"
        "  WHERE h.dest = c.dest AND h.seq = outbox.seq))",
        SQL_TO(&out->messages), SQL_TO(&out->held), SQL_TO(&out->commands));
}

/* Copies the old database's owner and permissions to the new files, which will
 * replace the old ones.  The new database must be closed. */
static void inherit_access(const struct postbag_admin_config *c, const char *to)
{
    static const char *const suffixes[] = {"", "-wal", "-shm"};
    char path[1024]; /* longer than any path that SQLite opens */

    for (size_t i = 0; i < sizeof(suffixes) / sizeof(suffixes[0]); i++) {
        (void)snprintf(path, sizeof(path), "%s%s", to, suffixes[i]);
        postbag__side_inherit(c->port, c->db_path, path);
    }
}

static int salvage(const struct postbag_admin_config *c,
    const struct postbag_salvage *how, struct postbag_salvaged *out,
    struct postbag_fault *why)
{
    struct db from = {0};
    struct db to = {0};
    struct salvage s = {.from = &from, .to = &to, .how = how, .out = out};
    int err = open_from(&from, c, &out->without_wal);

    s.now_ms = c->port->wall_ms(c->port->ctx);
    if (err != POSTBAG_OK) {
        (void)postbag__pass(why, &from.fault);
    } else {
        err = open_to(&s, c);
        if (err == POSTBAG_OK)
            err = postbag__salvage(&s);
        if (err == POSTBAG_OK)
            err = count(&to, out);
        if (err != POSTBAG_OK) /* either database may have failed */
            (void)postbag__pass(
                why, to.fault.code == err ? &to.fault : &from.fault);
    }
    postbag__db_close(&to);
    if (err == POSTBAG_OK)
        inherit_access(c, how->to);
    postbag__db_close(&from);
    return err;
}

int postbag_admin_salvage(const struct postbag_admin_config *config,
    const struct postbag_salvage *how, struct postbag_salvaged *out,
    struct postbag_fault *why)
{
    struct postbag_admin_config c;
    struct postbag_salvage h;
    struct postbag_salvaged done = {.struct_size = sizeof(done)};
    int err = postbag__admin_adopt(&c, config, why);

    if (err == POSTBAG_OK) {
        err = how == NULL ? POSTBAG_EINVAL : postbag__adopt(&h, sizeof(h), how);
        if (err != POSTBAG_OK)
            return postbag__fail(
                why, err, "salvage: struct_size is unset or unsupported");
        err = check_new(c.port, h.to, why);
    }
    if (err == POSTBAG_OK)
        err = salvage(&c, &h, &done, why);
    if (out != NULL)
        postbag__hand_back(out, &done, sizeof(done));
    return err;
}

const char *postbag_sqlite_version(unsigned *wal_reset_bug)
{
    int version = postbag__db_library_version();

    if (wal_reset_bug != NULL)
        *wal_reset_bug = !postbag__db_checkpoint_is_sound(version);
    return postbag__db_library_name();
}
