/* SPDX-License-Identifier: MIT */
#include "base/state_path.h"
#include "cases.h"

#include <stddef.h>
#include <stdint.h>

PLAIN_CASE(test_state_file_name_contains_the_hash_of_the_database_path)
{
    char out[64];

    /* The file name has the 64-bit FNV-1a hash of the database path.  The hash of
     * "a" is a published test vector. */
    assert_int_equal(
        postbag__state_path("/run/postbag", "a", "main", out, sizeof(out)),
        POSTBAG_OK);
    assert_string_equal(out, "/run/postbag/af63dc4c8601ec8c-main.state");
}

PLAIN_CASE(test_unsafe_characters_in_the_destination_name_are_replaced)
{
    char out[64];

    assert_int_equal(
        postbag__state_path("/r x", "", "../A b\n", out, sizeof(out)),
        POSTBAG_OK);
    assert_string_equal(out, "/r x/cbf29ce484222325-.._A_b_.state");
}

PLAIN_CASE(test_buffer_that_is_too_small_for_the_state_file_path_is_refused)
{
    char out[64];
    const size_t need = sizeof("/r/cbf29ce484222325-main.state");

    assert_int_equal(
        postbag__state_path("/r", "", "main", out, need), POSTBAG_OK);
    assert_int_equal(
        postbag__state_path("/r", "", "main", out, need - 1), POSTBAG_ETOOBIG);
}

PLAIN_CASE(
    test_file_name_keeps_only_the_safe_characters_of_the_destination_name)
{
    char out[64];

    assert_int_equal(
        postbag__state_path("/r", "", "az`{AZ@[09/:_.-,", out, sizeof(out)),
        POSTBAG_OK);
    assert_string_equal(out, "/r/cbf29ce484222325-az__AZ__09___.-_.state");
}

int main(void)
{
    return run_cases();
}
