/* SPDX-License-Identifier: MIT */
/* Decides whether the user has put a database in RAM on purpose.  A database in RAM
 * is reported as a problem only if it seems to be there by accident. */
#ifndef POSTBAG_SRC_CHOSEN_RAM_H
#define POSTBAG_SRC_CHOSEN_RAM_H

#include <string.h>

/* Returns 1 if the database's path is under /tmp, /run or /dev/shm.  These folders
 * are known to be in RAM, so a user who names one has chosen RAM on purpose.  Only
 * the text of the path is checked, and symlinks are not followed. */
static inline int is_ram_chosen(const char *path)
{
    return (strncmp(path, "/tmp/", 5) == 0 || strncmp(path, "/run/", 5) == 0 ||
               strncmp(path, "/dev/shm/", 9) == 0) &&
           strstr(path, "/../") == NULL;
}

#endif
