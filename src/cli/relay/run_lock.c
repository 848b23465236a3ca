/* SPDX-License-Identifier: MIT */
#include "relay/run_lock.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>

#include "base/hash.h"
#include "common/journal.h"
#include "common/when.h"
#include "postbag/linux.h"

enum { KILL_AFTER_MS = 1000 };

/* ---- the file ---------------------------------------------------------- */

/* Hash a consumer's name for use in its lock file's name.  The name itself
 * cannot be used, because it may contain slashes. */
static unsigned long long hash_of(const char *name)
{
    return hash_bytes(HASH_START, name, strlen(name));
}

static int set_lock(int fd, short type)
{
    struct flock whole = {.l_type = type, .l_whence = SEEK_SET};

    return fcntl(fd, F_OFD_SETLK, &whole);
}

/* Open and lock the consumer's lock file.  Returns 0 or an errno, as do
 * write_run and read_run.  EAGAIN means that another relay holds the lock. */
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

/* Reads from the lock file the record of the last run of the consumer's program.
 *
 * If the file is new, this writes an empty record, to claim the disk space early.
 * A full disk is then noticed before the program is started to handle an inbox
 * command.  So the command does not lose one of its attempts. */
static int read_run(int fd, struct run *out)
{
    if (pread(fd, out, sizeof(*out), 0) == sizeof(*out))
        return 0;
    memset(out, 0, sizeof(*out));
    return write_run(fd, out);
}

/* ---- finding survivors in /proc ---------------------------------------- */

/* Survivors are the processes that remain after a run of a consumer's program was
 * interrupted.  There are two kinds:
 * - Members of the program's session.  The program was the session's leader, so
 *   they all descend from it.
 * - Detached processes, which have started their own session.  They are recognized
 *   by POSTBAG_RUN in their environment.  Such a process may be a daemon that is
 *   meant to keep running. */

/* Field numbers in /proc/PID/stat, except for TICK_MS.  /proc counts a process's
 * start time in whole clock ticks, so the time may be up to TICK_MS too early. */
enum { STATE = 3, SESSION = 6, THREADS = 20, STARTED = 22, TICK_MS = 20 };

struct process {
    int pid;
    int has_ended;
    int64_t session;
    int64_t started_ms;
};

/* Processes that remain from an interrupted run: the pid of one that is in the
 * run's session (`member`), and of one that has left it (`detached`).  Each is 0
 * if there is no such process. */
struct survivors {
    int member;
    int detached;
};

struct search {
    const struct run *run;
    int signal;
    /* Set if at least one process in the session is proven to come from the run. */
    int is_confirmed;
    /* The run's session id now belongs to a newer, unrelated session. */
    int is_reused;
    struct survivors found;
};

static FILE *open_proc(int pid, const char *name)
{
    char path[48];

    (void)snprintf(path, sizeof(path), "/proc/%d/%s", pid, name);
    return fopen(path, "re");
}

static int64_t field(const char *state, int number)
{
    for (int i = STATE; i < number && state != NULL; i++)
        state = strchr(state + 1, ' ');
    return state == NULL ? 0 : strtoll(state, NULL, 10);
}

/* Read /proc/PID/stat.  Returns 0 or an errno.  The fields are counted from the
 * last ")", because the process name before it may contain any character. */
static int read_process(int pid, struct process *out)
{
    char text[1024];
    FILE *from = open_proc(pid, "stat");

    if (from == NULL)
        return errno;
    text[fread(text, 1, sizeof(text) - 1, from)] = '\0';
    (void)fclose(from);
    const char *name_end = strrchr(text, ')');
    if (name_end == NULL || name_end[1] == '\0')
        return ESRCH;
    const char *state = name_end + 2;
    *out = (struct process){.pid = pid,
        .has_ended = *state == 'Z' && field(state, THREADS) <= 1,
        .session = field(state, SESSION),
        .started_ms = field(state, STARTED) * 1000 / sysconf(_SC_CLK_TCK)};
    return 0;
}

