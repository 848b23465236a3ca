/* SPDX-License-Identifier: MIT */
/*
 * Turns an incoming frame into the command that one consumer gets: its id, headers,
 * key, lifetime and response topic.  Writes nothing to the database.  Only one
 * thread at a time may use a decoder.
 */
#ifndef POSTBAG_SRC_INBOX_DECODER_H
#define POSTBAG_SRC_INBOX_DECODER_H

#include "base/arena.h"
#include "inbox/identity/identity.h"
#include "inbox/inbox_config.h"
#include "inbox/inbox_store.h"
#include "inbox/time_wait.h"

/* Start with all zeros. */
struct command_decoder {
    const struct inbox_config *config;
    struct db *db;
    const uint8_t *boot;
    struct identifier *identifier;

    /* The result of the last postbag__decode. */
    struct inbox_arrival arrival; /* its field `consumer` is not set */
    struct identity identity;
    /* The message, with the attributes of a structured CloudEvent added as user
       properties. */
    const struct postbag_frame *frame;
    /* The rules that a cloud service has for requests on this topic.  The pointer
     * is never NULL, even if the broker is not a cloud service. */
    const struct request_rule *rule;
    /* The template for the reply topic could not be filled, so no reply is sent. */
    int is_unanswerable;
    const char *forbidden_topic; /* a reply topic that reply_topics forbids */
    /* The text of an invalid expirytime attribute, kept for a warning in the log.
     * It is "" if the attribute is valid or absent. */
    char bad_expiry[64];

    int64_t expiry_ms; /* the attribute expirytime, or INT64_MAX */
    /* It is made once for all consumers, because they share the headers. */
    struct deadline_ruling ruling;

    /* Storage for the strings that `arrival` points to. */
    char *headers;
    struct arena rpc_topic;
    char reply_topic[TEMPLATE_RESULT_SIZE];
    /* The consumer for which the current frame was last decoded, so that the result
     * can be reused.  It is NULL between frames. */
    const struct consumer *decoded_for;
};

/* The arguments are borrowed until close.  All errors are described in
 * db->fault. */
POSTBAG_CHECK int postbag__decoder_open(struct command_decoder *d,
    const struct inbox_config *config, struct db *db, const uint8_t *boot);
void postbag__decoder_close(struct command_decoder *d);

/* Decodes a message into d->arrival.  Call it for each consumer that gets the
 * message.  A command that can never be handled is not an error: d->arrival.dead
 * then gives the reason. */
POSTBAG_CHECK int postbag__decode(struct command_decoder *d,
    const struct postbag_frame *f, const struct consumer *who);
/* Call this once the frame has been decoded for all its consumers, even if decoding
 * failed.  It invalidates d->arrival. */
void postbag__decoder_end_frame(struct command_decoder *d);

#endif
