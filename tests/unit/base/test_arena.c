/* SPDX-License-Identifier: MIT */
/* Tests the arena, which stores the fields of one row in one growing block. */
#include "base/arena.h"

#include "failing_mem.h"
#include "unit.h"

#define CASE(name) CASE_OF(set_up, tear_down, struct arena *a, name)

static int set_up(void **state)
{
    static struct arena a;

    memset(&a, 0, sizeof(a));
    mem_is_out = 0;
    mem_requests = 0;
    *state = &a;
    return 0;
}

static int tear_down(void **state)
{
    postbag__arena_free(*state);
    return 0;
}

CASE(test_bytes_added_to_the_arena_end_with_a_nul)
{
    ptrdiff_t one = postbag__arena_add(a, "one-and-more", 3);
    ptrdiff_t two = postbag__arena_add(a, "two", 3);

    assert_string_equal(postbag__arena_at(a, one), "one");
    assert_string_equal(postbag__arena_at(a, two), "two");
}

CASE(test_arena_distinguishes_null_from_empty)
{
    assert_null(postbag__arena_at(a, postbag__arena_add(a, NULL, 0)));
    assert_string_equal(postbag__arena_at(a, postbag__arena_add(a, "", 0)), "");
}

CASE(test_arena_keeps_its_content_when_it_grows)
{
    static char large[100000];
    ptrdiff_t first = postbag__arena_add(a, "first", 5);
    ptrdiff_t second;

    memset(large, 'x', sizeof(large));
    second = postbag__arena_add(a, large, sizeof(large));
    assert_string_equal(postbag__arena_at(a, first), "first");
    assert_memory_equal(postbag__arena_at(a, second), large, sizeof(large));
    assert_int_equal(postbag__arena_at(a, second)[sizeof(large)], '\0');
}

/* Tries lengths near the size of the arena's block, where the terminating NUL could
 * overflow the block. */
CASE(test_arena_has_room_for_the_nul_at_any_length)
{
    static char text[9000];

    memset(text, 'x', sizeof(text));
    for (size_t len = 4080; len < 4110; len++) {
        ptrdiff_t at;

        postbag__arena_free(a);
        at = postbag__arena_add(a, text, len);
        assert_true(a->used <= a->size);
        assert_int_equal(strlen(postbag__arena_at(a, at)), len);
    }
}

CASE(test_arena_reuses_its_block_after_a_reset)
{
    static const char text[5000];
    unsigned requests;

    assert_int_equal(postbag__arena_add(a, text, sizeof(text)), 0);
    requests = mem_requests;
    for (int i = 0; i < 100; i++) {
        postbag__arena_reset(a);
        assert_int_equal(postbag__arena_add(a, text, sizeof(text)), 0);
    }
    assert_int_equal(mem_requests, requests);
}

CASE(test_arena_refuses_data_after_a_failed_allocation_until_reset)
{
    static const char large[5000];
    ptrdiff_t first = postbag__arena_add(a, "first", 5);

    mem_is_out = 1;
    assert_int_equal(postbag__arena_add(a, large, sizeof(large)), ARENA_NONE);
    mem_is_out = 0;
    assert_int_equal(postbag__arena_add(a, "fits", 4), ARENA_NONE);
    assert_int_equal(a->err, POSTBAG_ENOMEM);
    assert_string_equal(postbag__arena_at(a, first), "first");
    postbag__arena_reset(a);
    assert_int_equal(a->err, POSTBAG_OK);
    assert_int_equal(postbag__arena_add(a, "fits", 4), 0);
}

CASE(test_arena_frees_a_large_block_once_rows_are_small_again)
{
    static const char large[1024 * 1024];

    assert_int_equal(postbag__arena_add(a, large, sizeof(large)), 0);
    postbag__arena_reset(a);
    /* The first reset keeps the large block, because the next row may be large
     * too. */
    assert_true(a->size > sizeof(large));
    assert_int_equal(postbag__arena_add(a, "x", 1), 0);
    postbag__arena_reset(a);
    assert_int_equal(postbag__arena_add(a, "y", 1), 0);
    assert_true(a->size < sizeof(large) / 16);
    assert_string_equal(postbag__arena_at(a, 0), "y");
}

int main(void)
{
    return run_cases();
}
