/* SPDX-License-Identifier: MIT */
/* The end-to-end steps, from the state of a running relay.  A connection of our
 * own would make the broker disconnect that relay. */
#ifndef POSTBAG_CLI_DOCTOR_RELAY_STEPS_H
#define POSTBAG_CLI_DOCTOR_RELAY_STEPS_H

#include "doctor/steps.h"
#include "state/report.h"

/* Sets the steps that the configuration uses.  Waits while the relay is making
 * its first attempt at a step. */
void relay_steps(struct steps *s, const struct report *r);

#endif
