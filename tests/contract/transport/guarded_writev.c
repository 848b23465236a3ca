/* SPDX-License-Identifier: MIT */
/* Replaces libc's writev, as paho.h advises, to protect the tests against a
   double free in Paho.  That bug aborts the process only if Paho was built with
   PAHO_HIGH_PERFORMANCE.  So by default this writev calls postbag_paho_writev
   only with that build, and otherwise makes the plain system call. */
#include "guarded_writev.h"

#include <sys/syscall.h>
#include <sys/uio.h>
#include <unistd.h>

#include "postbag/paho.h"

static _Atomic unsigned guards_every_build;

void guard_every_build(unsigned is_on)
{
    guards_every_build = is_on;
}

ssize_t writev(int fd, const struct iovec *parts, int count)
{
    unsigned is_high_performance = 0;
    (void)postbag_paho_version(&is_high_performance);
    return is_high_performance || guards_every_build
               ? postbag_paho_writev(fd, parts, count)
               : syscall(SYS_writev, fd, parts, count);
}
