/* SPDX-License-Identifier: MIT */
/* Lists, printed as a table, a JSON array, JSON lines or CSV (RFC 4180). */
#ifndef POSTBAG_CLI_ROWS_H
#define POSTBAG_CLI_ROWS_H

#include "common/out.h"

enum cell_kind { CELL_TEXT, CELL_NUMBER, CELL_TIME, CELL_STATE };

struct column {
    const char *name; /* in JSON; capitals in the table */
    int width;        /* of the table */
    enum cell_kind kind;
};

struct cell {
    const char *text; /* TEXT, STATE; NULL: none */
    int64_t number;   /* NUMBER, TIME in ms */
};

struct rows {
    int format;
    int has_color;
    const struct column *columns;
    int count;
    int is_begun; /* the header is printed */
    int64_t left; /* rows still allowed; -1: no limit */
    int is_cut;   /* the limit cut the list short */
    struct json json;
};

void rows_begin(struct rows *r, const struct args *args,
    const struct column *columns, int count);
/* Limit the list to --limit rows, or 50. */
void rows_limit(struct rows *r, const struct args *args);
/* Returns nonzero, which stops a listing, if the row exceeds the limit. */
int rows_add(struct rows *r, const struct cell *cells);
/* is_ok 0: the caller reports an error, so an empty list prints nothing. */
void rows_end(struct rows *r, int is_ok);

#endif
