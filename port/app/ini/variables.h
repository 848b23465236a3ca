/* SPDX-License-Identifier: MIT */
/* The [variables] section of a configuration.  It names values that differ
 * between devices.  Other keys use such a value as ${NAME}.
 *
 * The functions return 0, or -1 with an error text in the member `objection`.
 * That text never shows a value, which may be a secret. */
#ifndef POSTBAG_INI_VARIABLES_H
#define POSTBAG_INI_VARIABLES_H

#include "ini/ini_line.h"

enum { VARIABLES_MOST = 32, VARIABLE_NAME_MAX = 32, VARIABLE_VALUE_MAX = 1023 };

/* The variables that are defined so far.  Zero the struct before use. */
struct variables {
    int count;
    struct variable {
        char name[VARIABLE_NAME_MAX + 1];
        char value[VARIABLE_VALUE_MAX + 1];
        /* The value could not be read, and `value` holds the error text. */
        int is_unread;
    } list[VARIABLES_MOST];
    char objection[200];
};

/* Defines the variable `name` and reads its value from `source`, which is hostname,
 * machine-id, env:NAME, file:PATH or certificate:PATH. */
int variables_define(struct variables *v, struct span name, struct span source);

/* Replaces each ${NAME} in *value by that variable's value, and each $${ by ${.
 * Writes the result to `out`, which has `size` bytes, and points *value to it. */
int variables_expand(struct variables *v, const char *key, struct span *value,
    char *out, size_t size);

/* Like variables_define, but if the value cannot be read, the error is reported
 * only when the variable is used. */
void variables_try(struct variables *v, struct span name, struct span source);

#endif
