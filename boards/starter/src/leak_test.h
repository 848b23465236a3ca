/* SPDX-License-Identifier: MIT */
/* A slow command, which watches the level for {"seconds":30} and replies with the
 * loss.  Copy it for a download, or for anything else that waits. */
#ifndef FIRMWARE_LEAK_TEST_H
#define FIRMWARE_LEAK_TEST_H

#include <postbag/postbag.h>

#define LEAK_TEST "leak_test"

/* The `ctx` of both functions.  They run in turn on one thread, so it has no lock. */
struct leak_test {
    double lost_percent;
};

/* The slow part runs outside any transaction, and runs again after a power cut.
 * Limit its time, because a stop waits for it and the watchdog does not watch it. */
enum postbag_outcome leak_test_run(
    void *ctx, const struct postbag_command *cmd);

/* The handler then stores the result and replies, in a transaction. */
enum postbag_outcome leak_test_handle(
    void *ctx, const struct postbag_command *cmd, struct postbag_writer *w);

#endif
