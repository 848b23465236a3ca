/* SPDX-License-Identifier: MIT */
/* Passes log lines to the application's callback.  Any thread may call this. */
#include "base/log.h"

#include <stdarg.h>
#include <stdio.h>

static void hand_over(
    const struct log *log, int level, int code, int cause, const char *text)
{
    struct postbag_log_line line = {
        .level = level, .code = code, .cause = cause, .text = text};

    log->write(log->ctx, &line);
}

void postbag__log(
    const struct log *log, int level, int code, const char *format, ...)
{
    char text[256];
    va_list args;

    if (log->write == NULL)
        return;
    va_start(args, format);
    (void)vsnprintf(text, sizeof(text), format, args);
    va_end(args);
    hand_over(log, level, code, 0, text);
}

void postbag__log_fault(const struct log *log, int level, const char *what,
    const struct postbag_fault *fault)
{
    char text[256];

    if (log->write == NULL)
        return;
    (void)snprintf(text, sizeof(text), "%s: %s", what, fault->text);
    hand_over(log, level, fault->code, fault->cause, text);
}

int postbag__log_allow(
    struct log_limit *limit, int64_t now_us, int64_t interval_us)
{
    if (now_us < limit->next_us)
        return 0;
    limit->next_us = now_us + interval_us;
    return 1;
}