static int has_variable(int pid, const struct run *run)
{
    char wanted[sizeof(RUN_VARIABLE) + sizeof(run->id) + 1];
    FILE *from = open_proc(pid, "environ");
    char *entry = NULL;
    size_t size = 0;
    int found = 0;

    if (from == NULL)
        return 0;
    (void)snprintf(wanted, sizeof(wanted), RUN_VARIABLE "=%.*s",
        (int)sizeof(run->id), run->id);
    while (!found && getdelim(&entry, &size, '\0', from) > 0)
        found = strcmp(entry, wanted) == 0;
    free(entry);
    (void)fclose(from);
    return found;
}

/* Records in `s` whether process `p` remains from the interrupted run. */
static void examine(struct search *s, const struct process *p)
{
    const struct run *run = s->run;

    /* A process in another session belongs to the run if its environment has the
     * run's id in POSTBAG_RUN. */
    if (p->session != run->session) {
        if (has_variable(p->pid, run))
            s->found.detached = p->pid;
        return;
    }
    s->found.member = p->pid;
    /* A matching session id is no proof, because the kernel can reuse the id after
     * a session has ended.  So at least one process must confirm that the session
     * belongs to the run.  A process confirms this if it started before the run
     * timed out, or if it has the run's id in POSTBAG_RUN. */
    s->is_reused |= p->pid == run->session && p->started_ms > run->after_ms;
    s->is_confirmed |= p->started_ms <= run->after_ms + run->timeout_ms ||
                       has_variable(p->pid, run);
}

static void signal_member(struct search *s, const struct process *p)
{
    if (p->session == s->run->session)
        (void)kill(p->pid, s->signal);
}

/* Calls `visit` for each living process that has started since s->run began.  The
 * relay's own process is skipped.  Returns 0 or an errno. */
static int walk(
    struct search *s, void (*visit)(struct search *, const struct process *))
{
    DIR *all = opendir("/proc");
    const struct dirent *entry;
    int result = 0;

    if (all == NULL)
        return errno;
    /* NOLINTNEXTLINE(concurrency-mt-unsafe): the stream is this thread's */
    while ((entry = readdir(all)) != NULL) {
        int pid = (int)strtol(entry->d_name, NULL, 10);
        struct process p = {0};
        int err = pid > 0 && pid != getpid() ? read_process(pid, &p) : ESRCH;

        if (err == EMFILE || err == ENFILE || err == ENOMEM)
            result = err;
        if (err == 0 && !p.has_ended &&
            p.started_ms + TICK_MS >= s->run->before_ms)
            visit(s, &p);
    }
    (void)closedir(all);
    return result;
}

/* Finds the processes that remain from `run`.  Sends `signal`, unless it is 0, to
 * the ones that are still in the run's session.  Returns 0, or an errno if some
 * processes could not be examined. */
static int find_survivors(
    const struct run *run, int signal, struct survivors *out)
{
    struct search s = {.run = run, .signal = signal};
    int err = walk(&s, examine);

    if (s.is_reused || !s.is_confirmed)
        s.found.member = 0;
    /* This relay may itself be in the session that it is about to signal.  That
     * happens if the consumer's program started the relay during `run`.  The
     * program may have started the relay's supervisor too, and the signal could
     * kill that supervisor.  So report the processes as detached, because detached
     * processes get no signal. */
    if (s.found.member != 0 && getsid(0) == run->session)
        s.found = (struct survivors){.detached = s.found.member};
    *out = s.found;
    return err == 0 && out->member != 0 && signal != 0 ? walk(&s, signal_member)
                                                       : err;
}

/* Identifies the current boot and PID namespace.  Returns 1 on success.  Returns 0
 * if /proc belongs to another PID namespace, or if the boot id is unknown. */
static int read_pid_space(struct pid_space *out)
{
    const struct postbag_port *port = postbag_linux_port();
    struct process init = {0};
    struct stat namespace;
    char self[16] = "";

    memset(out, 0, sizeof(*out));
    if (readlink("/proc/self", self, sizeof(self) - 1) < 0 ||
        strtol(self, NULL, 10) != getpid() ||
        port->boot_id(port->ctx, out->boot) != POSTBAG_OK)
        return 0;
    if (stat("/proc/self/ns/pid", &namespace) == 0)
        out->inode = namespace.st_ino;
    if (read_process(1, &init) == 0)
        out->init_started_ms = init.started_ms;
    return 1;
}

