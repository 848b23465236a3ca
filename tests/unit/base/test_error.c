/* SPDX-License-Identifier: MIT */
/* Tests error codes, their names and texts, and how a struct postbag_fault is
 * filled in. */
#include "base/error.h"

#include "unit.h"

static const int codes[] = {
#define CODE(name, value, text) POSTBAG_##name,
    POSTBAG_ERROR_MAP(CODE)
#undef CODE
};

/* Programs that were compiled against older releases rely on these values. */
PLAIN_CASE(test_error_codes_keep_their_values)
{
    static const struct {
        int code;
        const char *name;
    } all[] = {
        {0, "OK"},
        {-101, "EINVAL"},
        {-102, "ENOTXN"},
        {-103, "ESTATE"},
        {-104, "EVERSION"},
        {-105, "ENOTFOUND"},
        {-106, "ETOOBIG"},
        {-201, "EBUSY"},
        {-202, "EAGAIN"},
        {-203, "EFULL"},
        {-204, "EFENCED"},
        {-301, "EIO"},
        {-302, "ENOSPC"},
        {-303, "ENOMEM"},
        {-304, "ESTORAGE"},
        {-401, "ELINK"},
        {-402, "EREFUSED"},
        {-403, "EPROTO"},
        {-901, "ECORRUPT"},
        {-902, "ESCHEMA"},
        {-903, "ESQLITE"},
    };

    for (size_t i = 0; i < COUNT(all); i++)
        assert_string_equal(postbag_error_name(all[i].code), all[i].name);
    assert_int_equal(COUNT(all), COUNT(codes) + 1);
}

PLAIN_CASE(test_each_error_code_has_a_text_of_its_own)
{
    for (size_t i = 0; i < COUNT(codes); i++) {
        const char *text = postbag_error_text(codes[i]);

        assert_string_not_equal(text, postbag_error_text(1));
        for (size_t k = 0; k < i; k++)
            assert_string_not_equal(text, postbag_error_text(codes[k]));
    }
}

PLAIN_CASE(test_unknown_error_code_gets_a_placeholder_name_and_text)
{
    assert_string_equal(postbag_error_name(-999), "?");
    assert_string_equal(postbag_error_text(-999), "unknown error");
    assert_string_equal(postbag_error_text(0), "no error");
}

PLAIN_CASE(test_version_string_matches_the_version_macros)
{
    char parts[32];

    (void)snprintf(parts, sizeof(parts), "%d.%d.%d", POSTBAG_VERSION_MAJOR,
        POSTBAG_VERSION_MINOR, POSTBAG_VERSION_PATCH);
    assert_string_equal(postbag_version(), parts);
}

PLAIN_CASE(test_reporting_an_error_fills_the_fault_and_returns_the_code)
{
    struct postbag_fault why = {.cause = 7};

    assert_int_equal(
        postbag__fail(&why, POSTBAG_EINVAL, "option %s", "dest"), -101);
    assert_int_equal(why.code, POSTBAG_EINVAL);
    assert_int_equal(why.cause, 0);
    assert_string_equal(why.text, "option dest");
}

PLAIN_CASE(test_error_text_that_is_too_long_is_cut)
{
    char longer[300];
    struct postbag_fault why;

    memset(longer, 'x', sizeof(longer) - 1);
    longer[sizeof(longer) - 1] = '\0';
    (void)postbag__fail(&why, POSTBAG_EIO, "%s", longer);
    assert_int_equal(strlen(why.text), sizeof(why.text) - 1);
}

PLAIN_CASE(test_reporting_an_error_to_a_null_fault_returns_the_code)
{
    assert_int_equal(postbag__fail(NULL, POSTBAG_EBUSY, "busy"), POSTBAG_EBUSY);
}

PLAIN_CASE(test_propagating_an_error_copies_every_field_of_the_fault)
{
    const struct postbag_fault from = {
        .code = POSTBAG_EIO, .cause = 778, .text = "disk"};
    struct postbag_fault to = {0};

    assert_int_equal(postbag__pass(&to, &from), POSTBAG_EIO);
    assert_memory_equal(&to, &from, sizeof(to));
    assert_int_equal(postbag__pass(NULL, &from), POSTBAG_EIO);
}

PLAIN_CASE(test_worst_of_several_errors_is_kept_with_its_text)
{
    struct postbag_fault last = {0};
    struct worst w = {.last = &last};

    postbag__worst_note(&w, 1);
    assert_int_equal(postbag__worst(&w), POSTBAG_OK);
    postbag__worst_note(&w, postbag__fail(&last, POSTBAG_EBUSY, "locked"));
    postbag__worst_note(&w, postbag__fail(&last, POSTBAG_EIO, "unknown"));
    postbag__worst_note(&w, postbag__fail(&last, POSTBAG_ENOSPC, "full"));
    assert_int_equal(postbag__worst(&w), POSTBAG_EIO);
    assert_string_equal(last.text, "unknown");
    postbag__worst_note(&w, POSTBAG_EFENCED);
    assert_int_equal(postbag__worst(&w), POSTBAG_EFENCED);
}

int main(void)
{
    return run_cases();
}
