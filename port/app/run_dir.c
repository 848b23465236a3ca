/* SPDX-License-Identifier: MIT */
/* See run_dir.h. */
#include "run_dir.h"

#include <errno.h>
#include <fcntl.h>
#include <glob.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

#define USER_DIR "/dev/shm/postbag-%lu-"

static int is_private(const char *path, uid_t user)
{
    struct stat s;

    return lstat(path, &s) == 0 && S_ISDIR(s.st_mode) && s.st_uid == user &&
           (s.st_mode & (S_IWGRP | S_IWOTH)) == 0;
}

int postbag__run_dir_of_user(uid_t user, int index, char out[RUN_DIR_BYTES])
{
    char pattern[RUN_DIR_BYTES];
    glob_t found = {0};

    (void)snprintf(
        pattern, sizeof(pattern), USER_DIR "??????", (unsigned long)user);
    /* NOLINTNEXTLINE(concurrency-mt-unsafe): no ~ is looked up */
    if (glob(pattern, 0, NULL, &found) == 0)
        for (size_t i = 0; i < found.gl_pathc && index >= 0; i++)
            if (is_private(found.gl_pathv[i], user) && index-- == 0)
                (void)snprintf(out, RUN_DIR_BYTES, "%s", found.gl_pathv[i]);
    globfree(&found);
    return index < 0;
}

static int is_writable(const char *folder)
{
    return faccessat(AT_FDCWD, folder, W_OK | X_OK, AT_EACCESS) == 0;
}

const char *postbag__run_dir_fallback(char own[RUN_DIR_BYTES])
{
    if (is_writable(RUN_DIR_DEFAULT) ||
        (errno == ENOENT && is_writable("/run")))
        return NULL;
    if (postbag__run_dir_of_user(geteuid(), 0, own))
        return own;
    (void)snprintf(
        own, RUN_DIR_BYTES, USER_DIR "XXXXXX", (unsigned long)geteuid());
    return mkdtemp(own);
}
