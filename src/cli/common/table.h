/* SPDX-License-Identifier: MIT */
/* A table that fits the terminal.  Rows are collected and printed in pages, so
 * that each column takes only the width that its cells need. */
#ifndef POSTBAG_CLI_TABLE_H
#define POSTBAG_CLI_TABLE_H

#include <stdint.h>

#include "common/out.h"

/* The kind of a column decides how a cell that is too wide is shortened.
 * CELL_TEXT loses its end, and CELL_TOPIC its start.  CELL_TIME shows only the
 * date or only the time of day.  The other kinds are never shortened. */
enum cell_kind {
    CELL_TEXT,
    CELL_TOPIC,
    CELL_WORD,
    CELL_NUMBER,
    CELL_TIME,
    CELL_STATE
};

/* A column of this rank or higher is optional.  It is shown only if it fits
 * without shortening the text of other columns. */
enum { RANK_EXTRA = 10 };

struct column {
    const char *name; /* JSON key; upper-cased as the heading */
    /* The column's width if the output is a pipe.  On a wide terminal, this is
     * its minimum width. */
    int width;
    enum cell_kind kind;
    /* A narrow terminal omits the columns with the highest rank first. */
    int rank;
};

struct cell {
    const char *text; /* NULL if the cell has no text */
    int64_t number;   /* the value of a CELL_NUMBER, or of a CELL_TIME in ms */
};

enum { TABLE_COLUMNS = 16, TABLE_PAGE_ROWS = 64 };

struct page_cell {
    char *text; /* escaped text; table_flush frees it */
    int64_t number;
};

/* The caller sets the first three fields and zeroes the rest. */
struct table {
    const struct column *columns;
    int count;
    int has_color;
    struct page_cell page[TABLE_PAGE_ROWS][TABLE_COLUMNS];
    int page_rows;
    int longest[TABLE_COLUMNS]; /* width of the widest cell so far */
    /* Set once a cell of the column holds text or a nonzero number.  A narrow
     * terminal usually omits the columns without data first. */
    int has_data[TABLE_COLUMNS];
    /* The column widths that were last printed. 0 means that the column was
     * omitted. */
    int widths[TABLE_COLUMNS];
};

/* Write the column's name in capitals to `out`, and return `out`. */
const char *table_heading(char out[32], const struct column *c);

/* Return the cell as unescaped text, or "-" if it has no value.  The result may
 * point into `buf`. */
const char *table_cell_text(
    struct words *buf, const struct column *c, const struct cell *v);

/* Add a row.  The cells are copied. */
void table_add(struct table *t, const struct cell *cells);
/* Print the collected rows.  The heading is printed the first time, and again
 * whenever the columns move. */
void table_flush(struct table *t);

#endif
