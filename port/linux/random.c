/* SPDX-License-Identifier: MIT */
/*
 * Random bytes and UUIDs, for any thread.  Early in boot, both functions wait until
 * the kernel has entropy, so that two devices never produce the same values.
 */
#include <stdatomic.h>
#include <sys/random.h>
#include <uuid/uuid.h>

#include "linux_port.h"

int postbag__linux_random(void *ctx, void *buf, size_t len)
{
    unsigned char *at = buf;

    (void)ctx;
    while (len > 0) {
        ssize_t got = getrandom(at, len, 0);

        if (got < 0 && errno == EINTR)
            continue;
        if (got <= 0)
            return POSTBAG_EIO;
        at += got;
        len -= (size_t)got;
    }
    return POSTBAG_OK;
}

/*
 * Generates a random UUID.  If two messages got the same id, the receiver would
 * drop one as a duplicate.  So this function avoids two library quirks:
 * - A statically linked Paho (1.3.12 and older) silently replaces uuid_generate
 *   with its own version, which is seeded with the current second.  So we call
 *   uuid_generate_random instead.
 * - If the kernel has no entropy yet, libuuid waits a second and then seeds
 *   from the time and the process ID.  Devices that all boot with their clocks
 *   at 1970 would get the same seed.  So we wait for entropy first.
 *
 * There is one side effect: libuuid 2.38 reseeds random(3), so the application
 * gets different numbers from that function.
 */
int postbag__linux_uuid(void *ctx, uint8_t out[16])
{
    /* Once the kernel has entropy it keeps it, so one wait is enough. */
    static atomic_int has_entropy;

    if (!has_entropy) {
        uint8_t probe;
        int err = postbag__linux_random(ctx, &probe, sizeof(probe));

        if (err != POSTBAG_OK)
            return err;
        has_entropy = 1;
    }
    uuid_generate_random(out);
    return POSTBAG_OK;
}
