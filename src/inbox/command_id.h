/* SPDX-License-Identifier: MIT */
/* The source, id and content hashes by which the inbox recognises a command.
 * identity/identity.h computes them. */
#ifndef POSTBAG_SRC_INBOX_COMMAND_ID_H
#define POSTBAG_SRC_INBOX_COMMAND_ID_H

#include <stddef.h>
#include <stdint.h>

#include "base/sha256.h"

/* Longer ids and sources are replaced by their hash. */
enum { IDENTITY_MAX = 255 };

struct identity {
    char source[IDENTITY_MAX + 1];
    uint8_t id[IDENTITY_MAX];
    size_t id_len;
    int id_is_text; /* 0 if the id is a blob */
    int found;      /* 0 if the message has no id */
    int is_random;  /* the id is random, so each delivery is a new command */
    /* The option `identity` is unset, and only IDENTITY_FORMER finds an id. */
    int is_elsewhere;
    const char *missing; /* why no id was found; a static string */
    /* Names where the id came from, for use in error texts and warnings.  For
     * example, it is "random bytes" for a generated id.  The string is valid as
     * long as the identity options are. */
    const char *place;
    uint8_t content[SHA256_BYTES];
    uint8_t stable[SHA256_BYTES];
};

#endif
