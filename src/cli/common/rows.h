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
    int is_begun; /* the header is printed */
    int64_t left; /* rows still allowed; -1: no limit */
    int is_cut;   /* the limit cut the list short */
    /* Set if the output is a table on a terminal.  The columns are then fitted to
     * the terminal's width. */
    int is_fitted;
    struct json json;
    struct table table;
};

void rows_begin(struct rows *r, const struct args *args,
    const struct column *columns, int count);
/* Limit the list to the number of rows given with --limit, or to 50 by default. */
void rows_limit(struct rows *r, const struct args *args);
/* Add a row to the list and return 0.  If the row limit is already reached, add
 * nothing and return 1.  A callback can return this result to stop the library's
 * iteration. */
int rows_add(struct rows *r, const struct cell *cells);
/* Print the buffered rows.  Only a table on a terminal buffers rows. */
void rows_flush(struct rows *r);
/* End the list.  Pass is_ok = 0 if the caller is going to report an error.  An
 * empty list then prints nothing, not even its headings. */
void rows_end(struct rows *r, int is_ok);

#endif
