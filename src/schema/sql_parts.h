/* SPDX-License-Identifier: MIT */
/*
 * Expands named parts of an SQL text, such as {rows}.  A macro would put a copy
 * of the part into the library at each use.  Pure.
 */
#ifndef POSTBAG_SRC_SQL_PARTS_H
#define POSTBAG_SRC_SQL_PARTS_H

#include <stddef.h>

struct sql_part {
    const char *name; /* with its braces; NULL ends a list */
    const char *text; /* may name parts that come later in the list */
};

/* Replaces the names in place.  If `size` is too small, a name remains, which
 * SQLite refuses as a syntax error. */
void postbag__sql_expand(char *sql, size_t size, const struct sql_part *parts);

struct sql_text {
    char sql[2048];
};

/* A statement of ours with `parts` (may be NULL) expanded, and then the common
 * parts of sql_parts.c.  Valid until the end of the full expression. */
#define SQL_WITH(parts, text) (postbag__sql_text(parts, text).sql)
struct sql_text postbag__sql_text(
    const struct sql_part *parts, const char *text);

extern const struct sql_part postbag__common_parts[];

#endif
