/* SPDX-License-Identifier: MIT */
/*
 * Emulates an SD card for whole programs, through LD_PRELOAD.  card.py creates the
 * card's state in the file that POSTBAG_CARD names, and every process maps it.
 *
 * Only a sync costs time, and only if its file was written since the last one.  The
 * syncs of all processes queue for one device: each books the next free span of
 * time, and sleeps until that span ends.  No lock is held meanwhile, so a killed
 * process blocks nobody.  The real sync is left out unless it is asked for, so that
 * the host's disk adds no noise.
 *
 * The C library's own writes for a FILE cannot be intercepted.  Such a file counts as
 * written at fflush, but only with the bytes that were still buffered.
 */
#undef _FILE_OFFSET_BITS
#undef _TIME_BITS
#ifndef _GNU_SOURCE
#define _GNU_SOURCE
#endif
#include <dlfcn.h>
#include <errno.h>
#include <fcntl.h>
#include <stdatomic.h>
#include <stdint.h>
#include <stdio.h>
#include <stdio_ext.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>

#define EXPORTED __attribute__((visibility("default")))

enum { FILES = 8191, STALL_KINDS = 2, US_PER_S = 1000000 };

/* card.py has the same layout. */
struct card {
    int64_t sync_us;
    int64_t bytes_per_s; /* 0 if bytes cost no time */
    struct {
        int64_t one_in, us;
    } stall[STALL_KINDS];
    int64_t seed;
    _Atomic int64_t next_stall_us; /* is added to the next sync, once */
    _Atomic int64_t calls, syncs, bytes, stalls, busy_us;
    _Atomic int64_t free_us; /* when the last booked sync ends */
    struct file {
        _Atomic int64_t dirty_bytes;
        _Atomic int64_t clean_us; /* when this file's last booked sync ends */
    } files[FILES];               /* indexed by a hash of the inode */
    int64_t syncs_really;
};

static struct card *card;
static ssize_t (*real_write)(int, const void *, size_t);
static ssize_t (*real_pwrite)(int, const void *, size_t, off64_t);
static int (*real_fflush)(FILE *);

/* Another library's constructor may write before ours has run. */
__attribute__((constructor)) static void set_up(void)
{
    const char *path = getenv("POSTBAG_CARD");

    if (card != NULL)
        return;
    *(void **)&real_write = dlsym(RTLD_NEXT, "write");
    *(void **)&real_pwrite = dlsym(RTLD_NEXT, "pwrite64");
    *(void **)&real_fflush = dlsym(RTLD_NEXT, "fflush");
    int fd = path == NULL ? -1 : open(path, O_RDWR);
    card = mmap(NULL, sizeof(*card), PROT_READ | PROT_WRITE, MAP_SHARED, fd, 0);
    if (card == MAP_FAILED || close(fd) != 0)
        abort();
}

static int64_t now_us(void)
{
    struct timespec t = {0};

    (void)clock_gettime(CLOCK_MONOTONIC, &t);
    return (int64_t)t.tv_sec * US_PER_S + t.tv_nsec / 1000;
}

static void sleep_until(int64_t us)
{
    const struct timespec t = {.tv_sec = (time_t)(us / US_PER_S),
        .tv_nsec = (long)(us % US_PER_S) * 1000};

    while (clock_nanosleep(CLOCK_MONOTONIC, TIMER_ABSTIME, &t, NULL) == EINTR)
        continue;
}

static ssize_t note_written(int fd, ssize_t bytes)
{
    struct stat64 s;

    if (bytes > 0 && fstat64(fd, &s) == 0 && S_ISREG(s.st_mode))
        card->files[s.st_ino % FILES].dirty_bytes += bytes;
    return bytes;
}

/* Returns the stall of the sync with this number.  The seed decides it. */
static int64_t stall_us(int64_t number)
{
    uint64_t x = (uint64_t)(card->seed * 1000003 + number);
    int64_t us = atomic_exchange(&card->next_stall_us, 0);

    for (int i = 0; i < STALL_KINDS; i++) {
        x = (x ^ (x >> 30)) * 0xbf58476d1ce4e5b9u + 1;
        x = (x ^ (x >> 27)) * 0x94d049bb133111ebu;
        if (card->stall[i].one_in > 0 &&
            (x >> 16) % (uint64_t)card->stall[i].one_in == 0)
            us += card->stall[i].us;
    }
    return us;
}

/* Books the device for one sync of `bytes`, and returns when that sync ends. */
static int64_t book(int64_t bytes)
{
    int64_t stall = stall_us(card->syncs++);
    int64_t us = card->sync_us + stall;
    int64_t now = now_us();
    int64_t free_us = card->free_us;
    int64_t end;

    if (card->bytes_per_s > 0)
        us += bytes * US_PER_S / card->bytes_per_s;
    do
        end = (free_us > now ? free_us : now) + us;
    while (!atomic_compare_exchange_weak(&card->free_us, &free_us, end));
    card->bytes += bytes;
    card->busy_us += us;
    card->stalls += stall > 0;
    return end;
}

static int sync_slowly(long call, int fd)
{
    struct stat64 s;

    set_up();
    if (fstat64(fd, &s) != 0)
        return -1;
    struct file *file = &card->files[s.st_ino % FILES];
    int64_t bytes = atomic_exchange(&file->dirty_bytes, 0);

    card->calls++;
    /* A sync with nothing to write still waits for the file's running sync. */
    if (bytes > 0)
        file->clean_us = book(bytes);
    int result = card->syncs_really ? (int)syscall(call, fd) : 0;

    sleep_until(file->clean_us);
    return result;
}

EXPORTED int fsync(int fd)
{
    return sync_slowly(SYS_fsync, fd);
}

EXPORTED int fdatasync(int fd)
{
    return sync_slowly(SYS_fdatasync, fd);
}

EXPORTED int fflush(FILE *stream)
{
    set_up();
    if (stream != NULL && __fwriting(stream)) {
        size_t bytes = __fpending(stream);

        (void)note_written(fileno(stream), bytes > 0 ? (ssize_t)bytes : 1);
    }
    return real_fflush(stream);
}

EXPORTED ssize_t write(int fd, const void *bytes, size_t size)
{
    set_up();
    return note_written(fd, real_write(fd, bytes, size));
}

EXPORTED ssize_t pwrite64(int fd, const void *bytes, size_t size, off64_t at)
{
    set_up();
    return note_written(fd, real_pwrite(fd, bytes, size, at));
}

EXPORTED ssize_t pwrite(int fd, const void *bytes, size_t size, off_t at)
{
    return pwrite64(fd, bytes, size, at);
}
