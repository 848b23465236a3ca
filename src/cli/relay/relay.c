/* SPDX-License-Identifier: MIT */
/*
 * The relay command.  It runs in the foreground until a signal ends it, with
 * one engine and thread per database.  The main thread only waits, and reports
 * to the service manager that the other threads make progress.
 */
#include "relay/relay.h"

#include <assert.h>
#include <errno.h>
#include <poll.h>
#include <signal.h>
#include <stdio.h>
#include <string.h>
#include <sys/signalfd.h>
#include <sys/wait.h>
#include <unistd.h>

#include "base/exit_limit.h"
#include "base/lesser.h"
#include "common/journal.h"
#include "common/progress.h"
#include "common/stderr_queue.h"
#include "common/when.h"
#include "config/config_check.h"
#include "config/config_read.h"
#include "config/databases.h"
#include "config/forward_check.h"
#include "ini/options.h"
#include "ini/production.h"
#include "ini/sections.h"
#include "postbag/linux.h"
#include "postbag/stats.h"
#include "relay/notify.h"
#include "relay/program.h"
#include "relay/served.h"

enum { ONCE_POLL_MS = 200, LOCKED_RETRY_MS = 200 };

/* A configuration, and the databases that its option `db` matched when the file
 * was read. */
struct plan {
    struct config config;
    struct databases databases;
};

struct relay {
    const struct args *args;
    struct plan plans[2]; /* the current plan, and a spare for a reload */
    struct plan *plan;
    /* One slot for each database that is served.  A running engine points to its
     * slot, so the slots are never moved. */
    struct served slots[DATABASES_MOST];
    /* The slots in use, in the order of plan->databases. */
    struct served *served[DATABASES_MOST];
    /* The exit code from starting each database in `served`.  A start that
     * returned CLI_LOCKED is retried. */
    int codes[DATABASES_MOST];
    int count;
    int signals; /* the signalfd */
    int must_reload, must_end;
    int was_stuck; /* a stuck thread has been logged */
};

/* ---- the service manager ----------------------------------------------- */

static void notify_or_warn(const char *state)
{
    if (notify(state) != 0)
        relay_log("", POSTBAG_LOG_WARNING, "NOTIFY_SOCKET: %s: %s", state,
            strerror(errno)); /* NOLINT(concurrency-mt-unsafe) */
}

/* Send WATCHDOG=1, unless an engine's thread is stuck.  If these notifications
 * stop, the service manager restarts this process. */
static void feed_watchdog(struct relay *r, int interval_ms)
{
    int64_t late_s = 0;

    if (interval_ms < 0)
        return;
    for (int i = 0; i < r->count; i++)
        late_s = greater(late_s, postbag_late_s(r->served[i]->postbag));
    int is_stuck = late_s * 1000 >= 2 * (int64_t)interval_ms;
    if (!is_stuck)
        notify_or_warn("WATCHDOG=1");
    else if (!r->was_stuck)
        relay_log("", POSTBAG_LOG_ERROR,
            "the relay's thread has been stuck for %jd s: no longer notifying "
            "the watchdog",
            late_s);
    r->was_stuck = is_stuck;
}

/* ---- wait -------------------------------------------------------------- */

/* The handler for SIGBUS.  SQLite maps the -shm file into memory, so a disk error
 * in that file raises SIGBUS with the code BUS_ADRERR.  For that code, the handler
 * prints the cause and exits.  The exit is as safe for the data as a crash is.  Any
 * other SIGBUS takes its default action. */
static void explain_bus_error(int number, siginfo_t *info, void *context)
{
    static const char text[] = "postbag relay: the -shm file cannot be used: "
                               "the disk is full, read-only or failing\n";

    (void)context;
    if (info->si_code == BUS_ADRERR) {
        (void)!write(STDERR_FILENO, text, sizeof(text) - 1);
        _exit(CLI_ERROR);
    }
    (void)signal(number, SIG_DFL);
    (void)raise(number);
}

/* Returns the time since any thread first saw SIGTERM or SIGINT, or 0.  The main
 * thread may itself be waiting for a lock when the signal comes. */
static uint32_t stop_age_ms(void)
{
    static atomic_uint first_ms; /* odd once it is set */

    if (first_ms == 0 && program_is_stop_pending())
        first_ms = (uint32_t)(when_boot_ms() - 1) | 1;
    uint32_t since_ms = first_ms;
    return since_ms == 0 ? 0 : (uint32_t)when_boot_ms() - since_ms;
}

