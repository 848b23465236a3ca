/* SPDX-License-Identifier: MIT */
/* Tests the public functions of struct postbag: opening, stepping, commands,
 * threads and stopping. */
#include <time.h>

#include "engine_fixture.h"
#include "postbag/inbox.h"

#define CASE(name) CASE_OF(set_up, tear_down, struct engine_fixture *d, name)

/* ---- opening ---- */

CASE(test_open_with_a_bad_option_destroys_the_transports)
{
    struct postbag_fault why;

    add_inbound(d);
    d->c.window = 100000;
    assert_int_equal(postbag_open(&d->p, &d->c, &why), POSTBAG_EINVAL);
    assert_has(why.text, "option window");
    assert_null(d->p);
    assert_int_equal(d->destroyed, 2);
}

CASE(test_open_destroys_the_transports_if_the_storage_check_fails)
{
    struct postbag_fault why;

    add_inbound(d);
    d->sim.fails[SIM_STORAGE_CHECK] = POSTBAG_ESTORAGE;
    assert_int_equal(postbag_open(&d->p, &d->c, &why), POSTBAG_ESTORAGE);
    assert_null(d->p);
    assert_int_equal(d->destroyed, 2);
}

CASE(test_null_arguments_are_refused_or_ignored)
{
    assert_int_equal(postbag_open(&d->p, NULL, NULL), POSTBAG_EINVAL);
    assert_null(d->p);
    assert_int_equal(postbag_open(NULL, &d->c, NULL), POSTBAG_EINVAL);
    assert_int_equal(postbag_start(NULL), POSTBAG_EINVAL);
    assert_int_equal(postbag_step(NULL, NULL), POSTBAG_EINVAL);
    assert_int_equal(postbag_work(NULL, NULL), POSTBAG_EINVAL);
    assert_int_equal(postbag_stop(NULL, 0), POSTBAG_EINVAL);
    assert_int_equal(postbag_on(NULL, "c", "f", NULL, NULL), POSTBAG_EINVAL);
    assert_int_equal(
        postbag_on_slow(NULL, "c", "f", NULL, NULL, NULL), POSTBAG_EINVAL);
    postbag_wake(NULL);
    postbag_link_hint(NULL, 1);
    postbag_reconnect(NULL);
    postbag_close(NULL);
}

/* ---- stepping ---- */

CASE(test_step_delivers_messages_without_a_thread)
{
    open_engine(d);
    put(d);
    /* The engine does not connect before the first step. */
    assert_int_equal(d->out->connects, 0);
    step_ms(d, 2000);
    assert_int_equal(d->out->count, 1);
    assert_int_equal(cursor(d), 1);
    /* The simulated port has no threads. */
    assert_int_equal(postbag_start(d->p), POSTBAG_ESTATE);
}

CASE(test_postbag_step_and_postbag_work_require_an_output_pointer)
{
    int did = 1;

    open_engine(d);
    put(d);
    assert_int_equal(postbag_step(d->p, NULL), POSTBAG_EINVAL);
    assert_int_equal(postbag_work(d->p, NULL), POSTBAG_EINVAL);
    assert_ok(postbag_work(d->p, &did)); /* No handler is registered. */
    assert_int_equal(did, 0);
    step_ms(d, 2000);
    assert_int_equal(cursor(d), 1);
}

/* A failed step must set next_us too. Otherwise the caller would retry in a busy
 * loop. */
CASE(test_step_sets_a_retry_time_after_an_io_error)
{
    int64_t next_us = 0;

    add_inbound(d);
    open_engine(d);
    assert_ok(postbag_on(d->p, "c", "f", NULL, NULL));
    d->sim.fails[SIM_WAKE_NEW] = POSTBAG_EIO;
    assert_int_equal(postbag_step(d->p, &next_us), POSTBAG_EIO);
    assert_int_equal(next_us, d->sim.mono_us + 500000);
    d->sim.fails[SIM_WAKE_NEW] = 0;
    assert_ok(postbag_step(d->p, &next_us));
}

