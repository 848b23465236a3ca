/* SPDX-License-Identifier: MIT */
/* Warns of settings that work in development, but cause harm in production. */
#ifndef POSTBAG_INI_PRODUCTION_H
#define POSTBAG_INI_PRODUCTION_H

#include "ini/config.h"

/* Logs one warning for each setting that is harmful in production. */
void production_warn(const struct config *c);
/* Logs only the production warnings that concern replies to commands.  A relay also
 * calls this when it starts. */
void production_warn_of_replies(const struct config *c);

#endif
