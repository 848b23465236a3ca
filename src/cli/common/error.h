/* SPDX-License-Identifier: MIT */
/* Exit codes, error messages and confirmation prompts.  Main thread only. */
#ifndef POSTBAG_CLI_ERROR_H
#define POSTBAG_CLI_ERROR_H

#include "common/args.h"
#include "postbag/admin.h"

/* Scripts rely on these values. */
enum exit_code {
    CLI_OK = 0,
    CLI_ERROR = 1,
    CLI_USAGE = 2,
    CLI_NOT_FOUND = 3,
    CLI_LOCKED = 4,
    CLI_REFUSED = 5, /* by the broker */
    CLI_UNSOUND = 6, /* verify or doctor found something wrong */
    CLI_UNKNOWN = 7  /* the storage failed; the result is unknown */
};

/* check uses the exit codes of Nagios instead. */
enum check_code { CHECK_OK, CHECK_WARNING, CHECK_CRITICAL, CHECK_UNKNOWN };

/* Set the prefix of error lines, such as "postbag put".  It is not copied. */
void cli_set_name(const char *name);

/* Print one line to stderr and return exit_code. */
__attribute__((format(printf, 2, 3))) int cli_error(
    int exit_code, const char *format, ...);
/* The text of the last line that cli_error printed. */
const char *cli_last_error(void);
/* Print "what: strerror(errno)" and return exit_code. */
int cli_errno(int exit_code, const char *what);
/* What to append to the text of a library error, or "". */
const char *cli_advice(const struct postbag_fault *fault);
/* Print a library error and return its exit code. */
int cli_fail(const char *what, const struct postbag_fault *fault);

/* Like cli_fail, for a failed write.  After an I/O error the commit may or may
 * not have happened; hint then says how to find out.  If hint is NULL, nothing
 * was written, and this is the same as cli_fail. */
int cli_undone(
    const char *what, const char *hint, const struct postbag_fault *fault);

/* Is a user at a terminal? */
int cli_can_ask(void);
/* CLI_OK if --yes is given, or the user confirms `what` at the terminal. */
int cli_agree(const struct args *args, const char *what);

/* Whether the error says that the file is not a database; it may be encrypted.
 * For verify that is a finding. */
int cli_is_no_database(const struct postbag_fault *fault);

#endif
