/* SPDX-License-Identifier: MIT */
/*
 * Reads the CloudEvents attributes of an incoming message.
 *
 * CloudEvents has two content modes.  In binary mode, the attributes are MQTT 5
 * user properties.  In structured mode, they are members of the JSON payload.
 * MQTT 3.1.1 allows only structured mode.
 *
 * This module returns a frame that has the attributes as user properties in
 * both cases, so that other modules need not know the mode.  It never changes
 * the payload.
 *
 * Only one thread at a time may use a struct event.
 */
#ifndef POSTBAG_SRC_EVENT_H
#define POSTBAG_SRC_EVENT_H

#include "base/arena.h"
#include "db/db.h"
#include "postbag/transport.h"

/* To initialise, set db and zero the other fields. */
struct event {
    struct db *db;
    /* The message, with the event's attributes as user properties.  It points
     * into the original frame.  So it becomes invalid when that frame does, or at
     * the next postbag__event_read. */
    struct postbag_frame frame;
    /* The JSON of a structured CloudEvent, without the attributes that may
     * change from one delivery to the next.  It is hashed to recognize a repeat
     * of the same command.  NULL for any other message, and above max_payload. */
    const char *stable;

    struct arena text;
    struct postbag_property *properties;
    uint8_t *correlation;
    int is_oversized;
};

/* Free what the last read has allocated. */
void postbag__event_clear(struct event *e);
/* Reads the CloudEvents attributes of `f` into e->frame.  Of a payload above
 * max_payload, it reads at most those that a reply needs.  A max_payload of 0 is no
 * limit. */
POSTBAG_CHECK int postbag__event_read(
    struct event *e, const struct postbag_frame *f, size_t max_payload);

/* Does the content type say that the payload is a structured event? */
int postbag__frame_is_structured(const struct postbag_frame *f);
/*
 * Returns the part of the payload that may be a JSON object or array, or NULL if
 * there is none.  Padding that some tools add is left out: byte order marks,
 * white space, control characters, and everything from a terminating NUL on.
 */
const char *postbag__frame_json(const struct postbag_frame *f, size_t *len);

#endif
