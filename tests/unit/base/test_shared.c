/* SPDX-License-Identifier: MIT */
/*
 * Tests two things that an engine's threads share:
 * - The highest durable seq, which is the highest one known to be on disk. Only its
 *   low 32 bits are stored.
 * - The gate, a mutex that writers take in turn.
 */
#include "base/shared.h"

#include "sim_port.h"
#include "unit.h"

PLAIN_CASE(test_all_seqs_up_to_the_last_synced_one_are_durable)
{
    static const int64_t marks[] = {1, 1000, INT64_C(0x7fffffff),
        INT64_C(0x80000000), INT64_C(0xfffffffe), INT64_C(0xffffffff),
        INT64_C(0x100000000), INT64_C(0x100000001), INT64_C(0x17fffffff),
        INT64_C(0x7fffffffffffffff)};

    for (size_t i = 0; i < COUNT(marks); i++) {
        struct shared s = {.port = NULL};

        /* Start just below the seq under test. A jump from 0 could be too far:
         * s.durable stores only 32 bits of the seq, so it can advance only by less
         * than 2^31 at a time. */
        atomic_init(&s.durable, (unsigned)(marks[i] - 5) & 0xffffffffu);
        postbag__note_durable(&s, marks[i]);
        assert_true(postbag__is_durable(&s, marks[i] - 1000));
        assert_true(postbag__is_durable(&s, marks[i]));
        if (marks[i] == INT64_MAX)
            continue;
        assert_false(postbag__is_durable(&s, marks[i] + 1));
        assert_false(postbag__is_durable(&s, marks[i] + 1000));
    }
}

PLAIN_CASE(test_highest_durable_seq_never_goes_back)
{
    struct shared s = {.port = NULL};

    postbag__note_durable(&s, 100);
    postbag__note_durable(&s, 90);
    assert_true(postbag__is_durable(&s, 100));
    assert_false(postbag__is_durable(&s, 101));
}

PLAIN_CASE(test_highest_durable_seq_advances_across_the_32_bit_wrap)
{
    struct shared s = {.port = NULL};
    int64_t seq = INT64_C(0xfffffff0);

    atomic_init(&s.durable, (unsigned)seq);
    for (int i = 0; i < 100; i++) {
        seq++;
        assert_false(postbag__is_durable(&s, seq));
        postbag__note_durable(&s, seq);
        assert_true(postbag__is_durable(&s, seq));
    }
    /* A late report of a seq from before the 32-bit wrap must not lower the highest
     * durable seq. */
    postbag__note_durable(&s, INT64_C(0xfffffff5));
    assert_true(postbag__is_durable(&s, seq));
}

PLAIN_CASE(test_no_seq_is_durable_at_first)
{
    struct shared s = {.port = NULL};

    assert_false(postbag__is_durable(&s, 1));
}

/* ---- the gate: the mutex that writers take in turn ---- */

PLAIN_CASE(test_writer_mutex_admits_one_holder_at_a_time)
{
    struct sim_port sim;
    struct shared s = {.port = &sim.port};

    sim_port_init(&sim);
    assert_ok(sim.port.gate_new(&sim, &s.gate));
    assert_ok(postbag__gate_enter(&s, 10));
    assert_int_equal(postbag__gate_enter(&s, 10), POSTBAG_EBUSY);
    postbag__gate_leave(&s);
    assert_ok(postbag__gate_enter(&s, 10));
    postbag__gate_leave(&s);
    sim.port.gate_free(&sim, s.gate);
}

static int64_t asked_until_us;

static int enter(void *ctx, struct postbag_gate *g, int64_t until_us)
{
    (void)ctx;
    (void)g;
    asked_until_us = until_us;
    return POSTBAG_OK;
}

PLAIN_CASE(test_writer_mutex_timeout_uses_the_monotonic_clock)
{
    int no_gate;
    struct sim_port sim;
    struct shared s = {.port = &sim.port, .gate = (void *)&no_gate};

    sim_port_init(&sim);
    sim.port.gate_enter = enter;
    assert_ok(postbag__gate_enter(&s, UINT32_MAX));
    assert_int_equal(asked_until_us, sim.mono_us + (int64_t)UINT32_MAX * 1000);
}

PLAIN_CASE(test_lock_and_unlock_succeed_if_there_is_no_writer_mutex)
{
    struct shared s = {.port = NULL};

    assert_ok(postbag__gate_enter(NULL, 10));
    postbag__gate_leave(NULL);
    assert_ok(postbag__gate_enter(&s, 10));
    postbag__gate_leave(&s);
}

int main(void)
{
    return run_cases();
}
