/* SPDX-License-Identifier: MIT */
/* Copies MQTT messages, and handles their user properties. */
#include "bridge/frame.h"

#include <stdio.h>

#include "base/hash.h"
#include "base/mem.h"
#include "bridge/rules.h"

static int names_stream(const struct postbag_property *p, const char *stream)
{
    return (strcmp(p->name, "sequence") == 0 || strcmp(p->name, VIA) == 0) &&
           strncmp(p->value, stream, VIA_DIGITS) == 0;
}

const char *frame_own_property(
    const struct postbag_frame *f, const char *stream)
{
    for (size_t i = 0; i < f->property_count; i++)
        if (names_stream(&f->properties[i], stream))
            return f->properties[i].value;
    return NULL;
}

uint64_t frame_hash(const struct postbag_frame *f)
{
    return hash_bytes(
        hash_text(HASH_START, f->topic), f->payload, f->payload_len);
}

void frame_mark(
    const struct postbag_frame *f, const char *db_path, char out[MARK_BYTES])
{
    (void)snprintf(out, MARK_BYTES, "%016llx",
        (unsigned long long)hash_text(frame_hash(f), db_path));
}

int frame_has_mark(const struct postbag_frame *f, const char *db_path)
{
    char mark[MARK_BYTES];

    for (size_t i = 0; i < f->property_count; i++) {
        if (strcmp(f->properties[i].name, MARK) != 0)
            continue;
        frame_mark(f, db_path, mark);
        if (strcmp(f->properties[i].value, mark) == 0)
            return 1;
    }
    return 0;
}

void frame_append_properties(struct jsonobject *json,
    const struct postbag_frame *f, const char *but_stream)
{
    for (size_t i = 0; i < f->property_count; i++) {
        const struct postbag_property *p = &f->properties[i];
        char number[24];

        if (but_stream != NULL && names_stream(p, but_stream))
            continue;
        (void)snprintf(number, sizeof(number), "%zu:", i + 1);
        char *name = mapping_topic(&(struct mapping){number, p->name});
        if (name != NULL)
            postbag__jsonobject_add(json, name, p->value);
        json->failed |= name == NULL;
        postbag__free(name);
    }
}
