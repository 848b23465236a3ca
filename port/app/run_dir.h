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

/* Finds the user's private run folder in /dev/shm, and writes its path to `out`.
 * Relays that start together may each create such a folder, so `index` selects
 * among them, from 0.  Returns 1 if that folder exists. */
int postbag__run_dir_of_user(uid_t user, int index, char out[RUN_DIR_BYTES]);

/* Returns the user's private run folder in /dev/shm, stored in `own`, and creates
 * it if necessary.  Returns NULL if the relay should use /run/postbag, because that
 * is writable or because no private folder can be created. */
const char *postbag__run_dir_fallback(char own[RUN_DIR_BYTES]);

#endif
