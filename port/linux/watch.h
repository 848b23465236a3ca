/* SPDX-License-Identifier: MIT */
/* Notice writes to one file with inotify; see watch.c. */
#ifndef POSTBAG_LINUX_WATCH_H
#define POSTBAG_LINUX_WATCH_H

#include <stdbool.h>

struct watch {
    int fd;           /* the inotify descriptor, or -1 before first use */
    int file_wd;      /* inotify's watch of the file, or -1 */
    int folder_wd;    /* inotify's watch of the folder, or -1 */
    char *path;       /* the watched file, or NULL if there is none */
    char *folder;     /* the folder that contains `path` */
    const char *name; /* points to the file name within `path` */
};

void postbag__linux_watch_init(struct watch *w);
void postbag__linux_watch_free(struct watch *w);
/* Starts watching the file at `path`, in place of any earlier one.  Returns
 * POSTBAG_OK, ENOMEM or EIO.  After a failure, nothing is watched. */
int postbag__linux_watch_set(struct watch *w, const char *path);
/* Restores the inotify watch if it was lost.  Call this before each sleep.  Returns
 * true if it has just restored the watch on the file.  The caller must then assume
 * that the file was written while it was not watched. */
bool postbag__linux_watch_ready(struct watch *w);
/* Reads the queued events.  Returns true if the file was or may have been
 * written. */
bool postbag__linux_watch_drain(struct watch *w);

#endif
