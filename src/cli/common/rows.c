/* SPDX-License-Identifier: MIT */
/* See rows.h. */
#include "common/rows.h"

#include <string.h>

enum { ROWS = 50 };

/* ---- a table in a pipe or file ----------------------------------------- */

static void put_heading(const struct column *c, int is_last)
{
    char name[32];

    (void)table_heading(name, c);
    if (is_last)
        (void)printf("%s\n", name);
    else if (c->kind == CELL_NUMBER)
        (void)printf("%*s  ", c->width, name);
    else
        (void)printf("%-*s  ", c->width, name);
}

/* Print the text, padded with blanks to the width.  Counting a byte as a column
 * is good enough, since the text is mostly ASCII. */
static void put_padded(const char *text, int width)
{
    size_t len = strlen(text);

    out_plain(stdout, text, len);
    for (; (int)len < width; len++)
        (void)fputc(' ', stdout);
}

static void put_cell(const struct column *c, const struct cell *v, int width)
{
    struct words w;

    if (c->kind == CELL_NUMBER)
        (void)printf("%*lld", width, (long long)v->number);
    else if (c->kind == CELL_TIME)
        put_padded(words_time(&w, v->number), width);
    else
        put_padded(v->text == NULL ? "-" : v->text, width);
}

static void put_line(const struct rows *r, const struct cell *cells)
{
    for (int i = 0; i < r->count; i++) {
        int is_last = i + 1 == r->count;

        put_cell(&r->columns[i], &cells[i], is_last ? 0 : r->columns[i].width);
        (void)fputs(is_last ? "\n" : "  ", stdout);
    }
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
 * characters are escaped, so no cell contains a line break.  Text that a
 * spreadsheet would take for a formula gets a leading apostrophe.  Semicolons
 * are quoted too: in many locales they would begin a new cell, which could be a
 * formula. */
static void put_csv_text(const char *text)
{
    int is_formula = strspn(text + strspn(text, " "), "=+-@") > 0;
    const char *prefix = is_formula ? "'" : "";

    if (strpbrk(text, "\",;") == NULL) {
        (void)fputs(prefix, stdout);
        out_plain(stdout, text, strlen(text));
        return;
    }
    (void)printf("\"%s", prefix);
    for (;;) {
        size_t len = strcspn(text, "\"");

        out_plain(stdout, text, len);
        text += len;
        if (*text == '\0')
            break;
        (void)fputs("\"\"", stdout);
        text++;
    }
    (void)fputc('"', stdout);
}

static void put_csv_cell(const struct column *c, const struct cell *v)
{
    struct words w;
    const char *text = v->text;

    if (c->kind == CELL_NUMBER) {
        (void)printf("%lld", (long long)v->number);
        return;
    }
    if (c->kind == CELL_TIME)
        text = words_time(&w, v->number);
    if (text != NULL && !(c->kind == CELL_TIME && strcmp(text, "-") == 0))
        put_csv_text(text);
}

static void put_csv(const struct rows *r, const struct cell *cells)
{
    for (int i = 0; i < r->count; i++) {
        put_csv_cell(&r->columns[i], &cells[i]);
        (void)fputc(i + 1 == r->count ? '\n' : ',', stdout);
    }
}

static void put_csv_names(const struct rows *r)
{
    for (int i = 0; i < r->count; i++)
        (void)printf(
            "%s%c", r->columns[i].name, i + 1 == r->count ? '\n' : ',');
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

static void begin(struct rows *r)
{
    if (r->is_begun)
        return;
    r->is_begun = 1;
    if (r->format == FORMAT_JSON)
        json_open(&r->json, NULL, '[');
    if (r->format == FORMAT_CSV)
        put_csv_names(r);
    if (r->format != FORMAT_TABLE || r->is_fitted)
        return;
    for (int i = 0; i < r->count; i++)
        put_heading(&r->columns[i], i + 1 == r->count);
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
    if (r->format != FORMAT_JSON || !r->is_begun)
        return;
    json_close(&r->json, ']');
    (void)fputc('\n', stdout);
}
