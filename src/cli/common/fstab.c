/* SPDX-License-Identifier: MIT */
/* See fstab.h. */
#include "common/fstab.h"

#include <mntent.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/sysmacros.h>

/* Set `out` to the longest mount point that contains `path`, or to "".  `table`
 * is a file in the format of /etc/fstab. */
static void find_point(const char *table, const char *path, char out[PATH_MAX])
{
    FILE *file = setmntent(table, "re");
    struct mntent m;
    char line[PATH_MAX];

    out[0] = '\0';
    if (file == NULL)
        return;
    while (!feof(file) && !ferror(file)) {
        if (getmntent_r(file, &m, line, sizeof(line)) == NULL)
            /* NULL need not be the end of the file: musl also returns it for a
             * line that is too long. */
            continue;
        size_t len = strlen(m.mnt_dir);

        while (len > 0 && m.mnt_dir[len - 1] == '/')
            len--;
        if (len > strlen(out) && strncmp(path, m.mnt_dir, len) == 0 &&
            path[len] == '/')
            (void)snprintf(out, PATH_MAX, "%.*s", (int)len, m.mnt_dir);
    }
    (void)endmntent(file);
}

int fstab_is_unmounted(const char *path, char point[PATH_MAX])
{
    char real[PATH_MAX + 1];
    char mounted[PATH_MAX];

    find_point("/etc/fstab", path, point);
    if (point[0] == '\0')
        return 0;
    if (realpath(point, real) == NULL)
        return 1;
    size_t len = strlen(real);
    memcpy(real + len, "/", 2);
    find_point("/proc/self/mounts", real, mounted);
    return strlen(mounted) != len;
}

/* In each line of mountinfo, the third field is the device and the last has the
 * options. */
int fstab_options(const char *path, char out[PATH_MAX])
{
    struct stat info;
    char wanted[32];
    char device[32];
    char *line = NULL;
    size_t size = 0;
    int is_found = 0;
    FILE *mounts =
        stat(path, &info) == 0 ? fopen("/proc/self/mountinfo", "re") : NULL;

    if (mounts == NULL)
        return 0;
    (void)snprintf(wanted, sizeof(wanted), "%u:%u", major(info.st_dev),
        minor(info.st_dev));
    while (!is_found && getline(&line, &size, mounts) > 0)
        is_found = sscanf(line, "%*s %*s %31s", device) == 1 &&
                   strcmp(device, wanted) == 0;
    if (is_found)
        (void)snprintf(out, PATH_MAX, "%s", strrchr(line, ' ') + 1);
    free(line);
    (void)fclose(mounts);
    return is_found;
}
