/* SPDX-License-Identifier: MIT */
/* Tests inbound forwarding when the local broker refuses messages or the inbox is
 * full. The real bridge runs between two mock brokers, on a simulated clock. */
#include "base/lesser.h"
#include "base/mem.h"
#include "bridge/bridge.h"
#include "bridge/refusal.h"
#include "engine/postbag.h"
#include "mock_broker.h"
#include "sim_port.h"
#include "tempdb.h"
#include "unit.h"

enum { UP, DOWN, SET_A, SET_B }; /* indexes into topic_names */
enum { NOT_AUTHORIZED = 0x87, TOPIC_INVALID = 0x90, TOO_LARGE = 0x95 };
enum { SECOND = 1000, MINUTE = 60 * SECOND, HOUR = 60 * MINUTE };
enum { LONGEST_BACKOFF = 30 * SECOND, ALL_TOPICS = (1 << TOPICS) - 1 };

static struct world {
    struct sim_port sim;
    struct tempdb db;
    struct mock_broker brokers[2];
    struct postbag *engine;
    struct bridge *bridge;
    unsigned forbidden; /* bit i is set if the ACL forbids topic i */
    int denial;         /* the reason code for a forbidden topic */
    /* If this is not 0, it is the number (generation) of the only connection to
     * which `forbidden` applies. This simulates a broker that reads a client's
     * rights only at login. */
    uint32_t login;
    int is_large; /* the next messages are large */
    /* The broker refuses each message whose serial number is at most bad_upto, with
     * the PUBACK code `reason`. */
    int bad_upto, reason;
    int serial, refusals;
    int accepted[2]; /* messages that each broker has accepted */
    int newest[TOPICS], overtaken;
    char has_arrived[1024]; /* by serial number */
} w;

static int puback_reason(struct mock_broker *b, const struct message *m)
{
    int is_forbidden = (w.forbidden & 1u << m->topic) != 0 &&
                       (w.login == 0 || w.login == b->link.generation);
    int reason = is_forbidden              ? w.denial
                 : m->serial <= w.bad_upto ? w.reason
                                           : 0;

    if (reason != 0) {
        w.refusals++;
        return reason;
    }
    /* In the mode CLOSE, the broker may accept a message but send no PUBACK.
     * The bridge then sends it again, so do not count the duplicate. */
    if (b->refusal_mode == CLOSE && w.has_arrived[m->serial])
        return 0;
    w.has_arrived[m->serial] = 1;
    w.accepted[b - w.brokers]++;
    w.overtaken += m->serial <= w.newest[m->topic];
    w.newest[m->topic] = m->serial;
    return 0;
}

static void run_ms(int64_t ms)
{
    int64_t end_us = w.sim.mono_us + ms * 1000;

    while (w.sim.mono_us < end_us) {
        int64_t next_us = end_us;

        w.sim.is_woken = 0;
        int is_busy = mock_step(&w.brokers[LOCAL], 16);
        is_busy |= mock_step(&w.brokers[REMOTE], 16);
        assert_ok(postbag_step(w.engine, &next_us));
        w.engine->is_owner = w.engine->engine.lease.is_owner;
        next_us = lesser(lesser(next_us, end_us), bridge_step(w.bridge));
        for (int side = LOCAL; side <= REMOTE; side++)
            is_busy |= mock_step(&w.brokers[side], 0);
        sim_pass_ms(&w.sim, is_busy || w.sim.is_woken || next_us < w.sim.mono_us
                                ? 10
                                : (next_us - w.sim.mono_us) / 1000 + 1);
    }
}

static void log_line(void *ctx, const struct postbag_log_line *line)
{
    (void)ctx;
    if (getenv("POSTBAG_TRACE") != NULL)
        (void)fprintf(stderr, "%s\n", line->text);
}

/* Starts a bridge that forwards up/# to the remote broker, and down/# and set/# to
 * the local broker. The option drop_qos0 is set. */
