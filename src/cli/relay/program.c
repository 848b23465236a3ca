/* SPDX-License-Identifier: MIT */
/* See program.h.  This uses fork instead of posix_spawn, which cannot set the
 * parent-death signal.  On some C libraries, posix_spawn cannot close all
 * descriptors either. */
#include "relay/program.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <poll.h>
#include <signal.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/syscall.h>
#include <sys/wait.h>
#include <unistd.h>

#include "common/when.h"
#include "relay/notify.h"

enum { STOP_GRACE_MS = 3000, KILL_AFTER_MS = 1000, POLL_MAX_MS = 100 };

/* The reads of one turn are limited, since the program may refill a pipe as fast as it
 * is read. */
enum { MOST_READS = 1024 };

/* The pipes to the child, numbered as its descriptors.  The REPORT pipe closes
 * when exec succeeds.  If the start fails, the child writes its errno to
 * REPORT. */
enum { INPUT, OUTPUT, ERRORS, REPORT, PIPES };

struct child {
    const struct program *program;
    struct program_result *result;
    pid_t pid;
    struct pollfd ours[PIPES]; /* the parent's ends; fd is -1 once closed */
    int theirs[PIPES];
    size_t written;
};

static void close_fd(int *fd)
{
    if (*fd >= 0)
        (void)close(*fd);
    *fd = -1;
}

/* ---- in the child: async-signal-safe calls only ------------------------ */

/* Close all descriptors from `first` upwards.  This is needed because Paho's
 * sockets, and the descriptors that the relay inherited, lack close-on-exec. */
static void close_from(int first, long limit)
{
#ifdef SYS_close_range
    if (syscall(SYS_close_range, first, UINT_MAX, 0) == 0)
        return;
#endif
    for (int fd = first; fd < limit; fd++)
        (void)close(fd);
}

/* Set up the child process, and exec the program.  Returns only on failure, with
 * errno set. */
static void become_program(struct child *c, pid_t parent, long fd_limit)
{
    sigset_t none;

    if (setsid() < 0 || prctl(PR_SET_PDEATHSIG, SIGKILL) != 0 ||
        getppid() != parent || c->program->on_start(c->program->ctx) != 0)
        return;
    for (int i = 0; i < PIPES; i++)
        if (dup3(c->theirs[i], i, i == REPORT ? O_CLOEXEC : 0) < 0)
            return;
    c->theirs[REPORT] = REPORT;
    close_from(PIPES, fd_limit);

    for (int number = 1; number < NSIG; number++)
        (void)signal(number, SIG_DFL);
    (void)sigemptyset(&none);
    (void)pthread_sigmask(SIG_SETMASK, &none, NULL);
    if (c->program->binary != NULL)
        (void)execve(c->program->binary, c->program->argv, c->program->env);
    else
        (void)execvpe(c->program->argv[0], c->program->argv, c->program->env);
}

/* ---- starting ---------------------------------------------------------- */

/* Create pipe i.  Returns 0 or an errno. */
static int open_pipe(struct child *c, int i)
{
    int ends[2];

    if (pipe2(ends, O_CLOEXEC) != 0)
        return errno;
    c->ours[i].fd = ends[i == INPUT];
    c->ours[i].events = i == INPUT ? POLLOUT : POLLIN;
    /* Give the child's end a descriptor number of at least PIPES.  The child will
     * overwrite all lower descriptors with dup3. */
    c->theirs[i] = fcntl(ends[i != INPUT], F_DUPFD_CLOEXEC, PIPES);
    int err = c->theirs[i] < 0 ? errno : 0;
    (void)close(ends[i != INPUT]);
    if (i != REPORT)
        (void)fcntl(c->ours[i].fd, F_SETFL, O_NONBLOCK);
    return err;
}

static int fork_child(struct child *c)
{
    pid_t parent = getpid();
    long fd_limit = sysconf(_SC_OPEN_MAX);

    c->pid = fork();
    if (c->pid != 0)
        return c->pid < 0 ? errno : 0;
    become_program(c, parent, fd_limit);
    int err = errno;
    _exit(write(c->theirs[REPORT], &err, sizeof(err)) < 0 ? 126 : 127);
}

/* Create the pipes, and start the program.  Returns 0 or an errno. */
static int start(struct child *c)
{
    int err = 0;

    for (int i = 0; i < PIPES; i++)
        c->ours[i].fd = c->theirs[i] = -1;
    for (int i = 0; i < PIPES && err == 0; i++)
        err = open_pipe(c, i);
    if (err == 0)
        err = fork_child(c);
    for (int i = 0; i < PIPES; i++)
        close_fd(&c->theirs[i]);
    /* The child sends its errno if it cannot exec, and otherwise nothing. */
    while (err == 0 && read(c->ours[REPORT].fd, &err, sizeof(err)) < 0)
        if (errno != EINTR)
            err = errno;
    close_fd(&c->ours[REPORT].fd);
    return err;
}

/* ---- the pipes --------------------------------------------------------- */

/* Handle the result `n` of a read or write on pipe i, and return the number of
 * bytes transferred.  Closes the pipe at end of file or after an error. */
static size_t moved(struct child *c, int i, ssize_t n)
{
    if (n == 0 || (n < 0 && errno != EAGAIN && errno != EINTR))
        close_fd(&c->ours[i].fd);
    return n > 0 ? (size_t)n : 0;
}

/* Write to the program's standard input and read its standard output, without
 * blocking.  It is no error if the program leaves some input unread.  Output beyond
 * the limit is discarded. */
