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
    CLI_REFUSED = 5, /* the broker refused something */
    CLI_UNSOUND = 6, /* verify, doctor or salvage found something wrong */
    CLI_UNKNOWN = 7  /* the storage failed; the result is unknown */
};

/* `postbag check` returns these Nagios exit codes instead of enum exit_code. */
enum check_code { CHECK_OK, CHECK_WARNING, CHECK_CRITICAL, CHECK_UNKNOWN };

/* Convert the result of a library function to an exit code. */
static inline int cli_exit_code(int err)
{
    switch (err) {
    case POSTBAG_OK:
        return CLI_OK;
    case POSTBAG_EINVAL:
        return CLI_USAGE;
    case POSTBAG_ENOTFOUND:
        return CLI_NOT_FOUND;
    case POSTBAG_EBUSY:
        return CLI_LOCKED;
    case POSTBAG_EREFUSED:
        return CLI_REFUSED;
    default:
        return CLI_ERROR;
    }
}

/* Set the prefix of error lines, such as "postbag put".  `name` is not copied. */
void cli_set_name(const char *name);

/* Print one line to stderr and return exit_code. */
__attribute__((format(printf, 2, 3))) int cli_error(
    int exit_code, const char *format, ...);
/* The text of the last line that cli_error printed. */
const char *cli_last_error(void);
/* Print "what: strerror(errno)" and return exit_code. */
int cli_errno(int exit_code, const char *what);
/* Return advice to append to the text of this library error, or "" if there is
 * none. */
const char *cli_advice(const struct postbag_fault *fault);
/* Print a library error and return its exit code. */
int cli_fail(const char *what, const struct postbag_fault *fault);

/* Like cli_fail, but for a library call that writes.  After an I/O error, the
 * commit may or may not have happened.  In that case, cli_undone returns
 * CLI_UNKNOWN and prints `hint`, which should say how to find out.  If `hint` is
 * NULL, cli_undone is the same as cli_fail. */
int cli_undone(
    const char *what, const char *hint, const struct postbag_fault *fault);

/* Whether stdin and stderr are terminals, so that the user can answer a prompt. */
int cli_can_ask(void);
/* Ask the user to confirm the action `what`.  Returns CLI_OK if the user agrees
 * or gave --yes, and otherwise the exit code of an error. */
int cli_agree(const struct args *args, const char *what);

/* Whether `fault` says that the file is not a database.  An encrypted database
 * also gives this error.  `postbag verify` lists the error among its findings. */
int cli_is_no_database(const struct postbag_fault *fault);

#endif
