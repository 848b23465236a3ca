/* SPDX-License-Identifier: MIT */
/* A command stored in a deleted file would be lost, so the broker keeps it. */
#include <stdio.h>

#include "inbox_script.h"

CASE_OF(set_up, tear_down, struct inbox_world *w,
    test_command_for_a_deleted_file_is_not_acknowledged)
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
