/* SPDX-License-Identifier: MIT */
/* A link has come up: to whom, and for how long its certificates
 * last.  Engine thread. */
#include <stdio.h>

#include "mqtt/link.h"

enum { DAY_S = 86400, WARN_DAYS = 30 };

static void tell_end(const struct link *l, const char *whose, int64_t end_s)
{
    int64_t left_s = end_s - l->port->wall_ms(l->port->ctx) / 1000;

    if (end_s == 0 || left_s > (int64_t)WARN_DAYS * DAY_S)
        return;
    if (left_s <= 0)
        postbag__log(l->log, POSTBAG_LOG_ERROR, POSTBAG_OK,
            "%s link: %s certificate has expired", l->options.name, whose);
    else
        postbag__log(l->log, POSTBAG_LOG_WARNING, POSTBAG_OK,
            "%s link: %s certificate expires in %ld days", l->options.name,
            whose, (long)(left_s / DAY_S));
}

void postbag__link_tell_up(const struct link *l)
{
    char server[24] = "";

    if (l->server != 0)
        (void)snprintf(server, sizeof(server), ", server %lu",
            (unsigned long)l->server + 1);
    postbag__log(l->log, POSTBAG_LOG_NOTICE, POSTBAG_OK,
        "%s link: connected (MQTT %s%s%s)", l->options.name,
        l->info.mqtt_version >= 5 ? "5" : "3.1.1",
        l->info.session_present ? ", session kept" : "", server);
    tell_end(l, "our", l->info.own_certificate_end_s);
    tell_end(l, "the broker's", l->info.server_certificate_end_s);
}
