/* SPDX-License-Identifier: MIT */
#include "mqtt/frame_copy.h"

#include <string.h>

static size_t text_bytes(const char *text)
{
    return text != NULL ? strlen(text) + 1 : 0;
}

size_t postbag__frame_bytes(const struct postbag_frame *f)
{
    size_t bytes = text_bytes(f->topic) + text_bytes(f->content_type) +
                   text_bytes(f->response_topic) + f->payload_len +
                   f->correlation_len + sizeof(struct postbag_property);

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

struct postbag_property *postbag__frame_copy(
    struct postbag_frame *to, void *space, const struct postbag_frame *f)
{
    struct postbag_property *properties = space;
    char *at = (char *)(properties + f->property_count + 1);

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
    return &properties[f->property_count];
}
