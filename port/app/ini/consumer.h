/* SPDX-License-Identifier: MIT */
/* Applies a [consumer NAME] section to an engine. */
#ifndef POSTBAG_INI_CONSUMER_H
#define POSTBAG_INI_CONSUMER_H

#include "ini/sections.h"

#define CONSUMER_NEEDS_CLIENT_ID \
    "a consumer needs client_id in [mqtt], so that the broker keeps its " \
    "commands while the device is offline"

/* Applies a [consumer] section to the consumer of that name.  Add the consumer
 * with postbag_on first.  `options` are the section's options, to which the
 * caller may have added hooks.  Returns what postbag_on_options returns. */
int ini_consumer_configure(struct postbag *p, const struct section *s,
    struct postbag_consumer_options options);

#endif
