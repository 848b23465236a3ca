/* SPDX-License-Identifier: MIT */
/* Gives headers valid CloudEvents attribute names. */
#ifndef POSTBAG_SRC_ENVELOPE_NAMES_H
#define POSTBAG_SRC_ENVELOPE_NAMES_H

#include "base/arena.h"
#include "db/db.h"

/* *out: `headers`, or a copy with new names in `renamed`.  each_header: the
 * envelope's statement of that name.  EINVAL: a name is not UTF-8. */
POSTBAG_CHECK int postbag__envelope_rename(struct stmt *each_header,
    const char *headers, struct arena *renamed, const char **out);

#endif
