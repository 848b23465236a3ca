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
    /* Add 2 for `db` and `inbound_client_id`, which are in neither map. */
    OPTION_COUNT =
        2 POSTBAG_OPTION_MAP(OPTION_ONE) POSTBAG_PAHO_OPTION_MAP(OPTION_ONE)
};

struct option_row {
    const char *section, *name;
    int is_text;
    size_t offset; /* of the option's field in its section's struct */
    uint32_t min, max;
    const char *standard; /* the default */
    const char *unit, *help;
};

extern const struct option_row option_rows[OPTION_COUNT];

/* Finds an option by name, ignoring case and treating - as _.  Returns NULL if
 * there is none. */
const struct option_row *option_find(const char *section, const char *name);

/* Finds an option by name among the `count` given rows, ignoring case and treating
 * - as _.  Returns NULL if there is none. */
const struct option_row *option_among(
    const struct option_row *rows, int count, const char *name);

/* Returns the option whose name most resembles the mistyped `name`, or NULL if
 * none is close.  Searches both [postbag] and [mqtt]. */
const struct option_row *option_nearest(const char *name);

/* Like option_nearest, but searches only the `count` given rows. */
const struct option_row *option_nearest_among(
    const struct option_row *rows, int count, const char *name);

/* The kind of quantity that a numeric option takes. */
enum quantity option_quantity(const struct option_row *o);

/* If the option accepts the value "unlimited", sets *out to the number that stands
 * for it and returns 1.  Otherwise returns 0. */
int option_unlimited(const struct option_row *o, uint32_t *out);

/* Is the option's value one of a few fixed words, whose case does not matter? */
int option_is_keyword(const struct option_row *o);

/* Is the option's value a single MQTT topic filter? */
int option_is_filter(const struct option_row *o);

/* Is the option's value a password, rather than the path of a password file? */
int option_is_secret(const struct option_row *o);

#endif
