/* SPDX-License-Identifier: MIT */
/*
 * Asks the kernel about the TCP connection to the broker: whether data is moving,
 * how long a round trip takes, and how many bytes were transferred.  An older
 * kernel leaves some fields of tcp_info at zero.
 */
#include <errno.h>
#include <linux/sockios.h>
#include <linux/tcp.h> /* libc's tcp_info lacks the byte counters */
#include <linux/version.h>
#include <netinet/in.h>
#include <string.h>
#include <sys/ioctl.h>
#include <sys/socket.h>
#include <time.h>
#include <unistd.h>

#include "workarounds/workarounds.h"

enum {
    TIMEOUT_TRIPS = 30,
    TIMEOUT_MAX_MS = 300000,
    /* Retransmissions that stay unanswered for this long count as an outage. */
    OUTAGE_MS = 10000,
    /* After this many doublings of TCP's retransmission timeout, a new connection
     * is likely to be faster than waiting. */
    LONG_BACKOFF = 4,
    /* If more than this many bytes are in transit, we assume that they include a
     * PUBLISH.  Other packets, such as a few PUBACKs and a DISCONNECT, would be
     * smaller. */
    BACKLOG_BYTES = 1024,
    SLOW_TRIP_US = 1000000,
    STALL_MS = 1000, /* shortest silence that counts as a stall */
    /* Every network can carry a TCP segment of this size.  So we blame
     * retransmissions on the packet size only if more bytes than this are stuck in
     * the send buffer. */
    SMALL_BYTES = 536
};

struct sample {
    struct tcp_info tcp;
    int waiting; /* bytes that the peer has not acknowledged */
    /* The socket, or -1 if it is unknown.  Use `fd` only if is_up is set.
     * Otherwise the socket may be closed. */
    int fd;
    unsigned is_up; /* the CONNACK has come */
    unsigned is_lost;
    /* Set while we wait for a SUBACK, or for a PUBACK on a connection that also
     * receives messages.  An incoming message can delay either answer. */
    unsigned is_awaiting;
    int64_t incoming; /* bytes of a message that is still arriving */
    union {
        struct sockaddr any;
        struct sockaddr_in6 in6;
    } local;
};

uint32_t postbag__paho_now_ms(void)
{
    struct timespec now = {0};
    (void)clock_gettime(CLOCK_MONOTONIC, &now);
    return (uint32_t)now.tv_sec * 1000u + (uint32_t)now.tv_nsec / 1000000u;
}

static void read_socket(int fd, struct sample *s)
{
    socklen_t len = sizeof(s->tcp);
    memset(s, 0, sizeof(*s));
    s->fd = fd;
    if (fd < 0)
        return;
    (void)ioctl(fd, SIOCOUTQ, &s->waiting);
    (void)getsockopt(fd, IPPROTO_TCP, TCP_INFO, &s->tcp, &len);
    len = sizeof(s->local);
    (void)getsockname(fd, &s->local.any, &len);
}

static int64_t surplus(const struct sample *s)
{
    return (int64_t)(s->tcp.tcpi_bytes_received - s->tcp.tcpi_bytes_acked);
}

static void restart_download(struct paho *t, const struct sample *s)
{
    t->download.base = surplus(s);
    t->download.since_ms = postbag__paho_now_ms();
}

/* Fills *s with the socket's current state.  The caller must hold the resolver's
 * lock, or run in a callback of Paho.
 *
 * Paho does not tell us how much of an incoming message it has read.  We estimate
 * that from the surplus of received bytes over sent bytes.  The broker's answers
 * are never much larger than our requests, so only an incoming message makes that
 * surplus grow. */
static void take_sample(struct paho *t, struct sample *s)
{
    pthread_mutex_lock(&t->lock);
    int fd = t->fd >= 0 ? t->fd : t->tls_fd;
    read_socket(
        t->tunnel != NULL ? postbag__paho_tunnel_socket(t->tunnel) : fd, s);
    s->is_up = t->fd >= 0;
    s->is_lost = t->state == LINK_LOST;
    s->is_awaiting =
        t->ungranted > 0 || (t->used_slots > 0 && t->request.receive_max > 0);
    if (s->is_up && surplus(s) < t->download.base)
        restart_download(t, s);
    s->incoming = s->is_up ? surplus(s) - t->download.base : 0;
    pthread_mutex_unlock(&t->lock);
}

static uint32_t round_trip_ms(const struct sample *s)
{
    return s->tcp.tcpi_rtt / 1000 + 1;
}

void postbag__paho_path_note_answer(struct paho *t, int fd)
{
    struct sample s;
    read_socket(fd, &s);
    t->answered_ms = postbag__paho_now_ms();
    t->first_trip_ms = round_trip_ms(&s);
}

