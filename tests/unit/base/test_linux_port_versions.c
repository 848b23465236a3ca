/* SPDX-License-Identifier: MIT */
/*
 * Tests that the Linux port reports the right struct_size to programs that were
 * built for earlier releases.
 *
 * Such a program may copy the port's struct, including struct_size. Its copy has
 * only the fields of its own release. If struct_size also covered newer fields, the
 * library would read past the end of that copy.
 */
#include "postbag/linux.h"
#include "unit.h"

PLAIN_CASE(test_new_programs_get_the_whole_port_struct)
{
    assert_int_equal(
        postbag_linux_port()->struct_size, sizeof(struct postbag_port));
}

#undef postbag_linux_port

PLAIN_CASE(test_old_programs_get_the_struct_size_that_their_release_had)
{
    const struct postbag_port *port = postbag_linux_port();

    assert_int_equal(port->struct_size,
        offsetof(struct postbag_port, room) + sizeof(port->room));
    assert_non_null(port->room);
    assert_int_equal(postbag_linux_port_v2()->struct_size,
        offsetof(struct postbag_port, deflate) + sizeof(port->deflate));
    assert_int_equal(postbag_linux_port_v4()->struct_size,
        offsetof(struct postbag_port, resize_spare) +
            sizeof(port->resize_spare));
    assert_non_null(postbag_linux_port_v4()->resize_spare);
}

int main(void)
{
    return run_cases();
}
