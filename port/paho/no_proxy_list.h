/* SPDX-License-Identifier: MIT */
/*
 * Matches a host against the environment variable no_proxy, as curl does.  The
 * variable holds "*", or domains, addresses and CIDR networks, separated by commas
 * or blanks.  The functions are inline, because both the transport and the
 * `postbag` command use them.
 */
#ifndef POSTBAG_PAHO_NO_PROXY_LIST_H
#define POSTBAG_PAHO_NO_PROXY_LIST_H

#include <arpa/inet.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

enum { NO_PROXY_ITEM_BYTES = 300 };

/* Copies the next item of *list to `item`, and advances *list past it.  Returns 0
 * if there are no more items. */
static inline int no_proxy_next_item(
    const char **list, char item[NO_PROXY_ITEM_BYTES])
{
    const char *start = *list + strspn(*list, ", \t");
    size_t len = strcspn(start, ", \t");

    (void)snprintf(item, NO_PROXY_ITEM_BYTES, "%.*s", (int)len, start);
    *list = start + len;
    return len > 0;
}

/* Returns the host in `uri`, without scheme, port and brackets.  Modifies `uri`. */
static inline const char *no_proxy_host_of(char *uri)
{
    char *scheme_end = strstr(uri, "://");
    char *host = scheme_end == NULL ? uri : scheme_end + strlen("://");
    int has_brackets = host[0] == '[';

    host += has_brackets;
    host[strcspn(host, has_brackets ? "]" : ":/")] = '\0';
    return host;
}

static inline int no_proxy_is_in_network(
    int family, const unsigned char *address, char *entry)
{
    unsigned char network[sizeof(struct in6_addr)];
    unsigned long all = family == AF_INET ? 32 : 128;
    unsigned long bits = all;
    char *slash = strchr(entry, '/');

    if (slash != NULL) {
        char *end;

        *slash = '\0';
        bits = strtoul(slash + 1, &end, 10);
        if (end == slash + 1 || *end != '\0' || bits > all)
            return 0;
    }
    if (inet_pton(family, entry[0] == '[' ? no_proxy_host_of(entry) : entry,
            network) != 1)
        return 0;
    for (unsigned long i = 0; i < bits; i++)
        if ((address[i / 8] ^ network[i / 8]) & (0x80 >> (i % 8)))
            return 0;
    return 1;
}

/* The length of a name without its trailing dot. */
static inline size_t no_proxy_name_len(const char *name)
{
    size_t len = strlen(name);

    return len > 0 && name[len - 1] == '.' ? len - 1 : len;
}

static inline int no_proxy_is_in_domain(const char *host, const char *entry)
{
    const char *domain = entry + (entry[0] == '.');
    size_t host_len = no_proxy_name_len(host);
    size_t len = no_proxy_name_len(domain);

    if (len == 0 || len > host_len)
        return 0;
    const char *tail = host + host_len - len;
    return strncasecmp(tail, domain, len) == 0 &&
           (tail == host || tail[-1] == '.');
}

static inline int no_proxy_is_listed(const char *host, const char *list)
{
    unsigned char address[sizeof(struct in6_addr)];
    int family = strchr(host, ':') == NULL ? AF_INET : AF_INET6;
    int is_address = inet_pton(family, host, address) == 1;
    char entry[NO_PROXY_ITEM_BYTES];

    while (no_proxy_next_item(&list, entry))
        if (strcmp(entry, "*") == 0 ||
            (is_address ? no_proxy_is_in_network(family, address, entry)
                        : no_proxy_is_in_domain(host, entry)))
            return 1;
    return 0;
}

/* Returns the environment variable no_proxy or NO_PROXY, or "" if both are
 * unset. */
static inline const char *no_proxy_list(void)
{
    /* NOLINTBEGIN(concurrency-mt-unsafe): Paho reads the environment too */
    const char *list = getenv("no_proxy");

    if (list == NULL || list[0] == '\0')
        list = getenv("NO_PROXY");
    /* NOLINTEND(concurrency-mt-unsafe) */
    return list != NULL ? list : "";
}

#endif
