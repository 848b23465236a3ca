/* SPDX-License-Identifier: MIT */
/*
 * Headers as CloudEvents attributes, for the JSON envelope.  An attribute's
 * name has only a-z and 0-9, and a few names demand a type of value.  A header
 * that breaks these rules keeps its value and gets the first free name of:
 * its own letters and digits in lower case; those after an "x"; the same with
 * a number behind.
 */
#include "sender/envelope_names.h"

#include <stdio.h>
#include <string.h>

#include "base/error.h"
#include "base/hash.h"
#include "base/mem.h"
#include "base/rfc3339.h"
#include "base/utf8.h"
#include "outbox/message.h"

#define LOWER "abcdefghijklmnopqrstuvwxyz"
#define UPPER "ABCDEFGHIJKLMNOPQRSTUVWXYZ"
#define DIGITS "0123456789"

/* Columns of envelope.each_header. */
enum { COL_NAME, COL_TEXT, COL_IS_RESERVED, COL_JSON };

/* The names in use: a hash set with linear probing. */
struct names {
    struct arena text;
    size_t *slots; /* 1 + offset in text; 0: free */
    size_t size;
    unsigned long number; /* the last one that was put behind a name */
};

/* ---- what CloudEvents allows ---- */

/* `list` is quoted like POSTBAG__RESERVED_HEADERS. */
static int is_listed(const char *list, const char *name)
{
    char quoted[32];

    return strlen(name) + 3 <= sizeof(quoted) &&
           snprintf(quoted, sizeof(quoted), "'%s'", name) > 0 &&
           strstr(list, quoted) != NULL;
}

static int is_absolute_uri(const char *text)
{
    return strspn(text, LOWER UPPER) > 0 &&
           text[strspn(text, LOWER UPPER DIGITS "+-.")] == ':' &&
           strpbrk(text, " \"<>\\^`{|}") == NULL;
}

static int fits_type(const char *name, const char *value)
{
    if (strcmp(name, "time") == 0 || strcmp(name, "expirytime") == 0)
        return postbag__rfc3339_is_valid(value);
    if (strcmp(name, "dataschema") == 0)
        return is_absolute_uri(value);
    return strcmp(name, "subject") != 0 || value[0] != '\0';
}

static int keeps_name(struct stmt *header)
{
    const char *name = postbag__col_string(header, COL_NAME);

    if (strcmp(name, "response_topic") == 0 ||
        strcmp(name, "correlation_data") == 0 ||
        strcmp(name, "correlation_data_hex") == 0)
        return 1; /* the envelope spells these itself */
    return name[0] != '\0' && name[strspn(name, LOWER DIGITS)] == '\0' &&
           postbag__col_i64(header, COL_IS_RESERVED) == 0 &&
           fits_type(name, postbag__col_string(header, COL_TEXT));
}

/* A new name must not give a header a meaning that it did not have. */
static int is_ours(const char *name)
{
    return is_listed(POSTBAG__RESERVED_HEADERS
        ",'time','timequality','expirytime','baggage','responsetopic',"
        "'correlationdata','correlationdatahex'",
        name);
}

/* ---- the set ---- */

/* 1 if the name at this offset of the set's text was free; it is taken now. */
static int take(struct names *n, size_t offset)
{
    const char *name = n->text.bytes + offset;
    size_t i = hash_short(name);

    for (i %= n->size; n->slots[i] != 0; i = (i + 1) % n->size)
        if (strcmp(n->text.bytes + n->slots[i] - 1, name) == 0)
            return 0;
    n->slots[i] = offset + 1;
    return 1;
}

static void append(struct arena *a, const char *text)
{
    postbag__arena_append(a, text, strlen(text));
}

