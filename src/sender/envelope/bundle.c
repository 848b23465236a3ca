/* SPDX-License-Identifier: MIT */
/* See bundle.h. */
#include "sender/envelope/bundle.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include "base/hash.h"
#include "base/lesser.h"
#include "base/rfc3339.h"
#include "schema/fragments.h"
#include "sender/envelope/json_event.h"

/* Release 0.13.0 takes this for a damaged raw batch, because no zlib stream begins with
 * the format byte.  With another fourth byte, it would store the bundle as a message. */
static const char start[] = {'\xff', 'P', 'B', 1, BUNDLE_PLAIN};

struct known_head {
    uint32_t hash;
    uint32_t at, len; /* its bytes in the body */
    uint32_t row;     /* the index of the last row that has it */
};

/* ---- numbers and strings ---- */

static size_t length_of(const struct arena *a)
{
    return a->used == 0 ? 0 : a->used - 1; /* without the final NUL */
}

static void put_number(struct arena *a, uint64_t n)
{
    uint8_t bytes[10];
    size_t len = 0;

    for (; n > 127; n >>= 7)
        bytes[len++] = (uint8_t)(n | 128);
    bytes[len++] = (uint8_t)n;
    postbag__arena_append(a, bytes, len);
}

static void put_string(struct arena *a, const void *bytes, size_t len)
{
    put_number(a, len);
    if (len != 0)
        postbag__arena_append(a, bytes, len);
}

static void put_text(struct arena *a, const char *text)
{
    put_string(a, text, text == NULL ? 0 : strlen(text));
}

/* Small steps in either direction become small numbers. */
static uint64_t zigzag(int64_t step)
{
    return step >= 0 ? 2 * (uint64_t)step : 2 * (uint64_t)-step - 1;
}

/* ---- heads ---- */

/* Does the back end derive this attribute from the bundle's other fields? */
static int is_implied(const struct postbag_property *p, int64_t time_ms)
{
    char time[RFC3339_SIZE];

    if (strcmp(p->name, "type") == 0)
        return strcmp(p->value, DEFAULT_TYPE) == 0;
    if (strcmp(p->name, "time") == 0) {
        postbag__rfc3339(time_ms, time);
        return time_ms != 0 && strcmp(p->value, time) == 0;
    }
    return strcmp(p->name, "specversion") == 0 || strcmp(p->name, "id") == 0 ||
           strcmp(p->name, "source") == 0 || strcmp(p->name, "sequence") == 0;
}

/* Returns the row's field `after` if that can stand for this attribute, or else 0. */
static int64_t as_after(const struct postbag_property *p, int64_t seq)
{
    char *end;

    if (strcmp(p->name, SEQUENCE_AFTER) != 0)
        return 0;
    int64_t predecessor = strtoll(p->value, &end, 10);

    if (*end != '\0')
        return 0;
    assert(predecessor >= 0 && predecessor <= seq);
    return predecessor == 0 ? 1 : seq - predecessor + 2;
}

/* Fills b->head, and returns the row's field `after`. */
static int64_t build_head(
    struct bundle *b, const struct row *row, const struct postbag_frame *f)
{
    int64_t after = 0;

    postbag__arena_reset(&b->head);
    put_text(&b->head, f->topic);
    put_text(&b->head, f->content_type);
    put_number(&b->head, (uint64_t)greater(row->ttl_ms, 0));
    for (size_t i = 0; i < f->property_count; i++) {
        const struct postbag_property *p = &f->properties[i];
        int64_t field = as_after(p, row->seq);

        if (field != 0) {
            after = field;
        } else if (!is_implied(p, b->time_ms)) {
            put_text(&b->head, p->name);
            put_text(&b->head, p->value);
        }
    }
    return after;
}

/* Writes b->head to the body, or its distance to the last row that had it.  That distance
 * repeats when sensors take turns, so it compresses well. */
static void put_head(struct bundle *b)
{
    size_t len = length_of(&b->head);
    uint32_t hash = (uint32_t)hash_bytes(HASH_START, b->head.bytes, len);
    struct known_head *known = (void *)b->heads.bytes;

    for (size_t n = length_of(&b->heads) / sizeof(*known); n > 0; n--, known++)
        if (known->hash == hash && known->len == len &&
            memcmp(b->body->bytes + known->at, b->head.bytes, len) == 0) {
            put_number(b->body, b->count - known->row);
            known->row = b->count;
            return;
        }
    put_number(b->body, 0);
    put_string(b->body, b->head.bytes, len);
    const struct known_head added = {.hash = hash,
        .at = (uint32_t)(length_of(b->body) - len),
        .len = (uint32_t)len,
        .row = b->count};

    postbag__arena_append(&b->heads, &added, sizeof(added));
}

/* ---- the bundle ---- */

void postbag__bundle_begin(struct bundle *b, struct arena *body,
    const char *source, const struct stream *stream)
{
    b->body = body;
    b->count = 0;
    b->seq = b->time_ms = 0;
    postbag__arena_reset(body);
    postbag__arena_reset(&b->ids);
    postbag__arena_reset(&b->heads);
    put_text(body, source);
    put_string(body, stream->id, sizeof(stream->id));
}

void postbag__bundle_add(struct bundle *b, const struct row *row,
    const struct postbag_frame *f, int64_t put_ms)
{
    int64_t time_ms = put_ms > 0 && put_ms <= RFC3339_LATEST_MS ? put_ms : 0;

    assert(row->seq > b->seq);
    put_number(b->body, zigzag(time_ms - b->time_ms));
    b->time_ms = time_ms;
    int64_t after = build_head(b, row, f);

    postbag__arena_append(&b->ids, row->id.b, sizeof(row->id.b));
    if (b->head.err != POSTBAG_OK || b->ids.err != POSTBAG_OK)
        b->body->err = POSTBAG_ENOMEM;
    if (b->body->err != POSTBAG_OK)
        return;
    put_head(b);
    put_number(b->body, (uint64_t)after);
    put_number(b->body, (uint64_t)(row->seq - b->seq));
    put_string(b->body, f->payload, f->payload_len);
    b->seq = row->seq;
    b->count++;
}

/* Ids are random, so they stay outside the compressed part. */
void postbag__bundle_write_start(const struct bundle *b, struct arena *out)
{
    postbag__arena_reset(out);
    postbag__arena_append(out, start, sizeof(start));
    put_string(out, b->ids.bytes, length_of(&b->ids));
}

void postbag__bundle_free(struct bundle *b)
{
    postbag__arena_free(&b->ids);
    postbag__arena_free(&b->head);
    postbag__arena_free(&b->heads);
}
