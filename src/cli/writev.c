/* SPDX-License-Identifier: MIT */
/* Replaces libc's writev in the command, so that Paho survives a connection
 * reset over plain TCP: see postbag_paho_writev. */
#include <sys/uio.h>

#include "postbag/paho.h"

/* NOLINTNEXTLINE(readability-inconsistent-declaration-parameter-name) */
ssize_t writev(int fd, const struct iovec *parts, int count)
{
    return postbag_paho_writev(fd, parts, count);
}
