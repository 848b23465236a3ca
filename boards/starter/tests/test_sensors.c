/* SPDX-License-Identifier: MIT */
#include <math.h>

#include "fixture.h"
#include "sensors.h"

static const struct sensor level = {
    .name = "level", .limit = "level_max", .hysteresis = 5};

static void reading_is_stored_and_queued(void **state)
{
    struct postbag_writer *w = *state;

    assert_int_equal(sensor_record(w, "gw1", &level, 42.501), 0);
    assert_string_equal(query(w, "SELECT value FROM reading"), "42.5");
    assert_string_equal(last_message(w),
        "gw/gw1/data/reading {\"sensor\":\"level\",\"value\":42.5}");
}

static void failed_sensor_reads_null(void **state)
{
    struct postbag_writer *w = *state;

    assert_int_equal(sensor_record(w, "gw1", &level, (double)INFINITY), 0);
    assert_string_equal(last_message(w),
        "gw/gw1/data/reading {\"sensor\":\"level\",\"value\":null}");
}

static void alarm_is_raised_and_cleared_once(void **state)
{
    const double values[] = {90, 91, 99, 89, (double)NAN, 92, 85, 50};
    struct postbag_writer *w = *state;

    for (size_t i = 0; i < sizeof(values) / sizeof(values[0]); i++)
        assert_int_equal(sensor_check_alarm(w, "gw1", &level, values[i]), 0);
    assert_string_equal(
        query(w, "SELECT group_concat(payload) FROM outbox WHERE priority = 1"),
        "{\"sensor\":\"level\",\"value\":91.0,\"alarm\":\"raised\"},"
        "{\"sensor\":\"level\",\"value\":85.0,\"alarm\":\"cleared\"}");
}

static void nothing_is_stored_without_its_message(void **state)
{
    struct postbag_writer *w = *state;

    refuse_messages(w);
    assert_int_equal(sensor_record(w, "gw1", &level, 99), POSTBAG_EFULL);
    assert_int_equal(sensor_check_alarm(w, "gw1", &level, 99), POSTBAG_EFULL);
    assert_string_equal(query(w, "SELECT count(*) FROM reading"), "0");
    assert_string_equal(query(w, "SELECT count(*) FROM alarm"), "0");
}

static void alarm_that_ends_while_the_outbox_is_full_is_sent_later(void **state)
{
    const double values[] = {95, 99, 50, 97, 50};
    struct postbag_writer *w = *state;

    refuse_messages(w);
    for (size_t i = 0; i < sizeof(values) / sizeof(values[0]); i++)
        (void)sensor_check_alarm(w, "gw1", &level, values[i]);
    query(w, "DROP TRIGGER refuse");
    /* The sensor may have failed meanwhile. */
    assert_int_equal(sensor_check_alarm(w, "gw1", &level, (double)NAN), 0);
    assert_string_equal(last_message(w),
        "gw/gw1/evt/alarm"
        " {\"sensor\":\"level\",\"value\":95.0,\"alarm\":\"raised\"}");
    for (int i = 0; i < 3; i++)
        assert_int_equal(sensor_check_alarm(w, "gw1", &level, 50), 0);
    assert_string_equal(last_message(w),
        "gw/gw1/evt/alarm"
        " {\"sensor\":\"level\",\"value\":50.0,\"alarm\":\"cleared\"}");
    assert_string_equal(query(w, "SELECT count(*) FROM outbox"), "2");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(reading_is_stored_and_queued),
        TEST(failed_sensor_reads_null),
        TEST(alarm_is_raised_and_cleared_once),
        TEST(nothing_is_stored_without_its_message),
        TEST(alarm_that_ends_while_the_outbox_is_full_is_sent_later),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
