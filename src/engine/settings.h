/* SPDX-License-Identifier: MIT */
/*
 * The options at postbag_open: first they are checked, then those that apply to
 * every user of the database (destination, profile, limits) are stored in it.
 * The options themselves and their ranges are defined in postbag/options.h.
 */
#ifndef POSTBAG_SRC_SETTINGS_H
#define POSTBAG_SRC_SETTINGS_H

#include "engine/context.h"
#include "inbox/versions/versions.h"
#include "mqtt/profile.h"

struct settings {
    const struct engine_context *ctx;
    const struct postbag_profile *profile; /* the option's or the stored one */
    struct order_rules order; /* for consumers without their own rules */
    uint32_t max_payload;     /* the database's */
    int is_single;            /* config.transport also receives commands */
};

/* Option inbox_keep_s, or its default, which follows session_expiry_s. */
uint32_t postbag__settings_inbox_keep_s(const struct postbag_config *c);

/* Check what a range cannot express.  Touches no storage. */
POSTBAG_CHECK int postbag__settings_check(
    struct settings *s, const struct engine_context *ctx);
/* Store the options that are set and log what changes.  For the others the
 * database keeps its values. */
POSTBAG_CHECK int postbag__settings_store(struct settings *s);
/* Store the profile and limits again, in a database that was restored. */
POSTBAG_CHECK int postbag__settings_restore(const struct settings *s);

#endif
