/* SPDX-License-Identifier: MIT */
/*
 * Reduces the TCP segment size for a network that drops large packets without
 * reporting its MTU.  After a stall, the next connection has a smaller maximum
 * segment size.  The SYN announces that size, so it applies in both directions.
 *
 * The size must be set before connect(), which is impossible on Paho's socket.  So
 * a connection with a reduced size goes through our own socket in tunnel.c.
 */
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <string.h>
#include <sys/socket.h>

#include "paho_transport.h"

/* The steps by which the TCP segment size is reduced.  A segment of 1220 bytes
 * fits the minimum MTU of IPv6, and one of 536 bytes fits that of IPv4. */
enum { STEP_FULL, STEP_SMALL, STEP_SMALLEST };
static const int segment_bytes[] = {[STEP_SMALL] = 1220, [STEP_SMALLEST] = 536};

static unsigned is_loopback(const char *address)
{
    return strncmp(address, "127.", 4) == 0 || strcmp(address, "::1") == 0;
}

/* Chooses the next connection's TCP segment size, depending on how this connection
 * ended.
 *
 * A smaller size may be chosen needlessly, because an outage or a hung broker can
 * look like a network that drops large packets.  Smaller segments need more
 * headers, so the smallest size is used sparingly:
 * - STEP_SMALL adds less than 1 % of traffic, so later connections keep it.
 * - STEP_SMALLEST adds 6 %, so it is used only after a clear stall.  It is given up
 *   again once a connection ends without signs of a stall. */
void postbag__paho_segments_plan(struct paho *t, enum ending ending)
{
    struct server *s = t->hop;
    unsigned before = s->segment_step;
    if (is_loopback(t->target_host))
        return;
    switch (ending) {
    case ENDED_UNREACHABLE:
        s->segment_step -= s->may_be_outage;
        break;
    case ENDED_UNANSWERED:
        s->segment_step += before == STEP_FULL;
        break;
    case ENDED_HANDSHAKE_STALL:
    case ENDED_STALL:
        s->segment_step += before < STEP_SMALLEST;
        break;
    case ENDED_OTHERWISE:
        s->segment_step -= before == STEP_SMALLEST;
        break;
    }
    s->may_be_outage = ending == ENDED_STALL && s->segment_step > before;
}

void postbag__paho_segments_limit(const struct paho *t, int fd)
{
    int bytes = segment_bytes[t->hop->segment_step];
    if (bytes != 0)
        (void)setsockopt(fd, IPPROTO_TCP, TCP_MAXSEG, &bytes, sizeof(bytes));
}

const char *postbag__paho_segments_warning(const struct paho *t)
{
    static const char *const texts[] = {
        [STEP_SMALL] = "full-size TCP segments stalled; the path probably "
                       "drops large packets: check the interface's MTU",
        [STEP_SMALLEST] = "TCP segments of 1220 bytes stalled; the path "
                          "probably drops large packets: check the "
                          "interface's MTU"};
    return t->hop != NULL ? texts[t->hop->segment_step] : NULL;
}
