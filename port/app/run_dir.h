/* SPDX-License-Identifier: MIT */
/*
 * Where the live state is if no run_dir is given: in /run/postbag, or, for a
 * user who cannot write there, in /dev/shm/postbag-UID-XXXXXX.  That folder has
 * a random name and mode 700, and one of another owner is never used.
 */
#ifndef POSTBAG_PORT_RUN_DIR_H
#define POSTBAG_PORT_RUN_DIR_H

#include <sys/types.h>

#define RUN_DIR_DEFAULT "/run/postbag"

enum { RUN_DIR_BYTES = 64 };

/* Find this user's own folder; relays that start together may each create one,
 * which index counts from 0.  Returns 1 if there is one. */
int postbag__run_dir_of_user(uid_t user, int index, char out[RUN_DIR_BYTES]);

/* For a relay: fills and returns `own` with the user's own folder, created if
 * need be.  NULL: use the default, because it is writable or there is nothing
 * else. */
const char *postbag__run_dir_fallback(char own[RUN_DIR_BYTES]);

#endif
