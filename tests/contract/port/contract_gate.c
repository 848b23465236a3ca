/* SPDX-License-Identifier: MIT */
/* Tests the port's threads and gates against the promises of port.h.  A gate is
   a lock that threads get in their order of arrival. */
#include <errno.h>
#include <signal.h>
#include <stdatomic.h>
#include <time.h>

#include "contract_groups.h"
#include "contract_support.h"

#define PLAYERS 4
#define ENTRIES 4000

/* ---- The gate (a first-come, first-served lock), with one thread -------- */

static struct postbag_gate *make(void)
{
    struct postbag_gate *g = NULL;

    assert_int_equal(port->gate_new(port->ctx, &g), POSTBAG_OK);
    assert_non_null(g);
    return g;
}

static int enter(struct postbag_gate *g, int64_t until_us)
{
    return port->gate_enter(port->ctx, g, until_us);
}

static void leave(struct postbag_gate *g)
{
    port->gate_leave(port->ctx, g);
}

static void drop(struct postbag_gate *g)
{
    port->gate_free(port->ctx, g);
}

PLAIN_CASE(test_free_lock_is_acquired_even_if_the_deadline_has_passed)
{
    struct postbag_gate *g = make();

    assert_int_equal(enter(g, in_ms(PATIENCE_MS)), POSTBAG_OK);
    leave(g);
    assert_int_equal(enter(g, 0), POSTBAG_OK);
    leave(g);
    assert_int_equal(enter(g, INT64_MIN), POSTBAG_OK);
    leave(g);
    drop(g);
}

PLAIN_CASE(test_wait_for_a_held_lock_returns_ebusy_only_at_the_deadline)
{
    struct postbag_gate *g = make();
    int64_t until_us;

    assert_int_equal(enter(g, 0), POSTBAG_OK);
    assert_int_equal(enter(g, 0), POSTBAG_EBUSY);
    until_us = now_us() + 15300;
    assert_int_equal(enter(g, until_us), POSTBAG_EBUSY);
    assert_true(now_us() >= until_us);
    leave(g);
    assert_int_equal(enter(g, 0), POSTBAG_OK);
    leave(g);
    drop(g);
}

PLAIN_CASE(test_thread_that_waits_for_the_lock_does_not_spin)
{
    struct postbag_gate *g = make();
    clock_t from = clock();

    assert_int_equal(enter(g, 0), POSTBAG_OK);
    assert_int_equal(enter(g, in_ms(200)), POSTBAG_EBUSY);
    assert_true(clock() - from < CLOCKS_PER_SEC / 10);
    leave(g);
    drop(g);
}

/* ---- The gate (a first-come, first-served lock), with many threads ------ */

struct match {
    struct postbag_gate *gate;
    atomic_uint ready;
    /* A thread must hold the lock `gate` to use the following fields. */
    unsigned entries;
    unsigned repeats; /* how often a thread got the gate twice in a row */
    unsigned by[PLAYERS];
    unsigned last;
};

struct player {
    struct match *match;
    unsigned number;
    int64_t patience_us; /* timeout for entering the gate, or 0 for none */
    unsigned gave_up;
};

/* Spins for 20 us.  The caller holds the gate (a lock) meanwhile, so other
   threads have time to queue up for it. */
static void hold_a_little(void)
{
    int64_t until_us = now_us() + 20;

    while (now_us() < until_us)
        ;
}

static void record(struct match *m, unsigned number)
{
    m->entries++;
    m->by[number]++;
    m->repeats += m->last == number;
    m->last = number;
}

static void play(void *arg)
{
    struct player *p = arg;
    struct match *m = p->match;
    bool over = false;

    atomic_fetch_add(&m->ready, 1);
    while (!over) {
        int64_t until_us =
            p->patience_us ? now_us() + p->patience_us : INT64_MAX;

        if (enter(m->gate, until_us) != POSTBAG_OK) {
            p->gave_up++;
            continue;
        }
        record(m, p->number);
        hold_a_little();
        over = m->entries >= ENTRIES;
        leave(m->gate);
    }
}

/* Runs one thread per player, and lets the threads compete for the lock m->gate. To
   make them start together, this function holds the lock until all of them are
   running. */
static void play_match(struct match *m, struct player players[PLAYERS])
{
    struct postbag_thread *threads[PLAYERS];
    int64_t until_us = in_ms(PATIENCE_MS);
    unsigned i;

    m->gate = make();
    m->last = PLAYERS;
    assert_int_equal(enter(m->gate, 0), POSTBAG_OK);
    for (i = 0; i < PLAYERS; i++) {
        players[i].match = m;
        players[i].number = i;
        threads[i] = start(play, &players[i]);
    }
    while (atomic_load(&m->ready) < PLAYERS)
        assert_true(now_us() < until_us);
    leave(m->gate);
    for (i = 0; i < PLAYERS; i++)
        join(threads[i]);
    drop(m->gate);
}

