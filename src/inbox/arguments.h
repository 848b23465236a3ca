/* SPDX-License-Identifier: MIT */
/* Reads a command's arguments, which MQTT 3.1.1 wraps in a CloudEvent. */
#ifndef POSTBAG_SRC_INBOX_ARGUMENTS_H
#define POSTBAG_SRC_INBOX_ARGUMENTS_H

#include "base/arena.h"
#include "db/db.h"

/* Copies the arguments to the start of `out`, as JSON text.  Returns POSTBAG_OK,
 * EINVAL if they are not JSON, or another error. */
POSTBAG_CHECK int postbag__arguments_read(
    struct db *db, const struct postbag_command *cmd, struct arena *out);

#endif
