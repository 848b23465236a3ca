/* SPDX-License-Identifier: MIT */
/* What a log may say of a message: its id, its trace and its topic. */
#ifndef POSTBAG_SRC_TRACE_STORE_H
#define POSTBAG_SRC_TRACE_STORE_H

#include "db/db.h"

/* Texts are "-" where there is none. */
struct trace {
    char id[37];
    char parent[56]; /* header traceparent, if it is a valid one */
    long attempts;   /* charged so far */
};

/* Of a row that is held, or in the log.  *out is filled whatever comes of it.
 * ENOTFOUND: it is gone. */
POSTBAG_CHECK int postbag__trace_read(
    struct db *db, const char *dest, int64_t seq, struct trace *out);

/* Likewise its topic, printable and cut to fit; "?" after an error. */
POSTBAG_CHECK int postbag__trace_topic(
    struct db *db, const char *dest, int64_t seq, char *out, size_t size);

#endif
