/* SPDX-License-Identifier: MIT */
/* Encodes a row as one JSON object (CloudEvents structured mode).  This header also
 * has some definitions that envelope.c uses for CloudEvents binary mode. */
#ifndef POSTBAG_SRC_SENDER_JSON_EVENT_H
#define POSTBAG_SRC_SENDER_JSON_EVENT_H

#include "base/arena.h"
#include "base/rfc3339.h"
#include "db/db.h"
#include "outbox/row.h"
#include "postbag/transport.h"

/* SQL expressions for use with json_each, which gives one result row per message
 * header.  HEADER_IS_SENT says whether the header is sent.  HEADER_AS_TEXT gives
 * the header's value as text. */
#define HEADER_IS_SENT "type NOT IN ('null', 'object', 'array')"
#define HEADER_AS_TEXT \
    "iif(type IN ('true', 'false'), type, CAST(value AS TEXT))"

/* The attribute `type` of a row that has none. */
#define DEFAULT_TYPE "postbag.message"

enum { AFTER_SIZE = 64 };

/* The event attributes that Postbag sets.  A NULL attribute is omitted. */
struct attributes {
    char id[37], when[RFC3339_SIZE], sequence[64], version[24],
        after[AFTER_SIZE];
    const char *source, *type, *key, *key_version, *replay;
    const char *time, *time_quality;
    const char *sequence_after;
    int64_t put_ms; /* the value of `time`, or 0 */
};

/* What the JSON encoder needs.  All of it is borrowed from struct envelope. */
struct json_event {
    struct db *db;
    const struct postbag_profile *profile;
    /* Receives the encoded JSON event. */
    struct arena *text;
    /* If some headers must be renamed, this receives a copy of the row's headers
     * with the new names. */
    struct arena *renamed;
};

/* Encodes the row as a JSON event, and makes that the payload of *out.  The
 * row's headers must be NULL or begin like a JSON object.  EINVAL means that the
 * row can never be sent; db->fault says why. */
POSTBAG_CHECK int postbag__json_event_build(const struct json_event *j,
    const struct row *row, const struct attributes *a,
    struct postbag_frame *out);

#endif
