/* SPDX-License-Identifier: MIT */
/* Tests how forwarding leaves a mock local broker when the outbox is full.  If it
 * closes before the broker has answered a last request, a real broker may miss its
 * PUBACKs.  Those messages would then come again, and get second ids. */
#include "base/mem.h"
#include "bridge/bridge.h"
#include "engine/postbag.h"
#include "mock_broker.h"
#include "sim_port.h"
#include "tempdb.h"
#include "unit.h"

#define CASE(name) CASE_OF(set_up, tear_down, struct world *w, name)

enum { ROOM = 8, BACKLOG = 50 };

struct world {
    struct sim_port sim;
    struct tempdb db;
    struct mock_broker local, remote;
    struct postbag *engine;
    struct bridge *bridge;
};

static void ignore_line(void *ctx, const struct postbag_log_line *line)
{
    (void)ctx;
    (void)line;
}

/* Runs the bridge while the broker does nothing. */
static void run_ms(struct world *w, int ms)
{
    for (; ms > 0; ms -= 10) {
        (void)bridge_step(w->bridge);
        sim_pass_ms(&w->sim, 10);
    }
}

/* Leaves the bridge connecting to a broker that has a backlog for it. */
static int set_up(void **state)
{
    struct world *w = *state = calloc(1, sizeof(*w));
    struct route_options o = {.name = "site",
        .digest = 1,
        .rules = {.list = postbag__alloc(sizeof(struct rule)), .count = 1}};
    struct postbag_fault why;

    assert_non_null(w);
    sim_port_init(&w->sim);
    tempdb_make(&w->db);
    o.rules.list[0] = (struct rule){.is_source = {1, 0},
        .prefix = {postbag__copy(""), postbag__copy("")},
        .filter = {postbag__copy("up/#"), postbag__copy("up/#")}};
    const struct postbag_config c = {.struct_size = sizeof(c),
        .db_path = w->db.path,
        .run_dir = "none",
        .port = &w->sim.port,
        .transport = mock_transport(&w->remote),
        .max_rows = ROOM};
    assert_ok(postbag_open(&w->engine, &c, &why));
    w->engine->is_owner = 1;
    w->bridge = bridge_new(&w->sim.port, (struct log){ignore_line, NULL});
    assert_ok(bridge_attach(w->bridge, w->engine, "remote", &why));
    assert_ok(bridge_configure(w->bridge, &o, 1, &why));
    assert_ok(bridge_start_section(
        w->bridge, "site", mock_transport(&w->local), "site"));
    w->local.has_session = w->local.is_subscribed[0] = 1;
    for (int i = 1; i <= BACKLOG; i++)
        mock_publish(&w->local,
            (struct message){.serial = i, .value = i, .is_large = 1}, 1);
    run_ms(w, 100);
    assert_int_equal(w->local.link.state, CONNECTING);
    return 0;
}

static int tear_down(void **state)
{
    struct world *w = *state;

    bridge_stop(w->bridge);
    bridge_detach(w->bridge);
    postbag_close(w->engine);
    bridge_free(w->bridge);
    tempdb_remove(&w->db);
    free(w);
    return 0;
}

static void expect_close_after_answer(struct world *w, int answer_ms)
{
    run_ms(w, answer_ms);
    assert_in_range(w->local.queued, BACKLOG - ROOM, BACKLOG - 1);
    assert_int_equal(w->local.link.state, OPEN);
    (void)mock_step(&w->local, BACKLOG);
    run_ms(w, 20);
    assert_int_equal(w->local.link.state, CLOSED);
}

CASE(test_close_waits_if_the_outbox_fills_before_the_connack_is_noticed)
{
    (void)mock_step(&w->local, BACKLOG);
    expect_close_after_answer(w, 100);
}

CASE(test_close_waits_for_a_broker_that_stalls_for_3_s)
{
    (void)mock_step(&w->local, 2 * ROOM);
    expect_close_after_answer(w, 3000);
}

CASE(test_close_gives_up_on_a_broker_that_never_answers)
{
    (void)mock_step(&w->local, 2 * ROOM);
    run_ms(w, 6000);
    assert_int_equal(w->local.link.state, CLOSED);
}

int main(void)
{
    return run_cases();
}
