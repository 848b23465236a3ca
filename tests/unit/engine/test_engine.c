/* SPDX-License-Identifier: MIT */
/*
 * Tests the whole engine, step by step, both when it is idle and when it has work.
 * It must lose no message when a call to the database or the port fails.
 */
#include "engine/engine.h"

#include <sqlite3.h>
#include <stdio.h>
#include <string.h>

#include "relay.h"
#include "unit.h"

#define CASE(name) CASE_OF(bench_set_up, bench_tear_down, struct bench *b, name)

static int64_t cursor(struct bench *b)
{
    return sql_get(
        b->w.t.app, "SELECT acked FROM outbox_cursor WHERE lane = 0");
}

/* ---- steps ---- */

CASE(test_engine_finds_new_rows_by_polling_if_nothing_wakes_it)
{
    struct relay *r = bench_up(b);

    r->out->auto_settle = 1;
    relay_put(r, "t", 3);
    /* Seven seconds are enough for the periodic poll to find the rows, and for the
     * cursor to be saved after its delay. */
    relay_idle_ms(r, 7000);
    assert_string_equal(fake_topics(r->out, 0), "t1 t2 t3");
    assert_int_equal(cursor(b), 3);
}

CASE(test_idle_engine_wakes_seldom_and_writes_nothing)
{
    struct relay *r = bench_up(b);
    int64_t before;

    r->out->auto_settle = 1;
    relay_put(r, "t", 3);
    relay_run_ms(r, 5000);
    before = sql_get(b->w.t.app, "PRAGMA data_version");
    r->steps = 0;
    relay_idle_ms(r, 3600 * 1000);
    assert_in_range(r->steps, 700, 740); /* one step every 5 s */
    assert_int_equal(sql_get(b->w.t.app, "PRAGMA data_version"), before);
}

CASE(test_idle_engine_wakes_seldom_even_with_a_live_state_file)
{
    struct relay *r;

    b->r.options.run_dir = b->w.t.folder;
    r = bench_up(b);
    r->out->auto_settle = 1;
    relay_put(r, "t", 3);
    relay_run_ms(r, 60 * 1000);
    r->steps = 0;
    relay_idle_ms(r, 3600 * 1000);
    assert_true(r->steps < 3600 / 4);
}

CASE(test_offline_engine_with_a_backlog_wakes_seldom)
{
    struct relay *r = bench_up(b);

    relay_put(r, "t", 100);
    r->out->connect_err = POSTBAG_ELINK;
    fake_lose(r->out, POSTBAG_ELINK, 0);
    relay_run_ms(r, 60 * 1000);
    r->steps = 0;
    relay_idle_ms(r, 3600 * 1000);
    assert_true(r->steps < 3600);
}

CASE(test_engine_polls_once_a_second_if_it_cannot_watch_the_wal)
{
    struct relay *r;

    b->w.sim.fails[SIM_WAKE_WATCH] = POSTBAG_EIO;
    r = bench_up(b);
    assert_has(r->log, "polling once a second");
    relay_put(r, "t", 1);
    relay_idle_ms(r, 1001);
    assert_int_equal(r->out->count, 1);
}

CASE(test_engine_asks_the_port_to_watch_the_wal_file)
{
    char path[200];

    (void)bench_up(b);
    (void)snprintf(path, sizeof(path), "%s-wal", b->w.t.path);
    assert_string_equal(b->w.sim.watched, path);
}

CASE(test_stopping_engine_sends_no_new_rows)
{
    struct relay *r = bench_up(b);

    relay_put(r, "t", 2);
    relay_run_ms(r, 1);
    r->e.is_draining = 1;
    relay_put(r, "u", 2);
    relay_run_ms(r, 100);
    assert_int_equal(r->out->count, 2);
    assert_int_equal(postbag__engine_is_drained(&r->e), 0);
    (void)fake_settle_all(r->out, 0);
    relay_step(r);
    assert_int_equal(postbag__engine_is_drained(&r->e), 1);
    /* A stopping engine saves the cursor at once. */
    assert_int_equal(cursor(b), 2);
}

/* A stopping engine (`is_draining`) only waits for PUBACKs, and does not retry held
 * rows. So a held row stays due. That must not make the engine loop without
 * sleeping. */
