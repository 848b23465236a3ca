/* SPDX-License-Identifier: MIT */
/* Parses the options `identity` and `no_identity`, which say where a command's id
 * is found (identity.h).  Every engine checks these options, even if the program
 * does not link the inbox code.  This module does no I/O. */
#ifndef POSTBAG_SRC_IDENTITY_OPTIONS_H
#define POSTBAG_SRC_IDENTITY_OPTIONS_H

#include "inbox/identity/identity.h"

struct id_location {
    enum {
        ID_IN_CLOUDEVENT,
        ID_IN_PROPERTY,
        ID_IN_CORRELATION,
        ID_IN_JSON,
        ID_IN_TOPIC,
        ID_IN_QUERY,
        ID_IN_TEMPLATE
    } kind;
    const char *path; /* JSON path, query name or template; borrowed */
    size_t path_len;
    uint32_t segment; /* ID_IN_TOPIC: 1 is the first level */
    /* The text of this location, inside the value of the option `identity`.  The
     * text ends at a comma or NUL. */
    const char *word;
};

enum { ID_LOCATIONS_MAX = 8 };

struct id_locations {
    struct id_location list[ID_LOCATIONS_MAX];
    size_t count;
};

enum no_id_policy { NO_ID_DEAD, NO_ID_HASH, NO_ID_UNPROTECTED };

/* These two functions parse the options `identity` and `no_identity`.  They
 * return OK or EINVAL.
 *
 * A JSON path is $ followed by one or more of .member, ."member" and [number].
 * Its syntax is checked here, because SQLite parses a path only as far as a
 * payload matches it.  A mistake could thus stay hidden until a matching command
 * arrived, and that command would then be refused for ever. */
POSTBAG_CHECK int postbag__id_locations_parse(
    struct id_locations *out, const char *text, struct postbag_fault *why);
POSTBAG_CHECK int postbag__no_id_parse(
    enum no_id_policy *out, const char *text, struct postbag_fault *why);

/* Parses one location of an id, such as topic:3, but not a template.  Returns 1
 * if it is valid, else 0. */
int postbag__id_field_parse(
    struct id_location *p, const char *word, size_t len);

#endif
