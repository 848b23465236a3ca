/* SPDX-License-Identifier: MIT */
#include "commands.h"
#include "fixture.h"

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

static void valve_moves_although_its_reply_has_no_room(void **state)
{
    struct postbag_writer *w = *state;

    refuse_messages(w);
    assert_int_equal(command(w, "valve", "{\"open\":true}"), POSTBAG_DONE);
    assert_true(is_open(w));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(valve_opens_and_closes),
        TEST(bad_commands_are_rejected),
        TEST(valve_moves_although_its_reply_has_no_room),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
