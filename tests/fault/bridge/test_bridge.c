/* SPDX-License-Identifier: MIT */
/* ctest: slow_asan */
/*
 * Tests that forwarding between two brokers survives faults. The bridge, the engine
 * and SQLite are real. The brokers and the clock are simulated. The relay runs in a
 * child process, which is started again after each crash.
 *
 * An episode alternates between "storms", which have faults, and "calms", which
 * have none. Each episode has one kind of fault: crashes, failing SQL statements or
 * failing allocations.
 *
 * During a storm, the test publishes each topic on only one of the brokers. So it
 * always knows which value of a topic is the newest.
 *
 * POSTBAG_TRACE=1 prints the events.
 */
#include <sys/mman.h>
#include <sys/wait.h>
#include <unistd.h>

#include "base/error.h"
#include "base/lesser.h"
#include "base/mem.h"
#include "bridge/bridge.h"
#include "engine/postbag.h"
#include "mock_broker.h"
#include "seed.h"
#include "sim_port.h"
#include "sql_calls.h"
#include "tempdb.h"
#include "unit.h"

enum {
    STORMS = 3,
    STORM_EVENTS = 50,
    SERIALS = 2048,
    FIRST_TWO_WAY = 2,
    CRASHED = 99
};

enum fault { CRASHES, STATEMENTS, ALLOCATIONS };

/* The state of the simulation. It is in shared memory, so it survives a crash of
 * the child process that runs the relay. */
static struct world {
    uint64_t random;
    struct sim_port sim;
    struct tempdb db;
    struct mock_broker brokers[2];
    enum fault fault;
    int event, is_stormy, is_small, failures;
    uint32_t reloads;
    int serial, sends, sends_to[2];
    /* The number of the newest message at the time when a broker last lost its
     * retained messages. Normally the bridge must not send a message back to the
     * broker that it came from. For messages up to this number it may, in order to
     * restore the lost ones. */
    int restored_upto;
    struct {
        int side, is_owed;
    } published[SERIALS];
    int writer[TOPICS], newest[TOPICS];
} * w;

static struct postbag *engine;
static struct bridge *bridge;
static int is_traced, is_running;

#define TRACE(format, ...) \
    (void)(is_traced && fprintf(stderr, "%lld " format "\n", \
                            (long long)w->sim.mono_us / 1000, __VA_ARGS__))

static void require(int is_true, const char *rule, int number)
{
    if (is_true)
        return;
    (void)fprintf(stderr, "event %d: %s %d\n", w->event, rule, number);
    _exit(1);
}

static unsigned below(unsigned limit)
{
    w->random = w->random * UINT64_C(6364136223846793005) + 1;
    return (unsigned)(w->random >> 33) % limit;
}

static void maybe_crash(void)
{
    if (w->fault == CRASHES && w->is_stormy && below(40) == 0)
        _exit(CRASHED);
}

static int should_inject(enum fault fault, unsigned one_in)
{
    if (w->fault != fault || !w->is_stormy || !is_running || below(one_in) != 0)
        return 0;
    w->failures++;
    return 1;
}

static int sql_call(struct db *db, const char *sql, const void *caller)
{
    static const int errors[] = {
        POSTBAG_EIO, POSTBAG_EBUSY, POSTBAG_ENOSPC, POSTBAG_ENOMEM};

    (void)caller;
    if (!should_inject(STATEMENTS, 40))
        return POSTBAG_OK;
    int err = errors[below(COUNT(errors))];
    TRACE("%s in %.100s", postbag_error_name(err), sql);
    return postbag__fail(&db->fault, err, "it fails on purpose");
}

void *__real_postbag__alloc(size_t size);
void *__wrap_postbag__alloc(size_t size);
void *__real_postbag__resize(void *ptr, size_t size);
void *__wrap_postbag__resize(void *ptr, size_t size);

void *__wrap_postbag__alloc(size_t size)
{
    return should_inject(ALLOCATIONS, 10) ? NULL : __real_postbag__alloc(size);
}

void *__wrap_postbag__resize(void *ptr, size_t size)
{
    return should_inject(ALLOCATIONS, 10) ? NULL
                                          : __real_postbag__resize(ptr, size);
}

