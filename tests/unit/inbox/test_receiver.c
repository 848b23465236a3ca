/* SPDX-License-Identifier: MIT */
/*
 * An acknowledged command is on disk, and a command that cannot be stored is not
 * acknowledged. The tests read through a second connection, so they see only
 * committed data.
 */
#include "inbox_world.h"
#include "mock_sleep.h"

#define CASE(name) CASE_OF(set_up, tear_down, struct inbox_world *w, name)

static enum postbag_outcome never(
    void *ctx, const struct postbag_command *cmd, struct postbag_writer *w)
{
    (void)ctx;
    (void)cmd;
    (void)w;
    fail_msg("the receiver ran a handler, but only a worker may");
    return POSTBAG_RETRY;
}

static int set_up(void **state)
{
    struct inbox_world *w = world_new();

    world_add(w, "a", "cmd/a/#", never, NULL);
    world_add(w, "b", "cmd/+", never, NULL);
    world_open_receiver(w, 100);
    *state = w;
    return 0;
}

static int tear_down(void **state)
{
    world_free(*state);
    return 0;
}

static struct receiver_counts counts(struct inbox_world *w)
{
    struct receiver_counts c;

    postbag__receiver_counts(w->receiver, &c);
    return c;
}

/* Delivers a command that matches only consumer b. */
static int deliver(struct inbox_world *w, const char *id, const char *payload)
{
    return world_deliver_on(w, "cmd/x", id, NULL, payload);
}

static int64_t rows(struct inbox_world *w)
{
    return temp_db_get(&w->t, "SELECT count(*) FROM inbox");
}

CASE(test_accepted_command_is_stored_with_all_its_fields)
{
    const struct postbag_property p[] = {{"id", "7"}, {"source", "/scada"},
        {"partitionkey", "valve"}, {"keyversion", "12"},
        {"traceparent", "00-\"x\""}};
    const struct postbag_frame f = {.topic = "cmd/x",
        .payload = "open",
        .payload_len = 4,
        .content_type = "text/plain",
        .response_topic = "re/1",
        .correlation = "c\0d",
        .correlation_len = 3,
        .properties = p,
        .property_count = 5,
        .is_text = 1};

    assert_int_equal(postbag__receiver_accept(w->receiver, 1, &f), POSTBAG_OK);
    assert_int_equal(
        temp_db_get(&w->t,
            "SELECT count(*) FROM inbox WHERE consumer = 'b'"
            " AND source = '/scada' AND id = '7' AND seen = 1"
            " AND state = 'due' AND topic = 'cmd/x' AND payload = 'open'"
            " AND content_type = 'text/plain' AND key = 'valve'"
            " AND key_version = 12 AND response_topic = 're/1'"
            " AND correlation_data = x'630064' AND attempts = 0"
            " AND length(content_hash) = 32 AND error IS NULL"
            " AND json_extract(headers, '$.traceparent') = '00-\"x\"'"
            " AND json_extract(headers, '$.id') = '7'"
            " AND expires_ms IS NULL AND received_ms = 1800000000000"
            " AND boot = x'01010101010101010101010101010101'"
            " AND mono_ms = 60000"),
        1);
}

CASE(
    test_payload_is_stored_as_a_blob_unless_it_is_valid_utf8_and_marked_as_text)
{
    const struct postbag_property p[] = {{"id", "1"}};
    struct postbag_frame f = {.topic = "cmd/x",
        .payload = "\xff",
        .payload_len = 1,
        .properties = p,
        .property_count = 1,
        .is_text = 1};

    assert_int_equal(postbag__receiver_accept(w->receiver, 1, &f), POSTBAG_OK);
    assert_int_equal(deliver(w, "2", "text"), POSTBAG_OK);
    assert_int_equal(temp_db_get(&w->t, "SELECT count(*) FROM inbox"
                                        " WHERE typeof(payload) = 'blob'"),
        2);
}

CASE(test_invalid_keyversion_property_is_ignored)
{
    static const char *const odd[] = {"", "x", "1x", "99999999999999999999"};

    for (size_t i = 0; i < 4; i++) {
        char id[2] = {(char)('a' + (int)i), '\0'};
        const struct postbag_property p[] = {
            {"id", id}, {"keyversion", odd[i]}};
        const struct postbag_frame f = {
            .topic = "cmd/x", .properties = p, .property_count = 2};

        assert_int_equal(
            postbag__receiver_accept(w->receiver, 1, &f), POSTBAG_OK);
    }
    assert_int_equal(temp_db_get(&w->t, "SELECT count(*) FROM inbox"
                                        " WHERE key_version IS NULL"),
        4);
}

