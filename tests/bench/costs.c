/* SPDX-License-Identifier: MIT */
/*
 * Measures what a benchmark run costs in written bytes, syncs and memory. To count
 * the bytes and syncs, a VFS wraps SQLite's default VFS.
 *
 * With the argument flash=1, the VFS simulates slow flash instead of syncing the
 * disk. The simulated syncs run one at a time. Each takes 3 ms, plus the time to
 * write the unsynced bytes at 10 MB/s.
 */
#include <fcntl.h>
#include <malloc.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

#include "work.h"

struct counted_methods {
    sqlite3_io_methods methods;
    const sqlite3_io_methods *real;
};

static sqlite3_vfs counting;
static sqlite3_vfs *real;
static atomic_llong bytes, syncs, unsynced;
static _Thread_local int64_t own_syncs, own_allocations;
static int64_t most_heap;
static long is_flash;

static const sqlite3_io_methods *real_of(sqlite3_file *file)
{
    return ((const struct counted_methods *)file->pMethods)->real;
}

static int count_write(
    sqlite3_file *file, const void *data, int len, sqlite3_int64 at)
{
    bytes += len;
    unsynced += len;
    return real_of(file)->xWrite(file, data, len, at);
}

static int count_sync(sqlite3_file *file, int flags)
{
    static pthread_mutex_t flash = PTHREAD_MUTEX_INITIALIZER;

    syncs++;
    own_syncs++;
    if (!is_flash)
        return real_of(file)->xSync(file, flags);
    pthread_mutex_lock(&flash);
    pause_us(3000 + (long)(atomic_exchange(&unsynced, 0) / 10));
    pthread_mutex_unlock(&flash);
    return SQLITE_OK;
}

/* Opens a file with the real VFS, and replaces its xWrite and xSync by versions
 * that count. The new method table is stored behind the real VFS's file object. */
static int open_file(sqlite3_vfs *vfs, const char *name, sqlite3_file *file,
    int flags, int *flags_out)
{
    struct counted_methods *ours = (void *)((char *)file + real->szOsFile);
    int rc = real->xOpen(vfs, name, file, flags, flags_out);

    if (rc != SQLITE_OK)
        return rc;
    ours->real = file->pMethods;
    ours->methods = *file->pMethods;
    ours->methods.xWrite = count_write;
    ours->methods.xSync = count_sync;
    file->pMethods = &ours->methods;
    return SQLITE_OK;
}

void costs_install(void)
{
    is_flash = number_of("flash", 0);
    real = sqlite3_vfs_find(NULL);
    counting = *real;
    counting.zName = "counting";
    counting.szOsFile += (int)sizeof(struct counted_methods);
    counting.xOpen = open_file;
    must(sqlite3_vfs_register(&counting, 1), "VFS");
}

/* Returns the n-th number after `mark` in a file of /proc or /sys. */
static int64_t number_in(const char *path, const char *mark, int n)
{
    char text[4096] = "";
    int fd = open(path, O_RDONLY);
    int64_t number = 0;
    char *at;

    must(fd < 0 || read(fd, text, sizeof(text) - 1) <= 0 || close(fd), path);
    at = strstr(text, mark);
    must(at == NULL, mark);
    for (at += strlen(mark); n > 0; n--)
        number = strtoll(at, &at, 10);
    return number;
}

/* Flushes the page cache, then returns the bytes written to the block device. */
static int64_t device_bytes(const char *stat)
{
    enum { SECTORS_WRITTEN = 7 };
    int folder = open(".", O_RDONLY);

    must(folder < 0 || syncfs(folder) || close(folder), "syncfs");
    return 512 * number_in(stat, "", SECTORS_WRITTEN);
}

struct costs costs_now(void)
{
    const char *stat = text_of("device", NULL);

    return (struct costs){.bytes = bytes,
        .syncs = syncs,
        .device_bytes = stat == NULL ? 0 : device_bytes(stat),
        .cpu_us = clock()};
}

int64_t costs_own_syncs(void)
{
    return own_syncs;
}

/* ---- memory ---- */

void *glibc_malloc(size_t size) __asm__("__libc_malloc");
void *glibc_calloc(size_t count, size_t size) __asm__("__libc_calloc");
void *glibc_realloc(void *at, size_t size) __asm__("__libc_realloc");

void *malloc(size_t size)
{
    own_allocations++;
    return glibc_malloc(size);
}

void *calloc(size_t nmemb, size_t size)
{
    own_allocations++;
    return glibc_calloc(nmemb, size);
}

void *realloc(void *ptr, size_t size)
{
    own_allocations++;
    return glibc_realloc(ptr, size);
}

int64_t costs_own_allocations(void)
{
    return own_allocations;
}

void costs_note_heap(void)
{
    struct mallinfo2 heap = mallinfo2();
    int64_t used = (int64_t)(heap.uordblks + heap.hblkhd);

    if (used > most_heap)
        most_heap = used;
}

int64_t costs_most_heap(void)
{
    return most_heap;
}

int64_t costs_most_rss(void)
{
    return 1024 * number_in("/proc/self/status", "VmHWM:", 1);
}
