/* SPDX-License-Identifier: MIT */
/*
 * Allocates the disk blocks of a memory-mapped file in advance, to prevent a crash
 * on a full disk.  If a program writes to a mapped page for which the disk has no
 * block, it gets SIGBUS.  If a system call does the same write, the call just fails
 * with EFAULT.  So this code lets a system call write to each page first.
 *
 * That call is futex with FUTEX_WAKE_OP, which can change a word atomically.  It
 * ORs 0 into the word, so the value stays the same, even if another process writes
 * to it at the same time.  The call wakes no thread.
 */
#include <linux/futex.h>
#include <sys/syscall.h>
#include <unistd.h>

#include "linux_port.h"

#ifndef SYS_futex
#define SYS_futex SYS_futex_time64
#endif

/* Makes the kernel write to `word`, without changing its value.  Returns 0 or an
 * errno. */
static int touch(volatile char *word)
{
    uint32_t nobody = 0;
    long got = syscall(SYS_futex, &nobody, FUTEX_WAKE_OP | FUTEX_PRIVATE_FLAG,
        0, NULL, word, FUTEX_OP(FUTEX_OP_OR, 0, FUTEX_OP_CMP_EQ, 0));

    return got < 0 ? errno : 0;
}

int postbag__linux_reserve_pages(void *ctx, volatile void *at, size_t len)
{
    long page = sysconf(_SC_PAGESIZE);
    int cause = 0;

    (void)ctx;
    for (size_t i = 0; i < len && cause == 0; i += (size_t)page)
        cause = touch((volatile char *)at + i);
    if (cause == EFAULT)
        return POSTBAG_ENOSPC;
    /* ENOSYS means that the kernel lacks the futex call that touch() uses.  The
     * pages cannot be reserved on such a kernel, and we go on without an error. */
    return cause == 0 || cause == ENOSYS ? POSTBAG_OK
                                         : postbag__linux_error(cause);
}
