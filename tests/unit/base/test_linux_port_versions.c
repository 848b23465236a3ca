/* SPDX-License-Identifier: MIT */
/* A program that was built for release 0.1.0 may copy the Linux port's struct,
 * including the field struct_size. Its copy has only the fields of 0.1.0. So the
 * struct_size that the library gives to that program must not cover any newer
 * field. */
#include "postbag/linux.h"
#include "unit.h"

PLAIN_CASE(test_new_programs_get_the_whole_port_struct)
{
    assert_int_equal(
        postbag_linux_port()->struct_size, sizeof(struct postbag_port));
}

#undef postbag_linux_port

PLAIN_CASE(test_old_binaries_get_the_port_struct_size_of_their_release)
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
