/* SPDX-License-Identifier: MIT */
/*
 * Random bytes and UUIDs.  Early in boot both wait until the kernel has
 * entropy, so that two devices never produce the same values.  Any thread.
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
 * Two traps would give two messages the same ID, and a consumer would drop one
 * as a duplicate:
 * - A statically linked Paho (1.3.12 and older) silently replaces uuid_generate
 *   with its own, seeded with the second.  It has no uuid_generate_random.
 * - Without kernel entropy, libuuid waits a second and then seeds from the time
 *   and process ID, the same across a fleet that boots in 1970.  So wait first.
 *
 * libuuid 2.38 reseeds random(3), which changes the application's sequence.
 */
int postbag__linux_uuid(void *ctx, uint8_t out[16])
{
    static atomic_int has_entropy; /* the kernel never loses it again */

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
