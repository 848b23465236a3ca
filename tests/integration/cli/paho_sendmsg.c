/* SPDX-License-Identifier: MIT */
/* For LD_PRELOAD: the function that test_unknown_paho.py makes a copy of Paho call
 * instead of writev. */
#include <stdint.h>
#include <sys/socket.h>

__attribute__((visibility("default"))) ssize_t gather(
    int fd, const struct iovec *parts, int count);

ssize_t gather(int fd, const struct iovec *parts, int count)
{
    struct msghdr message = {.msg_iov = (struct iovec *)(uintptr_t)parts};

    for (int i = 0; i < count; i++)
        message.msg_iovlen++; /* its type differs between glibc and musl */
    return sendmsg(fd, &message, MSG_NOSIGNAL);
}
