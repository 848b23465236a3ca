/* SPDX-License-Identifier: MIT */
/* The command postbag: what its commands share.  One thread. */
#ifndef POSTBAG_CLI_H
#define POSTBAG_CLI_H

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

/* How args->words[0] is to be opened. */
struct postbag_admin_config cli_config(
    const struct args *args, unsigned writable);
/* Is it there? */
int cli_find(const struct args *args);
/* Open it.  On failure *out is NULL and the exit code comes
 * back. */
int cli_open(
    struct postbag_admin **out, const struct args *args, unsigned writable);

struct detail;
struct json;

/* What the application said of a message, and its state. */
void cli_message(struct detail *d, const struct postbag_row *row);

/* What verify finds, in the form that args ask for; as JSON it is a member of
 * the object that is open, or without a name the whole. */
int cli_findings(const struct args *args, struct json *j, const char *name);

/* The commands; each returns an exit code. */
int cli_init(const struct args *args);
int cli_put(const struct args *args);
int cli_status(const struct args *args);
int cli_check(const struct args *args);
int cli_top(const struct args *args);
int cli_metrics(const struct args *args);
int cli_pause(const struct args *args);
int cli_resume(const struct args *args);
int cli_migrate(const struct args *args);
int cli_tail(const struct args *args);
int cli_ls(const struct args *args);
int cli_show(const struct args *args);
int cli_lost_ls(const struct args *args);
int cli_inbox_show(const struct args *args);
int cli_dead_ls(const struct args *args);
int cli_dead_requeue(const struct args *args);
int cli_dead_discard(const struct args *args);
int cli_inbox_requeue(const struct args *args);
int cli_inbox_discard(const struct args *args);
int cli_inbox_ls(const struct args *args);
int cli_dest_ls(const struct args *args);
int cli_dest_add(const struct args *args);
int cli_dest_remove(const struct args *args);
int cli_purge(const struct args *args);
int cli_archive(const struct args *args);
int cli_replay(const struct args *args);
int cli_vacuum(const struct args *args);
int cli_verify(const struct args *args);
int cli_doctor(const struct args *args);
int cli_bench(const struct args *args);
int cli_salvage(const struct args *args);
int cli_relay(const struct args *args);
int cli_completion(const struct args *args);
int cli_manual(const struct args *args);
int cli_version(const struct args *args);

#endif
