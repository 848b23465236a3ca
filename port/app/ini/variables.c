/* SPDX-License-Identifier: MIT */
/* See variables.h. */
#include "ini/variables.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "postbag/linux.h"
#include "postbag/paho.h"
#include "text.h"

#define NAME_CHARACTERS \
    "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789_"

enum { FILE_BYTES = VARIABLE_VALUE_MAX + 16 };

__attribute__((format(printf, 2, 3))) static int object(
    struct variables *v, const char *format, ...)
{
    va_list args;

    va_start(args, format);
    (void)vsnprintf(v->objection, sizeof(v->objection), format, args);
    va_end(args);
    return -1;
}

static const struct variable *find(const struct variables *v, struct span name)
{
    for (int i = 0; i < v->count; i++)
        if (strlen(v->list[i].name) == name.len &&
            memcmp(v->list[i].name, name.text, name.len) == 0)
            return &v->list[i];
    return NULL;
}

/* Finds the variable with exactly this name.  If there is none, a name that
 * differs only in case is accepted, provided that just one variable matches.
 * Otherwise returns NULL and sets `objection`. */
static const struct variable *resolve(
    struct variables *v, const char *key, struct span name)
{
    const struct variable *found = find(v, name);
    int count = 0;

    if (found != NULL)
        return found;
    for (int i = 0; i < v->count; i++)
        if (span_is(name, v->list[i].name) && count++ == 0)
            found = &v->list[i];
    if (count == 0)
        (void)object(v,
            "%s uses a name that is not in [variables] above it; write $${ "
            "for a plain ${",
            key);
    else if (count > 1)
        (void)object(v,
            "%s uses a name that fits several variables, such as %s: write it "
            "in the case of one",
            key, found->name);
    return count == 1 ? found : NULL;
}

/* ---- definitions ------------------------------------------------------- */

/* Stores `text` as the variable's value, without a byte order mark and without
 * surrounding blanks and line ends.  Trailing NULs are removed too, because a file
 * from the device tree ends with a NUL. */
static int set_value(
    struct variables *v, struct variable *to, const char *text, size_t len)
{
    size_t start = text_blanks(text, len);

    while (len > start && strchr(" \t\r\n", text[len - 1]) != NULL)
        len--;
    len -= start;
    if (len == 0)
        return object(v, "variable %s is empty", to->name);
    const char *objection = text_objection(text + start, len);
    if (objection != NULL)
        return object(v, "variable %s: its file %s", to->name, objection);
    if (len > VARIABLE_VALUE_MAX)
        return object(v, "variable %s has more than %d bytes", to->name,
            VARIABLE_VALUE_MAX);
    if (!postbag_is_mqtt_text(text + start, len))
        return object(v,
            "variable %s must be one line of UTF-8 without control characters",
            to->name);
    memcpy(to->value, text + start, len);
    to->value[len] = '\0';
    return 0;
}

static int read_file(struct variables *v, struct variable *to, const char *path)
{
    char text[FILE_BYTES];
    /* O_NONBLOCK keeps a FIFO from blocking the relay. */
    int fd = open(path, O_RDONLY | O_CLOEXEC | O_NONBLOCK | O_NOCTTY);
    ssize_t len = fd < 0 ? -1 : read(fd, text, sizeof(text));
    const char *why = strerror(errno); /* NOLINT(concurrency-mt-unsafe) */
    int result;

    if (fd >= 0)
        (void)close(fd);
    if (len < 0)
        result = object(v, "variable %s: %.100s: %s", to->name, path, why);
    else if (len == FILE_BYTES)
        result = object(v, "variable %s has more than %d bytes", to->name,
            VARIABLE_VALUE_MAX);
    else
        result = set_value(v, to, text, (size_t)len);
    explicit_bzero(text, sizeof(text));
    return result;
}

static int read_machine_id(struct variables *v, struct variable *to)
{
    const struct postbag_port *port = postbag_linux_port();
    uint8_t id[16];

    if (port->machine_id(port->ctx, id) != POSTBAG_OK)
        return object(v,
            "variable %s: /etc/machine-id is missing, or changes at each boot",
            to->name);
    for (size_t i = 0; i < sizeof(id); i++)
        (void)snprintf(to->value + 2 * i, 3, "%02x", id[i]);
    return 0;
}

static int read_certificate(
    struct variables *v, struct variable *to, const char *path)
{
    char name[POSTBAG_PAHO_NAME_SIZE];
    struct postbag_fault why;

    if (postbag_paho_certificate_name(path, name, &why) != POSTBAG_OK)
        return object(v, "variable %s: %s", to->name, why.text);
    return set_value(v, to, name, strlen(name));
}

