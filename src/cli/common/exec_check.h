/* SPDX-License-Identifier: MIT */
/*
 * Finds out why a program cannot start, without running it.
 *
 * The error of exec is not enough.  It is ENOENT whether the program, its interpreter
 * or its loader is missing.  And exec succeeds if `env` stands in between.
 */
#ifndef POSTBAG_CLI_EXEC_CHECK_H
#define POSTBAG_CLI_EXEC_CHECK_H

#include <limits.h>

enum exec_problem {
    EXEC_PROBLEM_NONE,
    EXEC_PROBLEM_LIKELY, /* the format is foreign, but the kernel may have an emulator */
    EXEC_PROBLEM_MISSING, /* the program's own file does not exist */
    EXEC_PROBLEM_INCOMPLETE, /* its interpreter, its loader or a library does not exist */
    EXEC_PROBLEM_CERTAIN
};

struct exec_check {
    enum exec_problem kind;
    char cause[160];
    const char *name;    /* the word of argv that names the program */
    char file[PATH_MAX]; /* where that program was found */
    int is_binary;       /* the file is not a script */
};

/* Examines the program that argv names, and its interpreter or loader.  In
 * `env NAME=value PROGRAM`, the program is PROGRAM. */
void exec_check_program(char *const *argv, struct exec_check *out);

/* Whether a process has the file open for writing.  Only the file's owner can find
 * that out.  For other users, the file must have changed in the last few seconds. */
int exec_is_being_written(const struct exec_check *f);

#endif
