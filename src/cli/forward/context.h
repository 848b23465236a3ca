/* SPDX-License-Identifier: MIT */
/* What the parts of one database's forwarding share.  Lock order: Paho's mutex,
 * the store, an intake's queue or the routes, the host. */
#ifndef POSTBAG_CLI_FORWARD_CONTEXT_H
#define POSTBAG_CLI_FORWARD_CONTEXT_H

#include "forward/host.h"
#include "forward/routes.h"
#include "forward/store.h"

struct forward_context {
    struct host host;
    struct store store;
    struct routes routes;
    struct uplink *uplink;
};

#endif
