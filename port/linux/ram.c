/* SPDX-License-Identifier: MIT */
/*
 * Decides whether a file system is in RAM.  Any thread may call this.
 *
 * The file system type from statfs is not enough, in two cases:
 * - An overlay file system writes its files to another file system, its upper
 *   layer.  statfs reports that layer's sizes, but not its type.
 * - A file system on zram has the same type as one on a disk.
 * So this code searches the mounts for one that is known to be in RAM and has the
 * same sizes as the file system in question.
 */
#include <mntent.h>
#include <stdatomic.h>
#include <stdio.h>
#include <string.h>
#include <sys/sysinfo.h>
#include <sys/vfs.h>

#include "linux_port.h"

#define TMPFS 0x01021994u
#define RAMFS 0x858458F6u

static int is_overlay(const struct statfs *fs)
{
    return (uint32_t)fs->f_type == OVERLAY;
}

/* Returns 1 if the mount `m` is in RAM and holds the file system `fs`. */
static int is_on_ram_mount(const struct statfs *fs, const struct mntent *m)
{
    int is_tmpfs = strcmp(m->mnt_type, "tmpfs") == 0;
    int is_ram_disk = strncmp(m->mnt_fsname, "/dev/zram", 9) == 0 ||
                      strncmp(m->mnt_fsname, "/dev/ram", 8) == 0;
    struct statfs other;

    if (!(is_ram_disk || (is_tmpfs && is_overlay(fs))) ||
        statfs(m->mnt_dir, &other) != 0 || other.f_blocks != fs->f_blocks)
        return 0;
    /* A later mount on the same folder may hide this tmpfs, and statfs then
     * describes that other mount.  So check that statfs has reported a
     * tmpfs. */
    if (is_tmpfs)
        return (uint32_t)other.f_type == TMPFS && other.f_files == fs->f_files;
    /* A disk partition can have the same size as this RAM disk, so compare one more
     * field.  For an overlay, use the number of free inodes.  Otherwise use the
     * file system's id. */
    return is_overlay(fs)
               ? other.f_ffree == fs->f_ffree
               : memcmp(&other.f_fsid, &fs->f_fsid, sizeof(fs->f_fsid)) == 0;
}

static int has_ram_mount(const struct statfs *fs)
{
    FILE *mounts = setmntent("/proc/self/mounts", "re");
    struct mntent m;
    char line[1024];
    int is_found = 0;

    if (mounts == NULL)
        return 0;
    /* Loop until the end of the file, not until getmntent_r returns NULL.  With
     * musl, it also returns NULL for a line that is too long. */
    while (!is_found && !feof(mounts) && !ferror(mounts))
        is_found = getmntent_r(mounts, &m, line, sizeof(line)) != NULL &&
                   is_on_ram_mount(fs, &m);
    (void)endmntent(mounts);
    return is_found;
}

int64_t postbag__linux_ram_bytes(void)
{
    struct sysinfo info;

    return sysinfo(&info) == 0 ? (int64_t)info.totalram * info.mem_unit : 0;
}

/* Guesses from an overlay's statfs figures whether its upper layer is in RAM.
 * The guess is needed if an initramfs or a container's host has mounted that
 * layer, because this process cannot see such a mount.  The signs are:
 * - A ramfs reports a size of 0 blocks.
 * - A tmpfs reserves no blocks for root, and by default has one inode for every
 *   two pages of RAM. */
static int has_figures_of_ram(const struct statfs *fs)
{
    int64_t ram = postbag__linux_ram_bytes();
    int64_t implied = 2 * (int64_t)fs->f_files * (int64_t)fs->f_bsize;

    return fs->f_blocks == 0 || (fs->f_bfree == fs->f_bavail &&
                                    implied > ram - ram / 8 && implied <= ram);
}

/* Returns a cache key for the file system: an FNV-1a hash of the fields that
 * identify it.  The key is never 0, and its lowest bit is free for a flag. */
static unsigned key_of(const struct statfs *fs)
{
    uint32_t words[4] = {
        (uint32_t)fs->f_type, is_overlay(fs) ? (uint32_t)fs->f_blocks : 0};
    const unsigned char *bytes = (const unsigned char *)words;
    const size_t size = sizeof(words);
    unsigned key = 2166136261u;

    memcpy(words + 2, &fs->f_fsid, sizeof(fs->f_fsid));
    for (size_t i = 0; i < size; i++)
        key = (key ^ bytes[i]) * 16777619u;
    return key << 2 | 2u;
}

/* Returns 1 if the file system is in RAM.  The answer is cached, because this runs
 * at every check of the free space, and putting messages causes many such
 * checks. */
int postbag__linux_is_in_ram(const struct statfs *fs)
{
    enum { SLOTS = 13 };
    /* Each slot holds a key from key_of(), with the lowest bit set if that file
     * system is in RAM. */
    static atomic_uint answers[SLOTS];
    unsigned key = key_of(fs);
    unsigned answer = answers[key % SLOTS];

    if ((uint32_t)fs->f_type == TMPFS || (uint32_t)fs->f_type == RAMFS)
        return 1;
    if ((answer & ~1u) != key) {
        answer = key + (unsigned)((is_overlay(fs) && has_figures_of_ram(fs)) ||
                                  has_ram_mount(fs));
        answers[key % SLOTS] = answer;
    }
    return (int)(answer & 1u);
}