/* ---- taking the lock --------------------------------------------------- */

static void warn(const struct run_lock *l, const char *what, int pid)
{
    char text[256];

    (void)snprintf(text, sizeof(text),
        "consumer %s: process %d is left of a run that was cut short: %s",
        l->consumer, pid, what);
    journal_write(POSTBAG_LOG_WARNING, l->db_name, text);
}

/* End the processes that remain from the interrupted run `old`.  The first call sends
 * SIGTERM to the run's session.  Once KILL_AFTER_MS have passed, each further call
 * sends SIGKILL.
 *
 * Returns 0 if the program may start again, EAGAIN if not yet, or another errno. */
static int end_survivors(struct run_lock *l, const struct run *old)
{
    int is_first = l->waiting_since_ms == 0;
    int64_t now_ms = when_boot_ms();
    int64_t waited_ms = is_first ? 0 : now_ms - l->waiting_since_ms;
    int later_signal = waited_ms >= KILL_AFTER_MS ? SIGKILL : 0;
    struct survivors left = {0};
    int err = find_survivors(old, is_first ? SIGTERM : later_signal, &left);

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

int run_lock_try(struct run_lock *l)
{
    struct run old = {0};
    int err = open_locked(l);

    if (err == 0)
        err = read_run(l->fd, &old);
    if (err == 0 && read_pid_space(&l->run.space) && old.session > 0 &&
        memcmp(&old.space, &l->run.space, sizeof(old.space)) == 0)
        err = end_survivors(l, &old);
    if (err != 0 && err != EAGAIN && err != l->logged_error) {
        char text[PATH_MAX + 256];

        (void)snprintf(text, sizeof(text),
            "consumer %s waits: cannot use its file %s-exec-%016llx: %s",
            l->consumer, l->db_path, hash_of(l->consumer),
            strerror(err)); /* NOLINT(concurrency-mt-unsafe) */
        journal_write(POSTBAG_LOG_ERROR, l->db_name, text);
    }
    l->logged_error = err;
    if (err == 0)
        l->waiting_since_ms = 0;
    else
        run_lock_release(l);
    return err == 0;
}

/* Closing alone might not release the lock, because a child that another thread
 * has just forked can hold a copy of the descriptor.  So unlock explicitly. */
void run_lock_release(struct run_lock *l)
{
    if (l->fd < 0)
        return;
    (void)set_lock(l->fd, F_UNLCK);
    (void)close(l->fd);
    l->fd = -1;
}

/* ---- a run ------------------------------------------------------------- */

/* Return the time since boot, on the same clock as the process start times in
 * /proc.  Unlike when_boot_ms, that clock includes the offset of a time
 * namespace. */
static int64_t proc_time_ms(void)
{
    struct timespec now = {0};

    (void)clock_gettime(CLOCK_BOOTTIME, &now);
    return (int64_t)now.tv_sec * 1000 + now.tv_nsec / 1000000;
}

const char *run_lock_prepare(struct run_lock *l, uint32_t timeout_ms)
{
    struct run *run = &l->run;

    run->before_ms = proc_time_ms();
    run->timeout_ms = timeout_ms;
    (void)snprintf(run->id, sizeof(run->id), "%lx-%llx",
        (unsigned long)syscall(SYS_gettid), (unsigned long long)run->before_ms);
    return run->id;
}

int run_lock_note_start(void *lock)
{
    struct run_lock *l = lock;

    l->run.session = getpid();
    l->run.after_ms = proc_time_ms();
    errno = write_run(l->fd, &l->run);
    return errno == 0 ? 0 : -1;
}

/* Clear the record of the run in the lock file.  If this write fails, the
 * record stays, and the run looks interrupted.  Any background processes in its
 * session are then killed before the next run. */
void run_lock_note_exit(struct run_lock *l)
{
    static const struct run none;

    (void)write_run(l->fd, &none);
}
