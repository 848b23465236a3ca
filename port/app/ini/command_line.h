/* SPDX-License-Identifier: MIT */
/*
 * Parses the value of the configuration key `exec`: a program and its arguments,
 * separated by blanks.  Inside single or double quotes, blanks, # and ; are part of
 * a word.  A backslash is an ordinary character, and there is no shell expansion.
 */
#ifndef POSTBAG_INI_COMMAND_LINE_H
#define POSTBAG_INI_COMMAND_LINE_H

#include "ini/ini_line.h"

/* Returns the command line without a trailing comment.  `rest` is the text that
 * follows "exec =" in the configuration file. */
struct span command_line_of(const char *rest);

/* Returns NULL if the line is valid, or else an error text to print after the
 * key. */
const char *command_line_objection(const char *line);

/* Splits the line into a NULL-terminated array of words.  Each %n is replaced
 * by `name`, the name of a database.  If `name` is empty, %n stays as it is.  A
 * single free() releases the array and the words.  Returns NULL if memory runs
 * out. */
char **command_line_split(const char *line, const char *name);

#endif
