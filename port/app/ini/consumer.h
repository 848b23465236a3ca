/* SPDX-License-Identifier: MIT */
/* Applies a [consumer NAME] section to an engine. */
#ifndef POSTBAG_INI_CONSUMER_H
#define POSTBAG_INI_CONSUMER_H

#include "ini/sections.h"

#define CONSUMER_NEEDS_CLIENT_ID \
    "a consumer needs client_id in [mqtt], so that the broker keeps its " \
    "commands while the device is offline"

/* Give the section's keys to its consumer, after postbag_on.  options: those of
 * the section, with any hooks of the caller.  Returns as postbag_on_options. */
int ini_consumer_configure(struct postbag *p, const struct section *s,
    struct postbag_consumer_options options);

#endif
