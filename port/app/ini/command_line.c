/* SPDX-License-Identifier: MIT */
/* See command_line.h. */
#include "ini/command_line.h"

#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "text.h"

/* Returns the quote character that is open after reading `c`, or 0 if none is.
 * `quote` is the one that was open before `c`. */
static char quote_after(char quote, char c)
{
    if (quote == 0 && (c == '"' || c == '\''))
        return c;
    if (c == quote)
        return 0;
    return quote;
}

/* Takes the next word, with its quotes, from the front of *rest.  The returned word
 * is empty at the end of the line and at a comment. */
static struct span next_word(struct span *rest)
{
    size_t start = text_blanks(rest->text, rest->len);
    size_t end = start;
    char quote = 0;

    if (start < rest->len && strchr("#;", rest->text[start]) == NULL)
        while (end < rest->len && (quote != 0 || text_blanks(rest->text + end,
                                                     rest->len - end) == 0))
            quote = quote_after(quote, rest->text[end++]);
    struct span word = {rest->text + start, end - start};
    *rest = (struct span){rest->text + end, rest->len - end};
    return word;
}

static int is_file(struct span path)
{
    char name[PATH_MAX];

    (void)snprintf(name, sizeof(name), "%.*s", (int)path.len, path.text);
    return access(name, F_OK) == 0;
}

struct span command_line_of(const char *rest)
{
    int is_quoted;
    struct span inside = ini_value(rest, 0, &is_quoted);

    /* If the whole value is in quotes, remove them, as for other keys.  The
     * exception is the quoted path of an existing file.  The path may contain
     * blanks, and needs its quotes to stay one word. */
    if (is_quoted && !is_file(inside))
        return inside;
    struct span left = {rest, strlen(rest)};
    struct span line = next_word(&left);
    for (struct span word = line; word.len > 0; word = next_word(&left))
        line.len = (size_t)(word.text + word.len - line.text);
    return line;
}

static int is_shell_operator(struct span word)
{
    size_t digits = word.text[0] == '1' || word.text[0] == '2';

    return strchr("|&", word.text[0]) != NULL ||
           (digits < word.len && strchr("<>", word.text[digits]) != NULL);
}

const char *command_line_objection(const char *line)
{
    struct span rest = {line, strlen(line)};
    struct span word = next_word(&rest);
    char quote = 0;

    if (word.len == 0)
        return "names no program";
    for (; word.len > 0; word = next_word(&rest)) {
        if (is_shell_operator(word))
            return "is not run by a shell, so |, &, < and > do not work: use a "
                   "script, or quote the argument";
        for (size_t i = 0; i < word.len; i++)
            quote = quote_after(quote, word.text[i]);
    }
    return quote != 0 ? "has a quote that is not closed" : NULL;
}

/* Copies `word` without its quotes, and replaces each %n by `name` unless
 * `name` is empty.  Returns the position after the copy's NUL. */
static char *copy_word(char *to, struct span word, const char *name)
{
    char quote = 0;

    for (size_t i = 0; i < word.len; i++) {
        char before = quote;

        quote = quote_after(quote, word.text[i]);
        if (quote != before)
            continue;
        if (name[0] != '\0' && strncmp(word.text + i, "%n", 2) == 0) {
            to = stpcpy(to, name);
            i++;
        } else {
            *to++ = word.text[i];
        }
    }
    *to = '\0';
    return to + 1;
}

char **command_line_split(const char *line, const char *name)
{
    struct span rest = {line, strlen(line)};
    /* `most` is an upper limit for the number of words, because a word and the
     * blank after it take at least two bytes of the line.  Each %n takes two bytes
     * too, so `most` also limits the number of %n. */
    size_t most = rest.len / 2 + 2;
    /* One allocation holds the pointers and the words, with space for a copy of
     * `name` at each %n. */
    char **words = (char **)calloc(
        1, most * (sizeof(*words) + strlen(name)) + rest.len + 1);

    if (words == NULL)
        return NULL;
    char *text = (char *)(words + most);
    struct span word;
    for (size_t i = 0; (word = next_word(&rest)).len > 0; i++) {
        words[i] = text;
        text = copy_word(text, word, name);
    }
    return words;
}
