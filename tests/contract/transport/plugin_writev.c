/* SPDX-License-Identifier: MIT */
/* A plugin's writev.  The plugin is linked so that Postbag calls it, but Paho does
   not.  Postbag must not rely on it. */
#include <sys/uio.h>

#include "postbag/paho.h"

/* NOLINTNEXTLINE(readability-inconsistent-declaration-parameter-name) */
ssize_t writev(int fd, const struct iovec *parts, int count)
{
    return postbag_paho_writev(fd, parts, count);
}
