/* SPDX-License-Identifier: MIT */
/*
 * Locks on Postbag's own lock files.  Any thread may call these functions.
 *
 * These are open-file-description locks, which belong to a descriptor and not
 * to a process.  This has three effects:
 * - Two holders in one process exclude each other.
 * - Closing another descriptor of the same file does not release the lock.
 * - The kernel releases the lock only when all copies of the descriptor are
 *   closed.  So a forked child closes its copies at once.
 *
 * Unlocking does not delete the file.  If it did, one process could lock the
 * deleted file while another locks a new file of the same name.
 */
#include <assert.h>
#include <fcntl.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

#include "linux_port.h"
#include "open_files.h"

/* A fork can wait for the calling thread, so the tries to avoid one are limited. */
enum { MAX_OPENS = 200, FORK_WAIT_NS = 500000 };

struct postbag_lock {
    struct postbag_lock *_Atomic next;
    struct descriptor file; /* its fd is -1 in a forked child */
};

/* The open lock files.  The mutex is not held across a fork, because the application's
 * own fork handlers may wait for us.  So a child can read the list at any moment. */
static struct postbag_lock *_Atomic locks;
static pthread_mutex_t mutex = PTHREAD_MUTEX_INITIALIZER;
static pthread_once_t once = PTHREAD_ONCE_INIT;
static atomic_uint forks_begun;
static atomic_uint forks_ended;

/* ---- fork ---- */

static void before_fork(void)
{
    forks_begun++;
}

static void after_fork_in_parent(void)
{
    forks_ended++;
}

static void after_fork_in_child(void)
{
    for (struct postbag_lock *l = locks; l != NULL; l = l->next) {
        if (postbag__linux_links(&l->file) >= 0)
            (void)close(l->file.fd);
        l->file.fd = -1;
    }
    forks_ended = forks_begun;
    mutex = (pthread_mutex_t)PTHREAD_MUTEX_INITIALIZER;
}

static void watch_forks(void)
{
    (void)pthread_atfork(
        before_fork, after_fork_in_parent, after_fork_in_child);
}

/* ---- lock files ---- */

/* Returns 0 or an errno. */
static int open_listed(struct postbag_lock *l, const char *path)
{
    int fd = open(
        path, O_RDWR | O_CREAT | O_CLOEXEC | O_NOFOLLOW, S_IRUSR | S_IWUSR);

    if (fd < 0) {
        int cause = errno;

        assert(cause != 0);
        return cause;
    }
    l->file = postbag__linux_descriptor(fd);
    l->file.fd = fd;
    (void)pthread_mutex_lock(&mutex);
    l->next = locks;
    locks = l;
    (void)pthread_mutex_unlock(&mutex);
    return 0;
}

static void close_listed(const struct postbag_lock *l)
{
    struct postbag_lock *_Atomic *at = &locks;

    (void)pthread_mutex_lock(&mutex);
    while (*at != l)
        at = &(*at)->next;
    *at = l->next;
    (void)pthread_mutex_unlock(&mutex);
    if (l->file.fd >= 0)
        (void)close(l->file.fd);
}

/* A child that is forked between the open and the listing keeps its copy of the
 * descriptor.  So that descriptor is replaced before it gets a lock. */
static int open_between_forks(struct postbag_lock *l, const char *path)
{
    (void)pthread_once(&once, watch_forks);
    for (int opens = 1;; opens++) {
        unsigned ended = forks_ended;
        int cause = open_listed(l, path);

        if (cause != 0 || forks_begun == ended || opens == MAX_OPENS)
            return cause;
        close_listed(l);
        (void)nanosleep(&(struct timespec){.tv_nsec = FORK_WAIT_NS}, NULL);
    }
}

/* Locks or unlocks the file without waiting.  Returns 0 or an errno. */
static int set_lock(int fd, short type)
{
    /* a start and length of 0 mean the whole file */
    struct flock range = {.l_type = type, .l_whence = SEEK_SET};

    return fcntl(fd, F_OFD_SETLK, &range) == 0 ? 0 : errno;
}

int postbag__linux_lock_file(
    void *ctx, const char *path, struct postbag_lock **out)
{
    struct postbag_lock *l = malloc(sizeof(*l));

    (void)ctx;
    if (l == NULL)
        return POSTBAG_ENOMEM;
    int cause = open_between_forks(l, path);
    int is_busy = 0;
    if (cause == 0) {
        cause = set_lock(l->file.fd, F_WRLCK);
        if (cause == 0) {
            *out = l;
            return POSTBAG_OK;
        }
        is_busy = cause == EAGAIN || cause == EACCES;
        close_listed(l);
    }
    free(l);
    errno = cause;
    return is_busy ? POSTBAG_EBUSY : postbag__linux_error(cause);
}

void postbag__linux_unlock_file(void *ctx, struct postbag_lock *l)
{
    (void)ctx;
    if (l == NULL)
        return;
    /* Unlock explicitly.  After close() alone, a child that has yet to close its
     * copy would keep the lock. */
    (void)set_lock(l->file.fd, F_UNLCK);
    close_listed(l);
    free(l);
}
