/* SPDX-License-Identifier: MIT */
/* ctest: full */
/*
 * Tests that good messages get past bad ones, and that a wrong ACL or an outage
 * kills none.  The table crosses the broker's manner of refusing, the cause, the
 * keys, other traffic, and a write that fails at each step.
 *
 * Each cell has READINGS messages on one topic, with the timing that `postbag setup`
 * chooses.  outcome_of() states what arrives, what is dead, and by when.  In every
 * cell, the messages of a key arrive in order.
 */
#include "acl_broker.h"
#include "failing_sql.h"

enum { READINGS = 20, GOOD_FIRST = 5, STEP_S = 5, OTHER_EVERY_S = 20 };

enum cause {
    FORBIDDEN, /* the ACL forbids the topic from the start, until fix_s */
    REVOKED,   /* it does so after GOOD_FIRST messages, as the messages grow */
    OUTAGE,    /* the broker hangs up on every message, until fix_s */
    ONE_BAD,   /* one message after GOOD_FIRST is bad */
    THREE_BAD,
    TWO_LARGE, /* two messages of 5 kB exceed a limit of 4 KiB */
    ONE_HUGE,  /* one message of 20 kB does */
    /* In the last two, the key has no delivered message, as after a purge. */
    FIRST_BAD, /* the topic's first message is bad */
    FIRST_THREE_BAD,
    CAUSES
};

static const struct {
    const char *name;
    int first_bad, bad, bytes;
} causes[CAUSES] = {{"forbidden", 0, 0, 65}, {"revoked", 0, 0, 5000},
    {"outage", 0, 0, 65}, {"one bad", GOOD_FIRST + 1, 1, 65},
    {"three bad", GOOD_FIRST + 1, 3, 65},
    {"two large", GOOD_FIRST + 1, 2, 5000},
    {"one huge", GOOD_FIRST + 1, 1, 20000}, {"first bad", 1, 1, 65},
    {"first three bad", 1, 3, 65}};

struct cell {
    enum manner manner;
    enum cause cause;
    int keys; /* the readings alternate between this many keys, or have none */
    int has_other_topic;
    int fix_s;
    unsigned failing_write; /* the number of the write that fails, or 0 */
    int error;
};

struct expected {
    int waits; /* no good reading arrives, even by by_s */
    int good_dead; /* at most so many good readings are dead, and the others arrive */
    int by_s;
};

static int hangs_up_silently(const struct cell *c)
{
    return c->manner >= HANGS_UP;
}

static struct expected outcome_of(const struct cell *c)
{
    enum { PROBE_S = 330, ATTEMPTS_S = 1200, SEARCH_S = 150 };
    enum { LONG_BACKOFF_S = 128 };
    /* A failed write can cost a backoff, or another connection. */
    int slack_s = c->failing_write != 0 ? PROBE_S : 0;

    /* No message of the topic has been accepted, and none may overtake its key.  So
     * this looks exactly like a forbidden topic. */
    if ((c->cause == FIRST_THREE_BAD && c->keys > 0) ||
        (c->cause == FIRST_BAD && c->keys == 1 &&
            !(hangs_up_silently(c) && c->has_other_topic)))
        return (struct expected){.waits = 1, .by_s = SIZED(PROBE_S, 3600)};
    if (c->cause >= FIRST_BAD)
        slack_s +=
            2 * PROBE_S; /* the topic is blocked until a probe is lucky */
    /* The reverse: the first message looks like a bad one, until the second fails. */
    if (c->cause == FORBIDDEN && hangs_up_silently(c) && c->keys == 1 &&
        c->has_other_topic && c->fix_s < 60)
        return (struct expected){.good_dead = 1, .by_s = PROBE_S + slack_s};
    if (c->cause <= OUTAGE)
        return (struct expected){.by_s = c->fix_s + PROBE_S + slack_s};
    /* Several bad messages without a key can make their topic look forbidden.  Its
     * probe then waits for a long backoff, to spare the other topic's connection. */
    if (c->manner == HANGS_UP_AT_ONCE && c->keys == 0 && c->has_other_topic &&
        causes[c->cause].bad > 1)
        slack_s += LONG_BACKOFF_S;
    /* A bad message that gets a PUBACK uses its twelve attempts. */
    int each_s = c->manner <= REFUSES_HANGS_UP ? ATTEMPTS_S
                 : c->manner == DISCONNECTS    ? SEARCH_S
                                               : SEARCH_S / 5;
    return (struct expected){.by_s = causes[c->cause].bad * each_s + slack_s};
}

