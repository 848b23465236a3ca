/* SPDX-License-Identifier: MIT */
/* Tests how the library reads a struct that its caller passes, if the caller was
 * built with an older or a newer header. */
#include "base/abi.h"

#include "unit.h"

struct now {
    size_t struct_size;
    int a;
    const char *b;
};

/* The same struct in a later version, with one more field. */
struct later {
    struct now now;
    int c;
};

PLAIN_CASE(test_struct_of_the_same_version_is_copied)
{
    const struct now from = {sizeof(from), 7, "b"};
    struct now to;

    assert_ok(postbag__adopt(&to, sizeof(to), &from));
    assert_int_equal(to.struct_size, sizeof(to));
    assert_int_equal(to.a, 7);
    assert_string_equal(to.b, "b");
}

PLAIN_CASE(test_fields_missing_from_an_older_struct_are_read_as_zero)
{
    const struct now from = {offsetof(struct now, b), 7, "not looked at"};
    struct now to;

    memset(&to, 0x55, sizeof(to));
    assert_ok(postbag__adopt(&to, sizeof(to), &from));
    assert_int_equal(to.a, 7);
    assert_null(to.b);
    assert_int_equal(to.struct_size, sizeof(to));
}

PLAIN_CASE(
    test_struct_from_a_newer_header_is_accepted_if_its_new_fields_are_zero)
{
    struct later from;
    struct now to;

    memset(&from, 0, sizeof(from));
    from.now = (struct now){sizeof(from), 7, "b"};
    assert_ok(postbag__adopt(&to, sizeof(to), &from));
    assert_int_equal(to.a, 7);
    assert_int_equal(to.struct_size, sizeof(to));
    from.c = 1;
    assert_int_equal(postbag__adopt(&to, sizeof(to), &from), POSTBAG_EVERSION);
}

PLAIN_CASE(test_struct_without_a_valid_size_is_refused)
{
    struct now from = {0, 7, "b"};
    struct now to;

    assert_int_equal(postbag__adopt(&to, sizeof(to), &from), POSTBAG_EVERSION);
    from.struct_size = sizeof(size_t);
    assert_int_equal(postbag__adopt(&to, sizeof(to), &from), POSTBAG_EVERSION);
}

int main(void)
{
    return run_cases();
}
