/* SPDX-License-Identifier: MIT */
/*
 * Tests power cuts while the relay rebuilds a damaged outbox table, with and
 * without auto-vacuum. After each cut, the next relay must finish the repair, with
 * these results:
 * - Every readable message has been sent.
 * - Every unreadable message is recorded as lost, exactly once.
 * - If the newest rows were destroyed, the stream id has changed.
 * - The application's own table and index are intact.
 */
#include "power_cut.h"

#include <sqlite3.h>
#include <stdlib.h>

#include "postbag/admin.h"
#include "relay.h"

enum { MESSAGES = 60, STATES = 40, PAGE = 2048, REPAIR_MS = 20000 };

struct rebuild_cut {
    struct world before, after;
    struct relay relay, next;
    int is_end_lost;
    int64_t first_lost, lost;
    /* A number that summarizes the last disk image on which a relay was run. look()
     * uses it to recognize an unchanged image. */
    int64_t progress;
    char is_sent[MESSAGES + 1];
};

static void note_sent(void *ctx, const struct fake_sent *s)
{
    char *is_sent = ctx;
    long seq = strtol(s->payload, NULL, 10);

    if (seq >= 1 && seq <= MESSAGES)
        is_sent[seq] = 1;
}

static void run(struct relay *r, struct world *w, char *is_sent)
{
    relay_init(r, w);
    r->out->auto_settle = 1;
    r->out->on_send = note_sent;
    r->out->on_send_ctx = is_sent;
    if (relay_may_open(r) != POSTBAG_OK)
        return;
    relay_run_ms(r, REPAIR_MS);
    relay_close(r);
}

/* ---- after a cut ---- */

static int holds(sqlite3 *db, const char *sql, int64_t expected)
{
    int is_bad = 0;

    return power_cut_get(db, &is_bad, sql) == expected;
}

static int is_state_whole(sqlite3 *db)
{
    return holds(db,
        "SELECT count(*) FROM state WHERE text = printf('%.200c', 'x') || n",
        STATES);
}

static enum finding check_tables(const struct rebuild_cut *b, sqlite3 *db)
{
    if (!is_state_whole(db))
        return LOST;
    if (!holds(db,
            "SELECT integrity_check = 'ok' FROM "
            "pragma_integrity_check('outbox')",
            1) ||
        !holds(
            db, "SELECT value FROM outbox_meta WHERE key = 'damage_found'", 1))
        return DAMAGED;
    if (!holds(db,
            "SELECT value <> (SELECT id FROM old_stream) FROM outbox_meta"
            " WHERE key = 'stream'",
            b->is_end_lost))
        return RENAMED;
    /* If the end of the log was destroyed, the number of lost messages is
     * unknown. Then only check that outbox_lost has one entry. */
    return holds(db,
               b->is_end_lost ? "SELECT count(*) FROM outbox_lost"
                              : "SELECT sum(n) FROM outbox_lost",
               b->is_end_lost ? 1 : b->lost)
               ? SOUND
               : APART;
}

/* Runs VACUUM and then the integrity checks. Without the VACUUM, they would
 * report the pages of the old, damaged outbox table. */
static int is_sound_after_vacuum(sqlite3 *db, const char *path)
{
    return sqlite3_exec(db, "VACUUM", NULL, NULL, NULL) == SQLITE_OK &&
           power_cut_is_sound(db) && power_cut_is_verified(path);
}

static enum finding run_next_relay(struct rebuild_cut *b)
{
    char is_sent[MESSAGES + 1];
    enum finding found;
    sqlite3 *db;

    memcpy(is_sent, b->is_sent, sizeof(is_sent));
    power_cut_port(&b->after.sim, 2);
    run(&b->next, &b->after, is_sent);
    assert_int_equal(sqlite3_open(b->after.t.path, &db), SQLITE_OK);
    found = check_tables(b, db);
    if (found == SOUND && !is_sound_after_vacuum(db, b->after.t.path))
        found = DAMAGED;
    assert_int_equal(sqlite3_close(db), SQLITE_OK);
    for (int seq = 1; seq <= MESSAGES && found == SOUND; seq++)
        if (!is_sent[seq] &&
            (seq < b->first_lost || seq >= b->first_lost + b->lost))
            found = FORGOTTEN;
    return found;
}

/* Checks the disk image that a power cut has left. If its commits differ from
 * those of the previous image, this also runs the next relay on it. Otherwise
 * it runs the relay only on a sample of the images, because a relay run is
 * slow. */
static enum finding look(void *ctx, unsigned depth)
{
    struct rebuild_cut *b = ctx;
    enum finding found;
    int is_bad = 0;
    int64_t progress;
    sqlite3 *db;