CASE(test_stopping_engine_does_not_spin_when_a_retry_is_due)
{
    struct relay *r = bench_up(b);

    b->w.sim.random_byte = 0;
    relay_put(r, "t", 2);
    relay_run_ms(r, 1);
    fake_settle(r->out, 0, 0x87);
    relay_run_ms(r, 1);
    r->e.is_draining = 1;
    relay_run_ms(r, 5000);
    assert_int_equal(r->out->count, 2);
}

CASE(test_shutdown_saves_the_cursor_and_disconnects_cleanly)
{
    struct relay *r = bench_up(b);

    relay_put(r, "t", 2);
    relay_run_ms(r, 1);
    fake_settle(r->out, 0, 0);
    relay_step(r);
    postbag__engine_shut(&r->e);
    assert_int_equal(cursor(b), 1);
    assert_int_equal(r->out->disconnects, 1);
    assert_int_equal(r->out->aborts, 0);
}

static const char *live_state(const struct relay *r)
{
    static char text[2000];
    FILE *f = fopen(r->e.state_file.path, "r");

    assert_non_null(f);
    text[fread(text, 1, sizeof(text) - 1, f)] = '\0';
    (void)fclose(f);
    return text;
}

CASE(test_live_state_file_reports_the_role_and_the_link)
{
    struct relay *r;
    const char *text;

    b->r.options.run_dir = b->w.t.folder;
    r = bench_up(b);
    relay_put(r, "t", 2);
    relay_run_ms(r, 3000);
    text = live_state(r);
    assert_has(text, "role=owner\n");
    assert_has(text, "link=up\n");
    assert_has(text, "in_flight=2\n");
    assert_has(text, "put_seq=2\n");
}

/* ---- failing storage ---- */

CASE(test_engine_takes_the_lease_once_the_write_lock_is_free)
{
    struct relay *r = &b->r;

    relay_open(r);
    sql_run(b->w.t.app, "BEGIN IMMEDIATE");
    relay_run_ms(r, 2000);
    assert_int_equal(r->e.lease.is_owner, 0);
    sql_run(b->w.t.app, "ROLLBACK");
    relay_idle_ms(r, 1100);
    assert_int_equal(r->e.lease.is_owner, 1);
}

static unsigned draw(unsigned *random, unsigned below)
{
    *random = *random * 1664525u + 1013904223u;
    return (*random >> 16) % below;
}

/* Another connection repeatedly holds the write lock for up to 400 ms.
 * Meanwhile messages are refused, throttled and delivered. */
CASE(test_no_message_is_lost_if_another_writer_often_holds_the_lock)
{
    static const int reasons[] = {0, 0, 0, 0x87, 0x97};
    struct sqlite3 *greedy = tempdb_connect(&b->w.t);
    struct relay *r;
    unsigned random = 11;

    b->r.options.max_attempts = 1000;
    b->r.options.checkpoint_frames = 16;
    b->r.options.reconnect_cap_ms = 1000;
    r = bench_up(b);
    for (int i = 0; i < 300; i++) {
        relay_put(r, "t", 1);
        sql_run(greedy, "BEGIN IMMEDIATE");
        relay_run_ms(r, draw(&random, 300));
        for (size_t k = 0; k < r->out->count; k++)
            if (!r->out->sent[k].is_settled && draw(&random, 2))
                fake_settle(r->out, k, reasons[draw(&random, COUNT(reasons))]);
        relay_run_ms(r, draw(&random, 100));
        sql_run(greedy, draw(&random, 2) ? "COMMIT" : "ROLLBACK");
        relay_run_ms(r, draw(&random, 20));
    }
    (void)sqlite3_close(greedy);
    r->out->auto_settle = 1;
    (void)fake_settle_all(r->out, 0);
    relay_run_ms(r, 600 * 1000);
    assert_int_equal(cursor(b), 300);
    assert_int_equal(
        sql_get(b->w.t.app, "SELECT count(*) FROM outbox_held"), 0);
    assert_int_equal(sql_get(b->w.t.app,
                         "SELECT delivered FROM outbox_cursor WHERE lane = 0"),
        300);
    assert_int_equal(r->errors, 0);
}

