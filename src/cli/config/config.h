/* SPDX-License-Identifier: MIT */
/* Operations on a configuration (ini/config.h) that the postbag program needs,
 * but the library does not. */
#ifndef POSTBAG_CLI_CONFIG_H
#define POSTBAG_CLI_CONFIG_H

#include "common/args.h"
#include "ini/config.h"

/* Copy `c` to `out`, and adapt the copy to one database.  The option `db` may match
 * several databases with a *, and `name` is the text that the * matched for this
 * database.  Returns an exit code.
 *
 * Unless `name` is "", it is substituted for:
 * - the * in `db`
 * - each %n in the other options, except in passwords and `exec` */
int config_for(const struct config *c, const char *name, struct config *out);

/* Return the option session_expiry_s, or its default if it is not set.  With
 * clean_session, return 0. */
uint32_t config_session_expiry_s(const struct postbag_config *engine);

/* Hashes of the option values, with which a reload detects changes.
 * config_engine_digest leaves out the [forward] sections. */
uint64_t config_digest(const struct config *c);
uint64_t config_engine_digest(const struct config *c);
uint64_t config_section_digest(const struct section *s);

#endif
