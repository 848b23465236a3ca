/* SPDX-License-Identifier: MIT */
/*
 * Writes a JSON object of text values into memory that grows.
 *
 *     struct jsonobject j = {0};
 *     postbag__jsonobject_add(&j, "name", "value");
 *     text = postbag__jsonobject_end(&j);    NULL if out of memory
 *
 * A failure is remembered, so only the last call's result needs a check.
 */
#ifndef POSTBAG_SRC_JSONOBJECT_H
#define POSTBAG_SRC_JSONOBJECT_H

#include "base/arena.h"

struct jsonobject {
    struct arena text;
    int failed; /* the caller had no memory for a member */
};

/* Adds one member to the object.  Bytes that are not valid UTF-8 become U+FFFD. */
void postbag__jsonobject_add(
    struct jsonobject *j, const char *name, const char *value);
/* Returns the finished JSON text, or NULL if memory ran out.  Free it with
 * postbag__free. */
char *postbag__jsonobject_end(struct jsonobject *j);

#endif
