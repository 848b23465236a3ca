/* SPDX-License-Identifier: MIT */
/* See transports.h. */
#include "ini/transports.h"

int ini_transports_new(struct postbag_config *engine, const struct config *c,
    int receives, struct postbag_fault *why)
{
    engine->inbound = NULL;
    int err = postbag_paho_new(&engine->transport, &c->mqtt, why);
    if (err != POSTBAG_OK || !receives)
        return err;
    err = engine->transport->ops->check_receiving(engine->transport, why);
    if (err == POSTBAG_OK && !c->engine.single_connection) {
        char id[INBOUND_ID_BYTES];
        const struct postbag_paho_config mqtt = config_inbound_mqtt(c, id);

        err = postbag_paho_new(&engine->inbound, &mqtt, why);
    }
    if (err != POSTBAG_OK)
        engine->transport->ops->destroy(engine->transport);
    return err;
}
