/* SPDX-License-Identifier: MIT */
/* See text_file.h. */
#include "ini/text_file.h"

#include <string.h>
#include <unistd.h>

#include "text.h"

/* Looks at the start of the file without consuming it.  Returns an error text if
 * the file is not plain text, else NULL.  A pipe is not checked here, because
 * reading ahead could block. */
static const char *peek(FILE *from)
{
    char start[512];
    off_t at = ftello(from);
    ssize_t len = at < 0 ? 0 : pread(fileno(from), start, sizeof(start), at);
    const char *objection = len > 0 ? text_objection(start, (size_t)len) : NULL;

    explicit_bzero(start, sizeof(start));
    return objection;
}

static int next_byte(const struct text_file *f)
{
    return f->get_byte != NULL ? f->get_byte(f->ctx) : getc(f->from);
}

static enum text_result read_line(struct text_file *f)
{
    int c = next_byte(f);

    if (c == '\n' && f->is_after_cr)
        c = next_byte(f);
    f->number++;
    f->len = 0;
    while (c != EOF && c != '\n' && c != '\r' && f->len + 1 < f->size) {
        f->line[f->len++] = (char)c;
        c = next_byte(f);
    }
    f->line[f->len] = '\0';
    f->bytes += f->len + 1;
    f->is_after_cr = c == '\r';
    if (c != EOF)
        return c == '\n' || c == '\r' ? TEXT_LINE : TEXT_LONG_LINE;
    if (ferror(f->from))
        return TEXT_FAILED;
    if (f->len == 1 && f->line[0] == '\x1a') /* Ctrl-Z, the end mark of DOS */
        return TEXT_END;
    return f->len > 0 ? TEXT_LINE : TEXT_END;
}

enum text_result text_file_next(struct text_file *f)
{
    enum text_result result;

    if (f->number == 0)
        f->objection = peek(f->from);
    do {
        if (f->objection != NULL)
            return TEXT_REFUSED;
        result = read_line(f);
        if (f->number == 1)
            f->objection = text_objection(f->line, f->len);
        if (f->max_bytes != 0 && f->bytes > f->max_bytes)
            f->objection = "is too large";
    } while (f->objection != NULL ||
             (result == TEXT_LINE && text_blanks(f->line, f->len) == f->len));
    /* Skip a byte order mark at the start of any line, because the file may consist
     * of several files that were concatenated. */
    size_t bom = text_bom(f->line, f->len);
    f->len -= bom;
    memmove(f->line, f->line + bom, f->len + 1);
    return result;
}
