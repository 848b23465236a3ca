/* SPDX-License-Identifier: MIT */
/* Settings that work on a desk, but hurt a fleet. */
#ifndef POSTBAG_CLI_PRODUCTION_H
#define POSTBAG_CLI_PRODUCTION_H

#include "config/config.h"

/* One warning on stderr for each. */
void production_warn(const struct config *c);
/* The one of these that a relay also logs when it starts. */
void production_warn_of_replies(const struct config *c);

#endif
