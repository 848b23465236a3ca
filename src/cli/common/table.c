/* SPDX-License-Identifier: MIT */
/* See table.h. */
#include "common/table.h"

#include <assert.h>
#include <ctype.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/lesser.h"
#include "common/terminal.h"
#include "common/when.h"

#define CUT "..."
enum { CUT_WIDTH = sizeof(CUT) - 1, GAP = 2, SHORT_TEXT = 12, LAST_RANK = 20 };
enum { DATE_WIDTH = 10, DAY_MS = 86400000 };

const char *table_heading(char out[32], const struct column *c)
{
    size_t n = 0;

    for (; n < 31 && c->name[n] != '\0'; n++)
        out[n] = (char)toupper((unsigned char)c->name[n]);
    out[n] = '\0';
    return out;
}

const char *table_cell_text(
    struct words *buf, const struct column *c, const struct cell *v)
{
    if (c->kind == CELL_TIME)
        return words_time(buf, v->number);
    if (c->kind != CELL_NUMBER)
        return v->text == NULL ? "-" : v->text;
    (void)snprintf(buf->text, sizeof(buf->text), "%jd", v->number);
    return buf->text;
}

/* ---- the layout ---- */

struct layout {
    int widths[TABLE_COLUMNS];
    int room; /* columns of the terminal that are still free */
};

static int can_be_cut(const struct column *c)
{
    return c->kind == CELL_TEXT || c->kind == CELL_TOPIC;
}

static int full_width(const struct table *t, int i)
{
    return (int)greater(t->longest[i], (int)strlen(t->columns[i].name));
}

static int least_width(const struct table *t, int i)
{
    const struct column *c = &t->columns[i];
    int least = full_width(t, i);

    if (c->kind == CELL_TIME && least > DATE_WIDTH)
        least = DATE_WIDTH;
    if (can_be_cut(c) && c->rank < RANK_EXTRA && least > SHORT_TEXT)
        least = SHORT_TEXT;
    return (int)greater(least, (int)strlen(c->name));
}

/* Return the rank of column i.  A narrow terminal omits the highest ranks first.  A
 * column whose cells are all empty or zero gets LAST_RANK.  The exception is a
 * number column with a rank below RANK_EXTRA: its zeros matter, so it keeps its
 * rank. */
static int rank_of(const struct table *t, int i)
{
    const struct column *c = &t->columns[i];

    if (t->has_data[i] || (c->kind == CELL_NUMBER && c->rank < RANK_EXTRA))
        return c->rank;
    /* If even column 0 has no data, the table has no rows.  Then every column
     * keeps its own rank. */
    return t->has_data[0] ? LAST_RANK : c->rank;
}

static void add_columns(
    const struct table *t, struct layout *l, int from_rank, int to_rank)
{
    for (int rank = from_rank; rank <= to_rank; rank++)
        for (int i = 0; i < t->count; i++) {
            int width = least_width(t, i);

            if (rank_of(t, i) != rank || (rank > 0 && width + GAP > l->room))
                continue;
            l->widths[i] = width;
            l->room -= width + GAP;
        }
}

/* Distribute the remaining width equally among the text columns that are too
 * narrow for their cells. */
static void widen_texts(const struct table *t, struct layout *l)
{
    int before;

    do {
        before = l->room;
        for (int i = 0; i < t->count && l->room > 0; i++)
            if (can_be_cut(&t->columns[i]) && l->widths[i] > 0 &&
                l->widths[i] < full_width(t, i)) {
                l->widths[i]++;
                l->room--;
            }
    } while (l->room < before);
}

static void widen_times(const struct table *t, struct layout *l)
{
    for (int i = 0; i < t->count; i++) {
        int more = full_width(t, i) - l->widths[i];

        if (t->columns[i].kind == CELL_TIME && l->widths[i] > 0 &&
            more <= l->room) {
            l->widths[i] += more;
            l->room -= more;
        }
    }
}

static struct layout lay_out(const struct table *t, int width)
{
    struct layout wide = {.room = width + GAP};
    struct layout l = wide;

    for (int i = 0; i < t->count; i++) {
        wide.widths[i] = (int)greater(full_width(t, i), t->columns[i].width);
        wide.room -= wide.widths[i] + GAP;
    }
    if (wide.room >= 0)
        return wide;
    add_columns(t, &l, 0, RANK_EXTRA - 1);
    widen_texts(t, &l);
    add_columns(t, &l, RANK_EXTRA, LAST_RANK - 1);
    widen_times(t, &l);
    add_columns(t, &l, LAST_RANK, LAST_RANK);
    return l;
}

/* ---- printing ---- */

