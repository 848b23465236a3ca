/* SPDX-License-Identifier: MIT */
/* Tests requeuing and discarding dead commands through the public API. */
#include "admin/admin.h"
#include "postbag/admin.h"
#include "sim_port.h"
#include "tempdb.h"
#include "unit.h"

#define CASE(name) CASE_OF(set_up, tear_down, struct world *w, name)

struct world {
    struct tempdb t;
    struct sim_port sim;
    struct postbag_admin *a;
};

static void open_admin(struct world *w, unsigned writable)
{
    struct postbag_admin_config c = {.struct_size = sizeof(c),
        .db_path = w->t.path,
        .port = &w->sim.port,
        .writable = writable};

    assert_ok(postbag_admin_open(&w->a, &c, NULL));
}

static int set_up(void **state)
{
    static struct world w;

    memset(&w, 0, sizeof(w));
    tempdb_make_outbox(&w.t);
    sim_port_init(&w.sim);
    open_admin(&w, 1);
    sql_run(w.t.app,
        "INSERT INTO inbox(consumer, id, state, payload, received_ms, attempts)"
        " VALUES ('c', 'a', 'dead', '', 1, 5), ('c', x'00ff', 'dead', '', 1, "
        "5),"
        " ('c', 'b', 'done', NULL, 1, 5)");
    *state = &w;
    return 0;
}

static int tear_down(void **state)
{
    struct world *w = *state;

    postbag_admin_close(w->a);
    tempdb_remove(&w->t);
    return 0;
}

static int64_t in_state(struct world *w, const char *name)
{
    return sql_get(
        w->t.app, "SELECT count(*) FROM inbox WHERE state = '%s'", name);
}

CASE(test_requeue_finds_a_command_by_its_binary_id)
{
    struct postbag_inbox_choice c = {
        .struct_size = sizeof(c), .id = "\0\xff", .id_len = 2};
    int64_t n = 0;

    assert_ok(postbag_admin_inbox_requeue(w->a, &c, &n));
    assert_int_equal(n, 1);
    assert_int_equal(
        sql_get(w->t.app, "SELECT arrival FROM inbox WHERE state = 'due'"), 2);
    assert_ok(postbag_admin_inbox_requeue(w->a, NULL, &n));
    assert_int_equal(n, 1);
    assert_ok(postbag_admin_inbox_requeue(w->a, NULL, &n));
    assert_int_equal(n, 0);
}

CASE(test_discard_marks_one_or_all_dead_commands_as_done)
{
    struct postbag_inbox_choice c = {.struct_size = sizeof(c), .arrival = 1};
    int64_t n = 0;

    assert_ok(postbag_admin_inbox_discard(w->a, &c, &n));
    assert_int_equal(n, 1);
    assert_int_equal(in_state(w, "done"), 2);
    assert_ok(postbag_admin_inbox_discard(w->a, NULL, NULL));
    assert_int_equal(in_state(w, "done"), 3);
}

/* A single long transaction would lock other programs out of a slow card. */
CASE(test_many_dead_commands_are_discarded_in_several_commits)
{
    int64_t n = 0;

    sql_run(w->t.app,
        "INSERT INTO inbox(consumer, id, state, payload, received_ms, attempts)"
        " WITH RECURSIVE n(i) AS (VALUES(1) UNION ALL SELECT i + 1 FROM n"
        " WHERE i < 1022) SELECT 'd', 'id' || i, 'dead', '', 1, 5 FROM n");
    uint32_t commits = w->a->db.commits;
    assert_ok(postbag_admin_inbox_discard(w->a, NULL, &n));
    assert_int_equal(n, 1024);
    assert_int_equal(in_state(w, "dead"), 0);
    assert_true(w->a->db.commits - commits >= 4);
}

CASE(test_command_that_is_not_dead_cannot_be_requeued_or_discarded)
{
    struct postbag_inbox_choice c = {.struct_size = sizeof(c), .arrival = 3};

    assert_int_equal(
        postbag_admin_inbox_requeue(w->a, &c, NULL), POSTBAG_ENOTFOUND);
    assert_int_equal(
        postbag_admin_inbox_discard(w->a, &c, NULL), POSTBAG_ENOTFOUND);
    assert_has(postbag_admin_fault(w->a)->text, "no such command");
    assert_int_equal(in_state(w, "dead"), 2);
}

CASE(test_bad_struct_size_and_read_only_handle_are_refused)
{
    struct postbag_inbox_choice c = {.struct_size = 0};

    assert_int_equal(
        postbag_admin_inbox_requeue(w->a, &c, NULL), POSTBAG_EVERSION);
    postbag_admin_close(w->a);
    open_admin(w, 0);
    assert_int_equal(
        postbag_admin_inbox_requeue(w->a, NULL, NULL), POSTBAG_ESTATE);
    assert_int_equal(
        postbag_admin_inbox_discard(w->a, NULL, NULL), POSTBAG_ESTATE);
    assert_int_equal(in_state(w, "dead"), 2);
}

int main(void)
{
    return run_cases();
}
