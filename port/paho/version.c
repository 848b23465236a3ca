/* SPDX-License-Identifier: MIT */
/* Finds the version of the Paho library at run time.  Paho's headers do not state
 * it. */
#include <string.h>

#include "paho_transport.h"

static pthread_once_t once = PTHREAD_ONCE_INIT;
static const char *version = "unknown";
static unsigned has_tls;

/* Reads Paho's version and whether it has TLS.  This must run only once, because
 * MQTTAsync_getVersionInfo rewrites a static table in each call. */
static void read_version(void)
{
    for (const MQTTAsync_nameValue *item = MQTTAsync_getVersionInfo();
         item->name != NULL; item++) {
        if (strcmp(item->name, "Version") == 0)
            version = item->value;
        has_tls |= strcmp(item->name, "OpenSSL version") == 0;
    }
}

unsigned postbag__paho_has_tls(void)
{
    (void)pthread_once(&once, read_version);
    return has_tls;
}

const char *postbag_paho_version(unsigned *is_high_performance)
{
    (void)pthread_once(&once, read_version);
    if (is_high_performance != NULL)
        *is_high_performance = Heap_get_info == NULL;
    return version;
}
