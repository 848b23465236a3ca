/* SPDX-License-Identifier: MIT */
/* Opens the two ends of a tunnel: the connection from Paho, and the connection to
 * the broker.  Runs on the tunnel's thread. */
#include <errno.h>
#include <netdb.h>
#include <poll.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#include "tunnel_state.h"

/* is_own_client looks for Paho's socket among the descriptors below this number.
 * That should be enough, because a new socket always gets the lowest free
 * number. */
#define DESCRIPTOR_MAX 65536

static unsigned fail_with(struct tunnel *n, const char *what, int error)
{
    const char *reason = strerror(error); /* NOLINT(concurrency-mt-unsafe) */
    return postbag__paho_tunnel_fail(n, "%s: %s", what, reason);
}

/* ---- Paho's end ---------------------------------------------------------- */

static unsigned is_same(
    const struct sockaddr_in *a, const struct sockaddr_in *b)
{
    return a->sin_family == b->sin_family && a->sin_port == b->sin_port &&
           a->sin_addr.s_addr == b->sin_addr.s_addr;
}

/* Returns 1 if `client` is a socket of this process.  Any local program can
 * connect to the tunnel's listener.  Without this check, such a program could
 * use our client certificate and proxy login. */
static unsigned is_own_client(
    const struct tunnel *n, const struct sockaddr_in *client)
{
    for (int fd = 0; fd < DESCRIPTOR_MAX; fd++) {
        struct sockaddr_in from = {0};
        struct sockaddr_in to = {0};
        socklen_t from_len = sizeof(from);
        socklen_t to_len = sizeof(to);
        if (getsockname(fd, (struct sockaddr *)&from, &from_len) == 0 &&
            is_same(&from, client) &&
            getpeername(fd, (struct sockaddr *)&to, &to_len) == 0 &&
            is_same(&to, &n->local))
            return 1;
    }
    return 0;
}

unsigned postbag__paho_tunnel_accept(struct tunnel *n)
{
    while (n->paho.fd < 0) {
        struct stream listener = {.fd = n->listener, .events = POLLIN};
        struct sockaddr_in client = {0};
        socklen_t len = sizeof(client);
        if (!postbag__paho_stream_wait(n, &listener))
            return 0;
        int fd = accept4(n->listener, (struct sockaddr *)&client, &len,
            SOCK_NONBLOCK | SOCK_CLOEXEC);
        if (fd < 0 && errno != EAGAIN && errno != ECONNABORTED)
            return fail_with(n, "loopback", errno);
        if (fd >= 0 && is_own_client(n, &client))
            n->paho.fd = fd;
        else if (fd >= 0)
            (void)close(fd);
    }
    postbag__paho_socket_no_delay(n->paho.fd);
    return !n->is_paho_proxy || postbag__paho_http_answer_paho(n);
}

/* ---- the broker's end ---------------------------------------------------- */

/* Returns 0 or an errno. */
static int connect_to(struct tunnel *n, const struct addrinfo *a)
{
    int fd =
        socket(a->ai_family, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
    if (fd < 0)
        return errno;
    pthread_mutex_lock(&n->lock);
    n->remote.fd = fd;
    pthread_mutex_unlock(&n->lock);
    postbag__paho_socket_no_delay(fd);
    postbag__paho_segments_limit(n->owner, fd);
    if (connect(fd, a->ai_addr, a->ai_addrlen) != 0 && errno != EINPROGRESS)
        return errno;
    n->remote.events = POLLOUT;
    if (!postbag__paho_stream_wait(n, &n->remote))
        return ECANCELED;
    int error = 0;
    socklen_t len = sizeof(error);
    return getsockopt(fd, SOL_SOCKET, SO_ERROR, &error, &len) == 0 ? error
                                                                   : errno;
}

static unsigned connect_tcp(struct tunnel *n)
{
    const struct addrinfo hints = {.ai_flags = AI_NUMERICHOST | AI_NUMERICSERV,
        .ai_socktype = SOCK_STREAM};
    struct addrinfo *a = NULL;
    char port[sizeof("65535")];
    int error = ENOMEM;
    (void)snprintf(port, sizeof(port), "%u", n->owner->hop->port);
    if (getaddrinfo(n->owner->target_host, port, &hints, &a) == 0) {
        error = connect_to(n, a);
        freeaddrinfo(a);
    }
    return error == 0 ||
           fail_with(n,
               n->broker->is_proxied ? "the proxy is not reachable"
                                     : "not reachable",
               error);
}

static unsigned connect_tls(struct tunnel *n)
{
    char text[TLS_TEXT_BYTES];
    ssize_t result = 0;
    n->remote.ssl = postbag__paho_tls_client(n->owner, n->remote.fd);
    if (n->remote.ssl == NULL)
        return fail_with(n, "TLS", ENOMEM);
    while ((result = postbag__paho_stream_handshake(&n->remote)) == 0) {
        if (!postbag__paho_stream_wait(n, &n->remote))
            return 0;
    }
    if (result > 0)
        return 1;
    postbag__paho_tls_record_errors(n->owner);
    if (postbag__paho_tls_why(n->owner, text, sizeof(text)))
        return 0;
    return postbag__paho_tunnel_fail(
        n, "closed during the TLS handshake; does this port speak TLS?");
}

unsigned postbag__paho_tunnel_connect(struct tunnel *n)
{
    return connect_tcp(n) &&
           (!n->broker->is_proxied || postbag__paho_http_connect(n)) &&
           (!n->owner->servers.is_tls || connect_tls(n)) &&
           (n->broker->path == NULL || postbag__paho_http_upgrade(n));
}
