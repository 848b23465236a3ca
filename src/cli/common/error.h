/* SPDX-License-Identifier: MIT */
/* Exit codes, error messages and confirmation prompts.  Main thread only. */
#ifndef POSTBAG_CLI_ERROR_H
#define POSTBAG_CLI_ERROR_H

#include "common/args.h"
#include "postbag/admin.h"

/* A contract with scripts. */
enum exit_code {
    CLI_OK = 0,
    CLI_ERROR = 1,
    CLI_USAGE = 2,
    CLI_NOT_FOUND = 3,
    CLI_LOCKED = 4,
    CLI_REFUSED = 5, /* by the broker */
    CLI_UNSOUND = 6, /* verify or doctor found something wrong */
    CLI_UNKNOWN = 7  /* the storage failed: whether it was done */
};

/* But those of check are a contract with Nagios and its kin. */
enum check_code { CHECK_OK, CHECK_WARNING, CHECK_CRITICAL, CHECK_UNKNOWN };

/* The prefix of error lines, such as "postbag put".  Borrowed. */
void cli_set_name(const char *name);

/* One line to stderr that says what is wrong, and the exit code. */
#if defined(__GNUC__)
__attribute__((format(printf, 2, 3)))
#endif
int cli_complain(int exit_code, const char *format, ...);
/* What that line said last. */
const char *cli_last_complaint(void);
/* Such a line for errno. */
int cli_errno(int exit_code, const char *what);
/* The same for a fault of the library. */
int cli_fail(const char *what, const struct postbag_fault *fault);

/* The same of what was to be changed; where nobody knows whether it was
 * (error.h), `look` says what tells. */
int cli_undone(
    const char *what, const char *look, const struct postbag_fault *fault);

/* CLI_OK if it is wanted: --yes says so, or somebody at the terminal, who is
 * told `what` it does. */
int cli_agree(const struct args *args, const char *what);

#endif
