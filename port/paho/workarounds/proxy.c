/* SPDX-License-Identifier: MIT */
/*
 * Workaround for Paho 1.3.12 to 1.3.16, which takes a web proxy from the
 * environment and would send MQTT there (Paho issues 1283, 1344, 1473).
 *
 * No option turns that off, and a library must not change the environment.  So if
 * the environment names a proxy that Paho would use, we refuse to start.  A
 * connection through our own tunnel (tunnel.c) is still allowed: we give Paho the
 * tunnel as its proxy, which overrides the environment.
 *
 * Paho's rules depend on its version:
 * - Up to 1.3.13, it always uses http_proxy or https_proxy, even if the variable is
 *   empty.  It ignores no_proxy.
 * - From 1.3.14, it uses those variables only if PAHO_C_CLIENT_USE_HTTP_PROXY is
 *   TRUE.  For TLS, it falls back to http_proxy if https_proxy is unset.  It
 *   matches no_proxy against the address that we pass, not against the broker's
 *   name.
 */
#include <stdlib.h>

#include "workarounds.h"

#define REQUEST "PAHO_C_CLIENT_USE_HTTP_PROXY"

static const char *variable(const char *name)
{
    /* This is unsafe only if another thread changes the environment, which
       would break Paho too. */
    return getenv(name); /* NOLINT(concurrency-mt-unsafe) */
}

static int needs_request(void)
{
    const char *version = postbag_paho_version(NULL);
    return version[0] >= '1' && version[0] <= '9' &&
           strverscmp(version, "1.3.14") >= 0;
}

/* Returns the name of the environment variable from which Paho would take a proxy,
 * or NULL if Paho would connect directly. */
static const char *proxy_variable(unsigned is_tls)
{
    const char *name = is_tls ? "https_proxy" : "http_proxy";
    if (needs_request()) {
        const char *request = variable(REQUEST);
        if (request == NULL || strncmp(request, "TRUE", strlen("TRUE")) != 0)
            return NULL;
        if (variable(name) == NULL)
            name = "http_proxy";
    }
    return variable(name) != NULL ? name : NULL;
}

int postbag__paho_proxy_check(unsigned is_tls, struct postbag_fault *why)
{
    const char *name = proxy_variable(is_tls);
    if (name == NULL)
        return POSTBAG_OK;
    return postbag__paho_refuse(why, POSTBAG_EINVAL,
        "uri: the environment has %s, and Paho would send MQTT there; unset %s"
        " for this program to connect directly, or set option proxy",
        name, needs_request() ? REQUEST : name);
}

unsigned postbag__paho_proxy_needs_override(void)
{
    /* Paho sleeps 250 ms whenever it waits for a proxy's answer.  To avoid that
     * delay, give Paho the tunnel as its proxy only if we must override a proxy
     * in the environment. */
    return proxy_variable(0) != NULL;
}
