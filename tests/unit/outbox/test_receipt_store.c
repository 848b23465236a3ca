/* SPDX-License-Identifier: MIT */
/* Tests the tables and triggers for receipts. They must stay correct whichever
 * program writes to the database, even an older release. */
#include "outbox/receipt_store.h"

#include "db_invariants.h"
#include "outbox/dest_store.h"
#include "outbox/held_store.h"
#include "outbox/limit_store.h"
#include "purge_steps.h"
#include "query/status_store.h"
#include "receipt_steps.h"

#define CASE(name) CASE_OF(set_up, tear_down, struct temp_db *t, name)

static int set_up(void **state)
{
    struct temp_db *t = calloc(1, sizeof(*t));

    assert_non_null(t);
    temp_db_open(t);
    *state = t;
    return 0;
}

static int tear_down(void **state)
{
    struct temp_db *t = *state;

    assert_db_valid(&t->file);
    temp_db_close(t);
    free(t);
    return 0;
}

static struct postbag_status status(struct temp_db *t)
{
    const struct moment at = now();
    struct postbag_status s = {0};

    assert_ok(postbag__status_read(&t->db, "main", &at, &s));
    assert_int_equal(s.ledger_gap, 0);
    return s;
}

static void confirm(struct temp_db *t, const char *dest, int64_t seq)
{
    assert_ok(postbag__receipt_save(DEST(&t->db, dest), 0, seq));
}

/* Runs the purge's DELETE statement from release 0.1.0, which knows nothing of
 * receipts. It covers the bulk rows after seq `after` and up to seq `upto`. */
static void old_purge(struct temp_db *t, int after, int upto)
{
    for (; after < upto; after += 8)
        sql_run(t->db.handle,
            "DELETE FROM outbox WHERE seq > %d AND seq <= (SELECT max(seq) FROM"
            " (SELECT seq FROM outbox WHERE seq > %d AND seq <= %d"
            " AND priority = 0 ORDER BY seq LIMIT 8)) AND priority = 0",
            after, after, upto);
}

enum held_end { DELIVER, DROP };

static void end_held(struct temp_db *t, int64_t seq, enum held_end how)
{
    const struct dest held = {.db = &t->db, .name = "main"};
    assert_ok(how == DELIVER ? postbag__held_remove(&held, seq, NULL, now_ms)
                             : postbag__held_remove(&held, seq, "ttl", now_ms));
}

/* Makes a row held, as if the broker had refused it. deliver() has already
 * counted the row as delivered, so this subtracts 1 from the delivered
 * count. */
static void hold(struct temp_db *t, int64_t seq)
{
    temp_db_hold(t, seq, "retry");
    temp_db_run(t, "UPDATE outbox_held SET dead_ms = NULL; UPDATE outbox_cursor"
                   " SET delivered = delivered - 1 WHERE lane = 0");
}

CASE(test_turning_receipts_off_restores_the_original_schema_exactly)
{
    static const char all[] =
        "SELECT (SELECT sum(length(sql)) || ' ' || group_concat(name)"
        " FROM sqlite_schema), group_concat(key || quote(value))"
        " FROM outbox_meta";
    char *before = sqlite3_mprintf("%s", sql_text(t->db.handle, all));

    assert_int_equal(postbag__receipt_is_on(DEST(&t->db, "main")), 0);
    receipts_on(&t->db, "main");
    assert_int_equal(temp_db_get(t, "SELECT value FROM outbox_meta"
                                    " WHERE key = 'schema_version'"),
        2);
    assert_ok(postbag__schema_ensure(&t->db, 0));
    assert_db_valid(&t->file);
    assert_int_equal(receipts_off(&t->db, "main"), 0);
    assert_string_equal(sql_text(t->db.handle, all), before);
    sqlite3_free(before);
}

CASE(test_rows_delivered_before_receipts_were_turned_on_count_as_confirmed)
{
    temp_db_put(t, 30, 0);
    deliver(&t->db, "main", 0, 10);
    assert_int_equal(receipts_on(&t->db, "main"), 10);
    deliver(&t->db, "main", 0, 20);
    assert_int_equal(receipts_on(&t->db, "main"), 10);
    confirm(t, "main", 25);
    assert_int_equal(receipts_on(&t->db, "main"), 20);
}