/*
 * Checks that every entry into the gate (a lock) was counted. If two threads had
 * held the lock at once, the counts could be wrong, and ThreadSanitizer would
 * report a race.
 *
 * The total is ENTRIES + PLAYERS - 1. One thread stops at entry number ENTRIES, and
 * each other thread enters once more before it sees that the match is over.
 */
static void expect_all_counted(const struct match *m)
{
    unsigned sum = 0;
    unsigned i;

    for (i = 0; i < PLAYERS; i++)
        sum += m->by[i];
    assert_int_equal(m->entries, ENTRIES + PLAYERS - 1);
    assert_int_equal(sum, m->entries);
}

/* The gate is a lock with a FIFO queue, so a thread should rarely get it twice in a
   row. m.repeats counts how often that happens.  The test allows some repeats,
   because the other threads may be preempted before they join the queue.  With a
   plain mutex, nearly all entries would be repeats. */
PLAIN_CASE(test_lock_is_exclusive_and_fair_under_contention)
{
    struct match m = {0};
    struct player players[PLAYERS] = {0};
    unsigned i;

    need_threads();
    play_match(&m, players);
    expect_all_counted(&m);
    assert_true(m.repeats < ENTRIES / 4);
    for (i = 0; i < PLAYERS; i++)
        assert_true(m.by[i] > ENTRIES / PLAYERS / 4);
}

/* Four threads compete for the gate, a FIFO lock.  Two have short timeouts, so
   they keep leaving the queue at any position and joining it again.  The other
   two must still get the lock. */
PLAIN_CASE(test_waiting_threads_get_the_lock_while_other_waiters_time_out)
{
    struct match m = {0};
    struct player players[PLAYERS] = {
        {.patience_us = 7}, {0}, {.patience_us = 45}, {0}};

    need_threads();
    play_match(&m, players);
    expect_all_counted(&m);
    assert_true(players[0].gave_up > 0);
    assert_int_equal(players[1].gave_up + players[3].gave_up, 0);
    assert_true(m.by[1] > ENTRIES / PLAYERS / 4);
    assert_true(m.by[3] > ENTRIES / PLAYERS / 4);
}

static void leave_for_holder(void *arg)
{
    leave(arg);
}

PLAIN_CASE(test_lock_can_be_released_by_another_thread)
{
    struct postbag_gate *g = make();
    struct postbag_thread *t;

    need_threads();
    assert_int_equal(enter(g, 0), POSTBAG_OK);
    t = start(leave_for_holder, g);
    assert_int_equal(enter(g, in_ms(PATIENCE_MS)), POSTBAG_OK);
    join(t);
    leave(g);
    drop(g);
}

/* ---- Threads ------------------------------------------------------------ */

struct seen {
    int runs;
    sigset_t mask;
};

static void look(void *arg)
{
    struct seen *s = arg;

    s->runs++;
    (void)pthread_sigmask(SIG_BLOCK, NULL, &s->mask);
}

PLAIN_CASE(test_started_thread_runs_its_function_once)
{
    struct seen s = {0};
    struct postbag_thread *t;
    int niceness;

    need_threads();
    for (niceness = 0; niceness <= 19; niceness++) {
        assert_int_equal(
            port->thread_start(port->ctx, &t, "test", niceness, look, &s),
            POSTBAG_OK);
        join(t);
        assert_int_equal(s.runs, niceness + 1);
    }
}

PLAIN_CASE(test_started_thread_has_all_signals_blocked)
{
    /* Signal 62 is the highest one tested. MIPS has 127 signals, but qemu supports
       none above 62. */
    const int signals[] = {SIGHUP, SIGINT, SIGQUIT, SIGTERM, SIGUSR1, SIGUSR2,
        SIGCHLD, SIGALRM, SIGPIPE, SIGWINCH, SIGRTMIN, 62};
    struct seen s = {0};
    sigset_t before;
    sigset_t after;
    size_t i;

    need_threads();
    (void)pthread_sigmask(SIG_BLOCK, NULL, &before);
    join(start(look, &s));
    (void)pthread_sigmask(SIG_BLOCK, NULL, &after);
    for (i = 0; i < sizeof(signals) / sizeof(signals[0]); i++) {
        assert_int_equal(sigismember(&s.mask, signals[i]), 1);
        assert_int_equal(
            sigismember(&after, signals[i]), sigismember(&before, signals[i]));
    }
}

int run_gate_contract(void)
{
    return run_case_group("port: gate and threads", NULL, NULL);
}
