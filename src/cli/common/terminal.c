/* SPDX-License-Identifier: MIT */
/* See terminal.h. */
#include "common/terminal.h"

#include <locale.h>
#include <stdlib.h>
#include <string.h>
#include <sys/ioctl.h>
#include <unistd.h>
#include <wchar.h>

enum { DEFAULT_WIDTH = 80, MAX_WIDTH = 65535 };

int terminal_width(int fd)
{
    struct winsize size = {0};
    /* getenv is safe here, because no thread changes the environment. */
    const char *columns = getenv("COLUMNS"); /* NOLINT(concurrency-mt-unsafe) */
    char *end;
    long width;

    if (!isatty(fd))
        return 0;
    if (ioctl(fd, TIOCGWINSZ, &size) == 0 && size.ws_col > 0)
        return size.ws_col;
    if (columns == NULL)
        return DEFAULT_WIDTH;
    width = strtol(columns, &end, 10);
    return *end == '\0' && width > 0 && width <= MAX_WIDTH ? (int)width
                                                           : DEFAULT_WIDTH;
}

/* ---- the width of text ---- */

/* Return the width of one non-ASCII character in terminal columns.  A character
 * that the C library does not know counts as two, so that its line is sure to
 * fit. */
static int non_ascii_width(const char *text, size_t len)
{
    static locale_t utf8;
    mbstate_t state = {0};
    locale_t before;
    wchar_t c;
    int width = -1;

    if (utf8 == (locale_t)0)
        utf8 = newlocale(LC_CTYPE_MASK, "C.UTF-8", (locale_t)0);
    before = uselocale(utf8);
    /* NOLINTNEXTLINE(concurrency-mt-unsafe): it has a state of its own */
    if (mbrtowc(&c, text, len, &state) == len)
        width = wcwidth(c);
    (void)uselocale(before);
    return width < 0 ? 2 : width;
}

/* Measure the first character or colour code of `text`.  Adds its width to *width,
 * and returns its length in bytes. */
static size_t measure(const char *text, int *width)
{
    size_t len = 1;

    if (text[0] == '\033')
        return strcspn(text, "m") + 1;
    while (((unsigned char)text[len] & 0xc0) == 0x80)
        len++;
    *width += len == 1 ? 1 : non_ascii_width(text, len);
    return len;
}

static int width_of(const char *text, size_t len)
{
    int width = 0;

    for (size_t at = 0; at < len;)
        at += measure(text + at, &width);
    return width;
}

int terminal_text_width(const char *text)
{
    return width_of(text, strlen(text));
}

size_t terminal_prefix(const char *text, int width)
{
    size_t fits = 0;
    int used = 0;

    while (text[fits] != '\0') {
        size_t len = measure(text + fits, &used);

        if (used > width)
            break;
        fits += len;
    }
    return fits;
}

const char *terminal_suffix(const char *text, int width)
{
    int excess = terminal_text_width(text) - width;
    int skipped = 0;

    while (skipped < excess && *text != '\0')
        text += measure(text, &skipped);
    return text;
}

/* ---- folding ---- */

void folded_begin(struct folded *f)
{
    *f = (struct folded){0};
    if (isatty(STDOUT_FILENO))
        f->to = open_memstream(&f->text, &f->len);
    if (f->to == NULL)
        f->to = stdout;
}

/* Print text, and wrap its lines between words.  A word that is longer than a
 * line, such as a path, is not split. */
static void put_folded(const char *text, int width, int indent)
{
    int column = 0;

    while (*text != '\0') {
        size_t blanks = strspn(text, " ");
        size_t len = strcspn(text + blanks, " \n");
        int word = width_of(text + blanks, len);

        if (column > indent && column + (int)blanks + word > width) {
            (void)printf("\n%*s", word + indent > width ? 0 : indent, "");
            column = word + indent > width ? 0 : indent;
            text += blanks;
            blanks = 0;
        }
        (void)fwrite(text, 1, blanks + len, stdout);
        column += (int)blanks + word;
        text += blanks + len;
        if (*text == '\n') {
            (void)putchar(*text++);
            column = 0;
        }
    }
}

void folded_end(struct folded *f, int indent)
{
    if (f->to != stdout && fclose(f->to) == 0 && f->text != NULL)
        put_folded(f->text, terminal_width(STDOUT_FILENO), indent);
    free(f->text);
    *f = (struct folded){0};
}
