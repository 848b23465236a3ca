/* SPDX-License-Identifier: MIT */
/* Decides whether the user has put a database in RAM on purpose.  If so, the
 * database is not reported as a problem. */
#ifndef POSTBAG_SRC_CHOSEN_RAM_H
#define POSTBAG_SRC_CHOSEN_RAM_H

#include <string.h>

/* Returns 1 if the path, as written, is in a folder that is known to be in RAM.
 * The user then chose a database in RAM on purpose. */
static inline int is_ram_chosen(const char *path)
{
    return (strncmp(path, "/tmp/", 5) == 0 || strncmp(path, "/run/", 5) == 0 ||
               strncmp(path, "/dev/shm/", 9) == 0) &&
           strstr(path, "/../") == NULL;
}

#endif
