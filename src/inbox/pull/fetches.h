/* SPDX-License-Identifier: MIT */
/* Writes a puller's fetches to the record that inbox/fetch_record.h describes. */
#ifndef POSTBAG_SRC_INBOX_PULL_FETCHES_H
#define POSTBAG_SRC_INBOX_PULL_FETCHES_H

#include "outbox/writer.h"

/* Starts the consumer's record, if it is missing or void and no transaction is open.  If the
 * record cannot be written, there is just no proof yet, and that is not an error. */
POSTBAG_CHECK int postbag__fetches_start(
    struct postbag_writer *w, const char *consumer);

/* Call this before a command is handed out.  Returns 1 if it has recorded the fetch or
 * voided the record, 0 if neither was needed, or an error if neither was possible. */
POSTBAG_CHECK int postbag__fetches_add(
    struct postbag_writer *w, const char *consumer, int64_t arrival);

#endif
