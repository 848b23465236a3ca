/* SPDX-License-Identifier: MIT */
/* See lock_descriptors.h. */
#include "lock_descriptors.h"

#include <pthread.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <string.h>
#include <sys/select.h>
#include <sys/stat.h>
#include <unistd.h>

#include "linux_port.h"

/* A descriptor of SQLite.  Entries are reused and never freed, so that the thread
 * that uses a descriptor can look it up without the mutex. */
struct entry {
    struct entry *next;
    atomic_int fd; /* -1 if the entry is free */
    struct lock_fd
        *_Atomic lock_fd; /* &unclaimed, or NULL if it is not known yet */
    int is_kept;          /* SQLite has closed it, but it is open */
};

static struct lock_fd unclaimed;
static struct claim *_Atomic claims;
static struct lock_fd *_Atomic lock_fds;
static struct entry *_Atomic entries;
static open_call *_Atomic open_next;
static close_call *_Atomic close_next;
/* It guards all changes of the three lists. */
static pthread_mutex_t mutex = PTHREAD_MUTEX_INITIALIZER;
static int was_deferred;

static void enter(void)
{
    int old = postbag__linux_defer_cancel(NULL, 1);

    (void)pthread_mutex_lock(&mutex);
    was_deferred = old;
}

static void leave(void)
{
    int old = was_deferred;

    (void)pthread_mutex_unlock(&mutex);
    (void)postbag__linux_defer_cancel(NULL, old);
}

/* ---- SQLite's descriptors ---- */

static struct entry *entry_of(int fd)
{
    struct entry *e = entries;

    while (e != NULL && e->fd != fd)
        e = e->next;
    return e;
}

/* Returns NULL if memory has run out. */
static struct entry *add_entry(int fd, struct lock_fd *t)
{
    struct entry *e = entry_of(fd);

    if (e == NULL)
        e = entry_of(-1);
    if (e == NULL) {
        e = malloc(sizeof(*e));
        if (e == NULL)
            return NULL;
        *e = (struct entry){.next = entries, .fd = -1};
        entries = e;
    }
    e->is_kept = 0;
    e->lock_fd = t;
    e->fd = fd;
    return e;
}

static void remove_entry(struct entry *e)
{
    e->lock_fd = NULL;
    e->fd = -1;
}

/* Counts the descriptors that SQLite uses for the lock descriptor's file. */
static uint32_t users(const struct lock_fd *t)
{
    uint32_t count = 0;

    for (const struct entry *e = entries; e != NULL; e = e->next)
        count += e->lock_fd == t && !e->is_kept;
    return count;
}

/* ---- claims ---- */

static struct claim *claim_of(const char *name, const char *suffix)
{
    struct claim *c = claims;

    while (c != NULL && (strncmp(name, c->path, strlen(c->path)) != 0 ||
                            strcmp(name + strlen(c->path), suffix) != 0))
        c = c->next;
    return c;
}

struct claim *postbag__lock_fds_claim(const char *real)
{
    size_t bytes = strlen(real) + 1;

    enter();
    struct claim *c = claim_of(real, "");
    if (c == NULL && (c = calloc(1, sizeof(*c) + bytes)) != NULL) {
        memcpy(c->path, real, bytes);
        c->next = claims;
        claims = c;
        for (struct entry *e = entries; e != NULL; e = e->next)
            if (e->lock_fd == &unclaimed)
                e->lock_fd = NULL;
    }
    leave();
    return c;
}

/* ---- opening lock descriptors ---- */

static struct lock_fd *lock_fd_by_inode(dev_t device, ino_t inode)
{
    struct lock_fd *t = lock_fds;

    while (t != NULL && (t->file.device != device || t->file.inode != inode))
        t = t->next;
    return t;
}

/* As SQLite does, this keeps the file off the standard streams, where a stray write
 * would damage it. */
static int open_marked(const char *path)
{
    int fd;

    do
        fd = open("/dev/null", O_RDONLY | O_CLOEXEC);
    while (fd >= 0 && fd <= STDERR_FILENO && fcntl(fd, F_SETFD, 0) == 0);
    if (fd >= 0)
        (void)close(fd);
    return open(path, O_RDWR | LOCK_FD_FLAG | O_CLOEXEC | O_NOFOLLOW);
}

/* Returns the lock descriptor of the claim's file at `path`, or NULL. */
static struct lock_fd *lock_fd_at(struct claim *c, const char *path)
{
    struct stat info;

