/* SPDX-License-Identifier: MIT */
/* The table of the options that a configuration file may set.  It is built from
 * the X-macros of the public headers. */
#ifndef POSTBAG_INI_OPTIONS_H
#define POSTBAG_INI_OPTIONS_H

#include <stddef.h>
#include <stdint.h>

#include "ini/quantity.h"
#include "postbag/paho.h"

#define OPTION_ONE(kind, name, def, min, max, unit, help) +1
enum {
    OPTION_COUNT = 2 /* db, inbound_client_id */
    POSTBAG_OPTION_MAP(OPTION_ONE) POSTBAG_PAHO_OPTION_MAP(OPTION_ONE)
};

struct option_row {
    const char *section, *name;
    int is_text;
    size_t offset; /* in the struct of its section */
    uint32_t min, max;
    const char *standard; /* the default */
    const char *unit, *help;
};

extern const struct option_row option_rows[OPTION_COUNT];

/* Finds an option by name, ignoring case and treating - as _.  Returns NULL if
 * there is none. */
const struct option_row *option_find(const char *section, const char *name);

/* Likewise, in any table. */
const struct option_row *option_among(
    const struct option_row *rows, int count, const char *name);

/* The option of any section that a mistyped name most resembles, or NULL. */
const struct option_row *option_nearest(const char *name);

/* Likewise, in any table. */
const struct option_row *option_nearest_among(
    const struct option_row *rows, int count, const char *name);

/* The kind of quantity that a numeric option takes. */
enum quantity option_quantity(const struct option_row *o);

/* If the option accepts "unlimited", returns 1 and sets *out to the number for
 * it. */
int option_unlimited(const struct option_row *o, uint32_t *out);

/* Is its value one of a few fixed words, whose case does not matter? */
int option_is_keyword(const struct option_row *o);

/* Is its value a single MQTT topic filter? */
int option_is_filter(const struct option_row *o);

/* Is its value a password itself, and not the path of one? */
int option_is_secret(const struct option_row *o);

#endif
