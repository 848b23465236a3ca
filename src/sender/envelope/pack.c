/* SPDX-License-Identifier: MIT */
/* Builds a batch in the wire format (docs/wire-format.md).  A batch is a JSON array
 * of events, a series of raw payloads with their lengths, or a bundle.  If
 * compression is on, the batch is compressed when that makes it smaller. */
#include "sender/envelope/envelope.h"

#include <string.h>

#include "base/error.h"
#include "base/lesser.h"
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
    LENGTH_SIZE = 4,
    /* A larger row gains little from a bundle, and would delay the others. */
    BUNDLED_MAX = 16 * 1024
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

/* Is the topic the first `len` bytes of `parent`, or below them? */
static int is_within_topic(const char *topic, const char *parent, size_t len)
{
    return strncmp(topic, parent, len) == 0 &&
           (topic[len] == '/' || topic[len] == '\0');
}

/* The back end refuses a whole bundle for one topic that is foreign or has a meaning in
 * the protocol. */
static int is_data_topic(const struct postbag_config *c, const char *topic)
{
    static const char *const reserved[] = {"receipts", "cmd", "postbag/do"};
    size_t len = (size_t)(strrchr(c->bundle_topic, '/') + 1 - c->bundle_topic);

    if (strncmp(topic, c->bundle_topic, len) != 0)
        return 0;
    for (size_t i = 0; i < sizeof(reserved) / sizeof(*reserved); i++)
        if (is_within_topic(topic + len, reserved[i], strlen(reserved[i])))
            return 0;
    return strcmp(topic + len, "health") != 0 &&
           strcmp(topic, c->health_topic) != 0 &&
           !is_within_topic(topic, c->receipt_topic, strlen(c->receipt_topic));
}

int postbag__envelope_may_bundle(
    const struct envelope *e, const struct row *row)
{
    const struct sender_context *ctx = e->pack.ctx;

    return row->priority == 0 && !row->retain &&
           postbag__row_bytes(row) <= BUNDLED_MAX &&
           is_data_topic(ctx->config, row->topic) &&
           (row->headers == NULL ||
               strstr(row->headers, "causationid") == NULL) &&
           may_batch(e, row) && sender_needs_receipt(ctx, row);
}

