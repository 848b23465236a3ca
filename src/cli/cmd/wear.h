/* SPDX-License-Identifier: MIT */
/*
 * What a firmware's commits cost on some storage: a small one lives there, with
 * its relay, through so many messages from put to purge.
 */
#ifndef POSTBAG_CLI_WEAR_H
#define POSTBAG_CLI_WEAR_H

#include <signal.h>

#include "postbag/admin.h"

enum { WEAR_MAX_PAYLOAD = 65536 };

struct wear_plan {
    struct postbag_admin_config database; /* to be made; a plain name, here */
    const char *folder; /* the current one, as the user said it */
    const volatile sig_atomic_t *is_interrupted;
    int64_t commits, per_day, payload_bytes, ack_delay_ms;
};

/* Of one commit, on average.  -1: the kernel does not tell. */
struct wear {
    int64_t file_bytes;
    int64_t device_bytes; /* with what others wrote to it meanwhile */
    int64_t commit_us, slowest_us;
};

/* alone: a row of state is changed; both: and a message put.  An exit code,
 * after a line on stderr if it is not 0. */
int wear_measure(
    const struct wear_plan *plan, struct wear *alone, struct wear *both);

#endif