CASE(test_purge_stops_at_the_confirmed_seq_of_each_lane)
{
    struct purge p = {.max_rows = 256};

    receipts_on(&t->db, "main");
    temp_db_put(t, 5, 2);
    temp_db_put(t, 595, 0);
    deliver(&t->db, "main", 0, 600);
    deliver(&t->db, "main", 2, 600);
    step(t, &p);
    assert_int_equal(rows(t), 600);
    assert_true(p.awaits_receipts && !p.more);
    confirm(t, "main", 105);
    step(t, &p);
    assert_int_equal(rows(t), 500);
    assert_int_equal(lowest(t), 1);
    assert_ok(postbag__receipt_save(DEST(&t->db, "main"), 2, 600));
    confirm(t, "main", 350);
    step(t, &p);
    assert_int_equal(lowest(t), 351);
    assert_false(p.awaits_receipts);
}

CASE(test_unconfirmed_rows_survive_a_purge_by_an_older_postbag_release)
{
    assert_ok(postbag__dest_add(&t->db, "cloud", POSTBAG_FROM_OLDEST));
    receipts_on(&t->db, "main");
    receipts_on(&t->db, "cloud");
    temp_db_put(t, 600, 0);
    deliver(&t->db, "main", 0, 500);
    deliver(&t->db, "cloud", 0, 500);
    confirm(t, "main", 100);
    confirm(t, "cloud", 200);
    old_purge(t, 0, 400);
    assert_int_equal(lowest(t), 101);
    assert_int_equal(rows(t), 500);
    confirm(t, "main", 500);
    assert_int_equal(lowest(t), 201);
    confirm(t, "cloud", 500);
    assert_int_equal(lowest(t), 401);
}

CASE(
    test_relay_of_an_older_release_is_paused_when_unconfirmed_rows_reach_a_limit)
{
    static const struct limits limits[] = {
        {.max_rows = 100}, {.max_bytes = 1400}};
    int64_t seq = 0;

    temp_db_put(t, 999, 0);
    for (size_t i = 0; i < COUNT(limits); i++) {
        assert_ok(postbag__limits_set(&t->db, &limits[i]));
        receipts_on(&t->db, "main");
        deliver(&t->db, "main", 0, seq += 200);
        assert_false(status(t).paused);
        temp_db_run(t, "UPDATE outbox_dest SET epoch = epoch + 1");
        deliver(&t->db, "main", 0, seq += 90);
        assert_false(status(t).paused);
        deliver(&t->db, "main", 0, seq += 10);
        assert_true(status(t).paused);
    }
    receipts_off(&t->db, "main");
    assert_false(status(t).paused);
}

CASE(test_paused_destination_stays_paused_when_receipts_are_turned_on_or_off)
{
    receipts_on(&t->db, "main");
    assert_ok(postbag__dest_pause(&t->db, "main", 1));
    receipts_on(&t->db, "main");
    receipts_off(&t->db, "main");
    assert_true(status(t).paused);
}

CASE(test_drop_oldest_and_coalescing_remove_pending_but_not_unconfirmed_rows)
{
    const struct limits limits = {.max_rows = 80, .drop_oldest = 1};

    assert_ok(postbag__limits_set(&t->db, &limits));
    receipts_on(&t->db, "main");
    temp_db_put(t, 50, 0);
    deliver(&t->db, "main", 0, 50);
    temp_db_put(t, 500, 0);
    temp_db_run(t, "INSERT INTO outbox(topic, payload, coalesce)"
                   " VALUES ('t', '1', 'c'), ('t', '2', 'c')");
    assert_int_equal(status(t).pending, 70);
    assert_int_equal(status(t).dropped_coalesced, 1);
    assert_int_equal(status(t).unconfirmed, 50);
    assert_int_equal(rows(t), 120);
}

