/* SPDX-License-Identifier: MIT */
/*
 * Tests power cuts while receipts are switched on, used and switched off. After
 * each cut:
 *
 * - The database must open.
 * - It must have either all of the receipt tables (schema version 2) or none of
 *   them (version 1).
 * - It must still contain every message that the back end has not confirmed.
 */
#include "power_cut.h"

#include <stdlib.h>

#include "outbox/held_store.h"
#include "outbox/purge_store.h"
#include "receipt_steps.h"
#include "schema/schema.h"

enum { BEFORE = 2, REFUSED = 5, CONFIRMED = 10 };

/* The number of messages to put. With POSTBAG_FULL, there are so many that
 * switching receipts off needs several transactions. */
static int messages = 14;

struct scene {
    struct power_cut *cut;
    struct db db;
    int is_on_promised, is_off_promised;
};

/* ---- checking a disk image ---- */

/* Counts how many of the unconfirmed messages have survived. The unconfirmed ones
 * are seq REFUSED and all seqs above CONFIRMED. A message has survived if a relay
 * would still send it, or ask for its receipt. */
static int64_t count_kept(struct db *db)
{
    int has_receipts = postbag__has_receipts(db);

    return sql_get(db->handle,
        "SELECT count(*) FROM (SELECT seq FROM outbox WHERE seq > (%s"
        " WHERE lane = 0) UNION SELECT seq FROM outbox_held %s)"
        " WHERE seq = %d OR seq > %d",
        has_receipts ? "SELECT confirmed FROM outbox_receipt"
                     : "SELECT acked FROM outbox_cursor",
        has_receipts ? "UNION SELECT seq FROM outbox_owed" : "", REFUSED,
        CONFIRMED);
}

static enum finding look_at(const struct scene *s, struct db *db)
{
    struct postbag_schema schema = {0};
    int64_t objects;

    if (!power_cut_is_sound(db->handle) ||
        postbag__schema_check(db) != POSTBAG_OK ||
        postbag__schema_read(db, &schema) != POSTBAG_OK)
        return DAMAGED;
    objects = sql_get(db->handle,
        "SELECT count(*) FROM sqlite_schema"
        " WHERE name GLOB 'outbox_receipt*' OR name = 'outbox_owed'");
    if (schema.oldest != 1 || objects != (schema.version == 2 ? 7 : 0))
        return APART;
    if (schema.version == 1 ? s->is_on_promised : s->is_off_promised)
        return LOST;
    return count_kept(db) == messages - CONFIRMED + 1 ? SOUND : LOST;
}

static enum finding look(void *ctx, unsigned depth)
{
    const struct scene *s = ctx;
    char path[128];
    enum finding found = DAMAGED;
    struct db db;

    (void)snprintf(path, sizeof(path), "%s", power_cut_file(s->cut->left));
    if (postbag__db_open(&db, path, DB_WRITE, DB_NORMAL, 0) == POSTBAG_OK)
        found = look_at(s, &db);
    /* Switching receipts on and off after the cut must lose no message either. */
    if (found == SOUND && (depth & CUT_RESUME) != 0) {
        receipts_on(&db, "main");
        receipts_off(&db, "main");
        if (count_kept(&db) != messages - CONFIRMED + 1)
            found = FORGOTTEN;
    }
    postbag__db_close(&db);
    if (found != SOUND || (depth & (CUT_VERIFY | CUT_VERIFY_AFTER)) == 0)
        return found;
    return power_cut_is_verified(path) ? SOUND : DAMAGED;
}

/* ---- scenarios ---- */

static void open_db(struct scene *s)
{
    assert_ok(postbag__db_open(
        &s->db, power_cut_file(s->cut->disk), DB_CREATE, DB_NORMAL, 0));
}

static void begin(struct scene *s, struct power_cut *c)
{
    sqlite3 *app;

    *s = (struct scene){.cut = c};
    c->look = look;
    c->ctx = s;
    power_cut_begin(c);
    assert_int_equal(sqlite3_open(power_cut_file(c->disk), &app), SQLITE_OK);
    sql_run(app, "PRAGMA page_size=%u; PRAGMA journal_mode=WAL", c->page_size);
    assert_int_equal(sqlite3_close(app), SQLITE_OK);
    open_db(s);
    assert_ok(postbag__schema_ensure(&s->db, 0));
    /* A purge can end only at a row that stores a running total of bytes. Rows with
     * a large payload store that total. So give row CONFIRMED a large payload, to
     * let the purge end there. */
    sql_run(s->db.handle,
        "INSERT INTO outbox(topic, payload) WITH RECURSIVE n(i) AS (VALUES(1)"
        " UNION ALL SELECT i + 1 FROM n WHERE i < %d)"
        " SELECT 't', zeroblob(iif(i = %d, 4097, 1)) FROM n",
        messages, CONFIRMED);
    deliver(&s->db, "main", 0, BEFORE);
    postbag__db_close(&s->db);
    power_cut_watch(c);
    open_db(s);
}

static void end(struct scene *s)
{
    power_cut_pause(s->cut);
    postbag__db_close(&s->db);
    power_cut_end(s->cut);
}

/* Records all messages as delivered. The message with seq REFUSED is first held
 * for a retry. */
static void send_all(struct db *db)
{
    const struct hold retry = {.state = "retry"};
    const struct dest held = {.db = db, .name = "main"};
    assert_ok(postbag__begin(db, DB_NORMAL));
    assert_ok(postbag__held_hold(&held, REFUSED, &retry, 1));
    deliver(db, "main", 0, messages);
    sql_run(db->handle,
        "UPDATE outbox_cursor SET delivered = delivered - 1 WHERE lane = 0");
    assert_ok(postbag__commit(db));
    assert_ok(postbag__begin(db, DB_FULL));
    assert_ok(
        postbag__db_end(db, postbag__held_remove(&held, REFUSED, NULL, 1)));
}

static void confirm_and_purge(struct db *db)
{
    const struct moment now = {0};
    struct purge purge = {.max_rows = 256};
    int frames;
    int done;

    assert_ok(postbag__receipt_save(DEST(db, "main"), 0, CONFIRMED));
    assert_ok(postbag__begin(db, DB_NORMAL));
    assert_ok(postbag__db_end(db, postbag__purge(db, &purge, &now)));
    assert_int_equal(purge.deleted, CONFIRMED);
    assert_ok(postbag__checkpoint(db, &frames, &done));
}

static void on_and_off(struct power_cut *c)
{
    struct scene s;

    begin(&s, c);
    receipts_on(&s.db, "main");
    s.is_on_promised = 1;
    c->promises++;
    send_all(&s.db);
    confirm_and_purge(&s.db);
    s.is_on_promised = 0;
    assert_int_equal(receipts_off(&s.db, "main"), messages - CONFIRMED + 1);
    s.is_off_promised = 1;
    c->promises++;
    end(&s);
}

PLAIN_CASE(test_power_cut_keeps_unconfirmed_messages)
{
    power_cut_prove("F12_receipts", on_and_off, 5);
}

/* ---- negative controls ---- */

static void migrate_without_transaction(struct power_cut *c)
{
    struct scene s;

    begin(&s, c);
    assert_ok(postbag__receipt_schema_add(&s.db));
    end(&s);
}

PLAIN_CASE(test_check_detects_a_schema_migration_that_is_not_atomic)
{
    power_cut_control(
        "F12_receipts", "no_transaction", migrate_without_transaction, APART);
}

int main(void)
{
    if (getenv("POSTBAG_FULL") != NULL)
        messages = 150;
    power_cut_install();
    return run_cases();
}
