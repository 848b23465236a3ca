/* SPDX-License-Identifier: MIT */
/*
 * Tests commands that the application fetches with postbag_inbox_next and does not
 * complete. It postpones them with postbag_inbox_put_off, or they expire, or the
 * process crashes.
 */
#include "pullers.h"

#define CASE(name) CASE_OF(set_up, tear_down, struct pullers *p, name)

CASE(test_postponing_a_command_uses_an_attempt_and_backs_off)
{
    const struct postbag_put_off how = {.struct_size = sizeof(how),
        .why = "jammed\n",
        .retry_base_ms = 50,
        .retry_cap_ms = 80};
    int is_dead = -1;

    world_deliver(p->world, "1", NULL);
    expect_next(p, "1");
    assert_ok(postbag_inbox_put_off(p->w[0], p->cmd.arrival, NULL, &is_dead));
    assert_int_equal(is_dead, 0);
    assert_string_equal(
        inbox_columns(p, "state, attempts, due_ms - 60000, error"),
        "due|1|1000|the application put the command off");
    assert_int_equal(next(p), POSTBAG_ENOTFOUND);
    world_pass_ms(p->world, 999);
    assert_int_equal(next(p), POSTBAG_ENOTFOUND);
    world_pass_ms(p->world, 1);
    expect_next(p, "1");
    assert_int_equal(p->cmd.attempt, 2);
    assert_ok(postbag_inbox_put_off(p->w[0], p->cmd.arrival, &how, NULL));
    assert_string_equal(
        inbox_columns(p, "attempts, due_ms - 61000, error"), "2|80|jammed?");
    /* Simulate a reboot, after which a postponed command is due at once. */
    p->world->boot++;
    close_writers(p);
    connect_writer(p, 0);
    connect_writer(p, 1);
    expect_next(p, "1");
}

CASE(test_postponing_with_an_option_out_of_range_is_refused)
{
    static const struct {
        struct postbag_put_off how;
        const char *text;
    } all[] = {
        {{.retry_base_ms = 300001}, "retry_base_ms is 300001"},
        {{.retry_cap_ms = 9}, "retry_cap_ms is 9"},
        {{.max_attempts = 1000001}, "max_attempts is 1000001"},
    };

    world_deliver(p->world, "1", NULL);
    expect_next(p, "1");
    for (size_t i = 0; i < COUNT(all); i++) {
        struct postbag_put_off how = all[i].how;

        how.struct_size = sizeof(how);
        assert_int_equal(
            postbag_inbox_put_off(p->w[0], p->cmd.arrival, &how, NULL),
            POSTBAG_EINVAL);
        assert_has(postbag_writer_fault(p->w[0])->text, all[i].text);
    }
    assert_string_equal(inbox_columns(p, "state, attempts"), "due|0");
}

CASE(test_command_becomes_dead_if_it_is_postponed_on_its_last_attempt)
{
    const struct postbag_put_off how = {
        .struct_size = sizeof(how), .max_attempts = 2};
    int is_dead = -1;

    world_deliver(p->world, "1", NULL);
    expect_next(p, "1");
    for (int i = 0; i < 2; i++) {
        assert_ok(
            postbag_inbox_put_off(p->w[0], p->cmd.arrival, &how, &is_dead));
        assert_int_equal(is_dead, i);
    }
    assert_string_equal(
        inbox_columns(p, "state, attempts, payload, due_ms"), "dead|2|go|NULL");
    assert_int_equal(
        postbag_inbox_put_off(p->w[0], p->cmd.arrival, &how, &is_dead),
        POSTBAG_ENOTFOUND);
}

CASE(test_postponing_with_the_for_good_flag_makes_the_command_dead_at_once)
{
    const struct postbag_put_off how = {
        .struct_size = sizeof(how), .for_good = 1, .why = "no such valve"};
    int is_dead = 0;

    world_deliver(p->world, "1", "k");
    world_deliver(p->world, "2", "k");
    expect_next(p, "1");
    assert_ok(postbag_inbox_put_off(p->w[0], p->cmd.arrival, &how, &is_dead));
    assert_int_equal(is_dead, 1);
    assert_string_equal(sql_text(p->db[0], "SELECT attempts, error FROM inbox"
                                           " WHERE state = 'dead'"),
        "1|no such valve");
    serve(p, "2");
}

CASE(test_postponing_is_refused_inside_a_transaction)
{
    world_deliver(p->world, "1", NULL);
    assert_ok(postbag_begin(p->w[0]));
    expect_next(p, "1");
    assert_int_equal(postbag_inbox_put_off(p->w[0], p->cmd.arrival, NULL, NULL),
        POSTBAG_ESTATE);
    assert_ok(postbag_commit(p->w[0]));
    assert_string_equal(inbox_columns(p, "state, attempts"), "due|0");
}

/* ---- crashes ----------------------------------------------------------- */

enum point { LOOKED, ACTED, MARKED, COMMITTED, POINTS };

/*
 * Handles a command, but stops at the point `end`. Then it simulates a crash by
 * reopening the connections, which rolls back uncommitted work.
 */
static void crash_at(struct pullers *p, enum point end)
{
    assert_ok(postbag_begin(p->w[0]));
    assert_ok(next(p));
    if (end >= ACTED)
        insert_effect(p, 0);
    if (end >= MARKED)
        assert_ok(postbag_inbox_done(p->w[0], p->cmd.arrival));
    if (end >= COMMITTED)
        assert_ok(postbag_commit(p->w[0]));
    close_writers(p);
    connect_writer(p, 0);
    connect_writer(p, 1);
}