static int read_source(struct variables *v, struct variable *to, char *source)
{
    if (strncmp(source, "file:", strlen("file:")) == 0)
        return read_file(v, to, source + strlen("file:"));
    if (strncmp(source, "certificate:", strlen("certificate:")) == 0)
        return read_certificate(v, to, source + strlen("certificate:"));
    if (strcmp(source, "machine-id") == 0)
        return read_machine_id(v, to);
    if (strcmp(source, "hostname") == 0) {
        char name[256] = "";

        (void)gethostname(name, sizeof(name) - 1);
        /* The kernel reports "(none)" if no name is set. */
        return set_value(
            v, to, name, strcmp(name, "(none)") == 0 ? 0 : strlen(name));
    }
    if (strncmp(source, "env:", strlen("env:")) != 0)
        return object(v,
            "variable %s must be hostname, machine-id, env:NAME, file:PATH or "
            "certificate:PATH",
            to->name);
    /* NOLINTNEXTLINE(concurrency-mt-unsafe): Paho reads the environment too */
    const char *text = getenv(source + strlen("env:"));
    if (text == NULL)
        return object(v, "variable %s: %.64s is not set in the environment",
            to->name, source + strlen("env:"));
    return set_value(v, to, text, strlen(text));
}

int variables_define(struct variables *v, struct span name, struct span source)
{
    char text[PATH_MAX];

    if (name.len > VARIABLE_NAME_MAX ||
        strspn(name.text, NAME_CHARACTERS) < name.len)
        return object(v, "a variable's name has up to %d letters, digits and _",
            VARIABLE_NAME_MAX);
    if (find(v, name) != NULL)
        return object(
            v, "variable %.*s is given twice", (int)name.len, name.text);
    if (v->count == VARIABLES_MOST)
        return object(v, "there are more than %d variables", VARIABLES_MOST);
    struct variable *to = &v->list[v->count++];
    (void)snprintf(
        to->name, sizeof(to->name), "%.*s", (int)name.len, name.text);
    (void)snprintf(text, sizeof(text), "%.*s", (int)source.len, source.text);
    return read_source(v, to, text);
}

/* ---- uses -------------------------------------------------------------- */

/* Returns the characters that a variable must not contain, because they would
 * change the structure of this key's value. */
static const char *forbidden_in(const char *key)
{
    if (strcmp(key, "exec") == 0)
        return " \"'#;|&<>$`\\%()*?[]{}~!";
    if (strcmp(key, "topic") == 0)
        return "/+#$%\" ;";
    if (strstr(key, "topic") != NULL || strcmp(key, "filter") == 0 ||
        strcmp(key, "prefix") == 0 || strcmp(key, "exclude") == 0)
        return "/+#$%,{}";
    return strcmp(key, "db") == 0 ? "*" : "";
}

/* Removes the next piece from the front of `rest`, and sets *piece to the text that
 * it expands to.  A piece is a variable "${NAME}", the escape "$${" for a literal
 * "${", or a single character. */
static int take_piece(
    struct variables *v, const char *key, struct span *rest, struct span *piece)
{
    size_t taken = 1;

    *piece = (struct span){rest->text, 1};
    if (text_prefix(rest->text, rest->len, "$${") > 0) {
        *piece = (struct span){"${", 2};
        taken = 3;
    } else if (text_prefix(rest->text, rest->len, "${") > 0) {
        const char *end = memchr(rest->text, '}', rest->len);
        const struct span name = {
            rest->text + 2, end != NULL ? (size_t)(end - rest->text) - 2 : 0};
        const struct variable *found = resolve(v, key, name);

        if (found == NULL)
            return -1;
        if (found->is_unread)
            return object(v, "%s", found->value);
        const char *bad = strpbrk(found->value, forbidden_in(key));
        if (bad != NULL)
            return object(v,
                "variable %s contains \"%c\", which would change the meaning "
                "of %s",
                found->name, *bad, key);
        *piece = (struct span){found->value, strlen(found->value)};
        taken = name.len + 3;
    }
    *rest = (struct span){rest->text + taken, rest->len - taken};
    return 0;
}

int variables_expand(struct variables *v, const char *key, struct span *value,
    char *out, size_t size)
{
    struct span rest = *value;
    size_t len = 0;

    while (rest.len > 0) {
        struct span piece;

        if (take_piece(v, key, &rest, &piece) != 0)
            return -1;
        if (piece.len >= size - len)
            return object(v, "%s is too long with its variables", key);
        memcpy(out + len, piece.text, piece.len);
        len += piece.len;
    }
    out[len] = '\0';
    *value = (struct span){out, len};
    return 0;
}

void variables_try(struct variables *v, struct span name, struct span source)
{
    int count = v->count;

    if (variables_define(v, name, source) == 0 || v->count == count)
        return;
    v->list[count].is_unread = 1;
    memcpy(v->list[count].value, v->objection, sizeof(v->objection));
}
