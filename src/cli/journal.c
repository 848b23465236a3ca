/* SPDX-License-Identifier: MIT */
/* See journal.h. */
#include "journal.h"

#include <pthread.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "out.h"
#include "postbag/postbag.h"
#include "when.h"

enum { MOST_LINES = 200, WITHIN_MS = 60000 };

static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
static int64_t until_ms;
static long lines; /* said and left out, since this minute began */

static const char *level_name(int level)
{
    if (level <= POSTBAG_LOG_ERROR)
        return "error: ";
    return level == POSTBAG_LOG_WARNING ? "warning: " : "";
}

static void put(int level, const char *name, const char *text)
{
    if (isatty(STDERR_FILENO))
        (void)fputs(level_name(level), stderr);
    else
        (void)fprintf(stderr, "<%d>", level);
    out_plain(stderr, name, strlen(name));
    (void)fputs(name[0] == '\0' ? "" : ": ", stderr);
    out_plain(stderr, text, strlen(text));
    (void)fputc('\n', stderr);
}

static void begin_anew(void)
{
    char text[64];

    (void)snprintf(
        text, sizeof(text), "%ld lines were left out", lines - MOST_LINES);
    if (lines > MOST_LINES)
        put(POSTBAG_LOG_WARNING, "", text);
    lines = 0;
    until_ms = when_boot_ms() + WITHIN_MS;
}

void journal_say(int level, const char *name, const char *text)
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
            "too many lines: errors only, for the rest of this minute");
    (void)pthread_mutex_unlock(&lock);
}

void journal_flush(void)
{
    (void)pthread_mutex_lock(&lock);
    begin_anew();
    (void)pthread_mutex_unlock(&lock);
}
