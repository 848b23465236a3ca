/* SPDX-License-Identifier: MIT */
/*
 * Holds PUBACKs back, so that several incoming messages can share one commit.  A
 * message must be on disk before its PUBACK is sent.  Paho 1.3.12 to 1.3.17 writes
 * each PUBACK as soon as the message callback returns, so each message would need
 * its own fsync.
 *
 * Over plain TCP, Paho writes with writev.  A program can redirect its writev calls
 * to Postbag (see write_guard.c).  This module then keeps each PUBACK in a buffer,
 * and reports a successful write to Paho.  Later, postbag__paho_acknowledge sends
 * the oldest PUBACKs, at a moment when Paho is not in the middle of a packet.
 */
#include <errno.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <stdlib.h>
#include <sys/socket.h>

#include "workarounds.h"

enum { PUBACK = 0x40, PUBACK_BYTES = 4, PING_AFTER_S = 2 };

static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
/* The connections that hold PUBACKs back, newest first.  The order matters, because
 * a new connection can reuse the descriptor of a closed one that is still in the
 * list.  A search by descriptor must find the new connection. */
static struct paho *connections;

/* Makes TCP acknowledge incoming data at once, so that the broker keeps sending and
 * more messages can be stored in one commit.
 *
 * Without this, Linux delays its TCP ACKs after we write, hoping to send them with
 * our next write.  A broker that uses Nagle's algorithm waits for those ACKs before
 * it sends more messages. */
static void acknowledge_segments_at_once(int fd)
{
    int on = 1;
    (void)setsockopt(fd, IPPROTO_TCP, TCP_QUICKACK, &on, sizeof(on));
}

/* Sends those deferred PUBACKs that the engine has released.  Returns EAGAIN if
 * some of them could not be sent yet. */
static int flush(struct paho *t)
{
    struct deferred_pubacks *d = &t->deferred;
    size_t held = d->end - d->start;
    size_t due = held < d->allowed ? held : d->allowed;
    if (due == 0)
        return POSTBAG_OK;
    if (d->is_paho_midway)
        return POSTBAG_EAGAIN;
    ssize_t sent =
        send(t->fd, d->bytes + d->start, due, MSG_DONTWAIT | MSG_NOSIGNAL);
    if (sent < 0 && (errno == EAGAIN || errno == EINTR))
        return POSTBAG_EAGAIN;
    /* Ask for quick TCP ACKs only after several PUBACKs were sent.  After just one,
     * the gain is not worth the extra packet. */
    if (sent > PUBACK_BYTES)
        acknowledge_segments_at_once(t->fd);
    /* If send has failed here, the connection is over, and Paho will notice that.
     * In that case, discard the PUBACKs that we tried to send. */
    size_t gone = sent < 0 ? due : (size_t)sent;
    d->start += gone;
    d->allowed -= gone;
    d->written_s = postbag__paho_now_s(CLOCK_MONOTONIC);
    return gone == due ? POSTBAG_OK : POSTBAG_EAGAIN;
}

static int is_puback_midway(const struct deferred_pubacks *d)
{
    return d->allowed % PUBACK_BYTES != 0;
}

/* Appends a PUBACK to those that are held back.  The buffer needs no limit, because
 * there are only 65535 packet IDs. */
static int keep(struct deferred_pubacks *d, const unsigned char *puback)
{
    if (d->end == d->capacity && d->start > 0) {
        memmove(d->bytes, d->bytes + d->start, d->end - d->start);
        d->end -= d->start;
        d->start = 0;
    }
    if (d->capacity - d->end < PUBACK_BYTES) {
        size_t capacity = 2 * d->capacity + 256;
        unsigned char *grown = realloc(d->bytes, capacity);
        if (grown == NULL)
            return POSTBAG_ENOMEM;
        d->bytes = grown;
        d->capacity = capacity;
    }
    memcpy(d->bytes + d->end, puback, PUBACK_BYTES);
    d->end += PUBACK_BYTES;
    return POSTBAG_OK;
}

/* Sends a PINGREQ if several PUBACKs are held back and nothing was sent for a
 * while.  Paho counts those PUBACKs as sent.  So the connection does not look idle
 * to Paho, and Paho would not ping. */
