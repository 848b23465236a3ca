/* SPDX-License-Identifier: MIT */
/*
 * Chooses the folder for a relay's run-time files if the option run_dir is unset.
 * The default is /run/postbag.  A user who cannot write there gets
 * /dev/shm/postbag-UID-XXXXXX, with a random suffix and mode 700.  Such a folder is
 * never used if another user owns it.
 */
#ifndef POSTBAG_PORT_RUN_DIR_H
#define POSTBAG_PORT_RUN_DIR_H

#include <sys/types.h>

#define RUN_DIR_DEFAULT "/run/postbag"

enum { RUN_DIR_BYTES = 64 };

/* Finds a private run folder of the user in /dev/shm, and writes its path to `out`.
 * A user can have several, because relays that start together may each create one.
 * `index` selects among them, from 0.  Returns 1 if that folder exists. */
int postbag__run_dir_of_user(uid_t user, int index, char out[RUN_DIR_BYTES]);

/* Returns NULL if the relay should use /run/postbag: either that folder is
 * writable, or no private folder can be created.  Otherwise returns the path of
 * the user's private run folder in /dev/shm, stored in `own`.  Creates the
 * private folder if necessary. */
const char *postbag__run_dir_fallback(char own[RUN_DIR_BYTES]);

#endif