static void start(enum refusal_mode refusal_mode, struct postbag_config c)
{
    static const char *const filters[] = {"up/#", "down/#", "set/#"};
    struct route_options o = {.name = "site",
        .digest = 1,
        .retain = 1,
        .drop_qos0 = 1,
        .rules = {.list = postbag__alloc(3 * sizeof(struct rule)), .count = 3}};
    struct postbag_fault why;

    memset(&w, 0, sizeof(w));
    w.denial = NOT_AUTHORIZED;
    sim_port_init(&w.sim);
    tempdb_make(&w.db);
    for (int side = LOCAL; side <= REMOTE; side++) {
        w.brokers[side].puback_reason = puback_reason;
        w.brokers[side].refusal_mode = refusal_mode;
    }
    for (int i = 0; i < 3; i++)
        o.rules.list[i] = (struct rule){.is_source = {i == 0, i != 0},
            .is_qos0 = i == 0,
            .prefix = {postbag__copy(""), postbag__copy("")},
            .filter = {postbag__copy(filters[i]), postbag__copy(filters[i])}};
    c.struct_size = sizeof(c);
    c.db_path = w.db.path;
    c.run_dir = w.db.folder;
    c.port = &w.sim.port;
    c.transport = mock_transport(&w.brokers[REMOTE]);
    c.log = log_line;
    c.start_jitter_ms = 1;
    assert_ok(postbag_open(&w.engine, &c, &why));
    w.bridge = bridge_new(&w.sim.port, (struct log){log_line, NULL});
    assert_ok(bridge_attach(w.bridge, w.engine, "remote", &why));
    assert_ok(bridge_configure(w.bridge, &o, 1, &why));
    assert_ok(bridge_start_section(
        w.bridge, "site", mock_transport(&w.brokers[LOCAL]), "site"));
    run_ms(10 * SECOND);
}

static void stop(void)
{
    bridge_stop(w.bridge);
    assert_int_not_equal(postbag_stop(w.engine, 0), POSTBAG_ESTATE);
    bridge_detach(w.bridge);
    postbag_close(w.engine);
    bridge_free(w.bridge);
    tempdb_remove(&w.db);
}

static void publish(int topic, int count)
{
    while (count-- > 0) {
        const struct message m = {.serial = ++w.serial,
            .topic = topic,
            .value = 1,
            .is_large = w.is_large != 0};

        mock_publish(&w.brokers[topic == UP ? LOCAL : REMOTE], m, 1);
    }
}

static int64_t get(const char *sql)
{
    return sql_get(w.engine->engine.db.handle, "%s", sql);
}

static int64_t dead(void)
{
    return get("SELECT count(*) FROM inbox WHERE state = 'dead'");
}

static struct postbag_stats stats(void)
{
    struct postbag_stats s = {.struct_size = sizeof(s)};

    assert_ok(postbag_stats(w.engine, &s));
    return s;
}

static const struct postbag_config defaults;
static const struct postbag_config quick = {.retry_cap_ms = LONGEST_BACKOFF};

PLAIN_CASE(
    test_messages_wait_without_database_writes_while_the_acl_forbids_them)
{
    int is_long = getenv("POSTBAG_PROVE") != NULL;
    int hours = is_long ? 24 : 1;

    for (enum refusal_mode refusal_mode = PUBACK;
         refusal_mode <= (is_long ? CLOSE : DISCONNECT); refusal_mode++) {
        start(refusal_mode, defaults);
        w.forbidden = ALL_TOPICS;
        publish(DOWN, 100);
        publish(SET_A, 100);
        run_ms(MINUTE);
        int64_t version = get("PRAGMA data_version");
        w.refusals = 0;
        run_ms((int64_t)hours * HOUR);
        assert_int_equal(dead(), 0);
        assert_int_equal(get("PRAGMA data_version"), version);
        assert_in_range(
            w.refusals, 1, hours * (refusal_mode == PUBACK ? 120 : 25));
        assert_int_equal(stats().forwards_blocked.count, 1);
        w.forbidden = 0;
        run_ms(6 * MINUTE);
        assert_int_equal(w.accepted[LOCAL], 200);
        assert_int_equal(w.overtaken, 0);
        assert_int_equal(stats().forwards_blocked.count, 0);
        stop();
    }
}

