/* SPDX-License-Identifier: MIT */
/* Tests adding and removing destinations. The ledger of a new destination must
 * be exact from the start. */
#include "outbox/dest_store.h"

#include "db_invariants.h"
#include "outbox/gauge.h"
#include "outbox/limit_store.h"
#include "outbox/profile_store.h"
#include "outbox/purge_store.h"
#include "query/status_store.h"
#include "schema/schema.h"
#include "store_world.h"

#define CASE(name) CASE_OF(set_up, tear_down, struct world *w, name)

static int set_up(void **state)
{
    (void)world_open(state);
    return 0;
}

static int tear_down(void **state)
{
    struct world *w = *state;

    assert_db_valid(&w->t);
    return world_close(state);
}

/* Puts `count` rows of 10 bytes each: 1 of topic and 9 of payload. */
static void put(struct world *w, int count, int priority)
{
    sql_run(w->t.app,
        "INSERT INTO outbox(topic, payload, priority)"
        " WITH RECURSIVE n(i) AS (VALUES(1) UNION ALL"
        "  SELECT i + 1 FROM n WHERE i < %d)"
        " SELECT 't', '123456789', %d FROM n",
        count, priority);
}

/* Marks all rows as delivered to the destination "main". The rows stay in the
 * log, as they do when a relay runs with keep_s. */
static void deliver_all(struct world *w)
{
    sql_run(w->t.app,
        "UPDATE outbox_cursor SET acked = (SELECT max(seq) FROM outbox),"
        " sent_hi = (SELECT max(seq) FROM outbox),"
        " settled_rows = n, delivered = n, settled_bytes = 10 * n FROM"
        "  (SELECT lane AS l, (SELECT count(*) FROM outbox"
        "    WHERE priority = lane) AS n FROM outbox_cursor WHERE dest='main')"
        " WHERE dest = 'main' AND lane = l;"
        "INSERT INTO outbox_acks SELECT 'main', lane, acked, 1, zeroblob(16), 1"
        " FROM outbox_cursor WHERE dest = 'main'");
}

static struct postbag_status status(struct world *w, const char *dest)
{
    static const struct moment now;
    struct postbag_status s = {0};

    assert_ok(postbag__status_read(&w->db, dest, &now, &s));
    assert_int_equal(s.ledger_gap, 0);
    return s;
}

static struct postbag_pressure pressure(struct world *w)
{
    struct postbag_pressure p = {0};

    assert_ok(postbag__pressure_read(&w->db, &p));
    return p;
}

/* ---- adding ---- */

CASE(test_destination_added_with_from_now_skips_existing_rows)
{
    struct postbag_status s;

    put(w, 300, 0);
    put(w, 5, 2);
    assert_ok(postbag__dest_add(&w->db, "cloud", POSTBAG_FROM_NOW));
    s = status(w, "cloud");
    assert_int_equal(s.pending, 0);
    assert_int_equal(s.pending_bytes, 0);
    assert_int_equal(s.passed, 305);
    assert_string_equal(
        sql_text(w->t.app, "SELECT DISTINCT state FROM outbox_status"
                           " WHERE dest = 'cloud'"),
        "passed");
    put(w, 2, 3);
    s = status(w, "cloud");
    assert_int_equal(s.pending, 2);
    assert_int_equal(s.pending_bytes, 20);
}

/* Every 256 rows, a running total of bytes is written to outbox_sum. Here 100 rows
 * are put before the destination "cloud" is added, so the first total includes
 * them. Their bytes must not count as pending for "cloud". */
CASE(test_destination_added_with_from_now_counts_only_later_bytes_as_pending)
{
    struct postbag_status s;

    put(w, 100, 0);
    assert_ok(postbag__dest_add(&w->db, "cloud", POSTBAG_FROM_NOW));
    put(w, 500, 1);
    s = status(w, "cloud");
    assert_int_equal(s.pending, 500);
    assert_int_equal(s.pending_bytes, 5000);
}

CASE(test_destination_added_to_an_empty_log_gets_the_first_row)
{
    assert_ok(postbag__dest_add(&w->db, "cloud", POSTBAG_FROM_NOW));
    put(w, 1, 0);
    assert_int_equal(status(w, "cloud").pending, 1);
}

/* With keep_s, delivered rows stay in the log. A new destination gets these
 * rows only if it is added with POSTBAG_FROM_OLDEST. */
CASE(test_new_destination_gets_old_rows_only_if_it_starts_at_the_oldest_row)
{
    /* Bulk may use 50 rows; 7 are kept for urgent messages. */
    struct limits l = {.max_rows = 57};

    assert_ok(postbag__limits_set(&w->db, &l));
    put(w, 40, 0);
    put(w, 10, 1);
    deliver_all(w);
    assert_ok(postbag__dest_add(&w->db, "cloud", POSTBAG_FROM_NOW));
    assert_int_equal(pressure(w).rows, 0);
    assert_int_equal(pressure(w).bytes, 0);
    put(w, 1, 0);
    assert_ok(postbag__dest_add(&w->db, "late", POSTBAG_FROM_OLDEST));
    assert_int_equal(status(w, "late").pending, 51);
    assert_int_equal(status(w, "late").pending_bytes, 510);
    assert_int_equal(pressure(w).rows, 51);
    sql_fails(w->t.app, "outbox is full",
        "INSERT INTO outbox(topic, payload) VALUES ('t', '')");
}

