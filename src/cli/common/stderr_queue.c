/* SPDX-License-Identifier: MIT */
/* Implements stderr_queue.h with two buffers.  Callers fill one while the writer
 * thread empties the other.  The buffers are large, but normally use little RAM:
 * unless lines pile up, only the first memory page of each is touched. */
#include "common/stderr_queue.h"

#include <assert.h>
#include <errno.h>
#include <poll.h>
#include <pthread.h>
#include <stdatomic.h>
#include <string.h>
#include <unistd.h>

#include "postbag/linux.h"

enum { BUFFER_BYTES = 128 * 1024, STALLED_US = 1000 * 1000 };
enum { SYNC_US = 200 * 1000, BUDGET_US = 1000 * 1000, PERIOD_US = 60000000 };

static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
static pthread_cond_t changed = PTHREAD_COND_INITIALIZER;
static char buffers[2][BUFFER_BYTES];
static int filling; /* index of the buffer that callers fill */
static size_t used; /* bytes in the buffer that callers fill */
static bool must_end;
static struct postbag_thread *writer;
static struct postbag_wake *progress;
static atomic_uint unwritten; /* bytes in both buffers */
/* While this is set, stderr_queue_sync does not wait.  It is set when that function
 * times out, and cleared once the queue is empty. */
static atomic_bool is_behind;

/* If the write fails, the line is silently dropped.  With stderr broken, there is
 * nowhere to report the error. */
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

/* Each line gets its own write, so that other processes' lines do not split it. */
static void write_lines(const char *text, size_t len)
{
    const struct postbag_port *port = postbag_linux_port();

    while (len > 0) {
        const char *end = memchr(text, '\n', len);
        size_t line_len = (size_t)(end - text) + 1;

        write_line(text, line_len);
        if (atomic_fetch_sub(&unwritten, (unsigned)line_len) == line_len) {
            /* The queue is now empty. */
            is_behind = false;
            port->wake(port->ctx, progress);
        }
        text += line_len;
        len -= line_len;
    }
}

/* Wait for lines, and swap the buffers.  Sets *text_out to the lines, and returns
 * their length in bytes.  Returns 0 once the queue is empty and must_end is set. */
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

/* The writer thread.  It starts with all signals blocked, so a SIGPIPE, SIGXFSZ
 * or SIGTTOU from its writes neither ends nor stops the process. */
static void run(void *unused)
{
    const char *text;
    size_t len;

    (void)unused;
    while ((len = take(&text)) > 0)
        write_lines(text, len);
}

/* Wait until the queue is written.  Returns false on a timeout. */
static bool wait_until(int64_t until_us)
{
    const struct postbag_port *port = postbag_linux_port();

    while (unwritten > 0)
        if (port->wait(port->ctx, progress, until_us) == 0)
            return false;
    return true;
}

void stderr_queue_start(void)
{
    const struct postbag_port *port = postbag_linux_port();

    if (port->wake_new(port->ctx, &progress) == POSTBAG_OK &&
        port->thread_start(port->ctx, &writer, "postbag-log", 0, run, NULL) !=
            POSTBAG_OK)
        port->wake_free(port->ctx, progress);
}

void stderr_queue_stop(void)
{
    const struct postbag_port *port = postbag_linux_port();
    unsigned before;

    if (writer == NULL)
        return;
    do {
        before = unwritten;
    } while (!wait_until(port->mono_us(port->ctx) + STALLED_US) &&
             unwritten != before);
    if (unwritten > 0)
        /* The writer thread is stuck, so do not join it.  It ends with the
         * process. */
        return;
    (void)pthread_mutex_lock(&lock);
    must_end = true;
    (void)pthread_cond_signal(&changed);
    (void)pthread_mutex_unlock(&lock);
    port->thread_join(port->ctx, writer);
    port->wake_free(port->ctx, progress);
    writer = NULL;
}

void stderr_queue_sync(void)
{
    static int64_t period_end_us;
    static int64_t budget_us;
    const struct postbag_port *port = postbag_linux_port();
    int64_t now_us = port->mono_us(port->ctx);

    if (now_us >= period_end_us) {
        period_end_us = now_us + PERIOD_US;
        budget_us = BUDGET_US;
    }
    if (is_behind || budget_us <= 0)
        return;
    is_behind =
        !wait_until(now_us + (budget_us < SYNC_US ? budget_us : SYNC_US));
    budget_us -= port->mono_us(port->ctx) - now_us;
}

bool stderr_queue_add(const char *text, size_t len)
{
    assert(len > 0 && text[len - 1] == '\n');
    if (writer == NULL) {
        write_line(text, len);
        return true;
    }
    (void)pthread_mutex_lock(&lock);
    bool fits = len <= BUFFER_BYTES - used;
    if (fits) {
        memcpy(buffers[filling] + used, text, len);
        used += len;
        unwritten += (unsigned)len;
        (void)pthread_cond_signal(&changed);
    }
    (void)pthread_mutex_unlock(&lock);
    return fits;
}
