/* SPDX-License-Identifier: MIT */
/* What only the command does with a configuration (ini/config.h). */
#ifndef POSTBAG_CLI_CONFIG_H
#define POSTBAG_CLI_CONFIG_H

#include "common/args.h"
#include "ini/config.h"

/* A copy with this name for the * of db and each %n of the others, but for
 * passwords (databases.h); "": as it is.  An exit code. */
int config_for(const struct config *c, const char *name, struct config *out);

/* The option, or its default. */
uint32_t config_session_expiry_s(const struct postbag_config *engine);

/* Equal digests mean equal values.  The engine's leaves out [forward]. */
uint64_t config_digest(const struct config *c);
uint64_t config_engine_digest(const struct config *c);
uint64_t config_section_digest(const struct section *s);

#endif
