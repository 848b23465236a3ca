/* SPDX-License-Identifier: MIT */
/* The database records which receipt options were in use when a destination's
 * messages were sent.  A later relay may be configured differently, and needs
 * the stored options to know which of the delivered rows need a receipt. */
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
    /* The stored options may be out of date, because a relay has since run without
     * updating them.  A detach by an older release looks the same. */
    RECEIPT_OPTIONS_STALE,
    RECEIPT_OPTIONS_CURRENT
};

/* SQL that finds out which `source` a relay of release 0.3.0 used.  Later releases
 * keep a history of that option (sources.h), but 0.3.0 does not.  So the query
 * reads the value from the stored receipt options of destination ?1.
 *
 * ?3 says whether receipts are in use.  The query yields no row if they are not,
 * or if a later release has stored the options. */
#define RECEIPT_OPTIONS_OLD_SOURCE \
    "SELECT json_extract(value, '$.source') FROM outbox_meta" \
    " WHERE ?3 AND key = '" META_RECEIPTS "' || ?1" \
    " AND json_valid(value) AND json_extract(value, '$.has_sources') IS NULL"

/* Reads the stored options into *out, whose strings then point into `texts`.
 * Returns a RECEIPT_OPTIONS_* value, or an error. */
POSTBAG_CHECK int postbag__receipt_options_read(struct db *db, const char *dest,
    struct arena *texts, struct receipt_options *out);
/* Stores the options.  Call it after postbag__receipt_on, in a transaction from
 * postbag__lease_begin.
 *
 * Set is_current to 0 if the unconfirmed rows may have been sent with other
 * options.  A later read then returns RECEIPT_OPTIONS_STALE.  Stale options are
 * still useful, because a relay without the option receipt_topic takes its receipt
 * settings from the database. */
POSTBAG_CHECK int postbag__receipt_options_write(struct db *db,
    const char *dest, const struct receipt_options *o, int is_current);
/* Call this after raising the epoch to `epoch` without a new owner.  Current options
 * then stay current, and stale ones stay stale. */
POSTBAG_CHECK int postbag__receipt_options_skip_epoch(
    struct db *db, const char *dest, int64_t epoch);

#endif
