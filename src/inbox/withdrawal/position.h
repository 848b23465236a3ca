/* SPDX-License-Identifier: MIT */
/*
 * Records the relay's runs, and writes the inbox's *position* for the health message.
 * The wire format calls that text a mark.  withdrawal.h explains what it proves.
 * Runs on the engine's thread.
 *
 * A *run* begins when a relay acquires the lease, and again after a change of the
 * schema.  It has a row in the table inbox_run for each consumer.  Only a relay that
 * answers the server's requests records runs.
 */
#ifndef POSTBAG_SRC_INBOX_POSITION_H
#define POSTBAG_SRC_INBOX_POSITION_H

#include "inbox/consumers.h"
#include "outbox/lease.h"
#include "schema/meta_keys.h"

/* The consumer of the server's requests. */
#define REQUEST_CONSUMER "postbag"

/* A position is STREAM-RUN-ARRIVAL.  These are the SQL for its parts.  POSITION_RUN
 * needs a row of inbox_run, and includes both hyphens. */
#define POSITION_STREAM \
    "(SELECT lower(hex(substr(value, 1, 3))) FROM main.outbox_meta" \
    " WHERE key = '" META_STREAM "')"
#define POSITION_RUN "printf('-%x-', inbox_run.rowid)"
#define POSITION_ARRIVAL "(SELECT ifnull(max(arrival), 0) FROM main.inbox)"
/* A run counts only while the schema is unchanged. */
#define POSITION_SCHEMA "(SELECT schema_version FROM pragma_schema_version)"

enum {
    POSITION_STREAM_LEN = 6, /* two hex digits for each of three bytes */
    POSITION_RUN_LEN = 12,   /* ten hex digits between the hyphens */
    POSITION_ARRIVAL_OFFSET = POSITION_STREAM_LEN + POSITION_RUN_LEN,
    POSITION_SIZE = 40
};

/* Set the first three fields, all borrowed, and retry_us.  Zero the rest. */
struct inbox_run {
    struct lease *lease;
    const struct consumers *consumers;
    const char *identity; /* the option, or NULL if it is unset */

    int64_t
        retry_us;   /* when to store the run after a busy lock, or INT64_MAX */
    int64_t epoch;  /* of the last call of postbag__run_add */
    int64_t number; /* a rowid of the present run, or 0 if it is not stored */
    int64_t
        reported_schema; /* the schema_version of the last whole position, or 0 */
};

/* Call this in the transaction that acquires the lease, so that no epoch lacks its
 * run.  If the disk is full, the relay goes on without a run. */
POSTBAG_CHECK int postbag__run_add(struct inbox_run *r, int64_t epoch);
/* Retries a run that postbag__position_make could not store because of the write lock. */
void postbag__run_step(struct inbox_run *r, int64_t now_us);
int64_t postbag__run_deadline(const struct inbox_run *r);

/* Writes the present position, and first begins a new run if necessary.  Writes only the
 * stream if that fails, and "" if the relay answers no requests. */
void postbag__position_make(
    struct inbox_run *r, int64_t now_us, char out[POSITION_SIZE]);
/* Returns 1 if the schema has changed since the last position, which then proves
 * nothing. */
int postbag__position_is_outdated(const struct inbox_run *r);

#endif
