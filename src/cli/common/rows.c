/* SPDX-License-Identifier: MIT */
/* See rows.h. */
#include "common/rows.h"

#include <string.h>

enum { ROWS = 50 };

/* ---- a table in a pipe or file ----------------------------------------- */

/* Print `text` padded to the width of column i.  Numbers are aligned right.  The
 * padding counts bytes, not characters, which is good enough for text that is
 * mostly ASCII. */
static void put_padded(const struct rows *r, int i, const char *text)
{
    const struct column *c = &r->columns[i];

    if (i + 1 == r->count)
        out_line(stdout, "%s", text);
    else if (c->kind == CELL_NUMBER)
        out_text(stdout, "%*s  ", c->width, text);
    else
        out_text(stdout, "%-*s  ", c->width, text);
}

static void put_line(const struct rows *r, const struct cell *cells)
{
    struct words w;

    for (int i = 0; i < r->count; i++)
        put_padded(r, i, table_cell_text(&w, &r->columns[i], &cells[i]));
}

/* ---- JSON -------------------------------------------------------------- */

static void put_object(struct rows *r, const struct cell *cells)
{
    struct json *j = &r->json;

    json_open(j, NULL, '{');
    for (int i = 0; i < r->count; i++) {
        const struct column *c = &r->columns[i];

        if (c->kind == CELL_NUMBER)
            json_number(j, c->name, cells[i].number);
        else if (c->kind == CELL_TIME)
            json_time(j, c->name, cells[i].number);
        else
            json_text(j, c->name, cells[i].text);
    }
    json_close(j, '}');
}

/* ---- CSV --------------------------------------------------------------- */

/* Print a cell as in RFC 4180, except that lines end with LF.  Control
 * characters are escaped, so no cell contains a line break.
 *
 * Two rules keep a spreadsheet from running the text as a formula:
 * - Text that looks like a formula gets a leading apostrophe.
 * - Text with a semicolon is quoted.  In many locales, an unquoted semicolon
 *   would begin a new cell, which could be a formula. */
static void put_csv_text(const char *text)
{
    int is_formula = strspn(text + strspn(text, " "), "=+-@") > 0;
    const char *prefix = is_formula ? "'" : "";

    if (strpbrk(text, "\",;") == NULL) {
        out_text(stdout, "%s%s", prefix, text);
        return;
    }
    (void)printf("\"%s", prefix);
    for (const char *quote; (quote = strchr(text, '"')) != NULL;
         text = quote + 1)
        out_text(stdout, "%.*s\"\"", (int)(quote - text), text);
    out_text(stdout, "%s\"", text);
}

/* Print one row as CSV.  A cell without a value stays empty. */
static void put_csv(const struct rows *r, const struct cell *cells)
{
    for (int i = 0; i < r->count; i++) {
        enum cell_kind kind = r->columns[i].kind;
        const char *text =
            kind == CELL_TIME ? AS_TIME(cells[i].number) : cells[i].text;

        if (kind == CELL_NUMBER)
            (void)printf("%jd", cells[i].number);
        else if (text != NULL && !(kind == CELL_TIME && strcmp(text, "-") == 0))
            put_csv_text(text);
        (void)fputc(i + 1 == r->count ? '\n' : ',', stdout);
    }
}

/* ---- all formats ------------------------------------------------------- */

void rows_begin(struct rows *r, const struct args *args,
    const struct column *columns, int count)
{
    *r = (struct rows){
        .format = args->format,
        .columns = columns,
        .count = count,
        .left = -1,
        .is_fitted = out_is_for_terminal(args),
        .json = {.to = stdout, .is_first = 1},
        .table = {.columns = columns,
            .count = count,
            .has_color = out_has_color(args)},
    };
}

void rows_limit(struct rows *r, const struct args *args)
{
    r->left = args->limit == 0 ? ROWS : args->limit;
}

/* Print the headings, or the opening bracket of a JSON array.  Only the first
 * call prints. */
static void begin(struct rows *r)
{
    char heading[32];

    if (r->is_begun)
        return;
    r->is_begun = 1;
    if (r->format == FORMAT_JSON)
        json_open(&r->json, NULL, '[');
    for (int i = 0; i < r->count; i++)
        if (r->format == FORMAT_CSV)
            (void)printf(
                "%s%c", r->columns[i].name, i + 1 == r->count ? '\n' : ',');
        else if (r->format == FORMAT_TABLE && !r->is_fitted)
            put_padded(r, i, table_heading(heading, &r->columns[i]));
}

int rows_add(struct rows *r, const struct cell *cells)
{
    if (r->left == 0) {
        r->is_cut = 1;
        return 1;
    }
    r->left -= r->left > 0;
    begin(r);
    switch (r->format) {
    case FORMAT_TABLE:
        if (r->is_fitted)
            table_add(&r->table, cells);
        else
            put_line(r, cells);
        break;
    case FORMAT_CSV:
        put_csv(r, cells);
        break;
    case FORMAT_JSONL:
        r->json.is_first = 1;
        put_object(r, cells);
        (void)fputc('\n', stdout);
        break;
    default:
        put_object(r, cells);
    }
    return 0;
}

void rows_flush(struct rows *r)
{
    if (r->is_fitted && r->is_begun)
        table_flush(&r->table);
}

void rows_end(struct rows *r, int is_ok)
{
    if (is_ok)
        begin(r);
    rows_flush(r);
    if (r->format == FORMAT_JSON && r->is_begun)
        json_end(&r->json, ']');
}
