/* SPDX-License-Identifier: MIT */
/* Tests opening the engine, cleanup after a failed open, and the events that
 * the transport raises. */
#include <sqlite3.h>

#include "base/config.h"
#include "relay.h"
#include "unit.h"

#define CASE(name) CASE_OF(bench_set_up, bench_tear_down, struct bench *b, name)

/* ---- opening ---- */

CASE(test_open_fails_and_cleans_up_if_a_system_call_fails)
{
    static const struct {
        enum sim_call call;
        int err;
    } all[] = {
        {SIM_GATE_NEW, POSTBAG_ENOMEM},
        {SIM_WAKE_NEW, POSTBAG_ENOMEM},
        {SIM_STORAGE_CHECK, POSTBAG_ESTORAGE},
        {SIM_STORAGE_CHECK, POSTBAG_EIO},
        {SIM_BOOT_ID, POSTBAG_EIO},
        {SIM_RANDOM, POSTBAG_EIO},
    };

    for (size_t i = 0; i < COUNT(all); i++) {
        struct postbag_fault why = {0};

        b->w.sim.fails[all[i].call] = all[i].err;
        assert_int_equal(relay_cannot_open(&b->r, &why), all[i].err);
        assert_int_not_equal(why.text[0], '\0');
        b->w.sim.fails[all[i].call] = 0;
    }
    (void)bench_up(b);
}

CASE(test_open_names_the_option_that_is_wrong)
{
    struct postbag_fault why;

    b->r.options.envelope = "xml";
    assert_int_equal(relay_cannot_open(&b->r, &why), POSTBAG_EINVAL);
    assert_has(why.text, "option envelope is xml");
    b->r.options.envelope = NULL;
    b->r.options.identity = "id,traceparent";
    assert_int_equal(relay_cannot_open(&b->r, &why), POSTBAG_EINVAL);
    assert_has(why.text, "identity");
    b->r.options.identity = NULL;
    b->r.options.no_identity = "guess";
    assert_int_equal(relay_cannot_open(&b->r, &why), POSTBAG_EINVAL);
    assert_has(why.text, "no_identity");
    b->r.options.no_identity = NULL;
    b->r.options.version_back = "reject";
    assert_int_equal(relay_cannot_open(&b->r, &why), POSTBAG_EINVAL);
    assert_has(why.text, "version_back");
    b->r.options.version_back = NULL;
    b->r.options.overflow = "drop";
    assert_int_equal(relay_cannot_open(&b->r, &why), POSTBAG_EINVAL);
    assert_has(why.text, "option overflow is drop");
    b->r.options.overflow = NULL;
    b->r.options.db_path = "/nowhere/at/all/gw.db";
    assert_int_equal(relay_cannot_open(&b->r, &why), POSTBAG_EIO);
    assert_has(why.text, "/nowhere/at/all/gw.db");
}

/* If the inbox forgets a command's id while the broker can still redeliver the
 * command, the command may be handled twice. */
CASE(test_engine_warns_if_inbox_keep_s_is_shorter_than_the_broker_session)
{
    b->r.options.inbox_keep_s = 604799;
    relay_open(&b->r);
    /* Without an inbound transport, no commands arrive and no warning is needed. */
    assert_null(strstr(b->r.log, "inbox_keep_s"));
    relay_close(&b->r);
    relay_init(&b->r, &b->w);
    b->r.options.inbound = &fake_transport_new()->base;
    b->r.options.session_expiry_s = 30 * 86400;
    relay_open(&b->r);
    /* The default of inbox_keep_s is long enough even for a session of 30 days. */
    assert_null(strstr(b->r.log, "inbox_keep_s"));
    relay_close(&b->r);
    relay_init(&b->r, &b->w);
    b->r.options.inbound = &fake_transport_new()->base;
    b->r.options.inbox_keep_s = 604799;
    relay_open(&b->r);
    assert_has(b->r.log,
        "inbox_keep_s (604799) is less than session_expiry_s (604800)");
}

CASE(test_open_refuses_utf16_or_a_foreign_table_named_outbox)
{
    static const struct {
        const char *sql;
        int err;
    } all[] = {
        {"PRAGMA encoding='UTF-16le'; CREATE TABLE app(v)", POSTBAG_ESTORAGE},
        {"CREATE TABLE outbox(a)", POSTBAG_ESCHEMA},
    };

    for (size_t i = 0; i < COUNT(all); i++) {
        struct tempdb other;
        struct postbag_fault why;

        tempdb_make(&other);
        assert_int_equal(sqlite3_open(other.path, &other.app), SQLITE_OK);
        sql_run(other.app, "%s", all[i].sql);
        b->r.options.db_path = other.path;
        assert_int_equal(relay_cannot_open(&b->r, &why), all[i].err);
        tempdb_remove(&other);
    }
}

