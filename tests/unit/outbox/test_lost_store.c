/* SPDX-License-Identifier: MIT */
/* Tests the table outbox_lost, which records ranges of dropped rows. The table must
 * stay small, and lookups in it must use an index. */
#include "outbox/lost_store.h"

#include "tempdb.h"
#include "unit.h"

#define CASE(name) CASE_OF(set_up, tear_down, struct world *w, name)

struct world {
    struct tempdb t;
    struct db db;
    struct dest l;
};

static int set_up(void **state)
{
    static struct world w;

    memset(&w, 0, sizeof(w));
    tempdb_make_outbox(&w.t);
    assert_ok(postbag__db_open(&w.db, w.t.path, DB_WRITE, DB_NORMAL, 0));
    w.l = (struct dest){.db = &w.db, .name = "main"};
    *state = &w;
    return 0;
}

static int tear_down(void **state)
{
    struct world *w = *state;

    postbag__db_close(&w->db);
    tempdb_remove(&w->t);
    return 0;
}

/* Records all rows from lo to hi as lost, with 10 bytes each. */
static void note(struct world *w, int64_t lo, int64_t hi, const char *reason)
{
    const struct lost lost = {
        .lo = lo, .hi = hi, .n = hi - lo + 1, .bytes = 10 * (hi - lo + 1)};

    assert_ok(postbag__lost_note(&w->l, &lost, reason, hi));
}

static const char *entries(struct world *w)
{
    return sql_text(w->t.app, "SELECT dest, lo, hi, n, bytes, reason, at_ms"
                              " FROM outbox_lost ORDER BY dest, lo");
}

CASE(test_consecutive_lost_rows_share_one_entry)
{
    note(w, 3, 3, "ttl");
    note(w, 4, 6, "ttl");
    note(w, 7, 7, "ttl");
    assert_string_equal(entries(w), "main|3|7|5|50|ttl|7");
}

CASE(test_lost_row_extends_the_adjacent_entry_even_if_a_newer_entry_exists)
{
    note(w, 3, 3, "ttl");
    note(w, 9, 9, "ttl");
    note(w, 4, 4, "ttl");
    assert_string_equal(entries(w), "main|3|4|2|20|ttl|4 main|9|9|1|10|ttl|9");
}

CASE(test_unrelated_losses_get_separate_entries)
{
    struct dest cloud;
    const struct lost lost = {.lo = 5, .hi = 5, .n = 1, .bytes = 1};

    note(w, 1, 1, "ttl");
    note(w, 3, 3, "ttl");
    note(w, 4, 4, "discarded");
    cloud = (struct dest){.db = &w->db, .name = "cloud"};
    assert_ok(postbag__lost_note(&cloud, &lost, "discarded", 8));
    assert_string_equal(entries(w),
        "cloud|5|5|1|1|discarded|8 main|1|1|1|10|ttl|1 main|3|3|1|10|ttl|3"
        " main|4|4|1|10|discarded|4");
}

/* Each lane records its own drops. So the same range of seqs is recorded twice if a
 * detach drops rows of two lanes from that range. */
CASE(test_two_losses_with_the_same_seq_range_are_added_up_in_one_entry)
{
    note(w, 3, 6, "detached");
    note(w, 3, 6, "detached");
    assert_string_equal(entries(w), "main|3|6|8|80|detached|6");
}

/* Only 3 of the rows 2 to 6 were dropped. The entry gets exact = 0, so that the
 * delivered rows in its range are not reported as dropped. */
CASE(test_partly_dropped_range_is_recorded_as_an_inexact_entry)
{
    const struct lost apart = {.lo = 2, .hi = 6, .n = 3, .bytes = 30};

    note(w, 1, 1, "coalesced");
    assert_ok(postbag__lost_note(&w->l, &apart, "coalesced", 6));
    note(w, 7, 7, "coalesced");
    note(w, 8, 8, "coalesced");
    assert_ok(postbag__lost_note(&w->l, &apart, "coalesced", 5));
    assert_string_equal(
        sql_text(w->t.app, "SELECT lo, hi, n, bytes, at_ms, exact"
                           " FROM outbox_lost ORDER BY lo"),
        "1|1|1|10|1|1 2|6|6|60|6|0 7|8|2|20|8|1");
}

/* ---- the limit on exact entries ---- */

static const char *exact(struct world *w)
{
    return sql_text(w->t.app,
        "SELECT count(*), min(lo), max(hi), sum(n), (SELECT losses"
        "  FROM outbox_cursor WHERE dest = 'main' AND lane = 0)"
        " FROM outbox_lost WHERE dest = 'main' AND exact");
}

static const char *sums(struct world *w)
{
    return sql_text(w->t.app, "SELECT lo, hi, n, bytes, reason, at_ms"
                              " FROM outbox_lost WHERE NOT exact ORDER BY lo");
}

