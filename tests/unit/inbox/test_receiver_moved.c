/* SPDX-License-Identifier: MIT */
/*
 * If the database file has been deleted, a command stored in it would be lost. So
 * the command must not be acknowledged, and the broker keeps it.
 */
#include <stdio.h>

#include "inbox_script.h"

CASE_OF(set_up, tear_down, struct inbox_world *w,
    test_command_is_not_acknowledged_if_the_database_was_deleted)
{
    assert_int_equal(world_deliver_on(w, "cmd/a", "1", NULL, "x"), POSTBAG_OK);
    assert_int_equal(remove(w->t.path), 0);
    assert_int_equal(
        world_deliver_on(w, "cmd/a", "2", NULL, "x"), POSTBAG_ESTORAGE);
}

int main(void)
{
    return run_cases();
}
