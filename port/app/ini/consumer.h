/* SPDX-License-Identifier: MIT */
/* Applies a [consumer NAME] section to an engine. */
#ifndef POSTBAG_INI_CONSUMER_H
#define POSTBAG_INI_CONSUMER_H

#include "ini/sections.h"

#define CONSUMER_NEEDS_CLIENT_ID \
    "a consumer needs client_id in [mqtt], so that the broker keeps its " \
    "commands while the device is offline"

/* Applies the [consumer NAME] section `s` to the consumer NAME.  Add that
 * consumer with postbag_on first.  For `options`, pass a copy of
 * s->keys.consumer.options, with any hooks added.  Returns what
 * postbag_on_options returns. */
int ini_consumer_configure(struct postbag *p, const struct section *s,
    struct postbag_consumer_options options);

#endif
