/* SPDX-License-Identifier: MIT */
/* The newest Paho that the workarounds were checked with.  `postbag doctor` includes
 * this header too.  To check a further one, run paho_builds in
 * tests/contract/transport. */
#ifndef POSTBAG_PAHO_LAST_CHECKED_H
#define POSTBAG_PAHO_LAST_CHECKED_H

#include <string.h>

#define LAST_CHECKED "1.3.17"

/* A version with a suffix is a vendor's, which we have not checked. */
static inline unsigned postbag__paho_is_checked(const char *version)
{
    return strverscmp(version, LAST_CHECKED) <= 0 &&
           strlen(version) == strlen(LAST_CHECKED);
}

#endif
