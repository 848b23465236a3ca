/* SPDX-License-Identifier: MIT */
#include "base/rfc3339.h"
#include "cases.h"

#include <stddef.h>

PLAIN_CASE(test_known_times_are_formatted_correctly)
{
    /* The numbers come from `date -u -d TEXT +%s`. */
    const struct {
        int64_t ms;
        const char *text;
    } all[] = {
        {0, "1970-01-01T00:00:00.000Z"},
        {INT64_C(1800000000125), "2027-01-15T08:00:00.125Z"},
        {INT64_C(951782399999), "2000-02-28T23:59:59.999Z"},
        {INT64_C(951782400000), "2000-02-29T00:00:00.000Z"},
        {INT64_C(951868800000), "2000-03-01T00:00:00.000Z"},
        {INT64_C(4107542400000), "2100-03-01T00:00:00.000Z"},
        {INT64_C(1709164800000), "2024-02-29T00:00:00.000Z"},
        {INT64_C(1735689599000), "2024-12-31T23:59:59.000Z"},
    };

    for (size_t i = 0; i < sizeof(all) / sizeof(all[0]); i++) {
        char out[RFC3339_SIZE];

        postbag__rfc3339(all[i].ms, out);
        assert_string_equal(out, all[i].text);
    }
}

PLAIN_CASE(test_times_before_1970_are_formatted)
{
    char out[RFC3339_SIZE];

    postbag__rfc3339(-1, out);
    assert_string_equal(out, "1969-12-31T23:59:59.999Z");
    postbag__rfc3339(INT64_C(-2208988800000), out);
    assert_string_equal(out, "1900-01-01T00:00:00.000Z");
}

PLAIN_CASE(test_years_outside_1_to_9999_are_clamped)
{
    char out[RFC3339_SIZE];

    postbag__rfc3339(INT64_MAX, out);
    assert_string_equal(out, "9999-12-31T23:59:59.999Z");
    postbag__rfc3339(INT64_MIN, out);
    assert_string_equal(out, "0001-01-01T00:00:00.000Z");
}

PLAIN_CASE(test_only_real_dates_and_times_are_valid)
{
    static const char *const valid[] = {"2024-02-29T23:59:60Z",
        "2000-02-29t00:00:00z", "2030-12-31T12:00:00.123456-23:59",
        "2030-01-01T12:00:00+01:00"};
    static const char *const invalid[] = {"2023-02-29T00:00:00Z",
        "2100-02-29T00:00:00Z", "2024-04-31T00:00:00Z", "2030-00-01T00:00:00Z",
        "2030-13-01T00:00:00Z", "2030-01-00T00:00:00Z", "2030-01-01T24:00:00Z",
        "2030-01-01T00:60:00Z", "2030-01-01T00:00:61Z", "2030-01-01 00:00:00Z",
        "2030-01-01T00:00:00", "2030-01-01T00:00:00.Z",
        "2030-01-01T00:00:00+0100", "2030-01-01T00:00:00+01:00x"};

    for (size_t i = 0; i < sizeof(valid) / sizeof(valid[0]); i++)
        if (!postbag__rfc3339_is_valid(valid[i]))
            fail_msg("%s", valid[i]);
    for (size_t i = 0; i < sizeof(invalid) / sizeof(invalid[0]); i++)
        if (postbag__rfc3339_is_valid(invalid[i]))
            fail_msg("%s", invalid[i]);
}

/* The attribute `expirytime` of a command may use any of these formats. */
PLAIN_CASE(test_iso_8601_times_are_read_in_any_time_zone)
{
    static const char *const same[] = {"2027-01-15T08:00Z", "20270115T080000",
        "2027-01-15 09:30:00 +01:30", "2027-01-14T23:00:00,000-09",
        "2027-01-15T04:30:00-0330"};
    static const char *const others[] = {"20", "2027", "2027-01", "2027-01-15",
        "2027-01-15T", "2027-01-15T08", "2027-02-30T08:00", "2027-01-15T25:00",
        "2027-01-15T08:60", "2027-01-15T08:00:61", "2027-01-15T08:00+",
        "2027-01-15T08:00+24", "2027-01-15T08:00+01:60",
        "2027-01-15T08:00 CET"};
    int64_t ms;

    for (size_t i = 0; i < sizeof(same) / sizeof(same[0]); i++)
        if (!postbag__iso8601_read(same[i], &ms) ||
            ms != INT64_C(1800000000000))
            fail_msg("%s", same[i]);
    for (size_t i = 0; i < sizeof(others) / sizeof(others[0]); i++)
        if (postbag__iso8601_read(others[i], &ms))
            fail_msg("%s", others[i]);
}

int main(void)
{
    return run_cases();
}
