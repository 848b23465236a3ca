/* SPDX-License-Identifier: MIT */
/* Warns of settings that work in development, but cause harm in production. */
#ifndef POSTBAG_INI_PRODUCTION_H
#define POSTBAG_INI_PRODUCTION_H

#include "ini/config.h"

/* Log one warning for each such setting. */
void production_warn(const struct config *c);
/* Log only the warnings about replies.  A relay also does this when it starts. */
void production_warn_of_replies(const struct config *c);

#endif
