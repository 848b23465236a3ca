/* SPDX-License-Identifier: MIT */
/* ctest: prove */
/*
 * SQLite statements fail at random for a while, and then SQLite works again.
 * During the failures, a step may report an error but must do no other harm.
 * Afterwards every message must be delivered or accounted for, and verify must
 * find no problem.
 */
#include "base/config.h"
#include "db_invariants.h"
#include "failing_sql.h"
#include "postbag/admin.h"
#include "relay.h"

/* ---- messages ---------------------------------------------------------- */

enum { PUTS = 40 };

static void put_all(struct relay *r)
{
    sql_run(r->world->t.app,
        "INSERT INTO outbox(topic, payload, key, priority, coalesce, ttl_ms,"
        "  headers)"
        " WITH RECURSIVE n(i) AS (VALUES(1) UNION ALL"
        "  SELECT i + 1 FROM n WHERE i < %d)"
        " SELECT iif(i %% 9 = 0, 'bad', 't' || i), 'payload',"
        "  iif(i %% 3, 'k' || (i %% 5), NULL), iif(i %% 7, 0, i %% 4),"
        "  iif(i %% 8 = 3, 'c', NULL), iif(i %% 10 = 4, 20000, NULL),"
        "  iif(i %% 4 = 1, '{\"a\":\"b\"}', NULL) FROM n",
        PUTS);
}

static void open_again(struct relay *r)
{
    struct postbag_fault why = {0};
    int err;

    if (postbag__config_copy(&r->config, &r->options, &why) != POSTBAG_OK)
        fail_msg("%s", why.text);
    if (r->window != 0)
        r->config.window = r->window;
    err = postbag__engine_open(&r->e, &r->config, &r->consumers, &why);
    if (err == POSTBAG_OK) {
        r->is_open = 1;
        return;
    }
    assert_int_equal(why.code, err);
    postbag__config_free(&r->config);
    r->out = fake_transport_new();
    r->options.transport = &r->out->base;
}

static void set_script(struct relay *r)
{
    r->out->auto_settle = 1;
    r->out->refuse_topic = "bad";
    r->out->refuse_reason = random_below(2) ? 0x87 : 0x99;
}

static int see_row(void *ctx, const struct postbag_row *row)
{
    (void)ctx;
    assert_non_null(row->topic);
    return 0;
}

static int see_command(void *ctx, const struct postbag_inbox_row *row)
{
    (void)ctx;
    assert_true(row->arrival > 0);
    return 0;
}

static int see_dest(void *ctx, const char *name)
{
    (void)ctx;
    assert_non_null(name);
    return 0;
}

static int sync_nothing(void *ctx)
{
    (void)ctx;
    return 0;
}

static int see_finding(
    void *ctx, const char *check, const char *dest, const char *text)
{
    if (one_in == 0)
        fail_msg("%s %s: %s", check, dest == NULL ? "" : dest, text);
    ++*(int *)ctx;
    return 0;
}

/* If the call failed, checks that postbag_admin_fault reports the same error code
 * that the call returned. */
static void check_fault(struct postbag_admin *a, int err, const char *call)
{
    const struct postbag_fault *fault = postbag_admin_fault(a);

    if (err != POSTBAG_OK && fault->code != err)
        fail_msg("%s returned %d, but its fault has code %d: %s", call, err,
            fault->code, fault->text);
}

#define may_fail(a, call) check_fault(a, call, #call)

static void run_admin_queries(struct postbag_admin *a)
{
    int findings = 0;
    const struct postbag_verify v = {
        .struct_size = sizeof(v), .finding = see_finding, .ctx = &findings};
    const struct postbag_row_filter all = {.struct_size = sizeof(all)};
    const struct postbag_inbox_filter in = {.struct_size = sizeof(in)};
    struct postbag_database d = {.struct_size = sizeof(d)};
    struct postbag_status s = {.struct_size = sizeof(s)};

    may_fail(a, postbag_admin_database(a, &d));
    may_fail(a, postbag_admin_destinations(a, see_dest, NULL));
    may_fail(a, postbag_admin_status(a, NULL, &s));
    may_fail(a, postbag_admin_list(a, &all, see_row, NULL));
    may_fail(a, postbag_admin_show(a, NULL, 3, NULL, see_row, NULL));
    may_fail(a, postbag_admin_inbox_list(a, &in, see_command, NULL));
    may_fail(a, postbag_admin_verify(a, &v));
}

static void repair(struct postbag_admin *a)
{
    const struct postbag_replay replay = {
        .struct_size = sizeof(replay), .max_rows = 2};
    const struct postbag_archive archive = {
        .struct_size = sizeof(archive), .row = see_row, .sync = sync_nothing};
    const struct postbag_inbox_choice all = {.struct_size = sizeof(all)};

    switch (random_below(7)) {
    case 0:
        may_fail(a, postbag_admin_requeue(a, NULL, 0, NULL, NULL));
        break;
    case 1:
        may_fail(a, postbag_admin_replay(a, &replay, NULL, NULL));
        break;
    case 2:
        may_fail(a, postbag_admin_archive(a, &archive, NULL, NULL));
        break;
    case 3:
        may_fail(a, postbag_admin_purge(a, 5, NULL));
        break;
    case 4:
        may_fail(a, postbag_admin_inbox_requeue(a, &all, NULL));
        break;
    case 5:
        may_fail(a, postbag_admin_dest_add(a, "two", POSTBAG_FROM_NOW));
        break;
    default:
        may_fail(a, postbag_admin_dest_remove(a, "two"));
    }
}

