/* SPDX-License-Identifier: MIT */
/*
 * Smaller TCP segments for a path that drops large packets and does not report
 * its MTU.  After a stall, the next connection has a smaller maximum segment
 * size.  The SYN announces it, so it applies in both directions.
 *
 * The size must be set before connect, which Paho's socket does not allow.  Such
 * a connection therefore goes through a tunnel.
 */
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <string.h>
#include <sys/socket.h>

#include "paho_transport.h"

/* The two limits fit the smallest MTU of IPv6 and of IPv4. */
enum { STEP_FULL, STEP_SMALL, STEP_SMALLEST };
static const int segment_bytes[] = {[STEP_SMALL] = 1220, [STEP_SMALLEST] = 536};

static unsigned is_loopback(const char *address)
{
    return strncmp(address, "127.", 4) == 0 || strcmp(address, "::1") == 0;
}

/* An outage or a hung broker can look like such a path.  Small segments add
   under 1 % to a transfer, so later connections keep them.  The smallest add 6
   %, so they need better evidence and last for one connection. */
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
