/* SPDX-License-Identifier: MIT */
/*
 * Choosing the server and the address for a connection attempt.
 *
 * The first attempt takes the address that worked last, or else the first address
 * that the resolver returned (RFC 6724).  Further attempts alternate between IPv6
 * and IPv4, because often one of the two does not work at all.  (Paho would try one
 * address per name.)
 *
 * Call this file's functions with the resolver's lock held.  target_worked and
 * target_text may also be called from the connection's callbacks.
 */
#include <netdb.h>
#include <netinet/in.h>
#include <stdio.h>
#include <string.h>

#include "paho_transport.h"

const struct server *postbag__paho_target_server(struct paho *t, uint32_t n)
{
    t->server = (uint32_t)(n % t->servers.count);
    struct server *s = &t->servers.list[t->server];
    t->host_name = s->host;
    t->hop = s->is_proxied ? &t->servers.proxy : s;
    (void)snprintf(t->target_host, sizeof(t->target_host), "%s", t->hop->host);
    t->address_round = t->hop->is_numeric ? t->hop->tries++ : 0;
    return t->hop;
}

/* Returns 1 for an IPv4 or IPv6 address that Paho can connect to.  A link-local
 * IPv6 address is unusable, because Paho drops its interface (the scope id). */
static unsigned is_usable(const struct addrinfo *a)
{
    if (a->ai_family != AF_INET6)
        return a->ai_family == AF_INET;
    const struct sockaddr_in6 *in6 = (const void *)a->ai_addr;
    return in6->sin6_scope_id == 0;
}

/* Writes one usable address of `list` to `out` as text.  `is_v6` selects IPv6 or
 * IPv4, and `n` counts the usable addresses of that family from 0.  Returns 0 if
 * there is no such address. */
static unsigned find(
    const struct addrinfo *list, unsigned is_v6, uint32_t n, char *out)
{
    for (const struct addrinfo *a = list; a != NULL; a = a->ai_next) {
        if (is_usable(a) && (a->ai_family == AF_INET6) == is_v6 && n-- == 0)
            return getnameinfo(a->ai_addr, a->ai_addrlen, out, HOST_BYTES, NULL,
                       0, NI_NUMERICHOST) == 0;
    }
    return 0;
}

int postbag__paho_target_pick(struct paho *t, const struct addrinfo *list)
{
    struct server *s = t->hop;
    char address[HOST_BYTES];
    uint32_t count[2] = {0};
    uint32_t first[2] = {0};
    for (unsigned v6 = 0; v6 < 2; v6++) {
        for (; find(list, v6, count[v6], address); count[v6]++) {
            if (strcmp(address, s->good) == 0)
                first[v6] = count[v6];
        }
    }
    uint32_t n = s->tries++;
    unsigned is_v6 = count[0] == 0;
    if (count[is_v6] == 0)
        return POSTBAG_ELINK;
    if (count[0] > 0 && count[1] > 0) {
        is_v6 = s->good[0] != '\0' ? strchr(s->good, ':') != NULL
                                   : list->ai_family == AF_INET6;
        is_v6 ^= n % 2;
        n /= 2;
    }
    t->address_round = n / count[count[1] > count[0]];
    return find(list, is_v6, (first[is_v6] + n) % count[is_v6], t->target_host)
               ? POSTBAG_OK
               : POSTBAG_ELINK;
}

void postbag__paho_target_worked(struct paho *t)
{
    struct server *s = t->hop;
    s->tries = 0;
    (void)snprintf(s->good, sizeof(s->good), "%s", t->target_host);
}

void postbag__paho_target_uri(const struct paho *t, char *out, size_t size)
{
    if (t->tunnel != NULL) {
        (void)snprintf(
            out, size, "tcp://%s", postbag__paho_tunnel_address(t->tunnel));
        return;
    }
    const char *host = t->servers.is_tls ? t->tls_alias : t->target_host;
    char where[ALIAS_BYTES + 8];
    postbag__paho_host_and_port(host, t->hop->port, where, sizeof(where));
    (void)snprintf(
        out, size, "%s://%s", t->servers.is_tls ? "ssl" : "tcp", where);
}

void postbag__paho_target_text(const struct paho *t, char *out, size_t size)
{
    char where[HOST_BYTES + 8];
    postbag__paho_host_and_port(
        t->target_host, t->hop->port, where, sizeof(where));
    if (t->hop == &t->servers.proxy) {
        char broker[HOST_BYTES + 8];
        postbag__paho_host_and_port(t->host_name,
            t->servers.list[t->server].port, broker, sizeof(broker));
        (void)snprintf(out, size, "%s (through proxy %s)", broker, where);
    } else if (strcmp(t->host_name, t->target_host) == 0)
        (void)snprintf(out, size, "%s", where);
    else
        (void)snprintf(out, size, "%s (%s)", t->host_name, where);
}
