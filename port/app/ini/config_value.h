/* SPDX-License-Identifier: MIT */
/* Extracts an option's value from a configuration line.  For most options,
 * comments, quotes and "none" are interpreted.  For some, the text stays as
 * written. */
#ifndef POSTBAG_INI_CONFIG_VALUE_H
#define POSTBAG_INI_CONFIG_VALUE_H

#include "ini/ini_line.h"
#include "ini/options.h"

struct config_value {
    struct span span; /* empty: not given */
    int is_none;      /* not given, by the word "none" */
    /* NULL, or a warning that says how the value was read, if the user may have
       meant something else.  It is printed after the key, and never shows the
       value. */
    const char *warning;
};

/* rest: as in struct ini_line. */
struct config_value config_value_read(
    const struct option_row *o, const char *rest);

/* A warning for a valid text that is seldom meant that way, or NULL. */
const char *config_value_doubt(const struct option_row *o, const char *text);

#endif
