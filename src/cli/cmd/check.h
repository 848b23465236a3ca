/* SPDX-License-Identifier: MIT */
/* The findings of the check command, for doctor, status and metrics. */
#ifndef POSTBAG_CLI_CHECK_H
#define POSTBAG_CLI_CHECK_H

#include "cmd/cmd.h"
#include "state/report.h"

/* Run the checks on a survey (the collected state of the database and its relays).
 * Also look for hung relays and a stuck write lock.  That search can take up to 5
 * seconds per relay, and 5 more for the lock.  Call this after survey_end. */
enum delivery check_diagnose(const struct survey *survey);
/* Print the findings of the last check_diagnose.  If `j` is NULL, they are
 * printed as lines of text, and otherwise as the JSON member "check". */
void check_repeat(struct json *j);
/* Run the checks.  Print the overall result (such as OK or WARNING), then the
 * findings, then an empty line. */
void check_print_verdict(const struct survey *survey);
/* Run the checks, and call `each` for every finding.  `dest` is NULL for a
 * finding about the whole database.  Returns the exit code that `postbag check`
 * would have. */
int check_list(const struct survey *survey,
    void (*each)(void *ctx, const char *check, const char *dest, int code),
    void *ctx);

#endif
