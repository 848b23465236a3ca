/* SPDX-License-Identifier: MIT */
/* A full inbox neither stores nor acknowledges a new command. */
#include "inbox_script.h"

#define CASE(name) CASE_OF(set_up_full, tear_down, struct inbox_world *w, name)

/*
 * Adds the consumer "c". A command on cmd/x then goes only to "c". A command on
 * cmd/a goes to both "a" and "c".
 */
static int set_up_full(void **state)
{
    int err = set_up(state);

    world_add(*state, "c", "cmd/+", handle, &other);
    return err;
}

static int deliver(struct inbox_world *w, const char *id, const char *payload)
{
    return world_deliver_on(w, "cmd/x", id, NULL, payload);
}

static int64_t rows(struct inbox_world *w)
{
    return temp_db_get(&w->t, "SELECT count(*) FROM inbox");
}

CASE(test_full_inbox_refuses_a_new_command_until_there_is_room)
{
    const struct postbag_property p[] = {{"id", "4"}};
    const struct postbag_frame f = {
        .topic = "cmd/x", .properties = p, .property_count = 1};

    temp_db_run(&w->t, "UPDATE inbox_sum SET max_rows = 3");
    assert_int_equal(deliver(w, "1", "x"), POSTBAG_OK);
    assert_int_equal(deliver(w, "2", "x"), POSTBAG_OK);
    assert_int_equal(deliver(w, "3", "x"), POSTBAG_OK);
    /* A duplicate needs no new row, so the full inbox accepts it. */
    assert_int_equal(deliver(w, "3", "x"), POSTBAG_OK);
    assert_int_equal(
        postbag__receiver_accept(w->receiver, 2, &f), POSTBAG_EFULL);
    assert_int_equal(rows(w), 3);
    temp_db_run(&w->t, "DELETE FROM inbox WHERE id = '1'");
    assert_int_equal(postbag__receiver_accept(w->receiver, 3, &f), POSTBAG_OK);
    assert_int_equal(rows(w), 3);
}

/*
 * A command that matches two consumers needs two rows. Both are stored even if only
 * one fits. Otherwise a command that matches more consumers than inbox_max_rows
 * would never fit, and the broker would redeliver it for ever.
 */
CASE(test_command_is_stored_for_all_consumers_even_if_only_one_row_fits)
{
    temp_db_run(&w->t, "UPDATE inbox_sum SET max_rows = 3");
    assert_int_equal(world_deliver_on(w, "cmd/a", "1", NULL, "go"), POSTBAG_OK);
    assert_int_equal(world_deliver_on(w, "cmd/a", "2", NULL, "go"), POSTBAG_OK);
    assert_int_equal(rows(w), 4);
    assert_int_equal(
        world_deliver_on(w, "cmd/a", "3", NULL, "go"), POSTBAG_EFULL);
    assert_int_equal(rows(w), 4);
}

/*
 * The limit does not count commands that are done or dead. That includes
 * `nameless`, which is stored as dead because it has no id.
 */
CASE(test_done_and_dead_commands_do_not_count_against_the_limit)
{
    const struct postbag_frame nameless = {.topic = "cmd/x"};

    temp_db_run(&w->t, "UPDATE inbox_sum SET max_rows = 1");
    assert_int_equal(deliver(w, "1", "x"), POSTBAG_OK);
    assert_int_equal(
        postbag__receiver_accept(w->receiver, 1, &nameless), POSTBAG_OK);
    temp_db_run(&w->t, "UPDATE inbox SET state = 'done' WHERE id = '1'");
    assert_int_equal(deliver(w, "2", "x"), POSTBAG_OK);
    temp_db_run(&w->t, "UPDATE inbox SET state = 'dead' WHERE id = '2'");
    assert_int_equal(deliver(w, "3", "x"), POSTBAG_OK);
    assert_int_equal(deliver(w, "4", "x"), POSTBAG_EFULL);
    assert_int_equal(rows(w), 4);
}

/*
 * While the inbox is below max_bytes, it accepts a command of any size, even one
 * that takes it above the limit. Otherwise a command larger than the limit would
 * never fit, and the broker would redeliver it for ever.
 */
CASE(test_new_command_is_refused_once_the_byte_limit_is_reached)
{
    temp_db_run(&w->t, "UPDATE inbox_sum SET max_bytes = 5");
    assert_int_equal(deliver(w, "1", "123456789"), POSTBAG_OK);
    /* A duplicate adds no bytes, so the full inbox accepts it. */
    assert_int_equal(deliver(w, "1", "123456789"), POSTBAG_OK);
    assert_int_equal(deliver(w, "2", ""), POSTBAG_EFULL);
    temp_db_run(&w->t,
        "UPDATE inbox SET state = 'done', payload = NULL WHERE id = '1'");
    w->generation++;
    assert_int_equal(world_deliver_on(w, "cmd/x", "2", NULL, "1"), POSTBAG_OK);
}

int main(void)
{
    return run_cases();
}
