/* SPDX-License-Identifier: MIT */
/* Decides when a certificate needs renewing.  The log, the health message and
 * `postbag check` share this rule, so that they agree. */
#ifndef POSTBAG_SRC_LINK_CERTIFICATE_H
#define POSTBAG_SRC_LINK_CERTIFICATE_H

#include "base/lesser.h"

/* These are the values of the finding `certificate` in POSTBAG_FINDING_MAP. */
enum { CERTIFICATE_OK, CERTIFICATE_EXPIRING, CERTIFICATE_EXPIRED };

/* A certificate is expiring during its last 30 days or its last quarter, whichever
 * is shorter.  The times count from 1970.  An unknown start is 0, which gives 30
 * days.  An unset clock is far in the past, and so gives CERTIFICATE_OK. */
static inline int certificate_state(
    int64_t start_s, int64_t end_s, int64_t now_s)
{
    if (end_s <= 0 ||
        end_s - now_s > lesser(INT64_C(30) * 86400, end_s / 4 - start_s / 4))
        return CERTIFICATE_OK;
    return now_s < end_s ? CERTIFICATE_EXPIRING : CERTIFICATE_EXPIRED;
}

#endif
