/* SPDX-License-Identifier: MIT */
/*
 * With POSTBAG_PACK_SQL, pack_sql.cmake shortens each string literal of the
 * core that starts an SQL statement: frequent words become one byte.  They are
 * restored by postbag__prepare, postbag__exec and postbag__sql_expand, so
 * SQLite sees the same text in every build.
 *
 * Text may be appended to such a literal.  To search it, compare it or put text
 * before it, pass it through SQL_WITH first.  Pure.
 */
#ifndef POSTBAG_SRC_DB_PACKED_SQL_H
#define POSTBAG_SRC_DB_PACKED_SQL_H

#include <stddef.h>

/* This byte encloses the packed start of a text.  No valid SQL starts with it,
 * so users' SQL is never changed. */
#define SQL_PACK_MARK '\1'

/* Unpacks in place.  If `size` is too small, the mark remains, which SQLite
 * refuses as a syntax error. */
void postbag__sql_unpack(char *sql, size_t size);
/* The `size` that is enough. */
size_t postbag__sql_unpacked_size(const char *sql);

#endif