/* ---- running a cell ---- */

static int is_begin(const char *sql, const void *caller)
{
    (void)caller;
    return strncmp(sql, "BEGIN", strlen("BEGIN")) == 0;
}

static void put_readings(
    struct bench *b, const struct cell *c, int from, int to)
{
    int first_bad = causes[c->cause].first_bad;
    int last_big =
        c->cause == REVOKED ? READINGS : first_bad + causes[c->cause].bad - 1;

    sql_run(b->w.t.app,
        "INSERT INTO outbox(topic, key, payload) WITH RECURSIVE n(i) AS"
        " (VALUES(%d) UNION ALL SELECT i + 1 FROM n WHERE i < %d)"
        " SELECT 'gw/t', 'k' || (i %% %d), zeroblob(iif(i BETWEEN %d AND %d, "
        "%d, 65))"
        " FROM n",
        from, to, c->keys, GOOD_FIRST + 1, last_big, causes[c->cause].bytes);
}

static void begin_cell(struct bench *b, const struct cell *c)
{
    int is_size = c->cause == TWO_LARGE || c->cause == ONE_HUGE;
    int early = c->cause == REVOKED ? GOOD_FIRST : 0;

    b->r.options.bulk_rate = 100;
    b->r.options.ack_delay_ms = 10000;
    broker.manner = c->manner;
    broker.round_trip_ms = 40;
    broker.max_payload = is_size ? 4096 : 0;
    broker.first_bad = causes[c->cause].first_bad;
    broker.bad_count = causes[c->cause].bad;
    relay_open(&b->r);
    if (early > 0)
        put_readings(b, c, 1, early);
    run_seconds(b, 10);
    if (c->cause <= OUTAGE)
        broker.denied = c->cause == OUTAGE ? "*" : "gw/t";
    put_readings(b, c, early + 1, READINGS);
    counts = is_begin;
    fail_at = c->failing_write;
    fail_with = c->error;
}

static int is_good(int seq)
{
    return seq < broker.first_bad || seq >= broker.first_bad + broker.bad_count;
}

static int arrived(void)
{
    int count = 0;

    for (int seq = 1; seq <= READINGS; seq++)
        count += broker.has[seq];
    return count;
}

static int good_dead(struct bench *b)
{
    int count = 0;

    for (int seq = 1; seq <= READINGS; seq++)
        count += is_good(seq) && sql_get(b->w.t.app,
                                     "SELECT count(*) FROM outbox_held WHERE"
                                     " state = 'dead' AND seq = %d",
                                     seq);
    return count;
}

static int is_in_order(const struct cell *c)
{
    for (int seq = 1; seq <= READINGS && c->keys > 0; seq++)
        for (int later = seq + c->keys; later <= READINGS; later += c->keys)
            if (broker.has[later] && broker.turn[later] < broker.turn[seq])
                return 0;
    return 1;
}

static int is_as_expected(struct bench *b, const struct cell *c)
{
    const struct expected e = outcome_of(c);
    int bad = causes[c->cause].bad;
    int dead = good_dead(b);

    if (e.waits)
        return arrived() == 0 && dead == 0;
    /* With one key, the last reading arrives only after all bad ones are dead. */
    return arrived() + dead == READINGS - bad && dead <= e.good_dead &&
           (c->keys != 1 || total(b, "dead_rows") == bad + dead) &&
           total(b, "dropped") == 0 && is_in_order(c);
}

static int wrong_cells;

