/* SPDX-License-Identifier: MIT */
/*
 * The value of exec: a program and its arguments, separated by blanks.  Single
 * or double quotes keep blanks, # and ; in a word.  A backslash is an ordinary
 * character, and nothing is expanded.
 */
#ifndef POSTBAG_INI_COMMAND_LINE_H
#define POSTBAG_INI_COMMAND_LINE_H

#include "ini/ini_line.h"

/* The command line in rest (as in struct ini_line), without its comment. */
struct span command_line_of(const char *rest);

/* NULL, or what is wrong with it, to follow the key in a message. */
const char *command_line_objection(const char *line);

/* The words and a NULL, in one block for free(); NULL: no memory.  If name is
 * not empty, it replaces each %n (databases.h). */
char **command_line_split(const char *line, const char *name);

#endif