CASE(test_open_creates_the_file_and_its_tables)
{
    struct tempdb fresh;

    tempdb_make(&fresh);
    b->r.options.db_path = fresh.path;
    b->r.options.max_payload = 100;
    relay_open(&b->r);
    fresh.app = tempdb_connect(&fresh);
    sql_fails(fresh.app, "max_payload",
        "INSERT INTO outbox(topic, payload) VALUES ('t', zeroblob(101))");
    relay_close(&b->r);
    tempdb_remove(&fresh);
}

/* Opens the database once and kills the relay, so that a test can examine a later
 * open. The first open is special: it always writes, to record which file and
 * machine the database is on. */
static void open_once(struct bench *b)
{
    relay_open(&b->r);
    relay_kill(&b->r);
    relay_init(&b->r, &b->w);
}

CASE(test_opening_the_engine_a_second_time_writes_nothing_to_the_database)
{
    int64_t before;

    open_once(b);
    before = sql_get(b->w.t.app, "PRAGMA data_version");
    relay_open(&b->r);
    relay_kill(&b->r);
    assert_int_equal(sql_get(b->w.t.app, "PRAGMA data_version"), before);
}

/* A normal open takes no write lock, so a long transaction does not block
 * it. */
CASE(test_opening_the_engine_does_not_wait_for_a_long_write_transaction)
{
    open_once(b);
    sql_run(b->w.t.app, "BEGIN IMMEDIATE");
    relay_open(&b->r);
    relay_kill(&b->r);
    sql_run(b->w.t.app, "COMMIT");
}

CASE(test_open_of_an_unknown_destination_is_refused)
{
    struct postbag_fault why;

    b->r.options.dest = "cluod";
    assert_int_equal(relay_cannot_open(&b->r, &why), POSTBAG_ENOTFOUND);
    assert_has(why.text, "no destination cluod: add it (postbag dest add)");
    b->r.options.dest_from = "today";
    assert_int_equal(relay_cannot_open(&b->r, &why), POSTBAG_EINVAL);
    assert_has(why.text, "option dest_from is today");
    b->r.options.dest_from = "now";
    b->r.options.dest = "a/b";
    assert_int_equal(relay_cannot_open(&b->r, &why), POSTBAG_EINVAL);
    assert_has(why.text, "name is \"a/b\"");
    assert_int_equal(
        sql_get(b->w.t.app, "SELECT count(*) FROM outbox_dest"), 1);
}

/* Puts t1 and t2.  Then starts a relay that adds a new destination, with the option
 * dest_from set to `from`.  Then puts u1, and checks that the relay sends exactly
 * `topics`. */
static void assert_sends(struct bench *b, const char *from, const char *topics)
{
    struct relay *r = &b->r;

    relay_put(r, "t", 2);
    r->options.dest = "cloud";
    r->options.dest_from = from;
    (void)bench_up(b);
    relay_put(r, "u", 1);
    relay_run_ms(r, 10);
    assert_string_equal(fake_topics(r->out, 0), topics);
    assert_has(r->log, "destination cloud is new");
}

CASE(test_option_dest_from_set_to_oldest_includes_the_backlog)
{
    assert_sends(b, "oldest", "t1 t2 u1");
}

CASE(test_option_dest_from_set_to_now_skips_the_backlog)
{
    assert_sends(b, "now", "u1");
}

/* ---- events ---- */

CASE(test_transport_events_wake_the_engine_thread)
{
    struct relay *r = bench_up(b);
    unsigned before;

    relay_put(r, "t", 1);
    relay_run_ms(r, 1);
    before = b->w.sim.calls[SIM_WAKE];
    fake_settle(r->out, 0, 0);
    assert_int_equal(b->w.sim.calls[SIM_WAKE], before + 1);
    fake_lose(r->out, POSTBAG_ELINK, 0);
    assert_int_equal(b->w.sim.calls[SIM_WAKE], before + 2);
}

CASE(test_error_is_logged_if_the_transport_reports_more_results_than_sends)
{
    struct relay *r;

    b->r.window = 2;
    r = bench_up(b);
    for (uint32_t i = 0; i < 3; i++)
        r->out->up->settled(r->out->up->ctx, i, POSTBAG_OK, 0, NULL);
    assert_has(r->log, "settled more sends than it accepted");
    relay_run_ms(r, 10); /* Results that match no send are ignored. */
    assert_int_equal(postbag__sender_status(r->sender).delivered, 0);
}

CASE(test_incoming_message_on_the_outbound_link_is_counted_as_unsolicited)
{
    const struct postbag_frame f = {.topic = "t"};
    struct relay *r = bench_up(b);

    assert_ok(r->out->up->arrived(r->out->up->ctx, 1, &f));
    assert_int_equal(r->e.shared.meter.unsolicited.count, 1);
}

int main(void)
{
    return run_cases();
}
