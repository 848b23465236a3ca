/* SPDX-License-Identifier: MIT */
/* Builds a batch in the wire format (docs/wire-format.md).  A batch is either a
 * JSON array of events, or a series of raw payloads with their lengths.  If
 * compression is on, the batch is compressed when that makes it smaller. */
#include "sender/envelope/envelope.h"

#include <string.h>

#include "base/error.h"
#include "base/topicfilter.h"
#include "mqtt/profile.h"
#include "outbox/wire_form.h"

enum {
    /* The largest uncompressed batch.  Every back end must accept this size. */
    UNPACKED_MAX = 1024 * 1024,
    MAGIC_SIZE = 3,
    /* A raw batch starts with the magic bytes, and one byte that says whether it
     * is deflated. */
    HEADER_SIZE = 4,
    LENGTH_SIZE = 4
};

static const char raw_header[HEADER_SIZE] = {'\xff', 'P', 'B', 0};

/* May this topic carry batches? */
static int has_batches(const struct envelope *e, const char *topic)
{
    return !postbag__profile_rule(e->profile, topic)->is_fixed_format &&
           !postbag__filters_match(e->raw_topics, topic);
}

/* Returns 1 if the row may go into a batch.  Requests, replies and forwarded
 * messages may not, because their receivers do not expect batches. */
static int may_batch(const struct envelope *e, const struct row *row)
{
    if (row->headers != NULL &&
        (postbag__is_forwarded(row) ||
            strstr(row->headers, "response_topic") != NULL ||
            strstr(row->headers, "correlation_data") != NULL))
        return 0;
    return has_batches(e, row->topic);
}

static void begin(struct pack *p, const struct postbag_frame *first)
{
    struct postbag_property *property = p->properties;

    postbag__arena_reset(&p->body);
    p->first_expiry_s = first->expiry_s;
    p->content_type = first->content_type;
    p->frame = (struct postbag_frame){.topic = first->topic,
        .content_type = "application/cloudevents-batch+json",
        .properties = property};
    if (p->is_raw) {
        postbag__arena_append(&p->body, raw_header, HEADER_SIZE);
        p->frame.content_type = "application/vnd.postbag.batch";
        *property =
            (struct postbag_property){"datacontenttype", p->content_type};
        p->frame.property_count = p->content_type != NULL;
    } else {
        /* postbag__envelope_pack_finish removes this property unless it deflates
         * the body. */
        *property = (struct postbag_property){"content-encoding", "deflate"};
        p->frame.property_count = 1;
    }
}

static void append(struct pack *p, const struct postbag_frame *f)
{
    size_t len = f->payload_len;
    const uint8_t length[LENGTH_SIZE] = {(uint8_t)(len >> 24),
        (uint8_t)(len >> 16), (uint8_t)(len >> 8), (uint8_t)len};

    if (p->is_raw)
        postbag__arena_append(&p->body, length, LENGTH_SIZE);
    else
        postbag__arena_append(&p->body, p->count == 0 ? "[" : ",", 1);
    if (len != 0)
        postbag__arena_append(&p->body, f->payload, len);
    if (f->expiry_s > p->frame.expiry_s)
        p->frame.expiry_s = f->expiry_s;
    p->count++;
}

static int is_same_text(const char *a, const char *b)
{
    return a == NULL || b == NULL ? a == b : strcmp(a, b) == 0;
}

/* Returns 1 if message `f` can share the batch's single set of MQTT 5 properties.
 * The whole batch gets the longest TTL of its messages, so the broker may keep a
 * message beyond its own TTL.  To limit that excess, the TTLs in a batch may differ
 * by at most an eighth. */
static int shares_properties(
    const struct pack *p, const struct postbag_frame *f)
{
    if (p->ctx->link->info.mqtt_version < 5)
        return 1;
    if (f->expiry_s < p->first_expiry_s ||
        f->expiry_s - p->first_expiry_s > p->first_expiry_s / 8)
        return 0;
    return !p->is_raw || (f->property_count == 0 &&
                             is_same_text(f->content_type, p->content_type));
}

static int is_within(size_t size, uint32_t limit)
{
    return limit == 0 || size <= limit;
}

