/* SPDX-License-Identifier: MIT */
/* ctest: slow_asan */
/* Power cuts while an application puts and a relay sends: see outbox_cut.h. */
#include "outbox_cut.h"

#include <sqlite3.h>

/* ---- scenarios --------------------------------------------------------- */

static void puts_only(struct power_cut *c, const char *synchronous)
{
    struct outbox_cut b;

    outbox_cut_begin(&b, c, synchronous);
    outbox_cut_up(&b);
    for (int i = 0; i < 12; i++)
        outbox_cut_put(&b, i % 3, 1 + i % CUT_PER_TRANSACTION);
    outbox_cut_end(&b);
}

static void put_full(struct power_cut *c)
{
    puts_only(c, "FULL");
}

static void put_normal(struct power_cut *c)
{
    puts_only(c, "NORMAL");
}

/* PUBACKs arrive out of order. Meanwhile, the application puts more messages and
 * the relay saves its cursor. */
static void acknowledge(struct power_cut *c)
{
    struct outbox_cut b;

    outbox_cut_begin(&b, c, c->seed % 2 == 0 ? "FULL" : "NORMAL");
    b.relay.options.ack_delay_ms = 50;
    outbox_cut_up(&b);
    for (int i = 0; i < 5; i++)
        outbox_cut_put(&b, i % 4, 1);
    outbox_cut_answer(&b, 1, 0);
    outbox_cut_answer(&b, 0, 0);
    outbox_cut_run_ms(&b, 1000);
    for (int i = 0; i < 3; i++)
        outbox_cut_put(&b, 0, 2);
    outbox_cut_settle(&b);
    outbox_cut_run_ms(&b, 1000);
    outbox_cut_put(&b, 1, 1);
    outbox_cut_end(&b);
}

/* One message is retried, and another becomes dead. Each has later messages of
 * its key behind it. */
static void hold(struct power_cut *c)
{
    struct outbox_cut b;

    outbox_cut_begin(&b, c, "FULL");
    outbox_cut_up(&b);
    for (int i = 0; i < 6; i++)
        outbox_cut_put(&b, 1 + i % 2, 1);
    outbox_cut_answer(&b, 0, 0x97);
    outbox_cut_answer(&b, 1, 0x99);
    outbox_cut_put(&b, 1, 1);
    outbox_cut_run_ms(&b, 3000);
    outbox_cut_put(&b, 2, 1);
    outbox_cut_settle(&b);
    outbox_cut_run_ms(&b, 3000);
    outbox_cut_put(&b, 0, 1);
    outbox_cut_end(&b);
}

static void requeue(struct power_cut *c)
{
    struct outbox_cut b;

    outbox_cut_begin(&b, c, "FULL");
    outbox_cut_up(&b);
    for (int i = 0; i < 4; i++)
        outbox_cut_put(&b, i % 3, 1);
    outbox_cut_answer(&b, 0, 0x99);
    outbox_cut_answer(&b, 1, 0x99);
    outbox_cut_settle(&b);
    outbox_cut_run_ms(&b, 2000);
    outbox_cut_requeue(&b);
    outbox_cut_put(&b, 1, 1);
    outbox_cut_settle(&b);
    outbox_cut_run_ms(&b, 2000);
    outbox_cut_put(&b, 2, 1);
    outbox_cut_end(&b);
}

/* ---- tests that cut the power at every disk write ----------------------- */

PLAIN_CASE(test_commits_with_synchronous_full_survive_a_power_cut)
{
    power_cut_prove("F11_put", put_full, 10);
}

PLAIN_CASE(test_sent_messages_survive_a_power_cut_with_synchronous_normal)
{
    power_cut_prove("F11_sent", put_normal, 5);
}

PLAIN_CASE(test_unacknowledged_messages_are_resent_after_a_power_cut)
{
    power_cut_prove("F11_ack", acknowledge, 10);
}

PLAIN_CASE(test_power_cut_keeps_dead_and_held_messages)
{
    power_cut_prove("F11_hold", hold, 10);
}

