/* SPDX-License-Identifier: MIT */
/* Tests which rows an archive exports, and where the next archive starts. */
#include "admin/archive_store.h"

#include "tempdb.h"
#include "unit.h"

#define CASE(name) CASE_OF(set_up, tear_down, struct world *w, name)

struct world {
    struct tempdb t;
    struct db db;
    struct archive_batch batch;
    char reports[400];
};

/* Creates rows 1 to 9.  Row 2 is dead, 3 is for another destination, 4 was
 * dropped, and 7 is urgent and pending.  The bulk lane is settled up to 8. */
static int set_up(void **state)
{
    static struct world w;

    memset(&w, 0, sizeof(w));
    tempdb_make_outbox(&w.t);
    assert_ok(postbag__db_borrow(&w.db, w.t.app, NULL));
    sql_run(w.t.app,
        "INSERT INTO outbox_dest(name) VALUES ('moon');"
        "INSERT INTO outbox(topic, payload, priority, dest)"
        " WITH RECURSIVE n(i) AS (VALUES(1) UNION ALL"
        "  SELECT i + 1 FROM n WHERE i < 9)"
        " SELECT 't', 'x', iif(i = 7, 1, 0), iif(i = 3, 'moon', NULL) FROM n;"
        "INSERT INTO outbox_held(dest, seq, state, error, held_ms, dead_ms, id,"
        "  topic, payload, priority, retain, created_ms)"
        " SELECT 'main', seq, 'dead', 'why', 1, 2, id, topic, payload,"
        "  priority, retain, created_ms FROM outbox WHERE seq = 2;"
        "INSERT INTO outbox_lost VALUES ('main', 4, 4, 1, 2, 'ttl', 1, 1),"
        /* This entry says that two rows between seq 1 and 9 were coalesced, but not
         * which.  The stored rows in that range must still be exported. */
        " ('main', 1, 9, 2, 4, 'coalesced', 0, 1);"
        "UPDATE outbox_cursor SET acked = 8, sent_hi = 9 WHERE lane = 0");
    *state = &w;
    return 0;
}

static int tear_down(void **state)
{
    struct world *w = *state;

    postbag__db_give_back(&w->db);
    tempdb_remove(&w->t);
    return 0;
}

static int note(void *ctx, const struct postbag_row *row)
{
    struct world *w = ctx;
    size_t used = strlen(w->reports);

    assert_int_equal(row->payload_len, 1);
    (void)snprintf(w->reports + used, sizeof(w->reports) - used, "%d %s|",
        (int)row->seq, postbag_row_state_name(row->state));
    return row->seq == 99 ? 5 : 0;
}

/* Exports the next batch, and saves the archive's position after it.  Returns the
 * seq and state of each exported row. */
static const char *next(struct world *w, int64_t most)
{
    w->reports[0] = '\0';
    assert_ok(postbag__archive_next(&w->db, "main", most, note, w, &w->batch));
    assert_ok(postbag__archive_mark(&w->db, "main", w->batch.upto));
    return w->reports;
}

CASE(test_archive_stops_at_the_first_pending_row)
{
    assert_string_equal(
        next(w, 100), "1 published|2 dead|5 published|6 published|");
    assert_int_equal(w->batch.rows, 4);
    assert_int_equal(w->batch.upto, 6);
    assert_string_equal(next(w, 100), "");
    sql_run(w->t.app, "UPDATE outbox_cursor SET acked = 7, sent_hi = 7"
                      " WHERE lane = 1");
    assert_string_equal(next(w, 100), "7 published|8 published|");
    assert_string_equal(next(w, 100), "");
    /* Row 9 is dropped and not exported, but the archive's position still moves
     * past it. */
    sql_run(w->t.app, "UPDATE outbox_cursor SET acked = 9 WHERE lane = 0;"
                      "INSERT INTO outbox_lost"
                      " VALUES ('main', 9, 9, 1, 2, 'ttl', 1, 1)");
    assert_string_equal(next(w, 100), "");
    assert_int_equal(w->batch.upto, 9);
}

CASE(test_archive_continues_where_the_last_batch_ended)
{
    assert_string_equal(next(w, 2), "1 published|2 dead|");
    assert_string_equal(next(w, 2), "5 published|6 published|");
    assert_string_equal(next(w, 2), "");
}

CASE(test_archive_fails_for_an_unknown_destination_or_a_failing_callback)
{
    assert_int_equal(
        postbag__archive_next(&w->db, "mars", 9, note, w, &w->batch),
        POSTBAG_ENOTFOUND);
    sql_run(w->t.app,
        "DROP TRIGGER outbox_check; DROP TRIGGER outbox_frozen;"
        "INSERT INTO outbox(seq, topic, payload) VALUES (99, 't', 'x');"
        "UPDATE outbox_cursor SET acked = 99");
    assert_int_equal(
        postbag__archive_next(&w->db, "main", 9, note, w, &w->batch), 5);
}

static int fail_with_1(void *ctx, const struct postbag_row *row)
{
    (void)ctx;
    (void)row;
    return 1;
}

CASE(test_archive_returns_the_error_of_its_callback_even_if_it_is_1)
{
    assert_int_equal(
        postbag__archive_next(&w->db, "main", 9, fail_with_1, w, &w->batch), 1);
}

CASE(test_archive_counts_rows_that_were_already_purged)
{
    sql_run(w->t.app, "DELETE FROM outbox WHERE seq <= 2");
    assert_string_equal(next(w, 100), "5 published|6 published|");
    assert_int_equal(w->batch.gone, 2);
    assert_string_equal(next(w, 100), "");
    assert_int_equal(w->batch.gone, 0);
}

CASE(test_archive_starts_at_the_first_seq_of_its_destination)
{
    sql_run(w->t.app, "UPDATE outbox_dest SET first_seq = 6");
    assert_string_equal(next(w, 100), "6 published|");
    assert_int_equal(w->batch.gone, 0);
}

CASE(test_saved_archive_position_never_moves_back)
{
    assert_ok(postbag__archive_mark(&w->db, "main", 6));
    assert_ok(postbag__archive_mark(&w->db, "main", 5));
    assert_int_equal(
        sql_get(w->t.app, "SELECT max(archived) FROM outbox_dest"), 6);
}

int main(void)
{
    return run_cases();
}
