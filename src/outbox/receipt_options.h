/* SPDX-License-Identifier: MIT */
/* The options under which a destination's unconfirmed messages were sent.  They
 * are stored, because they determine which delivered rows need a receipt. */
#ifndef POSTBAG_SRC_OUTBOX_RECEIPT_OPTIONS_H
#define POSTBAG_SRC_OUTBOX_RECEIPT_OPTIONS_H

#include "outbox/wire_form.h"
#include "schema/meta_keys.h"

struct receipt_options {
    struct wire_rules rules;
    const char *topic;
    uint32_t receipt_s, window;
};

enum {
    RECEIPT_OPTIONS_NONE,
    /* A relay that does not store them has run since, or the destination was
       detached. */
    RECEIPT_OPTIONS_STALE,
    RECEIPT_OPTIONS_CURRENT
};

/* A query for the source of destination ?1, if ?3 is true and release 0.3.0
 * stored the options.  That release does not keep the list of sources. */
#define RECEIPT_OPTIONS_OLD_SOURCE \
    "SELECT json_extract(value, '$.source') FROM outbox_meta" \
    " WHERE ?3 AND key = '" META_RECEIPTS "' || ?1" \
    " AND json_valid(value) AND json_extract(value, '$.has_sources') IS NULL"

/* Returns one of the values above, or an error.  The texts are in the arena. */
POSTBAG_CHECK int postbag__receipt_options_read(struct db *db, const char *dest,
    struct arena *texts, struct receipt_options *out);
/* In a fenced transaction, after postbag__receipt_on.  Without is_current they
 * are stale at once, and serve only a relay that inherits them. */
POSTBAG_CHECK int postbag__receipt_options_write(struct db *db,
    const char *dest, const struct receipt_options *o, int is_current);

#endif
