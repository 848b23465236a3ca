/* SPDX-License-Identifier: MIT */
/* Detects a device name that may be wrong, in order to explain a refusal by the
 * broker.  A wrong name causes refusals because the usual ACL allows a device only
 * the topics that contain its login name.
 *
 * The device's name may be wrong if it differs from:
 * - the name in the device's certificate, or
 * - the name that the device had earlier with this database.
 *
 * Either difference can be intended, so it is reported only if the broker refuses
 * something.
 *
 * The table outbox_name has the current and the previous device name for each
 * destination.  It is created on demand.  This code runs on the engine's thread. */
#ifndef POSTBAG_SRC_DEVICE_NAME_H
#define POSTBAG_SRC_DEVICE_NAME_H

#include "engine/context.h"
#include "mqtt/link.h"

/* Zero this struct at the start, and each time the lease is acquired. */
struct device_name {
    char previous[256]; /* the device's earlier name; "" if it never changed */
    /* A sentence that says which two names differ, or "" if the names agree. */
    char mismatch[256];
    uint32_t
        generation; /* the connection for which `mismatch` was last computed */
    int is_stored, is_logged;
};

/* Stores the device's name if it is new, and updates n->mismatch.  The caller must
 * hold the lease.  Errors are ignored, because a diagnosis must not stop the
 * sending. */
void postbag__device_name_step(struct device_name *n,
    const struct engine_context *ctx, const struct link *link);

/* Returns n->mismatch if is_refused is set, and otherwise "".  The first mismatch
 * that is returned is also logged. */
const char *postbag__device_name_report(
    struct device_name *n, const struct log *log, int is_refused);

#endif
