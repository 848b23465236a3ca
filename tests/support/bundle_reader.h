/* SPDX-License-Identifier: MIT */
/* Reads an uncompressed bundle (docs/wire-format.md) for the mock back ends.  It aborts
 * if the bundle is malformed, or a row is too large for it. */
#ifndef POSTBAG_TESTS_BUNDLE_READER_H
#define POSTBAG_TESTS_BUNDLE_READER_H

#include <stdarg.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "postbag/postbag.h"
#include "postbag/transport.h"

enum { BUNDLE_ROWS = 1000, BUNDLE_PROPERTIES = 24, BUNDLE_TEXT = 2048 };

struct bundle_bytes {
    const uint8_t *at, *end;
};

struct bundle_reader {
    struct bundle_bytes ids, body, source, stream;
    struct bundle_bytes heads[BUNDLE_ROWS];
    size_t count; /* of the rows that were read */
    int64_t seq, time_ms;
};

/* A row as the message that MQTT 5 would have carried, but without its own time. */
struct bundle_row {
    struct postbag_frame frame;
    int64_t time_ms, ttl_ms;
    struct postbag_property properties[BUNDLE_PROPERTIES];
    char text[BUNDLE_TEXT];
    size_t used;
};

static inline void bundle_require(int holds)
{
    if (!holds) {
        (void)fputs("a bundle is malformed\n", stderr);
        abort();
    }
}

static inline int64_t bundle_number(struct bundle_bytes *b)
{
    int64_t n = 0;

    for (int shift = 0;; shift += 7) {
        bundle_require(b->at < b->end && shift < 63);
        n |= (int64_t)(*b->at & 127) << shift;
        if (*b->at++ < 128)
            return n;
    }
}

static inline struct bundle_bytes bundle_string(struct bundle_bytes *b)
{
    int64_t len = bundle_number(b);

    bundle_require(len <= b->end - b->at);
    b->at += len;
    return (struct bundle_bytes){b->at - len, b->at};
}

__attribute__((format(printf, 2, 3))) static inline const char *bundle_print(
    struct bundle_row *row, const char *format, ...)
{
    char *text = row->text + row->used;
    va_list arguments;

    va_start(arguments, format);
    row->used +=
        1 + (size_t)vsnprintf(text, BUNDLE_TEXT - row->used, format, arguments);
    va_end(arguments);
    bundle_require(row->used < BUNDLE_TEXT);
    return text;
}

static inline const char *bundle_text(
    struct bundle_row *row, struct bundle_bytes b)
{
    return bundle_print(row, "%.*s", (int)(b.end - b.at), (const char *)b.at);
}

static inline void bundle_note(
    struct bundle_row *row, const char *name, const char *value)
{
    bundle_require(row->frame.property_count < BUNDLE_PROPERTIES);
    row->properties[row->frame.property_count++] =
        (struct postbag_property){name, value};
}

static inline void bundle_read_head(
    struct bundle_row *row, struct bundle_bytes head)
{
    row->frame.topic = bundle_text(row, bundle_string(&head));
    row->frame.content_type = bundle_text(row, bundle_string(&head));
    row->ttl_ms = bundle_number(&head);
    while (head.at < head.end) {
        const char *name = bundle_text(row, bundle_string(&head));

        bundle_note(row, name, bundle_text(row, bundle_string(&head)));
    }
}

static inline void bundle_read_name(
    struct bundle_reader *r, struct bundle_row *row)
{
    struct postbag_id id;
    char text[37];

    memcpy(id.b, r->ids.at, sizeof(id.b));
    r->ids.at += sizeof(id.b);
    postbag_id_format(&id, text);
    bundle_note(row, "id", bundle_print(row, "%s", text));
    bundle_note(row, "source", bundle_text(row, r->source));
    for (size_t i = 0; i < 16; i++)
        (void)snprintf(text + 2 * i, 3, "%02x", r->stream.at[i]);
    bundle_note(row, "sequence",
        bundle_print(row, "%s-%020lld", text, (long long)r->seq));
}

static inline int is_bundle(const struct postbag_frame *f)
{
    return f->payload_len > 5 && memcmp(f->payload, "\xffPB\1\2", 5) == 0;
}

static inline void bundle_open(
    struct bundle_reader *r, const struct postbag_frame *f)
{
    const uint8_t *bytes = f->payload;

    bundle_require(is_bundle(f));
    r->body = (struct bundle_bytes){bytes + 5, bytes + f->payload_len};
    r->ids = bundle_string(&r->body);
    r->source = bundle_string(&r->body);
    r->stream = bundle_string(&r->body);
    r->count = 0;
    r->seq = r->time_ms = 0;
    bundle_require(r->stream.end - r->stream.at == 16 &&
                   r->ids.at < r->ids.end &&
                   (r->ids.end - r->ids.at) % 16 == 0);
}

/* Reads the next row, and returns 1.  Returns 0 after the last one. */
static inline int bundle_next(struct bundle_reader *r, struct bundle_row *row)
{
    if (r->ids.at == r->ids.end) {
        bundle_require(r->body.at == r->body.end);
        return 0;
    }
    int64_t step = bundle_number(&r->body);
    size_t same = (size_t)bundle_number(&r->body);

    bundle_require(same <= r->count && r->count < BUNDLE_ROWS);
    r->heads[r->count] =
        same == 0 ? bundle_string(&r->body) : r->heads[r->count - same];
    int64_t after = bundle_number(&r->body);

    r->seq += bundle_number(&r->body);
    struct bundle_bytes payload = bundle_string(&r->body);

    row->used = 0;
    row->time_ms = r->time_ms += step % 2 == 0 ? step / 2 : -(step + 1) / 2;
    row->frame = (struct postbag_frame){.payload = payload.at,
        .payload_len = (size_t)(payload.end - payload.at),
        .properties = row->properties};
    bundle_read_name(r, row);
    bundle_read_head(row, r->heads[r->count++]);
    if (after != 0)
        bundle_note(row, "sequenceafter",
            bundle_print(
                row, "%lld", after == 1 ? 0 : (long long)(r->seq - after + 2)));
    return 1;
}

#endif