static void keep_alive(struct paho *t)
{
    static const unsigned char ping[] = {0xc0, 0};
    struct deferred_pubacks *d = &t->deferred;
    if (d->end - d->start <= PUBACK_BYTES || is_puback_midway(d) ||
        postbag__paho_now_s(CLOCK_MONOTONIC) - d->written_s < PING_AFTER_S)
        return;
    if (send(t->fd, ping, sizeof(ping), MSG_DONTWAIT | MSG_NOSIGNAL) == 1)
        (void)shutdown(t->fd, SHUT_RDWR);
    d->written_s = postbag__paho_now_s(CLOCK_MONOTONIC);
}

/* Returns the total length of the parts, and copies the first four bytes to
 * `head`. */
static size_t gather(
    const struct iovec *parts, int count, unsigned char head[PUBACK_BYTES])
{
    size_t total = 0;
    for (int i = 0; i < count; i++) {
        for (size_t at = 0; at < parts[i].iov_len && total + at < PUBACK_BYTES;
             at++)
            head[total + at] = ((const unsigned char *)parts[i].iov_base)[at];
        total += parts[i].iov_len;
    }
    return total;
}

static ssize_t write_packet(
    struct paho *t, int fd, const struct iovec *parts, int count)
{
    struct deferred_pubacks *d = &t->deferred;
    unsigned char head[PUBACK_BYTES] = {0};
    size_t total = gather(parts, count, head);
    if (!d->is_paho_midway && head[0] == PUBACK) {
        if (total != PUBACK_BYTES || keep(d, head) != POSTBAG_OK)
            (void)shutdown(fd, SHUT_RDWR);
        else if (flush(t) == POSTBAG_OK)
            keep_alive(t);
        return (ssize_t)total;
    }
    if (flush(t) != POSTBAG_OK && is_puback_midway(d)) {
        errno = EAGAIN;
        return -1;
    }
    ssize_t written = postbag__paho_guarded_writev(fd, parts, count);
    if (written > 0) {
        d->is_paho_midway = (size_t)written < total;
        d->written_s = postbag__paho_now_s(CLOCK_MONOTONIC);
        (void)flush(t);
    }
    return written;
}

static ssize_t on_writev(int fd, const struct iovec *parts, int count)
{
    pthread_mutex_lock(&lock);
    struct paho *t = connections;
    while (t != NULL && t->paho_fd != fd)
        t = t->deferred.next;
    ssize_t written = t != NULL
                          ? write_packet(t, fd, parts, count)
                          : postbag__paho_guarded_writev(fd, parts, count);
    int saved = errno;
    pthread_mutex_unlock(&lock);
    errno = saved;
    return written;
}

int postbag__paho_defer_pubacks(struct postbag_transport *base, unsigned is_on)
{
    struct paho *t = postbag__paho_of(base);
    t->defers_pubacks =
        is_on && !t->servers.is_tls && !t->servers.has_tunnel && t->has_writev;
    return (int)t->defers_pubacks;
}

int postbag__paho_acknowledge(struct postbag_transport *base, size_t count)
{
    struct paho *t = postbag__paho_of(base);
    int err = POSTBAG_OK;
    pthread_mutex_lock(&lock);
    if (t->deferred.is_listed) {
        t->deferred.allowed += count * PUBACK_BYTES;
        err = flush(t);
    }
    pthread_mutex_unlock(&lock);
    return err;
}

int postbag__paho_deferral_begin(struct paho *t)
{
    if (!t->defers_pubacks)
        return POSTBAG_OK;
    pthread_mutex_lock(&lock);
    t->deferred = (struct deferred_pubacks){.next = connections,
        .is_listed = 1,
        .written_s = postbag__paho_now_s(CLOCK_MONOTONIC)};
    connections = t;
    pthread_mutex_unlock(&lock);
    return postbag__paho_write_guard_divert(t->paho_fd, on_writev);
}

void postbag__paho_deferral_end(struct paho *t)
{
    pthread_mutex_lock(&lock);
    for (struct paho **at = &connections; *at != NULL;
         at = &(*at)->deferred.next) {
        if (*at == t) {
            *at = t->deferred.next;
            break;
        }
    }
    free(t->deferred.bytes);
    t->deferred = (struct deferred_pubacks){0};
    pthread_mutex_unlock(&lock);
}
