/* SPDX-License-Identifier: MIT */
/* Tests the allocation helpers. */
#include "base/mem.h"

#include "unit.h"

PLAIN_CASE(test_allocated_memory_is_zeroed_even_if_the_block_is_reused)
{
    for (int i = 0; i < 100; i++) {
        unsigned char *block = postbag__alloc(64);

        assert_non_null(block);
        for (size_t k = 0; k < 64; k++)
            assert_int_equal(block[k], 0);
        memset(block, 0xff, 64);
        postbag__free(block);
    }
}

PLAIN_CASE(test_resize_keeps_the_content)
{
    char *block = postbag__resize(NULL, 4);

    assert_non_null(block);
    memcpy(block, "abc", 4);
    block = postbag__resize(block, 100000);
    assert_non_null(block);
    assert_string_equal(block, "abc");
    postbag__free(block);
}

PLAIN_CASE(test_copied_string_is_independent_of_the_original)
{
    char text[] = "text";
    char *copy = postbag__copy(text);

    assert_non_null(copy);
    text[0] = 'n';
    assert_string_equal(copy, "text");
    postbag__free(copy);
}

PLAIN_CASE(test_copying_a_null_string_returns_null)
{
    assert_null(postbag__copy(NULL));
}

int main(void)
{
    return run_cases();
}
