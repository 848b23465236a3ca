/* SPDX-License-Identifier: MIT */
/* With a PAHO_HIGH_PERFORMANCE build the tests opt in to the write guard, as
   paho.h tells a program to.  With an ordinary build they run without it. */
#include <sys/syscall.h>
#include <sys/uio.h>
#include <unistd.h>

#include "postbag/paho.h"

ssize_t writev(int fd, const struct iovec *parts, int count)
{
    unsigned is_high_performance = 0;
    (void)postbag_paho_version(&is_high_performance);
    return is_high_performance ? postbag_paho_writev(fd, parts, count)
                               : syscall(SYS_writev, fd, parts, count);
}
