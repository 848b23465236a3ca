/* SPDX-License-Identifier: MIT */
/* ctest: quick gate asan */
/*
 * Tests what happens when the relay cannot write the result of a send to the
 * database.  If the database is busy, the relay writes the result later.  After any
 * other error, the relay sends the row again.
 */
#include "sender/sender.h"

#include <sqlite3.h>

#include "relay.h"
#include "unit.h"

#define CASE(name) CASE_OF(bench_set_up, bench_tear_down, struct bench *b, name)

enum { REFUSED = 0x80, TOO_LARGE = 0x95 };

static int64_t cursor(struct bench *b)
{
    return sql_get(
        b->w.t.app, "SELECT acked FROM outbox_cursor WHERE lane = 0");
}

static const char *held(struct bench *b)
{
    return sql_text(
        b->w.t.app, "SELECT topic, state, attempts FROM outbox_held");
}

/* Starts a relay and returns it with n messages in flight: t1, t2 and so on. */
static struct relay *sending(struct bench *b, int n)
{
    struct relay *r = bench_up(b);

    relay_put(r, "t", n);
    relay_run_ms(r, 1);
    assert_int_equal(r->out->in_flight, n);
    return r;
}

/* ---- the database cannot be written ---- */

CASE(test_refusal_is_recorded_once_the_database_is_unlocked)
{
    struct relay *r = sending(b, 2);
    struct sqlite3 *foreign = tempdb_connect(&b->w.t);

    sql_run(foreign, "BEGIN IMMEDIATE");
    r->out->refuse_topic = "t1";
    r->out->refuse_reason = TOO_LARGE;
    r->out->auto_settle = 1;
    fake_settle(r->out, 0, TOO_LARGE);
    fake_settle(r->out, 1, 0);
    relay_run_ms(r, 3000);
    assert_string_equal(held(b), "");
    assert_int_equal(cursor(b), 0);
    sql_run(foreign, "ROLLBACK");
    relay_idle_ms(r, 2000);
    assert_string_equal(held(b), "t1|dead|1");
    assert_int_equal(cursor(b), 2);
    assert_int_equal(r->out->count, 2);
    (void)sqlite3_close(foreign);
}

/* A trigger keeps the relay from recording the refusal.  The row is then sent
 * again, but not in a tight loop. */
CASE(test_row_is_resent_slowly_if_its_refusal_cannot_be_recorded)
{
    struct relay *r = sending(b, 1);

    sql_run(b->w.t.app, "CREATE TRIGGER no BEFORE INSERT ON outbox_held"
                        " BEGIN SELECT RAISE(ABORT, 'no'); END");
    r->out->reason = REFUSED;
    r->out->auto_settle = 1;
    fake_settle(r->out, 0, REFUSED);
    relay_run_ms(r, 3000);
    assert_in_range(r->out->count, 3, 30);
    sql_run(b->w.t.app, "DROP TRIGGER no");
    relay_run_ms(r, 1000);
    assert_has(held(b), "t1|retry|");
}

/* ---- the database is busy ---- */

/* Starts a relay whose n rows were refused once and held.  Returns when their
 * retries are in flight. */
static struct relay *sending_held(struct bench *b, size_t n)
{
    struct relay *r;

    b->r.options.ack_delay_ms = 1;
    b->r.options.ack_timeout_ms = 2000;
    r = sending(b, (int)n);
    for (size_t i = 0; i < n; i++)
        fake_settle(r->out, i, REFUSED);
    for (int i = 0; i < 100 && r->out->count < 2 * n; i++)
        relay_run_ms(r, 20);
    assert_int_equal(r->out->count, 2 * n);
    assert_int_equal(r->out->in_flight, n);
    return r;
}

CASE(test_held_row_is_not_resent_while_the_relay_waits_to_save_its_result)
{
    static const int reasons[] = {0, REFUSED, TOO_LARGE};
    struct relay *r = sending_held(b, 3);

    sql_run(b->w.t.app, "BEGIN IMMEDIATE");
    for (size_t i = 6; i-- > 3;) /* newest first */
        fake_settle(r->out, i, reasons[r->out->sent[i].topic[1] - '1']);
    relay_run_ms(r, 5000);
    assert_int_equal(r->out->count, 6);
    assert_int_equal(r->out->connects, 1);
    /* The two refusals wait for the lock. The delivery waits for its group. */
    assert_int_equal(postbag__sender_status(r->sender).in_flight, 2);
    assert_true(postbag__sender_status(r->sender).has_unsaved);
    sql_run(b->w.t.app, "COMMIT");
    b->w.sim.random_byte = 0xff;
    /* Wait longer than the relay's longest delay between tries for the write
     * lock. */
    relay_idle_ms(r, 300);
    assert_int_equal(postbag__sender_status(r->sender).in_flight, 0);
    assert_int_equal(postbag__sender_status(r->sender).delivered, 1);
    assert_int_equal(r->out->count, 6);
    assert_string_equal(held(b), "t2|retry|2 t3|dead|2");
    assert_int_equal(sql_get(b->w.t.app, "SELECT delivered FROM outbox_cursor"
                                         " WHERE lane = 0"),
        1);
}

/* The relay needs the write lock to record the refused row as held.  While it waits
 * for the lock, it also delays handling the two PUBACKs that arrive after the
 * refusal. */
CASE(test_refused_row_is_not_resent_while_the_database_is_locked)
{
    struct relay *r = sending(b, 3);

    sql_run(b->w.t.app, "BEGIN IMMEDIATE");
    fake_settle(r->out, 1, REFUSED);
    fake_settle(r->out, 0, 0);
    fake_settle(r->out, 2, 0);
    relay_run_ms(r, 2000);
    assert_int_equal(r->out->count, 3);
    sql_run(b->w.t.app, "COMMIT");
    b->w.sim.random_byte = 0xff;
    relay_idle_ms(r, 100);
    relay_run_ms(r, 500);
    assert_int_equal(r->out->count, 3);
    assert_string_equal(held(b), "t2|retry|1");
    assert_int_equal(postbag__sender_status(r->sender).in_flight, 0);
}

/* Three PUBACKs arrive while another writer locks the database. Then the link is
 * lost. The relay can handle all three without writing, also that of the held row t1.
 * It saves them later, and resends none. */
CASE(test_held_row_is_not_resent_if_the_link_is_lost_before_its_puback_is_saved)
{
    struct relay *r = sending_held(b, 1);

    relay_put(r, "u", 2);
    relay_run_ms(r, 10);
    assert_string_equal(fake_topics(r->out, 2), "u1 u2");
    sql_run(b->w.t.app, "BEGIN IMMEDIATE");
    fake_settle(r->out, 1, 0);
    fake_settle(r->out, 2, 0);
    fake_settle(r->out, 3, 0);
    relay_run_ms(r, 100);
    assert_int_equal(postbag__sender_status(r->sender).delivered, 3);
    fake_lose(r->out, POSTBAG_ELINK, 0);
    relay_run_ms(r, 100);
    sql_run(b->w.t.app, "COMMIT");
    r->out->auto_settle = 1;
    relay_run_ms(r, 20000);
    assert_string_equal(fake_topics(r->out, 4), "");
    assert_string_equal(held(b), "");
    assert_int_equal(cursor(b), 3);
}

int main(void)
{
    return run_cases();
}
