/* SPDX-License-Identifier: MIT */
/* Tests inbound forwarding when the local broker refuses messages or the inbox is
 * full. The real bridge runs between two mock brokers, on a simulated clock. */
#include "base/lesser.h"
#include "base/mem.h"
#include "bridge/bridge.h"
#include "engine/postbag.h"
#include "mock_broker.h"
#include "sim_port.h"
#include "tempdb.h"
#include "unit.h"

enum { UP, DOWN, SET_A, SET_B }; /* indexes into topic_names */
enum { NOT_AUTHORIZED = 0x87, TOO_LARGE = 0x95 };
enum { SECOND = 1000, MINUTE = 60 * SECOND, HOUR = 60 * MINUTE };
enum { LONGEST_BACKOFF = 30 * SECOND, ALL_TOPICS = (1 << TOPICS) - 1 };

static struct world {
    struct sim_port sim;
    struct tempdb db;
    struct mock_broker brokers[2];
    struct postbag *engine;
    struct bridge *bridge;
    unsigned forbidden; /* bit i is set if the ACL forbids topic i */
    /* The broker refuses each message whose serial number is at most bad_upto, with
     * the PUBACK code `reason`. */
    int bad_upto, reason;
    int serial, refusals;
    int accepted[2]; /* messages that each broker has accepted */
    int newest[TOPICS], overtaken;
} w;

static int puback_reason(struct mock_broker *b, const struct message *m)
{
    int reason = (w.forbidden & 1u << m->topic) != 0 ? NOT_AUTHORIZED
                 : m->serial <= w.bad_upto           ? w.reason
                                                     : 0;

    if (reason != 0) {
        w.refusals++;
        return reason;
    }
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
        const struct message m = {
            .serial = ++w.serial, .topic = topic, .value = 1};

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

PLAIN_CASE(test_wrong_acl_makes_no_message_dead_and_causes_no_db_writes)
{
    for (enum refusal_mode refusal_mode = PUBACK; refusal_mode <= DISCONNECT;
         refusal_mode++) {
        int hours = getenv("POSTBAG_PROVE") != NULL ? 24 : 1;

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
    for (enum refusal_mode refusal_mode = PUBACK; refusal_mode <= DISCONNECT;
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

PLAIN_CASE(test_a_message_that_is_too_large_is_dead_at_once)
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
    for (enum refusal_mode refusal_mode = PUBACK; refusal_mode <= DISCONNECT;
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

int main(void)
{
    return run_cases();
}
