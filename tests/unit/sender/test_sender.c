/* SPDX-License-Identifier: MIT */
/* Tests where the sender starts, when it saves the cursor, and which messages it
 * repeats after a crash. */
#include "sender/sender.h"

#include "relay.h"
#include "unit.h"

#define CASE(name) CASE_OF(bench_set_up, bench_tear_down, struct bench *b, name)

static int64_t cursor(struct bench *b)
{
    return sql_get(
        b->w.t.app, "SELECT acked FROM outbox_cursor WHERE lane = 0");
}

/* ---- the cursor is saved only from time to time ---- */

CASE(test_cursor_is_saved_after_ack_batch_pubacks)
{
    struct relay *r = bench_up(b);

    relay_put(r, "t", 100);
    relay_run_ms(r, 1);
    assert_int_equal(fake_settle_all(r->out, 0), 63);
    relay_run_ms(r, 1);
    assert_int_equal(cursor(b), 0);
    fake_settle(r->out, 63, 0);
    relay_run_ms(r, 1);
    assert_int_equal(cursor(b), 64);
    assert_int_equal(postbag__sender_status(r->sender).has_unsaved, 0);
}

CASE(test_cursor_is_saved_ack_delay_ms_after_the_first_puback)
{
    struct relay *r = bench_up(b);

    relay_put(r, "t", 3);
    relay_run_ms(r, 1);
    fake_settle(r->out, 0, 0);
    relay_run_ms(r, 600);
    fake_settle(r->out, 1, 0);
    relay_run_ms(r, 399);
    assert_int_equal(cursor(b), 0);
    relay_idle_ms(r, 2);
    assert_int_equal(cursor(b), 2);
}

CASE(test_cursors_of_all_lanes_are_saved_in_one_transaction)
{
    struct relay *r = bench_up(b);
    uint32_t before;

    sql_run(b->w.t.app, "INSERT INTO outbox(topic, payload, priority) VALUES"
                        " ('a', '', 0), ('b', '', 1), ('c', '', 2),"
                        " ('d', '', 3)");
    relay_run_ms(r, 1);
    (void)fake_settle_all(r->out, 0);
    before = r->e.db.commits;
    relay_run_ms(r, 2000);
    assert_int_equal(r->e.db.commits, before + 1);
    assert_string_equal(
        sql_text(b->w.t.app, "SELECT acked, delivered FROM outbox_cursor"),
        "4|1 4|1 4|1 4|1");
}

CASE(test_sender_writes_nothing_while_idle)
{
    struct relay *r = bench_up(b);
    int64_t before = sql_get(b->w.t.app, "PRAGMA data_version");

    relay_idle_ms(r, 3600 * 1000);
    assert_int_equal(sql_get(b->w.t.app, "PRAGMA data_version"), before);
}

CASE(test_delivery_times_are_stored_if_keep_s_is_set)
{
    struct relay *r;

    b->r.options.keep_s = 100;
    r = bench_up(b);
    r->out->auto_settle = 1;
    relay_put(r, "t", 2);
    relay_run_ms(r, 1500);
    relay_put(r, "u", 1);
    relay_run_ms(r, 1500);
    assert_string_equal(
        sql_text(b->w.t.app, "SELECT seq, state, published_at > 1700000000000"
                             " FROM outbox_status ORDER BY seq"),
        "1|published|1 2|published|1 3|published|1");
    assert_string_equal(
        sql_text(b->w.t.app, "SELECT upto FROM outbox_acks"), "2 3");
}

CASE(test_no_delivery_times_are_stored_without_keep_s)
{
    struct relay *r = bench_up(b);

    r->out->auto_settle = 1;
    relay_put(r, "t", 2);
    relay_run_ms(r, 1500);
    assert_int_equal(cursor(b), 2);
    assert_int_equal(
        sql_get(b->w.t.app, "SELECT count(*) FROM outbox_acks"), 0);
}

CASE(test_busy_database_only_delays_the_cursor_save)
{
    struct relay *r = bench_up(b);
    unsigned before;

    relay_put(r, "t", 3);
    relay_run_ms(r, 1);
    (void)fake_settle_all(r->out, 0);
    sql_run(b->w.t.app, "BEGIN IMMEDIATE");
    relay_run_ms(r, 1000);
    before = r->steps;
    relay_idle_ms(r, 1000);
    assert_in_range(r->steps - before, 2, 1000); /* no busy loop */
    sql_run(b->w.t.app, "ROLLBACK");
    assert_int_equal(cursor(b), 0);
    relay_idle_ms(r, 100);
    assert_int_equal(cursor(b), 3);
    assert_int_equal(r->out->count, 3);
}

/* ---- the reservation ---- */

CASE(test_sender_reserves_two_windows_of_rows_in_advance)
{
    struct relay *r;
    uint32_t before;

    b->r.window = 10;
    r = bench_up(b);
    relay_put(r, "t", 100);
    relay_run_ms(r, 1);
    assert_int_equal(
        sql_get(b->w.t.app, "SELECT sent_hi FROM outbox_cursor WHERE lane = 0"),
        21);
    before = r->e.db.commits;
    assert_ok(postbag__cursor_reserve(&r->sender->cursor, 0, 21));
    assert_int_equal(r->e.db.commits, before);
    assert_ok(postbag__cursor_reserve(&r->sender->cursor, 0, 22));
    assert_int_equal(r->e.db.commits, before + 1);
    assert_int_equal(
        sql_get(b->w.t.app, "SELECT sent_hi FROM outbox_cursor WHERE lane = 0"),
        42);
}

