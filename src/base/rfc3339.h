/* SPDX-License-Identifier: MIT */
/* Milliseconds since 1970 as RFC 3339 text in UTC. */
#ifndef POSTBAG_SRC_RFC3339_H
#define POSTBAG_SRC_RFC3339_H

#include <stdint.h>

enum { RFC3339_SIZE = 25 };
/* The start of the year 1, and the end of the year 9999. */
#define RFC3339_EARLIEST_MS INT64_C(-62135596800000)
#define RFC3339_LATEST_MS INT64_C(253402300799999)

/* Formats a time, for example as "2026-11-29T21:46:30.125Z". */
void postbag__rfc3339(int64_t wall_ms, char out[RFC3339_SIZE]);

/* Returns 1 if the whole text is a date-time as defined in RFC 3339, section 5.6,
 * and otherwise 0. */
int postbag__rfc3339_is_valid(const char *text);

/* Reads an ISO 8601 date and time, with or without separators and seconds.  A time
 * without a zone is UTC.  Returns 1, or 0 if the text is NULL or not such a
 * time. */
int postbag__iso8601_read(const char *text, int64_t *wall_ms_out);
/* Reads only a time that is unambiguous and possible, so it needs a zone.  The back end's
 * iso8601.py must accept the same forms. */
int postbag__iso8601_read_zoned(const char *text, int64_t *wall_ms_out);

#endif
