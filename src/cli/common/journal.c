/* SPDX-License-Identifier: MIT */
/* See journal.h. */
#include "common/journal.h"

#include <pthread.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "common/out.h"
#include "common/stderr_queue.h"
#include "common/when.h"
#include "postbag/postbag.h"

enum { MOST_LINES = 200, WITHIN_MS = 60000, LINE_BYTES = 4096 };

static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
static int64_t until_ms;
/* The number of lines in the current minute that count towards the rate limit.  It
 * includes both printed and suppressed lines. */
static long lines;
/* The number of lines that were lost because stderr's queue was full, and whose
 * loss has not been logged yet. */
static long dropped;

static const char *prefix_of(int level)
{
    static const char *const numbers[] = {
        "<0>", "<1>", "<2>", "<3>", "<4>", "<5>", "<6>", "<7>"};
    static int is_terminal = -1;

    if (is_terminal < 0)
        is_terminal = isatty(STDERR_FILENO);
    if (!is_terminal)
        return numbers[(unsigned)level % 8];
    if (level <= POSTBAG_LOG_ERROR)
        return "error: ";
    return level == POSTBAG_LOG_WARNING ? "warning: " : "";
}

static bool queue_line(const char *prefix, const char *name, const char *text)
{
    static char line[LINE_BYTES];
    static FILE *stream; /* kept open, so that logging allocates no memory */
    size_t len;

    if (stream == NULL) {
        stream = fmemopen(line, sizeof(line) - 1, "w");
        if (stream == NULL)
            return false;
        (void)setvbuf(stream, NULL, _IONBF, 0);
    }
    (void)fseek(stream, 0, SEEK_SET);
    clearerr(stream);
    (void)fputs(prefix, stream);
    out_plain(stream, name, strlen(name));
    (void)fputs(name[0] == '\0' ? "" : ": ", stream);
    out_plain(stream, text, strlen(text));
    len = (size_t)ftell(stream);
    line[len] = '\n';
    return stderr_queue_add(line, len + 1);
}

static void report_dropped(void)
{
    char text[80];

    if (dropped == 0)
        return;
    (void)snprintf(text, sizeof(text),
        "%ld lines were dropped: standard error was blocked", dropped);
    if (queue_line(prefix_of(POSTBAG_LOG_WARNING), "", text))
        dropped = 0;
}

static void put_line(const char *prefix, const char *name, const char *text)
{
    report_dropped();
    if (dropped > 0 || !queue_line(prefix, name, text))
        dropped++;
}

static void put(int level, const char *name, const char *text)
{
    put_line(prefix_of(level), name, text);
    if (level < POSTBAG_LOG_DEBUG)
        stderr_queue_sync();
}

static void begin_anew(void)
{
    char text[64];

    (void)snprintf(text, sizeof(text),
        "%ld lines were suppressed by the rate limit", lines - MOST_LINES);
    if (lines > MOST_LINES)
        put(POSTBAG_LOG_WARNING, "", text);
    lines = 0;
    until_ms = when_boot_ms() + WITHIN_MS;
}

void journal_write(int level, const char *name, const char *text)
{
    int is_limited = level > POSTBAG_LOG_ERROR && level < POSTBAG_LOG_DEBUG;

    (void)pthread_mutex_lock(&lock);
    if (when_boot_ms() >= until_ms)
        begin_anew();
    lines += is_limited;
    if (!is_limited || lines <= MOST_LINES)
        put(level, name, text);
    else if (lines == MOST_LINES + 1)
        put(POSTBAG_LOG_WARNING, "",
            "too many lines: logging only errors for the rest of this minute");
    (void)pthread_mutex_unlock(&lock);
}

void journal_plain(const char *name, const char *text)
{
    (void)pthread_mutex_lock(&lock);
    put_line("", name, text);
    stderr_queue_sync();
    (void)pthread_mutex_unlock(&lock);
}

void journal_flush(void)
{
    (void)pthread_mutex_lock(&lock);
    report_dropped();
    begin_anew();
    (void)pthread_mutex_unlock(&lock);
}