/* Returns 1 if the cell has a failing write, and the relay got that far. */
static int run_cell(const struct cell *c)
{
    const struct expected e = outcome_of(c);
    const int good = READINGS - causes[c->cause].bad;
    void *state;
    int seconds = 0;

    assert_int_equal(set_up(&state), 0);
    struct bench *b = state;
    begin_cell(b, c);
    for (; seconds < e.by_s && arrived() < good; seconds += STEP_S) {
        if (seconds >= c->fix_s)
            broker.denied = NULL;
        if (c->has_other_topic && seconds % OTHER_EVERY_S == 0)
            put(b, 1, "'ok', NULL, 0");
        run_seconds(b, STEP_S);
    }
    int has_failed = c->failing_write != 0 && fail_at == 0;
    fail_at = 0;
    if (!is_as_expected(b, c)) {
        wrong_cells++;
        print_message(
            "manner %d, %s until %d s, %d keys, other topic %d, write %u"
            " fails: %d of %d arrived and %d are dead after %d s\n",
            c->manner, causes[c->cause].name, c->fix_s, c->keys,
            c->has_other_topic, c->failing_write, arrived(), good, good_dead(b),
            seconds);
    }
    run_seconds(b, 2);
    assert_int_equal(tear_down(&state), 0);
    return has_failed;
}

/* Only a broker that gives no reason can be mistaken for an outage or a limit. */
static int is_possible(const struct cell *c)
{
    return hangs_up_silently(c) ||
           (c->cause != OUTAGE && c->cause != TWO_LARGE &&
               c->cause != ONE_HUGE);
}

/* Runs the cell for each time at which its cause may end. */
static void run_fixes(struct cell c)
{
    static const int fixes_s[] = {15, 600, 5, 10, 20, 30, 60};
    size_t count = c.cause > OUTAGE ? 1 : SIZED(2, COUNT(fixes_s));

    for (size_t i = 0; i < count; i++) {
        c.fix_s = c.cause <= OUTAGE ? fixes_s[i] : 0;
        (void)run_cell(&c);
    }
}

/* Runs the cell once for each of the relay's first writes, with that write failing. */
static void run_failing_writes(struct cell c)
{
    static const int errors[] = {POSTBAG_EBUSY, POSTBAG_EIO};

    c.fix_s = c.cause <= OUTAGE ? 120 : 0;
    do
        c.error = errors[++c.failing_write % COUNT(errors)];
    while (run_cell(&c) && c.failing_write < SIZED(6, 16));
}

/* A short run has only the manners REFUSES and HANGS_UP.  Bit n of keys_to_skip
 * leaves out the cells with n keys. */
static void cross(void (*run)(struct cell), int first_manner, int keys_to_skip)
{
    struct cell c = {0};

    wrong_cells = 0;
    for (int m = first_manner; m < MANNERS; m += SIZED(HANGS_UP, 1))
        for (int n = 0; n < CAUSES * 3 * 2; n++) {
            c.manner = (enum manner)m;
            c.cause = (enum cause)(n / 6);
            c.keys = n / 2 % 3;
            c.has_other_topic = n % 2;
            if (is_possible(&c) && (keys_to_skip >> c.keys & 1) == 0)
                run(c);
        }
    assert_int_equal(wrong_cells, 0);
}

PLAIN_CASE(test_each_cell)
{
    cross(run_fixes, REFUSES, 0);
}

PLAIN_CASE(test_each_cell_with_a_write_that_fails_at_each_step)
{
    cross(run_failing_writes, SIZED(HANGS_UP, REFUSES), 1 | 4);
}

CASE(test_expired_message_from_plain_sql_is_not_repeated_to_test_its_topic)
{
    broker.poison = 2;
    relay_open(&b->r);
    sql_run(b->w.t.app, "INSERT INTO outbox(topic, key, payload, ttl_ms)"
                        " VALUES ('gw/t', 'k', 'open', 5000)");
    run_seconds(b, 60);
    assert_int_equal(broker.accepted, 1);
    put(b, 2, "'gw/t', 'k', 0");
    run_seconds(b, 600);
    assert_true(broker.refusals > 0);
    assert_int_equal(broker.repeats, 0);
}

int main(void)
{
    return run_cases();
}
