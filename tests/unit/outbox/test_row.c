/* SPDX-License-Identifier: MIT */
/* Tests copying an SQLite result row into a struct row. */
#include "outbox/row.h"

#include "failing_mem.h"
#include "unit.h"

#define CASE(name) CASE_OF(set_up, tear_down, struct world *w, name)

struct world {
    struct db db;
    struct stmt s;
    struct arena arena;
    struct row row;
};

static int set_up(void **state)
{
    static struct world w;

    memset(&w, 0, sizeof(w));
    mem_is_out = 0;
    /* The empty name opens a temporary database, so no file is created. */
    assert_int_equal(
        postbag__db_open(&w.db, "", DB_READ, DB_NORMAL, 0), POSTBAG_OK);
    *state = &w;
    return 0;
}

static int tear_down(void **state)
{
    struct world *w = *state;

    postbag__finish(&w->s);
    postbag__db_close(&w->db);
    postbag__arena_free(&w->arena);
    return 0;
}

#define ID "x'000102030405060708090a0b0c0d0e0f'"
/* The columns after the payload, with no optional field set. */
#define NOTHING "NULL, NULL, NULL, NULL, NULL, 0, 0, NULL, 0, NULL, NULL"

/* Selects the SQL `values` and reads them into w->row. An extra column comes
 * first, to test that postbag__row_read can start at column 1. */
static int read(struct world *w, const char *values)
{
    char sql[600];

    postbag__finish(&w->s);
    (void)snprintf(sql, sizeof(sql), "SELECT 'not mine', %s", values);
    assert_int_equal(SQL_SELECT(&w->db, &w->s, sql), 1);
    return postbag__row_read(&w->s, 1, &w->arena, &w->row);
}

CASE(test_every_column_is_copied_to_its_field)
{
    const struct row *r = &w->row;
    uint8_t boot[BOOT_MARK];

    memset(boot, 0x11, sizeof(boot));
    assert_ok(read(w, ID ", 'gw/t', x'00ff', 'key', 7, 'type', 'mime', '{}',"
                         " 3, 1, 5000, 1800000000000,"
                         " x'11111111111111111111111111111111', 60000"));
    for (size_t i = 0; i < sizeof(r->id.b); i++)
        assert_int_equal(r->id.b[i], i);
    assert_string_equal(r->topic, "gw/t");
    assert_int_equal(r->topic_len, 4);
    assert_int_equal(r->payload_len, 2);
    assert_memory_equal(r->payload, "\0\xff", 2);
    assert_string_equal(r->key, "key");
    assert_int_equal(r->key_version, 7);
    assert_string_equal(r->type, "type");
    assert_string_equal(r->content_type, "mime");
    assert_string_equal(r->headers, "{}");
    assert_int_equal(r->priority, 3);
    assert_int_equal(r->retain, 1);
    assert_int_equal(r->ttl_ms, 5000);
    assert_int_equal(r->created_ms, INT64_C(1800000000000));
    assert_memory_equal(r->boot, boot, sizeof(boot));
    assert_int_equal(r->mono_ms, 60000);
    assert_int_equal(postbag__row_bytes(r), 6);
}

CASE(test_null_columns_are_read_as_null_pointers_or_zero)
{
    static const uint8_t zeros[BOOT_MARK];

    assert_ok(read(w, ID ", 't', 'p', " NOTHING));
    assert_null(w->row.key);
    assert_null(w->row.type);
    assert_null(w->row.content_type);
    assert_null(w->row.headers);
    assert_int_equal(w->row.key_version, 0);
    assert_int_equal(w->row.ttl_ms, 0);
    assert_int_equal(w->row.mono_ms, 0);
    assert_memory_equal(w->row.boot, zeros, sizeof(zeros));
}

CASE(test_empty_payload_is_read_as_a_non_null_pointer)
{
    static const char *const values[] = {
        ID ", 't', '', " NOTHING, ID ", 't', x'', " NOTHING};

    for (size_t i = 0; i < COUNT(values); i++) {
        assert_ok(read(w, values[i]));
        assert_non_null(w->row.payload);
        assert_int_equal(w->row.payload_len, 0);
    }
}

CASE(test_row_distinguishes_text_from_blob)
{
    assert_ok(read(w, ID ", 't', 'text', " NOTHING));
    assert_true(w->row.is_text);
    assert_ok(read(w, ID ", 't', x'74', " NOTHING));
    assert_false(w->row.is_text);
}