static int64_t purge(struct world *w, int64_t keep_ms)
{
    struct purge p = {.max_rows = 10000, .keep_ms = keep_ms};
    const struct moment now = {.mono_ms = 1000000};

    assert_ok(postbag__begin(&w->db, DB_NORMAL));
    assert_ok(postbag__purge(&w->db, &p, &now));
    assert_ok(postbag__commit(&w->db));
    return p.deleted;
}

/* Urgent rows may be purged before older bulk rows, which leaves a gap in the
 * seqs. The rows of that gap must not count as pending for a new
 * destination. */
CASE(test_purged_rows_are_not_pending_for_a_new_destination)
{
    struct postbag_status s;

    put(w, 100, 0);
    put(w, 100, 1);
    put(w, 100, 0);
    sql_run(w->t.app,
        "UPDATE outbox_cursor SET acked = 300, sent_hi = 300, settled_rows = "
        "100,"
        " delivered = 100, settled_bytes = 1000 WHERE lane = 1;"
        "UPDATE outbox_cursor SET acked = 10, sent_hi = 10, settled_rows = 10,"
        " delivered = 10, settled_bytes = 100 WHERE lane = 0");
    assert_int_equal(purge(w, 0), 110);
    assert_ok(postbag__dest_add(&w->db, "cloud", POSTBAG_FROM_OLDEST));
    s = status(w, "cloud");
    assert_int_equal(s.pending, 190);
    assert_int_equal(s.pending_bytes, 1900);
    assert_int_equal(s.passed, 110);
    assert_int_equal(status(w, "main").pending, 190);
}

CASE(test_destination_added_with_from_now_lets_older_rows_be_purged)
{
    put(w, 600, 0);
    deliver_all(w);
    assert_ok(postbag__dest_add(&w->db, "cloud", POSTBAG_FROM_NOW));
    assert_int_equal(purge(w, 1000), 512);
}

CASE(test_adding_an_existing_destination_changes_nothing)
{
    put(w, 3, 0);
    assert_ok(postbag__dest_add(&w->db, "main", POSTBAG_FROM_NOW));
    assert_ok(postbag__dest_add(&w->db, "main", POSTBAG_FROM_OLDEST));
    assert_int_equal(status(w, "main").pending, 3);
}

CASE(test_invalid_destination_name_is_refused)
{
    static const char *const bad[] = {"", "a b", "a/b", "a'b", "\xc3\xa4",
        "12345678901234567890123456789012345678901234567890123456789012345"};

    for (size_t i = 0; i < COUNT(bad); i++) {
        assert_int_equal(postbag__dest_add(&w->db, bad[i], POSTBAG_FROM_NOW),
            POSTBAG_EINVAL);
        assert_has(w->db.fault.text, "name");
    }
    assert_int_equal(sql_get(w->t.app, "SELECT count(*) FROM outbox_dest"), 1);
    assert_ok(postbag__dest_add(&w->db, "A-z_0.9", POSTBAG_FROM_NOW));
}

CASE(test_start_position_of_a_destination_must_be_now_or_oldest)
{
    enum postbag_from from;

    assert_ok(postbag__dest_from("now", &from));
    assert_int_equal(from, POSTBAG_FROM_NOW);
    assert_ok(postbag__dest_from("oldest", &from));
    assert_int_equal(from, POSTBAG_FROM_OLDEST);
    assert_int_equal(postbag__dest_from("", &from), POSTBAG_EINVAL);
    assert_int_equal(postbag__dest_from("today", &from), POSTBAG_EINVAL);
}

/* ---- removing ---- */

