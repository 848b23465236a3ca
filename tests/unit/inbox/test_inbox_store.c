/* SPDX-License-Identifier: MIT */
/* Tests each SQL statement of the inbox store against a database file. */
#include "temp_db.h"

#include <sqlite3.h>
#include <string.h>

#include "inbox/duplicates.h"

#define CASE(name) CASE_OF(set_up, tear_down, struct world *w, name)

static const uint8_t this_boot[16] = {1};
static const uint8_t other_boot[16] = {2};
static const uint8_t content_a[32] = {0xa};
static const uint8_t content_b[32] = {0xb};

struct world {
    struct temp_db t;
    struct stmt selected;
    struct inbox_now now;
};

static int set_up(void **state)
{
    struct world *w = calloc(1, sizeof(*w));

    temp_db_open(&w->t);
    w->now.boot = this_boot;
    w->now.mono_ms = 5000;
    w->now.wall_ms = INT64_C(1800000000000);
    w->now.furthest_ms = INT64_MAX;
    *state = w;
    return 0;
}

static int tear_down(void **state)
{
    struct world *w = *state;

    postbag__finish(&w->selected);
    temp_db_close(&w->t);
    free(w);
    return 0;
}

static struct inbox_arrival arrival(const struct world *w, const char *id)
{
    struct inbox_arrival a = {.consumer = "c",
        .source = "/s",
        .id = id,
        .id_len = strlen(id),
        .id_is_text = 1,
        .content_hash = content_a,
        .topic = "cmd",
        .payload = "p\0q",
        .payload_len = 3,
        .now = w->now};

    return a;
}

static enum inbox_accepted put(struct world *w, const struct inbox_arrival *a)
{
    enum inbox_accepted what;

    assert_int_equal(postbag__inbox_accept(&w->t.db, a, &what), POSTBAG_OK);
    return what;
}

static void put_keyed(struct world *w, const char *id, const char *key)
{
    struct inbox_arrival a = arrival(w, id);

    a.key = key;
    assert_int_equal(put(w, &a), INBOX_NEW);
}

static int select_next(
    struct world *w, const char *consumer, struct inbox_row *row)
{
    return postbag__inbox_next(
        &w->t.db, &w->selected, consumer, INT64_MIN, &w->now, row);
}

/* Returns the arrival number of the next due row, or 0 if there is none. */
static int64_t next(struct world *w, const char *consumer)
{
    struct inbox_row row;
    int64_t number = 0;
    int found;

    found = select_next(w, consumer, &row);
    assert_true(found >= 0);
    if (found)
        number = row.arrival;
    postbag__finish(&w->selected);
    return number;
}

CASE(test_new_command_is_due_for_its_consumer_only)
{
    struct inbox_arrival a = arrival(w, "1");

    assert_int_equal(put(w, &a), INBOX_NEW);
    assert_int_equal(next(w, "c"), 1);
    assert_int_equal(next(w, "other"), 0);
}

CASE(test_trace_headers_are_passed_on_with_the_command)
{
    struct inbox_arrival a = arrival(w, "1");
    struct inbox_row row;

    a.headers = "{\"traceparent\":\"00-1-2-01\",\"tracestate\":\"a=b\","
                "\"correlationid\":\"order 7\"}";
    assert_int_equal(put(w, &a), INBOX_NEW);
    assert_int_equal(select_next(w, "c", &row), 1);
    assert_string_equal(row.command.traceparent, "00-1-2-01");
    assert_string_equal(row.command.tracestate, "a=b");
    assert_string_equal(row.command.correlation_id, "order 7");
    postbag__finish(&w->selected);
    temp_db_run(&w->t, "UPDATE inbox SET headers = 'odd'");
    assert_int_equal(select_next(w, "c", &row), 1);
    assert_null(row.command.traceparent);
    postbag__finish(&w->selected);
}

CASE(test_duplicate_is_counted_in_the_row_of_the_original)
{
    struct inbox_arrival a = arrival(w, "1");

    assert_int_equal(put(w, &a), INBOX_NEW);
    assert_int_equal(put(w, &a), INBOX_DUPLICATE);
    assert_int_equal(put(w, &a), INBOX_DUPLICATE);
    assert_int_equal(temp_db_get(&w->t, "SELECT count(*) FROM inbox"), 1);
    assert_int_equal(temp_db_get(&w->t, "SELECT seen FROM inbox"), 3);
}

CASE(test_same_id_with_other_content_is_a_conflict_and_changes_nothing)
{
    struct inbox_arrival a = arrival(w, "1");

    assert_int_equal(put(w, &a), INBOX_NEW);
    a.content_hash = content_b;
    assert_int_equal(put(w, &a), INBOX_CONFLICT);
    assert_int_equal(temp_db_get(&w->t, "SELECT sum(seen) FROM inbox"), 1);
}