static int puback_reason(struct mock_broker *b, const struct message *m)
{
    int side = (int)(b - w->brokers);
    int reason = w->is_stormy && below(6) == 0 ? 0x80 : 0;

    TRACE("relay to %d: #%d %s retain %u, answer %d", side, m->serial,
        topic_names[m->topic], m->retain, reason);
    require(
        w->published[m->serial].side != side || m->serial <= w->restored_upto,
        "returned to its own broker: message", m->serial);
    require(!m->retain || w->writer[m->topic] != side ||
                m->value == w->newest[m->topic],
        "a newer value was undone by message", m->serial);
    w->published[m->serial].is_owed &= reason != 0;
    w->sends++;
    w->sends_to[side]++;
    return reason;
}

/* ---- the relay ---- */

static void log_line(void *ctx, const struct postbag_log_line *line)
{
    (void)ctx;
    TRACE("%s", line->text);
}

static void open_engine(void)
{
    const struct postbag_config c = {.struct_size = sizeof(c),
        .db_path = w->db.path,
        .run_dir = w->db.folder,
        .port = &w->sim.port,
        .transport = mock_transport(&w->brokers[REMOTE]),
        .log = log_line,
        .start_jitter_ms = 1,
        .reconnect_base_ms = 100,
        .reconnect_cap_ms = 1000,
        .retry_base_ms = 200,
        .retry_cap_ms = 1000,
        .max_attempts = 1000,
        .max_rows = w->is_small ? 8 : 0,
        .inbox_max_rows = w->is_small ? 4 : 0};
    struct postbag_fault why = {0};
    int err = postbag_open(&engine, &c, &why);

    if (err == POSTBAG_OK)
        err = bridge_attach(bridge, engine, "remote", &why);
    require(err == POSTBAG_OK, why.text, err);
}

static void close_engine(void)
{
    require(postbag_stop(engine, 0) != POSTBAG_ESTATE, "stop", 0);
    bridge_detach(bridge);
    postbag_close(engine);
}

static void configure(void)
{
    static const char *const filters[] = {"up/#", "down/#", "set/#"};
    struct route_options o = {.name = "site",
        .digest = ++w->reloads,
        .retain = 1,
        .priority = below(2),
        .topic_as_key = below(2),
        .mark_incoming = w->brokers[LOCAL].ignores_no_local != 0,
        .rules = {.list = postbag__alloc(3 * sizeof(struct rule)), .count = 3}};
    struct postbag_fault why;

    for (int i = 0; i < 3; i++)
        o.rules.list[i] = (struct rule){.is_source = {i != 1, i != 0},
            .prefix = {postbag__copy(""), postbag__copy("")},
            .filter = {postbag__copy(filters[i]), postbag__copy(filters[i])}};
    TRACE("configured with priority %u", o.priority);
    assert_ok(bridge_configure(bridge, &o, 1, &why));
    assert_ok(bridge_start_section(
        bridge, "site", mock_transport(&w->brokers[LOCAL]), "site"));
}

static void run_ms(int64_t ms)
{
    int64_t end_us = w->sim.mono_us + ms * 1000;

    is_running = 1;
    while (w->sim.mono_us < end_us) {
        int64_t next_us = end_us;

        w->sim.is_woken = 0;
        int is_busy = mock_step(&w->brokers[LOCAL], 1 + below(4));
        is_busy |= mock_step(&w->brokers[REMOTE], 1 + below(4));
        int err = postbag_step(engine, &next_us);
        require(err == POSTBAG_OK || w->failures > 0, "a step failed:", err);
        engine->is_owner = engine->engine.lease.is_owner;
        next_us = lesser(lesser(next_us, end_us), bridge_step(bridge));
        for (int side = LOCAL; side <= REMOTE; side++)
            is_busy |= mock_step(&w->brokers[side], 0);
        sim_pass_ms(
            &w->sim, is_busy || w->sim.is_woken || next_us < w->sim.mono_us
                         ? 10
                         : (next_us - w->sim.mono_us) / 1000 + 1);
    }
    is_running = 0;
}

/* ---- events ---- */

enum { NEW_VALUE = -1 };

static void publish(int topic, int value, unsigned retain, int is_kept)
{
    int side = w->writer[topic];
    int serial = ++w->serial;
    const struct message m = {.serial = serial,
        .topic = topic,
        .value = value == NEW_VALUE ? serial : value,
        .retain = retain};

    TRACE("program at %d: #%d %s = %d, retain %u, kept %d", side, serial,
        topic_names[topic], m.value, retain, is_kept);
    w->published[serial].side = side;
    w->published[serial].is_owed = is_kept;
    if (retain)
        w->newest[topic] = m.value;
    mock_publish(&w->brokers[side], m, is_kept);
}

