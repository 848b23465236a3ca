/* SPDX-License-Identifier: MIT */
#include "config/no_proxy.h"

#include "no_proxy_list.h"

static int are_all_listed(const char *uris, const char *list)
{
    char uri[NO_PROXY_ITEM_BYTES];

    while (no_proxy_next_item(&uris, uri))
        if (!no_proxy_is_listed(no_proxy_host_of(uri), list))
            return 0;
    return 1;
}

/* NOLINTBEGIN(concurrency-mt-unsafe): only the main thread comes here */
void no_proxy_apply(const char *uri)
{
    static const char *const names[] = {"http_proxy", "https_proxy"};
    int is_exempt = uri != NULL && are_all_listed(uri, no_proxy_list());

    for (size_t i = 0; i < sizeof(names) / sizeof(names[0]); i++) {
        const char *proxy = getenv(names[i]);

        if (proxy != NULL && (is_exempt || proxy[0] == '\0'))
            (void)unsetenv(names[i]);
    }
}
/* NOLINTEND(concurrency-mt-unsafe) */