CASE(test_duplicate_is_counted_in_the_row_of_the_original)
{
    assert_int_equal(deliver(w, "1", "open"), POSTBAG_OK);
    assert_int_equal(deliver(w, "1", "open"), POSTBAG_OK);
    assert_int_equal(rows(w), 1);
    assert_int_equal(temp_db_get(&w->t, "SELECT seen FROM inbox"), 2);
    assert_int_equal(counts(w).accepted, 1);
    assert_int_equal(counts(w).duplicates, 1);
}

/*
 * The receiver must write to the database even for a duplicate, because SQLite
 * syncs only commits that write. Without that sync, the duplicate could be
 * acknowledged before the original command is on disk.
 */
CASE(test_duplicate_causes_a_database_write)
{
    int64_t before;

    assert_int_equal(deliver(w, "1", "open"), POSTBAG_OK);
    before = temp_db_get(&w->t, "PRAGMA data_version");
    assert_int_equal(deliver(w, "1", "open"), POSTBAG_OK);
    assert_true(temp_db_get(&w->t, "PRAGMA data_version") != before);
}

CASE(test_same_id_with_other_content_is_stored_as_dead)
{
    assert_int_equal(deliver(w, "1", "open"), POSTBAG_OK);
    assert_int_equal(deliver(w, "1", "close"), POSTBAG_OK);
    assert_int_equal(deliver(w, "1", "close"), POSTBAG_OK);
    assert_int_equal(deliver(w, "1", "blink"), POSTBAG_OK);
    assert_int_equal(rows(w), 3);
    assert_int_equal(
        temp_db_get(&w->t, "SELECT seen FROM inbox WHERE id = '1'"
                           " AND state = 'due' AND payload = x'6f70656e'"),
        1);
    assert_int_equal(
        temp_db_get(&w->t, "SELECT seen FROM inbox WHERE state = 'dead'"
                           " AND error = 'conflict with 1 (id from user"
                           " property id; see option identity)'"
                           " AND length(id) = 32"
                           " AND payload = x'636c6f7365'"),
        2);
    assert_int_equal(counts(w).conflicts, 2);
    assert_int_equal(counts(w).duplicates, 1);
}

CASE(test_repeated_command_without_an_id_is_stored_once_as_dead)
{
    const struct postbag_frame f = {
        .topic = "cmd/x", .payload = "open", .payload_len = 4};

    for (int i = 0; i < 3; i++)
        assert_int_equal(
            postbag__receiver_accept(w->receiver, 1, &f), POSTBAG_OK);
    assert_int_equal(rows(w), 1);
    assert_int_equal(
        temp_db_get(&w->t, "SELECT seen FROM inbox WHERE state = 'dead'"
                           " AND error = 'no id' AND length(id) = 32"
                           " AND payload = x'6f70656e'"),
        3);
    assert_int_equal(counts(w).dead, 1);
    assert_int_equal(counts(w).accepted, 0);
}

static void reopen(
    struct inbox_world *w, const char *identity, const char *no_identity)
{
    postbag__receiver_close(w->receiver);
    w->identity = identity;
    w->no_identity = no_identity;
    world_open_receiver(w, 100);
}

CASE(test_command_without_an_id_gets_a_hash_or_a_random_id_as_configured)
{
    const struct postbag_frame f = {
        .topic = "cmd/x", .payload = "open", .payload_len = 4};

    reopen(w, "id", "hash");
    for (int i = 0; i < 2; i++)
        assert_int_equal(
            postbag__receiver_accept(w->receiver, 1, &f), POSTBAG_OK);
    assert_int_equal(rows(w), 1);
    assert_int_equal(temp_db_get(&w->t, "SELECT seen FROM inbox"
                                        " WHERE state = 'due'"),
        2);
    w->port.random = postbag_linux_port()->random;
    reopen(w, "id", "unprotected");
    for (int i = 0; i < 2; i++)
        assert_int_equal(
            postbag__receiver_accept(w->receiver, 1, &f), POSTBAG_OK);
    assert_int_equal(rows(w), 3);
    assert_int_equal(
        temp_db_get(&w->t, "SELECT count(DISTINCT id) FROM inbox"
                           " WHERE state = 'due' AND length(id) = 16"),
        2);
}

