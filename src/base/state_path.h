/* SPDX-License-Identifier: MIT */
/* The path of a relay's state file. */
#ifndef POSTBAG_SRC_STATE_PATH_H
#define POSTBAG_SRC_STATE_PATH_H

#include <stddef.h>

#include "postbag/postbag.h"

/*
 * Builds run_dir/<hash of db_path>-<dest>.state.  The relay and the tools must
 * get the same name, so db_path must be absolute (postbag__db_path).  Bytes of
 * dest outside [A-Za-z0-9_.-] become '_'.  Returns OK, or ETOOBIG if the name
 * does not fit into out.
 */
POSTBAG_CHECK int postbag__state_path(const char *run_dir, const char *db_path,
    const char *dest, char *out, size_t size);

#endif
