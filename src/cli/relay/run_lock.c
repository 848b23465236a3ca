/* SPDX-License-Identifier: MIT */
#include "relay/run_lock.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/syscall.h>
#include <unistd.h>

#include "base/hash.h"
#include "common/journal.h"
#include "common/when.h"
#include "postbag/linux.h"

enum { KILL_AFTER_MS = 1000 };

/* ---- the file ---------------------------------------------------------- */

/* A name may contain slashes. */
static unsigned long long hash_of(const char *name)
{
    return hash_bytes(HASH_START, name, strlen(name));
}

static int set_lock(int fd, short type)
{
    struct flock whole = {.l_type = type, .l_whence = SEEK_SET};

    return fcntl(fd, F_OFD_SETLK, &whole);
}

/* These three return 0 or an errno.  EAGAIN: another relay has the lock. */
static int open_locked(struct run_lock *l)
{
    const struct postbag_port *port = postbag_linux_port();
    char db[PATH_MAX];
    char path[PATH_MAX + 32];

    if (realpath(l->db_path, db) == NULL)
        return errno;
    (void)snprintf(
        path, sizeof(path), "%s-exec-%016llx", db, hash_of(l->consumer));
    l->fd = open(path, O_RDWR | O_CREAT | O_CLOEXEC | O_NOFOLLOW, 0600);
    if (l->fd < 0 || set_lock(l->fd, F_WRLCK) != 0)
        return errno;
    port->inherit_access(port->ctx, path, db);
    return 0;
}

static int write_run(int fd, const struct run *run)
{
    ssize_t len = pwrite(fd, run, sizeof(*run), 0);

    if (len < 0)
        return errno;
    return len == sizeof(*run) ? 0 : ENOSPC;
}

/* A new file is written here, so that a full disk costs no attempt. */
static int read_run(int fd, struct run *out)
{
    if (pread(fd, out, sizeof(*out), 0) == sizeof(*out))
        return 0;
    memset(out, 0, sizeof(*out));
    return write_run(fd, out);
}

/* ---- taking the lock --------------------------------------------------- */

static void warn(const struct run_lock *l, const char *what, int pid)
{
    char text[256];

    (void)snprintf(text, sizeof(text),
        "consumer %s: process %d is left of a run that was cut short: %s",
        l->consumer, pid, what);
    journal_say(POSTBAG_LOG_WARNING, l->db_name, text);
}

/* Returns 0 once none is in the way, EAGAIN until then, or another errno. */
static int end_survivors(struct run_lock *l, const struct run *old)
{
    int is_first = l->waiting_since_ms == 0;
    int64_t now_ms = when_boot_ms();
    int64_t waited_ms = is_first ? 0 : now_ms - l->waiting_since_ms;
    int later_signal = waited_ms >= KILL_AFTER_MS ? SIGKILL : 0;
    struct survivors left = {0};
    int err = survivors_find(old, is_first ? SIGTERM : later_signal, &left);

    if (err != 0)
        return err;
    if (is_first) {
        l->waiting_since_ms = now_ms;
        if (left.member != 0)
            warn(l, "ending it", left.member);
        if (left.detached != 0)
            warn(l, "waiting for it, up to exec_timeout_ms", left.detached);
    }
    if (left.member != 0 || (left.detached != 0 && waited_ms < old->timeout_ms))
        return EAGAIN;
    if (left.detached != 0)
        warn(l, "it is taken for a daemon and stays", left.detached);
    run_lock_note_exit(l);
    return 0;
}

static void log_error(struct run_lock *l, int err)
{
    char text[PATH_MAX + 256];

    if (err != 0 && err != EAGAIN && err != l->logged_error) {
        (void)snprintf(text, sizeof(text),
            "consumer %s waits: cannot use its file %s-exec-%016llx: %s",
            l->consumer, l->db_path, hash_of(l->consumer),
            strerror(err)); /* NOLINT(concurrency-mt-unsafe) */
        journal_say(POSTBAG_LOG_ERROR, l->db_name, text);
    }
    l->logged_error = err;
}

int run_lock_try(struct run_lock *l)
{
    struct run old = {0};
    int err = open_locked(l);

    if (err == 0)
        err = read_run(l->fd, &old);
    if (err == 0 && survivors_space(&l->run.space) && old.session > 0 &&
        memcmp(&old.space, &l->run.space, sizeof(old.space)) == 0)
        err = end_survivors(l, &old);
    log_error(l, err);
    if (err == 0)
        l->waiting_since_ms = 0;
    else
        run_lock_release(l);
    return err == 0;
}

/* Unlock first: another thread's child may hold a copy of the descriptor. */
void run_lock_release(struct run_lock *l)
{
    if (l->fd < 0)
        return;
    (void)set_lock(l->fd, F_UNLCK);
    (void)close(l->fd);
    l->fd = -1;
}

/* ---- a run ------------------------------------------------------------- */

const char *run_lock_prepare(struct run_lock *l, uint32_t timeout_ms)
{
    struct run *run = &l->run;

    run->before_ms = when_boot_ms();
    run->timeout_ms = timeout_ms;
    (void)snprintf(run->id, sizeof(run->id), "%lx-%llx",
        (unsigned long)syscall(SYS_gettid), (unsigned long long)run->before_ms);
    return run->id;
}

int run_lock_note_start(void *lock)
{
    struct run_lock *l = lock;

    l->run.session = getpid();
    l->run.after_ms = when_boot_ms();
    errno = write_run(l->fd, &l->run);
    return errno == 0 ? 0 : -1;
}

/* If the write fails, the next run ends the background processes. */
void run_lock_note_exit(struct run_lock *l)
{
    static const struct run none;

    (void)write_run(l->fd, &none);
}
