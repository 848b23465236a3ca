/* SPDX-License-Identifier: MIT */
/* Derives the results of `doctor --end-to-end` from the state file of a running
 * relay.  While a relay runs, doctor must not connect to the broker.  Doctor would
 * use the relay's client id, so the broker would disconnect the relay. */
#ifndef POSTBAG_CLI_DOCTOR_RELAY_STEPS_H
#define POSTBAG_CLI_DOCTOR_RELAY_STEPS_H

#include "doctor/steps.h"
#include "state/report.h"

/* Records in `s` how far the relay gets: whether it can connect, log in and
 * publish.  If the configuration has consumers or receipts, this also records
 * whether those work.  If the relay is still trying one of these things for the
 * first time, this function waits a limited time for the result. */
void relay_steps(struct steps *s, const struct report *r);

#endif
