/* SPDX-License-Identifier: MIT */
/* Inspects commands and dropped messages through the public API. */
#include "postbag/admin.h"
#include "sim_port.h"
#include "tempdb.h"
#include "unit.h"

#define CASE(name) CASE_OF(set_up, tear_down, struct world *w, name)

struct world {
    struct tempdb t;
    struct sim_port sim;
    struct postbag_admin *a;
    int64_t reported;
};

static int set_up(void **state)
{
    static struct world w;
    struct postbag_admin_config c = {
        .struct_size = sizeof(c), .db_path = w.t.path, .port = &w.sim.port};

    memset(&w, 0, sizeof(w));
    tempdb_make_outbox(&w.t);
    sim_port_init(&w.sim);
    assert_ok(postbag_admin_open(&w.a, &c, NULL));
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

static int see_command(void *ctx, const struct postbag_inbox_detail *command)
{
    struct world *w = ctx;

    w->reported = command->row.arrival;
    return 0;
}

static int see_lost(void *ctx, const struct postbag_lost *lost)
{
    struct world *w = ctx;

    assert_string_equal(lost->dest, "main");
    w->reported += lost->messages;
    return 0;
}

CASE(test_inbox_show_finds_a_command_by_its_number_or_its_id)
{
    sql_run(w->t.app, "INSERT INTO inbox(consumer, id, state, received_ms)"
                      " VALUES ('c', 'x', 'due', 1), ('c', 'y', 'due', 1)");
    assert_ok(postbag_admin_inbox_show(w->a, 2, NULL, 0, see_command, w));
    assert_int_equal(w->reported, 2);
    assert_ok(postbag_admin_inbox_show(w->a, 0, "x", 1, see_command, w));
    assert_int_equal(w->reported, 1);
    assert_int_equal(postbag_admin_inbox_show(w->a, 3, NULL, 0, see_command, w),
        POSTBAG_ENOTFOUND);
    assert_int_equal(postbag_admin_inbox_show(w->a, 0, NULL, 0, see_command, w),
        POSTBAG_EINVAL);
    assert_has(postbag_admin_fault(w->a)->text, "choose a command");
}

CASE(test_listing_the_losses_of_an_unknown_destination_fails)
{
    struct postbag_lost_filter f = {.struct_size = sizeof(f)};

    sql_run(w->t.app, "INSERT INTO outbox_lost(dest, lo, hi, n, bytes, reason,"
                      " at_ms) VALUES ('main', 1, 3, 3, 9, 'ttl', 1),"
                      " ('main', 5, 5, 1, 9, 'limit', 1)");
    assert_ok(postbag_admin_lost_list(w->a, &f, see_lost, w));
    assert_int_equal(w->reported, 4);
    f.dest = "cloud";
    assert_int_equal(
        postbag_admin_lost_list(w->a, &f, see_lost, w), POSTBAG_ENOTFOUND);
    f.struct_size = 0;
    assert_int_equal(
        postbag_admin_lost_list(w->a, &f, see_lost, w), POSTBAG_EVERSION);
    assert_int_equal(w->reported, 4);
}

int main(void)
{
    return run_cases();
}