static int last_shown(const struct table *t)
{
    int last = t->count - 1;

    while (last > 0 && t->widths[last] == 0)
        last--;
    return last;
}

/* Print only the time of day if the time is today, and otherwise only the date.
 * Returns the printed width. */
static int put_short_time(const struct cell *v)
{
    const char *day_end = strchr(v->text, 'T');

    if (v->number / DAY_MS == when_wall_ms() / DAY_MS)
        return printf("%.8sZ", day_end + 1);
    if (day_end - v->text > DATE_WIDTH)
        return printf(CUT);
    return printf("%.*s", (int)(day_end - v->text), v->text);
}

/* Print a cell that is too wide for its column.  Returns the printed width. */
static int put_shortened(
    const struct column *c, const struct cell *v, int width)
{
    if (c->kind == CELL_TIME)
        return put_short_time(v);
    if (c->kind == CELL_TOPIC) {
        const char *end = terminal_suffix(v->text, width - CUT_WIDTH);

        (void)printf(CUT "%s", end);
        return CUT_WIDTH + terminal_text_width(end);
    }
    int len = (int)terminal_prefix(v->text, width - CUT_WIDTH);
    (void)printf("%.*s" CUT, len, v->text);
    return CUT_WIDTH + terminal_text_width(v->text) -
           terminal_text_width(v->text + len);
}

static void put_cell(
    const struct table *t, int i, const struct cell *v, int has_color)
{
    const struct column *c = &t->columns[i];
    int used = terminal_text_width(v->text);

    if (c->kind == CELL_NUMBER)
        used = printf("%*s", t->widths[i], v->text);
    else if (used > t->widths[i])
        used = put_shortened(c, v, t->widths[i]);
    else
        (void)printf("%s%s%s", out_color(has_color, v->text), v->text,
            out_color_end(has_color));
    if (i == last_shown(t))
        (void)putchar('\n');
    else
        (void)printf("%*s", t->widths[i] - used + GAP, "");
}

static void put_headings(const struct table *t)
{
    char name[32];

    for (int i = 0; i < t->count; i++) {
        const struct cell v = {.text = table_heading(name, &t->columns[i])};

        if (t->widths[i] > 0)
            put_cell(t, i, &v, 0);
    }
}

/* Copy the column widths of `l` into the table.  Returns 1 if a heading has moved,
 * so that the headings must be printed again.  Resizing the last column normally
 * moves no heading.  The exception is a number column, because its heading is
 * right-aligned. */
static int take_layout(struct table *t, const struct layout *l)
{
    int last = last_shown(t);
    int has_moved = 0;

    for (int i = 0; i < t->count; i++) {
        int is_free = i == last && t->columns[i].kind != CELL_NUMBER &&
                      t->widths[i] > 0 && l->widths[i] > 0;

        has_moved |= t->widths[i] != l->widths[i] && !is_free;
        t->widths[i] = l->widths[i];
    }
    return has_moved;
}

void table_flush(struct table *t)
{
    const struct layout l = lay_out(t, terminal_width(STDOUT_FILENO));

    if (t->page_rows == 0 && t->widths[0] > 0)
        return;
    if (take_layout(t, &l))
        put_headings(t);
    for (int row = 0; row < t->page_rows; row++)
        for (int i = 0; i < t->count; i++) {
            const struct page_cell *own = &t->page[row][i];
            const struct cell v = {
                own->text == NULL ? "?" : own->text, own->number};

            if (t->widths[i] > 0)
                put_cell(
                    t, i, &v, t->has_color && t->columns[i].kind == CELL_STATE);
            free(own->text);
        }
    t->page_rows = 0;
}

/* ---- collecting ---- */

/* Return the escaped text of a cell, which the caller frees.  Returns NULL if
 * memory runs out. */
static char *text_of(const struct column *c, const struct cell *v)
{
    char *text = NULL;
    size_t len;
    FILE *to = open_memstream(&text, &len);
    struct words w;

    if (to == NULL)
        return NULL;
    out_text(to, "%s", table_cell_text(&w, c, v));
    (void)fclose(to);
    return text;
}

void table_add(struct table *t, const struct cell *cells)
{
    assert(t->count <= TABLE_COLUMNS && t->page_rows < TABLE_PAGE_ROWS);
    for (int i = 0; i < t->count; i++) {
        char *text = text_of(&t->columns[i], &cells[i]);

        t->page[t->page_rows][i] = (struct page_cell){text, cells[i].number};
        t->has_data[i] |= cells[i].text != NULL || cells[i].number != 0;
        if (text != NULL)
            t->longest[i] =
                (int)greater(t->longest[i], terminal_text_width(text));
    }
    if (++t->page_rows == TABLE_PAGE_ROWS)
        table_flush(t);
}