    assert_int_equal(sqlite3_open(b->after.t.path, &db), SQLITE_OK);
    (void)sqlite3_db_config(db, SQLITE_DBCONFIG_NO_CKPT_ON_CLOSE, 1, NULL);
    progress = power_cut_get(db, &is_bad,
        "SELECT 1 + sum(acked) + 1000 * (SELECT count(*) FROM outbox_meta)"
        " FROM outbox_cursor");
    if (holds(db, "SELECT 1 FROM outbox_meta WHERE key = 'damage_found'", 1))
        found = check_tables(b, db);
    else
        found = is_state_whole(db) ? SOUND : LOST;
    assert_int_equal(sqlite3_close(db), SQLITE_OK);
    if (found != SOUND || (progress == b->progress && depth == 0))
        return found;
    b->progress = progress;
    return run_next_relay(b);
}

/* ---- scenarios ---- */

static void fill(struct rebuild_cut *b, unsigned auto_vacuum)
{
    const struct postbag_admin_config config = {.struct_size = sizeof(config),
        .db_path = b->before.t.path,
        .port = &b->before.sim.port};
    sqlite3 *db;

    assert_int_equal(sqlite3_open(b->before.t.path, &db), SQLITE_OK);
    sql_run(db,
        "PRAGMA page_size = %d; PRAGMA auto_vacuum = %u;"
        "CREATE TABLE state(n INTEGER PRIMARY KEY, text)",
        PAGE, auto_vacuum);
    assert_ok(postbag_admin_init(&config, 0, NULL));
    sql_run(db,
        "CREATE INDEX mine ON outbox(topic) WHERE outbox.priority = 0;"
        "CREATE TABLE old_stream AS SELECT value AS id FROM outbox_meta"
        " WHERE key = 'stream';"
        "CREATE TABLE numbers AS WITH RECURSIVE n(i) AS (VALUES (1) UNION ALL"
        " SELECT i + 1 FROM n WHERE i < %d) SELECT i, zeroblob(200) FROM n;"
        "INSERT INTO outbox(topic, payload)"
        " SELECT 't', printf('%%-100d', i) FROM numbers;"
        "INSERT INTO state SELECT i, printf('%%.200c', 'x') || i FROM numbers"
        " LIMIT %d;"
        "DROP TABLE numbers",
        MESSAGES, STATES);
    assert_int_equal(sqlite3_close(db), SQLITE_OK);
}

static int64_t of_leaf(struct rebuild_cut *b, sqlite3 *db, const char *what)
{
    return sql_get(db,
        "SELECT %s FROM (SELECT *, sum(ncell) OVER (ORDER BY path) AS upto"
        " FROM dbstat WHERE name = 'outbox' AND pagetype = 'leaf')"
        " WHERE %d BETWEEN upto - ncell + 1 AND upto",
        what, b->is_end_lost ? MESSAGES : MESSAGES / 2);
}

static void zero_leaf(struct rebuild_cut *b, struct memdisk *disk)
{
    sqlite3 *db = tempdb_connect(&b->before.t);
    int64_t page = of_leaf(b, db, "pageno");
    size_t len;

    b->lost = of_leaf(b, db, "ncell");
    b->first_lost = of_leaf(b, db, "upto - ncell + 1");
    assert_int_equal(sqlite3_close(db), SQLITE_OK);
    memset(memdisk_bytes(disk, "gw.db", &len) + (page - 1) * PAGE, 0, PAGE);
}

static void rebuild(struct power_cut *c)
{
    struct rebuild_cut *b = calloc(1, sizeof(*b));

    assert_non_null(b);
    b->is_end_lost = (int)(c->seed % 2);
    c->look = look;
    c->ctx = b;
    power_cut_begin(c);
    c->page_size = PAGE;
    power_cut_port(&b->before.sim, 1);
    (void)snprintf(b->before.t.path, sizeof(b->before.t.path), "%s",
        power_cut_file(c->disk));
    (void)snprintf(b->after.t.path, sizeof(b->after.t.path), "%s",
        power_cut_file(c->left));
    fill(b, (unsigned)(c->seed % 3));
    zero_leaf(b, c->disk);
    power_cut_watch(c);
    run(&b->relay, &b->before, b->is_sent);
    assert_has(b->relay.log, "is rebuilt");
    power_cut_pause(c);
    power_cut_end(c);
    free(b);
}

PLAIN_CASE(test_power_cut_while_repairing_the_outbox_loses_no_readable_row)
{
    power_cut_prove("F12_rebuild", rebuild, 1);
}

int main(void)
{
    power_cut_install();
    return run_cases();
}