    if (stat(path, &info) != 0)
        return NULL;
    struct lock_fd *t = lock_fd_by_inode(info.st_dev, info.st_ino);
    if (t != NULL || (t = malloc(sizeof(*t))) == NULL)
        return t;
    *t = (struct lock_fd){.next = lock_fds,
        .claim = c,
        .file = {-1, info.st_dev, info.st_ino},
        .is_shm = strcmp(path, c->path) != 0};
    lock_fds = t; /* before the open, for a child that is forked meanwhile */
    t->file.fd = open_marked(path);
    if (t->file.fd >= 0)
        return t;
    lock_fds = t->next;
    free(t);
    return NULL;
}

/* Returns the lock descriptor for `fd`, or &unclaimed, or NULL on an error. */
static struct lock_fd *identify(int fd)
{
    const struct descriptor d = postbag__linux_descriptor(fd);
    struct lock_fd *t = lock_fd_by_inode(d.device, d.inode);
    char name[NAME_BYTES];

    if (t != NULL)
        return t;
    postbag__linux_name_of(fd, name);
    struct claim *c = claim_of(name, "");
    if (c == NULL)
        c = claim_of(name, "-shm");
    if (c == NULL)
        return &unclaimed;
    t = lock_fd_at(c, name);
    if (t != NULL && t->file.inode == d.inode)
        return t;
    c->uses_lock_fds = 0; /* the caller takes a POSIX lock */
    return NULL;
}

struct lock_fd *postbag__lock_fds_find(int fd)
{
    const struct entry *e = entry_of(fd);
    struct lock_fd *t = e == NULL ? NULL : e->lock_fd;

    if (t == NULL) {
        enter();
        t = identify(fd);
        (void)add_entry(fd, t);
        leave();
    }
    return t == &unclaimed ? NULL : t;
}

/* ---- a second copy ---- */

/* Returns the lock descriptor of the -shm file that SQLite uses for the claim, or
 * NULL. */
static struct lock_fd *shm_in_use(const struct claim *c)
{
    struct lock_fd *t = lock_fds;

    while (t != NULL && (t->claim != c || !t->is_shm || users(t) == 0))
        t = t->next;
    return t;
}

static void count_copies(struct claim *c)
{
    if (!c->has_second_copy)
        c->has_second_copy = postbag__linux_open_files(c->path).shm_count >
                             (shm_in_use(c) != NULL ? 1u : 0u);
}

/* The kernel names only one lock, so another process can hide a second copy's.  Only
 * then are the descriptors counted, which takes longer. */
static void look_for_second_copy(const struct lock_fd *t)
{
    struct flock any = {.l_type = F_WRLCK, .l_whence = SEEK_SET};

    if (fcntl(t->file.fd, F_OFD_GETLK, &any) != 0 || any.l_type == F_UNLCK)
        return;
    if (t->claim->uses_lock_fds && any.l_pid == getpid())
        t->claim->has_second_copy = 1;
    count_copies(t->claim);
}

int postbag__lock_fds_hand_over(
    const char *real, int (*move)(struct lock_fd *db, struct lock_fd *shm))
{
    struct lock_fd *db = NULL;
    int result = 0;

    enter();
    struct claim *c = claim_of(real, "");
    struct lock_fd *shm = shm_in_use(c);
    /* A VFS that locks files in its own way shows no -shm file. */
    if (c != NULL && !c->uses_lock_fds && (shm != NULL || c->is_single))
        db = lock_fd_at(c, real);
    if (db != NULL) {
        count_copies(c);
        result = move(db, shm);
    }
    leave();
    return result;
}

/* ---- closing ---- */

int postbag__lock_fds_has_stale_index(const struct claim *c)
{
    int deleted = 0;
    int present = 0;

    enter();
    for (const struct lock_fd *t = lock_fds; t != NULL; t = t->next)
        if (t->claim == c && t->is_shm && users(t) > 0) {
            long links = postbag__linux_links(&t->file);

            deleted |= links == 0;
            present |= links > 0;
        }
    leave();
    return deleted && !present &&
           postbag__linux_open_files(c->path).wal.fd >= 0;
}

/* The descriptor for which a database's lock descriptor has taken over a lock may have
 * no entry.  Its connection has the -shm file open. */
static int is_needed(const struct lock_fd *t)
{
    return users(t) > 0 ||
           (t->held != 0 && !t->is_shm && shm_in_use(t->claim) != NULL);
}

