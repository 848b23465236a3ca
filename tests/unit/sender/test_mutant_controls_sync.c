/* SPDX-License-Identifier: MIT */
/* Tests which operations sync the WAL and which do not. */
#include "wal_syncs.h"

#include "outbox/writer.h"
#include "postbag/admin.h"
#include "relay.h"
#include "unit.h"

#define CASE(name) CASE_OF(bench_set_up, bench_tear_down, struct bench *b, name)

/* Starts a relay with rows t1, t2, ... in flight, and resets the sync count. */
static struct relay *sending(struct bench *b, int rows)
{
    struct relay *r = bench_up(b);

    relay_put(r, "t", rows);
    relay_run_ms(r, 1);
    assert_int_equal(r->out->in_flight, rows);
    wal_syncs = 0;
    return r;
}

/* ---- before a send ---- */

static void expect_synced(void *ctx, const struct fake_sent *s)
{
    (void)s;
    assert_int_equal(wal_syncs, 1);
    ++*(int *)ctx;
}

CASE(test_wal_is_synced_before_sending_rows_committed_without_a_sync)
{
    struct relay *r = bench_up(b);
    int looked = 0;

    r->out->on_send = expect_synced;
    r->out->on_send_ctx = &looked;
    relay_put(r, "t", 10);
    wal_syncs = 0;
    relay_step(r);
    assert_int_equal(looked, 10);
    assert_int_equal(wal_syncs, 1);
}

CASE(test_wal_is_not_synced_again_for_rows_committed_with_a_sync)
{
    const struct postbag_message m = {
        .struct_size = sizeof(m), .topic = "t", .payload = ""};
    struct relay *r = bench_up(b);
    struct postbag_writer *w = NULL;

    assert_ok(postbag__writer_open(
        &w, b->w.t.app, &b->w.sim.port, &r->e.shared, NULL));
    sql_run(b->w.t.app, "PRAGMA synchronous=FULL");
    assert_ok(postbag_begin(w));
    assert_ok(postbag_put(w, &m, NULL));
    assert_ok(postbag_commit(w));
    wal_syncs = 0;
    relay_step(r);
    assert_int_equal(r->out->count, 1);
    assert_int_equal(wal_syncs, 0);
    postbag_writer_close(w);
}

CASE(test_nothing_is_sent_if_the_wal_sync_fails)
{
    struct relay *r = bench_up(b);

    relay_put(r, "t", 2);
    wal_syncs_fail = 1;
    relay_run_ms(r, 100);
    wal_syncs_fail = 0;
    assert_int_equal(r->out->count, 0);
    assert_has(r->log, "disk I/O error");
    relay_idle_ms(r, 1000);
    assert_int_equal(r->out->count, 2);
}

/* ---- changes that a power cut may undo ---- */

CASE(test_wal_is_not_synced_when_the_cursor_is_saved)
{
    struct relay *r = sending(b, 2);

    (void)fake_settle_all(r->out, 0);
    relay_run_ms(r, 3000);
    assert_int_equal(
        sql_get(b->w.t.app, "SELECT acked FROM outbox_cursor WHERE lane = 0"),
        2);
    assert_int_equal(wal_syncs, 0);
}

CASE(test_wal_is_not_synced_when_a_retry_is_scheduled)
{
    struct relay *r = sending(b, 1);

    fake_settle(r->out, 0, 0x87);
    relay_step(r);
    assert_string_equal(
        sql_text(b->w.t.app, "SELECT state FROM outbox_held"), "retry");
    assert_int_equal(wal_syncs, 0);
}

/* ---- changes that must survive a power cut ---- */

CASE(test_wal_is_synced_when_the_lease_is_taken)
{
    relay_open(&b->r);
    relay_put(&b->r, "t", 1); /* so that the WAL exists */
    b->r.out->connect_err = POSTBAG_ELINK;
    /* A checkpoint would add a sync to the count. To prevent checkpoints, close the
     * checkpointer's extra connection, `pin`. */
    postbag__db_close(&b->r.e.housekeeper.checkpointer.pin);
    b->r.e.witness.next_us = INT64_MAX;
    wal_syncs = 0;
    relay_run_ms(&b->r, 10);
    assert_int_equal(b->r.e.lease.is_owner, 1);
    assert_int_equal(wal_syncs, 1);
}

CASE(test_wal_is_synced_when_a_row_dies_at_its_first_refusal)
{
    struct relay *r = sending(b, 1);

    fake_settle(r->out, 0, 0x95);
    relay_step(r);
    assert_string_equal(
        sql_text(b->w.t.app, "SELECT state FROM outbox_held"), "dead");
    assert_int_equal(wal_syncs, 1);
}

/* Starts a relay that has resent a refused row and awaits the answer.  Resets the
 * count of WAL syncs. */
static struct relay *sending_again(struct bench *b)
{
    struct relay *r;

    b->w.sim.random_byte = 0;
    b->r.options.max_attempts = 2;
    r = sending(b, 1);
    fake_settle(r->out, 0, 0x87);
    relay_run_ms(r, 10000);
    assert_string_equal(fake_topics(r->out, 0), "t1 t1");
    wal_syncs = 0;
    return r;
}

CASE(test_wal_is_synced_when_a_suspect_is_held)
{
    struct relay *r = sending(b, 1);

    for (int i = 0; i < 3; i++) {
        relay_run_ms(r, 20 * 1000); /* too short for a PUBACK timeout */
        assert_int_equal(r->out->in_flight, 1);
        wal_syncs = 0;
        fake_lose(r->out, POSTBAG_ELINK, 0);
        relay_step(r);
    }
    assert_string_equal(
        sql_text(b->w.t.app, "SELECT state FROM outbox_held"), "retry");
    assert_int_equal(wal_syncs, 1);
}

CASE(test_wal_is_synced_when_a_held_row_is_delivered)
{
    struct relay *r = sending_again(b);

    fake_settle(r->out, 1, 0);
    relay_step(r);
    assert_string_equal(
        sql_text(b->w.t.app, "SELECT state FROM outbox_held"), "");
    assert_int_equal(wal_syncs, 1);
}

CASE(test_wal_is_synced_when_a_held_row_becomes_dead)
{
    struct relay *r = sending_again(b);

    fake_settle(r->out, 1, 0x87);
    relay_step(r);
    assert_string_equal(
        sql_text(b->w.t.app, "SELECT state FROM outbox_held"), "dead");
    assert_int_equal(wal_syncs, 1);
}

CASE(test_wal_is_synced_when_a_dead_row_is_requeued)
{
    struct relay *r = sending(b, 1);
    const struct postbag_admin_config c = {.struct_size = sizeof(c),
        .db_path = b->w.t.path,
        .port = &b->w.sim.port,
        .writable = 1};
    struct postbag_admin *a = NULL;

    fake_settle(r->out, 0, 0x95);
    relay_step(r);
    assert_ok(postbag_admin_open(&a, &c, NULL));
    wal_syncs = 0;
    assert_ok(postbag_admin_requeue(a, NULL, 1, NULL, NULL));
    assert_int_equal(wal_syncs, 1);
    postbag_admin_close(a);
}

int main(void)
{
    wal_syncs_install();
    return run_cases();
}
