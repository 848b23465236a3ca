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

/* The arguments are borrowed until close.  Events of more than max_payload
 * bytes (0: no limit) are not parsed.  OK, EINVAL or ENOMEM, described in
 * db->fault. */
POSTBAG_CHECK int postbag__identifier_open(struct identifier **out,
    struct db *db, const struct postbag_port *port, const char *identity,
    const char *no_identity, uint32_t max_payload);
/* Accepts NULL. */
void postbag__identifier_close(struct identifier *i);
/* Does option identity have its default value? */
int postbag__identifier_is_default(const struct identifier *i);
/* Sets the rules for identifying the following frames.  `rule` is that of the
 * broker's cloud service.  `identity` and `no_identity` are a consumer's own
 * options, and must be valid.  Each of the three may be NULL. */
void postbag__identifier_set_rules(struct identifier *i,
    const struct request_rule *rule, const char *identity,
    const char *no_identity);
/* Finds the source, id and content hashes of a frame.  Returns OK, or an error of
 * SQLite or the port.  *out does not point into the frame. */
POSTBAG_CHECK int postbag__identify(
    struct identifier *i, const struct postbag_frame *f, struct identity *out);

/* ---- the frame last identified ---- */

/* The frame, with the attributes of a structured event added as user
 * properties. */
const struct postbag_frame *postbag__identified_frame(
    const struct identifier *i);
/* Expand a template (template.h) with values from the frame. */
POSTBAG_CHECK int postbag__identifier_expand(
    struct identifier *i, const char *text, char out[TEMPLATE_RESULT_SIZE]);
/* Would the frame last identified have this content hash if it had arrived on
 * `topic`? */
int postbag__identity_matches(const struct identifier *i, const char *topic,
    const uint8_t hash[SHA256_BYTES]);

/* ---- pure helpers ---- */

/* The value of the first user property of that name; NULL if there is none. */
const char *postbag__frame_property(
    const struct postbag_frame *f, const char *name);
/* Set the id, or its hash if it is too long.  It is text if is_text is set and
 * it is UTF-8 without NUL; otherwise a blob. */
void postbag__identity_set_id(
    struct identity *to, const void *bytes, size_t len, int is_text);
/* Writes a text for the user that says where an id was found (`place` of struct
 * identity), and which option changes that. */
void postbag__identity_origin(
    char out[IDENTITY_ORIGIN_SIZE], const char *place);
/* Derives the id under which a command is stored if it reuses a known id with
 * other content.  The same id and content always give the same result. */
void postbag__identity_derive(
    const struct identity *from, struct identity *out);

#endif
