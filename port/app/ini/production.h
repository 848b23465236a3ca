/* SPDX-License-Identifier: MIT */
/* Settings that work on a desk, but hurt a fleet. */
#ifndef POSTBAG_INI_PRODUCTION_H
#define POSTBAG_INI_PRODUCTION_H

#include "ini/config.h"

/* Log one warning for each. */
void production_warn(const struct config *c);
/* The one of these that a relay also logs when it starts. */
void production_warn_of_replies(const struct config *c);

#endif
