/* SPDX-License-Identifier: MIT */
/* The section [variables]: names for what differs between devices, and their use
 * as ${NAME} in other values.  Functions return 0, or -1 with `objection` set;
 * it never shows a value, which may be a secret. */
#ifndef POSTBAG_INI_VARIABLES_H
#define POSTBAG_INI_VARIABLES_H

#include "ini/ini_line.h"

enum { VARIABLES_MOST = 32, VARIABLE_NAME_MAX = 32, VARIABLE_VALUE_MAX = 1023 };

/* Start with zeros. */
struct variables {
    int count;
    struct variable {
        char name[VARIABLE_NAME_MAX + 1];
        char value[VARIABLE_VALUE_MAX + 1];
        int is_unread; /* reading failed; value has the error text */
    } list[VARIABLES_MOST];
    char objection[200];
};

/* source: hostname, machine-id, env:NAME, file:PATH or certificate:PATH. */
int variables_define(struct variables *v, struct span name, struct span source);

/* Replace each ${NAME} in the value of this key, and each $${ by ${.  The result
 * is in `out`, which has `size` bytes. */
int variables_expand(struct variables *v, const char *key, struct span *value,
    char *out, size_t size);

/* Like variables_define, but an unreadable variable fails only when it is
 * used. */
void variables_try(struct variables *v, struct span name, struct span source);

#endif
