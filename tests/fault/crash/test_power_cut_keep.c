/* SPDX-License-Identifier: MIT */
/* ctest: prove */
/* Tests power cuts while the housekeeper purges the log or checkpoints the WAL.
 * outbox_cut.h describes the checks. */
#include "outbox_cut.h"

#include <sqlite3.h>

/* ---- scenarios --------------------------------------------------------- */

static int64_t rows(struct outbox_cut *b)
{
    return sql_get(b->before.t.app, "SELECT count(*) FROM outbox");
}

/* A running total of the bytes put is stored for every 256th outbox row. A purge
 * can only delete rows up to a row that has such a total. So a test must put more
 * than SUMMED rows, or nothing would be purged. */
enum { SUMMED = 256 };

/* Scenario: the relay settles its rows and restarts. It then purges those rows as
 * soon as its housekeeping starts. */
static void purge(struct power_cut *c)
{
    struct outbox_cut b;

    outbox_cut_begin(&b, c, c->seed % 2 == 0 ? "FULL" : "NORMAL");
    b.relay.options.ack_delay_ms = 50;
    outbox_cut_up(&b);
    outbox_cut_put(&b, 0, SUMMED - 3);
    for (int i = 0; i < 6; i++)
        outbox_cut_put(&b, i % 3, 1);
    outbox_cut_answer(&b, 2, 0x99);
    outbox_cut_settle(&b);
    outbox_cut_run_ms(&b, 5000);
    outbox_cut_restart(&b);
    assert_int_equal(rows(&b), 3);
    for (int i = 0; i < 4; i++)
        outbox_cut_put(&b, 0, 2);
    outbox_cut_answer(&b, b.relay.out->count - 1, 0);
    outbox_cut_settle(&b);
    outbox_cut_end(&b);
}

/* Returns how often the WAL has restarted. The WAL's header stores this count as
 * the "checkpoint sequence number". */
static int times_anew(struct memdisk *disk)
{
    size_t len;
    const unsigned char *wal = memdisk_bytes(disk, "gw.db-wal", &len);

    assert_true(wal != NULL && len > 32);
    return wal[14] * 256 + wal[15];
}

/* Runs a checkpoint every few puts. Each one copies the WAL into the database and
 * restarts the WAL. */
static void checkpoint(struct power_cut *c)
{
    struct outbox_cut b;

    outbox_cut_begin(&b, c, c->seed % 2 == 0 ? "FULL" : "NORMAL");
    b.relay.options.checkpoint_frames = 16;
    outbox_cut_up(&b);
    for (int i = 0; i < 24; i++) {
        outbox_cut_put(&b, i % 3, 1);
        if (i % 4 == 3)
            outbox_cut_settle(&b);
        outbox_cut_run_ms(&b, 1000);
    }
    assert_true(times_anew(c->disk) > 1);
    outbox_cut_end(&b);
}

/* ---- tests that cut the power at every disk write ----------------------- */

PLAIN_CASE(test_power_cut_in_a_purge_keeps_unsettled_messages)
{
    power_cut_prove("F11_purge", purge, 10);
}

PLAIN_CASE(test_power_cut_in_a_checkpoint_loses_nothing)
{
    power_cut_prove("F11_checkpoint", checkpoint, 10);
}

/* ---- negative controls -------------------------------------------------- */

/* Causes a fault on purpose: moves the cursor past messages that got no PUBACK, so
 * that the relay purges them. */
static void purge_too_much(struct power_cut *c)
{
    struct outbox_cut b;

    outbox_cut_begin(&b, c, "FULL");
    b.relay.options.start_jitter_ms = 60000; /* nothing is sent */
    outbox_cut_up(&b);
    outbox_cut_put(&b, 0, SUMMED + 3);
    sql_run(b.before.t.app,
        "UPDATE outbox_cursor SET acked = 256, sent_hi = 256;"
        "UPDATE outbox_cursor SET settled_rows = 256, delivered = 256"
        " WHERE lane = 0");
    outbox_cut_restart(&b);
    assert_int_equal(rows(&b), 3);
    outbox_cut_end(&b);
}

/* Causes a fault on purpose: the disk ignores syncs. So a checkpoint copies pages
 * into the database before they are durable in the WAL. */
static void checkpoint_without_a_sync(struct power_cut *c)
{
    struct outbox_cut b;

    outbox_cut_begin(&b, c, "FULL");
    memdisk_lie(c->disk, 1);
    for (int i = 0; i < 8; i++) {
        b.count++;
        sql_run(b.before.t.app,
            "BEGIN; INSERT INTO state VALUES (%d);"
            "INSERT INTO outbox(topic, payload) VALUES ('t', '%d ' ||"
            " hex(zeroblob(3000))); COMMIT; PRAGMA wal_checkpoint",
            b.count, b.count);
    }
    outbox_cut_up(&b);
    outbox_cut_end(&b);
}

PLAIN_CASE(test_check_detects_a_purge_of_undelivered_messages)
{
    power_cut_control("F11_purge", "unsettled", purge_too_much, LOST);
}

PLAIN_CASE(test_power_cut_in_an_unsynced_checkpoint_causes_damage)
{
    power_cut_control(
        "F11_checkpoint", "lying_disk", checkpoint_without_a_sync, DAMAGED);
}

int main(void)
{
    power_cut_install();
    return run_cases();
}
