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
    /* The stored options may be out of date.  A relay that does not store its
     * options has run since, or the destination's backlog was dropped by
     * detach_after_*. */
    RECEIPT_OPTIONS_STALE,
    RECEIPT_OPTIONS_CURRENT
};

/* Selects the option `source` from the stored receipt options of destination ?1.
 * It yields a row only if ?3 is true and release 0.3.0 stored the options.  That
 * release does not update the list in sources.h, so its source is found only
 * here. */
#define RECEIPT_OPTIONS_OLD_SOURCE \
    "SELECT json_extract(value, '$.source') FROM outbox_meta" \
    " WHERE ?3 AND key = '" META_RECEIPTS "' || ?1" \
    " AND json_valid(value) AND json_extract(value, '$.has_sources') IS NULL"

/* Reads the stored options into *out, whose strings then point into `texts`.
 * Returns a RECEIPT_OPTIONS_* value, or an error. */
POSTBAG_CHECK int postbag__receipt_options_read(struct db *db, const char *dest,
    struct arena *texts, struct receipt_options *out);
/* Stores the options.  Call it after postbag__receipt_on, in a transaction from
 * postbag__lease_begin.  If is_current is 0, they are read back as
 * RECEIPT_OPTIONS_STALE, and are useful only to a relay that inherits them. */
POSTBAG_CHECK int postbag__receipt_options_write(struct db *db,
    const char *dest, const struct receipt_options *o, int is_current);

#endif