CASE(test_command_is_new_if_its_consumer_or_source_or_id_differs)
{
    struct inbox_arrival a = arrival(w, "1");

    assert_int_equal(put(w, &a), INBOX_NEW);
    a.consumer = "d";
    assert_int_equal(put(w, &a), INBOX_NEW);
    a.source = "/t";
    assert_int_equal(put(w, &a), INBOX_NEW);
    a.id_is_text = 0;
    assert_int_equal(put(w, &a), INBOX_NEW);
    a.id = "2";
    assert_int_equal(put(w, &a), INBOX_NEW);
}

/*
 * The first command sets every optional field, and the second sets none. The values
 * bound to the INSERT for the first command must not end up in the second command's
 * row.
 */
CASE(test_absent_fields_are_stored_as_null)
{
    struct inbox_arrival full = arrival(w, "1");
    struct inbox_arrival bare = arrival(w, "2");

    full.content_type = "text/plain";
    full.key = "k";
    full.has_key_version = 1;
    full.key_version = 7;
    full.response_topic = "re";
    full.correlation = "x";
    full.correlation_len = 1;
    full.headers = "{}";
    bare.payload = NULL;
    assert_int_equal(put(w, &full), INBOX_NEW);
    assert_int_equal(put(w, &bare), INBOX_NEW);
    assert_int_equal(
        temp_db_get(&w->t,
            "SELECT count(*) FROM inbox WHERE arrival = 1"
            " AND content_type = 'text/plain' AND key = 'k'"
            " AND key_version = 7 AND response_topic = 're'"
            " AND correlation_data = x'78' AND headers = '{}'"
            " AND payload = x'700071' AND received_ms = 1800000000000"
            " AND boot = x'01000000000000000000000000000000'"
            " AND mono_ms = 5000"),
        1);
    assert_int_equal(
        temp_db_get(&w->t,
            "SELECT count(*) FROM inbox WHERE arrival = 2"
            " AND content_type IS NULL AND key IS NULL AND payload IS NULL"
            " AND key_version IS NULL AND response_topic IS NULL"
            " AND correlation_data IS NULL AND headers IS NULL"),
        1);
}

CASE(test_stored_command_is_read_back_with_all_its_fields)
{
    struct inbox_arrival a = arrival(w, "1");
    struct inbox_row row;

    a.id = "\0\1";
    a.id_len = 2;
    a.id_is_text = 0;
    a.key = "k";
    a.correlation = "xy";
    a.correlation_len = 2;
    assert_int_equal(put(w, &a), INBOX_NEW);
    assert_int_equal(select_next(w, "c", &row), 1);
    assert_int_equal(row.command.struct_size, sizeof(row.command));
    assert_string_equal(row.command.consumer, "c");
    assert_string_equal(row.command.source, "/s");
    assert_int_equal(row.command.id_len, 2);
    assert_memory_equal(row.command.id, "\0\1", 2);
    assert_string_equal(row.command.topic, "cmd");
    assert_int_equal(row.command.payload_len, 3);
    assert_memory_equal(row.command.payload, "p\0q", 3);
    assert_string_equal(row.command.key, "k");
    assert_null(row.command.content_type);
    assert_null(row.command.response_topic);
    assert_null(row.command.headers);
    assert_int_equal(row.command.correlation_len, 2);
    assert_int_equal(row.command.attempt, 1);
    assert_int_equal(row.command.arrival, 1);
    assert_true(row.command.received_ms == w->now.wall_ms);
    postbag__finish(&w->selected);
}

CASE(test_done_command_loses_its_payload_but_keeps_its_id)
{
    struct inbox_arrival a = arrival(w, "1");

    assert_int_equal(put(w, &a), INBOX_NEW);
    w->now.mono_ms = 6000;
    assert_int_equal(postbag__inbox_done(&w->t.db, 1, &w->now, 1), POSTBAG_OK);
    assert_int_equal(next(w, "c"), 0);
    assert_int_equal(temp_db_get(&w->t,
                         "SELECT count(*) FROM inbox WHERE state = 'done'"
                         " AND payload IS NULL AND processed_ms = 1800000000000"
                         " AND content_type IS NULL AND response_topic IS NULL"
                         " AND headers IS NULL AND topic = 'cmd'"
                         " AND boot = x'01000000000000000000000000000000'"
                         " AND mono_ms = 6000"),
        1);
    assert_int_equal(put(w, &a), INBOX_DUPLICATE);
    a.content_hash = content_b;
    assert_int_equal(put(w, &a), INBOX_CONFLICT);
}

CASE(test_state_of_a_done_command_cannot_be_changed_again)
{
    put_keyed(w, "1", NULL);
    assert_int_equal(postbag__inbox_done(&w->t.db, 1, &w->now, 1), POSTBAG_OK);
    assert_int_equal(
        postbag__inbox_done(&w->t.db, 1, &w->now, 1), POSTBAG_ENOTFOUND);
    assert_int_equal(
        postbag__inbox_dead(&w->t.db, 1, &w->now, 1, "e"), POSTBAG_ENOTFOUND);
    assert_int_equal(postbag__inbox_retry(&w->t.db, 1, &w->now, 1, 1, "e"),
        POSTBAG_ENOTFOUND);
    assert_int_equal(
        temp_db_get(&w->t,
            "SELECT state = 'done' AND attempts = 1 AND error IS NULL"
            " FROM inbox"),
        1);
}