static void add_bytes(
    const struct sample *s, uint64_t *sent, uint64_t *received)
{
    const struct tcp_info *i = &s->tcp;
    uint64_t headers = (s->local.any.sa_family == AF_INET6 ? 60u : 40u) +
                       (i->tcpi_options & TCPI_OPT_TIMESTAMPS ? 12u : 0u);
    uint64_t data = i->tcpi_bytes_acked;
#if LINUX_VERSION_CODE >= KERNEL_VERSION(4, 19, 0)
    if (i->tcpi_bytes_sent != 0)
        data = i->tcpi_bytes_sent;
#endif
    *sent += data + headers * i->tcpi_segs_out;
    *received += i->tcpi_bytes_received + headers * i->tcpi_segs_in;
}

/* Scales TCP_USER_TIMEOUT with the round-trip time.  A slow link needs a longer
 * timeout, because even a retransmission must wait in the modem's queue. */
static void adapt_user_timeout(struct paho *t, const struct sample *s)
{
    uint32_t ms = round_trip_ms(s) * TIMEOUT_TRIPS;
    ms = ms < USER_TIMEOUT_MS ? USER_TIMEOUT_MS : ms;
    ms = ms > TIMEOUT_MAX_MS ? TIMEOUT_MAX_MS : ms;
    if (ms != t->user_timeout_ms)
        (void)setsockopt(s->fd, IPPROTO_TCP, TCP_USER_TIMEOUT, &ms, sizeof(ms));
    t->user_timeout_ms = ms;
}

static unsigned is_retrying(const struct sample *s)
{
    return s->tcp.tcpi_retransmits > 0 || s->tcp.tcpi_probes > 0;
}

/* Returns 1 if nothing was received for 1.4 keep-alive intervals.  Paho and the
 * broker both give up after 1.5 intervals, so the limit is set just below that. */
static unsigned missed_ping(const struct paho *t, const struct sample *s)
{
    return s->is_up && s->tcp.tcpi_last_data_recv >= t->keepalive_s * 1400;
}

static unsigned is_downloading(const struct paho *t, const struct sample *s)
{
    return s->incoming > BACKLOG_BYTES &&
           s->tcp.tcpi_last_data_recv < t->keepalive_s * 1000;
}

/* Records that a whole packet has arrived.  Also records whether its download took
 * so long that the broker will disconnect.
 *
 * During a long download, the broker's answer to our ping is stuck behind the
 * message.  Paho sends no further ping while it waits for that answer.  So the
 * broker hears nothing from us and closes the connection.  The rest of the message
 * may still arrive, but our PUBACK is then too late. */
void postbag__paho_path_note_packet(struct paho *t)
{
    struct sample s;
    take_sample(t, &s);
    pthread_mutex_lock(&t->lock);
    if (is_downloading(t, &s) &&
        s.tcp.tcpi_last_data_sent >= t->keepalive_s * 1400) {
        t->download.was_late = 1;
        t->download.late_ms = postbag__paho_now_ms();
    }
    restart_download(t, &s);
    pthread_mutex_unlock(&t->lock);
}

unsigned postbag__paho_path_is_download_cut(struct paho *t)
{
    struct sample s;
    take_sample(t, &s);
    pthread_mutex_lock(&t->lock);
    const struct download d = t->download;
    pthread_mutex_unlock(&t->lock);
    uint32_t now_ms = postbag__paho_now_ms();
    if (d.was_late && now_ms - d.late_ms < t->keepalive_s * 1000)
        return 1;
    return is_downloading(t, &s) &&
           now_ms - d.since_ms >= t->keepalive_s * 1400;
}

static unsigned has_seen_gap(const struct sample *s)
{
#if LINUX_VERSION_CODE >= KERNEL_VERSION(5, 4, 0)
    return s->tcp.tcpi_rcv_ooopack > 0;
#else
    (void)s;
    return 0;
#endif
}

/* Classifies how the connection ended, to detect a network that drops large
 * packets.  Such a network shows one of two signs:
 * - If our packets are dropped, TCP retransmits a large segment without success.
 * - If the broker's packets are dropped, our data gets its TCP acknowledgement, but
 *   no MQTT answer arrives. */
enum ending postbag__paho_path_ending(struct paho *t)
{
    struct sample s;
    take_sample(t, &s);
    unsigned is_known = s.tcp.tcpi_bytes_acked != 0 || s.tcp.tcpi_rtt != 0;
    if (!is_known && t->first_trip_ms == 0)
        return ENDED_UNREACHABLE;
    if (s.tcp.tcpi_retransmits >= 2 && s.waiting > SMALL_BYTES)
        return s.is_up ? ENDED_STALL : ENDED_HANDSHAKE_STALL;
    if (is_retrying(&s))
        return ENDED_OTHERWISE;
    if (missed_ping(t, &s))
        return ENDED_STALL;
    uint32_t quiet_ms = is_known ? s.tcp.tcpi_last_data_recv
                                 : postbag__paho_now_ms() - t->answered_ms;
    if (s.is_lost || quiet_ms < STALL_MS)
        return ENDED_OTHERWISE;
    if (s.is_up)
        return s.is_awaiting ? ENDED_STALL : ENDED_OTHERWISE;
    return has_seen_gap(&s) ? ENDED_HANDSHAKE_STALL : ENDED_UNANSWERED;
}

