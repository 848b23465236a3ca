/* SPDX-License-Identifier: MIT */
/* ctest: quick gate asan */
/*
 * Tests one lane's ring buffer: first some hand-written cases, then many random
 * operations that are compared with a plain array. TEST_SEED=n repeats a run.
 */
#include "outbox/lane.h"

#include <stdlib.h>
#include <time.h>

#include "failing_mem.h"
#include "seed.h"
#include "unit.h"

#define CASE(name) CASE_OF(set_up, tear_down, struct lane *l, name)

/* The size of the lane's ring buffer is deliberately not a power of two. */
enum { SIZE = 7 };

static int set_up(void **state)
{
    static struct lane l;

    mem_is_out = 0;
    assert_ok(postbag__lane_init(&l, SIZE));
    postbag__lane_restart(&l, 100, 120);
    *state = &l;
    return 0;
}

static int tear_down(void **state)
{
    postbag__lane_free(*state);
    return 0;
}

static void settle(struct lane *l, int64_t seq)
{
    postbag__lane_settle(l, postbag__lane_find(l, seq), OUTCOME_DELIVERED);
}

CASE(test_lane_starts_at_the_saved_cursor)
{
    assert_int_equal(l->acked, 100);
    assert_int_equal(l->saved, 100);
    assert_int_equal(l->scanned, 100);
    assert_int_equal(l->sent_hi, 120);
    assert_int_equal(l->count, 0);
}

CASE(test_cursor_waits_for_the_oldest_unsettled_row)
{
    for (int64_t seq = 101; seq <= 103; seq++)
        (void)postbag__lane_push(l, seq, 10, 0);
    settle(l, 103);
    settle(l, 102);
    assert_int_equal(l->acked, 100);
    settle(l, 101);
    assert_int_equal(l->acked, 103);
    assert_int_equal(l->count, 0);
}

CASE(test_cursor_of_an_empty_lane_advances_past_the_rows_of_other_lanes)
{
    postbag__lane_scanned_to(l, 150);
    assert_int_equal(l->acked, 150);
    (void)postbag__lane_push(l, 151, 10, 0);
    postbag__lane_scanned_to(l, 180);
    assert_int_equal(l->acked, 150);
    settle(l, 151);
    assert_int_equal(l->acked, 180);
}

CASE(test_scan_position_never_moves_backwards)
{
    postbag__lane_scanned_to(l, 150);
    postbag__lane_scanned_to(l, 140);
    assert_int_equal(l->scanned, 150);
    assert_int_equal(l->acked, 150);
}

CASE(test_settled_rows_are_counted_by_their_outcome)
{
    static const enum outcome outcomes[] = {
        OUTCOME_DELIVERED, OUTCOME_PASSED, OUTCOME_HELD, OUTCOME_DELIVERED};

    for (size_t i = 0; i < COUNT(outcomes); i++)
        postbag__lane_settle(
            l, postbag__lane_push(l, 101 + (int64_t)i, 10, 0), outcomes[i]);
    assert_int_equal(l->gain.rows, 4);
    assert_int_equal(l->gain.bytes, 40);
    assert_int_equal(l->gain.delivered, 2);
    assert_int_equal(l->gain.passed, 1);
}

/* The lane's field `gain` collects the ledger changes that are not yet saved. Each
 * run of consecutive coalesced rows is stored as one range of seqs in
 * gain.replaced. When that array is full, later runs extend its last range. */
CASE(test_each_run_of_coalesced_rows_is_recorded_as_its_own_range)
{
    enum { LAST = POSTBAG__LANE_RANGES - 1 };
    const struct lost *ranges = l->gain.replaced;

    for (int64_t seq = 101; seq <= 100 + 3 * (LAST + 4); seq++)
        postbag__lane_settle(l, postbag__lane_push(l, seq, 10, 0),
            seq % 3 == 0 ? OUTCOME_DELIVERED : OUTCOME_REPLACED);
    assert_int_equal(ranges[0].lo, 101);
    assert_int_equal(ranges[0].hi, 101);
    assert_int_equal(ranges[1].lo, 103);
    assert_int_equal(ranges[1].hi, 104);
    assert_int_equal(ranges[1].n, 2);
    assert_int_equal(ranges[1].bytes, 20);
    assert_int_equal(ranges[LAST].lo, 100 + 3 * LAST);
    assert_int_equal(ranges[LAST].hi, 100 + 3 * (LAST + 4));
    assert_int_equal(l->gain.delivered, LAST + 4);
    assert_int_equal(l->gain.dropped, 2 * (LAST + 4));
}

CASE(test_settled_row_is_not_counted_until_the_cursor_passes_it)
{
    (void)postbag__lane_push(l, 101, 10, 0);
    (void)postbag__lane_push(l, 102, 10, 0);
    settle(l, 102);
    assert_int_equal(l->gain.rows, 0);
}