/* Call this before any thread starts, so that all threads block the signals. */
static int catch_signals(struct relay *r)
{
    const struct sigaction on_bus_error = {
        .sa_sigaction = explain_bus_error, .sa_flags = SA_SIGINFO};
    sigset_t set;

    postbag__exit_watch(stop_age_ms);
    (void)sigaction(SIGBUS, &on_bus_error, NULL);
    (void)sigemptyset(&set);
    (void)sigaddset(&set, SIGTERM);
    (void)sigaddset(&set, SIGINT);
    (void)sigaddset(&set, SIGUSR1);
    (void)sigaddset(&set, SIGUSR2);
    (void)sigaddset(&set, SIGHUP);
    (void)sigaddset(&set, SIGCHLD);
    (void)signal(SIGPIPE, SIG_IGN);
    (void)signal(SIGXFSZ, SIG_IGN);
    /* Reset SIGCHLD, in case the parent process left it ignored.  While it is
     * ignored, waitpid cannot return the exit codes of the consumers' programs. */
    (void)signal(SIGCHLD, SIG_DFL);
    if (pthread_sigmask(SIG_BLOCK, &set, NULL) == 0)
        r->signals = signalfd(-1, &set, SFD_CLOEXEC | SFD_NONBLOCK);
    if (r->signals < 0)
        return cli_errno(CLI_ERROR, "signals");
    return CLI_OK;
}

/* Returns 1 after SIGTERM or SIGINT, and 0 after a timeout or another signal. */
static int wait_for_signal(struct relay *r, int timeout_ms)
{
    struct pollfd p = {.fd = r->signals, .events = POLLIN};
    struct signalfd_siginfo info;
    int has_come[NSIG] = {0};

    if (poll(&p, 1, timeout_ms) <= 0)
        return 0;
    /* Collect all pending signals before acting on any, since the kernel does
     * not deliver them in the order in which they were sent. */
    while (read(r->signals, &info, sizeof(info)) == (ssize_t)sizeof(info))
        has_come[info.ssi_signo] = 1;

    /* Reap orphaned processes.  The main thread adopts orphans if the relay is a
     * container's first process or a subreaper.  __WNOTHREAD limits this call to
     * the main thread's children.  So it leaves each consumer's program to the
     * thread that started the program and needs its exit code. */
    while (waitpid(-1, NULL, WNOHANG | __WNOTHREAD) > 0)
        continue;

    r->must_end = has_come[SIGTERM] || has_come[SIGINT];
    if (r->must_end) {
        /* The consumers' threads stop their programs when they see that SIGTERM is
         * pending.  But the read above has consumed the signal.  So raise SIGTERM
         * again, and leave it pending. */
        (void)kill(getpid(), SIGTERM);
        (void)stop_age_ms(); /* starts that clock */
        return 1;
    }
    /* If both SIGUSR1 (network up) and SIGUSR2 (network down) came, assume "up".
     * A wrong "up" only causes one failed attempt to connect, but a wrong "down"
     * causes a long wait. */
    if (has_come[SIGUSR1] || has_come[SIGUSR2])
        for (int i = 0; i < r->count; i++)
            postbag_link_hint(r->served[i]->postbag, has_come[SIGUSR1]);
    r->must_reload |= has_come[SIGHUP];
    return 0;
}

/* ---- start and stop ---------------------------------------------------- */

static int read_plan(struct relay *r, struct plan *out)
{
    int code = config_of_args(&out->config, r->args);

    return code == CLI_OK ? databases_find(&out->config, &out->databases)
                          : code;
}

static int count_of(const struct relay *r, int code)
{
    int count = 0;

    for (int i = 0; i < r->count; i++)
        count += r->codes[i] == code;
    return count;
}

static int has_database(const struct databases *all, const char *name)
{
    for (int i = 0; i < all->count; i++)
        if (strcmp(all->names[i], name) == 0)
            return 1;
    return 0;
}

static void release(void *served)
{
    struct served *d = served;

    served_stop(d);
    config_wipe(&d->config);
    d->args = NULL;
}

/* Stops the databases side by side, so that one does not use up the others' time. */
static void release_all(struct relay *r)
{
    const struct postbag_port *port = postbag_linux_port();
    struct postbag_thread *threads[DATABASES_MOST] = {0};

    for (int i = r->count - 1; i >= 0; i--)
        if (i == 0 || port->thread_start(port->ctx, &threads[i], "postbag-stop",
                          0, release, r->served[i]) != POSTBAG_OK)
            release(r->served[i]);
    for (int i = 0; i < r->count; i++)
        if (threads[i] != NULL)
            port->thread_join(port->ctx, threads[i]);
}

/* Return the slot of the database `name`.  If the database has no slot yet, assign
 * an unused one. */
static struct served *slot_for(struct relay *r, const char *name)
{
    struct served *unused = NULL;

