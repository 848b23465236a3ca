/* SPDX-License-Identifier: MIT */
/* Non-blocking I/O for a tunnel.  It runs on the tunnel's thread, where the signal
 * SIGPIPE is blocked. */
#include <errno.h>
#include <openssl/err.h>
#include <poll.h>
#include <stdarg.h>
#include <unistd.h>

#include "tunnel_state.h"

static ssize_t wait_for(struct stream *s, short events)
{
    s->events = (short)(s->events | events);
    return 0;
}

static ssize_t plain_result(struct stream *s, ssize_t result, short events)
{
    if (result > 0)
        return result;
    return result < 0 && errno == EAGAIN ? wait_for(s, events) : -1;
}

static ssize_t tls_result(struct stream *s, int result)
{
    switch (SSL_get_error(s->ssl, result)) {
    case SSL_ERROR_NONE:
        return result;
    case SSL_ERROR_WANT_READ:
        return wait_for(s, POLLIN);
    case SSL_ERROR_WANT_WRITE:
        return wait_for(s, POLLOUT);
    default:
        return -1;
    }
}

ssize_t postbag__paho_stream_read(struct stream *s, void *bytes, size_t size)
{
    if (s->ssl == NULL)
        return plain_result(s, read(s->fd, bytes, size), POLLIN);
    ERR_clear_error();
    return tls_result(s, SSL_read(s->ssl, bytes, (int)size));
}

ssize_t postbag__paho_stream_write(
    struct stream *s, const void *bytes, size_t len)
{
    if (s->ssl == NULL)
        return plain_result(s, write(s->fd, bytes, len), POLLOUT);
    ERR_clear_error();
    return tls_result(s, SSL_write(s->ssl, bytes, (int)len));
}

ssize_t postbag__paho_stream_handshake(struct stream *s)
{
    ERR_clear_error();
    return tls_result(s, SSL_do_handshake(s->ssl));
}

unsigned postbag__paho_stream_wait(const struct tunnel *n, struct stream *s)
{
    struct pollfd p[] = {
        {.fd = n->wake, .events = POLLIN}, {.fd = s->fd, .events = s->events}};
    s->events = 0;
    while (poll(p, 2, -1) > 0 && p[0].revents == 0) {
        if (p[1].revents != POLLERR || !postbag__paho_socket_is_alive(s->fd))
            return 1;
    }
    return 0;
}

unsigned postbag__paho_tunnel_fail(struct tunnel *n, const char *format, ...)
{
    va_list args;
    va_start(args, format);
    pthread_mutex_lock(&n->lock);
    if (n->text[0] == '\0')
        (void)vsnprintf(n->text, sizeof(n->text), format, args);
    pthread_mutex_unlock(&n->lock);
    va_end(args);
    return 0;
}
