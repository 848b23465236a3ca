/* SPDX-License-Identifier: MIT */
/* Copies of MQTT messages, and their user properties as JSON. */
#ifndef POSTBAG_CLI_FORWARD_FRAME_H
#define POSTBAG_CLI_FORWARD_FRAME_H

#include <sqlite3.h>

#include "postbag/transport.h"

/* Marks a message that has its own id, and thus no `sequence` of ours.  The
 * value is the start of the stream id. */
#define VIA "postbagvia"
enum { VIA_DIGITS = 12 };

/* Was it sent from the outbox with this stream id? */
int frame_is_of_stream(const struct postbag_frame *f, const char *stream);

/* Bytes that frame_copy needs for what the frame points to. */
size_t frame_bytes(const struct postbag_frame *f);
/* `space` must be aligned for a pointer. */
void frame_copy(
    struct postbag_frame *to, void *space, const struct postbag_frame *f);

/* Of topic and payload. */
uint64_t frame_hash(const struct postbag_frame *f);

void frame_append_escaped(sqlite3_str *json, const char *text);
/* Each as ,"N:name":"value", so that order and repeated names survive.
 * Those that name but_stream are left out, unless it is NULL. */
void frame_append_properties(
    sqlite3_str *json, const struct postbag_frame *f, const char *but_stream);

#endif
