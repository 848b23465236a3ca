/* SPDX-License-Identifier: MIT */
/* See progress.h. */
#include "common/progress.h"

#include <stdatomic.h>
#include <stdio.h>
#include <unistd.h>

#include "postbag/linux.h"
#include "postbag/port.h"
#include "postbag/postbag.h"

enum { WIDTH = 40, FIRST_US = 500000, EVERY_US = 100000 };

static struct {
    const char *what;
    struct postbag_wake *end;
    struct postbag_thread *thread;
    atomic_int percent; /* -1: not known */
} bar;

static void draw(int64_t taken_us)
{
    int percent = atomic_load(&bar.percent);
    int64_t runner = taken_us / EVERY_US % WIDTH;
    char cells[WIDTH + 1] = "";
    char share[24] = "";

    for (int i = 0; i < WIDTH; i++)
        cells[i] = ".#"[percent < 0 ? i == runner : i < percent * WIDTH / 100];
    if (percent >= 0)
        (void)snprintf(share, sizeof(share), " %d %%,", percent);
    (void)fprintf(stderr, "\r%s [%s]%s %lld s\033[K", bar.what, cells, share,
        (long long)(taken_us / 1000000));
}

static void run(void *unused)
{
    const struct postbag_port *port = postbag_linux_port();
    int64_t begun_us = port->mono_us(port->ctx);
    int64_t now_us;

    (void)unused;
    if (port->wait(port->ctx, bar.end, begun_us + FIRST_US) != 0)
        return;
    do {
        now_us = port->mono_us(port->ctx);
        draw(now_us - begun_us);
    } while (port->wait(port->ctx, bar.end, now_us + EVERY_US) == 0);
    (void)fputs("\r\033[K", stderr);
}

/* Where there is no thread for it, the work is done without a bar. */
void progress_begin(const char *what)
{
    const struct postbag_port *port = postbag_linux_port();

    bar.what = what;
    progress_set(0, 0);
    if (isatty(STDERR_FILENO) &&
        port->wake_new(port->ctx, &bar.end) == POSTBAG_OK &&
        port->thread_start(
            port->ctx, &bar.thread, "postbag-bar", 0, run, NULL) != POSTBAG_OK)
        port->wake_free(port->ctx, bar.end);
}

void progress_set(int64_t done, int64_t total)
{
    int percent = 100;

    if (total <= 0)
        percent = -1;
    else if (done < total)
        percent = (int)(100 * (double)done / (double)total);
    atomic_store(&bar.percent, percent);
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
}
