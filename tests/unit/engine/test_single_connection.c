/* SPDX-License-Identifier: MIT */
/* ctest: quick slow_asan */
/* Tests an engine that sends messages and receives commands on the same connection,
 * with a mock transport and a virtual clock. The tests cover what happens after a
 * command is refused, and which disconnects make a message a suspect. */
#include "engine_fixture.h"

#define CASE(name) CASE_OF(set_up, tear_down, struct engine_fixture *d, name)

enum { DRAINED = 300 };

static struct postbag_transport_ops ops;
static unsigned withheld;

static int withhold(struct postbag_transport *t)
{
    (void)t;
    withheld++;
    return 1;
}

static int is_other(
    const struct postbag_transport *t, const struct postbag_transport *other)
{
    return t != other;
}

static void let_withhold(struct engine_fixture *d)
{
    ops = *d->out->base.ops;
    ops.withhold_puback = withhold;
    d->out->base.ops = &ops;
    withheld = 0;
}

static int deliver(
    struct engine_fixture *d, const char *id, const char *payload)
{
    const struct postbag_frame f = {.topic = "cmd/a",
        .payload = payload,
        .payload_len = strlen(payload),
        .properties = &(const struct postbag_property){"id", id},
        .property_count = 1};

    return d->out->up->arrived(d->out->up->ctx, d->out->connect.generation, &f);
}

static void wait_up(struct engine_fixture *d)
{
    for (int i = 0; i < 1000 && !d->out->is_up; i++)
        step_ms(d, 20);
    step_ms(d, 20);
    assert_true(d->out->is_up);
}

static void open_single(struct engine_fixture *d)
{
    d->c.single_connection = 1;
    d->c.reconnect_cap_ms = 2000;
    open_with_commands(d);
    wait_up(d);
}

/* Opens the engine and fills the inbox to its limit of `rows` commands.  No handler
 * runs, so the inbox stays full. */
static void fill_inbox(struct engine_fixture *d, unsigned rows)
{
    char id[32];

    d->c.inbox_max_rows = rows;
    open_single(d);
    for (unsigned i = 0; i < rows; i++) {
        (void)snprintf(id, sizeof(id), "%u", i);
        assert_ok(deliver(d, id, "x"));
    }
}

static void handle_some(struct engine_fixture *d, int count)
{
    for (int i = 0, did = 0; i < count; i++) {
        assert_ok(postbag_work(d->p, &did));
        assert_true(did);
    }
}

/* Checks that no message is isolated as a suspect. Isolation would leave only
 * one message in flight. */
static void assert_full_window(struct engine_fixture *d)
{
    wait_up(d);
    assert_int_equal(d->out->in_flight, 2);
    assert_int_equal(sql_get(d->t.app, "SELECT count(*) FROM outbox_held"), 0);
}

CASE(test_full_inbox_does_not_block_sending)
{
    let_withhold(d);
    fill_inbox(d, 4);
    assert_ok(deliver(d, "late", "x"));
    /* While the inbox is full, the PUBACK of a duplicate is withheld too. */
    assert_ok(deliver(d, "0", "x"));
    assert_int_equal(withheld, 2);
    put(d);
    step_ms(d, 600 * 1000);
    assert_int_equal(cursor(d), 1);
    assert_int_equal(d->out->connects, 1);
    handle_some(d, 1);
    step_ms(d, 1000);
    assert_int_equal(d->out->connects, 2);
    assert_ok(deliver(d, "late", "x"));
    assert_int_equal(withheld, 2);
}

CASE(test_reconnect_for_redelivery_waits_until_the_inbox_has_room)
{
    let_withhold(d);
    fill_inbox(d, 4);
    assert_ok(deliver(d, "late", "x"));
    handle_some(d, 1);
    step_ms(d, 10 * 1000);
    assert_int_equal(d->out->connects, 1);
    handle_some(d, 1);
    step_ms(d, 1000);
    assert_int_equal(d->out->connects, 2);
}