CASE(test_retry_is_not_due_before_its_delay_has_passed)
{
    int64_t at = 0;

    put_keyed(w, "1", NULL);
    assert_int_equal(
        postbag__inbox_retry(&w->t.db, 1, &w->now, 700, 1, "why"), POSTBAG_OK);
    assert_int_equal(next(w, "c"), 0);
    assert_int_equal(
        postbag__inbox_earliest(&w->t.db, "c", &w->now, &at), POSTBAG_OK);
    assert_int_equal(at, 5700);
    w->now.mono_ms = 5699;
    assert_int_equal(next(w, "c"), 0);
    w->now.mono_ms = 5700;
    assert_int_equal(next(w, "c"), 1);
    assert_int_equal(postbag__inbox_earliest(&w->t.db, "c", &w->now, &at),
        POSTBAG_ENOTFOUND);
}

/*
 * A retry time is on the monotonic clock, so it means nothing after a reboot. The
 * command is then due at once.
 */
CASE(test_retry_from_an_earlier_boot_is_due_at_once)
{
    int64_t at;

    put_keyed(w, "1", NULL);
    assert_int_equal(
        postbag__inbox_retry(&w->t.db, 1, &w->now, 700, 1, "why"), POSTBAG_OK);
    w->now.boot = other_boot;
    w->now.mono_ms = 10;
    assert_int_equal(next(w, "c"), 1);
    assert_int_equal(postbag__inbox_earliest(&w->t.db, "c", &w->now, &at),
        POSTBAG_ENOTFOUND);
}

CASE(test_command_waits_only_for_older_commands_of_its_key)
{
    put_keyed(w, "1", "k");
    put_keyed(w, "2", "k");
    put_keyed(w, "3", "other");
    put_keyed(w, "4", NULL);
    assert_int_equal(
        postbag__inbox_retry(&w->t.db, 1, &w->now, 700, 1, "why"), POSTBAG_OK);
    assert_int_equal(next(w, "c"), 3);
    assert_int_equal(postbag__inbox_done(&w->t.db, 3, &w->now, 1), POSTBAG_OK);
    assert_int_equal(next(w, "c"), 4);
    assert_int_equal(postbag__inbox_done(&w->t.db, 4, &w->now, 1), POSTBAG_OK);
    assert_int_equal(next(w, "c"), 0);
    assert_int_equal(
        postbag__inbox_dead(&w->t.db, 1, &w->now, 1, "why"), POSTBAG_OK);
    assert_int_equal(next(w, "c"), 2);
}

CASE(test_same_key_of_another_consumer_does_not_block_a_command)
{
    struct inbox_arrival a = arrival(w, "1");

    a.key = "k";
    assert_int_equal(put(w, &a), INBOX_NEW);
    a.consumer = "d";
    assert_int_equal(put(w, &a), INBOX_NEW);
    assert_int_equal(next(w, "d"), 2);
}

/* Returns the number of SQLite VM steps needed to find the next row. */
static int64_t steps_of_next(struct world *w, int64_t expected)
{
    struct inbox_row row;
    int64_t steps;

    assert_int_equal(select_next(w, "c", &row), 1);
    assert_int_equal(row.arrival, expected);
    steps =
        sqlite3_stmt_status(w->selected.handle, SQLITE_STMTSTATUS_VM_STEP, 1);
    postbag__finish(&w->selected);
    return steps;
}

/*
 * Each of 1000 keys has one command that waits for a retry, and a second command
 * that waits for the first. The search for a due command must skip them all in
 * fewer than 50 SQLite VM steps per row.
 */
CASE(test_search_for_a_due_command_is_linear_in_the_waiting_rows)
{
    enum { KEYS = 1000 };

    temp_db_run(&w->t,
        "WITH RECURSIVE n(i) AS (VALUES(1) UNION ALL"
        " SELECT i + 1 FROM n WHERE i < 2000)"
        " INSERT INTO inbox(consumer, id, key, due_boot, due_ms, payload,"
        "  received_ms) SELECT 'c', i, 'k' || (i % 1000),"
        "  iif(i <= 1000, x'01000000000000000000000000000000', NULL),"
        "  iif(i <= 1000, 9000, NULL), '', 1 FROM n");
    put_keyed(w, "last", "free");
    assert_int_equal(steps_of_next(w, 2 * KEYS + 1) < 2 * KEYS * 50, 1);
}

CASE(test_command_that_is_stored_as_dead_is_not_due)
{
    struct inbox_arrival a = arrival(w, "1");

    a.dead = "no id";
    assert_int_equal(put(w, &a), INBOX_NEW);
    assert_int_equal(next(w, "c"), 0);
    assert_int_equal(
        temp_db_get(&w->t, "SELECT count(*) FROM inbox"
                           " WHERE state = 'dead' AND error = 'no id'"),
        1);
}

int main(void)
{
    return run_cases();
}
