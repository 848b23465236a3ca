/* SPDX-License-Identifier: MIT */
/* Builds the MQTT message for a queued row, as CloudEvents 1.0: user properties
 * on MQTT 5 (binary mode), a JSON envelope on 3.1.1 (structured mode, the only
 * one that the binding allows there).  Every attempt carries the same bytes,
 * except for the remaining TTL and the time of a row that was put before the
 * clock was set. */
#ifndef POSTBAG_SRC_ENVELOPE_H
#define POSTBAG_SRC_ENVELOPE_H

#include "base/rfc3339.h"
#include "mqtt/profile.h"
#include "outbox/row.h"
#include "outbox/sources.h"
#include "outbox/streams.h"
#include "postbag/transport.h"

enum envelope_kind { ENVELOPE_CLOUDEVENTS, ENVELOPE_MINIMAL, ENVELOPE_RAW };
enum { ENVELOPE_PROPERTIES_MAX = 64 };

struct envelope {
    struct db *db;
    enum envelope_kind kind;
    const char *raw_topics; /* exceptions to kind; borrowed, or NULL */
    const char *source;     /* borrowed */
    const struct postbag_profile *profile; /* "any" until the owner sets it */
    char stream[33];                       /* hex id of this log */
    const struct streams *streams;         /* with receipts, these replace it */
    struct arena text;
    struct arena renamed; /* the headers, if some needed a new name */
    struct arena topic;   /* if it differs from the row's */
    size_t count;
    size_t header_count;       /* the first of count, which came from headers */
    int is_forwarded;          /* see the header postbag.forwarded */
    int has_time, has_quality; /* a header sets time, timequality */
    ptrdiff_t response_topic, correlation;
    size_t correlation_len;
    struct stmt each_header, structured, is_json;
    struct {
        ptrdiff_t name, value;
    } pending[ENVELOPE_PROPERTIES_MAX];
    struct postbag_property properties[ENVELOPE_PROPERTIES_MAX];
    struct sources sources; /* once loaded, these replace `source` */
};

/* EINVAL: unknown name. */
POSTBAG_CHECK int postbag__envelope_kind(
    const char *name, enum envelope_kind *out);
POSTBAG_CHECK int postbag__envelope_open(struct envelope *e, struct db *db,
    enum envelope_kind kind, const char *source);
void postbag__envelope_close(struct envelope *e);

/*
 * Build *out from *row; its pointers live until the next build.
 * @return OK; EINVAL: this row can never be sent, db->fault says why (not
 *         UTF-8, not JSON, too many headers); ENOMEM; an error of SQLite that
 *         the row is not to blame for
 */
POSTBAG_CHECK int postbag__envelope_build(struct envelope *e,
    const struct row *row, unsigned mqtt_version, const struct moment *now,
    struct postbag_frame *out);

const char *postbag__envelope_source(const struct envelope *e, int64_t seq);

/* May this topic carry batches, and this row be part of one? */
int postbag__envelope_has_batches(const struct envelope *e, const char *topic);
int postbag__envelope_may_batch(
    const struct envelope *e, const struct row *row);

/* Bytes that the frame takes on the wire, at most. */
size_t postbag__frame_size(const struct postbag_frame *f);

#endif
