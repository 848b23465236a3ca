/* SPDX-License-Identifier: MIT */
/*
 * Finds a *flaw*: a mistake in the TLS or login files that waiting cannot cure.  A
 * file that is missing, unreadable, empty or half written is no flaw, and neither is
 * a key that does not fit its certificate, as in the middle of a renewal.
 *
 * `postbag relay` refuses to start with a flaw.  The transport itself only retries,
 * because firmware must go on storing its messages.
 */
#ifndef POSTBAG_PAHO_FLAWS_H
#define POSTBAG_PAHO_FLAWS_H

#include "postbag/paho.h"

/* Returns 1 and sets why->text if the options have a flaw. */
int postbag__paho_has_flaw(
    const struct postbag_paho_config *c, struct postbag_fault *why);

#endif
