/* SPDX-License-Identifier: MIT */
/*
 * Explains refusals that the device's name may cause.  The usual ACL allows a
 * device only the topics of the name in its login.  So the name is suspect if it
 * differs from the certificate's, or from the one that the database had before.
 * Either can be intended, so it is reported only if the broker refuses
 * something.
 *
 * The table outbox_name has each destination's name and the one before it.  It
 * is created on demand.  Engine thread.
 */
#ifndef POSTBAG_SRC_DEVICE_NAME_H
#define POSTBAG_SRC_DEVICE_NAME_H

#include "engine/context.h"
#include "mqtt/link.h"

/* Start with zeros, also after the lease was acquired again. */
struct device_name {
    char previous[256];  /* "": the name has never changed */
    char mismatch[256];  /* both names, in a sentence; "": none differs */
    uint32_t generation; /* of the connection that mismatch describes */
    int is_stored, is_logged;
};

/* Store the name if it is new, and update the mismatch.  It needs the lease.  An
 * error is ignored, because a diagnosis must not stop the sending. */
void postbag__device_name_step(struct device_name *n,
    const struct engine_context *ctx, const struct link *link);

/* Returns the mismatch if is_refused, and otherwise "".  The first
 * mismatch that it returns is also logged. */
const char *postbag__device_name_report(
    struct device_name *n, const struct log *log, int is_refused);

#endif
