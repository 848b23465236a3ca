/* SPDX-License-Identifier: MIT */
/*
 * Identifies a command: its source, its id and a hash of its content.
 *
 * Option identity lists the locations to search for the id, in order:
 *   cloudevents  both user properties `id` and `source`; or these members of
 *                the payload if its type is application/cloudevents+json
 *   id           user property `id`
 *   correlation  MQTT 5 correlation data
 *   json:PATH    a string or integer in a JSON payload
 *   topic:N      the N-th level of the topic
 *   query:NAME   a parameter of the URL query that ends the topic
 *   {...}/{...}  several of these, as a template (template.h)
 * An empty value is no id.  The source is the payload's member `source` if the
 * id is in the payload too, else user property `source`, else "".  If no
 * location has an id, all are tried again with the attributes of a structured
 * event as user properties (event.h).  That comes last, so that a command keeps
 * the id under which an earlier release stored it.  Trace ids and
 * `correlationid` span many commands and are never used.
 *
 * A consumer's own list replaces the option.  Otherwise the location that a
 * service's rule names comes before the default list, or after any other.
 *
 * For a command without an id, option no_identity decides:
 *   dead         found is 0; the id is a hash of topic and payload, so that a
 *                redelivery still makes no second row
 *   hash         the same id, but found is 1
 *   unprotected  16 random bytes
 *
 * The content hash covers topic, payload and content type.  If the id is the
 * correlation data it also covers the response topic, because two requesters
 * may use the same number.  The inbox stores the stable hash.  It differs only
 * for a structured event with an id, where it omits the attributes that change
 * between deliveries, and where a service's rule leaves parts out.  Rows of
 * release 0.1.0 hold the content hash.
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
#include "inbox/identity_options.h"
#include "inbox/template.h"
#include "mqtt/service.h"
#include "postbag/port.h"
#include "postbag/transport.h"

/* Longer ids and sources are replaced by their hash. */
enum { IDENTITY_MAX = 255, IDENTITY_ORIGIN_SIZE = 160 };

struct identity {
    char source[IDENTITY_MAX + 1];
    uint8_t id[IDENTITY_MAX];
    size_t id_len;
    int id_is_text;      /* else a blob */
    int found;           /* 0: the frame has no id */
    int is_random;       /* a new id for each delivery */
    const char *missing; /* why none was found; static */
    const char
        *place; /* for postbag__identity_origin; lives like the options */
    uint8_t content[SHA256_BYTES];
    uint8_t stable[SHA256_BYTES];
};

struct identifier {
    struct stmt json;
    struct event event;    /* the frame last identified */
    uint32_t max_payload;  /* larger events are not parsed; 0: no limit */
    const char *requester; /* its response topic, if the hashes cover it */
    struct id_locations locations;
    int is_default; /* locations are those of the option's default */
    enum no_id_policy no_id;
    const struct postbag_port *port;
    /* For the next frame; the caller sets them.  NULL: none. */
    const struct request_rule *rule;
    const char *own_identity, *own_no_identity; /* a consumer's, validated */
};

/* The options and the port are borrowed until close.  Returns OK, EINVAL or an
 * SQLite error. */
POSTBAG_CHECK int postbag__identifier_open(struct identifier *i, struct db *db,
    const struct postbag_port *port, const char *identity,
    const char *no_identity);
void postbag__identifier_close(struct identifier *i);
/* Returns OK, or an error of SQLite or the port.  *out borrows nothing. */
POSTBAG_CHECK int postbag__identify(
    struct identifier *i, const struct postbag_frame *f, struct identity *out);
/* Fill a template from the frame last identified, as template.h says. */
POSTBAG_CHECK int postbag__identifier_expand(
    struct identifier *i, const char *text, char out[TEMPLATE_RESULT_SIZE]);
/* Would the frame last identified have this hash, had it come on that topic? */
int postbag__identity_matches(const struct identifier *i, const char *topic,
    const uint8_t hash[SHA256_BYTES]);
/* Set the id, or its hash if it is too long.  It is text if is_text is set and
 * it is UTF-8 without NUL; otherwise a blob. */
void postbag__identity_set_id(
    struct identity *to, const void *bytes, size_t len, int is_text);
/* Tell the user where an id came from, and which option changes that. */
void postbag__identity_origin(
    char out[IDENTITY_ORIGIN_SIZE], const char *place);
/* The id under which a conflict is stored: the same for the same content. */
void postbag__identity_derive(
    const struct identity *from, struct identity *out);
/* The n-th level of a topic, from 1.  *len is 0 if there is none. */
const char *postbag__topic_segment(const char *topic, uint32_t n, size_t *len);

#endif
