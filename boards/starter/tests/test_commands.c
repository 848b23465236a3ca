/* SPDX-License-Identifier: MIT */
#include "commands.h"
#include "fixture.h"
#include "leak_test.h"

static int is_open(struct postbag_writer *w)
{
    int result;

    assert_int_equal(commands_get_valve(w, &result), 0);
    return result;
}

static void valve_opens_and_closes(void **state)
{
    struct postbag_writer *w = *state;

    assert_int_equal(command(w, "valve", "{\"open\":true}"), POSTBAG_DONE);
    assert_string_equal(last_message(w), "gw/gw1/res/test accepted");
    assert_true(is_open(w));
    assert_int_equal(command(w, "valve", "{\"open\":false}"), POSTBAG_DONE);
    assert_false(is_open(w));
}

static void bad_commands_are_rejected(void **state)
{
    struct postbag_writer *w = *state;

    assert_int_equal(command(w, "valve", "{\"open\":1}"), POSTBAG_REJECT);
    assert_int_equal(command(w, "valve", "open"), POSTBAG_REJECT);
    assert_int_equal(command(w, "valve", ""), POSTBAG_REJECT);
    assert_int_equal(command(w, "other", "{\"open\":true}"), POSTBAG_REJECT);
    assert_false(is_open(w));
}

static void command_waits_if_its_reply_has_no_room(void **state)
{
    struct postbag_writer *w = *state;

    refuse_messages(w);
    assert_int_equal(command(w, "valve", "{\"open\":true}"), POSTBAG_RETRY);
    assert_false(is_open(w));
}

static void status_has_the_last_level(void **state)
{
    struct postbag_writer *w = *state;

    will_return(hardware_last_level, 50);
    assert_int_equal(command(w, "status", ""), POSTBAG_DONE);
    assert_string_equal(last_message(w),
        "gw/gw1/res/test {\"litres\":1000.0,\"lost_litres\":null}");
}

static void leak_test_is_answered_only_by_its_own_handler(void **state)
{
    const struct postbag_command cmd =
        make_command(LEAK_TEST, "{\"seconds\":3}");
    struct postbag_writer *w = *state;
    struct leak_test test;

    assert_int_equal(command(w, cmd.name, cmd.payload), POSTBAG_DONE);
    assert_string_equal(last_message(w), "");
    will_return(hardware_measure_loss, 2); /* percent a second */
    assert_int_equal(leak_test_run(&test, &cmd), POSTBAG_DONE);
    assert_int_equal(postbag_begin(w), 0);
    assert_int_equal(leak_test_handle(&test, &cmd, w), POSTBAG_DONE);
    assert_int_equal(postbag_commit(w), 0);
    assert_string_equal(
        last_message(w), "gw/gw1/res/test {\"lost_litres\":120.0}");
}

static void bad_leak_tests_are_rejected(void **state)
{
    const char *payloads[] = {
        "", "text", "{}", "{\"seconds\":61}", "{\"seconds\":true}"};
    struct leak_test test;

    (void)state;
    for (size_t i = 0; i < sizeof(payloads) / sizeof(payloads[0]); i++) {
        const struct postbag_command cmd = make_command(LEAK_TEST, payloads[i]);

        assert_int_equal(leak_test_run(&test, &cmd), POSTBAG_REJECT);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(valve_opens_and_closes),
        TEST(bad_commands_are_rejected),
        TEST(command_waits_if_its_reply_has_no_room),
        TEST(status_has_the_last_level),
        TEST(leak_test_is_answered_only_by_its_own_handler),
        TEST(bad_leak_tests_are_rejected),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
