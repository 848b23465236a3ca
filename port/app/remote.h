/* SPDX-License-Identifier: MIT */
/* The consumer that answers the server's requests, such as `postbag-backend
 * resend`.  Both `postbag relay` and postbag_app_open_file use it. */
#ifndef POSTBAG_PORT_REMOTE_H
#define POSTBAG_PORT_REMOTE_H

#include "ini/sections.h"

struct remote;

/* Returns 1 if this section enables the requests.  It is [consumer postbag], has a
 * filter that ends in /postbag/do/+, and has no `exec`. */
int postbag__remote_is_section(const struct section *s);

/* Adds that section's consumer to the engine `p`, which was opened with `c`.  Call
 * free(*out) after postbag_close, also if this call fails. */
int postbag__remote_subscribe(struct remote **out, struct postbag *p,
    const struct postbag_config *c, const struct section *s);

#endif
