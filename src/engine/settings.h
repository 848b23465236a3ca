/* SPDX-License-Identifier: MIT */
/*
 * Checks the options during postbag_open.  Then stores the destination, the
 * profile and the limits in the database, because these apply to every program
 * that uses the database.
 *
 * postbag/options.h defines the options and their ranges.
 */
#ifndef POSTBAG_SRC_SETTINGS_H
#define POSTBAG_SRC_SETTINGS_H

#include "engine/context.h"
#include "inbox/versions/versions.h"
#include "mqtt/profile.h"

struct settings {
    const struct engine_context *ctx;
    /* The broker profile that the option `profile` names, or else the one that
     * is stored in the database. */
    const struct postbag_profile *profile;
    struct order_rules
        order;            /* default rules for the version order of commands */
    uint32_t max_payload; /* the limit that is stored in the database */
    int is_single;        /* config.transport also receives commands */
};

/* Checks the options for errors that their numeric ranges cannot catch.  It does
 * not touch storage. */
POSTBAG_CHECK int postbag__settings_check(
    struct settings *s, const struct engine_context *ctx);
/* Copies the options that the user has set into the database, and logs each
 * change.  For any other option, the database keeps its value. */
POSTBAG_CHECK int postbag__settings_store(struct settings *s);
/* Store the profile and limits again, in a database that was restored. */
POSTBAG_CHECK int postbag__settings_restore(const struct settings *s);

#endif
