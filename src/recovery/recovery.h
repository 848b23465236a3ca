/* SPDX-License-Identifier: MIT */
/*
 * Gets an unattended relay past damage in the tables of messages.
 *
 * When the engine meets damage, or its counters do not add up, it only notes a
 * suspicion.  A little later the tables are checked through a new connection,
 * so that neither a failed read nor a stale cache is taken for damage.  What is
 * damaged is rebuilt (rebuild.h) and what is missing is recorded (ledger.h), in
 * one transaction.  Checks are spaced out more and more.  Engine thread.
 *
 * A rebuild suspends auto-vacuum, which would fail at the damaged pages that
 * stay in the file, and abandons a freelist that is damaged or cannot be
 * checked (header_mask.h).
 */
#ifndef POSTBAG_SRC_RECOVERY_H
#define POSTBAG_SRC_RECOVERY_H

#include "base/shared.h"
#include "db/db.h"

/* Zero-initialised. */
struct recovery {
    int64_t due_us;    /* of the next check; 0: none is planned */
    int64_t last_us;   /* of the last one */
    int64_t pause_us;  /* between the last one and the next */
    int has_dropped;   /* a damaged row was dropped: record that, too */
    int is_unbalanced; /* rows are missing: fix the counters in any case */
};

struct recovered {
    int tables;      /* rebuilt */
    int64_t lost;    /* messages recorded as lost, of all destinations */
    int is_end_lost; /* of the log: sequence numbers may be used again */
};

void postbag__recovery_suspect(struct recovery *r, int64_t now_us);
/* Plans a check if either is set, or has been since the last check. */
void postbag__recovery_note(
    struct recovery *r, int has_dropped, int is_unbalanced, int64_t now_us);
void postbag__recovery_postpone(struct recovery *r, int64_t due_us);
/* When r->due_us has come.  newest: the highest seq that the caller has seen.
 * After an error nothing has changed, and another check is planned. */
POSTBAG_CHECK int postbag__recovery_run(struct recovery *r, struct db *db,
    struct shared *shared, int64_t newest, struct recovered *out);

/* How often damage was found in this file since its last vacuum. */
POSTBAG_CHECK int postbag__damage_count(struct db *db, int64_t *out);

#endif
