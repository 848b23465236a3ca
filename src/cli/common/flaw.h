/* SPDX-License-Identifier: MIT */
/*
 * Finds out why a program cannot start, without running it.
 *
 * The error of exec is not enough.  It is ENOENT whether the program, its interpreter
 * or its loader is missing.  And exec succeeds if `env` stands in between.
 */
#ifndef POSTBAG_CLI_FLAW_H
#define POSTBAG_CLI_FLAW_H

#include <limits.h>

enum flaw_kind {
    FLAW_NONE,
    FLAW_LIKELY, /* the format is foreign, but the kernel may have an emulator */
    FLAW_MISSING,    /* the program's own file does not exist */
    FLAW_INCOMPLETE, /* its interpreter, its loader or a library does not exist */
    FLAW_CERTAIN
};

struct flaw {
    enum flaw_kind kind;
    char cause[160];
    const char *name;    /* the word of argv that names the program */
    char file[PATH_MAX]; /* where that program was found */
    int is_binary;       /* the file is not a script */
};

/* Examines the program that argv names, and its interpreter or loader.  In
 * `env NAME=value PROGRAM`, the program is PROGRAM. */
void flaw_find(char *const *argv, struct flaw *out);

/* Whether a process has the file open for writing.  Only the file's owner can find
 * that out.  For other users, the file must have changed in the last few seconds. */
int flaw_is_being_written(const struct flaw *f);

#endif
