/* SPDX-License-Identifier: MIT */
/* Copies the configuration, applies its defaults and checks its ranges. */
#ifndef POSTBAG_SRC_CONFIG_H
#define POSTBAG_SRC_CONFIG_H

#include "postbag/postbag.h"

enum { SOURCE_BYTES = 256 };
/* The source of a relay that has no name.  Until release 0.11.0, this was the default
 * of the option `source`. */
#define NAMELESS_SOURCE "/gateways/postbag"

/* Copies the caller's config and its strings, and gives unset options their
 * defaults.  Returns OK, EVERSION, EINVAL (the fault names the option) or
 * ENOMEM.  Free the copy even after a failure. */
POSTBAG_CHECK int postbag__config_copy(struct postbag_config *out,
    const struct postbag_config *from, struct postbag_fault *why);
void postbag__config_free(struct postbag_config *c);
/* Writes the source that names a relay by its transport's client ID.  An unset option
 * `source` stays empty in the copy, because its default also depends on the database
 * (outbox/sources.h). */
void postbag__config_own_source(
    struct postbag_transport *t, char *out, size_t size);
/* Checks the value of the numeric option `name`, and replaces 0 by the option's
 * default.  `name` must be a known option.  If the value is out of range, it
 * returns EINVAL with a fault that names the option. */
POSTBAG_CHECK int postbag__config_u32(
    const char *name, uint32_t *value, struct postbag_fault *why);
/* Returns the limit on attempts.  Pass the configured value of max_attempts as
 * `option`.  The configuration leaves that value at 0 if it is unset, so this
 * function supplies the default. */
static inline uint32_t max_attempts_of(uint32_t option)
{
    return option != 0 ? option : 12;
}
/* Returns the default of the text option `name`.  `name` must be a known option. */
const char *postbag__config_default(const char *name);
/* The same for a numeric option. */
uint32_t postbag__config_number(const char *name);

#endif
