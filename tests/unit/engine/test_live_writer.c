/* SPDX-License-Identifier: MIT */
/* Tests that the relay keeps sending while a write of its state file hangs.  The
 * test uses real threads, and a mock of the port's replace_file that blocks. */
#include <stdatomic.h>
#include <time.h>

#include "engine_fixture.h"

static atomic_int is_hanging, is_released;

static void nap(void)
{
    const struct timespec time = {.tv_nsec = 2000000};

    (void)nanosleep(&time, NULL);
}

static int hang(void *ctx, const char *path, const void *buf, size_t len)
{
    while (strstr(path, ".state") != NULL && !is_released) {
        is_hanging = 1;
        nap();
    }
    return postbag_linux_port()->replace_file(ctx, path, buf, len);
}

CASE_OF(set_up, tear_down, struct engine_fixture *d,
    test_delivery_continues_while_writing_the_live_state_hangs)
{
    int64_t sent;

    d->c.port = &d->port;
    d->port.replace_file = hang;
    d->c.run_dir = d->t.folder;
    open_engine(d);
    assert_ok(postbag_start(d->p));
    for (int i = 0; i < HANG_MS / 2 && !is_hanging; i++)
        nap();
    put(d);
    for (int i = 0; i < HANG_MS / 2 && cursor(d) == 0; i++)
        nap();
    sent = cursor(d);
    is_released = 1;
    assert_ok(postbag_stop(d->p, HANG_MS));
    assert_true(is_hanging);
    assert_int_equal(sent, 1);
}

int main(void)
{
    return run_cases();
}
