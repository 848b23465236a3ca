/* SPDX-License-Identifier: MIT */
/*
 * Extracts an option's value from a configuration line.  For most options, comments
 * and quotes are removed, and "none" means unset.  Secrets, and paths of files that
 * exist, are taken exactly as written instead.  For identities, see ini_name.
 */
#ifndef POSTBAG_INI_CONFIG_VALUE_H
#define POSTBAG_INI_CONFIG_VALUE_H

#include "ini/ini_line.h"
#include "ini/options.h"

struct config_value {
    struct span span; /* the value; empty if the option is unset */
    int is_none;      /* the word "none" has unset the option */
    /* A warning that says how the value was read, in case the user meant
     * something else.  NULL if the value is unambiguous.  The warning is printed
     * after the key, and never shows the value. */
    const char *warning;
};

/* Returns the value of option `o`.  `rest` is the text that follows the = or : in
 * the option's line. */
struct config_value config_value_read(
    const struct option_row *o, const char *rest);

/* The warning for a topic filter that has a *. */
#define CONFIG_VALUE_STAR \
    "has a *, which is no wildcard in MQTT: + is one level, # all"

/* Returns a warning if the value `text` is valid but probably a mistake, such as a
 * comma in a topic filter.  Otherwise returns NULL. */
const char *config_value_doubt(const struct option_row *o, const char *text);

#endif
