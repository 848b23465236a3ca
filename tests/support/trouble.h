/* SPDX-License-Identifier: MIT */
/*
 * Command-line options that inject faults into the test firmware:
 *
 *   die_at=POINT     raise SIGKILL at the crash point POINT (see below)
 *   die_after=N      die the N-th time that the point is reached (default 1)
 *   fail_commits=N   make N in 1000 fdatasyncs fail with EIO, but only in the
 *                    transactions that store or handle a command
 *   seed=N           seed the random choice of those fdatasyncs
 *   tell_accepts=1   print "accept OUTCOME US" on standard output each time the
 *                    transport delivers a command. OUTCOME is POSTBAG_OK or an
 *                    error. US is the duration of the delivery in microseconds.
 *                    The transport's lock is held for that time.
 *
 * POINT is one of:
 * - a name that the library passes to the port's `hook`;
 * - a name that the program passes to trouble_pass;
 * - "accept.sync", the fdatasync of the transaction that stores a command;
 * - "handle.sync", the fdatasync of the transaction that handles a command.
 */
#ifndef POSTBAG_TEST_TROUBLE_H
#define POSTBAG_TEST_TROUBLE_H

#include <stdint.h>

#include "postbag/port.h"
#include "postbag/transport.h"

struct trouble {
    const char *die_at;
    uint32_t die_after, fail_commits, seed, tell_accepts;
};

/*
 * Returns the Linux port, with a `hook` that injects the faults that `t`
 * selects. Call this once, before any thread starts.
 */
const struct postbag_port *trouble_port(const struct trouble *t);

/* Wraps the transport that receives commands, so that it prints the result and
 * duration of each delivery if the option tell_accepts is set. */
void trouble_watch(struct postbag_transport *inbound);

/* Marks a named point at which a test can crash the process. Raises SIGKILL if the
 * option die_at names this point, and the point has now been reached die_after
 * times. */
void trouble_pass(const char *point);

#endif