CASE(test_oldest_entries_over_the_limit_are_summarized)
{
    for (int64_t i = 1; i <= POSTBAG__LOST_MOST; i++)
        note(w, 2 * i, 2 * i, i % 10 == 0 ? "ttl" : "dead_overflow");
    assert_string_equal(exact(w), "1000|2|2000|1000|1000");
    assert_string_equal(sums(w), "");
    for (int64_t i = POSTBAG__LOST_MOST + 1; i <= 3000; i++)
        note(w, 2 * i, 2 * i, i % 10 == 0 ? "ttl" : "dead_overflow");
    assert_string_equal(exact(w), "1000|4002|6000|1000|1000");
    assert_string_equal(sums(w),
        "2|3998|1800|18000|dead_overflow|3998 20|4000|200|2000|ttl|"
        "4000");
    assert_int_equal(
        sql_get(w->t.app, "SELECT sum(bytes) FROM outbox_lost"), 30000);
}

/* When outbox_lost has too many exact entries, some are merged into a summary. The
 * entry with the lowest seq is merged first, even if it was recorded last. Its
 * details are needed least, because its rows are the first to be purged from the
 * log. */
CASE(test_entry_with_the_lowest_seq_is_summarized_first)
{
    for (int64_t i = 1; i <= POSTBAG__LOST_MOST; i++)
        note(w, 100 + 2 * i, 100 + 2 * i, "ttl");
    note(w, 7, 7, "discarded");
    assert_string_equal(exact(w), "1000|102|2100|1000|1000");
    assert_string_equal(sums(w), "7|7|1|10|discarded|7");
}

CASE(test_number_of_loss_entries_is_limited_per_destination)
{
    struct dest cloud;
    const struct lost lost = {.lo = 1, .hi = 1, .n = 1, .bytes = 1};

    sql_run(w->t.app, "INSERT INTO outbox_dest(name) VALUES ('cloud');"
                      "INSERT INTO outbox_cursor(dest, lane) SELECT 'cloud',"
                      " lane FROM outbox_cursor WHERE dest = 'main'");
    cloud = (struct dest){.db = &w->db, .name = "cloud"};
    assert_ok(postbag__lost_note(&cloud, &lost, "ttl", 1));
    for (int64_t i = 1; i <= POSTBAG__LOST_MOST + 1; i++)
        note(w, 2 * i, 2 * i, "ttl");
    assert_string_equal(
        sql_text(w->t.app, "SELECT dest, count(*), sum(exact) FROM outbox_lost"
                           " GROUP BY dest"),
        "cloud|1|1 main|1001|1000");
    assert_string_equal(
        sql_text(w->t.app, "SELECT dest, losses FROM outbox_cursor"
                           " WHERE losses <> 0 ORDER BY dest"),
        "cloud|1 main|1000");
}

/* An application's INSERT OR IGNORE, OR REPLACE or OR FAIL may fire a trigger that
 * drops a row and records the drop. SQLite applies the INSERT's conflict policy to
 * the trigger's statements too. The statements that limit the size of outbox_lost
 * must therefore work under each policy. */
CASE(test_loss_entries_stay_limited_under_any_sql_conflict_policy)
{
    static const char *const policies[] = {"IGNORE", "REPLACE", "FAIL"};

    for (int64_t i = 1; i <= POSTBAG__LOST_MOST; i++)
        note(w, 2 * i, 2 * i, "limit");
    for (int i = 0; i < 3; i++)
        for (int k = 0; k < 2; k++)
            sql_run(w->t.app,
                "INSERT OR %s INTO outbox_lost VALUES"
                " ('main', %d, %d, 1, 10, 'limit', 1, 1)",
                policies[i], 3000 + 4 * i + 2 * k, 3000 + 4 * i + 2 * k);
    assert_string_equal(exact(w), "1000|14|3010|1000|1000");
    assert_string_equal(sums(w), "2|12|6|60|limit|12");
}

CASE(test_deleting_an_entry_lowers_the_stored_count_of_entries)
{
    note(w, 1, 1, "ttl");
    note(w, 3, 3, "ttl");
    sql_run(w->t.app, "DELETE FROM outbox_lost WHERE lo = 1");
    assert_string_equal(exact(w), "1|3|3|1|1");
}

/* Extending an entry and reading the view outbox_status must both use an index,
 * instead of scanning outbox_lost. */
CASE(test_loss_entries_are_found_by_an_index_seek)
{
    assert_has(
        sql_text(w->t.app, "EXPLAIN QUERY PLAN SELECT state, published_at"
                           " FROM outbox_status WHERE seq = 5"),
        "SEARCH l USING PRIMARY KEY (dest=? AND hi>?)");
    assert_has(sql_text(w->t.app, "EXPLAIN QUERY PLAN UPDATE outbox_lost"
                                  " SET n = 1 WHERE dest = 'main'"
                                  " AND hi = 4 AND reason = 'ttl'"),
        "USING PRIMARY KEY (dest=? AND hi=?)");
    assert_null(strstr(
        sql_text(w->t.app,
            "EXPLAIN QUERY PLAN SELECT lo FROM outbox_lost WHERE dest = 'main'"
            " AND exact ORDER BY hi, lo, reason LIMIT 1"),
        "TEMP B-TREE"));
}

CASE(test_recording_a_loss_fails_if_the_table_is_missing)
{
    const struct lost lost = {.lo = 5, .hi = 5, .n = 1, .bytes = 1};

    sql_run(w->t.app, "ALTER TABLE outbox_lost RENAME TO gone");
    assert_int_equal(
        postbag__lost_note(&w->l, &lost, "ttl", 1), POSTBAG_ESCHEMA);
}

int main(void)
{
    return run_cases();
}