static void describe(struct paho *t, struct postbag_path *out)
{
    struct sample s;
    take_sample(t, &s);
    add_bytes(&s, &out->bytes_sent, &out->bytes_received);
    postbag__paho_target_text(t, out->peer, sizeof(out->peer));
    out->round = t->address_round;
    if (s.tcp.tcpi_bytes_acked == 0 && s.tcp.tcpi_rtt == 0) {
        out->round_trip_ms = t->first_trip_ms;
        uint32_t since_ms = t->answered_ms;
        out->quiet_ms = postbag__paho_now_ms() - since_ms;
        return;
    }
    out->round_trip_ms = round_trip_ms(&s);
    out->quiet_ms = s.tcp.tcpi_last_ack_recv < s.tcp.tcpi_last_data_recv
                        ? s.tcp.tcpi_last_ack_recv
                        : s.tcp.tcpi_last_data_recv;
    out->is_outage = t->needs_keepalive || (missed_ping(t, &s) && s.is_lost) ||
                     (is_retrying(&s) && out->quiet_ms >= OUTAGE_MS);
    if (s.is_up)
        adapt_user_timeout(t, &s);
}

void postbag__paho_inspect(
    struct postbag_transport *base, struct postbag_path *out)
{
    struct paho *t = postbag__paho_of(base);
    postbag__paho_resolver_lock(t->resolver);
    out->bytes_sent = t->bytes_sent;
    out->bytes_received = t->bytes_received;
    if (t->up != NULL)
        describe(t, out);
    postbag__paho_resolver_unlock(t->resolver);
}

int postbag__paho_is_stranded(struct postbag_transport *base)
{
    struct paho *t = postbag__paho_of(base);
    struct sample s;
    postbag__paho_resolver_lock(t->resolver);
    take_sample(t, &s);
    postbag__paho_resolver_unlock(t->resolver);
    int fd = s.fd < 0
                 ? -1
                 : socket(s.local.any.sa_family, SOCK_DGRAM | SOCK_CLOEXEC, 0);
    if (fd < 0)
        return 0;
    /* Test whether the connection's local address still exists, by binding a new
     * socket to it.  Port 0 means any port.  The port field has the same offset for
     * IPv4 and IPv6, so this assignment works for both. */
    s.local.in6.sin6_port = 0;
    int is_gone =
        bind(fd, &s.local.any, sizeof(s.local)) != 0 && errno == EADDRNOTAVAIL;
    (void)close(fd);
    return is_gone || (is_retrying(&s) && s.tcp.tcpi_backoff >= LONG_BACKOFF);
}

/* Returns 1 if a transfer is under way, and sets *taken to a counter that grows
 * with its progress.  The counter is the sum of:
 * - the bytes that the peer has acknowledged;
 * - the number of segments that the peer has received out of order;
 * - the bytes received so far of a large incoming message.  These bytes count as
 *   progress, because the PUBACKs that we wait for are stuck behind that message. */
int postbag__paho_transfers(struct postbag_transport *base, uint64_t *taken)
{
    struct paho *t = postbag__paho_of(base);
    struct sample s;
    /* QoS 0 messages also wait in Paho's queue.  Trust the ring only briefly, because
     * Paho can omit the last callback. */
    int is_queued = t->qos0.oldest != t->qos0.next &&
                    postbag__paho_now_ms() - t->qos0.sent_ms < STALL_MS;
    postbag__paho_resolver_lock(t->resolver);
    take_sample(t, &s);
    postbag__paho_resolver_unlock(t->resolver);
    if (!s.is_up || s.tcp.tcpi_bytes_acked == 0)
        return 0;
    *taken = s.tcp.tcpi_bytes_acked + s.tcp.tcpi_sacked;
    if (!is_downloading(t, &s))
        return s.waiting > 0 || is_queued;
    *taken += (uint64_t)s.incoming;
    return 1;
}

/* Adds the connection's traffic to the totals, and chooses the next keep alive.
 *
 * It also makes close() reset the TCP connection in two cases:
 * - The link is stalled.
 * - Much data is unsent, and the link is slow or we have shut the socket down.
 *
 * After an ordinary close, the kernel would go on sending the unsent data.  That
 * would waste the link, since the next connection sends the same messages again. */
void postbag__paho_path_end(struct paho *t)
{
    static const struct linger reset = {.l_onoff = 1};
    struct sample s;
    take_sample(t, &s);
    add_bytes(&s, &t->bytes_sent, &t->bytes_received);
    unsigned has_backlog = s.waiting > BACKLOG_BYTES;
    if (is_retrying(&s) ||
        (has_backlog && (t->is_shut || s.tcp.tcpi_rtt >= SLOW_TRIP_US)))
        (void)setsockopt(s.fd, SOL_SOCKET, SO_LINGER, &reset, sizeof(reset));
    if (s.is_up)
        postbag__paho_keepalive_plan(t,
            has_backlog || s.incoming > BACKLOG_BYTES,
            has_backlog && missed_ping(t, &s) &&
                s.tcp.tcpi_last_ack_recv < t->keepalive_s * 1000);
}