static const char *large_command(void)
{
    static char text[600100];

    (void)snprintf(text, sizeof(text), "%0600000d", 0);
    return text;
}

static int64_t log_rows(struct engine_fixture *d)
{
    return sql_get(d->t.app, "SELECT count(*) FROM outbox");
}

/*
 * Checks that the purge waits while a refused command is due to be redelivered. The
 * purge would use up the WAL space that the command needs. The steps are:
 * 1. The engine refuses a command, because the disk is full.
 * 2. Space is freed, and the engine reconnects to get the command again.
 * 3. The engine sends many messages before the command arrives. Their rows must not
 *    be purged yet.
 */
static void drain_during_redelivery(struct engine_fixture *d)
{
    let_withhold(d);
    d->c.max_payload = 1 << 20;
    open_single(d);
    d->sim.room.free_bytes = 0;
    assert_ok(deliver(d, "a", large_command()));
    assert_int_equal(withheld, 1);
    d->sim.room.free_bytes = 4 << 20;
    for (int i = 0; i < 100 && d->out->connects == 1; i++)
        step_ms(d, 100);
    assert_int_equal(d->out->connects, 2);
    for (int i = 0; i < DRAINED; i++)
        put(d);
    step_ms(d, 5000);
    assert_int_equal(cursor(d), DRAINED);
    assert_int_equal(log_rows(d), DRAINED);
}

CASE(test_purge_waits_until_a_refused_command_is_redelivered)
{
    drain_during_redelivery(d);
    assert_ok(deliver(d, "a", large_command()));
    assert_int_equal(withheld, 1);
    step_ms(d, 3000);
    assert_true(log_rows(d) < DRAINED);
}

CASE(test_purge_resumes_even_if_the_refused_command_is_never_redelivered)
{
    drain_during_redelivery(d);
    step_ms(d, 30 * 1000);
    assert_true(log_rows(d) < DRAINED);
}

CASE(test_disconnect_caused_by_a_full_inbox_does_not_make_messages_suspects)
{
    d->out->auto_settle = 0;
    fill_inbox(d, 1);
    put(d);
    put(d);
    for (int i = 0; i < 10; i++) {
        assert_full_window(d);
        assert_int_equal(deliver(d, "late", "x"), POSTBAG_EFULL);
        fake_lose(d->out, POSTBAG_ELINK, 0);
    }
}

CASE(test_disconnect_before_the_suback_does_not_make_messages_suspects)
{
    d->out->auto_settle = 0;
    d->out->is_suback_kept_back = 1;
    put(d);
    put(d);
    open_single(d);
    for (int i = 0; i < 10; i++) {
        wait_up(d);
        assert_int_equal(d->out->count, 0);
        fake_lose(d->out, POSTBAG_ELINK, 0);
    }
    d->out->is_suback_kept_back = 0;
    assert_full_window(d);
}

/* The engine is withholding a command's PUBACK when the connection breaks for an
 * unknown reason. Such disconnects must still make a message in flight a suspect,
 * which the engine then sends alone. */
CASE(test_message_can_become_a_suspect_while_a_puback_is_withheld)
{
    let_withhold(d);
    d->out->auto_settle = 0;
    fill_inbox(d, 1);
    put(d);
    put(d);
    for (int i = 0; i < 2; i++) {
        assert_full_window(d);
        assert_ok(deliver(d, "late", "x"));
        fake_lose(d->out, POSTBAG_ELINK, 0);
    }
    wait_up(d);
    assert_int_equal(d->out->in_flight, 1);
}

CASE(test_inbound_link_stays_separate_if_it_logs_in_as_another_device)
{
    add_inbound(d);
    let_withhold(d);
    ops.is_other_device = is_other;
    d->in->base.ops = &ops;
    d->c.profile = "thingsboard";
    open_with_commands(d);
    step_ms(d, 1000);
    assert_int_equal(d->in->subscribes, 1);
    assert_int_equal(d->out->subscribes, 0);
}

int main(void)
{
    return run_cases();
}
