/* SPDX-License-Identifier: MIT */
/* See progress.h. */
#include "common/progress.h"

#include <poll.h>
#include <pthread.h>
#include <stdio.h>
#include <unistd.h>

#include "common/journal.h"
#include "common/out.h"
#include "common/terminal.h"
#include "common/when.h"
#include "postbag/linux.h"
#include "postbag/port.h"
#include "postbag/postbag.h"

enum { MOST_CELLS = 40, LEAST_CELLS = 5 };
enum { FIRST_US = 500000, EVERY_US = 100000, HIDDEN_US = 200000 };

static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
static struct {
    struct postbag_wake *end;
    struct postbag_thread *thread;
    int64_t begun_us;
    /* The lock protects the fields below. */
    const char *what;
    int64_t done, total;
    int64_t hidden_until_us;
    int is_drawn;
} bar;

/* Whether the bar may be drawn now.  Returns 0 if the write would block, as on a
 * terminal that was stopped with Ctrl-S.  Also returns 0 in a background job,
 * because the bar would overwrite the shell's prompt. */
static int can_draw(void)
{
    struct pollfd out = {.fd = STDERR_FILENO, .events = POLLOUT};
    pid_t foreground = tcgetpgrp(STDERR_FILENO);

    return (foreground <= 0 || foreground == getpgrp()) &&
           poll(&out, 1, 0) == 1 && out.revents == POLLOUT;
}

/* Draw the bar.  A line that wraps could not be redrawn in place, so a narrow
 * terminal gets a shorter bar, only the numbers, or nothing. */
static void draw(int64_t taken_us)
{
    int is_total_known = bar.total > 0;
    int percent =
        is_total_known ? (int)(100 * (double)bar.done / (double)bar.total) : -1;
    int64_t taken_s = taken_us / 1000000;
    char cells[MOST_CELLS + 1] = "";
    char figures[96];

    if (is_total_known)
        (void)snprintf(figures, sizeof(figures), "%d %%, %jd of %jd, %jd s",
            percent, bar.done, bar.total, taken_s);
    else if (bar.done > 0)
        (void)snprintf(
            figures, sizeof(figures), "%jd, %jd s", bar.done, taken_s);
    else
        (void)snprintf(figures, sizeof(figures), "%jd s", taken_s);
    int room = terminal_width(STDERR_FILENO) - 1 - terminal_text_width(figures);
    int count = room - terminal_text_width(bar.what) - (int)sizeof(" []");
    if (count > MOST_CELLS)
        count = MOST_CELLS;
    /* Without a total, a single filled cell moves along the bar. */
    for (int i = 0; i < count; i++)
        cells[i] = ".#"[percent < 0 ? i == taken_us / EVERY_US % count
                                    : i < percent * count / 100];
    if (count >= LEAST_CELLS)
        (void)fprintf(stderr, "\r%s [%s] %s\033[K", bar.what, cells, figures);
    else
        (void)fprintf(stderr, "\r%s\033[K", room >= 0 ? figures : "");
    bar.is_drawn = 1;
}

static void run(void *unused)
{
    const struct postbag_port *port = postbag_linux_port();
    int64_t next_us = bar.begun_us + FIRST_US;

    (void)unused;
    while (port->wait(port->ctx, bar.end, next_us) == 0) {
        (void)pthread_mutex_lock(&lock);
        if (when_boot_us() >= bar.hidden_until_us && can_draw())
            draw(when_boot_us() - bar.begun_us);
        (void)pthread_mutex_unlock(&lock);
        next_us = when_boot_us() + EVERY_US;
    }
}

/* If the thread cannot be started, the work runs without a bar. */
void progress_begin(const char *what)
{
    const struct postbag_port *port = postbag_linux_port();

    bar.begun_us = when_boot_us();
    progress_rename(what);
    progress_set(0, 0);
    if (isatty(STDERR_FILENO) &&
        port->wake_new(port->ctx, &bar.end) == POSTBAG_OK &&
        port->thread_start(
            port->ctx, &bar.thread, "postbag-bar", 0, run, NULL) != POSTBAG_OK)
        port->wake_free(port->ctx, bar.end);
}

void progress_rename(const char *what)
{
    (void)pthread_mutex_lock(&lock);
    bar.what = what;
    (void)pthread_mutex_unlock(&lock);
}

void progress_set(int64_t done, int64_t total)
{
    (void)pthread_mutex_lock(&lock);
    bar.done = done;
    bar.total = total > 0 && total < done ? done : total;
    (void)pthread_mutex_unlock(&lock);
}

void progress_hide(void)
{
    (void)pthread_mutex_lock(&lock);
    if (bar.is_drawn && can_draw()) {
        (void)fputs("\r\033[K", stderr);
        bar.is_drawn = 0;
    }
    bar.hidden_until_us = when_boot_us() + HIDDEN_US;
    (void)pthread_mutex_unlock(&lock);
}

void progress_end(void)
{
    const struct postbag_port *port = postbag_linux_port();

    if (bar.thread == NULL)
        return;
    port->wake(port->ctx, bar.end);
    port->thread_join(port->ctx, bar.thread);
    port->wake_free(port->ctx, bar.end);
    bar.thread = NULL;
    progress_hide();
}

void progress_total(int64_t count, const char *done)
{
    char text[128];

    progress_end();
    if (!isatty(STDERR_FILENO))
        return;
    (void)snprintf(text, sizeof(text), "%jd %s in %s", count, done,
        AS_SPAN((when_boot_us() - bar.begun_us) / 1000));
    journal_plain("", text);
}
