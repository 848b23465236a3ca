/* SPDX-License-Identifier: MIT */
/* See lazytime.h.  Each write changes the WAL's time stamp.  Without the mount
 * option lazytime, ext4 writes that change to its journal, which adds flash
 * wear. */
#include "doctor/lazytime.h"

#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <sys/sysmacros.h>

#include "base/lesser.h"
#include "common/fstab.h"
#include "common/label.h"

enum {
    /* One commit of the ext4 journal writes a descriptor, the inode and a commit
     * block. */
    JOURNAL_BLOCKS = 3,
    DEFAULT_COMMIT_S = 5,
    EXAMPLE_PAUSE_S = 10,
    DAY_S = 86400
};

/* Whether the device holds an ext3 or ext4 file system with a journal.  Only
 * their driver provides the file journal_task in /sys. */
static int has_journal(dev_t device)
{
    char path[PATH_MAX + 32];
    char real[PATH_MAX];

    (void)snprintf(path, sizeof(path), "/sys/dev/block/%u:%u", major(device),
        minor(device));
    if (realpath(path, real) == NULL)
        return 0;
    (void)snprintf(
        path, sizeof(path), "/sys/fs/ext4%s/journal_task", strrchr(real, '/'));
    FILE *file = fopen(path, "re");
    if (file == NULL)
        return 0;
    /* The file holds a process id, or "<none>". */
    int first = fgetc(file);
    (void)fclose(file);
    return first != EOF && first != '<';
}

/* Return the seconds between two commits of the file system's journal.  Returns
 * 0 if the device is mounted with lazytime, or is not in mountinfo. */
static long commit_interval_s(const char *path)
{
    char options[PATH_MAX];

    if (!fstab_options(path, options) || strstr(options, ",lazytime") != NULL)
        return 0;
    const char *commit = strstr(options, ",commit=");
    return commit == NULL ? DEFAULT_COMMIT_S
                          : strtol(strchr(commit, '=') + 1, NULL, 10);
}

void lazytime_advise(const char *path)
{
    struct stat info;
    struct statvfs disk;

    if (stat(path, &info) != 0 || statvfs(path, &disk) != 0 ||
        !has_journal(info.st_dev))
        return;
    long interval_s = commit_interval_s(path);
    if (interval_s == 0)
        return;
    double bytes = (double)JOURNAL_BLOCKS * (double)disk.f_bsize /
                   (double)greater(interval_s, EXAMPLE_PAUSE_S);
    label_line(LABEL_NONE);
    (void)printf("lazytime: off; at one message every %d s, this mount option "
                 "would save about %.0f kB of writes per message, or %.0f MB a "
                 "day\n",
        EXAMPLE_PAUSE_S, bytes * (int)EXAMPLE_PAUSE_S / 1e3,
        bytes * (int)DAY_S / 1e6);
}
