/* SPDX-License-Identifier: MIT */
/* A salvage makes Postbag's tables consistent again, whichever rows are
 * missing. */
#include "receipt_steps.h"
#include "salvage_world.h"

#define CASE(name) CASE_OF(set_up, tear_down, struct world *w, name)

static void corrupt(struct world *w, const char *sql)
{
    sql_run(w->t.app,
        "DROP TRIGGER outbox_frozen; DROP TRIGGER outbox_newest;"
        "DROP TRIGGER outbox_held_in; DROP TRIGGER outbox_held_out;"
        "DROP TRIGGER outbox_held_turn; PRAGMA ignore_check_constraints=ON");
    sql_run(w->t.app, "%s", sql);
    checkpoint_and_close(w);
    assert_ok(salvage(w));
    assert_saved_is_valid(w);
}

static void settle_upto(struct world *w, int seq)
{
    sql_run(w->t.app,
        "UPDATE outbox_cursor SET acked = %d, sent_hi = %d,"
        " settled_rows = %d, delivered = %d WHERE lane = 0",
        seq, seq, seq, seq);
}

#define HOLD(dest, seq, state, key) \
    "INSERT INTO outbox_held(dest, seq, state, attempts, dead_ms, id, topic," \
    " payload, key, priority, retain, created_ms) SELECT '" dest "', " seq \
    ", '" state "', 1, iif('" state "' = 'dead', 1, NULL), id, topic," \
    " payload, " key ", priority, retain, created_ms FROM outbox" \
    " WHERE seq = " seq ";"

static const char counted[] =
    "SELECT delivered, passed FROM outbox_cursor WHERE lane = 0";

CASE(test_delivered_rows_are_not_sent_again_after_a_salvage)
{
    put_messages(w, 30);
    settle_upto(w, 20);
    corrupt(w, "SELECT 1");
    assert_int_equal(w->s.messages, 10);
    assert_int_equal(sql_get(w->out, "SELECT min(seq) FROM outbox"), 21);
    assert_string_equal(sql_text(w->out, counted), "20|0");
}

/* The damaged ledger counts 25 delivered rows, but only 20 rows are settled. */
CASE(test_salvage_caps_the_delivered_count_at_the_number_of_settled_rows)
{
    put_messages(w, 30);
    settle_upto(w, 20);
    corrupt(w, "UPDATE outbox_cursor SET delivered = 25 + lane * 1000");
    assert_string_equal(sql_text(w->out, counted), "20|0");
}

CASE(test_salvage_counts_rows_that_were_dropped_earlier_as_passed)
{
    put_messages(w, 30);
    settle_upto(w, 20);
    corrupt(w, "UPDATE outbox_cursor SET delivered = 15, dropped = 5"
               " WHERE lane = 0");
    assert_string_equal(sql_text(w->out, counted), "15|5");
}

CASE(test_all_rows_are_sent_again_if_the_cursor_is_lost)
{
    put_messages(w, 30);
    settle_upto(w, 20);
    corrupt(w, "DELETE FROM outbox_cursor WHERE lane = 0");
    assert_int_equal(w->s.messages, 30);
}

CASE(test_message_put_after_a_salvage_gets_a_seq_above_the_cursor)
{
    put_messages(w, 30);
    settle_upto(w, 30);
    corrupt(w, "DELETE FROM outbox WHERE seq > 25");
    sql_run(w->out, "INSERT INTO outbox(topic, payload) VALUES ('new', 'x')");
    assert_int_equal(
        sql_get(w->out, "SELECT seq > (SELECT acked FROM outbox_cursor"
                        " WHERE lane = 0) FROM outbox WHERE topic = 'new'"),
        1);
}

CASE(test_salvage_keeps_held_and_dead_rows)
{
    put_messages(w, 30);
    settle_upto(w, 20);
    corrupt(w, HOLD("main", "5", "retry", "'k'") HOLD("main", "6", "behind",
                   "'k'") HOLD("main", "7", "dead", "'z'"));
    assert_int_equal(w->s.held, 3);
    assert_string_equal(sql_text(w->out, "SELECT seq, state FROM outbox_held"),
        "5|retry 6|behind 7|dead");
}

CASE(test_row_that_waited_behind_a_lost_row_is_retried)
{
    put_messages(w, 30);
    settle_upto(w, 20);
    corrupt(w,
        HOLD("main", "6", "behind", "'k'") HOLD("main", "8", "retry", "'k'"));
    assert_string_equal(sql_text(w->out, "SELECT seq, state FROM outbox_held"),
        "6|retry 8|behind");
}

/* A held row whose seq is above the cursor has not been settled yet. The salvage
 * copies it back into the log, so that it is still sent. */
CASE(test_held_row_above_the_cursor_is_restored_to_the_log)
{
    put_messages(w, 30);
    settle_upto(w, 20);
    corrupt(w, HOLD("main", "25", "retry", "'k1'") HOLD("main", "30", "retry",
                   "'k0'") "DELETE FROM outbox WHERE seq IN (25, 30)");
    assert_int_equal(
        sql_get(w->out, "SELECT count(*) FROM outbox WHERE seq IN (25, 30)"),
        2);
}

CASE(test_invalid_rows_are_recorded_as_lost)
{
    put_messages(w, 30);
    corrupt(w, "UPDATE outbox SET id = x'01' WHERE seq = 7;"
               "UPDATE outbox SET headers = '{' WHERE seq = 8;"
               "UPDATE outbox SET topic = '#' WHERE seq = 20");
    assert_int_equal(w->s.messages, 27);
    assert_int_equal(w->s.damaged, 3);
    assert_string_equal(
        sql_text(w->out, "SELECT lo, hi, n, reason FROM outbox_lost"),
        "7|8|2|damaged 20|20|1|damaged");
}

