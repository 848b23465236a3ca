/* SPDX-License-Identifier: MIT */
/* Checks the times that a writer gave to a row: the header `time`, and the column
 * created_ms.  No trigger refuses a wrong form, since that would abort the writer's
 * transaction.  Only the engine's thread uses this code. */
#ifndef POSTBAG_SRC_SENDER_TIME_FORM_H
#define POSTBAG_SRC_SENDER_TIME_FORM_H

#include "base/log.h"
#include "base/moment.h"
#include "db/db.h"
#include "outbox/own_time.h"
#include "outbox/row.h"

struct attributes;

struct time_form {
    const struct log *log; /* borrowed; NULL until the options are known */
    enum own_time own;     /* of the row that was checked last */
    int64_t own_ms;
    int has_warned_of_header, has_warned_of_column;
};

/* Checks a row that is sent as a CloudEvent, and warns once of each wrong form.
 * Returns OK, or an error from reading the headers. */
POSTBAG_CHECK int postbag__time_form_check(struct time_form *f, struct db *db,
    const struct row *row, const struct moment *now);
/* Puts that row's own time into *a, as RFC 3339 or as the quality `unset`.  A JSON
 * event needs this, because it renames a header `time` of any other form. */
void postbag__time_form_apply(const struct time_form *f, struct attributes *a);

#endif
