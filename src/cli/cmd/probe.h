/* SPDX-License-Identifier: MIT */
/* What doctor finds out by trying it. */
#ifndef POSTBAG_CLI_PROBE_H
#define POSTBAG_CLI_PROBE_H

#include "config/config.h"
#include "postbag/transport.h"

struct storage_probe {
    int is_in_ram;   /* tmpfs: nothing outlives the power */
    int64_t sync_us; /* the median of some, each after a page was written */
    int cause;       /* errno; 0: it was measured */
};

/* With a file beside the database that is gone at once. */
void probe_storage(const char *db_path, struct storage_probe *out);

struct broker_probe {
    struct postbag_link link; /* mqtt_version 0: there was no connection */
    char error[280];
};

/* Connect to its first server as its relay would, and leave in order.  The
 * broker throws out whoever has that client id. */
void probe_broker(const struct config *config, struct broker_probe *out);

#endif
