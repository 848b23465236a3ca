/* SPDX-License-Identifier: MIT */
/* The configuration: defaults, ranges, an own copy. */
#ifndef POSTBAG_SRC_CONFIG_H
#define POSTBAG_SRC_CONFIG_H

#include "postbag/postbag.h"

/* Adopt the caller's config: every option set, every text ours.
 * EVERSION, EINVAL (the fault names the option), ENOMEM.  Free it also after
 * a failure. */
POSTBAG_CHECK int postbag__config_copy(struct postbag_config *out,
    const struct postbag_config *from, struct postbag_fault *why);
void postbag__config_free(struct postbag_config *c);
/* The same for one numeric option, which must exist: 0 becomes its default.
 * EINVAL (the fault names it): out of its range. */
POSTBAG_CHECK int postbag__config_u32(
    const char *name, uint32_t *value, struct postbag_fault *why);
/* The value of option max_attempts, which stays 0 if it is unset. */
static inline uint32_t max_attempts_of(uint32_t option)
{
    return option != 0 ? option : 12;
}
/* The default of a text option, which must exist. */
const char *postbag__config_default(const char *name);

#endif