CASE(test_held_row_becomes_unconfirmed_after_its_puback)
{
    receipts_on(&t->db, "main");
    temp_db_put(t, 300, 0);
    deliver(&t->db, "main", 0, 10);
    hold(t, 3);
    hold(t, 4);
    assert_int_equal(status(t).unconfirmed, 8);
    end_held(t, 3, DELIVER);
    end_held(t, 4, DROP);
    assert_int_equal(status(t).unconfirmed, 9);
    confirm(t, "main", 10);
    assert_int_equal(purge_all(t, 0), 10);
    assert_int_equal(status(t).unconfirmed, 1);

    assert_ok(postbag__receipt_requeue(DEST(&t->db, "main"), 3, 0, now_ms));
    assert_int_equal(status(t).held, 1);
    assert_int_equal(status(t).unconfirmed, 0);
    end_held(t, 3, DELIVER);
    assert_string_equal(
        sql_text(t->db.handle, "SELECT seq, attempts, topic FROM outbox_owed"),
        "3|1|t/3");
    assert_ok(postbag__receipt_forget(DEST(&t->db, "main"), 3));
    assert_int_equal(status(t).unconfirmed, 0);
}

CASE(test_turning_receipts_off_requeues_all_unconfirmed_rows)
{
    receipts_on(&t->db, "main");
    temp_db_put(t, 300, 0);
    temp_db_run(t, "INSERT INTO outbox(topic, payload, priority, retain)"
                   " VALUES ('alarm', '', 3, 1)");
    deliver(&t->db, "main", 0, 290);
    deliver(&t->db, "main", 3, 301);
    assert_true(postbag__receipt_owe(DEST(&t->db, "main"), 7) > 0);
    confirm(t, "main", 20);
    assert_int_equal(receipts_off(&t->db, "main"), 272);
    assert_string_equal(
        sql_text(t->db.handle,
            "SELECT count(*), min(seq), max(seq), min(replay), max(h.retain)"
            " FROM outbox_held h JOIN outbox USING (seq, id)"
            " WHERE state = 'retry'"),
        "272|7|301|1|0");
    assert_false(status(t).receipts);
}

CASE(test_receipt_tables_stay_while_any_destination_uses_them)
{
    assert_ok(postbag__dest_add(&t->db, "cloud", POSTBAG_FROM_OLDEST));
    receipts_on(&t->db, "cloud");
    temp_db_put(t, 5, 0);
    deliver(&t->db, "cloud", 0, 5);
    assert_true(postbag__receipt_owe(DEST(&t->db, "cloud"), 2) > 0);
    assert_int_equal(postbag__receipt_is_on(DEST(&t->db, "main")), 0);
    assert_false(status(t).receipts);
    receipts_on(&t->db, "main");
    assert_int_equal(receipts_off(&t->db, "main"), 0);
    assert_int_equal(postbag__receipt_is_on(DEST(&t->db, "cloud")), 1);

    assert_ok(postbag__dest_remove(&t->db, "cloud"));
    assert_int_equal(temp_db_get(t, "SELECT count(*) FROM outbox_owed"), 0);
    assert_int_equal(receipts_off(&t->db, "main"), 0);
    assert_false(postbag__has_receipts(&t->db));
}

static int count_finding(
    void *ctx, const char *check, const char *dest, const char *text)
{
    assert_string_equal(check, "receipt");
    assert_string_equal(dest, "main");
    assert_has(text, "is confirmed up to");
    ++*(int *)ctx;
    return 0;
}

CASE(test_verify_finds_a_wrong_or_missing_confirmed_seq)
{
    int findings = 0;
    const struct postbag_verify v = {
        .struct_size = sizeof(v), .finding = count_finding, .ctx = &findings};

    receipts_on(&t->db, "main");
    temp_db_run(t, "UPDATE outbox_receipt SET confirmed = 9 WHERE lane = 0;"
                   "DELETE FROM outbox_receipt WHERE lane = 2");
    assert_ok(postbag__verify(&t->db, &v));
    assert_int_equal(findings, 2);
    assert_int_equal(receipts_on(&t->db, "main"), 0);
}

int main(void)
{
    return run_cases();
}
