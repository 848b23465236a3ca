/* SPDX-License-Identifier: MIT */
/* See transports.h. */
#include "config/transports.h"

#include "config/no_proxy.h"
#include "ini/transports.h"

int transports_new(struct postbag_config *engine, const struct config *c,
    struct postbag_fault *why)
{
    no_proxy_apply(c->mqtt.uri);
    return ini_transports_new(
        engine, c, config_count(c, SECTION_CONSUMER) > 0, why);
}
