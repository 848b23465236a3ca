/* SPDX-License-Identifier: MIT */
/*
 * Suppresses the PUBACK for an incoming command that could not be stored, without
 * ending the connection.
 *
 * Paho 1.3.12 to 1.3.17 writes the PUBACK as soon as the message callback returns.
 * Shutting the socket down would stop the PUBACK.  But the broker repeats the
 * command right after each reconnect, so we would shut down each new connection
 * too.  An outgoing message on such a connection would never get through.
 *
 * So the PUBACK is replaced by two PINGREQs, which together have the same length.
 * The broker thus still receives a packet when Paho believes that it has sent one.
 * There are two ways to make the replacement:
 * - With TLS and no tunnel, tls_write_guard.c replaces the bytes inside OpenSSL.
 * - Otherwise this file briefly points Paho's descriptor at a local socket, which
 *   swallows the PUBACK.  end_diversion then sends the PINGREQs.
 */
#include <fcntl.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <unistd.h>

#include "workarounds.h"

enum { PACKET_BYTES = 4 };

static const unsigned char pings[PACKET_BYTES] = {0xc0, 0, 0xc0, 0};

/* The state of a *diversion*, during which Paho's descriptor points at a local
 * socket that swallows one PUBACK.  A diversion begins in the message callback.  It
 * ends when Paho, on the same thread, reports the PUBACK to its trace callback. */
static _Thread_local struct diversion {
    unsigned is_active;
    unsigned packet_id;
    int paho_fd, broker_fd, reader;
    ino_t sink; /* inode of the local socket that paho_fd now refers to */
} diversion;

static ino_t socket_inode(int fd)
{
    struct stat s;
    return fstat(fd, &s) == 0 && S_ISSOCK(s.st_mode) ? s.st_ino : 0;
}

static int has_only_puback(const struct diversion *d)
{
    const unsigned char puback[PACKET_BYTES] = {0x40, 2,
        (unsigned char)(d->packet_id >> 8), (unsigned char)d->packet_id};
    unsigned char bytes[PACKET_BYTES + 1];
    return recv(d->reader, bytes, sizeof(bytes), 0) == PACKET_BYTES &&
           memcmp(bytes, puback, PACKET_BYTES) == 0;
}

/* Ends the diversion of Paho's descriptor to a local socket.  Paho calls its trace
 * callback right after it has written the PUBACK, and that callback calls this.
 *
 * The PUBACK went to the local socket, but Paho believes that the broker has just
 * heard from us.  To make that true, we send the broker two PINGREQs, which
 * together are as long as a PUBACK.  We then point Paho's descriptor at the broker
 * again.
 *
 * We do this only if the local socket holds exactly the expected PUBACK.  Otherwise
 * the descriptor stays on the local socket.  Paho then reads an end of file, and
 * the connection ends.
 *
 * Paho may have closed the connection meanwhile, and the descriptor numbers may
 * have been reused.  So we first check, by its inode, that Paho's descriptor is
 * still the local socket. */
static void end_diversion(void)
{
    const struct diversion d = diversion;
    if (!d.is_active)
        return;
    diversion.is_active = 0;
    if (socket_inode(d.paho_fd) == d.sink && has_only_puback(&d) &&
        send(d.broker_fd, pings, PACKET_BYTES, MSG_DONTWAIT | MSG_NOSIGNAL) ==
            PACKET_BYTES)
        (void)dup3(d.broker_fd, d.paho_fd, O_CLOEXEC);
    (void)close(d.reader);
}

static int divert(struct paho *t)
{
    int pair[2];
    end_diversion();
    if (socketpair(
            AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0, pair) != 0)
        return 0;
    postbag__paho_trace_listen(end_diversion);
    postbag__paho_trace_begin(t);
    diversion = (struct diversion){.is_active = 1,
        .packet_id = t->arrived_id,
        .paho_fd = t->paho_fd,
        .broker_fd = t->fd,
        .reader = pair[1],
        .sink = socket_inode(pair[0])};
    int is_done = diversion.sink != 0 && shutdown(pair[1], SHUT_WR) == 0 &&
                  dup3(pair[0], t->paho_fd, O_CLOEXEC) >= 0;
    (void)close(pair[0]);
    if (!is_done) {
        diversion.is_active = 0;
        (void)close(pair[1]);
    }
    return is_done;
}

int postbag__paho_withhold_puback(struct postbag_transport *base)
{
    struct paho *t = postbag__paho_of(base);
    /* We can intercept the PUBACK only if Paho writes it at once.  If the socket is
     * not writable, Paho may still be in the middle of an earlier write.  Paho would
     * then queue the PUBACK and send it later, so we give up. */
    if (postbag__paho_socket_ready(t) != POSTBAG_OK)
        return 0;
    return t->servers.is_tls && t->tunnel == NULL
               ? postbag__paho_tls_replace_write(t, pings, PACKET_BYTES)
               : divert(t);
}
