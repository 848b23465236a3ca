/* SPDX-License-Identifier: MIT */
/* Parses the topic rules of a [forward] section.  It does no I/O. */
#ifndef POSTBAG_CLI_RULES_H
#define POSTBAG_CLI_RULES_H

#include "bridge/rules.h"
#include "ini/sections.h"

/* Return the error text for the value of one `topic` line or of `exclude`, or
 * NULL if the value is valid. */
const char *rules_topic_objection(struct span line);
const char *rules_exclude_objection(const char *text);

/* Build the rules of a [forward] section.  Its `topic` and `exclude` values must
 * have passed the two functions above.  Returns -1 if memory runs out.  Call
 * rules_free on `out` even then. */
int rules_read(struct rules *out, const struct forward_keys *keys);

#endif