    for (int i = DATABASES_MOST - 1; i >= 0; i--) {
        if (r->slots[i].args == NULL)
            unused = &r->slots[i];
        else if (strcmp(r->slots[i].name, name) == 0)
            return &r->slots[i];
    }
    /* There is always a free slot, because start() has already released the slots
     * of the databases that were removed. */
    assert(unused != NULL);
    unused->args = r->args;
    (void)snprintf(unused->name, sizeof(unused->name), "%s", name);
    return unused;
}

/* Like wait_for_signal, but also retry the databases that were locked.  Retries
 * never give up, since the application may be running a long migration. */
static int wait_and_retry(struct relay *r, int timeout_ms)
{
    if (wait_for_signal(
            r, count_of(r, CLI_LOCKED) > 0 ? LOCKED_RETRY_MS : timeout_ms))
        return 1;
    for (int i = 0; i < r->count; i++)
        if (r->codes[i] == CLI_LOCKED)
            r->codes[i] = served_retry(r->served[i]);
    return 0;
}

/* Switch to `plan`, which is a configuration and its list of databases.  Stop
 * the engines of the databases that are not in the list, and start or update
 * the others.  Then wait until at least one engine runs.  If a database fails
 * to start, the cause is logged and the others go on. */
static int start(struct relay *r, struct plan *plan)
{
    const struct databases *all = &plan->databases;

    r->plan = plan;
    notify_set_waiting(1);
    for (int i = 0; i < r->count; i++)
        if (!has_database(all, r->served[i]->name))
            release(r->served[i]);
    r->count = all->count;
    for (int i = 0; i < r->count; i++) {
        r->served[i] = slot_for(r, all->names[i]);
        served_share_disk(r->served[i], all->neighbors[i]);
        r->codes[i] = served_apply(r->served[i], &plan->config);
    }
    notify_set_waiting(0);

    while (count_of(r, CLI_OK) == 0 && count_of(r, CLI_LOCKED) > 0)
        if (wait_and_retry(r, -1))
            return CLI_OK;
    return count_of(r, CLI_OK) > 0 ? CLI_OK : r->codes[0];
}

/* ---- reload ------------------------------------------------------------ */

static int has_consumer(const struct config *c, const char *name)
{
    for (int i = 0; i < c->section_count; i++)
        if (c->sections[i].type == SECTION_CONSUMER &&
            strcmp(c->sections[i].name, name) == 0)
            return 1;
    return 0;
}

static void warn_of_removed(const struct config *old, const struct config *now)
{
    for (int i = 0; i < old->section_count; i++) {
        const struct section *s = &old->sections[i];

        if (s->type == SECTION_CONSUMER && !has_consumer(now, s->name))
            relay_log("", POSTBAG_LOG_WARNING,
                "consumer %s was removed; its stored commands stay: see "
                "postbag inbox ls",
                s->name);
    }
}

static int is_unchanged(const struct plan *old, const struct plan *next)
{
    return config_digest(&next->config) == config_digest(&old->config) &&
           memcmp(next->databases.names, old->databases.names,
               sizeof(next->databases.names)) == 0;
}

/* Reload the configuration.  If the new configuration cannot be read or started,
 * log the error and continue with the old one. */
static int reload(struct relay *r)
{
    struct plan *old = r->plan;
    struct plan *next = old == &r->plans[0] ? &r->plans[1] : &r->plans[0];
    int code = CLI_OK;

    r->must_reload = 0;
    notify_or_warn("RELOADING=1");
    if (read_plan(r, next) != CLI_OK) {
        relay_log(
            "", POSTBAG_LOG_ERROR, "continuing with the old configuration");
    } else if (count_of(r, CLI_OK) == r->count && is_unchanged(old, next)) {
        /* The configuration is unchanged, but the certificate and password files
         * may have changed.  A reconnect reads them again. */
        for (int i = 0; i < r->count; i++)
            postbag_reconnect(r->served[i]->postbag);
    } else {
        journal_flush();
        if (start(r, next) == CLI_OK) {
            warn_of_removed(&old->config, &next->config);
        } else {
            relay_log(
                "", POSTBAG_LOG_ERROR, "continuing with the old configuration");
            code = start(r, old);
        }
    }
    for (int i = 0; i < r->count; i++)
        if (r->codes[i] == CLI_OK)
            bridge_probe_now(r->served[i]->bridge);
    config_wipe(r->plan == old ? &next->config : &old->config);
    notify_or_warn("READY=1");
    return code;
}

/* ---- the main loop ----------------------------------------------------- */

static int needs_restart(struct relay *r)
{
    for (int i = 0; i < r->count; i++)
        if (r->codes[i] == CLI_OK && atomic_load(&r->served[i]->needs_restart))
            return 1;
    return 0;
}