CASE(test_row_stays_valid_after_its_statement_is_finished)
{
    assert_ok(read(w, ID ", 'topic', 'payload', " NOTHING));
    postbag__finish(&w->s);
    assert_string_equal(w->row.topic, "topic");
    assert_string_equal(w->row.payload, "payload");
}

CASE(test_row_is_reported_as_corrupt_if_its_id_has_the_wrong_size)
{
    static const char *const values[] = {
        "NULL, 't', 'p', " NOTHING,
        "x'', 't', 'p', " NOTHING,
        "x'000102030405060708090a0b0c0d0e', 't', 'p', " NOTHING,
        "x'000102030405060708090a0b0c0d0e0f10', 't', 'p', " NOTHING,
    };

    for (size_t i = 0; i < COUNT(values); i++)
        assert_int_equal(read(w, values[i]), POSTBAG_ECORRUPT);
}

/* In a damaged database, cells of another table can be read as an outbox row.
 * The columns then have impossible types or values, like these. */
CASE(test_row_with_impossible_column_values_is_damaged)
{
    static const struct {
        const char *values, *column;
    } all[] = {
        {"'0123456789abcdef', 't', 'p', " NOTHING, "its id "},
        {ID ", x'74', 'p', " NOTHING, "its topic "},
        {ID ", NULL, 'p', " NOTHING, "its topic "},
        {ID ", 't', NULL, " NOTHING, "its payload "},
        {ID ", 't', 7, " NOTHING, "its payload "},
        {ID ", 't', 'p', 1, NULL, NULL, NULL, NULL, 0, 0, NULL, 0, NULL, NULL,"
            " NULL",
            "its key "},
        {ID ", 't', 'p', NULL, 'x', NULL, NULL, NULL, 0, 0, NULL, 0, NULL,"
            " NULL, NULL",
            "its key_version "},
        {ID ", 't', 'p', NULL, NULL, NULL, NULL, x'7b7d', 0, 0, NULL, 0, NULL,"
            " NULL, NULL",
            "its headers "},
        {ID ", 't', 'p', NULL, NULL, NULL, NULL, NULL, 4, 0, NULL, 0, NULL,"
            " NULL, NULL",
            "its priority "},
        {ID ", 't', 'p', NULL, NULL, NULL, NULL, NULL, 0, 'no', NULL, 0, NULL,"
            " NULL, NULL",
            "its retain "},
        {ID ", 't', 'p', NULL, NULL, NULL, NULL, NULL, 0, 0, NULL, 1.5, NULL,"
            " NULL, NULL",
            "its created_ms "},
    };

    for (size_t i = 0; i < COUNT(all); i++) {
        assert_int_equal(read(w, all[i].values), POSTBAG_ECORRUPT);
        assert_true(w->row.is_damaged);
        assert_has(w->db.fault.text, all[i].column);
    }
    assert_ok(read(w, ID ", 't', 'p', " NOTHING));
    assert_false(w->row.is_damaged);
}

CASE(test_boot_id_of_a_wrong_size_is_read_as_unknown)
{
    static const uint8_t zeros[BOOT_MARK];

    assert_ok(read(w, ID ", 't', 'p', NULL, NULL, NULL, NULL, NULL, 0, 0,"
                         " NULL, 0, x'1111', 5"));
    assert_memory_equal(w->row.boot, zeros, sizeof(zeros));
}

CASE(test_row_read_reports_out_of_memory)
{
    mem_is_out = 1;
    assert_int_equal(read(w, ID ", 't', 'p', " NOTHING), POSTBAG_ENOMEM);
    mem_is_out = 0;
    assert_ok(read(w, ID ", 't', 'p', " NOTHING));
}

/* ---- remaining TTL ---- */

#define PUT_MS INT64_C(1800000000000)

PLAIN_CASE(test_row_ttl_uses_the_boot_clock_within_a_boot)
{
    const struct row row = {
        .ttl_ms = 10000, .created_ms = PUT_MS, .boot = {1}, .mono_ms = 60000};
    /* The wall clock has jumped by a year. That must not change the time that the
     * row has left. */
    struct moment now = {.wall_ms = PUT_MS + INT64_C(31536000000), .boot = {1}};

    now.mono_ms = 60000;
    assert_int_equal(postbag__row_ttl_left_ms(&row, &now), 10000);
    now.mono_ms = 69999;
    assert_int_equal(postbag__row_ttl_left_ms(&row, &now), 1);
    now.mono_ms = 70000;
    assert_int_equal(postbag__row_ttl_left_ms(&row, &now), 0);
    now.mono_ms = INT64_MAX;
    assert_int_equal(postbag__row_ttl_left_ms(&row, &now), 0);
}

