/* SPDX-License-Identifier: MIT */
/* Tests the send window, which has one slot for each message in flight.  The
 * transport reports each result with a token that identifies the slot.  A token is
 * valid only for one connection. */
#include "sender/window.h"

#include "failing_mem.h"
#include "unit.h"

#define CASE(name) CASE_OF(set_up, tear_down, struct window *w, name)

enum { SIZE = 4 };

static int set_up(void **state)
{
    static struct window w;

    mem_is_out = 0;
    assert_ok(postbag__window_init(&w, SIZE));
    postbag__window_restart(&w, 1);
    *state = &w;
    return 0;
}

static int tear_down(void **state)
{
    postbag__window_free(*state);
    return 0;
}

/* Takes a slot of the window and adds its bytes, as the sender does. */
static struct slot *take_slot(struct window *w, uint32_t bytes, uint32_t *token)
{
    struct slot *s = postbag__window_take(w, token);

    assert_non_null(s);
    s->bytes = bytes;
    s->packet = bytes + 100;
    w->bytes += bytes;
    w->packets += s->packet;
    return s;
}

CASE(test_each_token_identifies_its_slot)
{
    struct slot *slots[SIZE];
    uint32_t tokens[SIZE];

    for (int i = 0; i < SIZE; i++)
        slots[i] = take_slot(w, 1, &tokens[i]);
    for (int i = 0; i < SIZE; i++)
        assert_ptr_equal(postbag__window_of(w, tokens[i]), slots[i]);
}

CASE(test_window_that_is_full_returns_no_slot)
{
    uint32_t token;

    for (int i = 0; i < SIZE; i++)
        (void)take_slot(w, 1, &token);
    assert_null(postbag__window_take(w, &token));
    assert_int_equal(w->used, SIZE);
}

CASE(test_released_slot_is_free_again)
{
    struct slot *first;
    uint32_t token;
    uint32_t other;

    first = take_slot(w, 100, &token);
    (void)take_slot(w, 20, &other);
    postbag__window_give_back(w, first);
    assert_int_equal(w->used, 1);
    assert_int_equal(w->bytes, 20);
    assert_null(postbag__window_of(w, token));
    assert_ptr_equal(postbag__window_take(w, &token), first);
}

CASE(test_token_of_an_older_connection_is_invalid)
{
    uint32_t old[SIZE];
    uint32_t token;

    for (int i = 0; i < SIZE; i++)
        (void)take_slot(w, 1, &old[i]);
    postbag__window_restart(w, 2);
    for (int i = 0; i < SIZE; i++)
        (void)take_slot(w, 1, &token);
    for (int i = 0; i < SIZE; i++)
        assert_null(postbag__window_of(w, old[i]));
}

CASE(test_window_restart_leaves_nothing_in_flight)
{
    uint32_t token;

    (void)take_slot(w, 100, &token);
    postbag__window_restart(w, 2);
    assert_int_equal(w->used, 0);
    assert_int_equal(w->bytes, 0);
    assert_int_equal(w->packets, 0);
}

CASE(test_token_is_valid_with_a_connection_number_above_16_bits)
{
    static const uint32_t generations[] = {0, 0xffff, 0x10000, 0x12345, ~0u};

    for (size_t i = 0; i < COUNT(generations); i++) {
        struct slot *slot;
        uint32_t token;

        postbag__window_restart(w, generations[i]);
        slot = take_slot(w, 1, &token);
        assert_ptr_equal(postbag__window_of(w, token), slot);
    }
}

CASE(test_token_is_invalid_if_its_slot_is_unused_or_does_not_exist)
{
    assert_null(postbag__window_of(w, 1u << 16 | SIZE));
    assert_null(postbag__window_of(w, 1u << 16 | 0xffff));
    /* Slot 0 exists but is not in use. */
    assert_null(postbag__window_of(w, 1u << 16));
}

CASE(test_window_distinguishes_held_rows_from_log_rows)
{
    struct slot *held;
    uint32_t token;

    take_slot(w, 1, &token)->seq = 7;
    assert_false(postbag__window_has_held(w, 7));
    held = take_slot(w, 1, &token);
    held->seq = 7;
    held->is_held = 1;
    assert_true(postbag__window_has_held(w, 7));
    assert_false(postbag__window_has_held(w, 8));
    postbag__window_give_back(w, held);
    assert_false(postbag__window_has_held(w, 7));
}

CASE(test_window_reports_the_oldest_send_still_in_flight)
{
    struct slot *slots[SIZE];
    uint32_t token;

    assert_int_equal(postbag__window_oldest(w), 0);
    for (int i = 0; i < SIZE; i++)
        slots[i] = take_slot(w, 1, &token);
    assert_int_equal(postbag__window_oldest(w), 1);
    postbag__window_give_back(w, slots[1]);
    assert_int_equal(postbag__window_oldest(w), 1);
    postbag__window_give_back(w, slots[0]);
    assert_int_equal(postbag__window_oldest(w), 3);
    /* A new send reuses slot 0. The oldest send in flight must still be number
     * 3. */
    assert_int_equal(take_slot(w, 1, &token)->nth, SIZE + 1);
    assert_int_equal(postbag__window_oldest(w), 3);
    postbag__window_restart(w, 2);
    assert_int_equal(take_slot(w, 1, &token)->nth, 1);
}

CASE_WITH(set_up, tear_down, test_window_init_reports_out_of_memory)
{
    struct window w;

    mem_is_out = 1;
    assert_int_equal(postbag__window_init(&w, SIZE), POSTBAG_ENOMEM);
    postbag__window_free(&w);
}

int main(void)
{
    return run_cases();
}