CASE(test_releasing_a_lane_makes_its_rows_in_flight_ready_again)
{
    for (int64_t seq = 101; seq <= 103; seq++)
        postbag__lane_push(l, seq, 10, 0)->state = ENTRY_FLYING;
    (void)postbag__lane_push(l, 104, 10, 0);
    settle(l, 102);
    postbag__lane_release(l);
    assert_int_equal(postbag__lane_find(l, 101)->state, ENTRY_READY);
    assert_int_equal(postbag__lane_find(l, 102)->state, ENTRY_SETTLED);
    assert_int_equal(postbag__lane_find(l, 103)->state, ENTRY_READY);
    assert_int_equal(postbag__lane_find(l, 104)->state, ENTRY_READY);
}

CASE(test_lane_restart_discards_its_rows_and_unsaved_counts)
{
    (void)postbag__lane_push(l, 101, 10, 0);
    settle(l, 101);
    (void)postbag__lane_push(l, 102, 10, 0);
    postbag__lane_restart(l, 100, 130);
    assert_int_equal(l->acked, 100);
    assert_int_equal(l->sent_hi, 130);
    assert_int_equal(l->gain.rows, 0);
    assert_null(postbag__lane_find(l, 102));
}

CASE_WITH(set_up, tear_down, test_lane_init_reports_out_of_memory)
{
    struct lane l;

    mem_is_out = 1;
    assert_int_equal(postbag__lane_init(&l, SIZE), POSTBAG_ENOMEM);
    postbag__lane_free(&l);
}

/* ---- comparing the lane with a plain array ---- */

/* A plain array that the lane's ring buffer is compared with. It keeps every
 * row that was pushed since the lane's restart. The rows before index `first`
 * have left the ring buffer. */
struct model {
    struct entry rows[4096];
    size_t first, count;
    int64_t acked, scanned;
    struct lane_gain gain;
};

static uint64_t random_state;

static uint32_t below(uint32_t n)
{
    random_state = random_state * 6364136223846793005u + 1442695040888963407u;
    return (uint32_t)(random_state >> 33) % n;
}

static void model_restart(struct model *m, int64_t acked)
{
    memset(m, 0, sizeof(*m));
    m->acked = acked;
    m->scanned = acked;
}

static void model_advance(struct model *m)
{
    for (; m->first < m->count; m->first++) {
        const struct entry *e = &m->rows[m->first];

        if (e->state != ENTRY_SETTLED)
            return;
        m->acked = e->seq;
        m->gain.rows++;
        m->gain.bytes += e->bytes;
        m->gain.delivered += e->outcome == OUTCOME_DELIVERED;
        m->gain.passed += e->outcome == OUTCOME_PASSED;
    }
    m->acked = m->scanned;
}

static void push(struct lane *l, struct model *m)
{
    struct entry *e = &m->rows[m->count++];

    m->scanned += 1 + below(3);
    e->seq = m->scanned;
    e->bytes = below(1000);
    e->key = (uint16_t)below(5);
    (void)postbag__lane_push(l, e->seq, e->bytes, e->key);
}

static void settle_one(struct lane *l, struct model *m)
{
    size_t i = m->first + below((uint32_t)(m->count - m->first));
    enum outcome outcome = (enum outcome)below(3);

    if (m->rows[i].state == ENTRY_SETTLED)
        return;
    m->rows[i].state = ENTRY_SETTLED;
    m->rows[i].outcome = (unsigned)outcome & 7u;
    model_advance(m);
    postbag__lane_settle(l, postbag__lane_find(l, m->rows[i].seq), outcome);
}

static void send_one(struct lane *l, struct model *m)
{
    size_t i = m->first + below((uint32_t)(m->count - m->first));

    if (m->rows[i].state != ENTRY_READY)
        return;
    m->rows[i].state = ENTRY_FLYING;
    postbag__lane_find(l, m->rows[i].seq)->state = ENTRY_FLYING;
}

static void release(struct lane *l, struct model *m)
{
    for (size_t i = m->first; i < m->count; i++)
        if (m->rows[i].state == ENTRY_FLYING)
            m->rows[i].state = ENTRY_READY;
    postbag__lane_release(l);
}

static void scan(struct lane *l, struct model *m)
{
    m->scanned += below(3);
    model_advance(m);
    postbag__lane_scanned_to(l, m->scanned);
}

static void compare(struct lane *l, const struct model *m)
{
    assert_int_equal(l->count, m->count - m->first);
    assert_int_equal(l->acked, m->acked);
    assert_int_equal(l->scanned, m->scanned);
    assert_memory_equal(&l->gain, &m->gain, sizeof(l->gain));
    for (uint32_t i = 0; i < l->count; i++) {
        const struct entry *e = postbag__lane_at(l, i);
        const struct entry *should = &m->rows[m->first + i];

        assert_int_equal(e->seq, should->seq);
        assert_int_equal(e->bytes, should->bytes);
        assert_int_equal(e->key, should->key);
        assert_int_equal(e->state, should->state);
        assert_ptr_equal(postbag__lane_find(l, e->seq), e);
    }
    assert_null(postbag__lane_find(l, m->acked));
    assert_null(postbag__lane_find(l, m->scanned + 1));
}