/* Closes the kept descriptors of t's file, and also t unless it is needed. */
static void release(struct lock_fd *t)
{
    struct lock_fd *_Atomic *at = &lock_fds;

    for (struct entry *e = entries; e != NULL; e = e->next)
        if (e->lock_fd == t && e->is_kept) {
            (void)atomic_load (&close_next)(e->fd);
            remove_entry(e);
        }
    if (is_needed(t))
        return;
    if (postbag__linux_links(&t->file) >= 0)
        (void)atomic_load (&close_next)(t->file.fd);
    while (*at != t)
        at = &(*at)->next;
    *at = t->next;
    free(t);
}

static void release_deleted(void)
{
    for (struct lock_fd *t = lock_fds, *next; t != NULL; t = next) {
        next = t->next;
        if (t->claim->has_second_copy && t->held == 0 &&
            postbag__linux_links(&t->file) == 0)
            release(t);
    }
}

static void close_claimed(struct entry *e)
{
    struct flock all = {.l_type = F_UNLCK, .l_whence = SEEK_SET};
    struct lock_fd *t = e->lock_fd;

    look_for_second_copy(t);
    e->is_kept = 1;
    /* A close would leave the locks to a child that has yet to close its copy. */
    if (!is_needed(t) && atomic_exchange(&t->held, 0) != 0 &&
        postbag__linux_links(&t->file) >= 0)
        (void)fcntl(t->file.fd, F_OFD_SETLK, &all);
    if (!t->claim->has_second_copy)
        release(t);
    release_deleted();
}

int postbag__lock_fds_close(int fd)
{
    enter();
    struct entry *e = entry_of(fd);
    struct lock_fd *t =
        e != NULL && e->lock_fd != NULL ? e->lock_fd : identify(fd);
    int is_claimed = t != NULL && t != &unclaimed;

    if (is_claimed)
        e = add_entry(fd, t);
    if (e != NULL && is_claimed)
        close_claimed(e);
    else if (e != NULL)
        remove_entry(e);
    leave();
    return e != NULL && is_claimed ? 0 : atomic_load(&close_next)(fd);
}

/* Returns a kept descriptor that serves for this call of open(), or -1. */
static int reopen(const char *path, int flags)
{
    struct stat info;
    int fd = -1;

    enter();
    for (struct entry *e = entries; e != NULL && fd < 0; e = e->next) {
        const struct lock_fd *t = e->lock_fd;

        if (t == NULL || !e->is_kept || (flags & O_EXCL) != 0 ||
            stat(path, &info) != 0 ||
            lock_fd_by_inode(info.st_dev, info.st_ino) != t ||
            (fcntl(e->fd, F_GETFL) & O_ACCMODE) != (flags & O_ACCMODE))
            continue;
        e->is_kept = 0;
        fd = e->fd;
    }
    leave();
    return fd;
}

int postbag__lock_fds_open(const char *path, int flags, int mode)
{
    int fd = reopen(path, flags);

    if (fd >= 0)
        return fd;
    fd = atomic_load(&open_next)(path, flags, mode);
    /* The number's last file was closed behind our back. */
    struct entry *stale = fd < 0 ? NULL : entry_of(fd);
    if (stale != NULL)
        remove_entry(stale);
    return fd;
}

/* ---- fork ---- */

static void close_in_child(const struct lock_fd *t, int fd)
{
    const struct descriptor d = {fd, t->file.device, t->file.inode};

    if (postbag__linux_links(&d) >= 0)
        (void)close(fd);
}

/* The mutex is not held across the fork, because the application's own fork handlers
 * may wait for SQLite.  Each list can be read at any moment of a change. */
static void forget_in_child(void)
{
    for (const struct lock_fd *t = lock_fds; t != NULL; t = t->next) {
        close_in_child(t, t->file.fd);
        /* Another thread was opening this lock descriptor. */
        for (int fd = 0; t->file.fd < 0 && fd < FD_SETSIZE; fd++)
            if ((fcntl(fd, F_GETFL) & LOCK_FD_FLAG) != 0)
                close_in_child(t, fd);
    }
    for (struct entry *e = entries; e != NULL; e = e->next) {
        if (e->lock_fd != NULL && e->is_kept)
            close_in_child(e->lock_fd, e->fd);
        remove_entry(e);
    }
    for (struct claim *c = claims; c != NULL; c = c->next) {
        c->uses_lock_fds = 0;
        c->is_inherited = 1;
        c->has_second_copy = 0;
    }
    lock_fds = NULL;
    mutex = (pthread_mutex_t)PTHREAD_MUTEX_INITIALIZER;
}

int postbag__lock_fds_start(open_call *open_fd, close_call *close_fd)
{
    open_next = open_fd;
    close_next = close_fd;
    return pthread_atfork(NULL, NULL, forget_in_child) == 0;
}