static void administer(struct relay *r)
{
    const struct postbag_admin_config c = {.struct_size = sizeof(c),
        .db_path = r->world->t.path,
        .port = &r->world->sim.port,
        .writable = 1,
        .busy_ms = 1};
    struct postbag_fault why = {0};
    struct postbag_admin *a;

    if (postbag_admin_open(&a, &c, &why) != POSTBAG_OK) {
        assert_true(one_in > 0 && why.code != POSTBAG_OK);
        return;
    }
    run_admin_queries(a);
    repair(a);
    postbag_admin_close(a);
}

/* Runs the relay for a while during the failures. At random, it also runs admin
 * calls and kills the relay. */
static void run_with_failures(struct relay *r)
{
    if (!r->is_open)
        open_again(r);
    if (r->is_open && r->out->connects == 0)
        set_script(r);
    if (r->is_open)
        relay_run_ms(r, 200 + random_below(4000));
    if (random_below(3) == 0)
        administer(r);
    if (r->is_open && random_below(8) == 0)
        relay_kill(r);
    if (!r->is_open && r->out == NULL) {
        r->out = fake_transport_new();
        r->options.transport = &r->out->base;
    }
}

static void run_without_failures(struct bench *b)
{
    struct relay *r = &b->r;

    one_in = 0;
    if (!r->is_open)
        open_again(r);
    assert_true(r->is_open);
    set_script(r);
    relay_run_ms(r, 3600000);
    assert_ok(r->err);
    assert_int_equal(sql_get(b->w.t.app, "SELECT count(*) FROM outbox_status"
                                         " WHERE dest = 'main' AND state NOT IN"
                                         " ('published', 'dropped', 'dead',"
                                         "  'retry', 'behind')"),
        0);
    administer(r);
}

static void run_seed(uint64_t seed)
{
    struct bench *b;

    seed_rng(seed);
    assert_int_equal(bench_set_up((void **)&b), 0);
    b->r.window = 4;
    b->r.options.max_attempts = 2;
    b->r.options.dead_max_rows = 2;
    b->r.options.keep_s = 5;
    put_all(&b->r);
    one_in = 20 + random_below(400);
    for (int i = 0; i < 12; i++)
        run_with_failures(&b->r);
    run_without_failures(b);
    assert_int_equal(bench_tear_down((void **)&b), 0);
}

PLAIN_CASE(test_relay_delivers_every_message_once_random_sql_failures_stop)
{
    run_seeds("F16_statements", 15, run_seed);
}

/* ---- a refused backlog, which is held and delivered in groups ---------- */

enum { BACKLOG = 300 };

static int is_accepted[BACKLOG + 1];

static void note_accepted(void *transport, const struct fake_sent *s)
{
    struct fake_transport *t = transport;

    is_accepted[s->seq] |= t->reason == 0;
}

static void run_backlog(struct relay *r, int reason, int seconds)
{
    r->out->reason = reason;
    for (int i = 0; i < seconds; i++) {
        /* Empty the mock's list of sent messages, or it would overflow. */
        r->out->count = 0;
        relay_run_ms(r, 1000);
    }
}

static void run_seed_refused(uint64_t seed)
{
    struct bench *b;

    seed_rng(seed);
    memset(is_accepted, 0, sizeof(is_accepted));
    assert_int_equal(bench_set_up((void **)&b), 0);
    sql_run(b->w.t.app,
        "INSERT INTO outbox(topic, payload, key)"
        " WITH RECURSIVE n(i) AS (VALUES(1) UNION ALL"
        "  SELECT i + 1 FROM n WHERE i < %d)"
        " SELECT 't', 'payload', iif(i %% 3, 'k' || (i %% 50), NULL) FROM n",
        BACKLOG);
    relay_open(&b->r);
    b->r.out->auto_settle = 1;
    b->r.out->on_send = note_accepted;
    b->r.out->on_send_ctx = b->r.out;
    one_in = 20 + random_below(200);
    run_backlog(&b->r, 0x87, 120);
    run_backlog(&b->r, 0, 300);
    one_in = 0;
    run_backlog(&b->r, 0, 1800);
    for (int seq = 1; seq <= BACKLOG; seq++)
        if (!is_accepted[seq])
            fail_msg("message %d was not delivered", seq);
    assert_int_equal(
        sql_get(b->w.t.app, "SELECT count(*) FROM outbox_held"), 0);
    relay_close(&b->r);
    assert_db_valid(&b->w.t);
    assert_int_equal(bench_tear_down((void **)&b), 0);
}

PLAIN_CASE(test_refused_backlog_is_delivered_despite_random_sql_failures)
{
    run_seeds("F16_statements", 15, run_seed_refused);
}

int main(void)
{
    return run_cases();
}
