/* SPDX-License-Identifier: MIT */
/* See ini_line.h. */
#include "ini/ini_line.h"

#include <ctype.h>
#include <string.h>
#include <strings.h>

#include "text.h"

int span_is(struct span s, const char *word)
{
    return strlen(word) == s.len && strncasecmp(s.text, word, s.len) == 0;
}

static struct span trim(const char *text, size_t len)
{
    size_t start = text_blanks(text, len);
    size_t end = start;

    for (size_t at = start; at < len; at += text_blanks(text + at, len - at))
        end = ++at;
    return (struct span){text + start, end - start};
}

struct ini_line ini_line_read(const char *line)
{
    struct span all = trim(line, strlen(line));
    const char *at = all.text;
    size_t len;

    if (all.len == 0 || *at == '#' || *at == ';')
        return (struct ini_line){.kind = INI_COMMENT};
    len = strcspn(at, *at == '[' ? "]" : "=:");
    if (at[len] == '\0' || len == 0)
        return (struct ini_line){.kind = INI_INVALID};
    if (*at == '[')
        return (struct ini_line){INI_SECTION, trim(at + 1, len - 1), NULL};
    return (struct ini_line){INI_PAIR, trim(at, len), at + len + 1};
}

struct span ini_literal(const char *rest)
{
    size_t start = 0;
    size_t end = 0;

    while (isspace((unsigned char)rest[start]))
        start++;
    for (size_t i = start; rest[i] != '\0'; i++) {
        if (rest[i] == ';' && i > 0 && isspace((unsigned char)rest[i - 1]))
            break;
        if (!isspace((unsigned char)rest[i]))
            end = i + 1;
    }
    return (struct span){rest + start, end > start ? end - start : 0};
}

/* Returns the text between the quotes of a quoted value.  Returns a span whose
 * `text` is NULL if the value is not quoted, or if anything but blanks and a
 * comment follows the closing quote.  Backslash escapes are not supported. */
static struct span unquote(struct span all)
{
    static const char *const pairs[][2] = {{"\"", "\""}, {"'", "'"},
        {"\xE2\x80\x9C", "\xE2\x80\x9D"}, {"\xE2\x80\x98", "\xE2\x80\x99"},
        {"\xE2\x80\x9E", "\xE2\x80\x9C"}};

    for (size_t i = 0; i < sizeof(pairs) / sizeof(pairs[0]); i++) {
        size_t open = text_prefix(all.text, all.len, pairs[i][0]);
        const char *inside = all.text + open;
        const char *close = open > 0 ? strstr(inside, pairs[i][1]) : NULL;

        if (close == NULL)
            continue;
        const char *after = close + strlen(pairs[i][1]);
        after += text_blanks(after, strlen(after));
        if (*after == '\0' || *after == '#' || *after == ';')
            return (struct span){inside, (size_t)(close - inside)};
    }
    return (struct span){NULL, 0};
}

/* Returns the offset at which a trailing comment begins, or `len` if there is no
 * comment.  A # inside double quotes, as in a JSON path, does not begin a
 * comment. */
static size_t comment_at(const char *rest, size_t len, int has_filters)
{
    char last = ',';
    int is_inside = 0;

    for (size_t at = 0; at < len; at++) {
        size_t blanks = text_blanks(rest + at, len - at);
        int is_level = has_filters && (last == ',' || last == '/');

        at += blanks;
        last = rest[at];
        is_inside ^= last == '"';
        if (blanks > 0 &&
            (last == ';' || (last == '#' && !is_level && !is_inside)))
            return at;
    }
    return len;
}

struct span ini_value(const char *rest, int has_filters, int *is_quoted)
{
    size_t len = strlen(rest);
    struct span inside = unquote(trim(rest, len));

    *is_quoted = inside.text != NULL;
    return *is_quoted ? inside : trim(rest, comment_at(rest, len, has_filters));
}

struct span ini_name(const char *rest, int *is_quoted)
{
    size_t len = strlen(rest);
    struct span inside = unquote(trim(rest, len));
    struct span name = ini_literal(rest);

    *is_quoted = inside.text != NULL;
    if (*is_quoted)
        return inside;
    for (const char *at = rest; at < name.text + name.len; at++) {
        const char *mark = at + text_blanks(at, strlen(at));

        /* The end of the line counts as a blank, since editors hide the difference. */
        if (mark > at && mark[0] == '#' &&
            (mark[1] == '\0' || text_blanks(mark + 1, strlen(mark + 1)) > 0)) {
            name.len = at > name.text ? (size_t)(at - name.text) : 0;
            break;
        }
        if (mark > at)
            at = mark - 1;
    }
    return name;
}
