/* SPDX-License-Identifier: MIT */
#include "relay/survivors.h"

#include <dirent.h>
#include <errno.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "postbag/linux.h"

/* Fields of /proc/PID/stat, and the error of a start time in clock ticks. */
enum { STATE = 3, SESSION = 6, THREADS = 20, STARTED = 22, TICK_MS = 20 };

struct process {
    int pid;
    int has_ended;
    int64_t session;
    int64_t started_ms;
};

struct search {
    const struct run *run;
    int signal;
    int is_confirmed; /* a member is known to belong to the run */
    int is_reused;    /* the session's number has a newer leader */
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

/* Returns 0 or an errno.  The name may contain any character. */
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

/* Once all members have ended, the session's number may be given to another.
 * So one member must have the variable, or have started during the run. */
static void examine(struct search *s, const struct process *p)
{
    const struct run *run = s->run;

    if (p->session != run->session) {
        if (has_variable(p->pid, run))
            s->found.detached = p->pid;
        return;
    }
    s->found.member = p->pid;
    s->is_reused |= p->pid == run->session && p->started_ms > run->after_ms;
    s->is_confirmed |= p->started_ms <= run->after_ms + run->timeout_ms ||
                       has_variable(p->pid, run);
}

static void signal_member(struct search *s, const struct process *p)
{
    if (p->session == s->run->session)
        (void)kill(p->pid, s->signal);
}

/* Visits the other living processes that are not older than the run. */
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

int survivors_find(const struct run *run, int signal, struct survivors *out)
{
    struct search s = {.run = run, .signal = signal};
    int err = walk(&s, examine);

    if (s.is_reused || !s.is_confirmed)
        s.found.member = 0;
    /* The program has started this relay, and perhaps its supervisor. */
    if (s.found.member != 0 && getsid(0) == run->session)
        s.found = (struct survivors){.detached = s.found.member};
    *out = s.found;
    return err == 0 && out->member != 0 && signal != 0 ? walk(&s, signal_member)
                                                       : err;
}

int survivors_space(struct pid_space *out)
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