/* ---- crashes ---- */

CASE(test_crash_before_a_cursor_save_causes_duplicates_but_no_loss)
{
    struct relay *r = bench_up(b);
    char id[40];

    relay_put(r, "t", 10);
    relay_run_ms(r, 1);
    for (size_t i = 0; i < 4; i++)
        fake_settle(r->out, i, 0);
    relay_run_ms(r, 2000);
    for (size_t i = 4; i < 8; i++)
        fake_settle(r->out, i, 0);
    relay_run_ms(r, 1);
    (void)strcpy(id, r->out->sent[4].id);
    relay_kill(r);
    relay_init(r, &b->w);
    r->out->auto_settle = 1;
    r = bench_up(b);
    relay_run_ms(r, 2000);
    assert_string_equal(fake_topics(r->out, 0), "t5 t6 t7 t8 t9 t10");
    assert_string_equal(r->out->sent[0].id, id);
    assert_int_equal(cursor(b), 10);
    assert_int_equal(sql_get(b->w.t.app,
                         "SELECT delivered FROM outbox_cursor WHERE lane = 0"),
        10);
}

/*
 * The relay is killed at random times.  Every row is sent, always with the same
 * id.
 */
CASE(test_many_crashes_lose_no_row)
{
    struct relay *r = &b->r;
    static char ids[301][40];
    unsigned random = 3;

    relay_open(r);
    relay_put(r, "t", 300);
    for (int crash = 0; crash < 40; crash++) {
        r->out->auto_settle = crash % 2;
        relay_run_ms(r, 20);
        random = random * 1664525u + 1013904223u;
        for (size_t i = 0; i < r->out->count; i++) {
            const struct fake_sent *s = &r->out->sent[i];

            if (ids[s->seq][0] != '\0')
                assert_string_equal(ids[s->seq], s->id);
            (void)strcpy(ids[s->seq], s->id);
            if (!s->is_settled && (random >> (i % 31) & 1))
                fake_settle(r->out, i, 0);
        }
        relay_run_ms(r, random >> 16 & 1023);
        relay_kill(r);
        relay_init(r, &b->w);
        relay_open(r);
    }
    r->out->auto_settle = 1;
    relay_run_ms(r, 20000);
    assert_int_equal(cursor(b), 300);
    for (int seq = 1; seq <= 300; seq++)
        assert_int_not_equal(ids[seq][0], '\0');
}

CASE(test_clean_stop_causes_no_duplicates)
{
    struct relay *r = bench_up(b);

    relay_put(r, "t", 3);
    relay_run_ms(r, 1);
    (void)fake_settle_all(r->out, 0);
    relay_run_ms(r, 1);
    relay_close(r);
    assert_int_equal(cursor(b), 3);
    relay_init(r, &b->w);
    r = bench_up(b);
    assert_int_equal(r->out->count, 0);
}

/* ---- whether the sender has work left ---- */

CASE(test_sender_has_work_while_a_row_is_unsettled)
{
    struct relay *r = bench_up(b);

    assert_int_equal(postbag__held_queue_has_work(&r->sender->held), 0);
    relay_put(r, "t", 1);
    relay_run_ms(r, 1);
    assert_int_equal(postbag__held_queue_has_work(&r->sender->held), 1);
    fake_settle(r->out, 0, 0x87);
    relay_run_ms(r, 1);
    assert_int_equal(postbag__held_queue_has_work(&r->sender->held), 1);
    r->out->auto_settle = 1;
    relay_run_ms(r, 3000);
    assert_int_equal(postbag__held_queue_has_work(&r->sender->held), 0);
}

CASE(test_sender_has_work_until_the_cursor_is_saved)
{
    struct relay *r = bench_up(b);

    r->out->auto_settle = 1;
    relay_put(r, "t", 1);
    relay_run_ms(r, 1);
    assert_int_equal(r->sender->cursor.lanes[0].count, 0);
    assert_int_not_equal(postbag__sender_status(r->sender).has_unsaved, 0);
    assert_int_equal(postbag__held_queue_has_work(&r->sender->held), 1);
    relay_run_ms(r, 3000);
    assert_int_equal(postbag__held_queue_has_work(&r->sender->held), 0);
}

/* The application has added a trigger that calls a function unknown to the relay.
 * Each write by the relay to the trigger's table would fail. So the relay must
 * refuse to start. */
CASE(test_sender_fails_to_open_if_it_cannot_write_a_table)
{
    static const char *const writes[] = {"UPDATE ON outbox_cursor",
        "UPDATE ON outbox_dest", "INSERT ON outbox_held",
        "UPDATE ON outbox_held", "DELETE ON outbox_held",
        "INSERT ON outbox_lost", "INSERT ON outbox_acks",
        "INSERT ON outbox_late", "INSERT ON outbox_seen"};
    struct postbag_fault why;

    for (size_t i = 0; i < COUNT(writes); i++) {
        sql_run(b->w.t.app,
            "DROP TRIGGER IF EXISTS app;"
            "CREATE TRIGGER app AFTER %s BEGIN SELECT app_fn(); END",
            writes[i]);
        assert_int_equal(relay_cannot_open(&b->r, &why), POSTBAG_ESCHEMA);
        assert_has(why.text, "app_fn");
    }
}

int main(void)
{
    return run_cases();
}