PLAIN_CASE(test_allowed_topics_are_forwarded_while_one_topic_is_forbidden)
{
    for (enum refusal_mode refusal_mode = PUBACK; refusal_mode <= DISCONNECT;
         refusal_mode++) {
        start(refusal_mode, quick);
        w.forbidden = 1 << SET_A;
        for (int i = 0; i < 50; i++) {
            publish(DOWN, 9);
            publish(SET_A, 1);
        }
        run_ms(10 * SECOND);
        assert_int_equal(w.accepted[LOCAL], 450);
        assert_in_range(w.brokers[LOCAL].link.generation, 1, 3);
        run_ms(4 * LONGEST_BACKOFF);
        publish(SET_A, 1);
        publish(DOWN, 1);
        run_ms(SECOND);
        assert_int_equal(w.accepted[LOCAL], 451);
        assert_int_equal(dead(), 0);
        assert_int_equal(w.overtaken, 0);
        stop();
    }
}

PLAIN_CASE(test_newly_allowed_topic_resumes_while_another_stays_forbidden)
{
    for (enum refusal_mode refusal_mode = PUBACK; refusal_mode <= CLOSE;
         refusal_mode++) {
        start(refusal_mode, quick);
        w.forbidden = ALL_TOPICS;
        publish(SET_A, 5);
        publish(SET_B, 5);
        run_ms(4 * LONGEST_BACKOFF);
        w.forbidden = 1 << SET_A;
        run_ms(2 * LONGEST_BACKOFF + 10 * SECOND);
        assert_int_equal(w.accepted[LOCAL], 5);
        assert_int_equal(w.overtaken, 0);
        stop();
    }
}

static void refuse_three_messages(int reason, int64_t ms)
{
    for (enum refusal_mode refusal_mode = PUBACK; refusal_mode <= DISCONNECT;
         refusal_mode++) {
        start(refusal_mode, quick);
        w.bad_upto = 3;
        w.reason = reason;
        publish(DOWN, 3);
        run_ms(SECOND);
        publish(DOWN, 5);
        run_ms(ms);
        assert_int_equal(w.accepted[LOCAL], 5);
        assert_int_equal(w.overtaken, 0);
        assert_int_equal(dead(), 3);
        assert_int_equal(stats().forwards_blocked.count, 0);
        stop();
    }
}

PLAIN_CASE(test_message_that_is_too_large_becomes_dead_at_once)
{
    refuse_three_messages(TOO_LARGE, 10 * SECOND);
}

PLAIN_CASE(
    test_refused_message_becomes_dead_if_others_on_its_topic_are_accepted)
{
    refuse_three_messages(NOT_AUTHORIZED, 4 * LONGEST_BACKOFF);
}

PLAIN_CASE(test_forbidden_messages_become_dead_after_max_attempts_if_it_is_set)
{
    for (enum refusal_mode refusal_mode = PUBACK; refusal_mode <= DISCONNECT;
         refusal_mode++) {
        start(refusal_mode, (struct postbag_config){.max_attempts = 3,
                                .retry_cap_ms = LONGEST_BACKOFF});
        w.forbidden = 1 << SET_A;
        publish(SET_A, 2);
        publish(DOWN, 1);
        run_ms(SECOND);
        assert_int_equal(w.accepted[LOCAL], 1);
        run_ms(6 * LONGEST_BACKOFF);
        assert_int_equal(dead(), 2);
        assert_int_equal(get("SELECT sum(attempts) FROM inbox"
                             " WHERE state = 'dead'"),
            6);
        stop();
    }
}

PLAIN_CASE(
    test_forbidden_messages_become_dead_only_to_make_room_for_allowed_ones)
{
    for (enum refusal_mode refusal_mode = PUBACK; refusal_mode <= CLOSE;
         refusal_mode++) {
        start(refusal_mode, (struct postbag_config){.inbox_max_rows = 16,
                                .retry_cap_ms = LONGEST_BACKOFF});
        w.forbidden = ALL_TOPICS;
        publish(SET_A, 20);
        publish(DOWN, 20);
        run_ms(2 * LONGEST_BACKOFF);
        assert_int_equal(dead(), 0);
        w.forbidden = 0;
        run_ms(LONGEST_BACKOFF + 10 * SECOND);
        assert_int_equal(w.accepted[LOCAL], 40);

        w.forbidden = 1 << SET_A;
        for (int i = 0; i < 40; i++) {
            publish(SET_A, 1);
            publish(DOWN, 1);
        }
        run_ms(MINUTE);
        assert_int_equal(w.accepted[LOCAL], 80);
        assert_in_range(dead(), 26, 40);
        stop();
    }
}

