/* SPDX-License-Identifier: MIT */
/* See system.h. */
#include "db/system.h"

#include <sqlite3.h>
#include <stddef.h>

void postbag__system_sleep(int ms)
{
    (void)sqlite3_sleep(ms);
}

void postbag__system_delete(const char *path)
{
    sqlite3_vfs *vfs = sqlite3_vfs_find(NULL);

    if (vfs != NULL)
        (void)vfs->xDelete(vfs, path, 0);
}
