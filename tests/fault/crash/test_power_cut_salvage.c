/* SPDX-License-Identifier: MIT */
/*
 * Tests power cuts during a salvage. After a cut, the new database must either
 * hold all messages and application rows, or refuse to open. This must be true
 * even if its WAL is deleted.
 */
#include "power_cut.h"

#include <sqlite3.h>

#include "postbag/admin.h"
#include "tempdb.h"

enum { MESSAGES = 60, STATES = 40 };

struct salvage_cut {
    struct power_cut *cut;
    struct memdisk *source;
    struct sim_port port;
    int must_be_durable;
    unsigned looks;
};

static sqlite3 *connect(const struct memdisk *disk)
{
    sqlite3 *db;

    assert_int_equal(sqlite3_open(power_cut_file(disk), &db), SQLITE_OK);
    return db;
}

static void make_outbox(struct salvage_cut *s, const struct memdisk *disk)
{
    char path[128];
    const struct postbag_admin_config c = {
        .struct_size = sizeof(c), .db_path = path, .port = &s->port.port};

    (void)snprintf(path, sizeof(path), "%s", power_cut_file(disk));
    assert_ok(postbag_admin_init(&c, 0, NULL));
}

static void fill(const struct memdisk *disk)
{
    sqlite3 *db = connect(disk);

    sql_run(db,
        "CREATE TABLE state(n INTEGER PRIMARY KEY, text);"
        "WITH RECURSIVE n(i) AS (VALUES(1) UNION ALL SELECT i + 1 FROM n"
        " WHERE i < %d) INSERT INTO state(text) SELECT hex(zeroblob(100))"
        " FROM n;"
        "WITH RECURSIVE n(i) AS (VALUES(1) UNION ALL SELECT i + 1 FROM n"
        " WHERE i < %d) INSERT INTO outbox(topic, payload) SELECT 't',"
        " zeroblob(100) FROM n",
        STATES, MESSAGES);
    assert_int_equal(sqlite3_close(db), SQLITE_OK);
}

/* ---- checking a disk image ---------------------------------------------- */

static enum finding look_inside(const char *path)
{
    int is_bad = 0;
    int64_t messages;
    int64_t states;
    sqlite3 *db;

    assert_int_equal(sqlite3_open(path, &db), SQLITE_OK);
    messages = power_cut_get(db, &is_bad, "SELECT count(*) FROM outbox");
    states = power_cut_get(db, &is_bad, "SELECT count(*) FROM state");
    if (!is_bad)
        is_bad = !power_cut_is_sound(db);
    assert_int_equal(sqlite3_close(db), SQLITE_OK);
    return is_bad || messages != MESSAGES || states != STATES ? APART : SOUND;
}

/* Checks the new database that a salvage was writing when the power was cut. If
 * that database opens, it must be complete. If the salvage had already returned,
 * the database must open. */
static enum finding look_at(struct salvage_cut *s, const char *path)
{
    const struct postbag_admin_config c = {
        .struct_size = sizeof(c), .db_path = path, .port = &s->port.port};
    struct postbag_admin *a;
    int err = postbag_admin_open(&a, &c, NULL);

    postbag_admin_close(a);
    if (err == POSTBAG_OK)
        return look_inside(path);
    return s->must_be_durable ? LOST : SOUND;
}

static enum finding look(void *ctx, unsigned depth)
{
    struct salvage_cut *s = ctx;
    sqlite3_vfs *vfs = sqlite3_vfs_find(NULL);
    char path[128];
    char wal[140];
    enum finding found;

    (void)snprintf(path, sizeof(path), "%s", power_cut_file(s->cut->left));
    (void)snprintf(wal, sizeof(wal), "%s-wal", path);
    if (s->looks++ % 2 == 1) /* check every second image without its WAL */
        (void)vfs->xDelete(vfs, wal, 0);
    found = look_at(s, path);
    if (found != SOUND || (depth & CUT_VERIFY) == 0 || !s->must_be_durable)
        return found;
    return power_cut_is_verified(path) ? SOUND : DAMAGED;
}

/* ---- scenarios --------------------------------------------------------- */

static void begin(struct salvage_cut *s, struct power_cut *c)
{
    memset(s, 0, sizeof(*s));
    s->cut = c;
    c->look = look;
    c->ctx = s;
    power_cut_port(&s->port, 1);
    s->source = memdisk_new(2);
    make_outbox(s, s->source);
    fill(s->source);
    power_cut_begin(c);
    power_cut_watch(c);
}

static void end(struct salvage_cut *s)
{
    s->must_be_durable = 1;
    s->cut->promises++;
    power_cut_pause(s->cut);
    power_cut_end(s->cut);
    memdisk_free(s->source);
}

static void salvage(struct power_cut *c)
{
    char from[128];
    char to[128];
    const struct postbag_salvage how = {.struct_size = sizeof(how), .to = to};
    struct postbag_admin_config config = {
        .struct_size = sizeof(config), .db_path = from};
    struct postbag_salvaged done = {.struct_size = sizeof(done)};
    struct salvage_cut s;

    begin(&s, c);
    config.port = &s.port.port;
    (void)snprintf(from, sizeof(from), "%s", power_cut_file(s.source));
    (void)snprintf(to, sizeof(to), "%s", power_cut_file(c->disk));
    assert_ok(postbag_admin_salvage(&config, &how, &done, NULL));
    assert_int_equal(done.messages, MESSAGES);
    assert_int_equal(done.holes + done.damaged + done.left_out, 0);
    end(&s);
}

PLAIN_CASE(
    test_incomplete_database_cannot_be_opened_after_a_power_cut_in_a_salvage)
{
    power_cut_prove("F12_salvage", salvage, 5);
}

/* A negative control. It writes the same rows as a salvage, but does not mark the
 * new database as incomplete meanwhile. The check must detect this. */
static void into_an_open_one(struct power_cut *c)
{
    struct salvage_cut s;

    begin(&s, c);
    make_outbox(&s, c->disk);
    fill(c->disk);
    end(&s);
}

PLAIN_CASE(test_check_fails_if_an_incomplete_database_can_be_opened)
{
    power_cut_control("F12_salvage", "no_mark", into_an_open_one, APART);
}

int main(void)
{
    power_cut_install();
    return run_cases();
}
