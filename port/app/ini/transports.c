/* SPDX-License-Identifier: MIT */
/* See transports.h. */
#include "ini/transports.h"

#include <stdio.h>

/* The will belongs to the connection that sends. */
static int inbound_new(struct postbag_transport **out, const struct config *c,
    struct postbag_fault *why)
{
    struct postbag_paho_config mqtt = c->mqtt;
    char id[512]; /* the library refuses one that is too long */

    (void)snprintf(id, sizeof(id), "%s-commands", mqtt.client_id);
    mqtt.client_id = c->inbound_client_id != NULL ? c->inbound_client_id : id;
    config_drop_will(&mqtt);
    return postbag_paho_new(out, &mqtt, why);
}

int ini_transports_new(struct postbag_config *engine, const struct config *c,
    int receives, struct postbag_fault *why)
{
    engine->inbound = NULL;
    int err = postbag_paho_new(&engine->transport, &c->mqtt, why);
    if (err != POSTBAG_OK || !receives)
        return err;
    err = engine->transport->ops->check_receiving(engine->transport, why);
    if (err == POSTBAG_OK && !c->engine.single_connection)
        err = inbound_new(&engine->inbound, c, why);
    if (err != POSTBAG_OK)
        engine->transport->ops->destroy(engine->transport);
    return err;
}