PLAIN_CASE(test_row_ttl_uses_the_wall_clock_across_boots)
{
    const struct row rows[] = {
        {.ttl_ms = 10000, .created_ms = PUT_MS, .boot = {2}, .mono_ms = 60000},
        {.ttl_ms = 10000, .created_ms = PUT_MS},
    };
    struct moment now = {.mono_ms = 61000, .boot = {1}};

    for (size_t i = 0; i < COUNT(rows); i++) {
        now.wall_ms = PUT_MS + 4000;
        assert_int_equal(postbag__row_ttl_left_ms(&rows[i], &now), 6000);
        now.wall_ms = PUT_MS + 10000;
        assert_int_equal(postbag__row_ttl_left_ms(&rows[i], &now), 0);
    }
}

PLAIN_CASE(test_full_ttl_remains_if_the_age_of_the_row_is_unknown)
{
    const struct {
        int64_t created_ms, wall_ms;
    } all[] = {
        {PUT_MS, PUT_MS - 1}, /* The clock went back. */
        {PUT_MS, 60000},      /* The clock is not set now. */
        {60000, PUT_MS},      /* The clock was not set at the put. */
        {INT64_MIN, PUT_MS},  /* The time of the put is nonsense. */
        {POSTBAG_CLOCK_IS_SET_MS - 1, PUT_MS},
    };

    for (size_t i = 0; i < COUNT(all); i++) {
        const struct row row = {
            .ttl_ms = 10000, .created_ms = all[i].created_ms};
        const struct moment now = {
            .wall_ms = all[i].wall_ms, .mono_ms = 70000, .boot = {1}};

        assert_int_equal(postbag__row_ttl_left_ms(&row, &now), 10000);
    }
}

/* An INSERT in plain SQL may set the column `boot` without `mono_ms`. The row's
 * age then comes from the wall clock. */
PLAIN_CASE(test_row_ttl_ignores_a_boot_id_without_mono_ms)
{
    const struct row row = {.ttl_ms = 10000, .created_ms = PUT_MS, .boot = {1}};
    const struct moment now = {
        .wall_ms = PUT_MS + 1000, .mono_ms = 70000, .boot = {1}};

    assert_int_equal(postbag__row_ttl_left_ms(&row, &now), 9000);
}

PLAIN_CASE(
    test_ttl_counts_from_the_first_seen_time_if_the_put_time_is_unreliable)
{
    static const struct {
        int64_t created_ms, mono_ms, seen_ms, over_in_ms;
        uint8_t boot;
    } all[] = {
        {PUT_MS, 60000, 0, 7000, 1},    /* put in this boot */
        {5, 60000, 9999, 7000, 1},      /* put in this boot, clock not set */
        {PUT_MS, 60000, 9999, 6000, 2}, /* put in another boot, clock set */
        {5, 60000, 2000, 8000, 2},      /* put in another boot, clock not set */
        {5, 60000, 10000, 0, 2},
        {PUT_MS, 0, 0, 10000, 0}, /* put by plain SQL, without mono_ms */
        {PUT_MS, 0, 9999, 1, 0},
        {PUT_MS, 0, 10000, 0, 1},
    };
    const struct moment now = {
        .wall_ms = PUT_MS + 4000, .mono_ms = 63000, .boot = {1}};

    for (size_t i = 0; i < sizeof(all) / sizeof(all[0]); i++) {
        const struct row row = {.ttl_ms = 10000,
            .created_ms = all[i].created_ms,
            .mono_ms = all[i].mono_ms,
            .boot = {all[i].boot}};

        assert_int_equal(postbag__row_over_in_ms(&row, &now, all[i].seen_ms),
            all[i].over_in_ms);
    }
}

PLAIN_CASE(test_row_without_a_ttl_never_expires)
{
    const struct row row = {.created_ms = PUT_MS};
    const struct moment now = {.wall_ms = PUT_MS + 1000};

    assert_int_equal(postbag__row_ttl_left_ms(&row, &now), INT64_MAX);
    assert_int_equal(postbag__row_over_in_ms(&row, &now, 9), INT64_MAX);
}

int main(void)
{
    return run_cases();
}
