/* SPDX-License-Identifier: MIT */
/* The findings of the check command, for doctor, status and metrics. */
#ifndef POSTBAG_CLI_CHECK_H
#define POSTBAG_CLI_CHECK_H

#include "cmd/cmd.h"
#include "state/report.h"

/* Run the checks on a survey, after survey_end.  This also looks for a hung
 * relay and a stuck write lock, and watches each suspect for up to 5 seconds. */
enum delivery check_diagnose(const struct survey *survey);
/* Print the findings of the last check_diagnose: as lines if j is NULL, otherwise
 * as the member "check" of j. */
void check_repeat(struct json *j);
/* Run the checks, and print the worst grade, the findings and an empty line. */
void check_print_verdict(const struct survey *survey);
/* Call `each` for every finding.  dest is NULL for a finding about the whole
 * database.  Returns the exit code of check. */
int check_list(const struct survey *survey,
    void (*each)(void *ctx, const char *check, const char *dest, int code),
    void *ctx);

#endif