static void operate(struct lane *l, struct model *m)
{
    int is_empty = m->first == m->count;

    switch (below(8)) {
    case 0:
    case 1:
    case 2:
        if (!postbag__lane_is_full(l))
            push(l, m);
        break;
    case 3:
    case 4:
        if (!is_empty)
            settle_one(l, m);
        break;
    case 5:
        if (!is_empty)
            send_one(l, m);
        break;
    case 6:
        scan(l, m);
        break;
    default:
        release(l, m);
        break;
    }
}

CASE(test_lane_matches_an_array_model_in_random_operations)
{
    static struct model m;

    random_state = test_seed();
    for (int round = 0; round < SIZED(10, 100); round++) {
        int64_t acked = below(1000);

        model_restart(&m, acked);
        postbag__lane_restart(l, acked, acked);
        while (m.count < COUNT(m.rows)) {
            operate(l, &m);
            compare(l, &m);
        }
    }
}

CASE(test_oldest_row_counts_as_overtaken_once_a_later_row_is_delivered)
{
    postbag__lane_restart(l, 0, 0);
    assert_null(postbag__lane_overtaken(l));
    for (int64_t seq = 1; seq <= 3; seq++)
        (void)postbag__lane_push(l, seq, 1, 0);
    assert_null(postbag__lane_overtaken(l));
    postbag__lane_settle(l, postbag__lane_find(l, 3), OUTCOME_HELD);
    /* Row 3 is held, not delivered, so it has not overtaken row 1. */
    assert_null(postbag__lane_overtaken(l));
    settle(l, 2);
    assert_ptr_equal(postbag__lane_overtaken(l), postbag__lane_find(l, 1));
    settle(l, 1);
    assert_null(postbag__lane_overtaken(l));
}

CASE(test_lane_reports_whether_a_key_has_a_later_unsettled_row)
{
    postbag__lane_restart(l, 0, 0);
    for (int64_t seq = 1; seq <= 5; seq++)
        (void)postbag__lane_push(l, seq, 1, seq == 3 || seq == 5 ? 0 : 7);
    assert_int_equal(
        postbag__lane_has_follower(l, postbag__lane_find(l, 2)), 1);
    assert_int_equal(
        postbag__lane_has_follower(l, postbag__lane_find(l, 3)), 0);
    settle(l, 4);
    assert_int_equal(
        postbag__lane_has_follower(l, postbag__lane_find(l, 2)), 0);
}

CASE(test_lane_reports_whether_a_key_has_an_older_unsettled_row)
{
    postbag__lane_restart(l, 100, 0);
    (void)postbag__lane_push(l, 101, 10, 5);
    (void)postbag__lane_push(l, 102, 10, 7);
    (void)postbag__lane_push(l, 103, 10, 7);
    assert_int_equal(postbag__lane_has_older(l, 0), 0);
    assert_int_equal(postbag__lane_has_older(l, 1), 0);
    assert_int_equal(postbag__lane_has_older(l, 2), 1);
    postbag__lane_settle(l, postbag__lane_at(l, 1), OUTCOME_DELIVERED);
    assert_int_equal(postbag__lane_has_older(l, 2), 0);
}

/* The lane collects dropped rows in ranges, which it later saves as entries of
 * outbox_lost. An entry has only one reason. */
CASE(test_damaged_and_expired_rows_do_not_share_a_range_of_lost_rows)
{
    for (int64_t seq = 101; seq <= 103; seq++)
        (void)postbag__lane_push(l, seq, 10, 0);
    assert_int_equal(
        postbag__lane_can_drop(l, postbag__lane_at(l, 1), OUTCOME_DAMAGED), 0);
    postbag__lane_settle(l, postbag__lane_at(l, 0), OUTCOME_DAMAGED);
    postbag__lane_settle(l, postbag__lane_at(l, 0), OUTCOME_DAMAGED);
    postbag__lane_settle(l, postbag__lane_at(l, 0), OUTCOME_EXPIRED);
    assert_int_equal(l->gain.dropped, 3);
    assert_int_equal(l->gain.lost_count, 2);
    assert_int_equal(l->gain.lost[0].n, 2);
    assert_int_equal(l->gain.lost_as[0], OUTCOME_DAMAGED);
    assert_int_equal(l->gain.lost[1].lo, 103);
    assert_int_equal(l->gain.lost_as[1], OUTCOME_EXPIRED);
}

CASE(test_lane_without_a_free_range_can_only_extend_its_last_one)
{
    int64_t seq = 100;

    for (int i = 0; i < POSTBAG__LOST_RANGES; i++) {
        struct entry *e = postbag__lane_push(l, seq += 2, 10, 0);

        assert_int_equal(postbag__lane_can_drop(l, e, OUTCOME_EXPIRED), 1);
        postbag__lane_settle(l, e, OUTCOME_EXPIRED);
    }
    struct entry *next = postbag__lane_push(l, seq + 1, 10, 0);

    assert_int_equal(postbag__lane_can_drop(l, next, OUTCOME_EXPIRED), 1);
    assert_int_equal(postbag__lane_can_drop(l, next, OUTCOME_DAMAGED), -1);
}

int main(void)
{
    return run_cases();
}
