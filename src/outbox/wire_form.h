/* SPDX-License-Identifier: MIT */
/* Decides whether a row is sent as a CloudEvent, and whether it then needs a
 * receipt.  These functions do no I/O, and read only the row's topic, headers,
 * retain and payload_len. */
#ifndef POSTBAG_SRC_OUTBOX_WIRE_FORM_H
#define POSTBAG_SRC_OUTBOX_WIRE_FORM_H

#include "mqtt/profile.h"
#include "outbox/row.h"

/* If a message was forwarded from a local broker, its column `headers` starts
 * with this text.  The value that follows is "own id" if the message has an
 * envelope of its own.  Otherwise it is "no id", even with a user property "id".
 *
 * The message's user properties come next.  Each is a header named "N:name",
 * where N is the property's position. */
#define FORWARDED "{\"postbag.forwarded\":"

/* The options that decide whether a row is sent as a CloudEvent, and whether it
 * needs a receipt.  They apply if the option `envelope` is "cloudevents".  All
 * pointers are borrowed. */
struct wire_rules {
    const char *raw_topics;
    const char *receipt_topics;
    const char *source;
    const struct postbag_profile *profile;
    unsigned mqtt_version; /* 0 while unknown, which is treated as MQTT 5 */
};

/* Was the row forwarded from a local broker?  Such a row's first header is
 * postbag.forwarded. */
int postbag__is_forwarded(const struct row *row);
/* Does a forwarded row have a property `sequence`, which replaces Postbag's? */
int postbag__has_own_sequence(const struct row *row);
/* Returns 1 if the row is always sent without Postbag's attributes, regardless of
 * the option `envelope`. */
int postbag__is_raw(const char *raw_topics, const struct row *row);
/* Is the row sent as a CloudEvent?  rules->receipt_topics and rules->source need
 * not be set for this call. */
int postbag__is_event(const struct wire_rules *rules, const struct row *row);
int postbag__needs_receipt(
    const struct wire_rules *rules, const struct row *row);
int postbag__wire_rules_equal(
    const struct wire_rules *a, const struct wire_rules *b);

#endif
