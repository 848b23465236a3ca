/* SPDX-License-Identifier: MIT */
/* Copies of MQTT messages, and their user properties as JSON. */
#ifndef POSTBAG_SRC_BRIDGE_FRAME_H
#define POSTBAG_SRC_BRIDGE_FRAME_H

#include "base/jsonobject.h"
#include "postbag/transport.h"

/* Marks a message that has its own id, and thus no `sequence` of ours.  The
 * value is the start of the stream id. */
#define VIA "postbagvia"
enum { VIA_DIGITS = 12 };

/* Returns the value of the frame's property that names this stream, or NULL if
 * the message is not ours. */
const char *frame_own_property(
    const struct postbag_frame *f, const char *stream);

/* Marks a message that we publish at a local broker.  The value covers topic
 * and payload, so a reply that copies the properties is not mistaken for our
 * message. */
#define MARK "postbagin"
enum { MARK_BYTES = 17 };
void frame_mark(
    const struct postbag_frame *f, const char *db_path, char out[MARK_BYTES]);
int frame_has_mark(const struct postbag_frame *f, const char *db_path);

/* Bytes that frame_copy needs for what the frame points to. */
size_t frame_bytes(const struct postbag_frame *f);
/* `space` must be aligned for a pointer.  The copy has room for one more
 * property, to which this returns a pointer. */
struct postbag_property *frame_copy(
    struct postbag_frame *to, void *space, const struct postbag_frame *f);

/* Hashes the topic and the payload. */
uint64_t frame_hash(const struct postbag_frame *f);

/* Appends each user property as "N:name":"value", so that order and repeated
 * names survive.  Unless but_stream is NULL, properties that name that stream
 * are left out. */
void frame_append_properties(struct jsonobject *json,
    const struct postbag_frame *f, const char *but_stream);

#endif
