/* SPDX-License-Identifier: MIT */
/* The findings of the check command, for doctor and metrics to repeat. */
#ifndef POSTBAG_CLI_CHECK_H
#define POSTBAG_CLI_CHECK_H

#include "cmd/cmd.h"
#include "state/report.h"

/* Checks a survey that has ended.  It also looks for a hung relay and a stuck
 * write lock, and watches each suspect for up to 5 s. */
enum delivery check_diagnose(const struct survey *survey);
/* Prints those findings: as lines if j is NULL, or as its member "check". */
void check_repeat(struct json *j);
/* Calls back for each finding; dest is NULL for one of the database.  Returns
 * the exit code of check. */
int check_list(const struct survey *survey,
    void (*each)(void *ctx, const char *check, const char *dest, int code),
    void *ctx);

#endif
