/* SPDX-License-Identifier: MIT */
/* Notice writes to one file with inotify; see watch.c. */
#ifndef POSTBAG_LINUX_WATCH_H
#define POSTBAG_LINUX_WATCH_H

#include <stdbool.h>

struct watch {
    int fd;           /* -1: nothing was ever watched */
    int file_wd;      /* -1: not watched */
    int folder_wd;    /* -1: not watched */
    char *path;       /* NULL: nothing is watched */
    char *folder;     /* of path */
    const char *name; /* last part of path, within path */
};

void postbag__linux_watch_init(struct watch *w);
void postbag__linux_watch_free(struct watch *w);
/* POSTBAG_OK, ENOMEM, EIO; on failure nothing is watched. */
int postbag__linux_watch_set(struct watch *w, const char *path);
/* Call before each sleep, to restore a watch that was lost.  Returns true if
 * the file exists again, since it may have been written. */
bool postbag__linux_watch_ready(struct watch *w);
/* Reads the queued events.  Returns true if the file was or may have been
 * written. */
bool postbag__linux_watch_drain(struct watch *w);

#endif