PLAIN_CASE(test_power_cut_keeps_requeued_messages)
{
    power_cut_prove("F11_requeue", requeue, 10);
}

/* ---- negative controls -------------------------------------------------- */

/* A negative control. It makes the check demand that every commit survives a power
 * cut, even if the given `synchronous` level cannot guarantee that. */
static void break_promise(struct power_cut *c, const char *synchronous)
{
    struct outbox_cut b;

    outbox_cut_begin(&b, c, synchronous);
    b.must_be_durable = 1;
    outbox_cut_up(&b);
    for (int i = 0; i < 12; i++)
        outbox_cut_put(&b, i % 3, 1);
    outbox_cut_end(&b);
}

static void normal_writer(struct power_cut *c)
{
    break_promise(c, "NORMAL");
}

static void lying_disk(struct power_cut *c)
{
    struct outbox_cut b;

    outbox_cut_begin(&b, c, "FULL");
    memdisk_lie(c->disk, 1);
    outbox_cut_up(&b);
    for (int i = 0; i < 12; i++)
        outbox_cut_put(&b, i % 3, 1);
    outbox_cut_end(&b);
}

static void send_without_a_sync(struct power_cut *c)
{
    struct outbox_cut b;

    outbox_cut_begin(&b, c, "NORMAL");
    b.relay.options.skip_sync_before_send = 1;
    outbox_cut_up(&b);
    for (int i = 0; i < 12; i++)
        outbox_cut_put(&b, i % 3, 1);
    outbox_cut_end(&b);
}

/* A negative control. It commits a state change and its message in separate
 * transactions, so a power cut can keep one without the other. */
static void two_transactions(struct power_cut *c)
{
    struct outbox_cut b;

    outbox_cut_begin(&b, c, "FULL");
    outbox_cut_up(&b);
    for (int number = 1; number < 6; number++) {
        sql_run(b.before.t.app, "INSERT INTO state VALUES (%d)", number);
        sql_run(b.before.t.app,
            "INSERT INTO outbox(topic, payload) VALUES ('t', '%d')", number);
        b.count++;
    }
    outbox_cut_end(&b);
}

/* With synchronous=OFF, a checkpoint copies pages from the WAL before the WAL is
 * durable. A power cut can then damage the database. */
static void synchronous_off(struct power_cut *c)
{
    struct outbox_cut b;

    outbox_cut_begin(&b, c, "OFF");
    for (int round = 0; round < 3; round++) {
        for (int i = 0; i < 6; i++) {
            b.count++;
            sql_run(b.before.t.app,
                "BEGIN; INSERT INTO state VALUES (%d);"
                "INSERT INTO outbox(topic, payload) VALUES ('t', '%d ' ||"
                " hex(zeroblob(3000))); COMMIT",
                b.count, b.count);
        }
        sql_run(b.before.t.app, "PRAGMA wal_checkpoint(TRUNCATE)");
    }
    outbox_cut_up(&b);
    outbox_cut_end(&b);
}

PLAIN_CASE(test_power_cut_with_synchronous_normal_loses_commits)
{
    power_cut_control("F11_put", "normal_writer", normal_writer, LOST);
}

PLAIN_CASE(test_power_cut_loses_commits_if_the_disk_ignores_syncs)
{
    power_cut_control("F11_put", "lying_disk", lying_disk, LOST);
}

PLAIN_CASE(test_power_cut_can_undo_a_message_that_was_sent_before_a_sync)
{
    power_cut_control(
        "F11_sent", "no_sync_before_send", send_without_a_sync, PHANTOM);
}

PLAIN_CASE(test_check_detects_state_and_message_committed_separately)
{
    power_cut_control("F11_put", "two_transactions", two_transactions, APART);
}

PLAIN_CASE(test_power_cut_with_synchronous_off_causes_damage)
{
    power_cut_control("F11_put", "synchronous_off", synchronous_off, DAMAGED);
}

int main(void)
{
    power_cut_install();
    return run_cases();
}
