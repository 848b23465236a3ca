/* SPDX-License-Identifier: MIT */
/* Tests how damaged rows and pages are handled and reported. */
#include <sqlite3.h>

#include "damaged_rows.h"
#include "db_invariants.h"
#include "relay.h"
#include "unit.h"

#define CASE(name) CASE_OF(bench_set_up, bench_tear_down, struct bench *b, name)

static const char *lost(struct bench *b)
{
    return sql_text(b->w.t.app,
        "SELECT lo, hi, n, reason, exact FROM outbox_lost ORDER BY lo");
}

CASE(test_damaged_row_is_dropped_and_recorded)
{
    struct relay *r = bench_up(b);

    r->out->auto_settle = 1;
    relay_put(r, "t", 5);
    corrupt_row(b, "outbox", "topic = x'74' WHERE seq = 3");
    relay_run_ms(r, 3000);
    assert_string_equal(fake_topics(r->out, 0), "t1 t2 t4 t5");
    assert_string_equal(lost(b), "3|3|1|damaged|1");
    assert_has(r->log, "damaged in the database: 1, see");
    assert_int_equal(
        sql_get(b->w.t.app, "SELECT acked FROM outbox_cursor WHERE lane = 0"),
        5);
}

CASE(test_damaged_row_is_dropped_only_after_older_rows_are_settled)
{
    struct relay *r = bench_up(b);

    relay_put(r, "t", 3);
    corrupt_row(b, "outbox", "id = 'a text of 16 letters' WHERE seq = 2");
    relay_run_ms(r, 1000);
    assert_string_equal(fake_topics(r->out, 0), "t1 t3");
    assert_string_equal(lost(b), "");
    fake_settle_all(r->out, 0);
    relay_run_ms(r, 3000);
    assert_string_equal(lost(b), "2|2|1|damaged|1");
}

/*
 * One row has expired and the next is damaged. The relay drops both before it saves
 * its cursor, but must still record each drop with its own reason.
 */
CASE(test_damaged_row_and_expired_row_get_separate_loss_records)
{
    struct relay *r;

    sql_run(b->w.t.app,
        "INSERT INTO outbox(topic, payload, ttl_ms, boot, mono_ms) VALUES"
        " ('a', 'x', 1, CAST(replace(hex(zeroblob(8)), '00', char(1, 1))"
        "  AS BLOB), 1), ('b', 'x', NULL, NULL, NULL)");
    corrupt_row(b, "outbox", "topic = x'74' WHERE seq = 2");
    relay_put(&b->r, "t", 1);
    b->w.sim.boot = 1;
    r = bench_up(b);
    r->out->auto_settle = 1;
    relay_run_ms(r, 3000);
    assert_string_equal(lost(b), "1|1|1|ttl|1 2|2|1|damaged|1");
    assert_string_equal(fake_topics(r->out, 0), "t1");
}

CASE(test_damaged_held_row_is_dropped_and_recorded)
{
    struct relay *r = bench_up(b);

    r->out->auto_settle = 1;
    r->out->refuse_topic = "t2";
    r->out->refuse_reason = 0x80;
    relay_put(r, "t", 3);
    relay_run_ms(r, 200);
    assert_int_equal(
        sql_get(b->w.t.app, "SELECT count(*) FROM outbox_held"), 1);
    corrupt_row(b, "outbox_held", "payload = 7.5 WHERE seq = 2");
    relay_run_ms(r, 60 * 1000);
    assert_int_equal(
        sql_get(b->w.t.app, "SELECT count(*) FROM outbox_held"), 0);
    assert_string_equal(lost(b), "2|2|1|damaged|1");
}

/* ---- unreadable pages ---- */

/*
 * Zeroes the leaf page that holds row n.  Only a new connection sees the
 * damage, because an open one may have the page cached.
 */
