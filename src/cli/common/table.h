/* SPDX-License-Identifier: MIT */
/* A table that fits the terminal.  Rows are collected and printed in pages, so
 * that each column takes only the width that its cells need. */
#ifndef POSTBAG_CLI_TABLE_H
#define POSTBAG_CLI_TABLE_H

#include <stdint.h>

#include "common/out.h"

/* If a column is too wide, TEXT loses its end, TOPIC its start and TIME its
 * date or its time of day.  The other kinds are never shortened. */
enum cell_kind {
    CELL_TEXT,
    CELL_TOPIC,
    CELL_WORD,
    CELL_NUMBER,
    CELL_TIME,
    CELL_STATE
};

/* No text is shortened to make room for a column of this rank or higher. */
enum { RANK_EXTRA = 10 };

struct column {
    const char *name; /* JSON key; upper-cased as the heading */
    int width;        /* used in a pipe, and on a wide enough terminal */
    enum cell_kind kind;
    int rank; /* a narrow terminal leaves out the highest first */
};

struct cell {
    const char *text; /* NULL: none */
    int64_t number;   /* for CELL_NUMBER, or CELL_TIME in ms */
};

enum { TABLE_COLUMNS = 16, TABLE_PAGE_ROWS = 64 };

struct page_cell {
    char *text; /* as printed; owned */
    int64_t number;
};

/* The caller sets the first three fields and zeroes the rest. */
struct table {
    const struct column *columns;
    int count;
    int has_color;
    struct page_cell page[TABLE_PAGE_ROWS][TABLE_COLUMNS];
    int page_rows;
    int longest[TABLE_COLUMNS];  /* width of the widest cell so far */
    int has_data[TABLE_COLUMNS]; /* some cell was neither empty nor zero */
    int widths[TABLE_COLUMNS];   /* as last printed; 0: left out */
};

/* The column's name in capitals.  Fills and returns out. */
const char *table_heading(char out[32], const struct column *c);

/* The cell as text, not yet escaped; "-" if it has no value.  May use buf. */
const char *table_cell_text(
    struct words *buf, const struct column *c, const struct cell *v);

/* Add a row.  The cells are copied. */
void table_add(struct table *t, const struct cell *cells);
/* Print the collected rows.  The heading is printed the first time, and again
 * whenever the columns move. */
void table_flush(struct table *t);

#endif
