/* SPDX-License-Identifier: MIT */
/* A program built for release 0.1.0 may copy the Linux port's struct, including its
 * struct_size.  So the library must give that program a struct_size no larger than
 * the struct that it was compiled with. */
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
