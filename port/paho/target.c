/* SPDX-License-Identifier: MIT */
/*
 * Where an attempt goes: which of the transport's servers, and which of its
 * addresses.
 *
 * Each attempt on a server takes the next of its addresses, in the order that
 * the resolver gives (RFC 6724), until one has let us in.  That one is taken
 * again the next time: it is noted when the broker answers and struck out when
 * it is taken, so that an address that fails, in whatever way, loses its
 * place by itself.  (Paho would try one address per name, IPv4 first.)
 *
 * Called with the lock of resolve.c held, but for worked and text, which are
 * for the callbacks of the connection too.
 */
#include <netdb.h>
#include <netinet/in.h>
#include <stdio.h>
#include <string.h>

#include "paho_transport.h"

static void set_host(struct paho *t, const char *host)
{
    (void)snprintf(t->target_host, sizeof(t->target_host), "%s", host);
}

const struct server *postbag__paho_target_server(struct paho *t, uint32_t n)
{
    t->server = (uint32_t)(n % t->servers.count);
    struct server *s = &t->servers.list[t->server];
    t->host_name = s->host;
    t->hop = s->is_proxied ? &t->servers.proxy : s;
    set_host(t, t->hop->host);
    return t->hop;
}

/* Paho drops the interface that a link-local address needs. */
static unsigned is_usable(const struct addrinfo *a)
{
    if (a->ai_family != AF_INET6)
        return a->ai_family == AF_INET;
    const struct sockaddr_in6 *in6 = (const void *)a->ai_addr;
    return in6->sin6_scope_id == 0;
}

static size_t count(const struct addrinfo *list)
{
    size_t usable = 0;
    for (const struct addrinfo *a = list; a != NULL; a = a->ai_next)
        usable += is_usable(a);
    return usable;
}

/* The usable address number n, from 0; 0 if there are not so many. */
static unsigned find(
    const struct addrinfo *list, size_t n, char *out, size_t size)
{
    for (const struct addrinfo *a = list; a != NULL; a = a->ai_next) {
        if (is_usable(a) && n-- == 0)
            return getnameinfo(a->ai_addr, a->ai_addrlen, out, (socklen_t)size,
                       NULL, 0, NI_NUMERICHOST) == 0;
    }
    return 0;
}

static unsigned contains(const struct addrinfo *list, const char *address)
{
    char found[HOST_BYTES];
    for (size_t n = 0; find(list, n, found, sizeof(found)); n++) {
        if (strcmp(found, address) == 0)
            return 1;
    }
    return 0;
}

int postbag__paho_target_pick(struct paho *t, const struct addrinfo *list)
{
    struct server *s = t->hop;
    size_t usable = count(list);
    if (usable == 0)
        return POSTBAG_ELINK;
    unsigned is_picked = contains(list, s->good);
    if (is_picked)
        set_host(t, s->good);
    else
        is_picked = find(
            list, s->tries++ % usable, t->target_host, sizeof(t->target_host));
    s->good[0] = '\0';
    return is_picked ? POSTBAG_OK : POSTBAG_ELINK;
}

void postbag__paho_target_worked(struct paho *t)
{
    struct server *s = t->hop;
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
