/* SPDX-License-Identifier: MIT */
/* Operations on a configuration (ini/config.h) that only the command needs. */
#ifndef POSTBAG_CLI_CONFIG_H
#define POSTBAG_CLI_CONFIG_H

#include "common/args.h"
#include "ini/config.h"

/* Copy the configuration for one database (see databases.h).  `name` replaces
 * the * in db, and each %n in the other options except passwords.  With "",
 * nothing is replaced.  Returns an exit code. */
int config_for(const struct config *c, const char *name, struct config *out);

/* The option, or its default. */
uint32_t config_session_expiry_s(const struct postbag_config *engine);

/* Equal digests mean equal values.  The engine's digest leaves out [forward]. */
uint64_t config_digest(const struct config *c);
uint64_t config_engine_digest(const struct config *c);
uint64_t config_section_digest(const struct section *s);

#endif