PLAIN_CASE(
    test_qos0_messages_missed_because_of_a_full_inbox_are_counted_as_lost)
{
    enum { READINGS = 500 };

    start(PUBACK, (struct postbag_config){.inbox_max_rows = 16});
    publish(DOWN, 100);
    for (int i = 0; i < READINGS; i++) {
        publish(UP, 1);
        run_ms(10);
    }
    run_ms(MINUTE);
    assert_int_equal(w.accepted[LOCAL], 100);
    int64_t lost = stats().forward_lost.count;
    assert_true(w.accepted[REMOTE] < READINGS);
    assert_int_equal(w.accepted[REMOTE] + lost, READINGS);

    /* The counter forward_lost excludes QoS 0 messages that are dropped because the
     * remote broker is unreachable. */
    w.brokers[REMOTE].is_unreachable = 1;
    run_ms(SECOND);
    publish(UP, 1);
    run_ms(SECOND);
    assert_int_equal(stats().forward_lost.count, lost);
    stop();
}

/* Runs until the local broker has accepted `count` messages, which must take at
 * most limit_ms. */
static void expect_accepted(int count, int64_t limit_ms)
{
    int64_t start_us = w.sim.mono_us;

    while (
        w.accepted[LOCAL] < count && w.sim.mono_us - start_us < limit_ms * 1000)
        run_ms(limit_ms / 10);
    assert_int_equal(w.accepted[LOCAL], count);
}

static void forbid_one_message_in_ten(
    enum refusal_mode refusal_mode, int denial)
{
    start(refusal_mode, quick);
    w.denial = denial;
    w.forbidden = 1 << SET_A | 1 << SET_B;
    for (int i = 0; i < 20; i++) {
        publish(DOWN, 9);
        publish(SET_A + i % 2, 1);
    }
    expect_accepted(180, 10 * SECOND);
    run_ms(3 * MINUTE);
    assert_int_equal(dead(), 0);
    assert_int_equal(stats().forwards_blocked.count, 1);
    /* Each forbidden topic has an inbox row with the error BRIDGE_REFUSED.
     * `postbag check` names the topic of one such row. */
    assert_int_equal(get("SELECT count(DISTINCT topic) FROM inbox"
                         " WHERE error GLOB '" BRIDGE_REFUSED "*'"),
        2);
    w.forbidden = 0;
    expect_accepted(200, MINUTE);
    assert_int_equal(w.overtaken, 0);
    stop();
}

PLAIN_CASE(test_reason_code_0x90_means_a_forbidden_topic)
{
    forbid_one_message_in_ten(PUBACK, TOPIC_INVALID);
    forbid_one_message_in_ten(DISCONNECT, TOPIC_INVALID);
}

PLAIN_CASE(test_topic_waits_if_the_broker_refuses_it_by_closing_the_connection)
{
    forbid_one_message_in_ten(CLOSE, NOT_AUTHORIZED);
}

PLAIN_CASE(test_single_message_that_ends_connections_becomes_dead)
{
    for (int is_large = 0; is_large <= 1; is_large++) {
        start(CLOSE, quick);
        w.bad_upto = 1;
        w.reason = TOO_LARGE;
        w.is_large = is_large;
        publish(DOWN, 1);
        /* A large message that keeps ending the connection becomes dead even if
         * it is alone. A small one becomes dead only after the broker accepts a
         * later message on its topic. */
        run_ms(20 * LONGEST_BACKOFF);
        assert_int_equal(dead(), is_large);
        publish(DOWN, 5);
        expect_accepted(5, 20 * LONGEST_BACKOFF);
        assert_int_equal(dead(), 1);
        assert_int_equal(w.overtaken, 0);
        stop();
    }
}

PLAIN_CASE(
    test_no_message_in_a_full_inbox_becomes_dead_if_the_broker_keeps_crashing)
{
    start(CLOSE, (struct postbag_config){.inbox_max_rows = 16});
    w.forbidden = ALL_TOPICS;
    publish(SET_A, 10);
    publish(DOWN, 10);
    /* After four lost connections, the bridge treats set/a as forbidden, but
     * not yet down/a. */
    while (w.refusals < 4)
        run_ms(10);
    w.forbidden = 0;
    expect_accepted(20, 30 * SECOND);
    assert_int_equal(dead(), 0);
    assert_int_equal(w.overtaken, 0);
    stop();
}

