/* SPDX-License-Identifier: MIT */
/*
 * Without option run_dir, the live state is in /run/postbag.  For a user who
 * cannot write there, it is in /dev/shm/postbag-UID-XXXXXX.  That folder has a
 * random name and mode 700.  A folder of another owner is never used.
 */
#ifndef POSTBAG_PORT_RUN_DIR_H
#define POSTBAG_PORT_RUN_DIR_H

#include <sys/types.h>

#define RUN_DIR_DEFAULT "/run/postbag"

enum { RUN_DIR_BYTES = 64 };

/* Finds this user's own folder.  Relays that start together may each create one,
 * so `index` selects among them, from 0.  Returns 1 if that folder exists. */
int postbag__run_dir_of_user(uid_t user, int index, char out[RUN_DIR_BYTES]);

/* For a relay: fills and returns `own` with the user's own folder, created if
 * need be.  Returns NULL if the default is to be used, because it is writable or
 * no folder can be created. */
const char *postbag__run_dir_fallback(char own[RUN_DIR_BYTES]);

#endif