static void begin(struct pack *p, const struct postbag_frame *first)
{
    struct postbag_property *property = p->properties;

    postbag__arena_reset(&p->body);
    p->least_expiry_s = first->expiry_s;
    p->content_type = first->content_type;
    p->frame = (struct postbag_frame){.topic = first->topic,
        .content_type = "application/cloudevents-batch+json",
        .properties = property};
    if (p->encoding == PACK_RAW) {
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

static void count_message(struct pack *p, const struct postbag_frame *f)
{
    if (f->expiry_s > p->frame.expiry_s)
        p->frame.expiry_s = f->expiry_s;
    if (f->expiry_s < p->least_expiry_s)
        p->least_expiry_s = f->expiry_s;
    p->count++;
}

static void append(struct pack *p, const struct postbag_frame *f)
{
    size_t len = f->payload_len;
    const uint8_t length[LENGTH_SIZE] = {(uint8_t)(len >> 24),
        (uint8_t)(len >> 16), (uint8_t)(len >> 8), (uint8_t)len};

    if (p->encoding == PACK_RAW)
        postbag__arena_append(&p->body, length, LENGTH_SIZE);
    else
        postbag__arena_append(&p->body, p->count == 0 ? "[" : ",", 1);
    if (len != 0)
        postbag__arena_append(&p->body, f->payload, len);
    count_message(p, f);
}

static int is_same_text(const char *a, const char *b)
{
    return a == NULL || b == NULL ? a == b : strcmp(a, b) == 0;
}

/* Returns 1 if message `f` can share the batch's single set of MQTT 5 properties.
 * The whole batch gets the longest TTL of its messages, so the broker may keep a
 * message beyond its own TTL.  To limit that excess, the TTLs in a batch may differ
 * by at most an eighth.  Except in a bundle, the first one must be the shortest. */
static int shares_properties(
    const struct pack *p, const struct postbag_frame *f)
{
    int64_t least_s = lesser(p->least_expiry_s, f->expiry_s);

    if (p->ctx->link->info.mqtt_version < 5)
        return 1;
    if ((p->encoding != PACK_BUNDLE && least_s < p->least_expiry_s) ||
        greater(p->frame.expiry_s, f->expiry_s) - least_s > least_s / 8)
        return 0;
    return p->encoding != PACK_RAW ||
           (f->property_count == 0 &&
               is_same_text(f->content_type, p->content_type));
}

static int is_within(size_t size, uint32_t limit)
{
    return limit == 0 || size <= limit;
}

/* Does the batch still fit with `more` bytes?  This checks the uncompressed size,
 * because the compressed size is not known yet. */
static int fits(const struct pack *p, size_t more)
{
    size_t size = postbag__frame_size(&p->frame) + p->body.used + more;

    return size <= UNPACKED_MAX &&
           is_within(size, p->ctx->link->info.max_packet) &&
           is_within(size, p->ctx->profile->max_packet);
}

static int add_to_batch(struct pack *p, const struct postbag_frame *f)
{
    if (p->count == 0)
        begin(p, f);
    if (strcmp(f->topic, p->frame.topic) != 0 || !shares_properties(p, f) ||
        !fits(p, LENGTH_SIZE + f->payload_len))
        return 0;
    append(p, f);
    return 1;
}

static void begin_bundle(struct envelope *e, int64_t seq, uint32_t expiry_s)
{
    struct pack *p = &e->pack;

    p->encoding = PACK_BUNDLE;
    p->first_seq = seq;
    p->least_expiry_s = expiry_s;
    p->attribute_bytes = 0;
    p->frame = (struct postbag_frame){
        .topic = p->ctx->config->bundle_topic, .content_type = "bundle"};
    postbag__bundle_begin(&p->bundle, &p->body,
        postbag__envelope_source(e, seq),
        &e->streams->list[postbag__streams_find(e->streams, seq)]);
}

static int has_same_origin(const struct envelope *e, int64_t seq, int64_t other)
{
    return postbag__envelope_source(e, seq) ==
               postbag__envelope_source(e, other) &&
           postbag__streams_find(e->streams, seq) ==
               postbag__streams_find(e->streams, other);
}

static int add_to_bundle(
    struct envelope *e, const struct row *row, const struct postbag_frame *f)
{
    struct pack *p = &e->pack;
    /* A row takes less room in a bundle than as a packet. */
    size_t size = postbag__frame_size(f);

    if (p->count == 0)
        begin_bundle(e, row->seq, f->expiry_s);
    p->attribute_bytes += size - f->payload_len;
    /* window_bytes does not count headers, so it is applied here to bound the memory. */
    if (!has_same_origin(e, row->seq, p->first_seq) ||
        !shares_properties(p, f) || p->attribute_bytes > UNPACKED_MAX ||
        !fits(p, p->bundle.ids.used + size) ||
        (p->count > 0 &&
            p->body.used + size >= p->ctx->config->window_bytes / 2))
        return 0;
    postbag__bundle_add(&p->bundle, row, f, e->put_ms);
    count_message(p, f);
    return 1;
}

void postbag__envelope_pack_begin(struct envelope *e)
{
    e->pack.count = 0;
    e->pack.encoding = e->kind == ENVELOPE_RAW ? PACK_RAW : PACK_JSON;
}

int postbag__envelope_pack_add(
    struct envelope *e, const struct row *row, const struct moment *now)
{
    struct pack *p = &e->pack;
    /* Each event in a JSON batch must be one JSON object that includes the
     * attributes.  Only the encoding for MQTT 3.1.1 (version 4) has that form.  So
     * a JSON batch uses that encoding even on an MQTT 5 connection.  A bundle always
     * has the attributes of MQTT 5. */
    unsigned version = row->is_bundled ? 5
                       : p->encoding == PACK_RAW
                           ? p->ctx->link->info.mqtt_version
                           : 4;
    struct postbag_frame f;

    if ((p->count > 0 && row->is_bundled != (p->encoding == PACK_BUNDLE)) ||
        row->payload_len > UNPACKED_MAX || !may_batch(e, row) ||
        postbag__envelope_build(e, row, version, now, &f) != POSTBAG_OK)
        return 0;
    return row->is_bundled ? add_to_bundle(e, row, &f) : add_to_batch(p, &f);
}

/* Compresses `len` bytes into the `room` bytes at `out`.  Returns the new length, or 0
 * if compression is off, fails or does not fit. */
static size_t deflate_to(
    const struct pack *p, const char *in, size_t len, char *out, size_t room)
{
    const struct postbag_port *port = p->ctx->port;

    return p->deflates &&
                   port->deflate(port->ctx, in, len, out, &room) == POSTBAG_OK
               ? room
               : 0;
}

/* Compresses the batch and returns 1.  Returns 0 and leaves the batch unchanged
 * if compression fails or does not make it smaller. */
static int deflate_body(struct pack *p)
{
    size_t header = p->encoding == PACK_RAW ? HEADER_SIZE : 0;
    size_t len = p->frame.payload_len - header;
    char *out;

    postbag__arena_reset(&p->deflated);
    out = postbag__arena_at(
        &p->deflated, postbag__arena_reserve(&p->deflated, header + len - 1));
    if (out == NULL)
        return 0;
    len = deflate_to(p, p->body.bytes + header, len, out + header, len - 1);
    if (len == 0)
        return 0;
    if (p->encoding == PACK_RAW) {
        memcpy(out, raw_header, MAGIC_SIZE);
        out[MAGIC_SIZE] = 1;
    }
    p->frame.payload = out;
    p->frame.payload_len = header + len;
    return 1;
}

static int finish_batch(struct pack *p)
{
    if (p->encoding == PACK_JSON)
        postbag__arena_append(&p->body, "]", 1);
    if (p->body.err != POSTBAG_OK)
        return p->body.err;
    p->frame.payload = p->body.bytes;
    p->frame.payload_len = p->body.used - 1; /* without the final NUL */
    if (!(p->deflates && deflate_body(p)) && p->encoding == PACK_JSON)
        p->frame.property_count = 0;
    return POSTBAG_OK;
}

static int finish_bundle(struct pack *p)
{
    struct arena *packet = &p->deflated;

    if (p->body.err != POSTBAG_OK)
        return p->body.err;
    size_t len = p->body.used - 1;

    postbag__bundle_write_start(&p->bundle, packet);
    size_t start = packet->used - 1;

    if (postbag__arena_reserve(packet, len) == ARENA_NONE)
        return packet->err;
    size_t packed =
        deflate_to(p, p->body.bytes, len, packet->bytes + start, len - 1);

    if (packed != 0)
        packet->bytes[BUNDLE_FORMAT_AT] = BUNDLE_DEFLATED;
    else
        memcpy(packet->bytes + start, p->body.bytes, len);
    p->frame.payload = packet->bytes;
    p->frame.payload_len = start + (packed != 0 ? packed : len);
    return POSTBAG_OK;
}

int postbag__envelope_pack_finish(struct envelope *e, struct postbag_frame *out)
{
    struct pack *p = &e->pack;
    int err = p->encoding == PACK_BUNDLE ? finish_bundle(p) : finish_batch(p);

    if (err != POSTBAG_OK)
        return postbag__fail(&p->ctx->db->fault, err, "no memory for a batch");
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