static void set_page_limit(struct relay *r, int64_t pages)
{
    char sql[60];

    (void)snprintf(
        sql, sizeof(sql), "PRAGMA max_page_count=%lld", (long long)pages);
    assert_ok(postbag__exec(&r->e.db, sql));
}

/* The broker refuses the row, but the database file is full, so the relay cannot
 * store the row as dead. Until there is room, the relay must neither advance the
 * cursor nor send the row again. */
CASE(test_refused_row_is_neither_lost_nor_resent_while_the_database_is_full)
{
    struct relay *r = bench_up(b);

    sql_run(b->w.t.app, "INSERT INTO outbox(topic, payload)"
                        " VALUES ('t', zeroblob(20000))");
    set_page_limit(r, 1); /* The file cannot grow beyond its current size. */
    r->out->auto_settle = 1;
    r->out->reason = 0x95;
    relay_run_ms(r, 3000);
    assert_int_equal(cursor(b), 0);
    assert_has(r->log, "the cursor cannot be saved (");
    assert_int_equal(r->out->count, 1);
    set_page_limit(r, 1 << 20);
    relay_idle_ms(r, 3000);
    assert_int_equal(r->out->count, 1);
    assert_string_equal(
        sql_text(b->w.t.app, "SELECT topic, state FROM outbox_held"), "t|dead");
    assert_int_equal(cursor(b), 1);
}

/* An SQLite progress handler that makes statements fail while *ctx is nonzero. Very
 * short statements still succeed, because they end before SQLite calls the
 * handler. */
static int interrupt(void *ctx)
{
    return *(const int *)ctx;
}

CASE(test_engine_retries_a_failed_search_for_new_rows)
{
    struct relay *r = bench_up(b);
    int broken = 1;

    relay_put(r, "t", 1);
    sqlite3_progress_handler(r->e.db.handle, 8, interrupt, &broken);
    relay_run_ms(r, 1);
    assert_has(r->log, "look for new rows");
    assert_int_equal(r->out->count, 0);
    broken = 0;
    relay_idle_ms(r, 6000);
    assert_int_equal(r->out->count, 1);
    sqlite3_progress_handler(r->e.db.handle, 0, NULL, NULL);
}

CASE(test_engine_logs_a_persistent_error_only_occasionally)
{
    struct relay *r = bench_up(b);
    int broken = 1;

    relay_put(r, "t", 1);
    sqlite3_progress_handler(r->e.db.handle, 8, interrupt, &broken);
    r->errors = 0;
    for (int i = 0; i < 600; i++) {
        relay_step(r);
        sim_pass_ms(&b->w.sim, 100);
    }
    assert_in_range(r->errors, 2, 20);
    broken = 0;
    relay_run_ms(r, 6000);
    assert_int_equal(r->out->count, 1);
    sqlite3_progress_handler(r->e.db.handle, 0, NULL, NULL);
}

CASE(test_engine_logs_an_error_and_pauses_while_its_database_file_is_moved)
{
    struct relay *r = bench_up(b);
    char aside[256];
    size_t sent;

    (void)snprintf(aside, sizeof(aside), "%s-aside", b->w.t.path);
    relay_idle_ms(r, 20000);
    assert_null(strstr(r->log, "replaced"));
    assert_int_equal(rename(b->w.t.path, aside), 0);
    relay_put(r, "t", 1); /* The row goes into the renamed file. */
    relay_idle_ms(r, 20000);
    assert_has(r->log, "replaced");
    assert_int_equal(r->err, POSTBAG_ESTORAGE);
    assert_int_equal(r->link->state, LINK_OFF);
    r->errors = 0;
    r->steps = 0;
    sent = r->out->count;
    relay_put(r, "u", 3);
    relay_run_ms(r, 60 * 1000);
    assert_in_range(r->steps, 5, 10);
    assert_int_equal(r->errors, 0); /* The error is not reported again. */
    assert_int_equal(r->out->count, sent);
    assert_int_equal(rename(aside, b->w.t.path), 0);
    r->out->auto_settle = 1;
    relay_idle_ms(r, 30 * 1000);
    assert_has(r->log, "back in its place");
    assert_int_equal(cursor(b), 4);
}