CASE(test_stop_waits_for_pubacks_until_its_timeout)
{
    int64_t before;

    open_engine(d);
    d->out->auto_settle = 0;
    put(d);
    put(d);
    step_ms(d, 100);
    fake_settle(d->out, 0, 0);
    before = d->sim.mono_us;
    assert_int_equal(postbag_stop(d->p, 3000), POSTBAG_EAGAIN);
    assert_in_range(d->sim.mono_us - before, 3000 * 1000, 3100 * 1000);
    assert_int_equal(cursor(d), 1);
    assert_int_equal(d->out->disconnects, 1);
    assert_int_equal(d->out->aborts, 0);
}

CASE(test_stop_returns_at_once_if_all_messages_are_settled)
{
    int64_t before;

    open_engine(d);
    put(d);
    step_ms(d, 100);
    assert_int_equal(cursor(d), 0);
    before = d->sim.mono_us;
    assert_ok(postbag_stop(d->p, 3000));
    assert_int_equal(cursor(d), 1);
    assert_true(d->sim.mono_us - before < 200 * 1000);
}

CASE(test_close_without_a_stop_loses_no_message)
{
    open_engine(d);
    put(d);
    step_ms(d, 100);
    postbag_close(d->p);
    d->p = NULL;
    d->out = fake_transport_new();
    d->out->auto_settle = 1;
    d->c.transport = &d->out->base;
    d->destroyed = 0;
    d->out->destroyed = &d->destroyed;
    open_engine(d);
    step_ms(d, 2000);
    assert_int_equal(cursor(d), 1);
}

CASE(test_postbag_wake_calls_the_wake_function_of_the_port)
{
    open_engine(d);
    postbag_wake(d->p);
    assert_int_equal(d->sim.calls[SIM_WAKE], 1);
}

/* ---- commands ---- */

CASE(test_handler_cannot_be_added_without_an_inbound_transport)
{
    open_engine(d);
    assert_int_equal(postbag_on(d->p, "a", "cmd/#", handle, d), POSTBAG_ESTATE);
}

CASE(test_handler_cannot_be_added_after_the_first_step)
{
    int64_t next_us;

    add_inbound(d);
    open_engine(d);
    assert_int_equal(
        postbag_on(d->p, "a", "cmd/#/x", handle, d), POSTBAG_EINVAL);
    assert_ok(postbag_on(d->p, "a", "cmd/#", handle, d));
    assert_ok(postbag_step(d->p, &next_us));
    assert_int_equal(postbag_on(d->p, "b", "cmd/#", handle, d), POSTBAG_ESTATE);
}

CASE(test_command_is_stored_then_handled_once)
{
    const struct postbag_property id = {"id", "1"};
    const struct postbag_frame f = {.topic = "cmd/a",
        .payload = "go",
        .payload_len = 2,
        .properties = &id,
        .property_count = 1};
    int did = 0;

    add_inbound(d);
    open_with_commands(d);
    step_ms(d, 100);
    assert_int_equal(d->in->subscribes, 1);
    assert_true(d->in->connect.session_expiry_s > 0);
    for (int i = 0; i < 2; i++)
        assert_ok(
            d->in->up->arrived(d->in->up->ctx, d->in->connect.generation, &f));
    assert_int_equal(d->handled, 0);
    assert_ok(postbag_work(d->p, &did));
    assert_int_equal(did, 1);
    assert_ok(postbag_work(d->p, &did));
    assert_int_equal(did, 0);
    assert_int_equal(d->handled, 1);
}

CASE(test_step_sets_a_retry_time_when_out_of_memory)
{
    int64_t next_us = -1;

    add_inbound(d);
    open_with_commands(d);
    d->sim.fails[SIM_WAKE_NEW] = POSTBAG_ENOMEM;
    assert_int_equal(postbag_step(d->p, &next_us), POSTBAG_ENOMEM);
    assert_true(next_us == d->sim.mono_us + 500 * 1000);
    d->sim.fails[SIM_WAKE_NEW] = POSTBAG_OK;
    assert_ok(postbag_step(d->p, &next_us));
}

static enum postbag_outcome note_slow(
    void *ctx, const struct postbag_command *cmd)
{
    struct engine_fixture *d = ctx;

    assert_string_equal(cmd->topic, "cmd/a");
    assert_int_equal(d->handled, 0);
    d->handled = 10;
    return POSTBAG_DONE;
}