static void exchange(struct child *c)
{
    const struct program *p = c->program;
    size_t *len = &c->result->output_len;
    char excess[4096];

    if (c->ours[INPUT].fd >= 0 && c->written < p->input_len)
        c->written += moved(c, INPUT,
            write(c->ours[INPUT].fd, p->input + c->written,
                p->input_len - c->written));
    if (c->written == p->input_len)
        close_fd(&c->ours[INPUT].fd);
    if (c->ours[OUTPUT].fd >= 0 && *len < p->output_max)
        *len += moved(c, OUTPUT,
            read(c->ours[OUTPUT].fd, p->output + *len, p->output_max - *len));
    for (int i = 0; i < MOST_READS && *len == p->output_max; i++)
        if (c->ours[OUTPUT].fd < 0 ||
            moved(c, OUTPUT,
                read(c->ours[OUTPUT].fd, excess, sizeof(excess))) == 0)
            break;
}

/* Read the program's standard error, and keep only the last bytes. */
static void read_errors(struct child *c)
{
    struct program_result *r = c->result;
    char part[sizeof(r->errors)];
    size_t len = 1;

    for (int i = 0; i < MOST_READS && len > 0 && c->ours[ERRORS].fd >= 0; i++) {
        len = moved(c, ERRORS, read(c->ours[ERRORS].fd, part, sizeof(part)));
        size_t room = sizeof(r->errors) - len;
        size_t kept = r->errors_len < room ? r->errors_len : room;

        memmove(r->errors, r->errors + r->errors_len - kept, kept);
        memcpy(r->errors + kept, part, len);
        r->errors_len = kept + len;
    }
}

/* ---- waiting ----------------------------------------------------------- */

/* Whether the child has ended.  WNOWAIT leaves it a zombie, so that its process
 * group id cannot be reused before terminate() signals that group. */
static int has_ended(const struct child *c)
{
    siginfo_t info = {0};

    return waitid(P_PID, (id_t)c->pid, &info, WEXITED | WNOHANG | WNOWAIT) !=
               0 ||
           info.si_pid != 0;
}

int program_is_stop_pending(void)
{
    sigset_t set;

    return sigpending(&set) == 0 &&
           (sigismember(&set, SIGTERM) == 1 || sigismember(&set, SIGINT) == 1);
}

/* Wait up to pause_ms for the pipes, and return the length of the next pause.  The
 * pipes can stay open after the program exits, because its children may hold them.
 * So the caller polls for the exit: soon after each event on a pipe, and less often
 * while nothing happens. */
static int next_pause_ms(struct child *c, int pause_ms)
{
    if (poll(c->ours, PIPES, pause_ms) > 0)
        return 1;
    return pause_ms < POLL_MAX_MS / 2 ? 2 * pause_ms : POLL_MAX_MS;
}

static enum program_end serve(struct child *c)
{
    int64_t deadline_ms = when_boot_ms() + c->program->timeout_ms;
    int64_t stop_ms = INT64_MAX;

    for (int pause_ms = 1;; pause_ms = next_pause_ms(c, pause_ms)) {
        /* Test for the exit before reading.  If the program has ended, the reads
         * below then get all of its output. */
        int is_over = has_ended(c);
        int64_t now_ms = when_boot_ms();

        exchange(c);
        read_errors(c);
        notify_program_runs();
        if (stop_ms == INT64_MAX && program_is_stop_pending())
            stop_ms = now_ms + STOP_GRACE_MS;
        if (is_over)
            return PROGRAM_EXITED;
        if (now_ms >= deadline_ms)
            return PROGRAM_TIMED_OUT;
        if (now_ms >= stop_ms)
            return PROGRAM_INTERRUPTED;
    }
}

static void terminate(struct child *c)
{
    enum { PAUSE_MS = 10 };
    int64_t deadline_ms = when_boot_ms() + KILL_AFTER_MS;

    (void)kill(-c->pid, SIGTERM);
    /* A full pipe must not keep the program from cleaning up. */
    while (!has_ended(c) && when_boot_ms() < deadline_ms) {
        (void)poll(c->ours, PIPES, PAUSE_MS);
        exchange(c);
        read_errors(c);
    }
    (void)kill(-c->pid, SIGKILL);
    read_errors(c);
}

static void reap(const struct child *c)
{
    struct program_result *r = c->result;
    int status = 0;

    /* A program whose status is lost has still run. */
    while (waitpid(c->pid, &status, 0) < 0) {
        if (errno != EINTR) {
            if (r->end == PROGRAM_EXITED)
                r->number = -1;
            return;
        }
    }
    if (r->end == PROGRAM_EXITED && WIFSIGNALED(status)) {
        r->end = PROGRAM_SIGNALLED;
        r->number = WTERMSIG(status);
    } else if (r->end == PROGRAM_EXITED) {
        r->number = WEXITSTATUS(status);
    }
}

void program_run(const struct program *p, struct program_result *out)
{
    struct child c = {.program = p, .result = out};

    *out = (struct program_result){.end = PROGRAM_NOT_STARTED};
    out->number = start(&c);
    if (out->number == 0)
        out->end = serve(&c);
    if (out->end != PROGRAM_EXITED && out->end != PROGRAM_NOT_STARTED)
        terminate(&c);
    for (int i = 0; i < PIPES; i++)
        close_fd(&c.ours[i].fd);
    if (c.pid > 0)
        reap(&c);
}
