/* SPDX-License-Identifier: MIT */
/* See error.h. */
#include "common/error.h"

#include <errno.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "common/journal.h"
#include "common/progress.h"

static const char *running = "postbag";
static char last_error[512];

void cli_set_name(const char *name)
{
    running = name;
}

int cli_error(int exit_code, const char *format, ...)
{
    va_list args;

    va_start(args, format);
    (void)vsnprintf(last_error, sizeof(last_error), format, args);
    va_end(args);
    progress_end();
    journal_plain(running, last_error);
    return exit_code;
}

const char *cli_last_error(void)
{
    return last_error;
}

int cli_errno(int exit_code, const char *what)
{
    /* strerror is safe here, because only the main thread calls cli_errno. */
    const char *why = strerror(errno); /* NOLINT(concurrency-mt-unsafe) */

    return cli_error(exit_code, "%s: %s", what, why);
}

int cli_is_no_database(const struct postbag_fault *fault)
{
    return strstr(fault->text, "not a database") != NULL;
}

const char *cli_advice(const struct postbag_fault *fault)
{
    if (fault->code == POSTBAG_ESCHEMA &&
        (strstr(fault->text, "no such table") != NULL ||
            strstr(fault->text, "no such index") != NULL))
        return "; if it was dropped, run postbag init";
    if (fault->code == POSTBAG_ECORRUPT && cli_is_no_database(fault))
        return "; it may be encrypted (SQLCipher), and then this command can"
               " neither read nor salvage it";
    return "";
}

int cli_fail(const char *what, const struct postbag_fault *fault)
{
    if (fault->code == POSTBAG_EBUSY)
        return cli_error(CLI_LOCKED,
            "%s: locked by another process: try a longer --wait, or stop a "
            "process that uses option single_process",
            what);
    int code = fault->code == 0 ? CLI_ERROR : cli_exit_code(fault->code);
    return cli_error(code, "%s: %s%s", what, fault->text, cli_advice(fault));
}

int cli_undone(
    const char *what, const char *hint, const struct postbag_fault *fault)
{
    if (fault->code != POSTBAG_EIO || hint == NULL)
        return cli_fail(what, fault);
    return cli_error(
        CLI_UNKNOWN, "unknown whether it was done: %s; %s", fault->text, hint);
}

int cli_can_ask(void)
{
    return isatty(STDIN_FILENO) && isatty(STDERR_FILENO);
}

int cli_agree(const struct args *args, const char *what)
{
    char answer[8] = "";

    if (args->yes)
        return CLI_OK;
    if (!cli_can_ask())
        return cli_error(CLI_USAGE, "%s: add --yes", what);
    (void)fprintf(stderr, "%s: %s.  Continue? [y/N] ", running, what);
    (void)fflush(stderr);
    /* Anything but y or yes means no, including the end of the input. */
    if (fgets(answer, sizeof(answer), stdin) != NULL &&
        (strcmp(answer, "y\n") == 0 || strcmp(answer, "yes\n") == 0))
        return CLI_OK;
    return cli_error(CLI_ERROR, "nothing was done");
}