static size_t spell(struct names *n, const char *name, unsigned attempt)
{
    ptrdiff_t at = postbag__arena_add(&n->text, "x", attempt > 0);
    char number[24];

    for (; *name != '\0'; name++) {
        char lower = (char)(*name | 0x20); /* leaves a digit as it is */

        if (strchr(LOWER UPPER DIGITS, *name) != NULL)
            postbag__arena_append(&n->text, &lower, 1);
    }
    if (attempt > 1) {
        (void)snprintf(number, sizeof(number), "%lu", ++n->number);
        append(&n->text, number);
    }
    return (size_t)at;
}

/* NULL: no memory. */
static const char *new_name(struct names *n, struct stmt *header)
{
    for (unsigned attempt = 0;; attempt++) {
        size_t at = spell(n, postbag__col_string(header, COL_NAME), attempt);
        const char *name;

        if (n->text.err != POSTBAG_OK)
            return NULL;
        name = n->text.bytes + at;
        if (name[0] != '\0' && !is_ours(name) &&
            fits_type(name, postbag__col_string(header, COL_TEXT)) &&
            take(n, at))
            return name;
    }
}

/* ---- passes over the headers ---- */

/* The number of headers if any needs a new name, else 0; or an error. */
static int count_if_invalid(struct stmt *header)
{
    int count = 0;
    int all_keep = 1;
    int err;

    for (; (err = postbag__row(header)) == 1; count++) {
        const char *name = postbag__col_string(header, COL_NAME);

        if (!postbag__utf8_is_valid(name, strlen(name))) {
            postbag__reset(header);
            return postbag__fail(&header->db->fault, POSTBAG_EINVAL,
                "malformed: a header's name is not UTF-8");
        }
        all_keep &= keeps_name(header);
    }
    return err != POSTBAG_OK || all_keep ? err : count;
}

static int take_valid_names(struct names *n, struct stmt *header)
{
    int err;

    while ((err = postbag__row(header)) == 1) {
        const char *name = postbag__col_string(header, COL_NAME);
        ptrdiff_t at = keeps_name(header)
                           ? postbag__arena_add(&n->text, name, strlen(name))
                           : ARENA_NONE;

        if (at != ARENA_NONE)
            (void)take(n, (size_t)at);
    }
    return err == POSTBAG_OK ? n->text.err : err;
}

static int write_members(
    struct names *n, struct stmt *header, struct arena *out)
{
    const char *opening = "{\"";
    int err;

    while ((err = postbag__row(header)) == 1) {
        const char *name = keeps_name(header)
                               ? postbag__col_text(header, COL_NAME)
                               : new_name(n, header);
        const char *json = postbag__col_text(header, COL_JSON);

        if (name == NULL || json == NULL) {
            postbag__reset(header);
            return POSTBAG_ENOMEM;
        }
        append(out, opening);
        append(out, name);
        append(out, "\":");
        append(out, json);
        opening = ",\"";
    }
    append(out, "}");
    return err == POSTBAG_OK ? out->err : err;
}

int postbag__envelope_rename(struct stmt *each_header, const char *headers,
    struct arena *renamed, const char **out)
{
    struct names n = {.number = 1};
    int count;
    int err;

    *out = headers;
    if (headers == NULL)
        return POSTBAG_OK;
    postbag__bind_text(each_header, 1, headers);
    postbag__bind_i64(each_header, 2, 1); /* with COL_JSON */
    count = count_if_invalid(each_header);
    if (count <= 0)
        return count;
    n.size = 2 * (size_t)count + 1;
    n.slots = postbag__alloc(n.size * sizeof(*n.slots));
    postbag__arena_reset(renamed);
    err = n.slots == NULL ? POSTBAG_ENOMEM : take_valid_names(&n, each_header);
    if (err == POSTBAG_OK)
        err = write_members(&n, each_header, renamed);
    *out = renamed->bytes;
    postbag__free(n.slots);
    postbag__arena_free(&n.text);
    return err == POSTBAG_ENOMEM ? postbag__fail(&each_header->db->fault, err,
                                       "no memory for a header")
                                 : err;
}