CASE(test_command_has_one_effect_wherever_the_process_crashes)
{
    static const char *const ids[POINTS] = {"0", "1", "2", "3"};

    for (enum point end = LOOKED; end < POINTS; end++) {
        world_deliver(p->world, ids[end], NULL);
        crash_at(p, end);
        if (end < COMMITTED)
            serve(p, ids[end]);
        assert_int_equal(next(p), POSTBAG_ENOTFOUND);
    }
    assert_string_equal(effects(p), "0 1 2 3");
}

/*
 * An application may postpone a command before it starts slow work on it. That
 * counts an attempt and hides the command from other writers. The application can
 * still mark the command done afterwards.
 */
CASE(test_postponed_command_can_still_be_marked_done)
{
    struct postbag_command none = {.struct_size = sizeof(none)};

    world_deliver(p->world, "1", NULL);
    expect_next(p, "1");
    assert_ok(postbag_inbox_put_off(p->w[0], p->cmd.arrival, NULL, NULL));
    assert_int_equal(
        postbag_inbox_next(p->w[1], "p", &none), POSTBAG_ENOTFOUND);
    assert_ok(postbag_begin(p->w[0]));
    insert_effect_and_mark_done(p);
    assert_ok(postbag_commit(p->w[0]));
    assert_string_equal(
        inbox_columns(p, "state, due_ms, error"), "done|NULL|NULL");
}

CASE(test_crashing_command_becomes_dead_if_it_is_postponed_before_each_run)
{
    const struct postbag_put_off how = {
        .struct_size = sizeof(how), .max_attempts = 3};
    int begun = 0;
    int is_dead = 0;

    world_deliver(p->world, "1", NULL);
    while (!is_dead) {
        expect_next(p, "1");
        assert_ok(
            postbag_inbox_put_off(p->w[0], p->cmd.arrival, &how, &is_dead));
        /* If the command is not dead yet, the application would now start its work
         * and crash. Count these starts. */
        begun += !is_dead;
        world_pass_ms(p->world, 10000);
    }
    assert_int_equal(begun, 2);
    assert_string_equal(inbox_columns(p, "state, attempts"), "dead|3");
}

/* ---- expiry ------------------------------------------------------------ */

static void deliver_for(struct pullers *p, const char *id, uint32_t s)
{
    const struct postbag_property all[] = {{"id", id}};
    const struct postbag_frame f = {.topic = "cmd/a",
        .payload = "go",
        .payload_len = 2,
        .properties = all,
        .property_count = 1,
        .expiry_s = s};

    assert_ok(
        postbag__receiver_accept(p->world->receiver, p->world->generation, &f));
}

#define DEAD_ROWS \
    "SELECT count(*) FROM inbox WHERE state = 'dead' AND attempts = 0" \
    " AND error LIKE 'expired%%'"

CASE(test_expired_command_becomes_dead_in_the_transaction_of_the_pull)
{
    deliver_for(p, "1", 10);
    deliver_for(p, "2", 20);
    world_pass_ms(p->world, 9999);
    expect_next(p, "1");
    world_pass_ms(p->world, 1);
    assert_ok(postbag_begin(p->w[0]));
    expect_next(p, "2");
    assert_int_equal(sql_get(p->db[0], DEAD_ROWS), 1);
    postbag_rollback(p->w[0]);
    assert_int_equal(sql_get(p->db[0], DEAD_ROWS), 0);
    serve(p, "2");
    assert_int_equal(sql_get(p->db[0], DEAD_ROWS), 1);
}

CASE(test_pulling_outside_a_transaction_makes_expired_commands_dead)
{
    deliver_for(p, "1", 10);
    deliver_for(p, "2", 10);
    deliver_for(p, "3", 0);
    world_pass_ms(p->world, 10000);
    expect_next(p, "3");
    assert_int_equal(sqlite3_txn_state(p->db[0], NULL), SQLITE_TXN_NONE);
    assert_int_equal(sql_get(p->db[1], DEAD_ROWS), 2);
}

/* ---- many commands wait for a postponed command of the same key ---- */

static void block_a_key(struct pullers *p)
{
    char id[16];

    for (int i = 1; i <= 70; i++) {
        (void)snprintf(id, sizeof(id), "%d", i);
        world_deliver(p->world, id, "k");
    }
    assert_ok(postbag_inbox_put_off(p->w[1], 1, NULL, NULL));
    for (int i = 0; i < 3; i++)
        assert_int_equal(next(p), POSTBAG_ENOTFOUND);
}

static void finish_first(struct postbag_writer *w)
{
    assert_ok(postbag_begin(w));
    assert_ok(postbag_inbox_done(w, 1));
    assert_ok(postbag_commit(w));
}

CASE(test_postponed_command_is_pulled_first_once_it_is_due)
{
    block_a_key(p);
    world_pass_ms(p->world, 1000);
    serve(p, "1");
    serve(p, "2");
}

CASE(test_key_is_unblocked_when_another_writer_finishes_a_postponed_command)
{
    block_a_key(p);
    world_pass_ms(p->world, 1000);
    finish_first(p->w[1]);
    serve(p, "2");
}

CASE(test_marking_a_postponed_command_done_unblocks_its_key)
{
    block_a_key(p);
    finish_first(p->w[0]);
    serve(p, "2");
}

CASE(test_command_is_pulled_again_after_a_rollback)
{
    block_a_key(p);
    world_deliver(p->world, "a", NULL);
    expect_next(p, "a");
    world_deliver(p->world, "b", NULL);
    assert_ok(postbag_begin(p->w[0]));
    insert_effect_and_mark_done(p);
    expect_next(p, "b");
    sql_run(p->db[0], "ROLLBACK");
    serve(p, "a");
}

int main(void)
{
    return run_cases();
}