CASE(test_engine_reports_a_stall_if_the_database_stays_locked)
{
    struct sqlite3 *other = tempdb_connect(&b->w.t);
    struct relay *r;

    b->r.options.run_dir = b->w.t.folder;
    r = bench_up(b);
    r->out->auto_settle = 1;
    relay_put(r, "t", 1000);
    sql_run(other, "BEGIN IMMEDIATE");
    relay_run_ms(r, 4500);
    assert_null(strstr(r->log, "cannot be saved"));
    relay_idle_ms(r, 40 * 1000);
    assert_has(r->log, "another writer keeps the database locked");
    assert_has(live_state(r), "link=up\n");
    assert_has(live_state(r), "stalled=locked\n");
    assert_true(r->out->count < 300);
    sql_run(other, "COMMIT");
    (void)sqlite3_close(other);
    r->log[0] = '\0';
    relay_idle_ms(r, 10 * 1000);
    assert_has(r->log, "the cursor is saved again, after 4");
    assert_int_equal(cursor(b), 1000);
    assert_has(live_state(r), "stalled=\n");
}

CASE(test_engine_backs_off_while_the_write_lock_stays_busy)
{
    struct sqlite3 *other = tempdb_connect(&b->w.t);
    struct relay *r = bench_up(b);

    r->out->auto_settle = 1;
    relay_put(r, "t", 1000);
    sql_run(other, "BEGIN IMMEDIATE");
    r->steps = 0;
    relay_run_ms(r, 20 * 1000);
    assert_in_range(r->steps, 80, 150);
    sql_run(other, "INSERT INTO outbox(topic, payload) VALUES ('t', '');"
                   "COMMIT; BEGIN IMMEDIATE");
    relay_step(r);
    assert_int_equal(r->next_us - b->w.sim.mono_us, 2000);
    (void)sqlite3_close(other);
}

/* During a burst of puts, the engine sleeps briefly so that one step handles more
 * messages. It does so only if every unsettled message is in flight, which
 * postbag__sender_keeps_up reports. Here that function returns 1 after the first
 * put. It returns 0 after the second, because the second message has the same key
 * and must wait. */
CASE(test_sender_reports_whether_all_unsettled_rows_are_in_flight)
{
    struct relay *r = bench_up(b);

    for (int i = 0; i < 2; i++) {
        relay_put_key(r, "t", "k");
        relay_step(r);
        assert_int_equal(postbag__sender_keeps_up(r->sender), i == 0);
    }
}

/* ---- calls to the operating system (the port) fail ---- */

CASE(test_engine_sends_nothing_while_the_writer_mutex_is_busy)
{
    struct relay *r = bench_up(b);

    relay_put(r, "t", 2);
    b->w.sim.fails[SIM_GATE_ENTER] = POSTBAG_EBUSY;
    relay_run_ms(r, 500);
    assert_int_equal(r->out->count, 0);
    b->w.sim.fails[SIM_GATE_ENTER] = 0;
    relay_idle_ms(r, 500 / 8 + 10);
    assert_int_equal(r->out->count, 2);
    assert_int_equal(r->errors, 0);
}

CASE(test_engine_delivers_even_if_random_numbers_are_unavailable)
{
    struct relay *r = bench_up(b);

    b->w.sim.fails[SIM_RANDOM] = POSTBAG_EIO;
    relay_put(r, "t", 2);
    relay_run_ms(r, 1);
    fake_settle(r->out, 0, 0x80);
    fake_lose(r->out, POSTBAG_ELINK, 0);
    r->out->auto_settle = 1;
    relay_run_ms(r, 10000);
    assert_int_equal(cursor(b), 2);
    assert_int_equal(
        sql_get(b->w.t.app, "SELECT count(*) FROM outbox_held"), 0);
}

CASE(test_engine_delivers_even_if_the_live_state_cannot_be_written)
{
    struct relay *r;

    b->r.options.run_dir = b->w.t.folder;
    b->w.sim.fails[SIM_REPLACE_FILE] = POSTBAG_EIO;
    r = bench_up(b);
    r->out->auto_settle = 1;
    relay_put(r, "t", 2);
    relay_run_ms(r, 3000);
    assert_int_equal(cursor(b), 2);
    assert_int_equal(r->errors, 0);
}

int main(void)
{
    return run_cases();
}