/*
 * With `identity = topic:2`, the id is the second topic level. So all three
 * commands below have the same id, "x".
 */
CASE(test_same_id_in_the_topic_with_another_payload_counts_as_a_conflict)
{
    reopen(w, "topic:2", "dead");
    assert_int_equal(deliver(w, "1", "open"), POSTBAG_OK);
    assert_int_equal(deliver(w, "2", "open"), POSTBAG_OK);
    assert_int_equal(deliver(w, "3", "close"), POSTBAG_OK);
    assert_int_equal(counts(w).accepted, 1);
    assert_int_equal(counts(w).duplicates, 1);
    assert_int_equal(counts(w).conflicts, 1);
    assert_int_equal(temp_db_get(&w->t, "SELECT count(*) FROM inbox"
                                        " WHERE id = 'x' AND state = 'due'"),
        1);
}

CASE(test_oversized_command_is_stored_as_dead_without_its_payload)
{
    char payload[1002];

    memset(payload, 'x', sizeof(payload));
    payload[1001] = '\0';
    assert_int_equal(deliver(w, "1", payload), POSTBAG_OK);
    payload[1000] = '\0';
    assert_int_equal(deliver(w, "2", payload), POSTBAG_OK);
    assert_int_equal(
        temp_db_get(&w->t, "SELECT count(*) FROM inbox WHERE id = '1'"
                           " AND state = 'dead' AND payload IS NULL"),
        1);
    assert_int_equal(temp_db_get(&w->t, "SELECT length(payload) FROM inbox"
                                        " WHERE id = '2' AND state = 'due'"),
        1000);
}

CASE(test_each_matching_consumer_gets_its_own_row)
{
    assert_int_equal(world_deliver_on(w, "cmd/a", "1", NULL, "go"), POSTBAG_OK);
    assert_int_equal(
        world_deliver_on(w, "cmd/a/deep", "2", NULL, "go"), POSTBAG_OK);
    assert_int_equal(
        temp_db_get(&w->t,
            "SELECT group_concat(name, ',') = 'a1,b1,a2' FROM"
            " (SELECT consumer || id AS name FROM inbox ORDER BY arrival)"),
        1);
    assert_int_equal(counts(w).accepted, 3);
}

CASE(test_command_that_matches_no_consumer_is_counted_but_not_stored)
{
    assert_int_equal(world_deliver_on(w, "other", "1", NULL, "go"), POSTBAG_OK);
    assert_int_equal(rows(w), 0);
    assert_int_equal(counts(w).unmatched, 1);
}

static void pass_us(void *w, int us)
{
    ((struct inbox_world *)w)->mono_us += us;
}

/* This receiver may wait 100 ms for the write lock. */
CASE(test_command_is_refused_promptly_if_the_database_is_locked)
{
    int64_t began_us = w->mono_us;

    temp_db_run(&w->t, "BEGIN IMMEDIATE");
    mock_sleep_begin(pass_us, w);
    int err = deliver(w, "1", "open");
    mock_sleep_end();
    assert_int_equal(err, POSTBAG_EBUSY);
    assert_in_range(w->mono_us - began_us, 1, 110 * 1000);
    temp_db_run(&w->t, "COMMIT");
    assert_int_equal(rows(w), 0);
    assert_int_equal(counts(w).nacks, 1);
    assert_int_equal(counts(w).accepted, 0);
}

/*
 * After refusing a command, the receiver refuses all later commands of the same
 * connection (number 7 here). Otherwise they would overtake the refused command.
 */
CASE(test_one_refused_command_blocks_all_later_ones_on_its_connection)
{
    const struct postbag_property p[] = {{"id", "1"}};
    const struct postbag_frame f = {
        .topic = "cmd/x", .properties = p, .property_count = 1};

    temp_db_run(&w->t, "BEGIN IMMEDIATE");
    assert_int_equal(
        postbag__receiver_accept(w->receiver, 7, &f), POSTBAG_EBUSY);
    temp_db_run(&w->t, "COMMIT");
    assert_int_equal(
        postbag__receiver_accept(w->receiver, 7, &f), POSTBAG_ESTATE);
    assert_int_equal(rows(w), 0);
    assert_int_equal(postbag__receiver_accept(w->receiver, 8, &f), POSTBAG_OK);
    assert_int_equal(rows(w), 1);
}

