/* SPDX-License-Identifier: MIT */
#include "fixture.h"
#include "settings.h"

static int interval_s(struct postbag_writer *w)
{
    int value = 0;

    assert_int_equal(settings_get(w, "interval_s", &value), 0);
    return value;
}

static void null_restores_the_default(void **state)
{
    struct postbag_writer *w = *state;

    command(w, "settings", "{\"values\":{\"interval_s\":10}}");
    assert_int_equal(interval_s(w), 10);
    command(w, "settings", "{\"values\":{\"interval_s\":null}}");
    assert_int_equal(interval_s(w), 60);
}

static void only_bad_values_are_refused(void **state)
{
    struct postbag_writer *w = *state;

    command(w, "settings",
        "{\"values\":{\"interval_s\":0,\"level_max\":70,\"x\":1}}");
    assert_string_equal(last_message(w),
        "gw/gw1/res/test {\"values\":{\"level_max\":70},\"refused\":{"
        "\"interval_s\":\"must be an integer from 1 to 86400\","
        "\"x\":\"unknown setting\"}}");
    command(w, "settings", "{\"values\":{\"interval_s\":true}}");
    assert_int_equal(interval_s(w), 60);
}

static void other_documents_are_rejected(void **state)
{
    struct postbag_writer *w = *state;

    assert_int_equal(command(w, "settings", "{\"values\":5}"), POSTBAG_REJECT);
    assert_int_equal(command(w, "settings", "text"), POSTBAG_REJECT);
}

static void invalid_stored_value_is_not_used_or_reported(void **state)
{
    struct postbag_writer *w = *state;

    query(w, "INSERT INTO setting(name, value)"
             " VALUES ('interval_s', 0), ('level_max', 70)");
    assert_int_equal(interval_s(w), 60);
    assert_int_equal(settings_report(w, "gw1"), 0);
    assert_string_equal(last_message(w),
        "gw/gw1/postbag/settings {\"values\":{\"level_max\":70}}");
}

static void report_goes_only_to_the_first_broker(void **state)
{
    struct postbag_writer *w = *state;

    assert_int_equal(settings_report(w, "gw1"), 0);
    assert_string_equal(query(w, "SELECT dest FROM outbox"), "main");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(null_restores_the_default),
        TEST(report_goes_only_to_the_first_broker),
        TEST(only_bad_values_are_refused),
        TEST(other_documents_are_rejected),
        TEST(invalid_stored_value_is_not_used_or_reported),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
