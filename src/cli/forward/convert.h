/* SPDX-License-Identifier: MIT */
/* Turns a PUBLISH from the local broker into an outbox message that leaves as
 * it came.  docs/wire-format.md describes its headers. */
#ifndef POSTBAG_CLI_FORWARD_CONVERT_H
#define POSTBAG_CLI_FORWARD_CONVERT_H

#include <sqlite3.h>

#include "config/sections.h"
#include "postbag/transport.h"

enum { STREAM_DIGITS = 32 };

/* Fill the first three; all are borrowed. */
struct converter {
    const struct forward_keys *keys;
    const struct postbag_config *engine;
    sqlite3 *db;                    /* to read JSON */
    char stream[STREAM_DIGITS + 1]; /* the outbox's id, in hex */
};

struct converted {
    struct postbag_message message; /* also points into the frame */
    struct postbag_id id;
    char *topic, *headers;
};

/* Did this relay publish it? */
int convert_is_loop(const struct converter *c, const struct postbag_frame *f);

/* POSTBAG_OK or POSTBAG_ENOMEM.  Free the result in either case. */
int convert(const struct converter *c, const struct postbag_frame *f,
    struct converted *out);
void converted_free(struct converted *m);

#endif
