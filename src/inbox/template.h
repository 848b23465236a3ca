/* SPDX-License-Identifier: MIT */
/*
 * Takes values out of a topic, and fills them into templates such as
 * `res/{topic:3}/?id={query:id}`.  This module does no I/O.
 *
 * The values come from whoever sent a command.  A value that could change the
 * structure of a topic or of its query is refused, never escaped or shortened.
 */
#ifndef POSTBAG_SRC_TEMPLATE_H
#define POSTBAG_SRC_TEMPLATE_H

#include <stddef.h>
#include <stdint.h>

#include "postbag/postbag.h"

enum { TEMPLATE_VALUE_SIZE = 256, TEMPLATE_RESULT_SIZE = 512 };

/* A callback that stores the value of the field `name` in `value`, or leaves
 * `value` empty if there is none.  Returns OK or an error. */
typedef int template_lookup(
    void *ctx, const char *name, size_t len, char value[TEMPLATE_VALUE_SIZE]);

/* Copies the template `text` to `out`, and replaces each {field} with the value
 * from `lookup`.  Returns OK or an error of `lookup`.
 *
 * `out` is left empty in these cases:
 * - A brace has no partner.
 * - The result is too long.
 * - A value is empty or starts with $.
 * - A value contains a control character or one of / + # ? & = %. */
POSTBAG_CHECK int postbag__template_expand(char out[TEMPLATE_RESULT_SIZE],
    const char *text, size_t len, template_lookup *lookup, void *ctx);

/* Returns level n of a topic, counted from 1.  *len is 0 if there is no such
 * level. */
const char *postbag__topic_segment(const char *topic, uint32_t n, size_t *len);

/* Reads the last level of a topic as a URL query, with or without a leading `?`.
 * Decodes the value of the first parameter called `name` into `out`, which must
 * be as large as the topic.  Returns the value's length, or 0 if there is
 * none. */
size_t postbag__topic_query(
    char *out, const char *topic, const char *name, size_t name_len);

/* Copies the topic to `out`, with its last `levels` levels replaced by `tail`.
 * Returns 0 if the topic has too few levels, or if the result is too long. */
int postbag__topic_sibling(char out[TEMPLATE_RESULT_SIZE], const char *topic,
    unsigned levels, const char *tail);

#endif
