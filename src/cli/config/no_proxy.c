/* SPDX-License-Identifier: MIT */
/* no_proxy as curl reads it: "*", or domains, addresses and CIDR networks,
 * separated by commas or blanks. */
#include "config/no_proxy.h"

#include <arpa/inet.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

enum { ITEM_BYTES = 300 };

/* Copy the next item of a list and move on; 0 at the end. */
static int next_item(const char **list, char item[ITEM_BYTES])
{
    const char *start = *list + strspn(*list, ", \t");
    size_t len = strcspn(start, ", \t");

    (void)snprintf(item, ITEM_BYTES, "%.*s", (int)len, start);
    *list = start + len;
    return len > 0;
}

/* Cuts the scheme, the port and the brackets off. */
static const char *host_of(char *uri)
{
    char *scheme_end = strstr(uri, "://");
    char *host = scheme_end == NULL ? uri : scheme_end + strlen("://");
    int has_brackets = host[0] == '[';

    host += has_brackets;
    host[strcspn(host, has_brackets ? "]" : ":/")] = '\0';
    return host;
}

static int is_in_network(int family, const unsigned char *address, char *entry)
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
    if (inet_pton(family, entry[0] == '[' ? host_of(entry) : entry, network) !=
        1)
        return 0;
    for (unsigned long i = 0; i < bits; i++)
        if ((address[i / 8] ^ network[i / 8]) & (0x80 >> (i % 8)))
            return 0;
    return 1;
}

static int is_in_domain(const char *host, const char *entry)
{
    const char *domain = entry + (entry[0] == '.');

    if (strlen(domain) > strlen(host))
        return 0;
    const char *tail = host + strlen(host) - strlen(domain);
    return strcasecmp(tail, domain) == 0 && (tail == host || tail[-1] == '.');
}

static int is_listed(const char *host, const char *list)
{
    unsigned char address[sizeof(struct in6_addr)];
    int family = strchr(host, ':') == NULL ? AF_INET : AF_INET6;
    int is_address = inet_pton(family, host, address) == 1;
    char entry[ITEM_BYTES];

    while (next_item(&list, entry))
        if (strcmp(entry, "*") == 0 ||
            (is_address ? is_in_network(family, address, entry)
                        : is_in_domain(host, entry)))
            return 1;
    return 0;
}

static int are_all_listed(const char *uris, const char *list)
{
    char uri[ITEM_BYTES];

    while (next_item(&uris, uri))
        if (!is_listed(host_of(uri), list))
            return 0;
    return 1;
}

/* NOLINTBEGIN(concurrency-mt-unsafe): only the main thread comes here */
void no_proxy_apply(const char *uri)
{
    static const char *const names[] = {"http_proxy", "https_proxy"};
    const char *list = getenv("no_proxy");

    if (list == NULL)
        list = getenv("NO_PROXY");
    int is_exempt = uri != NULL && list != NULL && are_all_listed(uri, list);
    for (size_t i = 0; i < sizeof(names) / sizeof(names[0]); i++) {
        const char *proxy = getenv(names[i]);

        if (proxy != NULL && (is_exempt || proxy[0] == '\0'))
            (void)unsetenv(names[i]);
    }
}
/* NOLINTEND(concurrency-mt-unsafe) */
