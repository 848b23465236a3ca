/* SPDX-License-Identifier: MIT */
/* Helpers for both Paho's socket and the sockets of a tunnel. */
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <string.h>
#include <sys/socket.h>

#include "paho_transport.h"

/* Turns Nagle's algorithm off.  With it, a PUBLISH would wait until TCP has
 * acknowledged the previous one. */
void postbag__paho_socket_no_delay(int fd)
{
    int on = 1;
    (void)setsockopt(fd, IPPROTO_TCP, TCP_NODELAY, &on, sizeof(on));
}

/* Returns 1 if the socket has no real error.  poll() can keep reporting POLLERR for
 * a healthy connection (seen on Linux 6.18).  The cause is an ICMP message that
 * arrived during the connect and stays in the socket's error queue.  So this
 * function empties the queue, and then reads SO_ERROR. */
int postbag__paho_socket_is_alive(int fd)
{
    char control[512];
    int err = 0;
    socklen_t len = sizeof(err);
    struct msghdr message;
    do {
        memset(&message, 0, sizeof(message));
        message.msg_control = control;
        message.msg_controllen = sizeof(control);
    } while (recvmsg(fd, &message, MSG_ERRQUEUE | MSG_DONTWAIT) >= 0);
    return getsockopt(fd, SOL_SOCKET, SO_ERROR, &err, &len) == 0 && err == 0;
}