CASE(test_command_is_refused_if_its_insert_fails)
{
    temp_db_run(&w->t, "CREATE TRIGGER no BEFORE INSERT ON inbox BEGIN"
                       " SELECT RAISE(ABORT, 'no'); END");
    assert_true(deliver(w, "1", "open") < 0);
    assert_int_equal(rows(w), 0);
    assert_int_equal(counts(w).nacks, 1);
}

static void expect_woken(struct postbag_wake *const wakes[2], unsigned reason)
{
    const struct postbag_port *port = postbag_linux_port();

    for (int i = 0; i < 2; i++)
        assert_int_equal(port->wait(port->ctx, wakes[i], 0), reason);
}

CASE(test_new_command_wakes_the_workers)
{
    struct postbag_wake *wakes[2];
    struct inbox_config c = {.db_path = w->t.path,
        .port = &w->port,
        .consumers = &w->consumers,
        .accept_ms = 100,
        .wakes = wakes,
        .wake_count = 2,
        .identity = w->identity,
        .no_identity = w->no_identity};

    postbag__receiver_close(w->receiver);
    assert_ok(postbag__receiver_open(&w->receiver, &c, NULL));
    for (int i = 0; i < 2; i++)
        assert_int_equal(w->port.wake_new(w->port.ctx, &wakes[i]), POSTBAG_OK);
    assert_int_equal(deliver(w, "1", "open"), POSTBAG_OK);
    expect_woken(wakes, POSTBAG_WOKEN);
    assert_int_equal(deliver(w, "1", "open"), POSTBAG_OK);
    expect_woken(wakes, 0);
    for (int i = 0; i < 2; i++)
        w->port.wake_free(w->port.ctx, wakes[i]);
}

CASE(test_receiver_reports_a_missing_database)
{
    const struct inbox_config c = {.db_path = "/nowhere/gw.db",
        .port = &w->port,
        .consumers = &w->consumers};
    struct postbag_fault why = {0};
    struct receiver *r;

    assert_true(postbag__receiver_open(&r, &c, &why) < 0);
    assert_null(r);
    assert_true(why.text[0] != '\0');
}

/*
 * The engine's threads take turns to write, by queuing at a lock called the gate.
 * The test holds the gate, to check that the receiver queues there too. Without the
 * queue, a busy worker could retake SQLite's write lock after each handler, and the
 * receiver would never get it.
 */
CASE(test_command_is_refused_while_another_thread_has_the_turn_to_write)
{
    assert_int_equal(
        w->port.gate_new(w->port.ctx, &w->shared.gate), POSTBAG_OK);
    assert_int_equal(postbag__gate_enter(&w->shared, 0), POSTBAG_OK);
    assert_int_equal(deliver(w, "1", "open"), POSTBAG_EBUSY);
    assert_int_equal(rows(w), 0);
    assert_int_equal(counts(w).nacks, 1);
    postbag__gate_leave(&w->shared);
    w->port.gate_free(w->port.ctx, w->shared.gate);
    w->shared.gate = NULL;
}

CASE(test_receiver_releases_the_write_gate_after_storing_or_refusing_a_command)
{
    assert_int_equal(
        w->port.gate_new(w->port.ctx, &w->shared.gate), POSTBAG_OK);
    assert_int_equal(deliver(w, "1", "open"), POSTBAG_OK);
    assert_int_equal(postbag__gate_enter(&w->shared, 0), POSTBAG_OK);
    postbag__gate_leave(&w->shared);
    temp_db_run(&w->t, "CREATE TRIGGER no BEFORE INSERT ON inbox BEGIN"
                       " SELECT RAISE(ABORT, 'no'); END");
    assert_true(deliver(w, "2", "open") < 0);
    assert_int_equal(postbag__gate_enter(&w->shared, 0), POSTBAG_OK);
    postbag__gate_leave(&w->shared);
    w->generation++;
    temp_db_run(&w->t, "DROP TRIGGER no");
    temp_db_run(&w->t, "BEGIN IMMEDIATE");
    assert_int_equal(deliver(w, "2", "open"), POSTBAG_EBUSY);
    temp_db_run(&w->t, "ROLLBACK");
    assert_int_equal(postbag__gate_enter(&w->shared, 0), POSTBAG_OK);
    postbag__gate_leave(&w->shared);
    w->port.gate_free(w->port.ctx, w->shared.gate);
    w->shared.gate = NULL;
}

int main(void)
{
    return run_cases();
}
