/* SPDX-License-Identifier: MIT */
/* All logging goes through one callback.  No line may contain a payload or a
 * credential. */
#ifndef POSTBAG_SRC_LOG_H
#define POSTBAG_SRC_LOG_H

#include "postbag/postbag.h"

struct log {
    void (*write)(void *ctx, const struct postbag_log_line *line);
    void *ctx;
};

#if defined(__GNUC__)
__attribute__((format(printf, 4, 5)))
#endif
void postbag__log(
    const struct log *log, int level, int code, const char *format, ...);

/* Logs "WHAT: FAULT", where `what` names the operation that failed.  An example
 * is "save the cursor: disk full". */
void postbag__log_fault(const struct log *log, int level, const char *what,
    const struct postbag_fault *fault);

/* Limits how often a recurring line is logged.  A zeroed struct allows the next
 * line at once. */
struct log_limit {
    int64_t next_us; /* monotonic time from which a line is allowed */
};

/* Returns 1 if a line may be logged now.  After that, calls return 0 until
 * interval_us has passed. */
int postbag__log_allow(
    struct log_limit *limit, int64_t now_us, int64_t interval_us);

#endif
