/* SPDX-License-Identifier: MIT */
/* The live values that the simulated firmware publishes, and their rules. */
#ifndef POSTBAG_SIM_VALUES_H
#define POSTBAG_SIM_VALUES_H

#include "postbag/transport.h"

struct process;
struct wire;

/* May publish a value.  Call it before a step of the process's relay. */
void values_publish(struct process *p);
/* Checks a value that a relay passes to the transport:
 * - V1: the firmware published it in this process, and the call accepted it.
 * - V2: it is newer than the last one, so none is repeated or overtaken.
 * - V3: it is bare, and leaves on the outbound connection.
 * Returns 1 if the broker forbids its topic. */
int values_check(struct wire *wire, const struct postbag_frame *f);

#endif
