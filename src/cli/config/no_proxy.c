/* SPDX-License-Identifier: MIT */
#include "config/no_proxy.h"

#include "no_proxy_list.h"

/* NOLINTBEGIN(concurrency-mt-unsafe): only the main thread comes here */
void no_proxy_apply(const char *uri)
{
    static const char *const names[] = {"http_proxy", "https_proxy"};
    char broker[NO_PROXY_ITEM_BYTES];
    int is_exempt = uri != NULL;

    while (is_exempt && no_proxy_next_item(&uri, broker))
        is_exempt =
            no_proxy_is_listed(no_proxy_host_of(broker), no_proxy_list());
    for (size_t i = 0; i < sizeof(names) / sizeof(names[0]); i++) {
        const char *proxy = getenv(names[i]);

        if (proxy != NULL && (is_exempt || proxy[0] == '\0'))
            (void)unsetenv(names[i]);
    }
}
/* NOLINTEND(concurrency-mt-unsafe) */
