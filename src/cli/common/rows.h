/* SPDX-License-Identifier: MIT */
/* Lists, printed as a table, a JSON array, JSON lines or CSV (RFC 4180). */
#ifndef POSTBAG_CLI_ROWS_H
#define POSTBAG_CLI_ROWS_H

#include "common/out.h"
#include "common/table.h"

struct rows {
    int format;
    const struct column *columns;
    int count;
    int is_begun;  /* the header is printed */
    int64_t left;  /* rows still allowed; -1: no limit */
    int is_cut;    /* the limit cut the list short */
    int is_fitted; /* a table on a terminal */
    struct json json;
    struct table table;
};

void rows_begin(struct rows *r, const struct args *args,
    const struct column *columns, int count);
/* Limit the list to --limit rows, or 50. */
void rows_limit(struct rows *r, const struct args *args);
/* Returns nonzero, which stops a listing, if the row exceeds the limit. */
int rows_add(struct rows *r, const struct cell *cells);
/* Print the rows that a terminal's table still holds. */
void rows_flush(struct rows *r);
/* End the list.  If is_ok is 0, the caller reports an error, so an empty list
 * prints nothing. */
void rows_end(struct rows *r, int is_ok);

#endif
