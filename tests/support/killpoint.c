/* SPDX-License-Identifier: MIT */
/*
 * A preloaded library that kills its program with SIGKILL at the N-th call of
 * one kind. It counts calls across all threads, whereas a tracer counts per
 * thread.
 *
 *   KILLPOINT=KIND:N            die before that call
 *   KILLPOINT=KIND:N:half       die after that call has written half its data
 *   KILLPOINT=fdatasync:N:fail  do not die, but make that call fail
 *   KILLPOINT=KIND:N:hang       do not die, but block in that call for ever
 *
 * KIND is pwrite64, fdatasync, fsync, ftruncate64, unlink, rename, send or
 * recv. The kind send covers writev, send and write on sockets. The kind recv
 * counts only calls that return data, and kills after the call.
 */
#include <dlfcn.h>
#include <errno.h>
#include <signal.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/uio.h>
#include <unistd.h>

static atomic_ulong passed;

/* Declares `next`, a pointer to the real function that this library overrides.
 * It needs __extension__, because ISO C cannot convert dlsym's result to a
 * function pointer. */
#define NEXT(function) \
    __extension__ __typeof__(&function) next = \
        (__typeof__(&function))dlsym(RTLD_NEXT, #function)

enum ending { DIES, DIES_HALFWAY, FAILS, HANGS };

/* Counts a call of this kind. If the environment variable KILLPOINT selects this
 * call, sets *how and returns 1, or blocks for ever in the mode "hang".
 * Otherwise returns 0. */
static int is_it(const char *kind, enum ending *how)
{
    const char *point = getenv("KILLPOINT");
    size_t len = strlen(kind);
    char *end;

    if (point == NULL || strncmp(point, kind, len) != 0 || point[len] != ':')
        return 0;
    if (atomic_fetch_add(&passed, 1) + 1 != strtoul(point + len + 1, &end, 10))
        return 0;
    *how = strcmp(end, ":half") == 0   ? DIES_HALFWAY
           : strcmp(end, ":fail") == 0 ? FAILS
           : strcmp(end, ":hang") == 0 ? HANGS
                                       : DIES;
    while (*how == HANGS)
        (void)pause();
    return 1;
}

static void die(void)
{
    (void)kill(getpid(), SIGKILL);
    for (;;)
        (void)pause();
}

static void pass(const char *kind)
{
    enum ending how;

    if (is_it(kind, &how))
        die();
}

static int is_socket(int fd)
{
    struct stat st;

    return fstat(fd, &st) == 0 && S_ISSOCK(st.st_mode);
}

/*
 * Returns how many of `size` bytes to write, and sets *dies if the process must
 * die after the write.
 */
static size_t cut(const char *kind, size_t size, int *dies)
{
    enum ending how;

    *dies = is_it(kind, &how);
    if (!*dies)
        return size;
    if (how != DIES_HALFWAY)
        die();
    return size / 2;
}

ssize_t pwrite64(int fd, const void *data, size_t size, off64_t at)
{
    NEXT(pwrite64);
    int dies;
    ssize_t n = next(fd, data, cut("pwrite64", size, &dies), at);

    if (dies)
        die();
    return n;
}

ssize_t writev(int fd, const struct iovec *parts, int count)
{
    NEXT(writev);
    int dies = 0;

    if (is_socket(fd)) {
        size_t size = cut("send", parts[0].iov_len, &dies);

        if (dies) {
            (void)!write(fd, parts[0].iov_base, size);
            die();
        }
    }
    return next(fd, parts, count);
}

ssize_t send(int fd, const void *data, size_t size, int flags)
{
    NEXT(send);
    int dies;
    ssize_t n = next(fd, data, cut("send", size, &dies), flags);

    if (dies)
        die();
    return n;
}

ssize_t write(int fd, const void *data, size_t size)
{
    NEXT(write);
    int dies = 0;
    ssize_t n = next(fd, data, is_socket(fd) ? cut("send", size, &dies) : size);

    if (dies)
        die();
    return n;
}

ssize_t recv(int fd, void *data, size_t size, int flags)
{
    NEXT(recv);
    ssize_t n = next(fd, data, size, flags);

    if (n > 0)
        pass("recv");
    return n;
}

int fdatasync(int fd)
{
    NEXT(fdatasync);
    enum ending how;

    if (is_it("fdatasync", &how)) {
        if (how != FAILS)
            die();
        errno = EIO;
        return -1;
    }
    return next(fd);
}

int fsync(int fd)
{
    NEXT(fsync);

    pass("fsync");
    return next(fd);
}

int ftruncate64(int fd, off64_t size)
{
    NEXT(ftruncate64);

    pass("ftruncate64");
    return next(fd, size);
}

int unlink(const char *path)
{
    NEXT(unlink);

    pass("unlink");
    return next(path);
}

int rename(const char *from, const char *to)
{
    NEXT(rename);

    pass("rename");
    return next(from, to);
}