CASE(test_unreadable_rows_are_recorded_as_lost)
{
    put_messages(w, 200);
    zero_leaf_and_salvage(w, "outbox", 100);
    assert_saved_is_valid(w);
    assert_int_equal(
        w->s.messages, 200 - sql_get(w->out, "SELECT n FROM outbox_lost"));
    assert_int_equal(
        sql_get(w->out, "SELECT 100 BETWEEN lo AND hi FROM outbox_lost"), 1);
}

static const char lost[] = "SELECT lo, hi, n, exact FROM outbox_lost";

/* Damage can make rows vanish without any read error. The salvage must notice the
 * gaps in the seqs, and record those rows as lost. */
CASE(test_missing_rows_are_recorded_as_lost)
{
    put_messages(w, 30);
    settle_upto(w, 3);
    corrupt(w, "UPDATE outbox SET id = x'01' WHERE seq = 20;"
               "UPDATE outbox SET priority = 9 WHERE seq = 5;"
               "DELETE FROM outbox WHERE seq IN (2, 10, 11, 21)");
    assert_string_equal(sql_text(w->out, lost), "5|5|1|1 10|11|2|1 20|21|2|1");
    assert_string_equal(sql_text(w->out, counted), "3|0");
}

/* Rows 10 and 11 are missing because they expired.  Only row 20 counts as
 * damaged. */
CASE(test_rows_dropped_earlier_are_not_counted_as_damaged)
{
    put_messages(w, 30);
    corrupt(w, "UPDATE outbox SET id = x'01' WHERE seq = 20;"
               "DELETE FROM outbox WHERE seq IN (10, 11);"
               "INSERT INTO outbox_lost VALUES"
               " ('main', 10, 11, 2, 9, 'ttl', 1, 1)");
    assert_string_equal(sql_text(w->out, lost), "20|20|1|1");
}

CASE(test_salvage_records_held_rows_on_a_damaged_page_as_lost)
{
    put_messages(w, 30);
    settle_upto(w, 20);
    sql_run(w->t.app,
        HOLD("main", "5", "dead", "'k'") HOLD("main", "6", "dead", "'k'"));
    zero_leaf_and_salvage(w, "outbox_held", 1);
    assert_saved_is_valid(w);
    assert_string_equal(sql_text(w->out, lost), "1|20|2|0");
    assert_string_equal(sql_text(w->out, counted), "18|0");
}

CASE(test_lost_destination_is_restored_from_its_cursors)
{
    uint32_t page;

    put_messages(w, 30);
    settle_upto(w, 20);
    page = (uint32_t)sql_get(w->t.app,
        "SELECT rootpage FROM sqlite_schema WHERE name = 'outbox_dest'");
    checkpoint_and_close(w);
    overwrite_page(w, page, 0);
    assert_ok(salvage(w));
    assert_saved_is_valid(w);
    assert_int_equal(w->s.messages, 10);
}

CASE(test_salvage_keeps_command_ids_and_corrects_the_inbox_counters)
{
    sql_run(w->t.app,
        "INSERT INTO inbox(consumer, id, content_hash, state, received_ms,"
        " processed_ms) VALUES ('c', 'a', zeroblob(32), 'done', 1, 2),"
        " ('c', 'b', zeroblob(32), 'due', 1, NULL)");
    corrupt(w, "UPDATE inbox_sum SET open_rows = 9, max_rows = 77");
    assert_string_equal(
        sql_text(w->out, "SELECT id, state FROM inbox"), "a|done b|due");
    assert_string_equal(sql_text(w->out, "SELECT open_rows, done_rows, max_rows"
                                         " FROM inbox_sum"),
        "1|1|77");
}

/* Delivers rows 1 to 60 of 100, with receipts on.  The back end has confirmed rows
 * 1 to 40, except row 7, which waits for its receipt in outbox_owed. */
static void await_receipts(struct world *w)
{
    struct db db;

    put_messages(w, 100);
    assert_ok(postbag__db_open(&db, w->t.path, DB_WRITE, DB_NORMAL, 0));
    receipts_on(&db, "main");
    deliver(&db, "main", 0, 60);
    assert_true(postbag__receipt_owe(&(struct dest){&db, "main"}, 7) > 0);
    assert_ok(postbag__receipt_save(&(struct dest){&db, "main"}, 0, 40));
    postbag__db_close(&db);
}

CASE(test_unconfirmed_rows_are_sent_again_after_a_salvage)
{
    await_receipts(w);
    checkpoint_and_close(w);
    assert_ok(salvage(w));
    assert_saved_is_valid(w);
    assert_string_equal(w->reports, "");
    assert_string_equal(
        sql_text(w->out, "SELECT state, min(seq), count(*) FROM outbox_status"
                         " GROUP BY state IN ('pending', 'sending')"),
        "retry|7|1 sending|41|60");
    assert_int_equal(sql_get(w->out, "SELECT count(*) FROM sqlite_schema"
                                     " WHERE sql LIKE '%%outbox_receipt%%'"),
        0);
}

CASE(test_all_rows_are_sent_again_if_the_receipt_table_is_lost)
{
    await_receipts(w);
    zero_leaf_and_salvage(w, "outbox_receipt", 1);
    assert_saved_is_valid(w);
    assert_int_equal(sql_get(w->out, "SELECT count(*) FROM outbox"), 100);
    assert_int_equal(
        sql_get(w->out, "SELECT max(acked) FROM outbox_cursor"), 0);
}

int main(void)
{
    return run_cases();
}
