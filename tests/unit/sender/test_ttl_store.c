/* SPDX-License-Identifier: MIT */
/*
 * Tests the queries that find rows that may expire, and that they use indexes.
 */
#include "sender/expiry/ttl_store.h"

#include "tempdb.h"
#include "unit.h"

#define CASE(name) CASE_OF(set_up, tear_down, struct world *w, name)

struct world {
    struct tempdb t;
    struct db db;
    struct dest ttl;
};

static int set_up(void **state)
{
    static struct world w;

    memset(&w, 0, sizeof(w));
    tempdb_make_outbox(&w.t);
    assert_ok(postbag__db_open(&w.db, w.t.path, DB_WRITE, DB_NORMAL, 0));
    w.ttl = (struct dest){.db = &w.db, .name = "main"};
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

static void check_ahead(struct world *w, int lane, int64_t after, uint32_t most,
    const char *expected)
{
    char seqs[64] = "";
    struct ageing found;
    struct stmt s;
    int err = postbag__ttl_select_ahead(&w->ttl, &s, lane, after, most);

    for (; err == 1; err = postbag__row(&s)) {
        size_t len = strlen(seqs);

        postbag__ttl_read(&s, &found);
        assert_int_equal(found.row.priority, lane);
        (void)snprintf(seqs + len, sizeof(seqs) - len, " %lld%s",
            (long long)found.row.seq, found.is_ours ? "" : "!");
    }
    postbag__finish(&s);
    assert_ok(err);
    assert_string_equal(seqs, expected);
}

CASE(test_expiry_scan_returns_the_rows_of_one_lane_in_order)
{
    sql_run(w->t.app,
        "INSERT INTO outbox_dest(name) VALUES ('cloud');"
        "INSERT INTO outbox(topic, payload, priority, dest) VALUES"
        " ('t', '', 0, NULL), ('t', '', 2, NULL), ('t', '', 0, 'cloud'),"
        " ('t', '', 2, 'main'), ('t', '', 0, 'main'), ('t', '', 1, NULL)");
    check_ahead(w, 0, 0, 9, " 1 3! 5");
    check_ahead(w, 0, 1, 1, " 3!");
    check_ahead(w, 2, 0, 9, " 2 4");
    check_ahead(w, 1, 0, 9, " 6");
    check_ahead(w, 3, 0, 9, "");
}

CASE(test_expiry_scan_returns_the_ttl_and_timestamps_of_a_row)
{
    struct ageing found;
    struct stmt s;

    sql_run(w->t.app,
        "INSERT INTO outbox(topic, payload, ttl_ms, created_ms, boot, mono_ms)"
        " VALUES ('t', '', 7, 8, x'01020304050607080910111213141516', 9),"
        " ('t', '', NULL, 8, NULL, NULL)");
    assert_int_equal(postbag__ttl_select_ahead(&w->ttl, &s, 0, 0, 2), 1);
    postbag__ttl_read(&s, &found);
    assert_int_equal(found.row.ttl_ms, 7);
    assert_int_equal(found.row.created_ms, 8);
    assert_int_equal(found.row.boot[7], 0x08);
    assert_int_equal(found.row.mono_ms, 9);
    assert_int_equal(postbag__row(&s), 1);
    postbag__ttl_read(&s, &found);
    assert_int_equal(found.row.ttl_ms, 0);
    assert_int_equal(found.row.boot[7], 0);
    assert_int_equal(found.row.mono_ms, 0);
    postbag__finish(&s);
}

CASE(test_held_rows_with_a_ttl_are_found_in_order_unless_dead)
{
    struct ageing found = {0};

    sql_run(w->t.app,
        "INSERT INTO outbox_held(dest, seq, state, id, topic, payload,"
        " priority, retain, ttl_ms, created_ms) VALUES"
        " ('main', 1, 'dead', x'', 't', '', 0, 0, 5, 1),"
        " ('main', 2, 'retry', x'', 't', '', 0, 0, NULL, 1),"
        " ('main', 3, 'retry', x'', 't', '', 2, 0, 5, 1),"
        " ('other', 4, 'retry', x'', 't', '', 0, 0, 5, 1),"
        " ('main', 5, 'behind', x'', 't', '', 0, 0, 6, 1)");
    assert_int_equal(postbag__ttl_held(&w->ttl, 0, &found), 1);
    assert_int_equal(found.row.seq, 3);
    assert_int_equal(found.row.priority, 2);
    assert_int_equal(postbag__ttl_held(&w->ttl, 3, &found), 1);
    assert_int_equal(found.row.seq, 5);
    assert_int_equal(found.row.ttl_ms, 6);
    assert_int_equal(postbag__ttl_held(&w->ttl, 5, &found), 0);
}

CASE(test_newest_row_with_a_ttl_but_no_usable_timestamp_is_found)
{
    static const struct {
        const char *values; /* ttl_ms, created_ms, boot, mono_ms */
        int64_t newest;
    } all[] = {
        {"NULL, 1800000000000, NULL, NULL", 0},
        {"5, 1800000000000, zeroblob(16), 1", 0},
        {"5, 1800000000000, NULL, NULL", 3},
        {"NULL, 5, zeroblob(16), 1", 3},
        {"5, 1704067199999, zeroblob(16), 1", 5},
        {"5, 1704067200000, zeroblob(16), 1", 5},
    };
    struct live_rows who;
    int64_t newest;

    for (size_t i = 0; i < sizeof(all) / sizeof(all[0]); i++) {
        sql_run(w->t.app,
            "INSERT INTO outbox(topic, payload, ttl_ms, created_ms, boot,"
            " mono_ms) VALUES ('t', '', %s)",
            all[i].values);
        assert_ok(postbag__ttl_unstamped(&w->ttl, &newest, &who));
        assert_int_equal(newest, all[i].newest);
        assert_int_equal(who.first_held, 0);
        assert_int_equal(who.last_held, 0);
    }
}

/* postbag__ttl_unstamped reports the first and the last seq of the held rows that
 * have a TTL but no usable timestamp.  Dead rows count as held here. */
CASE(test_query_finds_the_first_and_last_held_row_that_lacks_a_timestamp)
{
    struct live_rows who;
    int64_t newest;

    sql_run(w->t.app,
        "INSERT INTO outbox_held(dest, seq, state, id, topic, payload,"
        " priority, retain, ttl_ms, created_ms, mono_ms) VALUES"
        " ('main', 1, 'dead', x'', 't', '', 0, 0, NULL, 1, NULL),"
        " ('main', 2, 'dead', x'', 't', '', 0, 0, 5, 1800000000000, 1),"
        " ('main', 3, 'dead', x'', 't', '', 0, 0, 5, 1800000000000, NULL),"
        " ('main', 4, 'retry', x'', 't', '', 2, 0, 5, 1, 1),"
        " ('main', 5, 'dead', x'', 't', '', 2, 0, 5, 1, 1),"
        " ('other', 6, 'dead', x'', 't', '', 0, 0, 5, 1, NULL)");
    assert_ok(postbag__ttl_unstamped(&w->ttl, &newest, &who));
    assert_int_equal(newest, 0);
    assert_int_equal(who.first_held, 3);
    assert_int_equal(who.last_held, 5);
}

CASE(test_first_seen_times_are_loaded_as_they_were_saved)
{
    static struct first_seen seen, found;
    struct moment at = {.boot = {1, 2}, .mono_ms = 3, .wall_ms = 4};

    postbag__first_seen_add(&seen, 10, &at);
    at.mono_ms = 5;
    postbag__first_seen_add(&seen, 20, &at);
    sql_run(w->t.app, "INSERT INTO outbox_seen VALUES"
                      " ('main', 7, 1, zeroblob(16), 1, 1),"
                      " ('other', 0, 1, zeroblob(16), 1, 1)");
    assert_ok(postbag__ttl_save(&w->ttl, &seen));
    assert_ok(postbag__ttl_load(&w->ttl, &found));
    assert_int_equal(found.count, 2);
    for (int i = 0; i < 2; i++) {
        assert_int_equal(found.list[i].seq, seen.list[i].seq);
        assert_int_equal(found.list[i].at.mono_ms, seen.list[i].at.mono_ms);
        assert_int_equal(found.list[i].at.wall_ms, 4);
        assert_memory_equal(found.list[i].at.boot, at.boot, 16);
    }
    assert_int_equal(sql_get(w->t.app, "SELECT count(*) FROM outbox_seen"), 3);
}

CASE(test_ttl_queries_use_their_indexes)
{
    assert_non_null(strstr(
        sql_text(w->t.app,
            "EXPLAIN QUERY PLAN SELECT seq FROM outbox_held WHERE dest = 'a'"
            " AND seq > 1 AND ttl_ms IS NOT NULL AND state <> 'dead'"
            " ORDER BY seq LIMIT 1"),
        "outbox_held_ttl (dest=? AND seq>?)"));
    assert_non_null(
        strstr(sql_text(w->t.app,
                   "EXPLAIN QUERY PLAN SELECT max(seq) FROM outbox"
                   " INDEXED BY outbox_unstamped WHERE ttl_ms IS NOT NULL AND "
                   "(mono_ms IS NULL OR created_ms < 1704067200000)"),
            "SEARCH outbox USING INDEX outbox_unstamped"));
    assert_non_null(
        strstr(sql_text(w->t.app,
                   "EXPLAIN QUERY PLAN SELECT min(seq) FROM outbox_held"
                   " INDEXED BY outbox_held_unstamped WHERE dest = 'a' AND"
                   " ttl_ms IS NOT NULL AND "
                   "(mono_ms IS NULL OR created_ms < 1704067200000)"),
            "outbox_held_unstamped (dest=?"));
}

int main(void)
{
    return run_cases();
}
