/* SPDX-License-Identifier: MIT */
/* A command stored in a deleted file would be lost, so the broker keeps it. */
#include <stdio.h>

#include "inbox_script.h"

static void test_command_for_a_deleted_file_is_not_acknowledged(void **state)
{
    struct inbox_world *w = *state;

    assert_int_equal(world_deliver_on(w, "cmd/a", "1", NULL, "x"), POSTBAG_OK);
    assert_int_equal(remove(w->t.path), 0);
    assert_int_equal(
        world_deliver_on(w, "cmd/a", "2", NULL, "x"), POSTBAG_ESTORAGE);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(
            test_command_for_a_deleted_file_is_not_acknowledged, set_up,
            tear_down),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
