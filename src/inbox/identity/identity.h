/* SPDX-License-Identifier: MIT */
/*
 * Identifies a command: its source, its id and a hash of its content.
 *
 *   search.c            searches a frame for the id, and hashes the content
 *   event.c             reads the attributes of a structured CloudEvent
 *   identity_options.c  parses the options; pure, and linked by every engine
 *
 * Option identity lists the locations to search for the id, in order:
 *   cloudevents  both user properties `id` and `source`; or these members of
 *                the payload if its type is application/cloudevents+json
 *   id           user property `id`
 *   correlation  MQTT 5 correlation data
 *   json:PATH    a string or integer in a JSON payload
 *   topic:N      the N-th level of the topic
 *   query:NAME   a parameter of the URL query that ends the topic
 *   {...}/{...}  several of these, as a template (inbox/template.h)
 * An empty value does not count as an id.  If the payload has both the id and a
 * member `source`, that member is the source.  Otherwise the source is the user
 * property `source`, or "" if there is none.
 *
 * If no location has an id, the search is repeated with the attributes of a
 * structured event added as user properties (event.h).  This search comes last, so
 * that a command keeps the id under which an earlier release stored it.  Trace ids
 * and `correlationid` are never used, because many commands share them.
 *
 * A consumer's own list replaces the option `identity`.  Without such a list, a
 * cloud service's rule can add one location.  That location is searched first if
 * the option has its default value, and otherwise last.
 *
 * For a command without an id, option no_identity decides:
 *   dead         found is 0; the id is a hash of topic and payload, so that a
 *                redelivery still makes no second row
 *   hash         the same id, but found is 1
 *   unprotected  16 random bytes
 *
 * The *content hash* covers topic, payload and content type.  If the id is the
 * correlation data, it also covers the response topic, because two requesters may
 * use the same number.
 *
 * The inbox stores the *stable hash*, which equals the content hash except in two
 * cases.  For a structured event with an id, it omits the attributes that change
 * between deliveries.  And a cloud service's rule can leave parts out.  Rows that
 * release 0.1.0 stored have the content hash.
 *
 * Only one thread at a time may use an identifier.
 */
#ifndef POSTBAG_SRC_INBOX_IDENTITY_H
#define POSTBAG_SRC_INBOX_IDENTITY_H

#include "db/db.h"
#include "inbox/command_id.h"
#include "inbox/template.h"
#include "mqtt/service.h"
#include "postbag/port.h"
#include "postbag/transport.h"

enum { IDENTITY_ORIGIN_SIZE = 160 };

/* ---- options; both return OK or EINVAL ---- */

POSTBAG_CHECK int postbag__identity_check_options(
    const char *identity, const char *no_identity, struct postbag_fault *why);
/* Checks that `text` is a valid template for a reply topic. */
POSTBAG_CHECK int postbag__reply_topic_check(
    const char *text, struct postbag_fault *why);

/* ---- identifying frames ---- */

struct identifier;

/* The arguments must stay valid until the identifier is closed.  Events larger than
 * max_payload bytes are not parsed; 0 means no limit.  Returns OK, EINVAL or
 * ENOMEM.  db->fault describes an error. */
POSTBAG_CHECK int postbag__identifier_open(struct identifier **out,
    struct db *db, const struct postbag_port *port, const char *identity,
    const char *no_identity, uint32_t max_payload);
/* Accepts NULL. */
void postbag__identifier_close(struct identifier *i);
/* Returns 1 if the option `identity` has its default value. */
int postbag__identifier_is_default(const struct identifier *i);
/* Sets the rules for identifying the following frames.  `rule` is the request rule
 * of the broker's cloud service.  `identity` and `no_identity` are a consumer's own
 * options, and must be valid.  Each of these three arguments may be NULL. */
void postbag__identifier_set_rules(struct identifier *i,
    const struct request_rule *rule, const char *identity,
    const char *no_identity);
/* Finds the source, id and content hashes of a frame.  Returns OK, or an error of
 * SQLite or the port.  *out does not point into the frame. */
POSTBAG_CHECK int postbag__identify(
    struct identifier *i, const struct postbag_frame *f, struct identity *out);

/* ---- the frame last identified ---- */

/* Returns the frame that was last identified.  If it is a structured CloudEvent,
 * the event's attributes are added as user properties. */
const struct postbag_frame *postbag__identified_frame(
    const struct identifier *i);
/* Expand a template (template.h) with values from the frame. */
POSTBAG_CHECK int postbag__identifier_expand(
    struct identifier *i, const char *text, char out[TEMPLATE_RESULT_SIZE]);
/* Returns 1 if the last identified frame, with its topic replaced by `topic`, has
 * the content hash `hash`. */
int postbag__identity_matches(const struct identifier *i, const char *topic,
    const uint8_t hash[SHA256_BYTES]);

/* ---- pure helpers ---- */

/* The value of the first user property of that name; NULL if there is none. */
const char *postbag__frame_property(
    const struct postbag_frame *f, const char *name);
/* Sets the id to `bytes`, or to their hash if they are too long.  The id is stored
 * as text if is_text is set and the id is UTF-8 without a NUL.  Otherwise it is
 * stored as a blob. */
void postbag__identity_set_id(
    struct identity *to, const void *bytes, size_t len, int is_text);
/* Writes a text for the user that says where an id was found, and which option
 * selects another location.  `place` is the field of that name in struct
 * identity. */
void postbag__identity_origin(
    char out[IDENTITY_ORIGIN_SIZE], const char *place);
/* Derives the id under which a command is stored if it reuses a known id with
 * other content.  The same id and content always give the same result. */
void postbag__identity_derive(
    const struct identity *from, struct identity *out);

#endif
