/* SPDX-License-Identifier: MIT */
/* See frame.h. */
#include "forward/frame.h"

#include "common/hash.h"

static int names_stream(const struct postbag_property *p, const char *stream)
{
    return (strcmp(p->name, "sequence") == 0 || strcmp(p->name, VIA) == 0) &&
           strncmp(p->value, stream, VIA_DIGITS) == 0;
}

int frame_is_of_stream(const struct postbag_frame *f, const char *stream)
{
    for (size_t i = 0; i < f->property_count; i++)
        if (names_stream(&f->properties[i], stream))
            return 1;
    return 0;
}

static size_t text_bytes(const char *text)
{
    return text != NULL ? strlen(text) + 1 : 0;
}

size_t frame_bytes(const struct postbag_frame *f)
{
    size_t bytes = text_bytes(f->topic) + text_bytes(f->content_type) +
                   text_bytes(f->response_topic) + f->payload_len +
                   f->correlation_len;

    for (size_t i = 0; i < f->property_count; i++)
        bytes += sizeof(f->properties[i]) + text_bytes(f->properties[i].name) +
                 text_bytes(f->properties[i].value);
    return bytes;
}

static void *copy_bytes(char **at, const void *bytes, size_t len)
{
    char *start = *at;

    if (len > 0)
        memcpy(start, bytes, len);
    *at += len;
    return start;
}

static const char *copy_text(char **at, const char *text)
{
    return text != NULL ? copy_bytes(at, text, text_bytes(text)) : NULL;
}

void frame_copy(
    struct postbag_frame *to, void *space, const struct postbag_frame *f)
{
    struct postbag_property *properties = space;
    char *at = (char *)(properties + f->property_count);

    *to = *f;
    to->properties = properties;
    for (size_t i = 0; i < f->property_count; i++) {
        properties[i].name = copy_text(&at, f->properties[i].name);
        properties[i].value = copy_text(&at, f->properties[i].value);
    }
    to->topic = copy_text(&at, f->topic);
    to->content_type = copy_text(&at, f->content_type);
    to->response_topic = copy_text(&at, f->response_topic);
    to->payload = copy_bytes(&at, f->payload, f->payload_len);
    to->correlation = copy_bytes(&at, f->correlation, f->correlation_len);
}

uint64_t frame_hash(const struct postbag_frame *f)
{
    return hash_bytes(
        hash_text(HASH_START, f->topic), f->payload, f->payload_len);
}

void frame_append_escaped(sqlite3_str *json, const char *text)
{
    for (; *text != '\0'; text++) {
        if ((unsigned char)*text < ' ')
            sqlite3_str_appendf(json, "\\u%04x", *text);
        else if (*text == '"' || *text == '\\')
            sqlite3_str_appendf(json, "\\%c", *text);
        else
            sqlite3_str_appendchar(json, 1, *text);
    }
}

void frame_append_properties(
    sqlite3_str *json, const struct postbag_frame *f, const char *but_stream)
{
    for (size_t i = 0; i < f->property_count; i++) {
        if (but_stream != NULL && names_stream(&f->properties[i], but_stream))
            continue;
        sqlite3_str_appendf(json, ",\"%d:", (int)i + 1);
        frame_append_escaped(json, f->properties[i].name);
        sqlite3_str_appendall(json, "\":\"");
        frame_append_escaped(json, f->properties[i].value);
        sqlite3_str_appendall(json, "\"");
    }
}