/* Does message `f` still fit into the batch?  This checks the uncompressed size,
 * because the compressed size is not known yet. */
static int fits(const struct pack *p, const struct postbag_frame *f)
{
    size_t size = postbag__frame_size(&p->frame) + p->body.used + LENGTH_SIZE +
                  f->payload_len;

    return size <= UNPACKED_MAX &&
           is_within(size, p->ctx->link->info.max_packet) &&
           is_within(size, p->ctx->profile->max_packet);
}

void postbag__envelope_pack_begin(struct envelope *e)
{
    e->pack.count = 0;
    e->pack.is_raw = e->kind == ENVELOPE_RAW;
}

int postbag__envelope_pack_add(
    struct envelope *e, const struct row *row, const struct moment *now)
{
    struct pack *p = &e->pack;
    /* Each event in a JSON batch must be one JSON object that includes the
     * attributes.  Only the encoding for MQTT 3.1.1 (version 4) has that form.  So
     * a JSON batch uses that encoding even on an MQTT 5 connection. */
    unsigned version = p->is_raw ? p->ctx->link->info.mqtt_version : 4;
    struct postbag_frame f;

    if (row->payload_len > UNPACKED_MAX || !may_batch(e, row) ||
        postbag__envelope_build(e, row, version, now, &f) != POSTBAG_OK)
        return 0;
    if (p->count == 0)
        begin(p, &f);
    if (strcmp(f.topic, p->frame.topic) != 0 || !shares_properties(p, &f) ||
        !fits(p, &f))
        return 0;
    append(p, &f);
    return 1;
}

/* Compresses the batch and returns 1.  Returns 0 and leaves the batch unchanged
 * if compression fails or does not make it smaller. */
static int deflate_body(struct pack *p)
{
    const struct postbag_port *port = p->ctx->port;
    size_t header = p->is_raw ? HEADER_SIZE : 0;
    size_t len = p->frame.payload_len - header;
    size_t room = len - 1;
    char *out;

    postbag__arena_reset(&p->deflated);
    out = postbag__arena_at(
        &p->deflated, postbag__arena_reserve(&p->deflated, header + room));
    if (out == NULL || port->deflate(port->ctx, p->body.bytes + header, len,
                           out + header, &room) != POSTBAG_OK)
        return 0;
    if (p->is_raw) {
        memcpy(out, raw_header, MAGIC_SIZE);
        out[MAGIC_SIZE] = 1;
    }
    p->frame.payload = out;
    p->frame.payload_len = header + room;
    return 1;
}

int postbag__envelope_pack_finish(struct envelope *e, struct postbag_frame *out)
{
    struct pack *p = &e->pack;

    if (!p->is_raw)
        postbag__arena_append(&p->body, "]", 1);
    if (p->body.err != POSTBAG_OK)
        return postbag__fail(
            &p->ctx->db->fault, POSTBAG_ENOMEM, "no memory for a batch");
    p->frame.payload = p->body.bytes;
    p->frame.payload_len = p->body.used - 1; /* without the final NUL */
    if (!(p->deflates && deflate_body(p)) && !p->is_raw)
        p->frame.property_count = 0;
    *out = p->frame;
    return POSTBAG_OK;
}

int postbag__envelope_escape(
    struct envelope *e, const struct row *row, struct postbag_frame *frame)
{
    struct pack *p = &e->pack;
    struct postbag_frame packed = {0};
    int err;

    if (e->kind != ENVELOPE_RAW || p->ctx->config->batch_max == 1 ||
        frame->payload_len < MAGIC_SIZE ||
        memcmp(frame->payload, raw_header, MAGIC_SIZE) != 0 ||
        p->ctx->link->info.mqtt_version >= 5 || !has_batches(e, row->topic))
        return POSTBAG_OK;
    postbag__envelope_pack_begin(e);
    begin(p, frame);
    append(p, frame);
    err = postbag__envelope_pack_finish(e, &packed);
    if (err != POSTBAG_OK)
        return err;
    frame->payload = packed.payload;
    frame->payload_len = packed.payload_len;
    return POSTBAG_OK;
}