static int outcome_of(struct relay *r, int i)
{
    if (needs_restart(r))
        return CLI_ERROR;
    if (r->codes[i] == CLI_OK)
        return served_outcome(r->served[i]);
    return r->codes[i] == CLI_LOCKED ? SERVED_NOT_YET : r->codes[i];
}

static struct served_count count_all(struct relay *r)
{
    struct served_count sum = {0};

    for (int i = 0; i < DATABASES_MOST; i++) {
        const struct served_count one = served_count(&r->slots[i]);

        sum.delivered += one.delivered;
        sum.left += one.left;
        sum.unconfirmed += one.unconfirmed;
    }
    return sum;
}

static void show_progress(struct relay *r)
{
    if (!isatty(STDERR_FILENO))
        return;
    const struct served_count sum = count_all(r);
    if (sum.left > 0)
        progress_rename("relay");
    else if (sum.unconfirmed > 0)
        progress_rename("waiting for receipts");
    else if (sum.delivered > 0)
        progress_rename("saving (ack_delay_ms)");
    progress_set(sum.delivered, sum.delivered + sum.left);
}

static int wait_till_sent(struct relay *r)
{
    int first = CLI_OK;

    progress_begin("relay");
    for (int i = 0; i < r->count; i++) {
        int code;

        while ((code = outcome_of(r, i)) == SERVED_NOT_YET) {
            show_progress(r);
            if (wait_and_retry(r, ONCE_POLL_MS))
                return CLI_ERROR;
        }
        if (first == CLI_OK)
            first = code;
    }
    return first;
}

static int wait_for_end(struct relay *r)
{
    int interval_ms = notify_watchdog_ms();
    int code = CLI_OK;

    while (code == CLI_OK && !r->must_end && !wait_and_retry(r, interval_ms)) {
        if (r->must_reload)
            code = reload(r);
        if (needs_restart(r))
            code = CLI_ERROR;
        feed_watchdog(r, interval_ms);
    }
    return code;
}

static int relay(struct relay *r)
{
    int code = start(r, r->plan);
    int has_started = code == CLI_OK && !r->must_end;

    if (has_started) {
        notify_or_warn("READY=1");
        code = r->args->once ? wait_till_sent(r) : wait_for_end(r);
        progress_end();
        notify_or_warn("STOPPING=1");
    }
    journal_flush();
    release_all(r);
    if (has_started && r->args->once)
        progress_total(count_all(r).delivered, "delivered");
    return code;
}

/* ---- --options and --check --------------------------------------------- */

/* Print the configuration options as Markdown tables, for docs/configuration.md. */
static void print_rows(const struct option_row *rows, int count)
{
    for (int i = 0; i < count; i++) {
        const struct option_row *o = &rows[i];
        const char *quote = o->standard[0] != '\0' ? "`" : "";

        if (i == 0 || strcmp(o->section, rows[i - 1].section) != 0)
            (void)printf("%s`[%s]`\n\n"
                         "| key | default | range | meaning |\n"
                         "| --- | --- | --- | --- |\n",
                i == 0 ? "" : "\n", o->section);
        (void)printf(o->is_text ? "| `%s` | %s%s%s | %lu..%lu %s | %s |\n"
                                : "| `%s` | %s%s%s | `%lu..%lu` %s | %s |\n",
            o->name, quote, o->standard, quote, (unsigned long)o->min,
            (unsigned long)o->max, o->is_text ? "bytes" : o->unit, o->help);
    }
}

static int check(struct config *c, const struct args *args)
{
    int code = config_of_args(c, args);

    if (code == CLI_OK)
        code = config_check(c);
    if (code == CLI_OK) {
        if (args->config != NULL)
            production_warn(c);
        forwards_advise(c);
        (void)puts("the configuration is valid");
    }
    config_wipe(c);
    return code;
}

/* ---- the command ------------------------------------------------------- */

int cli_relay(const struct args *args)
{
    static struct relay r;

    if (args->options) {
        print_rows(option_rows, OPTION_COUNT);
        for (int type = 0; type < SECTION_TYPES; type++) {
            (void)putchar('\n');
            print_rows(section_kinds[type].rows, section_kinds[type].row_count);
        }
        return CLI_OK;
    }
    if (args->check)
        return check(&r.plans[0].config, args);
    stderr_queue_start();
    r.args = args;
    r.signals = -1;
    r.plan = &r.plans[0];
    int code = read_plan(&r, r.plan);
    if (code == CLI_OK)
        code = catch_signals(&r);
    if (code == CLI_OK)
        code = relay(&r);
    config_wipe(&r.plan->config);
    if (r.signals >= 0)
        (void)close(r.signals);
    stderr_queue_stop();
    return code;
}