/* Starts a bridge, and makes the local broker refuse the topic set/a. The
 * backoff between probes of that topic starts at its maximum, five minutes. */
static void start_with_forbidden_topic(enum refusal_mode refusal_mode)
{
    start(refusal_mode, (struct postbag_config){.retry_base_ms = 5 * MINUTE});
    w.forbidden = 1 << SET_A;
    publish(SET_A, 5);
    run_ms(2 * SECOND);
}

PLAIN_CASE(test_allowed_topic_is_not_delayed_by_a_refusal_from_an_expired_login)
{
    start_with_forbidden_topic(DISCONNECT);
    w.forbidden = ALL_TOPICS;
    w.login = w.brokers[LOCAL].link.generation;
    publish(DOWN, 1);
    expect_accepted(1, SECOND);
    stop();
}

PLAIN_CASE(test_probe_of_a_forbidden_topic_is_not_delayed_by_other_refusals)
{
    start_with_forbidden_topic(DISCONNECT);
    w.forbidden = 1 << SET_B;
    w.denial = TOO_LARGE;
    for (int i = 0; i < 6; i++) {
        publish(SET_B, 1);
        run_ms(MINUTE);
    }
    assert_int_equal(w.accepted[LOCAL], 5);
    stop();
}

PLAIN_CASE(test_bridge_logs_in_again_hourly_while_a_topic_is_refused)
{
    /* Each broker forbids one topic, but only on its first connection. The
     * messages on the topic UP have QoS 0, so the bridge does not keep those
     * that are refused. */
    start_with_forbidden_topic(PUBACK);
    w.forbidden |= 1 << UP;
    w.login = 1;
    run_ms(55 * MINUTE);
    publish(UP, 1);
    run_ms(4 * MINUTE);
    assert_int_equal(w.accepted[LOCAL], 0);
    assert_int_equal(w.brokers[REMOTE].link.generation, 1);
    run_ms(6 * MINUTE);
    assert_int_equal(w.accepted[LOCAL], 5);
    assert_int_equal(w.overtaken, 0);
    assert_int_equal(w.brokers[LOCAL].link.generation, 2);
    for (int i = 0; i < 2; i++) {
        publish(UP, 1);
        run_ms(10 * SECOND);
    }
    assert_int_equal(w.accepted[REMOTE], 1);
    stop();
}

PLAIN_CASE(test_config_reload_reconnects_the_bridge_only_if_a_topic_is_refused)
{
    for (enum refusal_mode refusal_mode = PUBACK; refusal_mode <= CLOSE;
         refusal_mode++) {
        start_with_forbidden_topic(refusal_mode);
        w.login = w.brokers[LOCAL].link.generation;
        bridge_probe_now(w.bridge);
        expect_accepted(5, SECOND);
        assert_int_equal(w.overtaken, 0);
        run_ms(SECOND);
        bridge_probe_now(w.bridge);
        run_ms(SECOND);
        assert_int_equal(w.brokers[LOCAL].link.generation, w.login + 1);
        stop();
    }
}

PLAIN_CASE(test_equal_filters_count_as_one_subscription)
{
    char wide[] = "set/#";
    char narrow[] = "set/a";
    struct rule list[] = {{.is_source = {1, 0}, .filter = {wide, wide}},
        {.is_source = {0, 1}, .filter = {wide, wide}},
        {.is_source = {0, 1}, .filter = {narrow, narrow}}};
    struct rule again = list[1];
    struct route second = {.options.rules = {.list = &again, .count = 1}};
    struct route first = {
        .next = &second, .options.rules = {.list = list, .count = 3}};
    const struct routes all = {.first = &first};

    assert_int_equal(
        routes_count(&all, NULL, REMOTE, RULE_MATCHES, "set/a"), 2);
    assert_int_equal(
        routes_count(&all, &second, REMOTE, RULE_MATCHES, "set/a"), 1);
}

int main(void)
{
    return run_cases();
}
