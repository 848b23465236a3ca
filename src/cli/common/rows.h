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
    int is_begun; /* something is printed */
    int64_t left; /* rows that may come; -1: any number */
    int is_cut;   /* there are more */
    struct json json;
};

void rows_begin(struct rows *r, const struct args *args,
    const struct column *columns, int count);
/* So many rows at most, and then a hint that there are more: what --limit says,
 * or 50. */
void rows_limit(struct rows *r, const struct args *args);
/* Not 0, which ends a walk: that is one too many. */
int rows_add(struct rows *r, const struct cell *cells);
/* is_ok 0: what was found instead of a row, or of more rows, is told elsewhere;
 * without a row nothing is printed. */
void rows_end(struct rows *r, int is_ok);

#endif
