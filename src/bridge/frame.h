/* SPDX-License-Identifier: MIT */
/* Helpers for forwarded MQTT messages: they copy and hash a message, recognise our
 * own messages, and write user properties as JSON. */
#ifndef POSTBAG_SRC_BRIDGE_FRAME_H
#define POSTBAG_SRC_BRIDGE_FRAME_H

#include "base/jsonobject.h"
#include "mqtt/frame_copy.h"

/* VIA is the name of a user property by which we recognise a message that we
 * forwarded to the remote broker.  Its value is the start of our stream id.
 *
 * Normally the attribute `sequence` is enough, because it begins with the
 * stream id too.  VIA is for messages that get no `sequence`, such as those
 * that already had an id when we received them. */
#define VIA "postbagvia"
enum { VIA_DIGITS = 12 };

/* Looks for a user property which shows that we sent this message.  Such a property
 * is named "sequence" or "postbagvia" (VIA).  Its value begins with the same
 * VIA_DIGITS digits as `stream`, which is our stream id.  Returns the property's
 * value, or NULL if there is none. */
const char *frame_own_property(
    const struct postbag_frame *f, const char *stream);

/* MARK is the name of a user property that we add to the messages which we publish
 * at a local broker, so that we can recognise them.  Its value is a hash that
 * covers the topic and the payload.  Another client may copy the property into its
 * reply.  The hash then does not match, so we do not mistake that reply for our own
 * message. */
#define MARK "postbagin"
enum { MARK_BYTES = 17 };
void frame_mark(
    const struct postbag_frame *f, const char *db_path, char out[MARK_BYTES]);
int frame_has_mark(const struct postbag_frame *f, const char *db_path);

/* Hashes the topic and the payload. */
uint64_t frame_hash(const struct postbag_frame *f);

/* Appends each user property to `json` as "N:name":"value".  N is the property's
 * position, which preserves the order and allows repeated names.
 *
 * To leave out the properties by which frame_own_property recognises our messages,
 * pass our stream id as but_stream.  Pass NULL to keep them all. */
void frame_append_properties(struct jsonobject *json,
    const struct postbag_frame *f, const char *but_stream);

#endif
