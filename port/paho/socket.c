/* SPDX-License-Identifier: MIT */
/*
 * The connection's socket: its options, its state, and shutting it down.
 *
 * We keep a duplicate of the descriptor, because Paho closes its own without notice
 * and the number may then be reused.  With WebSocket or a proxy, Paho's socket
 * leads only to our tunnel, which has a second socket to the broker.
 */
#include <fcntl.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <poll.h>
#include <sys/socket.h>
#include <unistd.h>

#include "workarounds/workarounds.h"

/* Returns the socket that leads to the broker: the tunnel's if there is a tunnel,
 * or else `fd`, our duplicate of Paho's socket. */
static int remote_of(const struct paho *t, int fd)
{
    return t->tunnel != NULL ? postbag__paho_tunnel_socket(t->tunnel) : fd;
}

/* Turns on TCP's keepalive and user timeout.  Paho sets neither, and without them a
 * dead peer is noticed late.  Errors are ignored, because the connection also works
 * without these options. */
static void set_options(int fd)
{
    int on = 1;
    unsigned timeout = USER_TIMEOUT_MS;
    (void)setsockopt(fd, SOL_SOCKET, SO_KEEPALIVE, &on, sizeof(on));
    (void)setsockopt(
        fd, IPPROTO_TCP, TCP_USER_TIMEOUT, &timeout, sizeof(timeout));
}

/* Replaces our duplicate of Paho's socket by `fd`.  The caller holds t->lock. */
static void set_socket(struct paho *t, int fd)
{
    if (t->fd >= 0)
        (void)close(t->fd);
    if (t->tls_fd >= 0)
        (void)close(t->tls_fd);
    t->tls_fd = -1;
    t->fd = fd;
}

int postbag__paho_socket_adopt(struct paho *t, int fd)
{
    struct sockaddr_storage peer;
    socklen_t len = sizeof(peer);
    if (fd < 0 || getpeername(fd, (struct sockaddr *)&peer, &len) != 0)
        return POSTBAG_EPROTO;
    /* Set close-on-exec, or a child process could keep the connection open after we
     * exit.  This cannot be done earlier, because we learn Paho's descriptor only
     * with the CONNACK. */
    (void)fcntl(fd, F_SETFD, FD_CLOEXEC);
    t->paho_fd = fd;
    fd = fcntl(fd, F_DUPFD_CLOEXEC, 0);
    if (fd < 0)
        return POSTBAG_EPROTO;
    postbag__paho_socket_no_delay(fd);
    set_options(remote_of(t, fd));
    postbag__paho_path_note_answer(t, remote_of(t, fd));
    postbag__paho_write_guard_mark(fd);
    pthread_mutex_lock(&t->lock);
    set_socket(t, fd);
    t->download = (struct download){0};
    pthread_mutex_unlock(&t->lock);
    postbag__paho_path_note_packet(t);
    return POSTBAG_OK;
}

void postbag__paho_socket_shut(struct paho *t)
{
    pthread_mutex_lock(&t->lock);
    if (t->fd >= 0) {
        t->is_shut = 1;
        if (t->tunnel != NULL)
            postbag__paho_tunnel_shut(t->tunnel);
        else /* fails only if the peer has closed it already */
            (void)shutdown(t->fd, SHUT_RDWR);
    }
    pthread_mutex_unlock(&t->lock);
}

unsigned postbag__paho_socket_is_shut(struct paho *t)
{
    pthread_mutex_lock(&t->lock);
    unsigned shut = t->is_shut;
    pthread_mutex_unlock(&t->lock);
    return shut;
}

static int state_of(struct paho *t, int fd)
{
    struct pollfd p = {.fd = fd, .events = POLLOUT | POLLRDHUP};
    if (p.fd < 0 || poll(&p, 1, 0) < 0)
        return POSTBAG_ELINK;
    if (p.revents & (POLLHUP | POLLRDHUP | POLLNVAL))
        return POSTBAG_ELINK;
    if ((p.revents & POLLERR) && !postbag__paho_socket_is_alive(p.fd)) {
        /* postbag__paho_socket_is_alive has read and thereby cleared the socket's
         * error, so Paho would not see it.  Shut the socket down to make Paho
         * notice. */
        postbag__paho_socket_shut(t);
        return POSTBAG_ELINK;
    }
    return p.revents & POLLOUT ? POSTBAG_OK : POSTBAG_EAGAIN;
}

int postbag__paho_socket_ready(struct paho *t)
{
    pthread_mutex_lock(&t->lock);
    int fd = t->fd;
    pthread_mutex_unlock(&t->lock);
    int err = state_of(t, fd);
    if (err == POSTBAG_OK && t->tunnel != NULL)
        err = state_of(t, remote_of(t, fd));
    return err;
}

void postbag__paho_socket_gather(struct paho *t, unsigned is_on)
{
    int no_delay = !is_on;
    pthread_mutex_lock(&t->lock);
    if (t->fd >= 0)
        (void)setsockopt(
            t->fd, IPPROTO_TCP, TCP_NODELAY, &no_delay, sizeof(no_delay));
    pthread_mutex_unlock(&t->lock);
}

void postbag__paho_socket_close(struct paho *t)
{
    pthread_mutex_lock(&t->lock);
    set_socket(t, -1);
    pthread_mutex_unlock(&t->lock);
}