CASE(test_postbag_on_slow_runs_the_slow_part_before_the_handler)
{
    const struct postbag_frame f = {.topic = "cmd/a"};
    int did = 0;

    add_inbound(d);
    d->c.no_identity = "unprotected";
    open_engine(d);
    assert_int_equal(
        postbag_on_slow(d->p, "s", "cmd/#", NULL, handle, d), POSTBAG_EINVAL);
    assert_int_equal(postbag_on_slow(d->p, "s", "cmd/#", note_slow, NULL, d),
        POSTBAG_EINVAL);
    assert_ok(postbag_on_slow(d->p, "s", "cmd/#", note_slow, handle, d));
    step_ms(d, 100);
    assert_ok(
        d->in->up->arrived(d->in->up->ctx, d->in->connect.generation, &f));
    assert_ok(postbag_work(d->p, &did));
    assert_int_equal(did, 1);
    assert_int_equal(d->handled, 11);
}

/* ---- threads ---- */

/* Waits in real time for the cursor to reach seq. */
static void wait_for_cursor(struct engine_fixture *d, int64_t seq)
{
    const struct timespec pause = {.tv_nsec = 5000000};

    for (int i = 0; i < HANG_MS / 5 && cursor(d) < seq; i++)
        (void)nanosleep(&pause, NULL);
    assert_int_equal(cursor(d), seq);
}

CASE(test_relay_thread_delivers_what_a_writer_commits)
{
    struct postbag_writer_config wc = {.struct_size = sizeof(wc),
        .db = d->t.app,
        .port = &d->port,
        .begin_timeout_ms = HANG_MS};
    const struct postbag_message m = {.struct_size = sizeof(m), .topic = "t"};
    struct postbag_writer *w;
    int64_t next_us;
    int did;

    d->c.port = &d->port;
    d->c.ack_delay_ms = 1;
    open_engine(d);
    wc.engine = d->p;
    assert_ok(postbag_writer_open(&w, &wc, NULL));
    assert_ok(postbag_start(d->p));
    assert_int_equal(postbag_start(d->p), POSTBAG_ESTATE);
    assert_int_equal(postbag_step(d->p, &next_us), POSTBAG_ESTATE);
    assert_int_equal(postbag_work(d->p, &did), POSTBAG_ESTATE);
    for (int i = 0; i < 10; i++) {
        assert_ok(postbag_begin(w));
        assert_ok(postbag_put(w, &m, NULL));
        assert_ok(postbag_commit(w));
    }
    wait_for_cursor(d, 10);
    assert_ok(postbag_stop(d->p, HANG_MS));
    postbag_writer_close(w);
}

CASE(test_engine_starts_again_after_a_stop)
{
    d->c.port = &d->port;
    d->c.ack_delay_ms = 1;
    open_engine(d);
    for (int64_t round = 1; round <= 2; round++) {
        put(d);
        assert_ok(postbag_start(d->p));
        wait_for_cursor(d, round);
        assert_ok(postbag_stop(d->p, HANG_MS));
    }
}

static int no_thread(void *ctx, struct postbag_thread **out, const char *name,
    int niceness, void (*run)(void *arg), void *arg)
{
    (void)ctx;
    (void)out;
    (void)name;
    (void)niceness;
    (void)run;
    (void)arg;
    return POSTBAG_EIO;
}

CASE(test_start_can_be_retried_if_no_thread_could_be_created)
{
    d->c.port = &d->port;
    d->c.ack_delay_ms = 1;
    d->port.thread_start = no_thread;
    open_engine(d);
    put(d);
    assert_int_equal(postbag_start(d->p), POSTBAG_EIO);
    d->port.thread_start = postbag_linux_port()->thread_start;
    assert_ok(postbag_start(d->p));
    wait_for_cursor(d, 1);
}

CASE(test_close_ends_a_running_thread)
{
    d->c.port = &d->port;
    d->c.ack_delay_ms = 1;
    open_engine(d);
    put(d);
    assert_ok(postbag_start(d->p));
    wait_for_cursor(d, 1);
    postbag_close(d->p);
    d->p = NULL;
    assert_int_equal(d->destroyed, 1);
}

int main(void)
{
    return run_cases();
}
