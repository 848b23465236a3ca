/* SPDX-License-Identifier: MIT */
/* Decides whether a row is sent as a CloudEvent, and whether it then needs a
 * receipt.  Only its topic, headers, retain and payload_len are read.  Pure. */
#ifndef POSTBAG_SRC_OUTBOX_WIRE_FORM_H
#define POSTBAG_SRC_OUTBOX_WIRE_FORM_H

#include "mqtt/profile.h"
#include "outbox/row.h"

/* The options that decide a row's form with envelope = cloudevents.  All
 * pointers are borrowed. */
struct wire_rules {
    const char *raw_topics;
    const char *receipt_topics;
    const char *source;
    const struct postbag_profile *profile;
    unsigned mqtt_version; /* 0: not known yet, and taken for 5 */
};

/* Does it come from a local broker?  See the header postbag.forwarded. */
int postbag__is_forwarded(const struct row *row);
/* Is it sent without our attributes, whatever the envelope? */
int postbag__is_raw(const char *raw_topics, const struct row *row);
/* Reads neither receipt_topics nor source. */
int postbag__is_event(const struct wire_rules *rules, const struct row *row);
int postbag__needs_receipt(
    const struct wire_rules *rules, const struct row *row);
int postbag__wire_rules_equal(
    const struct wire_rules *a, const struct wire_rules *b);

#endif
