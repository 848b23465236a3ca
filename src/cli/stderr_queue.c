/* SPDX-License-Identifier: MIT */
/* See stderr_queue.h.  Callers fill one buffer while the thread writes the
 * other, so only a backlog touches more than their first pages. */
#include "stderr_queue.h"

#include <errno.h>
#include <poll.h>
#include <pthread.h>
#include <stdatomic.h>
#include <string.h>
#include <unistd.h>

#include "postbag/linux.h"

enum { BUFFER_BYTES = 128 * 1024, STALLED_US = 1000 * 1000 };

static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
static pthread_cond_t changed = PTHREAD_COND_INITIALIZER;
static char buffers[2][BUFFER_BYTES];
static int filling; /* index of the callers' buffer */
static size_t used; /* bytes in it */
static bool must_end;
static struct postbag_thread *writer;
static struct postbag_wake *ended;
static atomic_uint lines_written;

/* An error loses the line: there is nowhere to report it. */
static void write_line(const char *text, size_t len)
{
    struct pollfd out = {.fd = STDERR_FILENO, .events = POLLOUT};

    while (len > 0) {
        ssize_t written = write(STDERR_FILENO, text, len);

        if (written > 0) {
            text += written;
            len -= (size_t)written;
        } else if (written < 0 && errno == EAGAIN) {
            (void)poll(&out, 1, -1);
        } else if (written == 0 || errno != EINTR) {
            return;
        }
    }
}

/* One write for each line, so that other processes' lines do not split it. */
static void write_lines(const char *text, size_t len)
{
    while (len > 0) {
        const char *end = memchr(text, '\n', len);
        size_t line_len = end == NULL ? len : (size_t)(end - text) + 1;

        write_line(text, line_len);
        lines_written++;
        text += line_len;
        len -= line_len;
    }
}

/* Wait for lines and swap the buffers.  0: the queue is empty and stopped. */
static size_t take(const char **text_out)
{
    size_t len;

    (void)pthread_mutex_lock(&lock);
    while (used == 0 && !must_end)
        (void)pthread_cond_wait(&changed, &lock);
    *text_out = buffers[filling];
    len = used;
    filling = !filling;
    used = 0;
    (void)pthread_mutex_unlock(&lock);
    return len;
}

/* The port blocks all signals here, so SIGPIPE, SIGXFSZ and SIGTTOU neither end
 * nor stop the process. */
static void run(void *unused)
{
    const struct postbag_port *port = postbag_linux_port();
    const char *text;
    size_t len;

    (void)unused;
    while ((len = take(&text)) > 0)
        write_lines(text, len);
    port->wake(port->ctx, ended);
}

void stderr_queue_start(void)
{
    const struct postbag_port *port = postbag_linux_port();

    if (port->wake_new(port->ctx, &ended) == POSTBAG_OK &&
        port->thread_start(port->ctx, &writer, "postbag-log", 0, run, NULL) !=
            POSTBAG_OK)
        port->wake_free(port->ctx, ended);
}

void stderr_queue_stop(void)
{
    const struct postbag_port *port = postbag_linux_port();
    unsigned before;

    if (writer == NULL)
        return;
    (void)pthread_mutex_lock(&lock);
    must_end = true;
    (void)pthread_cond_signal(&changed);
    (void)pthread_mutex_unlock(&lock);
    do {
        int64_t until_us = port->mono_us(port->ctx) + STALLED_US;

        before = lines_written;
        if (port->wait(port->ctx, ended, until_us) != 0) {
            port->thread_join(port->ctx, writer);
            port->wake_free(port->ctx, ended);
            writer = NULL;
        }
    } while (writer != NULL && lines_written != before);
}

bool stderr_queue_add(const char *text, size_t len)
{
    bool fits;

    if (writer == NULL) {
        write_lines(text, len);
        return true;
    }
    (void)pthread_mutex_lock(&lock);
    fits = len <= BUFFER_BYTES - used;
    if (fits) {
        memcpy(buffers[filling] + used, text, len);
        used += len;
        (void)pthread_cond_signal(&changed);
    }
    (void)pthread_mutex_unlock(&lock);
    return fits;
}
