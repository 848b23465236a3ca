/* SPDX-License-Identifier: MIT */
/*
 * Which command a frame is: who sent it, its id, its content.
 *
 * Looked for at the places of option identity, in its order:
 *   cloudevents  user properties `id` and `source`, both; or, where the content
 *                type is application/cloudevents+json, these members of the
 *                payload
 *   id           user property `id`
 *   correlation  MQTT 5 correlation data
 *   json:PATH    text or integer in a JSON payload
 *   topic:N      the N-th part of the topic
 * Its source is the payload's member `source` where the id stands there too,
 * else user property `source`, else "".  A place with an empty text has none.
 * If no place has an id, they are tried again with the attributes of a
 * structured event as user properties (event.h).  That comes last, so that a
 * command keeps the id under which an earlier release stored it.
 * What a trace or `correlationid` says is never looked at.
 *
 * Without a name (option no_identity): found is 0 and the id is the hash of
 * topic and payload, so that the same frame delivered twice is one row all the
 * same (dead); the same, but found (hash); or 16 random bytes (unprotected).
 *
 * The content hash covers topic, payload and content type.  Where the id is
 * the correlation data it also covers the response topic: requesters count
 * their requests on their own, so two of them may use one number.  The stable
 * hash, which the inbox stores, is the same except for a structured event with
 * an id: there it leaves out the attributes of the delivery, which binary mode
 * does not have in the payload.  Rows of release 0.1.0 hold the content hash.
 *
 * One thread at a time.
 */
#ifndef POSTBAG_SRC_IDENTITY_H
#define POSTBAG_SRC_IDENTITY_H

#include <stddef.h>
#include <stdint.h>

#include "base/sha256.h"
#include "db/db.h"
#include "inbox/event.h"
#include "inbox/places.h"
#include "postbag/port.h"
#include "postbag/transport.h"

/* Longer ids and sources are replaced by their hash. */
enum { IDENTITY_MAX = 255 };

struct identity {
    char source[IDENTITY_MAX + 1];
    uint8_t id[IDENTITY_MAX];
    size_t id_len;
    int id_is_text;      /* else a blob */
    int found;           /* 0: the frame names none */
    int is_random;       /* the id is ours, and new with each delivery */
    const char *missing; /* why none was found; static */
    uint8_t content[SHA256_BYTES];
    uint8_t stable[SHA256_BYTES];
};

struct identifier {
    struct stmt json;
    struct event event;    /* the frame last identified */
    uint32_t max_payload;  /* of an event that is read; 0: any */
    const char *requester; /* its response topic, if the hashes cover it */
    struct places places;
    enum nameless nameless;
    const struct postbag_port *port;
};

/* Validate options identity and no_identity.  Returns OK or EINVAL. */
POSTBAG_CHECK int postbag__identity_check_options(
    const char *identity, const char *no_identity, struct postbag_fault *why);
/* The options' texts and the port are borrowed until close.  OK, EINVAL, or
 * what SQLite ran into. */
POSTBAG_CHECK int postbag__identifier_open(struct identifier *i, struct db *db,
    const struct postbag_port *port, const char *places, const char *nameless);
void postbag__identifier_close(struct identifier *i);
/* OK or what SQLite or the port ran into.  Nothing in *out is borrowed. */
POSTBAG_CHECK int postbag__identify(
    struct identifier *i, const struct postbag_frame *f, struct identity *out);
/* Would the frame last identified have this hash, had it come on that topic? */
int postbag__identity_matches(const struct identifier *i, const char *topic,
    const uint8_t hash[SHA256_BYTES]);
/* Keep an id in *to, as it is or as its hash.  is_text: as text, if it is UTF-8
 * without NUL; else as blob. */
void postbag__identity_name(
    struct identity *to, const void *bytes, size_t len, int is_text);
/* The id under which a conflict is kept: the same for the same content. */
void postbag__identity_derive(
    const struct identity *from, struct identity *out);

#endif
