/* SPDX-License-Identifier: MIT */
/* The headers that are stored with a command: its user properties, and the
 * expiry time that a service sends in the topic.  Pure. */
#ifndef POSTBAG_SRC_HEADERS_H
#define POSTBAG_SRC_HEADERS_H

#include "mqtt/service.h"

enum { HEADERS_EXPIRY_SIZE = 64 };

/*
 * *out is a JSON object for postbag__free, or NULL if there are no headers.
 * The service's expiry becomes expirytime, unless the command's own is earlier.
 * `invalid` gets that header if it is no time, else "".  OK or ENOMEM.
 */
POSTBAG_CHECK int postbag__headers_make(const struct postbag_frame *f,
    const struct request_rule *rule, char **out,
    char invalid[HEADERS_EXPIRY_SIZE]);

#endif