static void storm_event(void)
{
    int topic = (int)below(TOPICS);
    struct mock_broker *b = &w->brokers[w->writer[topic]];
    unsigned kind = below(40);

    if (kind < 24) {
        for (unsigned n = below(3); n < 3; n++)
            publish(topic, below(5) == 0 ? 0 : NEW_VALUE, below(5) != 0, 1);
    } else if (kind < 29) {
        if (b->is_unreachable && b->replay_mode < HAS_NO_IDS)
            publish(topic, NEW_VALUE, 1, 0);
    } else if (kind < 37) {
        mock_cut(b);
        b->is_unreachable = below(2) == 0;
    } else if (kind < 39) {
        configure();
    } else {
        bridge_expect_restart(bridge);
        close_engine();
        open_engine();
    }
    run_ms(below(4) == 0 ? below(3000) : below(60));
    maybe_crash();
}

static void settle(void)
{
    w->brokers[LOCAL].is_unreachable = w->brokers[REMOTE].is_unreachable = 0;
    for (int sends = -1, n = 0; sends != w->sends; n++) {
        require(n < 20, "the bridge keeps sending; sends:", sends);
        sends = w->sends;
        run_ms(20000);
    }
    for (int serial = 1; serial <= w->serial; serial++)
        require(!w->published[serial].is_owed, "lost: message", serial);
    for (int i = 0; i < 2 * TOPICS; i++)
        require(w->brokers[i % 2].retained[i / 2].value == w->newest[i / 2],
            "a broker lacks the newest value of topic", i / 2);
}

/* Makes the broker `side` lose the relay's session, and sometimes its retained
 * messages. Then publishes a new value on a topic that is forwarded both ways. */
static void lose_session(int side)
{
    struct mock_broker *b = &w->brokers[side];
    int topic = FIRST_TWO_WAY + (int)below(TOPICS - FIRST_TWO_WAY);

    if (b->replay_mode == SENDS_NONE)
        return;
    TRACE("broker %d loses the session", side);
    mock_lose_session(b);
    if (w->brokers[1 - side].replay_mode < HAS_NO_IDS && below(2) == 0) {
        memset(b->retained, 0, sizeof(b->retained));
        w->restored_upto = w->serial;
        /* The first argument of `publish` is a topic. Topics 0 and 1 are
         * forwarded one way only: topic 0 from broker 0, and topic 1 from
         * broker 1. So `side` selects this broker's one-way topic. */
        publish(side, NEW_VALUE, 1, 0);
    }
    publish(topic, NEW_VALUE, 1, w->writer[topic] != side);
}

/* Cuts one connection and checks that unchanged retained values are not
 * forwarded again. A broker in the mode REPLACES_ID is an exception. After a
 * SUBSCRIBE, its retained messages look new to the bridge, so each may be
 * forwarded once more. */
static void reconnect(void)
{
    memset(w->sends_to, 0, sizeof(w->sends_to));
    mock_cut(&w->brokers[below(2)]);
    settle();
    for (int side = LOCAL; side <= REMOTE; side++) {
        const struct mock_broker *b = &w->brokers[side];
        int extra = w->sends_to[1 - side];

        for (int t = 0; t < TOPICS && b->replay_mode == REPLACES_ID; t++)
            extra -= b->retained[t].serial != 0 && b->is_subscribed[t];
        require(extra <= 0, "unchanged values that a reconnect sent:", extra);
    }
}

/* Checks that the bridge forwards new messages even if it has seen their values
 * before. Just after an outage of the broker `side`, the test publishes three
 * messages on that broker. Two repeat the current value of their topic. The third
 * sets its topic back to the value from before the outage. */
static void change_back(int side)
{
    enum { REPEATED = FIRST_TWO_WAY, RESTORED };
    struct mock_broker *b = &w->brokers[side];

    w->writer[REPEATED] = w->writer[RESTORED] = side;
    publish(side, NEW_VALUE, 1, 1);
    publish(REPEATED, NEW_VALUE, 1, 1);
    publish(RESTORED, NEW_VALUE, 1, 1);
    run_ms(2000);
    int old = w->newest[RESTORED];
    b->is_unreachable = 1;
    w->writer[RESTORED] = 1 - side;
    publish(RESTORED, NEW_VALUE, 1, 1);
    run_ms(500);
    b->is_unreachable = 0;
    for (int n = 0; b->retained[RESTORED].value == old; n++) {
        require(n < 1000, "still retained: value", old);
        run_ms(50);
    }
    run_ms(below(2500));
    w->writer[RESTORED] = side;
    publish(side, w->newest[side], 1, 1);
    publish(REPEATED, w->newest[REPEATED], 1, 1);
    publish(RESTORED, old, 1, 1);
    settle();
}

