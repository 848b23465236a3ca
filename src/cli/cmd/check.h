/* SPDX-License-Identifier: MIT */
/* The findings of the check command, for doctor to repeat. */
#ifndef POSTBAG_CLI_CHECK_H
#define POSTBAG_CLI_CHECK_H

#include "state/report.h"

enum delivery {
    DELIVERY_FINE,     /* or no relay is running */
    DELIVERY_DOUBTFUL, /* a stall cannot be ruled out */
    DELIVERY_STALLED
};

/* Checks a survey that has ended, and looks for the stalls of stall.h too. */
enum delivery check_diagnose(const struct survey *survey);
/* Prints those findings: as lines if j is NULL, or as its member "check". */
void check_repeat(struct json *j);

#endif
