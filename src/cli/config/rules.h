/* SPDX-License-Identifier: MIT */
/* Reads the topic rules of a [forward] section.  Pure. */
#ifndef POSTBAG_CLI_RULES_H
#define POSTBAG_CLI_RULES_H

#include "bridge/rules.h"
#include "ini/sections.h"

/* What is wrong with the value of one `topic` line, or of `exclude`; NULL if
 * nothing is. */
const char *rules_topic_objection(struct span line);
const char *rules_exclude_objection(const char *text);

/* From values without objections.  -1: no memory.  Free it in either case. */
int rules_read(struct rules *out, const struct forward_keys *keys);

#endif