static void calm(void)
{
    settle();
    for (int topic = 0; topic < TOPICS; topic++) {
        w->writer[topic] = topic < FIRST_TWO_WAY ? topic : (int)below(2);
        if (below(3) == 0) /* a new message with the same value */
            publish(topic, w->newest[topic], 1, 1);
    }
    settle();
    reconnect();
    change_back((int)below(2));
    if (below(2) == 0)
        lose_session((int)below(2));
    settle();
}

static void live(void)
{
    bridge = bridge_new(&w->sim.port, (struct log){log_line, NULL});
    TRACE("start with habits %d and %d", w->brokers[0].replay_mode,
        w->brokers[1].replay_mode);
    open_engine();
    configure();
    while (w->event <= STORMS * STORM_EVENTS) {
        w->is_stormy = w->event++ % STORM_EVENTS != 0;
        (w->is_stormy ? storm_event : calm)();
    }
    for (int topic = 0; topic < TOPICS; topic++)
        publish(topic, 0, 1, 1);
    settle();
    int left = (int)sql_get(engine->engine.db.handle,
        "SELECT count(*) FROM outbox_meta WHERE key GLOB 'forward-retained/*'");
    require(left == 0, "records that outlive their values:", left);
    require(w->fault == CRASHES || w->failures > 0, "failed calls:", 0);
    bridge_stop(bridge);
    close_engine();
    bridge_free(bridge);
}

static int passes(enum fault fault, uint64_t seed)
{
    int status;

    memset(w, 0, sizeof(*w));
    w->random = seed * UINT64_C(0x9e3779b97f4a7c15);
    w->fault = fault;
    w->is_small = below(4) == 0;
    sim_port_init(&w->sim);
    tempdb_make(&w->db);
    for (int side = LOCAL; side <= REMOTE; side++) {
        w->brokers[side].replay_mode = (enum replay_mode)(
            (side == LOCAL ? seed + seed / REPLAY_MODES : seed) % REPLAY_MODES);
        w->brokers[side].puback_reason = puback_reason;
        w->brokers[side].before_puback = maybe_crash;
        w->brokers[side].ignores_no_local = below(2) == 0;
    }
    do {
        (void)fflush(NULL);
        if (fork() == 0) {
            (void)setenv("CMOCKA_TEST_ABORT", "1", 1);
            live();
            exit(0);
        }
        assert_true(wait(&status) > 0);
    } while (WIFEXITED(status) && WEXITSTATUS(status) == CRASHED);
    tempdb_remove(&w->db);
    if (status != 0)
        (void)fprintf(stderr, "repeat with POSTBAG_SEED=%" PRIu64 "\n", seed);
    return status == 0;
}

/* Runs `few` episodes, or `many` if POSTBAG_PROVE is set. An episode's seed
 * selects how each of the two brokers behaves (enum replay_mode). Any 25
 * consecutive seeds cover all combinations. */
static void run_episodes(enum fault fault, unsigned few, unsigned many)
{
    uint64_t first = test_seed();
    unsigned count = getenv("POSTBAG_PROVE") != NULL ? many : few;
    int failed = 0;

    if (is_traced || getenv("POSTBAG_SEED") != NULL)
        count = 1;
    for (unsigned i = 0; i < count; i++)
        failed += !passes(fault, first + i);
    assert_int_equal(failed, 0);
}

PLAIN_CASE(test_crashes_do_not_break_forwarding)
{
    run_episodes(CRASHES, 16, 1000);
    /* Always run seed 552, as a regression test. In that episode, the bridge
     * publishes several values to a broker, which echoes them back. Later, that
     * broker sends one of the older values again, as a retained message. */
    assert_true(is_traced || passes(CRASHES, 552));
}

PLAIN_CASE(test_failing_sql_statements_do_not_break_forwarding)
{
    run_episodes(STATEMENTS, 25, 200);
}

PLAIN_CASE(test_failing_allocations_do_not_break_forwarding)
{
    run_episodes(ALLOCATIONS, 10, 100);
}

int main(int argc, char **argv)
{
    cmocka_set_test_filter(
        argc > 1 ? argv[1] : "test_crashes_do_not_break_forwarding");
    is_traced = getenv("POSTBAG_TRACE") != NULL;
    w = mmap(NULL, sizeof(*w), PROT_READ | PROT_WRITE,
        MAP_SHARED | MAP_ANONYMOUS, -1, 0);
    return w == MAP_FAILED ? 1 : run_cases();
}
