/* SPDX-License-Identifier: MIT */
/*
 * Encodes the rows of a *bundle*, which is a batch of any topics and keys.  "Bundles" in
 * docs/wire-format.md has the format.  This module does no I/O.
 *
 * A row is encoded from its frame for MQTT 5, so the back end gets the attributes of the
 * single message.  What rows can share, such as the topic and the key, is a *head*.
 */
#ifndef POSTBAG_SRC_SENDER_BUNDLE_H
#define POSTBAG_SRC_SENDER_BUNDLE_H

#include <stddef.h>
#include <stdint.h>

#include "base/arena.h"
#include "outbox/row.h"
#include "outbox/streams.h"
#include "postbag/transport.h"

/* The values of the format byte, and its place in the payload. */
enum { BUNDLE_PLAIN = 2, BUNDLE_DEFLATED = 3, BUNDLE_FORMAT_AT = 4 };

struct bundle {
    struct arena
        *body; /* borrowed; it becomes the part that may be compressed */
    struct arena ids;
    struct arena head; /* the head of the row that is being added */
    struct arena
        heads; /* an array that locates each distinct head in the body */
    uint32_t count;
    int64_t seq, time_ms; /* of the row that was added last */
};

/* Empties the bundle and its body.  All rows will have this source and stream. */
void postbag__bundle_begin(struct bundle *b, struct arena *body,
    const char *source, const struct stream *stream);
/* Appends a row, whose seq must be the highest so far.  `f` is its frame for MQTT 5, and
 * put_ms the time of its put, or 0.  A lack of memory shows in b->body->err. */
void postbag__bundle_add(struct bundle *b, const struct row *row,
    const struct postbag_frame *f, int64_t put_ms);
/* Replaces the contents of `out` with all that precedes the body of a plain bundle. */
void postbag__bundle_write_start(const struct bundle *b, struct arena *out);
void postbag__bundle_free(struct bundle *b);

#endif