CASE(test_removing_a_destination_deletes_its_rows_from_all_tables)
{
    assert_ok(postbag__dest_add(&w->db, "cloud", POSTBAG_FROM_NOW));
    assert_ok(
        postbag__profile_set(&w->db, "cloud", postbag_profile_find("aws")));
    sql_run(w->t.app,
        "INSERT INTO outbox(topic, payload) VALUES ('t', '');"
        "UPDATE outbox_cursor SET acked = 1, sent_hi = 1, settled_rows = 1,"
        " settled_bytes = 1, dropped = dest = 'main' WHERE lane = 0;"
        "INSERT INTO outbox_held(dest, seq, state, id, topic, payload,"
        " priority, retain, created_ms) SELECT 'cloud', seq, 'dead', id, topic,"
        " payload, 0, 0, 1 FROM outbox;"
        "INSERT INTO outbox_acks VALUES ('cloud', 0, 1, 1, NULL, NULL),"
        " ('main', 0, 1, 1, NULL, NULL);"
        "INSERT INTO outbox_late VALUES ('cloud', 0, 1, 1, 2);"
        "INSERT INTO outbox_lost VALUES ('cloud', 1, 1, 1, 1, 'ttl', 1, 1),"
        " ('main', 1, 1, 1, 1, 'ttl', 1, 1);"
        "INSERT INTO outbox_seen VALUES ('cloud', 0, 1, zeroblob(16), 1, 1),"
        " ('main', 0, 1, zeroblob(16), 1, 1)");
    assert_ok(postbag__dest_remove(&w->db, "cloud"));
    assert_int_equal(
        sql_get(w->t.app,
            "SELECT (SELECT count(*) FROM outbox_dest WHERE name <> 'main')"
            " + (SELECT count(*) FROM outbox_cursor WHERE dest <> 'main')"
            " + (SELECT count(*) FROM outbox_held)"
            " + (SELECT count(*) FROM outbox_late)"
            " + (SELECT count(*) FROM outbox_acks WHERE dest <> 'main')"
            " + (SELECT count(*) FROM outbox_lost WHERE dest <> 'main')"
            " + (SELECT count(*) FROM outbox_seen WHERE dest <> 'main')"),
        0);
    assert_string_equal(
        sql_text(w->t.app, "SELECT count(*) FROM outbox_acks"
                           " UNION ALL SELECT count(*) FROM outbox_lost"
                           " UNION ALL SELECT count(*) FROM outbox_seen"),
        "1 1 1");
    sql_run(w->t.app,
        "INSERT INTO outbox(topic, payload) VALUES ('1/2/3/4/5/6/7/8/9', '')");
    sql_fails(w->t.app, "postbag: unknown destination",
        "INSERT INTO outbox(topic, payload, dest) VALUES ('t', '', 'cloud')");
    assert_int_equal(postbag__dest_remove(&w->db, "cloud"), POSTBAG_ENOTFOUND);
}

CASE(test_removing_a_slow_destination_frees_space_under_the_limit)
{
    /* Bulk may use 5 rows; 1 is kept for urgent messages. */
    struct limits l = {.max_rows = 6};

    assert_ok(postbag__limits_set(&w->db, &l));
    assert_ok(postbag__dest_add(&w->db, "cloud", POSTBAG_FROM_NOW));
    put(w, 5, 0);
    deliver_all(w);
    assert_int_equal(purge(w, 0), 0);
    assert_ok(postbag__dest_remove(&w->db, "cloud"));
    put(w, 5, 0);
    assert_int_equal(status(w, "main").pending, 5);
}

CASE(test_destination_that_is_removed_and_added_again_gets_all_rows)
{
    put(w, 4, 0);
    assert_ok(postbag__dest_add(&w->db, "cloud", POSTBAG_FROM_OLDEST));
    assert_ok(postbag__dest_remove(&w->db, "main"));
    assert_ok(postbag__dest_add(&w->db, "main", POSTBAG_FROM_OLDEST));
    assert_int_equal(status(w, "main").pending, 4);
}

CASE(test_last_destination_cannot_be_removed)
{
    assert_int_equal(postbag__dest_remove(&w->db, "main"), POSTBAG_ESTATE);
    assert_has(w->db.fault.text, "last destination");
    assert_ok(postbag__dest_add(&w->db, "cloud", POSTBAG_FROM_NOW));
    assert_ok(postbag__dest_remove(&w->db, "main"));
    assert_int_equal(postbag__dest_remove(&w->db, "cloud"), POSTBAG_ESTATE);
    put(w, 1, 0);
    assert_int_equal(status(w, "cloud").pending, 1);
}

CASE(test_failure_to_add_or_remove_a_destination_changes_nothing)
{
    sql_run(w->t.app, "CREATE TRIGGER a BEFORE INSERT ON outbox_cursor BEGIN"
                      " SELECT RAISE(ABORT, 'no'); END;"
                      "CREATE TRIGGER b BEFORE DELETE ON outbox_held BEGIN"
                      " SELECT RAISE(ABORT, 'no'); END");
    assert_int_equal(
        postbag__dest_add(&w->db, "cloud", POSTBAG_FROM_NOW), POSTBAG_EINVAL);
    assert_int_equal(sql_get(w->t.app, "SELECT count(*) FROM outbox_dest"), 1);
    sql_run(w->t.app, "DROP TRIGGER a");
    assert_ok(postbag__dest_add(&w->db, "cloud", POSTBAG_FROM_NOW));
    put(w, 1, 0);
    sql_run(w->t.app,
        "UPDATE outbox_cursor SET acked = 1, sent_hi = 1, settled_rows = 1,"
        " settled_bytes = 10 WHERE dest = 'cloud' AND lane = 0;"
        "INSERT INTO outbox_held(dest, seq, state, id, topic, payload,"
        " priority, retain, created_ms) SELECT 'cloud', seq, 'retry', id, "
        "topic,"
        " payload, 0, 0, 1 FROM outbox");
    assert_int_equal(postbag__dest_remove(&w->db, "cloud"), POSTBAG_EINVAL);
    assert_int_equal(
        sql_get(w->t.app, "SELECT count(*) FROM outbox_cursor"), 8);
    sql_run(w->t.app, "DROP TRIGGER b");
}

int main(void)
{
    return run_cases();
}
