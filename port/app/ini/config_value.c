/* SPDX-License-Identifier: MIT */
/*
 * Extracts an option's value from its line in the configuration file.
 *
 * Normally, quotes and a trailing # comment are removed, and the word "none"
 * unsets the option.  But a device loses its login, session or data if we cut a value
 * that really has those characters.  So secrets and the paths of existing files are
 * read literally, and identities (such as client_id) lose only what is clearly a pair
 * of quotes or a comment.
 */
#include "ini/config_value.h"

#include <glob.h>
#include <limits.h>
#include <string.h>
#include <unistd.h>

#include "ini/command_line.h"
#include "text.h"

static int ends_with(const char *name, const char *end)
{
    size_t len = strlen(name);

    return len >= strlen(end) && strcmp(name + len - strlen(end), end) == 0;
}

static int is_opaque(const struct option_row *o)
{
    return option_is_secret(o) || strcmp(o->name, "will_payload") == 0;
}

static int is_identity(const struct option_row *o)
{
    static const char *const names[] = {
        "client_id", "username", "psk_identity", "source"};

    for (size_t i = 0; i < sizeof(names) / sizeof(names[0]); i++)
        if (strcmp(o->name, names[i]) == 0)
            return 1;
    return 0;
}

static int is_path(const struct option_row *o)
{
    return strcmp(o->name, "db") == 0 || ends_with(o->name, "_file") ||
           ends_with(o->name, "_path") || ends_with(o->name, "_dir");
}

/* Returns 1 if the file exists.  A path with * or %n is a pattern that stands
 * for one file per database.  For such a path, one matching file is enough. */
static int exists(struct span path)
{
    char name[PATH_MAX];
    glob_t found = {0};
    char *mark;

    if (path.len >= sizeof(name))
        return 0;
    memcpy(name, path.text, path.len);
    name[path.len] = '\0';
    if (access(name, F_OK) == 0)
        return 1;
    while ((mark = strstr(name, "%n")) != NULL)
        memcpy(mark, "?*", 2);
    /* NOLINTNEXTLINE(concurrency-mt-unsafe): no ~ is looked up */
    int result = glob(name, GLOB_NOESCAPE | GLOB_NOSORT, NULL, &found);
    globfree(&found);
    return result == 0;
}

/* Returns a warning that names the extra text in `literal`, or NULL if
 * `literal` equals `plain`.  `literal` is the value as written.  `plain` is the
 * same value after removing quotes, a trailing comment, and special spaces
 * (such as no-break spaces) at either end.  The user may not have meant these
 * to be part of the value. */
static const char *surplus(
    struct span literal, struct span plain, int is_quoted)
{
    const char *end = literal.text + literal.len;
    const char *after = plain.text + plain.len;

    if (is_quoted)
        return "is read as written: its quotes are part of the value";
    if (literal.len <= plain.len)
        return NULL;
    if (after < end && after + text_blanks(after, (size_t)(end - after)) < end)
        return "is read as written: what looks like a comment is part of the"
               " value";
    return "is read as written: a no-break or other special space at its start"
           " or end is part of the value";
}

static const char *literal_warning(
    const struct option_row *o, struct span literal, const char *extra)
{
    const char *after = literal.text + literal.len;

    if (extra != NULL)
        return extra;
    if (span_is(literal, "none"))
        return "is read as written: \"none\" is its value; omit the key to "
               "leave it unset";
    if (is_opaque(o) && strchr(after, ';') != NULL)
        return "is read up to the semicolon that follows a space: the rest is"
               " a comment";
    return NULL;
}

/* Reads the value of the key `exec`.  A semicolon starts a comment, but the
 * user may have intended a second shell command.  So warn if the comment
 * contains a slash, as a program's path would.  Such a line is not an error,
 * because release 0.2.0 accepted it. */
static struct config_value exec_value(const char *rest)
{
    struct config_value value = {.span = command_line_of(rest)};
    const char *after = value.span.text + value.span.len;

    after += text_blanks(after, strlen(after));
    if (after[0] == ';' && strchr(after, '/') != NULL)
        value.warning = "runs one program: what follows the ; is a comment";
    return value;
}

static struct config_value identity_value(
    const struct option_row *o, const char *rest, struct span plain)
{
    int is_quoted;
    struct config_value value = {.span = ini_name(rest, &is_quoted)};

    if (!is_quoted)
        value.warning =
            literal_warning(o, value.span, surplus(value.span, plain, 0));
    return value;
}

struct config_value config_value_read(
    const struct option_row *o, const char *rest)
{
    int is_quoted;
    struct span plain = ini_value(rest,
        strstr(o->name, "_topic") != NULL || option_is_filter(o) ||
            strcmp(o->name, "exclude") == 0,
        &is_quoted);
    struct span literal = ini_literal(rest);
    const char *extra = surplus(literal, plain, is_quoted);
    int is_word_none = o->is_text && !is_quoted && span_is(plain, "none");
    /* The word "none" unsets only an option that has no default.  For options such
     * as `dest` or `run_dir`, it is an ordinary value.  So it is for receipt_topic,
     * which would inherit the last relay's value if it were unset. */
    int is_receipt_topic = strcmp(o->name, "receipt_topic") == 0;
    int is_none = is_word_none && o->standard[0] == '\0' && !is_receipt_topic;

    if (strcmp(o->name, "exec") == 0 && !is_none)
        return exec_value(rest);
    if (is_identity(o))
        return identity_value(o, rest, plain);
    if (is_opaque(o) ||
        (is_path(o) && (extra != NULL || is_none) && exists(literal)))
        return (struct config_value){
            .span = literal, .warning = literal_warning(o, literal, extra)};
    if (is_word_none && (is_path(o) || is_receipt_topic) && !is_none)
        plain.text = "none";
    if (is_none)
        plain.len = 0;
    return (struct config_value){.span = plain, .is_none = is_none};
}

static int has_filters(const struct option_row *o)
{
    return option_is_filter(o) || ends_with(o->name, "_topics") ||
           strcmp(o->name, "exclude") == 0;
}

const char *config_value_doubt(const struct option_row *o, const char *text)
{
    if (option_is_filter(o) && strchr(text, ',') != NULL)
        return "is one topic filter, and the comma is part of it; use a "
               "section for each filter";
    if (option_is_filter(o) && strchr(text, ' ') != NULL)
        return "is one topic filter, and the space is part of it; use a "
               "section for each filter";
    if (has_filters(o) && strchr(text, '*') != NULL)
        return CONFIG_VALUE_STAR;
    if (strcmp(o->name, "topic_prefixes") == 0 && strchr(text, '*') != NULL)
        return "has a *, which is no wildcard: give only how the topics begin";
    if (strcmp(o->name, "prefix") == 0 && !ends_with(text, "/"))
        return "does not end with /, so it joins the topic's first level";
    if (strcmp(o->name, "exec") == 0 &&
        (strstr(text, "\\\"") != NULL || strstr(text, "\\ ") != NULL) &&
        strchr(text, '\'') == NULL)
        return "has no escapes: a backslash is part of its argument; use ' "
               "around an argument with \" or a space";
    return NULL;
}
