/* SPDX-License-Identifier: MIT */
/*
 * The wall clock, the monotonic clock and the boot id.
 *
 * The monotonic clock is CLOCK_BOOTTIME, because a lease or a TTL must keep running
 * during a suspend.  All processes that share a database must agree on this clock.
 * A time namespace shifts it by an offset, so we subtract that offset.
 *
 * Any thread may call these functions.
 */
#include <pthread.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>
#include <uuid/uuid.h>

#include "linux_port.h"

#define UUID_TEXT_LEN 36

static struct timespec read_clock(clockid_t clock)
{
    struct timespec now = {0};

    /* Cannot fail: both clocks exist since Linux 2.6.39. */
    (void)clock_gettime(clock, &now);
    return now;
}

int64_t postbag__linux_wall_ms(void *ctx)
{
    struct timespec now = read_clock(CLOCK_REALTIME);

    (void)ctx;
    return (int64_t)now.tv_sec * 1000 + now.tv_nsec / 1000000;
}

static int64_t namespace_offset_us;

/* Reads the offset that a time namespace adds to CLOCK_BOOTTIME.  The second
 * line of timens_offsets is "boottime SECONDS NANOSECONDS".  A kernel without
 * time namespaces has no such file, and the offset stays 0. */
static void read_namespace_offset(void)
{
    char text[128] = {0};
    char *at = NULL;
    size_t len;
    int old_errno = errno;

    if (postbag__linux_read_file(NULL, "/proc/self/timens_offsets", text,
            sizeof(text) - 1, &len) == POSTBAG_OK)
        at = strchr(text, '\n');
    if (at != NULL) {
        namespace_offset_us = strtoll(at + strcspn(at, " "), &at, 10) * 1000000;
        namespace_offset_us += strtoll(at, NULL, 10) / 1000;
    }
    errno = old_errno;
}

int64_t postbag__linux_mono_us(void *ctx)
{
    static pthread_once_t once = PTHREAD_ONCE_INIT;
    struct timespec now;

    (void)ctx;
    (void)pthread_once(&once, read_namespace_offset);
    now = read_clock(CLOCK_BOOTTIME);
    return (int64_t)now.tv_sec * 1000000 + now.tv_nsec / 1000 -
           namespace_offset_us;
}

int64_t postbag__linux_left_us(int64_t until_us)
{
    const int64_t most_us = INT64_C(3600) * 1000000;
    int64_t now_us = postbag__linux_mono_us(NULL);

    if (until_us <= now_us)
        return 0;
    return until_us - now_us < most_us ? until_us - now_us : most_us;
}

int postbag__linux_boot_id(void *ctx, uint8_t out[16])
{
    char text[UUID_TEXT_LEN + 1] = {0};
    size_t len;

    if (postbag__linux_read_file(ctx, "/proc/sys/kernel/random/boot_id", text,
            UUID_TEXT_LEN, &len) != POSTBAG_OK)
        return postbag__linux_error(errno);
    return uuid_parse(text, out) == 0 ? POSTBAG_OK : POSTBAG_EIO;
}
