/* SPDX-License-Identifier: MIT */
/* ctest: asan */
/* Checks that the unmodified template in port/template has all functions that a
   port needs, and that its stubs return errors. */
#include <stddef.h>
#include <stdint.h>

#include "cases.h"
#include "port_template.h"

PLAIN_CASE(test_template_has_all_required_functions)
{
    const struct postbag_port *p = postbag_template_port();

    assert_int_equal(p->struct_size, sizeof(*p));
    assert_true(p->wall_ms && p->mono_us && p->boot_id);
    assert_true(p->random && p->uuid);
    assert_true(p->wake_new && p->wake_free && p->wake && p->wait);
    assert_true(p->gate_new && p->gate_free && p->gate_enter && p->gate_leave);
    assert_true(p->lock_file && p->unlock_file);
    assert_true(p->replace_file && p->storage_check);
}

PLAIN_CASE(test_template_stubs_return_eio)
{
    const struct postbag_port *p = postbag_template_port();
    struct postbag_wake *wake = NULL;
    struct postbag_gate *gate = NULL;
    struct postbag_lock *lock = NULL;
    uint8_t id[16];

    assert_int_equal(p->boot_id(p->ctx, id), POSTBAG_EIO);
    assert_int_equal(p->uuid(p->ctx, id), POSTBAG_EIO);
    assert_int_equal(p->wake_new(p->ctx, &wake), POSTBAG_EIO);
    assert_int_equal(p->gate_new(p->ctx, &gate), POSTBAG_EIO);
    assert_int_equal(p->lock_file(p->ctx, "x", &lock), POSTBAG_EIO);
    assert_int_equal(p->storage_check(p->ctx, "x"), POSTBAG_EIO);
}

int main(void)
{
    return run_cases();
}
