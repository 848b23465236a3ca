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

/* Returns NULL if the line is valid, or else an error text to print after the
 * key. */
const char *command_line_objection(const char *line);

/* Returns a NULL-terminated array of the words, in one block for free(), or NULL
 * if there is no memory.  If name is not empty, it replaces each %n
 * (databases.h). */
char **command_line_split(const char *line, const char *name);

#endif