static void zero_leaf_of_row(struct bench *b, int64_t n)
{
    int64_t page;
    FILE *f;
    char zeros[4096] = {0};

    sql_run(b->w.t.app, "PRAGMA wal_checkpoint(TRUNCATE)");
    page = sql_get(b->w.t.app,
        "SELECT pageno FROM (SELECT *, sum(ncell) OVER (ORDER BY path) AS upto"
        " FROM dbstat WHERE name = 'outbox' AND pagetype = 'leaf')"
        " WHERE upto - ncell < %lld AND upto >= %lld",
        (long long)n, (long long)n);
    (void)sqlite3_close(b->w.t.app);
    f = fopen(b->w.t.path, "r+b");
    assert_non_null(f);
    assert_int_equal(fseek(f, (long)(page - 1) * 4096, SEEK_SET), 0);
    assert_int_equal(fwrite(zeros, 1, sizeof(zeros), f), sizeof(zeros));
    assert_int_equal(fclose(f), 0);
    b->w.t.app = tempdb_connect(&b->w.t);
}

static const char *live_state(struct relay *r)
{
    static char text[2000];
    FILE *f = fopen(r->e.state_file.path, "r");
    size_t len;

    assert_non_null(f);
    len = fread(text, 1, sizeof(text) - 1, f);
    text[len] = '\0';
    (void)fclose(f);
    return text;
}

CASE(test_unreadable_page_stops_only_its_lane)
{
    struct relay *r;
    unsigned steps;

    b->r.options.run_dir = b->w.t.folder;
    relay_put(&b->r, "t", 600);
    sql_run(b->w.t.app, "INSERT INTO outbox(topic, payload, priority)"
                        " VALUES ('alarm', 'x', 2)");
    zero_leaf_of_row(b, 500);
    b->r.out->auto_settle = 1;
    r = bench_up(b);
    relay_run_ms(r, 2500); /* too short for the outbox to be rebuilt */
    assert_int_equal(fake_count(r->out, "alarm"), 1);
    assert_in_range(r->out->count, 300, 510);
    assert_has(live_state(r), "stalled=corrupt\n");
    r->errors = 0;
    steps = r->steps;
    relay_idle_ms(r, 300 * 1000);
    assert_int_equal(r->errors, 1); /* this error reports the outbox rebuild */
    assert_in_range(r->steps - steps, 10, 400);
    assert_int_equal(fake_count(r->out, "t600"), 1);
    assert_null(strstr(live_state(r), "stalled=corrupt"));
    assert_has(live_state(r), "database_damage=1");
}

/*
 * In a damaged file, a page may be referenced twice.  A purge could then free a
 * page that is still in use.
 */
CASE(test_nothing_is_purged_from_a_damaged_file)
{
    struct relay *r;

    relay_put(&b->r, "t", 900);
    zero_leaf_of_row(b, 330);
    b->r.out->auto_settle = 1;
    r = bench_up(b);
    relay_run_ms(r, 2500); /* too short for the outbox to be rebuilt */
    assert_true(r->out->count > 256);
    assert_true(postbag__storage_is_damaged(&r->e.storage, b->w.sim.mono_us) ||
                postbag__repair_suspects_damage(&r->e.repair));
    assert_int_equal(sql_get(b->w.t.app, "SELECT min(seq) FROM outbox"), 1);
}

CASE(test_damaged_row_behind_a_held_row_is_dropped_and_recorded)
{
    struct relay *r = bench_up(b);

    r->out->auto_settle = 1;
    r->out->refuse_topic = "denied";
    r->out->refuse_reason = 0x80;
    relay_put_key(r, "denied", "k");
    relay_run_ms(r, 10);
    relay_put_key(r, "damaged", "k");
    relay_put_key(r, "behind", "k");
    corrupt_row(b, "outbox", "topic = x'74' WHERE seq = 2");
    relay_run_ms(r, 3000);
    assert_string_equal(lost(b), "2|2|1|damaged|1");
    assert_string_equal(
        sql_text(b->w.t.app, "SELECT topic FROM outbox_held ORDER BY seq"),
        "denied behind");
}

int main(void)
{
    return run_cases();
}
