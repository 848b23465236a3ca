/* SPDX-License-Identifier: MIT */
/*
 * Runs one consistency rule and reports its findings to the caller's callback.
 * Each function returns OK, an error, or the callback's nonzero result.
 */
#ifndef POSTBAG_SRC_VERIFY_RULE_H
#define POSTBAG_SRC_VERIFY_RULE_H

#include "db/db.h"
#include "postbag/admin.h"

/* The maximum number of findings that are reported for one rule. */
enum { VERIFY_MOST = 10 };

struct verify_rule {
    const char *check;
    /* A query that returns one row per violation: the destination or NULL, and
     * a description. */
    const char *sql;
};

POSTBAG_CHECK int postbag__verify_run(struct db *db,
    const struct postbag_verify *v, const struct verify_rule *rule);
POSTBAG_CHECK int postbag__verify_report(const struct postbag_verify *v,
    const char *check, const char *dest, const char *text);
/* If err means damaged or missing data, reports it as a finding, so that the
 * other rules still run.  Any other error is returned. */
POSTBAG_CHECK int postbag__verify_unreadable(struct db *db,
    const struct postbag_verify *v, const char *check, const char *dest,
    int err);

#endif
